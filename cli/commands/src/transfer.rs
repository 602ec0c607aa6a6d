//! The commands that work on many keys: `keys`, `export`, `import`, and `delete` of a prefix or a bucket.
//! Invariant: each of them has done all its work when it succeeds. Otherwise it says what is missing.
//!
//! Reading order:
//! - `pages`: a listing, which `keys`, `export` and `delete` read
//! - `record` and `marks`: the lines of an export, and how a whole one is recognised
//! - `source`: the files that `import` reads
//! - `progress`: how far a command has come
//! - a file for each command

pub mod delete;
pub mod export;
pub mod import;
pub mod keys;
mod marks;
mod pages;
mod progress;
mod record;
mod source;

/// How many keys are written at a time.
const KEYS_IN_FLIGHT: usize = 32;
