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
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the tools
        run: |
          rustup toolchain install "$RUST_VERSION" --profile minimal --target aarch64-unknown-linux-gnu
          rustup default "$RUST_VERSION"
          sudo apt-get update -qq
          sudo apt-get install -y -qq dpkg-dev rpm
      - run: make dist
      - uses: actions/upload-artifact@v4
        with:
          name: release-packages
          path: target/dist
          if-no-files-found: error

  images:
    needs: build
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with:
          name: release-packages
          path: target/dist
      - run: deploy/package/check-install "target/dist/$(uname -m)"
      - name: Build the images
        run: |
          for deb in "target/dist/$(uname -m)"/quorate-a*.deb; do dpkg-deb --extract "$deb" target/packaged; done
          deploy/docker/build target/packaged/usr/bin "$ARCH"
          docker save --output "images-$ARCH.tar" "quorate-agent:$ARCH" "quorate-aggregator:$ARCH"
      - uses: actions/upload-artifact@v4
        with:
          name: release-images-${{ matrix.arch }}
          path: images-*.tar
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
          name: release-packages
          path: target/dist
      - name: Check the packaged programs
        run: |
          for deb in target/dist/x86_64/quorate-a*.deb; do dpkg-deb --extract "$deb" target/packaged; done
          make release-check BIN=target/packaged/usr/bin PACKAGES=target/dist/x86_64

  publish:
    needs: [test, check, images]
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
        run: |
          mv {x86_64,aarch64}/quorate-* .
          cat {x86_64,aarch64}/SHA256SUMS > SHA256SUMS
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." quorate-* SHA256SUMS
