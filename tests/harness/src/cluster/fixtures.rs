//! The data that earlier releases stored. `tests/fixtures/README.md` says what it holds.

use std::fs::File;
use std::path::PathBuf;

use flate2::read::GzDecoder;
use tempfile::TempDir;

/// Unpacks `tests/fixtures/ARCHIVE` into a temporary directory.
pub fn unpack(archive: &str) -> TempDir {
    let home = TempDir::new().expect("a temporary directory");
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../fixtures").join(archive);
    let file = File::open(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    tar::Archive::new(GzDecoder::new(file)).unpack(&home).expect("a whole archive");
    home
}
