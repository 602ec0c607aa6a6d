# Runs make targets that need root, each on a runner of its own.
name: As root
on:
  workflow_call:
    inputs:
      targets:
        description: A JSON list of make targets. The default is all tiers but the gate.
        type: string
        default: '["tier-simulation", "tier-clients", "tier-kubernetes", "tier-operator", "tier-operations"]'
      minutes:
        type: number
        default: 150
permissions:
  contents: read

jobs:
  make:
    name: ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(inputs.targets) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    env:
      # A runner promises only 14 GB of disk.
      CARGO_INCREMENTAL: "0"
      CARGO_PROFILE_DEV_DEBUG: "false"
      CARGO_TARGET_DIR: ${{ github.workspace }}/target
      REQUIRE_ALL: "1"
      MAKE_TARGET: ${{ matrix.target }}
    steps:
    # The upgrade tests build earlier commits.
    - uses: actions/checkout@v6
      with: {fetch-depth: 0, persist-credentials: false}
    - uses: ./.github/actions/setup
      with:
        cache-key: ${{ matrix.target }}
    # Order: the later cache is saved first, before that of Rust removes these files.
    - uses: actions/cache@v5
      with:
        path: target/ci/released
        key: released-${{ matrix.target }}-${{ hashFiles('tests/released/build') }}
    - uses: actions/setup-go@v6
      with: {go-version: stable, cache: false}
    - name: Allow the user namespaces in which tests mount small disks
      run: |
        sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
        chmod o+x "$HOME"
    - name: Remove Docker's containerd, which conflicts with that of the test cluster
      run: sudo apt-get remove --yes containerd.io
    - name: Free the disk of toolchains that we do not use
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
    - name: Install the file systems of the long tests
      if: matrix.target == 'test-long-rest'
      run: |
        sudo apt-get update
        sudo apt-get install --yes e2fsprogs xfsprogs btrfs-progs bindfs fuse-overlayfs fuse3
    - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" make "$MAKE_TARGET"
    - name: Let the cache read what root has built
      if: always()
      run: sudo chown -R "$USER" . ~/.cargo
    - if: failure()
      uses: actions/upload-artifact@v7
      with:
        name: pictures-${{ matrix.target }}
        path: target/ci/pictures
        if-no-files-found: ignore
