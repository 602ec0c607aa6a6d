//! What TLS and a token cost. An unsecured and a secured cluster take turns, so that both meet the same machine.

use std::fmt;
use std::time::Duration;

use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_operator::spec::SecuritySpec;
use serde::Serialize;

use super::runs::{Bench, Kind};

const IN_FLIGHT: u32 = 64;
const ROUNDS: u32 = 15;
/// How much more processor time a secured cluster may need.
const RATIO_MAX: f64 = 1.15;

/// The cost of puts and of gets.
#[derive(Clone, Debug, Serialize)]
pub struct Costs(Vec<Cost>);

/// The medians of all rounds. Processor time is that of all nodes for one operation.
#[derive(Clone, Debug, Serialize)]
struct Cost {
    kind: Kind,
    open_cpu_us_per_op: f64,
    closed_cpu_us_per_op: f64,
    /// Of the two loops of each round.
    ratio: f64,
}

/// Each cluster gets three times `time` for each kind.
pub async fn costs(keys: u64, value_bytes: usize, time: Duration) -> Costs {
    let keyring = Keyring::new(SecuritySpec::default());
    let mut open = Bench::new(Cluster::start(Shape::of(3)).await, keys, value_bytes);
    let mut closed = Bench::new(Cluster::start(keyring.secure(Shape::of(3))).await, keys, value_bytes);
    closed.call_as(keyring.connector("app"));
    for bench in [&mut open, &mut closed] {
        bench.cluster().all_reach_each_other().await;
        bench.fill(256, |_| ()).await;
    }
    let mut costs = Vec::new();
    for kind in [Kind::Puts, Kind::Gets] {
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let first = open.run(kind, IN_FLIGHT, time * 3 / ROUNDS).await;
            let second = closed.run(kind, IN_FLIGHT, time * 3 / ROUNDS).await;
            rounds.push((first.nodes_cpu_us_per_op, second.nodes_cpu_us_per_op));
        }
        let median = |of: fn(&(f64, f64)) -> f64| {
            let mut all: Vec<f64> = rounds.iter().map(of).collect();
            all.sort_by(f64::total_cmp);
            all[all.len() / 2]
        };
        let (open_cpu_us_per_op, closed_cpu_us_per_op) = (median(|round| round.0), median(|round| round.1));
        costs.push(Cost { kind, open_cpu_us_per_op, closed_cpu_us_per_op, ratio: median(|round| round.1 / round.0) });
    }
    Costs(costs)
}

impl fmt::Display for Costs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CPU of all nodes with TLS and a token, {IN_FLIGHT} in flight, medians of {ROUNDS} rounds")?;
        for Cost { kind, open_cpu_us_per_op: open, closed_cpu_us_per_op: closed, ratio } in &self.0 {
            let met = if *ratio <= RATIO_MAX { "met" } else { "NOT met" };
            write!(
                f,
                "\n  {kind:?}: open {open:.1} us, closed {closed:.1} us, ratio {ratio:.2} (at most {RATIO_MAX}, {met})"
            )?;
        }
        Ok(())
    }
}
