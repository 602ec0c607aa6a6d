//! How soon watchers learn of a put, and what idle watches cost the puts of other keys.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::page::Page;
use driftkv_harness::usage::Usage;
use driftkv_proto::client::{Client, GetOptions, PutOptions, WatchOptions};
use driftkv_proto::v1::Intent;
use driftkv_proto::v1::watch_reply::Read;
use tokio::task::JoinSet;

use super::runs::{Bench, Kind};
use super::turns::{Comparison, Turns};

const BUCKET: &str = "watched";
const KEYS: usize = 100;
const WATCHERS: usize = 1_000;
const IDLE_WATCHES: usize = 10_000;
const WATCHES_OF_A_CONNECTION: usize = 100;
const WAIT: Duration = Duration::from_secs(30);
const IN_FLIGHT: u32 = 64;
/// The speed of a shared machine changes by more than the cost that is looked for, so the rounds are many and short.
const ROUNDS: u32 = 45;
const DELAY_MS_MAX: f64 = 100.0;
const COST_RATIO_MAX: f64 = 1.1;

/// The results.
pub struct WatchCosts {
    delays: Delays,
    idle: Vec<IdleCost>,
}

/// Sorted times in milliseconds, each from the moment in which a put was sent.
struct Delays {
    /// Until its reply.
    puts: Vec<f64>,
    /// Until a watcher had its value. One that has skipped a value counts as infinitely late.
    watchers: Vec<f64>,
}

/// The cluster without watches is the base.
struct IdleCost {
    keys: usize,
    /// The processor time of all nodes while nothing else happens, as a share of one core.
    cores_at_rest: [f64; 2],
    nodes_cpu_us_per_op: Comparison,
    ops_per_s: Comparison,
}

/// Each part gets three times `time`.
pub async fn watch_costs(keys: u64, value_bytes: usize, time: Duration) -> WatchCosts {
    let delays = delays(3 * time.as_secs()).await;
    let mut benches = [filled(keys, value_bytes).await, filled(keys, value_bytes).await];
    let mut idle = Vec::new();
    for watched_keys in [KEYS, IDLE_WATCHES] {
        idle.push(idle_cost(&mut benches, watched_keys, time).await);
    }
    WatchCosts { delays, idle }
}

async fn started() -> Cluster {
    let cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    cluster
}

async fn filled(keys: u64, value_bytes: usize) -> Bench {
    let mut bench = Bench::new(started().await, keys, value_bytes);
    bench.fill(256, |_| ()).await;
    bench
}

/// A client for each of `count` watchers. The watchers of one key are spread over all nodes.
fn clients(cluster: &Cluster, count: usize) -> Vec<Client> {
    let connections = (0..count / WATCHES_OF_A_CONNECTION).map(|index| cluster.client_of(index % cluster.nodes.len()));
    connections.flat_map(|client| vec![client; WATCHES_OF_A_CONNECTION]).collect()
}

async fn all_wait(cluster: &Cluster, count: usize) {
    eventually(&format!("the nodes hold {count} watches"), async || {
        let mut held = 0.0;
        for node in 0..cluster.nodes.len() {
            held += Page::fetch(cluster, node).await.sum("driftkv_watches", &[]);
        }
        // A few are always between two calls.
        ((held - count as f64).abs() <= count as f64 / 100.0).then_some(())
    })
    .await;
}

async fn delays(seconds: u64) -> Delays {
    let (cluster, began, learnt) = (started().await, Instant::now(), Arc::new(Mutex::new(Vec::new())));
    let mut watchers = JoinSet::new();
    for (index, client) in clients(&cluster, WATCHERS).into_iter().enumerate() {
        watchers.spawn(note_delays(client, index % KEYS, began, Arc::clone(&learnt)));
    }
    all_wait(&cluster, WATCHERS).await;
    let writers = (0..cluster.nodes.len()).map(|node| cluster.client_of(node)).collect::<Vec<_>>();
    let writers =
        (0..KEYS).zip(writers.into_iter().cycle()).map(|(key, client)| put_times(client, key, began, seconds));
    let mut puts = writers.collect::<JoinSet<_>>().join_all().await.concat();
    let mut watchers = learnt.lock().expect("no watcher panics").clone();
    watchers.resize(WATCHERS * seconds as usize, f64::INFINITY);
    [&mut puts, &mut watchers].into_iter().for_each(|times| times.sort_by(f64::total_cmp));
    Delays { puts, watchers }
}

/// Puts the time once a second, and returns a second after the last put.
async fn put_times(client: Client, key: usize, began: Instant, seconds: u64) -> Vec<f64> {
    let first = tokio::time::Instant::now() + Duration::from_secs(1) * key as u32 / KEYS as u32;
    let (mut ticks, mut took) = (tokio::time::interval_at(first, Duration::from_secs(1)), Vec::new());
    for _ in 0..seconds {
        ticks.tick().await;
        let (sent_ms, options) =
            (ms_since(began), PutOptions { intent: Intent::OverwriteAll, ..PutOptions::default() });
        client.put(BUCKET, key.to_string(), sent_ms.to_be_bytes().to_vec(), options).await.expect("a put");
        took.push(ms_since(began) - sent_ms);
    }
    ticks.tick().await;
    took
}

async fn note_delays(client: Client, key: usize, began: Instant, learnt: Arc<Mutex<Vec<f64>>>) {
    let mut watcher = client.watcher(BUCKET, key.to_string(), GetOptions::default(), WatchOptions::default());
    loop {
        if let Some(Read::Get(read)) = watcher.next().await.expect("a watch").read
            && let Some(sent_ms) = read.siblings.first().and_then(|sibling| sibling.value.first_chunk())
        {
            learnt.lock().expect("no watcher panics").push(ms_since(began) - f64::from_be_bytes(*sent_ms));
        }
    }
}

fn ms_since(began: Instant) -> f64 {
    began.elapsed().as_secs_f64() * 1e3
}

async fn idle_cost(benches: &mut [Bench; 2], keys: usize, time: Duration) -> IdleCost {
    all_wait(benches[1].cluster(), 0).await;
    let mut watchers = JoinSet::new();
    for (index, client) in clients(benches[1].cluster(), IDLE_WATCHES).into_iter().enumerate() {
        watchers.spawn(keep_watching(client, index % keys, WAIT * (index as u32 + 1) / IDLE_WATCHES as u32));
    }
    all_wait(benches[1].cluster(), IDLE_WATCHES).await;
    let pids = [0, 1].map(|side| benches[side].cluster().pids());
    let usage = || pids.each_ref().map(|pids| Usage::read_all(pids));
    let before = usage();
    tokio::time::sleep(time).await;
    let after = usage();
    let cores_at_rest = [0, 1].map(|side| (after[side] - before[side]).cpu_us as f64 / time.as_micros() as f64);
    let turns =
        Turns::take(ROUNDS, async |side| benches[side].run(Kind::Puts, IN_FLIGHT, time * 3 / ROUNDS).await).await;
    assert!(watchers.try_join_next().is_none(), "a watch has failed");
    let (nodes_cpu_us_per_op, ops_per_s) =
        (turns.compare(|run| run.nodes_cpu_us_per_op), turns.compare(|run| run.ops_per_s));
    IdleCost { keys, cores_at_rest, nodes_cpu_us_per_op, ops_per_s }
}

/// The first waits differ, so that the calls end evenly over time, as those of separate programs do.
async fn keep_watching(client: Client, key: usize, first_wait: Duration) {
    let get = GetOptions { timeout: Some(SOON), ..GetOptions::default() };
    let mut since = Bytes::new();
    for wait in [WAIT, first_wait].into_iter().chain(std::iter::repeat(WAIT)) {
        let options = WatchOptions { since, wait: Some(wait), ..WatchOptions::default() };
        since = client.watch(BUCKET, key.to_string(), get.clone(), &options).await.expect("a watch").bookmark;
    }
}

impl fmt::Display for WatchCosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let met = |is_met| if is_met { "met" } else { "NOT met" };
        let [puts, watchers] = [&self.delays.puts, &self.delays.watchers]
            .map(|times| [50, 99].map(|share| times[times.len() * share / 100]));
        writeln!(f, "{WATCHERS} watchers on {KEYS} keys, one put a second for each key; ms from sending the put")?;
        writeln!(f, "  until its reply     p50 {:>6.1}  p99 {:>6.1}", puts[0], puts[1])?;
        writeln!(f, "  until a watcher     p50 {:>6.1}  p99 {:>6.1}", watchers[0], watchers[1])?;
        let (ratio, is_met) = (watchers[1] / puts[1], watchers[1] <= DELAY_MS_MAX);
        write!(f, "  p99 of watchers / of puts: {ratio:.2} (at most {DELAY_MS_MAX} ms, {})", met(is_met))?;
        for IdleCost { keys, cores_at_rest: [without, with], nodes_cpu_us_per_op: cpu, ops_per_s } in &self.idle {
            writeln!(f, "\nwithout and with {IDLE_WATCHES} idle watches of {keys} keys, medians of {ROUNDS} rounds")?;
            writeln!(f, "  CPU of all nodes at rest, % of a core: {:.1} and {:.1}", without * 100.0, with * 100.0)?;
            writeln!(f, "  puts of other keys a second: {ops_per_s:.0}")?;
            write!(f, "  us of CPU for a put: {cpu} (at most {COST_RATIO_MAX}, {})", met(cpu.ratio <= COST_RATIO_MAX))?;
        }
        Ok(())
    }
}
