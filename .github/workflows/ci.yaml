# What every change must pass. Each job calls make targets, which do the same on your machine.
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
  gate:
    uses: ./.github/workflows/as-root.yaml
    with: {targets: '["tier-gate"]'}

  # The README's two commands need neither root nor any of our tools.
  newcomer:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - run: make demo test

  # This job builds no plugin, so the tutorial's commands go through the wrapper of `make kind`.
  tutorial:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/setup
      with: {cache: false}
    - uses: helm/kind-action@v1
      with: {install_only: true, version: v0.31.0, kubectl_version: v1.34.3}
    - run: make kind
    - run: . .kind/env && tests/e2e/manual.py --kind
    - run: make kind-down

  # Some scenarios need the project's own cluster, so tests/e2e/kind-skips.txt stands in for REQUIRE_ALL.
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
