//! The lock of the data directory of `up`, which tells all commands whether something runs there.
//! `cluster.json` cannot tell that. In a copy it names the ports of the original, and the ports of a
//! stopped cluster may belong to another one by now.
//! Invariant: a lock ends with its process, however that ends, and no copy has it.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::cluster_file::{ClusterFile, node_data};
use crate::error::Failure;
use crate::style::shell;
use crate::up::data_dir::{refuse_regions, regions_in};

/// The file that `up` locks. It names the directory in which `up` ran last, and is empty if that
/// was an earlier release.
pub const NAME: &str = "up.lock";
/// How long to wait for the lock. Other commands take it for a moment to see whether it is free.
const WAIT_MAX: Duration = Duration::from_millis(250);

/// Locks the directory `data`. Returns `None` if another `up` has done so.
pub fn take(data: &Path) -> io::Result<Option<File>> {
    let lock = OpenOptions::new().create(true).append(true).open(data.join(NAME))?;
    let until = Instant::now() + WAIT_MAX;
    loop {
        match lock.try_lock() {
            Ok(()) => return Ok(Some(lock)),
            Err(TryLockError::WouldBlock) if Instant::now() < until => std::thread::sleep(WAIT_MAX / 10),
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
}

/// Notes in the `lock` that the ports in `cluster.json` belong to this directory from now on.
pub fn sign(mut lock: &File, data: &Path) -> io::Result<()> {
    lock.set_len(0)?;
    // A cluster can start on a full disk, because an empty file means the same as under an earlier release.
    let line = format!("{} {}\n", identity(data)?, data.display());
    lock.write_all(line.as_bytes()).or_else(|_| lock.set_len(0))
}

/// Whether a node runs on its directory `node`.
pub fn is_in_use(node: &Path) -> bool {
    is_locked(&node.join("LOCK")).unwrap_or_default()
}

/// Keeps a node from opening its directory `node` while the returned file lives. The node waits for a moment
/// only. Returns `None` if it runs already.
pub fn keep_idle(node: &Path) -> io::Result<Option<File>> {
    // It is a file until the node has a log, and then a folder.
    let (path, mut options) = (node.join("LOCK"), OpenOptions::new());
    let lock = options.read(true).create(!path.is_dir()).append(!path.is_dir()).open(&path)?;
    match lock.try_lock_shared() {
        Ok(()) => Ok(Some(lock)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Whether an `up` has run on the directory `data`, and has ended.
pub fn is_abandoned(data: &Path) -> bool {
    let lock = data.join(NAME);
    lock.exists() && is_locked(&lock).is_ok_and(|is_locked| !is_locked)
}

/// Refuses the directory `data` unless the cluster of its `file` runs on it.
pub fn check_runs(data: &Path, file: &ClusterFile) -> Result<(), Failure> {
    let (path, io) = (data.join(NAME), |error| Failure::io(data, &error));
    let note = String::from_utf8_lossy(&fs::read(&path).unwrap_or_default()).into_owned();
    let signed = note.strip_suffix('\n').and_then(|line| line.split_once(' '));
    // A copy that is made of hard links shares the locks of its original, but not its identity.
    let here = identity(data).map_err(io)?;
    if signed.is_none_or(|(identity, _)| identity == here) {
        // Nodes outlive an `up` that was killed.
        let has_nodes = || file.nodes.iter().any(|node| is_in_use(&node_data(data, &node.name)));
        if is_locked(&path).map_err(|error| Failure::io(&path, &error))? || has_nodes() {
            return Ok(());
        }
    }
    let canonical = fs::canonicalize(data).map_err(io)?.display().to_string();
    let idle = || idle(data, file, signed.map(|(_, home)| (home != canonical).then_some(home)));
    // The folders of regions may stand beside a cluster that is stopped.
    let runs = |region: &String| is_locked(&data.join(region).join(NAME)).unwrap_or_default();
    Err(refuse_regions(data).filter(|_| regions_in(data).iter().any(runs)).unwrap_or_else(idle))
}

/// `origin`: `None` if it is unknown where `up` ran last, else that directory if it is another one.
fn idle(data: &Path, file: &ClusterFile, origin: Option<Option<&str>>) -> Failure {
    let up = format!("driftkv up --data {}", shell(data.as_os_str().as_encoded_bytes()));
    let start = format!("  {up}");
    let restore = format!("  {up} --restore --base-port {}", other_base_port(file));
    let (what, ways) = match origin {
        Some(None) => ("its cluster is stopped".to_owned(), format!("Start it:\n{start}")),
        Some(Some(home)) => (
            format!("it is a copy of {home}, or was moved from there"),
            format!("Restore a copy to look into it or to change it:\n{restore}\nIf it was moved, start it:\n{start}"),
        ),
        None => (
            "it is a copy, or its cluster is stopped".to_owned(),
            format!("Restore a copy to look into it or to change it:\n{restore}\nOtherwise start it:\n{start}"),
        ),
    };
    Failure::unavailable(format!("nothing runs on {}: {what}", data.display())).hint(format!(
        "No node was asked, because its ports may belong to another cluster. {ways}\n\
         Add -f MANIFEST if the cluster has one. --endpoint HOST:PORT names nodes that run elsewhere."
    ))
}

/// A first port that keeps clear of those in `file`.
fn other_base_port(file: &ClusterFile) -> u16 {
    let distance = u16::try_from(file.nodes.len().div_ceil(100) * 1_000).unwrap_or(u16::MAX);
    let above = file.base_port.checked_add(distance).filter(|port| port.checked_add(distance).is_some());
    above.unwrap_or(file.base_port.saturating_sub(distance))
}

fn is_locked(file: &Path) -> io::Result<bool> {
    match File::open(file).map(|lock| lock.try_lock_shared()) {
        Ok(Ok(())) => Ok(false),
        Ok(Err(TryLockError::WouldBlock)) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Ok(Err(TryLockError::Error(error))) | Err(error) => Err(error),
    }
}

/// What tells a directory from its copies while it is in use, under whatever path it is reached.
fn identity(directory: &Path) -> io::Result<String> {
    fs::metadata(directory).map(|directory| format!("{}:{}", directory.dev(), directory.ino()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{File, NAME, check_runs, fs, node_data, sign, take};
    use crate::up::plan::{Plan, example};

    #[test]
    fn a_directory_runs_while_any_release_of_up_or_one_of_its_nodes_has_a_lock() {
        let parent = tempfile::tempdir().unwrap();
        let [data, linked] = ["data", "linked"].map(|name| parent.path().canonicalize().unwrap().join(name));
        let plan = Plan::new(&example().unwrap(), &data, 7400).unwrap();
        plan.make_dirs().unwrap();
        let runs = |data| check_runs(data, &plan.cluster_file()).map_err(|failure| failure.message);
        assert!(runs(&data).unwrap_err().ends_with("it is a copy, or its cluster is stopped"));
        let lock = take(&data).unwrap().unwrap();
        assert_eq!(runs(&data), Ok(()), "earlier releases do not sign");
        sign(&lock, &data).unwrap();
        assert_eq!(runs(&data), Ok(()));

        fs::create_dir(&linked).unwrap();
        fs::hard_link(data.join(NAME), linked.join(NAME)).unwrap();
        assert!(runs(&linked).unwrap_err().contains(&format!("it is a copy of {}", data.display())));

        lock.unlock().unwrap();
        assert!(runs(&data).unwrap_err().ends_with(": its cluster is stopped"));
        let node = File::create(node_data(&data, "demo-3").join("LOCK")).unwrap();
        node.lock().unwrap();
        assert_eq!(runs(&data), Ok(()));
    }
}
