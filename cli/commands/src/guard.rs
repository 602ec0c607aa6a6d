//! Ends the nodes of a laboratory, a demo or an `up --single` that was killed (by SIGKILL, or for lack
//! of memory) and could not end them itself.
//! The guard is another process of this program. It waits for the end of its standard input, which
//! comes when the command ends in any way. A command that ends cleanly writes a byte first.
//! Invariant: the guard kills only processes whose `--data` is within the cluster's temporary
//! directory, and deletes only that directory.
//! Not here: the clean end (`lab::run::local`, `demo::stage`, `up::single`). Without /proc, on
//! systems other than Linux, no process is killed.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::error::Failure;

/// How the names of the laboratory's temporary directories begin.
pub const LAB_PREFIX: &str = "driftkv-lab-";
/// How the name of the demo's temporary directory begins.
pub const DEMO_PREFIX: &str = "driftkv-demo-";
/// How the name of the temporary directory of `up --single` begins.
pub const SINGLE_PREFIX: &str = "driftkv-single-";

/// How long processes that are being started may take to get their command line.
const STARTING_MAX: Duration = Duration::from_secs(1);

/// The guard process.
#[derive(Debug)]
pub struct Guard(Child);

impl Guard {
    /// Starts to watch over the nodes with data in `directory`. `words` are a command that calls [`watch`].
    pub fn start(words: [&str; 2], directory: &Path) -> Result<Self, Failure> {
        let failed = |error| Failure::failed(format!("cannot start the guard of the nodes: {error}"));
        let me = std::env::current_exe().map_err(failed)?;
        // The guard has a process group of its own. Ctrl-C is for the command, which then ends
        // the nodes in order.
        let mut command = Command::new(me);
        command.args(words).arg(directory).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().map(Self).map_err(failed)
    }

    /// Ends the guard without any action. Call it when the nodes have ended and the fate of the
    /// directory is decided.
    pub fn disarm(mut self) {
        if let Some(mut word) = self.0.stdin.take() {
            let _ = word.write_all(b".");
        }
        let _ = self.0.wait();
    }
}

/// Waits until the command that started this process ends. Unless that command has disarmed the guard, this
/// kills its nodes and deletes `directory`.
pub fn watch(directory: &Path) -> Result<(), Failure> {
    let name = directory.file_name().map(|name| name.as_bytes()).unwrap_or_default();
    if ![LAB_PREFIX, DEMO_PREFIX, SINGLE_PREFIX].iter().any(|prefix| name.starts_with(prefix.as_bytes())) {
        let why = format!("{}: this is not a temporary directory with nodes", directory.display());
        return Err(Failure::usage(why));
    }
    let is_disarmed = !matches!(std::io::stdin().read(&mut [0]), Ok(0));
    if !is_disarmed {
        // Order: kill first, because a running node would write into the directory that is deleted.
        end_all(directory);
        // A killed node still finishes its last call to the system, which may create a file.
        let _ = fs::remove_dir_all(directory).or_else(|_| fs::remove_dir_all(directory));
    }
    Ok(())
}

/// Kills every node with data within `directory`.
///
/// A process that is just being started has no command line yet, so it is looked at again until it
/// has one, or until [`STARTING_MAX`] is over.
fn end_all(directory: &Path) {
    let begun = Instant::now();
    while end_known(directory) && begun.elapsed() < STARTING_MAX {
        std::thread::yield_now();
    }
}

/// Kills the nodes that can be recognised. Returns whether some process has no command line yet.
fn end_known(directory: &Path) -> bool {
    let mut is_one_starting = false;
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()).and_then(Pid::from_raw) else {
            continue;
        };
        let words = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        // Threads of the kernel and processes that have ended have no program either.
        is_one_starting |= words.is_empty() && fs::read_link(entry.path().join("exe")).is_ok();
        let is_within = |word: &[u8]| {
            let path = Path::new(std::ffi::OsStr::from_bytes(word));
            path != directory && path.starts_with(directory)
        };
        let words: Vec<&[u8]> = words.split(|byte| *byte == 0).collect();
        if words.windows(2).any(|two| matches!(two, [b"--data", path] if is_within(path))) {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
    is_one_starting
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn only_processes_within_the_directory_are_ended() {
        let home = tempfile::tempdir().unwrap();
        let (one, other) = (home.path().join("driftkv-lab-1"), home.path().join("driftkv-lab-11"));
        let sleeper = |directory: &Path| {
            let shell = ["-c", "read x; exit 7", "node", "--data"];
            Command::new("sh").args(shell).arg(directory.join("lab-0")).stdin(Stdio::piped()).spawn()
        };
        let (mut within, mut beside) = (sleeper(&one).unwrap(), sleeper(&other).unwrap());
        end_all(&one);
        assert_eq!(within.wait().unwrap().signal(), Some(9));
        beside.stdin.take().unwrap().write_all(b"\n").unwrap();
        assert_eq!(beside.wait().unwrap().code(), Some(7));
    }

    #[test]
    fn no_other_directory_is_watched_over() {
        let home = tempfile::tempdir().unwrap();
        assert!(watch(home.path()).is_err(), "it would be deleted");
    }
}
