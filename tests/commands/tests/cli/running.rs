//! A command that runs while the test reads its lines.
//! Invariant: the command ends with its value.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};

use driftkv_harness::command::{SOON, signal, wait_for};
use rustix::process::Signal;

/// A process with pipes for stdin, stdout and stderr.
pub struct Running {
    child: Child,
    stdout: Receiver<String>,
    stderr: Receiver<String>,
}

impl Running {
    pub fn start(command: &mut Command) -> Running {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (stdout, stderr) = (lines(child.stdout.take().unwrap()), lines(child.stderr.take().unwrap()));
        Running { child, stdout, stderr }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The next line of stdout.
    #[track_caller]
    pub fn line(&self) -> String {
        let line = self.stdout.recv_timeout(SOON);
        line.unwrap_or_else(|error| panic!("{error}: {:?}", self.stderr.try_iter().collect::<Vec<_>>()))
    }

    /// Reads stderr up to a line that contains `part`, and returns that line.
    #[track_caller]
    pub fn remark(&self, part: &str) -> String {
        let mut others = Vec::new();
        while let Ok(line) = self.stderr.recv_timeout(SOON) {
            if line.contains(part) {
                return line;
            }
            others.push(line);
        }
        panic!("`{part}` is not in: {others:?}")
    }

    pub fn close_stdin(&mut self) {
        drop(self.child.stdin.take());
    }

    /// Waits for its end. Returns the exit code, and the lines of stdout that were not read.
    #[track_caller]
    pub fn end(&mut self) -> (Option<i32>, Vec<String>) {
        let code = exit_code(&mut self.child);
        (code, std::iter::from_fn(|| self.stdout.recv_timeout(SOON).ok()).collect())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            signal(self.child.id(), Signal::TERM);
            let _ = self.child.wait();
        }
    }
}

/// Waits for the end of `child`. Unlike `Child::wait`, this has a deadline and leaves its stdin open.
#[track_caller]
pub fn exit_code(child: &mut Child) -> Option<i32> {
    wait_for("the command to end", || child.try_wait().unwrap().ok_or_else(|| "it runs".to_owned())).code()
}

fn lines(from: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, lines) = mpsc::channel();
    let reader = BufReader::new(from);
    std::thread::spawn(move || reader.lines().map_while(Result::ok).for_each(|line| drop(sender.send(line))));
    lines
}
