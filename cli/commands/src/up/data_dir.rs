//! The data directory of `up`: created if absent, and used by one `up` at a time.
//! Invariant: the lock is held as long as the value lives. It ends with the process, however that
//! ends.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use crate::cluster_file::{self, ClusterFile, node_data};
use crate::error::Failure;
use crate::lock;
use crate::style::shell;

/// Other accounts may not read the values and the logs.
const MODE: u32 = 0o750;

/// An open, locked data directory.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    lock: File,
}

impl DataDir {
    /// Opens `path`, and creates it if it is absent.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        check_ours(path)?;
        make(path)?;
        let path = fs::canonicalize(path).map_err(|error| Failure::io(path, &error))?;
        match lock::take(&path).map_err(|error| Failure::io(&path.join(lock::NAME), &error))? {
            Some(lock) => Ok(Self { path, lock }),
            None => {
                let message = format!("{}: another `driftkv up` runs on this data directory", path.display());
                Err(Failure::usage(message).hint("Stop that one, or give this one its own --data DIR and --base-port."))
            }
        }
    }

    /// Lets other commands reach the ports in `cluster.json`. Order: that file has our ports by now.
    /// Returns the claim from before, which tells a copy where it is from.
    pub fn claim(&self) -> Result<Vec<u8>, Failure> {
        // The data must not be committed if this directory is inside a repository.
        let ignore = self.path.join(".gitignore");
        if !ignore.exists() {
            fs::write(&ignore, "*\n").map_err(|error| Failure::io(&ignore, &error))?;
        }
        let file = self.path.join(lock::NAME);
        let before = fs::read(&file).map_err(|error| Failure::io(&file, &error))?;
        lock::sign(&self.lock, &self.path).map_err(|error| Failure::io(&file, &error))?;
        Ok(before)
    }

    /// Puts back the claim from `before` a start that has failed.
    pub fn unclaim(&self, before: &[u8]) -> Result<(), Failure> {
        let file = self.path.join(lock::NAME);
        fs::write(&file, before).map_err(|error| Failure::io(&file, &error))
    }

    /// Its absolute path.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// Refuses a directory that holds something, unless `up` has run in it.
pub fn check_ours(path: &Path) -> Result<(), Failure> {
    let is_ours = [lock::NAME, cluster_file::NAME].iter().any(|name| path.join(name).exists());
    if !is_ours && fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some()) {
        if let Some(failure) = refuse_regions(path) {
            return Err(failure.hint(
                "For another cluster, give --data a directory that is empty or absent, or delete this one.\n\
                 `driftkv up -f` starts the regions, from the file with their manifests. Nothing was started.",
            ));
        }
        let message = format!("{}: this directory holds other things than a cluster", path.display());
        return Err(
            Failure::usage(message).hint("Give --data a directory that is empty or absent. Nothing was started.")
        );
    }
    Ok(())
}

/// The sorted names of the regions that have their folders in the directory `data`.
pub fn regions_in(data: &Path) -> Vec<String> {
    let names = fs::read_dir(data).into_iter().flatten().flatten().filter_map(|it| it.file_name().into_string().ok());
    let is_region = |name: &String| {
        ClusterFile::read(&data.join(name)).ok().flatten().is_some_and(|file| file.region.as_ref() == Some(name))
    };
    let mut names: Vec<String> = names.filter(is_region).collect();
    names.sort_unstable();
    names
}

/// What to say if `data` was taken for the directory of one cluster, but has those of regions.
pub fn refuse_regions(data: &Path) -> Option<Failure> {
    let names = regions_in(data);
    let example = shell(data.join(names.first()?).as_os_str().as_encoded_bytes());
    let message = format!("{} holds a folder for each region: {}", data.display(), names.join(", "));
    Some(Failure::usage(message).hint(format!("Name one of them, as in --data {example}.")))
}

/// The sorted names of the nodes that have run in the directory `data`.
pub fn nodes_in(data: &Path) -> Vec<String> {
    let names = fs::read_dir(data).into_iter().flatten().flatten().filter_map(|it| it.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| node_data(data, name).join("incarnation").exists()).collect();
    names.sort_unstable();
    names
}

/// Makes a directory for data and its parents, unless they exist.
pub fn make(path: &Path) -> Result<(), Failure> {
    DirBuilder::new().recursive(true).mode(MODE).create(path).map_err(|error| Failure::io(path, &error))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::DataDir;

    #[test]
    fn a_data_directory_serves_one_up_at_a_time() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("made/if/absent");
        let first = DataDir::open(&path).unwrap();
        let failure = DataDir::open(&path).unwrap_err();
        assert!(failure.message.contains("another `driftkv up`"), "{}", failure.message);
        drop(first);
        DataDir::open(&path).unwrap();
    }

    #[test]
    fn a_directory_with_other_things_in_it_is_left_alone() {
        let parent = tempfile::tempdir().unwrap();
        std::fs::write(parent.path().join("thesis.txt"), "mine").unwrap();
        let failure = DataDir::open(parent.path()).unwrap_err();
        assert!(failure.message.contains("other things"), "{}", failure.message);
        assert_eq!(std::fs::read_dir(parent.path()).unwrap().count(), 1);
    }
}
