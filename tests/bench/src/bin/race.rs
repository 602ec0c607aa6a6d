//! `make race` sends the same load to this build, an earlier one and another store, and prints how they compare.
//! They take turns for `RACE_ROUNDS` rounds (7) of `RACE_SECONDS` (2). `ONLY=calls` runs just `put` and `get`, and
//! `ONLY=redis` just the Redis API. `RACE_ROWS='GET|hot key'` chooses rows by parts of their titles.
//!
//! `RACE_PEERS` names the other stores (`etcd cassandra valkey`). `RACE_KEYS` is the number of keys (100000),
//! `RACE_VALUE_BYTES` the length of a value (1024), and `RACE_NODES` the number of nodes of driftkv (3 at least).
//! With `RACE_NOISE=1`, the earlier build races itself.
//!
//! `ONLY=latencies` runs driftkv, etcd and Cassandra one after the other. It adds latencies, memory and written bytes,
//! and writes them to `target/race.json`. `RACE_SECONDS` is the length of each loop (10), `RACE_KINDS` which operations
//! the loops send (`puts gets half`), and `RACE_IN_FLIGHT` how many they have in flight (`1 64 256`).
//! `RACE_WARMUP_SECONDS` is how long Cassandra works before it is measured (900).
//!
//! The other values of `ONLY` measure driftkv alone:
//!
//! - `grow` compares ten million keys of 100 bytes with a hundredth of them, on three nodes or with `RACE_NODES=1`.
//!   It needs `vmtouch`, and the right to lock 7 GiB of files in memory.
//! - `nodes` compares `RACE_NODES` nodes (15) with three. `RACE_KEYS` is for three nodes (20000).
//! - `export` compares puts during an export of a million keys with puts without one. `RACE_IN_FLIGHT` is `1 64`.
//! - `start` compares the starts of one node of ten million keys of 100 bytes with those of an earlier node.
//! - `overwrite` and `cold` compare one node with an earlier one. `cold` has a million keys, and needs the right to
//!   make a cgroup.
//!
//! In the first four, both sides take turns for `RACE_ROUNDS` rounds (9, and 3 for `start`) of `RACE_SECONDS` (2).
//! The earlier node is the program that `RACE_EARLIER` names, or else that in the folder `DRIFTKV_RELEASED`.
//! `make race` builds that from the last release.
use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use driftkv_bench::bench::runs::Kind;
use driftkv_bench::race::calls::calls;
use driftkv_bench::race::cassandra::Cassandra;
use driftkv_bench::race::driftkv::{Calls, Driftkv};
use driftkv_bench::race::etcd::Etcd;
use driftkv_bench::race::export::export;
use driftkv_bench::race::laps::{Course, Rounds, Until};
use driftkv_bench::race::plan::Plan;
use driftkv_bench::race::redis::redis;
use driftkv_bench::race::starts::starts;
use driftkv_bench::race::store::Store;
use driftkv_bench::race::table::{Entrant, compared, measured};
use driftkv_bench::race::{flat, lone};
use driftkv_harness::cluster::{Shape, node_binary};

/// The stores that driftkv can be compared with.
const PEERS: [&str; 3] = ["etcd", "cassandra", "valkey"];

type Failure = Box<dyn std::error::Error>;

/// The settings of a race.
struct Race {
    course: Course,
    kinds: Vec<Kind>,
    in_flight: Vec<u64>,
    lap: Duration,
    warmup: Duration,
}

impl Race {
    /// Sends the whole load to a store.
    async fn run<S: Store>(&self, name: &str, store: S, warmup: Duration) -> Result<Entrant, String> {
        let (store, mut laps) = (Arc::new(store), Vec::new());
        let filled = self.course.lap(&store, Kind::Puts, 256, Until::Filled).await;
        if let Some(why) = filled.why {
            return Err(format!("{} of {} first puts failed: {why}", filled.errors, self.course.keys));
        }
        if !warmup.is_zero() {
            self.course.lap(&store, Kind::Half, 64, Until::After(warmup)).await;
        }
        for &kind in &self.kinds {
            for &in_flight in &self.in_flight {
                laps.push(self.course.lap(&store, kind, in_flight, Until::After(self.lap)).await);
            }
        }
        let entrant = Entrant { name: name.to_owned(), settings: store.settings(), laps };
        println!("{}\n", measured(&entrant));
        Ok(entrant)
    }

    async fn run_peer(&self, name: &str) -> Result<Entrant, String> {
        match name {
            "etcd" => self.run(name, Etcd::start().await?, Duration::ZERO).await,
            _ => self.run(name, Cassandra::start().await?, self.warmup).await,
        }
    }
}

fn number(name: &str, default: u64) -> Result<u64, Failure> {
    match env::var(name).ok().filter(|text| !text.is_empty()) {
        None => Ok(default),
        Some(text) => text.parse().map_err(|_| format!("{name}={text} is not a number").into()),
    }
}

fn kinds() -> Result<Vec<Kind>, Failure> {
    let text = env::var("RACE_KINDS").unwrap_or_else(|_| "puts gets half".to_owned());
    let kind = |word| match word {
        "puts" => Ok(Kind::Puts),
        "gets" => Ok(Kind::Gets),
        "half" => Ok(Kind::Half),
        _ => Err(format!("RACE_KINDS takes puts, gets and half, not {word}").into()),
    };
    text.split_whitespace().map(kind).collect()
}

fn save(entrants: &[Entrant]) -> Result<(), Failure> {
    // This program is in `target/release`, or in what replaces `target`.
    let me = env::current_exe()?;
    let path = me.ancestors().nth(2).unwrap_or_else(|| Path::new(".")).join("race.json");
    fs::write(&path, serde_json::to_string_pretty(entrants)? + "\n")?;
    println!("{}", path.display());
    Ok(())
}

fn in_flight(default: &str) -> Result<Vec<u64>, Failure> {
    let text = env::var("RACE_IN_FLIGHT").unwrap_or_else(|_| default.to_owned());
    let numbers = text.split_whitespace().map(str::parse).collect::<Result<_, _>>();
    numbers.map_err(|_| "RACE_IN_FLIGHT takes numbers such as '1 64 256'".into())
}

/// The `driftkv-node` to compare with.
fn earlier() -> Result<PathBuf, Failure> {
    let released = || Some(Path::new(&env::var_os("DRIFTKV_RELEASED")?).join("bin/driftkv-node"));
    let program = env::var_os("RACE_EARLIER").map(PathBuf::from).or_else(released).filter(|path| path.is_file());
    let advice = "set DRIFTKV_RELEASED=$(tests/released/build --release), or RACE_EARLIER to a driftkv-node";
    program.ok_or_else(|| format!("there is no node to compare with: {advice}").into())
}

async fn measure_store(part: &str) -> Result<String, Failure> {
    let time = |seconds| number("RACE_SECONDS", seconds).map(|seconds| Duration::from_secs(seconds.max(1)));
    let count = |rounds| number("RACE_ROUNDS", rounds).map(|rounds| rounds.clamp(1, 1_000) as u32);
    let rounds = Rounds { count: count(9)?, time: time(2)? };
    let course = |keys, value_bytes, keys_min| -> Result<Course, Failure> {
        Ok(Course {
            keys: number("RACE_KEYS", keys)?.max(keys_min),
            value_bytes: number("RACE_VALUE_BYTES", value_bytes)? as usize,
        })
    };
    Ok(match part {
        "grow" => {
            let nodes = if number("RACE_NODES", 3)? == 1 { 1 } else { 3 };
            // Each worker needs a key of its own, also in the small cluster.
            flat::grow(course(10_000_000, 100, 10_000)?, rounds, nodes).await
        }
        "nodes" => flat::nodes(course(20_000, 1_024, 100)?, rounds, number("RACE_NODES", 15)?.max(3) as usize).await,
        "export" => export(course(1_000_000, 1_024, 100)?, rounds, &in_flight("1 64")?).await,
        "start" => starts(course(10_000_000, 100, 100)?, count(3)?, &earlier()?).await,
        "overwrite" => lone::overwrite(course(100_000, 1_024, 100)?, time(10)?, &earlier()?).await,
        "cold" => lone::cold(course(1_000_000, 1_024, 100)?, time(10)?, &earlier()?).await,
        _ => {
            return Err(format!(
                "ONLY takes calls, redis, latencies, grow, nodes, export, start, overwrite or cold, not {part}"
            )
            .into());
        }
    })
}

fn words(name: &str, default: &str, separator: char) -> Vec<String> {
    env::var(name).unwrap_or_else(|_| default.to_owned()).split(separator).map(str::to_owned).collect()
}

fn plan() -> Result<Plan, Failure> {
    let mut peers = words("RACE_PEERS", &PEERS.join(" "), ' ');
    peers.retain(|peer| !peer.is_empty());
    if let Some(other) = peers.iter().find(|peer| !PEERS.contains(&peer.as_str())) {
        return Err(format!("RACE_PEERS takes {}, not {other}", PEERS.join(", ")).into());
    }
    let (keys, value_bytes) = (number("RACE_KEYS", 100_000)?.max(256), number("RACE_VALUE_BYTES", 1_024)? as usize);
    let time = Duration::from_secs(number("RACE_SECONDS", 2)?.max(1));
    Ok(Plan {
        course: Course { keys, value_bytes },
        rounds: Rounds { count: number("RACE_ROUNDS", 7)?.clamp(1, 1_000) as u32, time },
        nodes: number("RACE_NODES", 3)?.max(3) as usize,
        programs: [if number("RACE_NOISE", 0)? > 0 { earlier()? } else { node_binary() }, earlier()?],
        peers,
        rows: words("RACE_ROWS", "", '|'),
    })
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    match env::var("ONLY").unwrap_or_default().as_str() {
        part @ ("" | "calls" | "redis") => {
            let plan = plan()?;
            println!("{} values of {} bytes, {}", plan.course.keys, plan.course.value_bytes, plan.rounds);
            println!("`us` is the processor time of all servers for one request.");
            if part != "redis" {
                calls(&plan).await?;
            }
            if part != "calls" {
                redis(&plan).await?;
            }
        }
        "latencies" => latencies(plan()?).await?,
        part => println!("{}", measure_store(part).await?),
    }
    Ok(())
}

async fn latencies(Plan { course, nodes, peers, .. }: Plan) -> Result<(), Failure> {
    let (seconds, warmup) =
        (number("RACE_SECONDS", 10)?.max(1), Duration::from_secs(number("RACE_WARMUP_SECONDS", 900)?));
    let in_flight = in_flight("1 64 256")?;
    let race = Race { course, kinds: kinds()?, in_flight, lap: Duration::from_secs(seconds), warmup };
    println!("{}-byte values, {} keys, {seconds} s a loop\n", course.value_bytes, course.keys);
    let ours = Driftkv::start(course.keys, Shape::of(nodes), Calls::Ordinary).await;
    let ours = race.run("driftkv", ours, Duration::ZERO).await?;
    let mut others = Vec::new();
    for peer in peers.iter().filter(|peer| *peer != "valkey") {
        match race.run_peer(peer).await {
            Ok(entrant) => others.push(entrant),
            Err(why) => println!("without {peer}: {why}\n"),
        }
    }
    for other in &others {
        println!("{}\n", compared(&ours, other));
    }
    others.insert(0, ours);
    save(&others)
}
