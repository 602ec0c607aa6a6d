//! The process of a test node. It prints its address, and stops when its standard input ends.
//!
//! Invariants: only this process holds the other end of that pipe, so the node never outlives it. Both outputs are
//! read to their end, so the node never blocks on them.

use std::io::{self, BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use super::StartError;

/// How long a node may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// How long the standard error may stay open after the program has ended, because its children may hold it.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);
const STDERR_LINES_MAX: usize = 40;

/// Dropping it stops the program, and waits for that.
#[derive(Debug)]
pub(super) struct Process(Child);

impl Process {
    /// Runs `command`, and returns the address that it prints within `time`.
    pub(super) fn start(mut command: Command, time: Duration) -> Result<(Self, String), StartError> {
        let program = command.get_program().to_string_lossy().into_owned();
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut process = Self(child.map_err(|source| StartError::NoProgram { program: program.clone(), source })?);
        let (stdout, stderr) = (lines(process.0.stdout.take()), lines(process.0.stderr.take()));
        let first = stdout.recv_timeout(time);
        if let Some(address) = first.as_ref().ok().and_then(|line| line.parse::<SocketAddr>().ok()) {
            return Ok((process, address.to_string()));
        }
        drop(process);
        let said = Vec::from_iter(std::iter::from_fn(|| stderr.recv_timeout(STDERR_TIMEOUT).ok()));
        let stderr = said.rchunks(STDERR_LINES_MAX).next().unwrap_or_default().join("\n");
        Err(match first {
            Err(RecvTimeoutError::Timeout) => StartError::TimedOut { program, stderr },
            _ => StartError::Failed { program, stderr },
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Order: a kill alone would leave the data behind.
        drop(self.0.stdin.take());
        let deadline = Instant::now() + STOP_TIMEOUT;
        while matches!(self.0.try_wait(), Ok(None)) && Instant::now() < deadline {
            thread::sleep(STOP_CHECK_INTERVAL);
        }
        // These fail only if the program is gone already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The lines of an output. When nobody receives them any more, the rest is discarded.
fn lines(output: Option<impl Read + Send + 'static>) -> Receiver<String> {
    let (sender, lines) = mpsc::channel();
    if let Some(output) = output {
        thread::spawn(move || {
            let mut reader = BufReader::new(output);
            for line in (&mut reader).split(b'\n').map_while(Result::ok) {
                if sender.send(String::from_utf8_lossy(&line).trim_end().to_owned()).is_err() {
                    break;
                }
            }
            io::copy(&mut reader, &mut io::sink())
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Command, Duration, Process, StartError};

    const SOON: Duration = Duration::from_secs(60);

    fn shell(script: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn a_program_that_is_dropped_has_had_the_time_to_clean_up() {
        let folder = tempfile::tempdir().unwrap();
        let mut command = shell("touch data; echo starting >&2; echo 127.0.0.1:7400; read line; rm data");
        command.current_dir(folder.path());
        let (process, address) = Process::start(command, SOON).unwrap();
        assert_eq!(address, "127.0.0.1:7400");
        assert!(folder.path().join("data").exists());
        drop(process);
        assert!(!folder.path().join("data").exists());
    }

    #[test]
    fn an_error_says_what_to_do_and_quotes_the_program() {
        let error = |command, time| Process::start(command, time).unwrap_err();
        let missing = error(Command::new("driftkv-that-is-missing"), SOON);
        assert!(missing.to_string().contains("DRIFTKV_PROGRAM"), "{missing}");
        let old = error(shell("echo unexpected argument --single >&2; exit 2"), SOON).to_string();
        assert!(old.contains("0.4.0") && old.ends_with("\nunexpected argument --single"), "{old}");
        let slow = error(shell("echo waiting >&2; read line"), Duration::ZERO);
        assert!(matches!(&slow, StartError::TimedOut { stderr, .. } if stderr == "waiting"), "{slow}");
    }
}
