//! Reads the value that `put` or `map put` is to write.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use bytes::Bytes;
use driftkv_proto::FRAME_BYTES_MAX;

use crate::context::{announce, is_stdin};
use crate::error::Failure;
use crate::input;

/// The most bytes that are read for a value. It is more than any cluster takes, so that the cluster
/// itself refuses most values that are too large, and names its own limit.
const VALUE_BYTES_READ: usize = FRAME_BYTES_MAX / 2;
const VALUE_LIMIT: &str =
    "A cluster takes values of up to `limits.valueBytesMax` in its manifest, which is 1048576 bytes by default.";

/// The value that is a word of the command line, or comes from a file or from stdin.
pub fn read(word: Option<&OsStr>, file: Option<&Path>) -> Result<Bytes, Failure> {
    let file = match file {
        Some(file) => file,
        None if is_stdin(word) => Path::new(input::STDIN),
        None => return Ok(Bytes::copy_from_slice(word.unwrap_or_default().as_bytes())),
    };
    announce(file, "value");
    let is_about_size = |failure: &Failure| failure.message.contains(&VALUE_BYTES_READ.to_string());
    let read = input::bytes(file, VALUE_BYTES_READ);
    read.map(Bytes::from).map_err(|failure| if is_about_size(&failure) { failure.hint(VALUE_LIMIT) } else { failure })
}
