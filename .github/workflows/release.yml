# Tests a version tag, and publishes its packages and images. See docs/development/releasing.md.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

env:
  RUST_VERSION: "1.95"

defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - run: deploy/package/check-version "$GITHUB_REF_NAME"

  build:
    needs: version
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    env:
      ARCH: ${{ matrix.arch }}
      BIN: target/portable/release
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - name: Install the tools
        run: |
          rustup toolchain install "$RUST_VERSION" --profile minimal
          rustup default "$RUST_VERSION"
          sudo apt-get update -qq
          sudo apt-get install -y -qq dpkg-dev rpm
      - run: deploy/package/build-portable
      - run: deploy/package/build "$BIN" dist
      - run: deploy/package/check-install dist
      - name: Build the images
        run: |
          deploy/docker/build "$BIN" "$ARCH"
          docker save --output "images-$ARCH.tar" "quorate-agent:$ARCH" "quorate-aggregator:$ARCH"
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.arch }}
          path: |
            dist
            images-*.tar
          if-no-files-found: error

  test:
    needs: version
    uses: ./.github/workflows/test.yml

  check:
    needs: build
    runs-on: ubuntu-24.04
    # The tests need root for namespaces, and the host's /dev for new loop devices.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          # The release check builds the last release.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - uses: actions/download-artifact@v5
        with:
          name: release-amd64
          path: target/artifact
      - name: Check the packaged programs
        run: |
          for deb in target/artifact/dist/quorate-a*.deb; do dpkg-deb --extract "$deb" target/packaged; done
          make release-check BIN=target/packaged/usr/bin PACKAGES=target/artifact/dist

  publish:
    needs: [test, check]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: release-*
          merge-multiple: true
      - name: Push the images
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          for arch in amd64 arm64; do docker load --input "images-$arch.tar"; done
          for name in quorate-agent quorate-aggregator; do
            image=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/$name:${GITHUB_REF_NAME#v}
            for arch in amd64 arm64; do
              docker tag "$name:$arch" "$image-$arch"
              docker push "$image-$arch"
            done
            docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          done
      - name: Publish the packages
        working-directory: dist
        run: |
          sha256sum quorate-* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." quorate-* SHA256SUMS
