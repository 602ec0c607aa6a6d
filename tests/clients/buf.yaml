# How `make test-clients` compares the contract with that of the last release.
version: v2
breaking:
  use: [FILE]
  # That release named no Go package. Its users had to name one in an option of protoc, which still wins.
  except: [FILE_SAME_GO_PACKAGE]
