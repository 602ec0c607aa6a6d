# What takes too long for every change, or can fail without one.
name: Nightly
on:
  schedule:
  - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  tiers:
    uses: ./.github/workflows/as-root.yaml

  # GitHub ends a job after six hours, so the parts of `make test-long` run side by side.
  test-long:
    uses: ./.github/workflows/as-root.yaml
    with: {targets: '["test-long-upgrades", "test-long-seeds", "test-long-caches", "test-long-rest"]', minutes: 360}

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
    - uses: actions/checkout@v6
      with: {persist-credentials: false}
    - uses: ./.github/actions/setup
      with: {cache: false}
    - run: make advisories
