//! What a leader costs and buys. A cluster with a leader and one without take turns, and both loads route by the ring.

use std::fmt;
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_load::plan::Routing;
use serde::Serialize;

use super::runs::{Answers, Bench, Kind};
use super::turns::{Comparison, Turns};

const IN_FLIGHT: [u32; 2] = [1, 64];
const ROUNDS: u32 = 9;
const LOOPS: [(&str, Kind, Answers); 3] = [
    ("puts", Kind::Puts, Answers::Leader),
    ("linearizable gets", Kind::Gets, Answers::Leader),
    ("eventual gets", Kind::Gets, Answers::Follower),
];

/// Each loop with a leader, beside the same loop without one.
#[derive(Clone, Debug, Serialize)]
pub struct LeaderCosts(Vec<Cost>);

/// The cluster without a leader is the base of each comparison.
#[derive(Clone, Debug, Serialize)]
struct Cost {
    kind: &'static str,
    in_flight: u32,
    ops_per_s: Comparison,
    p50_us: Comparison,
    p99_us: Comparison,
    nodes_cpu_us_per_op: Comparison,
}

async fn filled(shape: Shape, answers: Answers, keys: u64, value_bytes: usize) -> Bench {
    let cluster = Cluster::start(shape).await;
    cluster.all_reach_each_other().await;
    let mut bench = Bench::new(cluster, keys, value_bytes);
    bench.answered_by(answers);
    bench.route(Routing::Ring);
    bench.fill(256, |_| ()).await;
    bench
}

/// Each cluster gets three times `time` for each loop.
pub async fn leader_costs(keys: u64, value_bytes: usize, time: Duration) -> LeaderCosts {
    let mut benches = [
        filled(Shape::of(3), Answers::Quorum, keys, value_bytes).await,
        filled(Shape::led(3), Answers::Leader, keys, value_bytes).await,
    ];
    let mut costs = Vec::new();
    for (name, kind, answers) in LOOPS {
        benches[1].answered_by(answers);
        for in_flight in IN_FLIGHT {
            let turns = Turns::take(ROUNDS, async |side| benches[side].run(kind, in_flight, time * 3 / ROUNDS).await);
            let turns = turns.await;
            costs.push(Cost {
                kind: name,
                in_flight,
                ops_per_s: turns.compare(|run| run.ops_per_s),
                p50_us: turns.compare(|run| run.p50_us as f64),
                p99_us: turns.compare(|run| run.p99_us as f64),
                nodes_cpu_us_per_op: turns.compare(|run| run.nodes_cpu_us_per_op),
            });
        }
    }
    LeaderCosts(costs)
}

impl fmt::Display for LeaderCosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "with a leader, as a ratio to without, medians of {ROUNDS} rounds")?;
        write!(f, "kind               in flight  ops/s   p50   p99  CPU of nodes")?;
        for Cost { kind, in_flight, ops_per_s, p50_us, p99_us, nodes_cpu_us_per_op } in &self.0 {
            let [rate, p50, p99, cpu] = [ops_per_s, p50_us, p99_us, nodes_cpu_us_per_op].map(|figure| figure.ratio);
            write!(f, "\n{kind:<17}  {in_flight:>9}  {rate:>5.2}  {p50:>4.2}  {p99:>4.2}  {cpu:>12.2}")?;
        }
        Ok(())
    }
}
