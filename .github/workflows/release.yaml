# Publishes the version of a tag: the image, the chart, the clients, the archives and their checksums.
# Nothing is published before all tiers have passed and all archives are built. No job that builds a published
# file uses a cache.
name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  TAG: ${{ github.ref_name }}
  IMAGE: ghcr.io/${{ github.repository }}

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - run: make release-check

  ci:
    needs: version
    uses: ./.github/workflows/ci.yaml

  tiers:
    needs: version
    uses: ./.github/workflows/as-root.yaml

  old-upgrades:
    needs: version
    uses: ./.github/workflows/as-root.yaml
    with: {targets: '["test-long-upgrades"]'}

  archives:
    needs: version
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    # rustup installs the Rust of rust-toolchain.toml when cargo is first called.
    - run: make package
    - uses: actions/upload-artifact@v7
      with:
        name: archive-${{ matrix.runner }}
        path: target/package/*.tar.gz
        if-no-files-found: error
        retention-days: 7

  image:
    needs: [ci, tiers, old-upgrades, archives]
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    permissions:
      contents: read
      packages: write
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: docker/setup-buildx-action@v4
    - uses: docker/login-action@v4
      with:
        registry: ghcr.io
        username: ${{ github.actor }}
        password: ${{ github.token }}
    - run: make release-image
      env:
        SOURCE: ${{ github.server_url }}/${{ github.repository }}

  publish:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: actions/download-artifact@v8
      with: {pattern: archive-*, merge-multiple: true, path: target/package}
    - run: make release-files
      env:
        URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
    - run: make release-publish
      env:
        GH_TOKEN: ${{ github.token }}
        GH_REPO: ${{ github.repository }}
