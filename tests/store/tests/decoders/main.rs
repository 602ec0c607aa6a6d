//! Proves that every decoder survives input that nobody should send. It gets valid encodings with
//! flipped bits, cut short, spliced, or with raised lengths.
//! Invariants: no decoder panics, or asks for much more memory than its input justifies. No bytes
//! from a peer make a node believe that its own disk is damaged.
//! It starts no nodes, but needs Linux. Run it with `make test T=decoders`. `PROPTEST_CASES` (256)
//! is the number of cases for each decoder. proptest reduces a failure to the fewest edits and
//! stores it in `proptest-regressions/`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod binary;
mod memory;
mod mutate;
mod node;
mod talk;
mod text;
mod wire;
