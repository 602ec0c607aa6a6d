# How `make test-clients` compares the contract with that of the last release.
version: v2
breaking:
  use: [FILE]
