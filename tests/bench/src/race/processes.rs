//! The processes of another store. Dropping them kills them and deletes their data.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// How long a node may take to start. Java needs a minute on a busy machine.
const START_MAX: Duration = Duration::from_secs(300);
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// Processes with a folder for their data and logs.
#[derive(Debug)]
pub struct Processes {
    home: TempDir,
    children: Vec<Child>,
}

impl Processes {
    /// None yet.
    pub fn new() -> Result<Self, String> {
        let home = TempDir::new().map_err(|error| format!("no temporary directory: {error}"))?;
        Ok(Self { home, children: Vec::new() })
    }

    /// Their folder.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Starts one process. What it prints goes to a file.
    pub fn start(&mut self, mut command: Command) -> Result<(), String> {
        let log = File::create(self.log(self.children.len())).map_err(|error| error.to_string())?;
        let also = log.try_clone().map_err(|error| error.to_string())?;
        let started = command.stdin(Stdio::null()).stdout(log).stderr(also).spawn();
        let program = command.get_program().to_string_lossy().into_owned();
        self.children.push(started.map_err(|error| format!("{program} cannot be started: {error}"))?);
        Ok(())
    }

    fn log(&self, number: usize) -> PathBuf {
        self.home().join(format!("{number}.log"))
    }

    /// The end of the log of each process, for an error.
    fn last_words(&self) -> String {
        let words = |number: usize| {
            let log = std::fs::read_to_string(self.log(number)).unwrap_or_default();
            let lines: Vec<&str> = log.lines().rev().take(5).collect();
            lines.into_iter().rev().collect::<Vec<_>>().join("\n")
        };
        (0..self.children.len()).map(words).collect::<Vec<_>>().join("\n\n")
    }

    /// Calls `look` until it returns something. Errors: a process ended, or `START_MAX` is over.
    pub async fn ready<T>(&mut self, mut look: impl AsyncFnMut() -> Option<T>) -> Result<T, String> {
        let deadline = Instant::now() + START_MAX;
        loop {
            if let Some(found) = look().await {
                return Ok(found);
            }
            let has_ended = self.children.iter_mut().any(|child| !matches!(child.try_wait(), Ok(None)));
            if has_ended || Instant::now() > deadline {
                let what = if has_ended { "a node ended by itself" } else { "the nodes do not answer" };
                return Err(format!("{what}. Their logs end with:\n{}", self.last_words()));
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// Their numbers.
    pub fn pids(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &mut self.children {
            // One that has ended already needs no signal.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
