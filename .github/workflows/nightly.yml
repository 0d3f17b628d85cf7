# Runs the checks that take too long for a push, and looks for new advisories.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/prepare
      - run: make advisories

  long:
    strategy:
      fail-fast: false
      matrix:
        goal: [release-check, torture, drill]
    runs-on: ubuntu-24.04
    # The tests need root for namespaces, and the host's /dev for new loop devices.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --volume /dev:/dev
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          # The release check builds the last release.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: make ${{ matrix.goal }}
