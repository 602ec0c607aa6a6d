//! `make race` sends the same load to driftkv and to other stores, one after the other on this
//! machine, and prints how they compare. It writes its results to `target/race.json`. `RACE_PEERS`
//! names the other stores (`etcd cassandra valkey`). `RACE_SECONDS` is the length of each loop (10),
//! `RACE_KINDS` which operations the loops send (`puts gets half`), and `RACE_IN_FLIGHT` how many
//! they have in flight (`1 64 256`). `RACE_KEYS` is the number of keys (100000), `RACE_VALUE_BYTES`
//! the length of a value (1024), and `RACE_NODES` the number of nodes of driftkv (3 at least).
//! `RACE_WARMUP_SECONDS` is how long Cassandra works before it is measured (900).
//!
//! Valkey is compared with the Redis API, under the load of `valkey-benchmark`. The two take turns for `RACE_ROUNDS`
//! rounds (3) of `RACE_SECONDS` (3), and the results are only printed. `ONLY=redis` runs just this part.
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
//! `tests/released/build --release` makes such a folder.
use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use driftkv_bench::bench::runs::Kind;
use driftkv_bench::race::cassandra::Cassandra;
use driftkv_bench::race::driftkv::Driftkv;
use driftkv_bench::race::etcd::Etcd;
use driftkv_bench::race::export::export;
use driftkv_bench::race::laps::{Course, Rounds, Until};
use driftkv_bench::race::redis::redis;
use driftkv_bench::race::starts::starts;
use driftkv_bench::race::store::Store;
use driftkv_bench::race::table::{Entrant, compared, measured};
use driftkv_bench::race::{flat, lone};
use driftkv_harness::cluster::Shape;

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
        _ => return Err(format!("ONLY takes redis, grow, nodes, export, start, overwrite or cold, not {part}").into()),
    })
}

async fn race_valkey() -> Result<(), Failure> {
    let keys = number("RACE_KEYS", 100_000)?.max(1);
    let course = Course { keys, value_bytes: number("RACE_VALUE_BYTES", 1_024)? as usize };
    let time = Duration::from_secs(number("RACE_SECONDS", 3)?.max(1));
    Ok(redis(course, Rounds { count: number("RACE_ROUNDS", 3)?.clamp(1, 1_000) as u32, time }).await?)
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    if let Some(part) = env::var("ONLY").ok().filter(|part| !part.is_empty()) {
        if part == "redis" {
            return race_valkey().await;
        }
        println!("{}", measure_store(&part).await?);
        return Ok(());
    }
    let (seconds, keys) = (number("RACE_SECONDS", 10)?.max(1), number("RACE_KEYS", 100_000)?.max(1));
    let warmup = Duration::from_secs(number("RACE_WARMUP_SECONDS", 900)?);
    let (value_bytes, nodes) = (number("RACE_VALUE_BYTES", 1_024)? as usize, number("RACE_NODES", 3)?.max(3) as usize);
    let course = Course { keys, value_bytes };
    let in_flight = in_flight("1 64 256")?;
    let race = Race { course, kinds: kinds()?, in_flight, lap: Duration::from_secs(seconds), warmup };
    println!("{value_bytes}-byte values, {keys} keys, {seconds} s a loop\n");
    let peers = env::var("RACE_PEERS").unwrap_or_else(|_| PEERS.join(" "));
    if let Some(other) = peers.split_whitespace().find(|peer| !PEERS.contains(peer)) {
        return Err(format!("RACE_PEERS takes {}, not {other}", PEERS.join(", ")).into());
    }
    let ours = race.run("driftkv", Driftkv::start(keys, Shape::of(nodes)).await, Duration::ZERO).await?;
    let mut others = Vec::new();
    for peer in peers.split_whitespace().filter(|peer| *peer != "valkey") {
        match race.run_peer(peer).await {
            Ok(entrant) => others.push(entrant),
            Err(why) => println!("without {peer}: {why}\n"),
        }
    }
    for other in &others {
        println!("{}\n", compared(&ours, other));
    }
    others.insert(0, ours);
    save(&others)?;
    if peers.split_whitespace().any(|peer| peer == "valkey")
        && let Err(why) = race_valkey().await
    {
        println!("without valkey: {why}");
    }
    Ok(())
}
