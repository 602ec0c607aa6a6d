//! Runs `valkey-benchmark`. It takes only one address, so each node gets a process of its own with
//! its share of the connections. An error in any reply ends the run.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use driftkv_harness::usage::Usage;
use futures_util::future::try_join_all;

use super::servers::Server;
use crate::race::laps::Course;
use crate::race::plan::Measured;

const CONNECTIONS: usize = 64;
const PIPELINE: usize = 16;

/// What a loop sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    Set,
    /// The same in the database of the counters, where driftkv sends it to the first owner of its key.
    OrderedSet,
    Incr,
    Get,
}

/// How a loop sends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    /// Each connection has one command in flight, for a random key.
    Plain,
    /// Each connection sends sixteen at once.
    Pipelined,
    /// All connections use the same key.
    HotKey,
    /// There is only one connection.
    Single,
}

/// The load of the race.
pub struct Benchmark {
    /// The folder of Valkey's programs.
    pub programs: PathBuf,
    pub course: Course,
}

impl Command {
    pub fn name(self) -> &'static str {
        match self {
            Self::Set | Self::OrderedSet => "SET",
            Self::Incr => "INCR",
            Self::Get => "GET",
        }
    }

    fn database(self) -> u32 {
        u32::from(matches!(self, Self::OrderedSet | Self::Incr))
    }

    fn words(self) -> &'static str {
        match self {
            Self::Set | Self::OrderedSet => "SET key:__rand_int__ __data__",
            Self::Incr => "INCR counter:__rand_int__",
            Self::Get => "GET key:__rand_int__",
        }
    }
}

impl Traffic {
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "random keys",
            Self::Pipelined => "pipelines of 16",
            Self::HotKey => "one hot key",
            Self::Single => "one in flight",
        }
    }
}

impl Benchmark {
    /// Writes every value and every counter, and waits until the server is at rest.
    pub async fn fill(&self, server: &Server) -> Result<(), String> {
        let keys = self.course.keys;
        for command in [Command::Set, Command::OrderedSet, Command::Incr] {
            let (database, words) = (command.database(), command.words());
            let arguments =
                format!("-c {PIPELINE} -P {PIPELINE} -n {keys} -r {keys} --dbnum {database} --sequential -- {words}");
            self.call(server.addresses[0], arguments).await?;
        }
        if server.needs_waitaof {
            // A new replica confirms no sync for its first seconds, which would spoil the first loop.
            let arguments = format!("-c 1 -n 2 -r 1 -- {} ; WAITAOF 1 2 0", Command::Set.words());
            self.call(server.addresses[0], arguments).await?;
        }
        server.settle().await;
        Ok(())
    }

    /// Runs one loop.
    pub async fn run(
        &self,
        server: &Server,
        command: Command,
        traffic: Traffic,
        time: Duration,
    ) -> Result<Measured, String> {
        let keys = if traffic == Traffic::HotKey { 1 } else { self.course.keys };
        let count = if traffic == Traffic::Pipelined { PIPELINE } else { 1 };
        // `WAITAOF` blocks its connection, so one after each write would undo the pipeline.
        let wait = if server.needs_waitaof && command != Command::Get { "; WAITAOF 1 1 0" } else { "" };
        let sent = match wait {
            "" => format!("-P {count} -- {}", command.words()),
            wait => format!("-- {count} {} {wait}", command.words()),
        };
        let sent = format!("--dbnum {} {sent}", command.database());
        let (nodes, seconds) = (server.addresses.len(), time.as_secs());
        let total = if traffic == Traffic::Single { 1 } else { CONNECTIONS };
        let shares = server.addresses.iter().enumerate().map(|(index, address)| ((total + index) / nodes, address));
        let calls = shares.filter(|(connections, _)| *connections > 0).map(|(connections, address)| {
            // By default the seed comes from the time, so processes that start together might use the same keys.
            let seed: u16 = rand::random();
            self.call(*address, format!("-c {connections} --duration {seconds} -r {keys} --seed {seed} {sent}"))
        });
        if traffic != Traffic::HotKey {
            server.warm_cache();
        }
        let messages = server.messages().await;
        let (counted, used) = (server.count(command).await?, Usage::read_all(&server.pids()));
        let began = Instant::now();
        try_join_all(calls).await?;
        let (took, used) = (began.elapsed().as_secs_f64(), Usage::read_all(&server.pids()) - used);
        let ops = server.count(command).await? - counted;
        if ops == 0.0 {
            return Err(format!("no {} was counted by {}", command.name(), server.settings));
        }
        let messages_per_op = (server.messages().await - messages) / ops;
        server.settle().await;
        Ok(Measured { messages_per_op, ops_per_s: ops / took, cpu_us_per_op: used.cpu_us as f64 / ops })
    }

    async fn call(&self, address: SocketAddr, arguments: String) -> Result<(), String> {
        let mut program = tokio::process::Command::new(self.programs.join("valkey-benchmark"));
        let (host, port, value_bytes) = (address.ip(), address.port(), self.course.value_bytes);
        let arguments = format!("-h {host} -p {port} -d {value_bytes} --csv {arguments}");
        let ended = program.args(arguments.split_whitespace()).kill_on_drop(true).output().await;
        let ended = ended.map_err(|error| format!("valkey-benchmark cannot be started: {error}"))?;
        if ended.status.success() {
            return Ok(());
        }
        Err(format!("`valkey-benchmark {arguments}` failed: {}", String::from_utf8_lossy(&ended.stderr).trim()))
    }
}
