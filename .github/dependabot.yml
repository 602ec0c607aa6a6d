# The Dockerfile is not listed, because its Rust must change together with rust-toolchain.toml.
version: 2
updates:
- package-ecosystem: cargo
  directory: /
  schedule: {interval: weekly}
  groups:
    # The conversion of old data depends on details of fjall, so its updates are reviewed by themselves.
    storage:
      patterns: [fjall, lsm-tree]
    compatible:
      exclude-patterns: [fjall, lsm-tree]
      update-types: [minor, patch]
- package-ecosystem: gomod
  directory: /clients/go
  schedule: {interval: monthly}
  groups:
    go:
      patterns: ["*"]
- package-ecosystem: npm
  directory: /tests/dashboard
  schedule: {interval: monthly}
  groups:
    npm:
      patterns: ["*"]
- package-ecosystem: github-actions
  directories: [/, /.github/actions/setup]
  schedule: {interval: monthly}
  groups:
    actions:
      patterns: ["*"]
