//! `make race` sends the same load to driftkv and to other stores, one after the other on this
//! machine, and prints how they compare. It writes its results to `target/race.json`. `RACE_PEERS`
//! names the other stores (`etcd cassandra`). `RACE_SECONDS` is the length of each loop (10),
//! `RACE_KINDS` which operations the loops send (`puts gets half`), and `RACE_IN_FLIGHT` how many
//! they have in flight (`1 64 256`). `RACE_KEYS` is the number of keys (100000), `RACE_VALUE_BYTES`
//! the length of a value (1024), and `RACE_NODES` the number of nodes of driftkv (3 at least).
//! `RACE_WARMUP_SECONDS` is how long Cassandra works before it is measured (900).
//!
//! `ONLY` measures the store instead. `grow` compares ten million keys of 100 bytes with a hundredth of them, on three
//! nodes or with `RACE_NODES=1`. It needs `vmtouch`, and the right to lock 7 GiB of files in memory. `overwrite` and
//! `cold` compare one node with the `driftkv-node` that `RACE_EARLIER` names. `cold` has a million keys, and needs the
//! right to make a cgroup.
use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use driftkv_tests::bench::runs::Kind;
use driftkv_tests::race::cassandra::Cassandra;
use driftkv_tests::race::driftkv::Driftkv;
use driftkv_tests::race::etcd::Etcd;
use driftkv_tests::race::laps::{Course, Until};
use driftkv_tests::race::lone;
use driftkv_tests::race::store::Store;
use driftkv_tests::race::table::{Entrant, compared, measured};

/// The stores that driftkv can be compared with.
const PEERS: [&str; 2] = ["etcd", "cassandra"];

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

async fn measure_store(part: &str) -> Result<String, Failure> {
    let time = Duration::from_secs(number("RACE_SECONDS", 10)?.max(1));
    let course = |keys, value_bytes| -> Result<Course, Failure> {
        Ok(Course {
            keys: number("RACE_KEYS", keys)?.max(100),
            value_bytes: number("RACE_VALUE_BYTES", value_bytes)? as usize,
        })
    };
    let earlier = env::var_os("RACE_EARLIER").map(PathBuf::from).filter(|path| path.is_file());
    let earlier = earlier.ok_or("RACE_EARLIER must name the driftkv-node to compare with");
    Ok(match part {
        "grow" => lone::grow(course(10_000_000, 100)?, time, if number("RACE_NODES", 3)? == 1 { 1 } else { 3 }).await,
        "overwrite" => lone::overwrite(course(100_000, 1_024)?, time, &earlier?).await,
        "cold" => lone::cold(course(1_000_000, 1_024)?, time, &earlier?).await,
        _ => return Err(format!("ONLY takes grow, overwrite or cold, not {part}").into()),
    })
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    if let Some(part) = env::var("ONLY").ok().filter(|part| !part.is_empty()) {
        println!("{}", measure_store(&part).await?);
        return Ok(());
    }
    let (seconds, keys) = (number("RACE_SECONDS", 10)?.max(1), number("RACE_KEYS", 100_000)?.max(1));
    let warmup = Duration::from_secs(number("RACE_WARMUP_SECONDS", 900)?);
    let (value_bytes, nodes) = (number("RACE_VALUE_BYTES", 1_024)? as usize, number("RACE_NODES", 3)?.max(3) as usize);
    let course = Course { keys, value_bytes };
    let in_flight = env::var("RACE_IN_FLIGHT").unwrap_or_else(|_| "1 64 256".to_owned());
    let in_flight = in_flight.split_whitespace().map(str::parse).collect::<Result<_, _>>();
    let in_flight = in_flight.map_err(|_| "RACE_IN_FLIGHT takes numbers such as '1 64 256'")?;
    let race = Race { course, kinds: kinds()?, in_flight, lap: Duration::from_secs(seconds), warmup };
    println!("{value_bytes}-byte values, {keys} keys, {seconds} s a loop\n");
    let peers = env::var("RACE_PEERS").unwrap_or_else(|_| "etcd cassandra".to_owned());
    if let Some(other) = peers.split_whitespace().find(|peer| !PEERS.contains(peer)) {
        return Err(format!("RACE_PEERS takes {}, not {other}", PEERS.join(" and ")).into());
    }
    let ours = race.run("driftkv", Driftkv::start(keys, nodes).await?, Duration::ZERO).await?;
    let mut others = Vec::new();
    for peer in peers.split_whitespace() {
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
