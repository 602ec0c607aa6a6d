//! The folders `regions/NAME`, with what a secured cluster gives to each other region: its CA and a token.
//! The files have the names under which the nodes of that region read them, so they only have to be copied.
//! Invariant: no file is deleted that we did not write.

use std::fs;
use std::path::Path;

use driftkv_operator::credentials::calling_files;
use driftkv_proto::security::folder::{Files, of_region};

use super::state::State;
use super::store::{NODE, remove, write_folder};
use crate::error::Failure;

/// The folder with the folder of each other region.
pub const REGIONS: &str = "regions";

/// Stores the folders that the region `own` gives away. Returns those that have changed, such as `regions/us`.
pub fn save(directory: &Path, state: &State, own: Option<&str>) -> Result<Vec<String>, Failure> {
    let Some(own) = own else { return Ok(Vec::new()) };
    let (given, mut changed) = (state.keys.region_files(), Vec::new());
    for (name, files) in &given {
        let files = calling_files(own, files).map_err(|file| Failure::failed(format!("{name} has no {file}")))?;
        let folder = format!("{REGIONS}/{name}");
        if write_folder(&directory.join(&folder), &files)? {
            changed.push(folder);
        }
    }
    for entry in fs::read_dir(directory.join(REGIONS)).into_iter().flatten().flatten() {
        let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_folder && !given.contains_key(entry.file_name().to_string_lossy().as_ref()) {
            of_region(own).iter().try_for_each(|file| remove(&entry.path().join(file)).map(drop))?;
            // The folder stays if somebody has put other files there.
            let _ = fs::remove_dir(entry.path());
        }
    }
    Ok(changed)
}

/// Copies into the nodes' folder of the region `own` what the region `other` has stored for it in `theirs`, if anything.
pub fn take(directory: &Path, own: &str, other: &str, theirs: &Path) -> Result<(), Failure> {
    let given = theirs.join(REGIONS).join(own);
    let file = |name: String| fs::read_to_string(given.join(&name)).ok().map(|text| (name, text));
    let Some(files) = of_region(other).into_iter().map(file).collect() else { return Ok(()) };
    write_folder(&directory.join(NODE), &Files(files)).map(drop)
}
