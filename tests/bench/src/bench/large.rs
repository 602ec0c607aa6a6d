//! What one member of a key costs at three sizes, and how the work on all of a large key delays a small one.
//! One request is in flight, so each has its own sync and its own messages. The sizes take turns on one cluster.
//! Traffic is all that the loopback device has carried, with the headers of TCP and the client's own requests.

use std::fs;
use std::time::{Duration, Instant};

use driftkv_client::{Client, GetOptions, MapUpdate, NameRange, PutOptions};
use driftkv_harness::cluster::{Cluster, SOON, Shape};
use driftkv_harness::page::Page;
use driftkv_harness::resp::Connection;
use driftkv_harness::usage::Usage;

const SIZES: [usize; 3] = [100, 10_000, 100_000];
const LARGEST: usize = SIZES[2];
const ROUNDS: u32 = 5;
const DATABASE: &str = "0,bucket=redis,allow=Counters+Conditions";
/// How many times the processor time of the smallest size the largest may take.
const CPU_RATIO_MAX: f64 = 2.0;
const MISSED_UPDATES: usize = 1_000;

#[derive(Clone, Copy, Debug)]
enum Load {
    Hset,
    Zadd,
    Zrank,
    /// Each pop is followed by a push, which keeps the size.
    LpopAndRpush,
    MapPut,
    MapPage,
}

/// The cost of one operation on all nodes.
#[derive(Clone, Copy)]
struct Cost {
    cpu_us: f64,
    written_bytes: f64,
    traffic_bytes: f64,
}

struct Bench {
    cluster: Cluster,
    redis: Connection,
    client: Client,
    sent: usize,
}

/// Each load gets `time` at each size.
pub async fn print_figures(time: Duration) {
    let alone = Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1");
    Bench::new(alone).await.print_costs(time).await;
    let mut bench = Bench::new(Shape::of(3)).await;
    bench.print_costs(time).await;
    bench.print_catch_up().await;
    bench.print_delays().await;
}

impl Bench {
    /// A cluster with a hash, a sorted set, a list and a map of each size.
    async fn new(shape: Shape) -> Bench {
        let cluster = Cluster::start(shape.with_redis(&[DATABASE])).await;
        cluster.all_reach_each_other().await;
        let (redis, client) = (Connection::open(&cluster.redis_address(0)).await, cluster.client(0));
        let mut bench = Bench { cluster, redis, client, sent: 0 };
        for (size, first) in SIZES.into_iter().flat_map(|size| (0..size).step_by(1_000).map(move |at| (size, at))) {
            let numbers = || first..size.min(first + 1_000);
            let words = |of: &dyn Fn(usize) -> String| Vec::from_iter(numbers().map(of)).join(" ");
            bench.ask(&format!("HSET hash{size} {}", words(&|n| format!("{} {n}", name(n))))).await;
            bench.ask(&format!("ZADD board{size} {}", words(&|n| format!("{n} {}", name(n))))).await;
            bench.ask(&format!("RPUSH list{size} {}", words(&name))).await;
            bench.update(size, numbers().fold(MapUpdate::new(), |all, n| all.put(name(n), "value"))).await;
        }
        bench.cluster.replicas_identical().await;
        bench
    }

    async fn print_costs(&mut self, time: Duration) {
        println!("{} nodes; the medians of {ROUNDS} rounds, for one operation on all nodes", self.cluster.nodes.len());
        println!(
            "  {:<13} {:>8} {:>8} {:>9} {:>9} {:>12}",
            "", "members", "CPU us", "written", "traffic", "CPU / of 100"
        );
        let (mut passes, mut sent) = (0.0, 0);
        for load in [Load::Hset, Load::Zadd, Load::Zrank, Load::LpopAndRpush, Load::MapPut, Load::MapPage] {
            for size in SIZES {
                self.run(load, size, time / ROUNDS).await;
            }
            let (passed, before, mut costs) = (self.passes().await, self.sent, SIZES.map(|_| Vec::new()));
            for _ in 0..ROUNDS {
                for (size, costs) in SIZES.into_iter().zip(&mut costs) {
                    costs.push(self.run(load, size, time / ROUNDS).await);
                }
            }
            (passes, sent) = (passes + self.passes().await - passed, sent + self.sent - before);
            let least_us = median(&costs[0], |cost| cost.cpu_us);
            for (size, costs) in SIZES.into_iter().zip(costs) {
                let (cpu_us, written) = (median(&costs, |it| it.cpu_us), median(&costs, |it| it.written_bytes));
                let (traffic, ratio) = (median(&costs, |it| it.traffic_bytes), cpu_us / least_us);
                let verdict = if ratio > CPU_RATIO_MAX { "  NOT met" } else { "" };
                println!(
                    "  {:<13} {size:>8} {cpu_us:>8.0} {written:>9.0} {traffic:>9.0} {ratio:>12.2}{verdict}",
                    format!("{load:?}")
                );
            }
        }
        println!("  these {sent} operations took {passes} passes over a whole key\n");
    }

    async fn print_catch_up(&mut self) {
        assert!(self.cluster.nodes[2].stop().success());
        for _ in 0..MISSED_UPDATES {
            self.send(Load::Hset, LARGEST).await;
        }
        self.cluster.nodes[2].start();
        self.cluster.replicas_identical().await;
        let size = self.ask(&format!("MEMORY USAGE hash{LARGEST}")).await;
        println!("a node has missed {MISSED_UPDATES} updates of a key of {size} bytes");
        println!("  it has received {} bytes until all replicas are equal\n", received_bytes(self.cluster.pids()[2]));
    }

    async fn print_delays(&mut self) {
        for node in &mut self.cluster.nodes {
            assert!(node.stop().success());
            node.start();
        }
        self.cluster.all_serve().await;
        self.cluster.all_reach_each_other().await;
        self.redis = Connection::open(&self.cluster.redis_address(0)).await;
        println!("the longest write of a small key, beside work on {LARGEST} members");
        let small = &mut Connection::open(&self.cluster.redis_address(1)).await;
        longest_beside(small, "nothing", tokio::time::sleep(Duration::from_secs(2))).await;
        longest_beside(small, "loading a hash", self.send(Load::Hset, LARGEST)).await;
        longest_beside(small, "loading a sorted set", self.send(Load::Zadd, LARGEST)).await;
        longest_beside(small, "loading a map", self.send(Load::MapPut, LARGEST)).await;
        self.ask(&format!("EXPIRE hash{LARGEST} 10000")).await;
        longest_beside(small, "counting all keys", self.ask("DBSIZE")).await;
        let change = self.cluster.start_successor().await;
        let moved = async {
            self.cluster.change(change).await;
            self.cluster.settled().await
        };
        longest_beside(small, "moving four keys", moved).await;
        longest_beside(small, "deleting a hash", self.ask(&format!("DEL hash{LARGEST}"))).await;
        longest_beside(small, "deleting a map", self.update(LARGEST, MapUpdate::clear())).await;
    }

    async fn run(&mut self, load: Load, size: usize, time: Duration) -> Cost {
        let (pids, sent) = (self.cluster.pids(), self.sent);
        let (before, traffic, began) = (Usage::read_all(&pids), traffic_bytes(), Instant::now());
        while began.elapsed() < time {
            self.send(load, size).await;
        }
        let (used, count) = (Usage::read_all(&pids) - before, (self.sent - sent) as f64);
        Cost {
            cpu_us: used.cpu_us as f64 / count,
            written_bytes: used.written_bytes as f64 / count,
            traffic_bytes: (traffic_bytes() - traffic) as f64 / count,
        }
    }

    async fn send(&mut self, load: Load, size: usize) {
        self.sent += 1;
        // A large prime spreads the members over the whole key.
        let (member, sent) = (name(self.sent * 104_729 % size), self.sent);
        match load {
            Load::Hset => drop(self.ask(&format!("HSET hash{size} {member} {sent}")).await),
            Load::Zadd => drop(self.ask(&format!("ZADD board{size} {} {member}", sent * 7_919 % size)).await),
            Load::Zrank => drop(self.ask(&format!("ZRANK board{size} {member}")).await),
            Load::LpopAndRpush => {
                let element = self.ask(&format!("LPOP list{size}")).await;
                self.ask(&format!("RPUSH list{size} {element}")).await;
            }
            Load::MapPut => self.update(size, MapUpdate::new().put(member, sent.to_string())).await,
            Load::MapPage => {
                let (range, options) = (NameRange::new().start(member).limit(10), GetOptions::default());
                self.client.get_map_range("b", format!("map{size}"), &range, options).await.expect("a page");
            }
        }
    }

    async fn ask(&mut self, line: &str) -> String {
        let reply = self.redis.call(&Vec::from_iter(line.split(' '))).await.to_string();
        assert!(!reply.contains(' '), "{reply}");
        reply
    }

    async fn update(&self, size: usize, update: MapUpdate) {
        let options = PutOptions { timeout: Some(SOON), ..PutOptions::default() };
        self.client.update_map("b", format!("map{size}"), update, options).await.expect("an update");
    }

    async fn passes(&self) -> f64 {
        let mut sum = 0.0;
        for node in 0..self.cluster.nodes.len() {
            sum += Page::fetch(&self.cluster, node).await.sum("driftkv_large_key_passes_total", &[]);
        }
        sum
    }
}

/// Writes small keys until `work` has ended, and prints the longest time that one of them took.
async fn longest_beside<T>(small: &mut Connection, what: &str, work: impl Future<Output = T>) {
    let (is_done, began) = (std::cell::Cell::new(false), Instant::now());
    let work = async {
        work.await;
        is_done.set(true);
        began.elapsed()
    };
    let write = async {
        let mut longest = Duration::ZERO;
        while !is_done.get() {
            let began = Instant::now();
            small.call(&["SET", "small", "value"]).await;
            longest = longest.max(began.elapsed());
        }
        longest
    };
    let (took, longest) = tokio::join!(work, write);
    println!("  {what:<21} {:>5} ms, of {:>5} ms", longest.as_millis(), took.as_millis());
}

fn median(costs: &[Cost], of: impl Fn(&Cost) -> f64) -> f64 {
    let mut all: Vec<f64> = costs.iter().map(of).collect();
    all.sort_by(f64::total_cmp);
    all[all.len() / 2]
}

fn name(number: usize) -> String {
    format!("{number:016}")
}

/// What the loopback device has carried so far, as proc(5) describes it.
fn traffic_bytes() -> u64 {
    let devices = fs::read_to_string("/proc/net/dev").expect("proc(5)");
    let counts = devices.lines().find_map(|line| line.trim().strip_prefix("lo:")).expect("a loopback device");
    counts.split_whitespace().next().and_then(|bytes| bytes.parse().ok()).expect("proc(5)")
}

/// What a process has received on its open connections. The traffic of the machine would count our own polling too.
fn received_bytes(pid: u32) -> u64 {
    let listed =
        std::process::Command::new("ss").args(["--tcp", "--info", "--numeric", "--processes", "--oneline"]).output();
    let listed =
        String::from_utf8_lossy(&listed.expect("install `ss`, which Debian has in iproute2").stdout).into_owned();
    let words = listed.lines().filter(|line| line.contains(&format!("pid={pid},"))).flat_map(str::split_whitespace);
    words.filter_map(|word| word.strip_prefix("bytes_received:")?.parse::<u64>().ok()).sum()
}
