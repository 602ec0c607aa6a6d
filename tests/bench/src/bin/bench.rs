//! `make bench` puts three durable nodes on loopback under closed loops, and calibrates the machine
//! in the same run. It writes its results to `target/bench.json`.
//! `BENCH_SECONDS` is the length of each loop (10), `BENCH_KEYS` the number of keys in the loops
//! (100000), and `BENCH_FULL_KEYS` the number of keys in the full cluster (1000000).
//! `BENCH_MOVE_MIB` is the size of the partition that moves (1024). `ONLY=move` measures nothing else.
//! `ONLY=reap` deletes `BENCH_KEYS` keys instead, and waits for some minutes until they are gone.
//! `ONLY=clients` measures only the clients, each beside its bare stub.
//! `ONLY=closed` measures only what TLS and a token cost, and `ONLY=maps` only counters and maps.
//! `ONLY=http` measures only what a get over HTTP costs, and `ONLY=leader` only what a leader costs.
//! `ONLY=large` measures keys of 100, 10,000 and 100,000 members.
//! `ONLY=watch` measures watches instead. `ONLY=regions` measures two regions, with cuts of `BENCH_CUT_SECONDS` (600).
use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use driftkv_bench::bench::clients::rates;
use driftkv_bench::bench::disk::syncs_per_second;
use driftkv_bench::bench::echo::{ECHO_ARGUMENT, calibrate, serve};
use driftkv_bench::bench::http::http_costs;
use driftkv_bench::bench::large;
use driftkv_bench::bench::leader::leader_costs;
use driftkv_bench::bench::maps::map_costs;
use driftkv_bench::bench::moving::moved;
use driftkv_bench::bench::regions::{Sizes, print_figures};
use driftkv_bench::bench::report::{HEADER, Machine, Report, full_lines, idle_line, row};
use driftkv_bench::bench::rest::{full, idle};
use driftkv_bench::bench::runs::{Bench, Kind, Run};
use driftkv_bench::bench::secured::costs;
use driftkv_bench::bench::watch::watch_costs;
use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::drivers::rust;
use driftkv_harness::reaping::reaped;

const IN_FLIGHT: [u32; 3] = [1, 64, 256];
const CALIBRATED_IN_FLIGHT: usize = 64;
const VALUE_BYTES: usize = 1_024;
const FULL_VALUE_BYTES: usize = 100;

type Failure = Box<dyn std::error::Error>;

fn number(name: &str, default: u64) -> Result<u64, Failure> {
    match env::var(name).ok().filter(|text| !text.is_empty()) {
        None => Ok(default),
        Some(text) => match text.parse() {
            Ok(number) if number > 0 => Ok(number),
            _ => Err(format!("{name}={text} is not a number above 0").into()),
        },
    }
}

async fn cluster() -> Cluster {
    let cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    cluster
}

async fn loops(bench: &mut Bench, time: Duration) -> Vec<Run> {
    println!("{HEADER}");
    let filled = bench.fill(256, |_| ()).await;
    println!("{} (every key for the first time)", row(&filled));
    let mut runs = Vec::new();
    for kind in [Kind::Puts, Kind::Gets, Kind::Half] {
        for in_flight in IN_FLIGHT {
            let run = bench.run(kind, in_flight, time).await;
            println!("{}", row(&run));
            runs.push(run);
        }
    }
    runs
}

async fn measure(seconds: u64, keys: u64, full_keys: u64, move_mib: u64) -> Result<Report, Failure> {
    let (time, echo_time) = (Duration::from_secs(seconds), Duration::from_secs(seconds.min(5)));
    let dir = tempfile::TempDir::new()?;
    let fdatasyncs = syncs_per_second(dir.path(), echo_time)?;
    let before = calibrate(CALIBRATED_IN_FLIGHT, VALUE_BYTES, echo_time).await;
    let mut bench = Bench::new(cluster().await, keys, VALUE_BYTES);
    let at_first = idle(bench.cluster(), time).await;
    println!("{}\n", idle_line(&at_first, "empty"));
    println!("3 nodes, N=3 R=W=2, durable, {VALUE_BYTES}-byte values, {keys} keys, {seconds} s a loop");
    let runs = loops(&mut bench, time).await;
    bench.cluster().hints_drained().await;
    let idle_with_data = idle(bench.cluster(), time).await;
    println!("\n{}", idle_line(&idle_with_data, "after the loops"));
    drop(bench);
    let led = leader_costs(keys, VALUE_BYTES, time).await;
    println!("\n{led}");
    let closed = costs(keys, VALUE_BYTES, time).await;
    println!("\n{closed}\n");
    let http = http_costs(VALUE_BYTES, time).await;
    println!("{http}\n");
    let maps = map_costs(keys, time).await;
    println!("{maps}\n");
    let after = calibrate(CALIBRATED_IN_FLIGHT, VALUE_BYTES, echo_time).await;
    let calibration = Machine::new([before, after], fdatasyncs, CALIBRATED_IN_FLIGHT, VALUE_BYTES);
    let full = full(cluster().await, full_keys, FULL_VALUE_BYTES).await;
    println!("{}\n\n{}", full_lines(&full), calibration.lines());
    let clients = rates(VALUE_BYTES, time).await;
    println!("{clients}\n");
    let moved = moved(move_mib).await;
    println!("{moved}\n");
    Ok(Report { moved, calibration, idle: at_first, runs, led, closed, http, maps, clients, idle_with_data, full })
}

fn save(report: &Report) -> Result<PathBuf, Failure> {
    // This program is in `target/release`, or in what replaces `target`.
    let me = env::current_exe()?;
    let target = me.ancestors().nth(2).unwrap_or_else(|| Path::new("."));
    let path = target.join("bench.json");
    fs::write(&path, serde_json::to_string_pretty(report)? + "\n")?;
    Ok(path)
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let mut arguments = env::args().skip(1);
    if arguments.next().as_deref() == Some(ECHO_ARGUMENT) {
        return serve(arguments.next().ok_or("the echo needs an address")?.parse()?).await;
    }
    if env::args().nth(1).as_deref() == Some(rust::ARGUMENT) {
        rust::serve().await;
        return Ok(());
    }
    let move_mib = number("BENCH_MOVE_MIB", 1_024)?;
    if env::var("ONLY").is_ok_and(|part| part == "move") {
        println!("{}", moved(move_mib).await);
        return Ok(());
    }
    let (seconds, keys) = (number("BENCH_SECONDS", 10)?, number("BENCH_KEYS", 100_000)?);
    if env::var("ONLY").is_ok_and(|part| part == "clients") {
        println!("{}", rates(VALUE_BYTES, Duration::from_secs(seconds)).await);
        return Ok(());
    }
    if env::var("ONLY").is_ok_and(|part| part == "reap") {
        println!("{}", reaped(&cluster().await, keys, Duration::from_secs(seconds)).await);
        return Ok(());
    }
    if env::var("ONLY").is_ok_and(|part| part == "leader") {
        println!("{}", leader_costs(keys, VALUE_BYTES, Duration::from_secs(seconds)).await);
        return Ok(());
    }
    if env::var("ONLY").is_ok_and(|part| part == "closed") {
        println!("{}", costs(keys, VALUE_BYTES, Duration::from_secs(seconds)).await);
        return Ok(());
    }
    if env::var("ONLY").is_ok_and(|part| part == "http") {
        println!("{}", http_costs(VALUE_BYTES, Duration::from_secs(seconds)).await);
        return Ok(());
    }
    if env::var("ONLY").is_ok_and(|part| part == "maps") {
        println!("{}", map_costs(keys, Duration::from_secs(seconds)).await);
        return Ok(());
    }
    if env::var("ONLY").is_ok_and(|part| part == "watch") {
        println!("{}", watch_costs(keys, VALUE_BYTES, Duration::from_secs(seconds)).await);
        return Ok(());
    }
    if env::var("ONLY").is_ok_and(|part| part == "large") {
        large::print_figures(Duration::from_secs(seconds)).await;
        return Ok(());
    }
    let full_keys = number("BENCH_FULL_KEYS", 1_000_000)?;
    if env::var("ONLY").is_ok_and(|part| part == "regions") {
        let [time, cut] = [seconds, number("BENCH_CUT_SECONDS", 600)?].map(Duration::from_secs);
        print_figures(Sizes { keys, time, cut, full_keys: usize::try_from(full_keys)? }).await;
        return Ok(());
    }
    let report = measure(seconds, keys, full_keys, move_mib).await?;
    println!("{}", report.targets());
    println!("{}", save(&report)?.display());
    Ok(())
}
