//! Starts the driver of a client and talks to it. clients/README.md has the protocol.
//!
//! Invariants: no call waits for ever, and no process outlives its `Driver`.

mod closed_loop;
mod hosts;
pub mod rust;

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::timeout;

pub use hosts::Hosts;

/// How long an answer may take, besides the `duration_ms` of its call.
const PATIENCE: Duration = Duration::from_secs(90);

/// How to start the driver of one client.
#[derive(Clone, Debug)]
pub struct Program {
    /// The name of the client.
    pub name: String,
    /// What a shell runs. `None` is the Rust driver, which is part of the calling program.
    command: Option<String>,
}

/// A running driver.
pub struct Driver {
    child: Child,
    input: ChildStdin,
    lines: mpsc::UnboundedReceiver<String>,
}

impl Program {
    /// The drivers that `DRIFTKV_DRIVERS` names, or else that of Rust.
    pub fn all() -> Vec<Program> {
        let named = std::env::var("DRIFTKV_DRIVERS").ok().filter(|text| !text.trim().is_empty());
        let program = |entry: &str| match entry.split_once('=') {
            Some((name, command)) => Program { name: name.to_owned(), command: Some(command.to_owned()) },
            None if entry == "rust" => Program { name: entry.to_owned(), command: None },
            None => panic!("DRIFTKV_DRIVERS has `{entry}`, which is neither `rust` nor NAME=COMMAND"),
        };
        named.as_deref().unwrap_or("rust").split(';').map(str::trim).filter(|it| !it.is_empty()).map(program).collect()
    }

    /// The drivers that `DRIFTKV_DRIVERS` names, or else all that start on this machine.
    pub fn installed() -> Vec<Program> {
        let mut programs = Program::all();
        if std::env::var("DRIFTKV_DRIVERS").is_ok_and(|text| !text.trim().is_empty()) {
            return programs;
        }
        for (name, folder, argument) in
            [("python", "python", "blocking"), ("asyncio", "python", "asyncio"), ("go", "go", "")]
        {
            let command = format!("'{}/../../clients/{folder}/driver' {argument}", env!("CARGO_MANIFEST_DIR"));
            // A driver installs and builds what it needs at its first start.
            let first = Command::new("/bin/sh").args(["-c", &command]).stdin(Stdio::null()).status();
            if first.is_ok_and(|status| status.success()) {
                programs.push(Program { name: name.to_owned(), command: Some(command) });
            }
        }
        programs
    }

    /// Starts the driver with these further variables in its environment.
    pub fn start(&self, environment: &[(String, String)]) -> Driver {
        self.start_with(environment, None)
    }

    /// The same, but with `hosts` the driver knows only their names. They must outlive it.
    pub fn start_with(&self, environment: &[(String, String)], hosts: Option<&Hosts>) -> Driver {
        let (program, arguments) = match &self.command {
            Some(line) => ("/bin/sh".into(), vec!["-c".to_owned(), format!("exec env {line}")]),
            None => (std::env::current_exe().expect("this executable"), vec![rust::ARGUMENT.to_owned()]),
        };
        let mut command = match hosts {
            Some(hosts) => hosts.command(&program),
            None => Command::new(program),
        };
        command.args(arguments).env_remove("DRIFTKV_ZONE").envs(environment.iter().cloned());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the driver starts");
        let (input, output) = (child.stdin.take().expect("a pipe"), child.stdout.take().expect("a pipe"));
        let (sender, lines) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Driver { child, input, lines }
    }
}

impl Driver {
    /// Makes a call, and returns its answer, which has either `ok` or `error`.
    pub async fn call(&mut self, call: &Value) -> Value {
        self.input.write_all(format!("{call}\n").as_bytes()).expect("the driver takes a line");
        let patience = PATIENCE + Duration::from_millis(call["duration_ms"].as_u64().unwrap_or(0));
        let line = timeout(patience, self.lines.recv()).await.unwrap_or_else(|_| panic!("no answer to {call}"));
        let line = line.unwrap_or_else(|| panic!("the driver ended during {call}"));
        let answer: Value = serde_json::from_str(&line).unwrap_or_else(|why| panic!("{why} in the answer {line}"));
        assert!(answer.get("ok").is_some() != answer.get("error").is_some(), "{call} has the answer {answer}");
        answer
    }

    /// Makes a call that must succeed, and returns its result.
    pub async fn ok(&mut self, call: &Value) -> Value {
        let mut answer = self.call(call).await;
        assert!(answer.get("ok").is_some(), "{call} failed: {answer}");
        answer["ok"].take()
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
