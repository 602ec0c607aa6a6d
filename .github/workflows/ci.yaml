# What every change must pass. Each job calls one make target, which does the same on your machine.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/setup
    - run: make check
      env: {REQUIRE_ALL: "1"}

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/setup
    - run: make test
      env: {REQUIRE_ALL: "1"}

  rolling:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    # The upgrade begins at an earlier commit, which the test builds.
    - uses: actions/checkout@v6
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/setup
    - run: make test T=rolling
      env: {REQUIRE_ALL: "1"}

  test-clients:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
    # The contract is compared with that of an earlier commit.
    - uses: actions/checkout@v6
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/setup
    - uses: actions/setup-go@v6
      with: {go-version-file: clients/go/go.mod, cache-dependency-path: clients/go/**/go.sum}
    - run: make test-clients
      env: {REQUIRE_ALL: "1"}

  # The runner's image has Google Chrome.
  test-dashboard:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/setup
    - run: make test-dashboard
    - if: failure()
      uses: actions/upload-artifact@v7
      with: {name: pictures, path: target/pictures}

  # REQUIRE_ALL is not set here, because some scenarios need the project's own cluster.
  e2e-kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/setup
    - uses: helm/kind-action@v1
      with: {install_only: true, version: v0.31.0, kubectl_version: v1.34.3}
    - run: make e2e-kind
