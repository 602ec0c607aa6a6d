# What takes too long for every change, or can fail without one.
name: Nightly
on:
  schedule:
  - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test-long:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
    # The upgrade tests build an earlier commit.
    - uses: actions/checkout@v6
      with: {fetch-depth: 0, persist-credentials: false}
    # The cache could not save files that belong to root.
    - uses: ./.github/actions/setup
      with: {cache: false}
    - uses: actions/setup-go@v6
      with: {go-version: stable, cache: false}
    - run: sudo apt-get update && sudo apt-get install -y default-jdk-headless maven php-cli php-redis ruby-activesupport ruby-redis
    # The project's own Kubernetes needs root.
    - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" make test-long
      env: {REQUIRE_ALL: "1", CARGO_INCREMENTAL: "0"}

  # A run of CI that leaves nothing out.
  everything:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
    - uses: actions/checkout@v6
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/setup
      with: {cache: false}
    - uses: actions/setup-go@v6
      with: {go-version: stable, cache: false}
    - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run
      env: {CI_ALL: "1", CARGO_INCREMENTAL: "0"}

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/setup
      with: {cache: false}
    - run: make advisories
