//! Whether the cost of a request stays flat: `ONLY=grow` has more keys, and `ONLY=nodes` has more nodes.
//! The small and the large cluster run at the same time, and their loads take turns.

use std::fmt::Write;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::usage::Usage;

use super::driftkv::{Calls, Driftkv};
use super::laps::{Course, Lap, Rounds, Until};
use super::lone::{self, IN_FLIGHT, MIB, alone, directory_mib, prefilled};
use crate::bench::runs::Kind;
use crate::bench::turns::Turns;

/// With fewer partitions, the nodes of a large cluster would have very unequal shares.
const PARTITIONS: u32 = 256;

/// Keeps the files that the nodes have now in the system's cache. Some machines drop unused pages within seconds.
struct Cached(Child);

impl Cached {
    fn new(cluster: &Cluster) -> Cached {
        let mut command = Command::new("stdbuf");
        command.args(["-oL", "vmtouch", "-l"]).args(cluster.nodes.iter().map(|node| &node.data));
        let mut cached = Cached(command.stdout(Stdio::piped()).spawn().expect("stdbuf"));
        let mut lines = cached.0.stdout.take().into_iter().flat_map(|out| BufReader::new(out).lines());
        let is_locked = lines.any(|line| line.is_ok_and(|line| line.starts_with("LOCKED")));
        assert!(is_locked, "this needs vmtouch, and the right to lock the nodes' files in memory");
        cached
    }
}

impl Drop for Cached {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Compares `nodes` nodes of `course.keys` keys with as many of a hundredth of them.
pub async fn grow(course: Course, rounds: Rounds, nodes: usize) -> String {
    let courses = [Course { keys: course.keys / 100, ..course }, course];
    let shape = if nodes == 1 { alone() } else { Shape::of(nodes) };
    let clusters = [prefilled(shape.clone(), courses[0]).await, prefilled(shape, courses[1]).await];
    let _cached = clusters.each_ref().map(Cached::new);
    let mut out = format!("{} and {} keys on {nodes} nodes, {rounds}\n", courses[0].keys, course.keys);
    for kind in [Kind::Gets, Kind::Puts] {
        let lap = async |side: usize| lone::lap(&clusters[side], courses[side], kind, rounds.until()).await;
        let cost = Turns::take(rounds.count, lap).await.compare(|lap| lap.nodes_cpu_us_per_op);
        let _ = writeln!(out, "{kind:?}, us of CPU of all nodes: {cost}");
    }
    let memory = |cluster: &Cluster| Usage::read_all(&cluster.pids()).resident_bytes as f64 / nodes as f64;
    let ([small, large], [few, many]) = (clusters.each_ref().map(memory), clusters.each_ref().map(directory_mib));
    let per_key = (large - small) / (course.keys - courses[0].keys) as f64;
    let _ = writeln!(out, "MiB of files of a node: {few:.0} and {many:.0}");
    let (small, large) = (small / MIB, large / MIB);
    out + &format!("MiB of memory of a node: {small:.0} and {large:.0}, {per_key:.1} bytes for each further key")
}

/// A cluster whose keys and load are in proportion to its nodes.
struct Scaled {
    store: Arc<Driftkv>,
    course: Course,
    nodes: usize,
    in_flight: u64,
}

impl Scaled {
    /// `course` and [`IN_FLIGHT`] are for three nodes.
    async fn start(course: Course, nodes: usize) -> Scaled {
        let scale = |of_three: u64| of_three * nodes as u64 / 3;
        let course = Course { keys: scale(course.keys), ..course };
        let store =
            Driftkv::start(course.keys, Shape { partitions: PARTITIONS, ..Shape::of(nodes) }, Calls::Sessions).await;
        let scaled = Scaled { store: Arc::new(store), course, nodes, in_flight: scale(IN_FLIGHT) };
        scaled.lap(Kind::Puts, Until::Filled).await;
        scaled
    }

    /// Its rate is that of one node.
    async fn lap(&self, kind: Kind, until: Until) -> Lap {
        let lap = self.course.lap(&self.store, kind, self.in_flight, until).await;
        assert_eq!(lap.why, None, "{} requests failed", lap.errors);
        Lap { ops_per_s: lap.ops_per_s / self.nodes as f64, ..lap }
    }
}

/// Compares `nodes` nodes with three. Each node has the same keys and requests in flight, and then also the same rate.
pub async fn nodes(course: Course, rounds: Rounds, nodes: usize) -> String {
    let clusters = [Scaled::start(course, 3).await, Scaled::start(course, nodes).await];
    let [few, many] = clusters.each_ref().map(|cluster| cluster.store.imbalance());
    let mut out = format!("3 and {nodes} nodes, {rounds}; the busiest is asked {few:.2} and {many:.2} times its share");
    for kind in [Kind::Gets, Kind::Puts] {
        let full = Turns::take(rounds.count, async |side| clusters[side].lap(kind, rounds.until()).await).await;
        // All nodes share one machine, so the large cluster limits the rate that both can keep.
        let rate = full.compare(|lap| lap.ops_per_s).other / 2.0;
        let interval = Duration::from_secs_f64(IN_FLIGHT as f64 / 3.0 / rate);
        let until = Until::Paced { time: rounds.time, interval };
        let paced = Turns::take(rounds.count, async |side| clusters[side].lap(kind, until).await).await;
        for (load, turns) in [("as many in flight", full), ("the same rate", paced)] {
            let (cost, rate) = (turns.compare(|lap| lap.nodes_cpu_us_per_op), turns.compare(|lap| lap.ops_per_s));
            let _ = write!(out, "\n{kind:?}, {load} for each node\n  us of CPU of all nodes: {cost}");
            let _ = write!(out, "\n  requests a second for each node: {rate:.0}");
        }
    }
    out
}
