//! What counters and maps cost: an increment beside a put, one hot counter beside spread keys, and updates of maps of
//! three sizes. The first three loops take turns on one cluster, so that all meet the same machine.
//! A put has a context and a value as small as a count, which makes it the cheapest one.

use std::fmt;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_client::{Connector, MapUpdate, PutOptions, Session};
use driftkv_harness::cluster::{Cluster, SOON, Shape};
use driftkv_harness::usage::Usage;
use serde::Serialize;
use tokio::task::JoinSet;

const IN_FLIGHT: usize = 64;
const ROUNDS: u32 = 9;
const NAMES: [usize; 3] = [10, 100, 1_000];
/// How many times the processor time of a put an increment may take.
const CPU_RATIO_MAX: f64 = 2.0;
/// Which share of the updates a second of spread keys one counter must take.
const HOT_RATIO_MIN: f64 = 0.5;

/// The results. Those of the first three loops are the medians of all rounds, and so are their ratios.
#[derive(Clone, Debug, Serialize)]
pub struct MapCosts {
    puts: Cost,
    increments: Cost,
    hot_increments: Cost,
    /// The processor time of an increment, in puts.
    cpu_ratio: f64,
    /// The increments a second of one counter, as a share of those of spread keys.
    hot_ratio: f64,
    /// An increment of one counter in a map of so many.
    by_names: Vec<(usize, Cost)>,
}

/// Processor time and bytes are those of all nodes.
#[derive(Clone, Copy, Debug, Serialize)]
struct Cost {
    ops_per_s: f64,
    nodes_cpu_us_per_op: f64,
    written_bytes_per_op: f64,
}

#[derive(Clone, Copy)]
enum Load {
    Put,
    Increment,
    Hot,
    Names(usize),
}

/// It has one request in flight at its node, and keys of its own.
struct Worker {
    index: usize,
    session: Session,
    /// The context of the last put of each key.
    contexts: Vec<Bytes>,
    sent: usize,
}

struct Bench {
    cluster: Cluster,
    workers: Vec<Worker>,
}

/// Each loop gets `time` in all.
pub async fn map_costs(keys: u64, time: Duration) -> MapCosts {
    let mut bench = Bench::new((keys as usize).div_ceil(IN_FLIGHT)).await;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let turn = time / ROUNDS;
        let (put, increment) = (bench.run(Load::Put, turn).await, bench.run(Load::Increment, turn).await);
        rounds.push([put, increment, bench.run(Load::Hot, turn).await]);
    }
    let mut by_names = Vec::new();
    for names in NAMES {
        bench.each(move |worker| worker.fill_map(names)).await;
        by_names.push((names, bench.run(Load::Names(names), time).await));
    }
    let median = |of: &dyn Fn(&[Cost; 3]) -> f64| {
        let mut all: Vec<f64> = rounds.iter().map(of).collect();
        all.sort_by(f64::total_cmp);
        all[all.len() / 2]
    };
    let [puts, increments, hot_increments] = [0, 1, 2].map(|load| Cost {
        ops_per_s: median(&|round| round[load].ops_per_s),
        nodes_cpu_us_per_op: median(&|round| round[load].nodes_cpu_us_per_op),
        written_bytes_per_op: median(&|round| round[load].written_bytes_per_op),
    });
    let cpu_ratio = median(&|[put, increment, _]| increment.nodes_cpu_us_per_op / put.nodes_cpu_us_per_op);
    let hot_ratio = median(&|[_, spread, hot]| hot.ops_per_s / spread.ops_per_s);
    MapCosts { puts, increments, hot_increments, cpu_ratio, hot_ratio, by_names }
}

impl Bench {
    /// Three nodes on which all keys have a value and a counter.
    async fn new(keys_of_each: usize) -> Bench {
        let cluster = Cluster::start(Shape::of(3)).await;
        cluster.all_reach_each_other().await;
        let mut sessions = Vec::new();
        for node in &cluster.nodes {
            sessions.push(Connector::default().session(&node.client.to_string(), IN_FLIGHT).await.expect("a session"));
        }
        let worker = |(index, session)| Worker { index, session, contexts: vec![Bytes::new(); keys_of_each], sent: 0 };
        let workers = (0..IN_FLIGHT).zip(sessions.into_iter().cycle()).map(worker).collect();
        let mut bench = Bench { cluster, workers };
        for load in [Load::Put, Load::Increment] {
            let end = bench.workers[0].sent + keys_of_each;
            bench.each(move |worker| worker.send_while(load, move |sent| sent < end)).await;
        }
        bench
    }

    async fn run(&mut self, load: Load, time: Duration) -> Cost {
        let (pids, sent) = (self.cluster.pids(), self.sent());
        let (before, began) = (Usage::read_all(&pids), Instant::now());
        self.each(move |worker| worker.send_while(load, move |_| began.elapsed() < time)).await;
        let (used, ops) = (Usage::read_all(&pids) - before, (self.sent() - sent) as f64);
        Cost {
            ops_per_s: ops / began.elapsed().as_secs_f64(),
            nodes_cpu_us_per_op: used.cpu_us as f64 / ops,
            written_bytes_per_op: used.written_bytes as f64 / ops,
        }
    }

    async fn each<F: Future<Output = Worker> + Send + 'static>(&mut self, work: impl Fn(Worker) -> F) {
        self.workers = self.workers.drain(..).map(work).collect::<JoinSet<_>>().join_all().await;
    }

    fn sent(&self) -> usize {
        self.workers.iter().map(|worker| worker.sent).sum()
    }
}

impl Worker {
    async fn send_while(mut self, load: Load, goes_on: impl Fn(usize) -> bool) -> Worker {
        while goes_on(self.sent) {
            let (slot, one) = (self.sent % self.contexts.len(), |name| MapUpdate::new().add(name, 1));
            let key = format!("{}-{slot}", self.index);
            match load {
                Load::Put => {
                    let options = PutOptions { context: self.contexts[slot].clone(), ..patient() };
                    let reply = self.session.put("b", key, self.sent.to_be_bytes().to_vec(), options).await;
                    self.contexts[slot] = Bytes::copy_from_slice(&reply.expect("a put").context);
                }
                Load::Increment => self.update(key, one(String::new())).await,
                Load::Hot => self.update("hot".to_owned(), one(String::new())).await,
                Load::Names(names) => self.update(self.map(names), one(name(self.sent % names))).await,
            }
            self.sent += 1;
        }
        self
    }

    async fn fill_map(self, names: usize) -> Worker {
        self.update(self.map(names), (0..names).fold(MapUpdate::new(), |all, number| all.add(name(number), 1))).await;
        self
    }

    fn map(&self, names: usize) -> String {
        format!("{}-of-{names}", self.index)
    }

    async fn update(&self, key: String, update: MapUpdate) {
        self.session.update_map("b", key, update, patient()).await.expect("an update");
    }
}

fn name(number: usize) -> String {
    format!("{number:016}")
}

fn patient() -> PutOptions {
    PutOptions { timeout: Some(SOON), ..PutOptions::default() }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cost { ops_per_s, nodes_cpu_us_per_op: cpu_us, written_bytes_per_op: bytes } = self;
        write!(f, "{ops_per_s:>7.0} a second, {cpu_us:>7.1} us of CPU, {bytes:>7.0} bytes written")
    }
}

impl fmt::Display for MapCosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "counters and maps, {IN_FLIGHT} in flight; CPU and bytes are those of all nodes for one operation"
        )?;
        writeln!(f, "  put of 8 bytes, spread keys {}", self.puts)?;
        writeln!(f, "  increment, spread keys      {}", self.increments)?;
        writeln!(f, "  increment, one hot counter  {}", self.hot_increments)?;
        for (names, cost) in &self.by_names {
            writeln!(f, "  update, map of {names:>4} names   {cost}")?;
        }
        let (cpu, hot, met) = (self.cpu_ratio, self.hot_ratio, |is_met| if is_met { "met" } else { "NOT met" });
        writeln!(
            f,
            "  CPU of an increment / of a put: {cpu:.2} (at most {CPU_RATIO_MAX}, {})",
            met(cpu <= CPU_RATIO_MAX)
        )?;
        write!(f, "  hot counter / spread keys: {hot:.2} (at least {HOT_RATIO_MIN}, {})", met(hot >= HOT_RATIO_MIN))
    }
}
