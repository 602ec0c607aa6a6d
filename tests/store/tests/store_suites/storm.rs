//! Proves that no acknowledged write is lost in a storm. Clients write at W=2 through random
//! coordinators while nodes are killed, restarted, cut off and slowed down. After a kill, the
//! node's log may also lose what no sync had made durable. Then everything heals, and the suite
//! looks for every acknowledged write.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=storm`. `STORM_SECONDS`
//! (30) is the length of the storm. `SEED` (1) chooses what happens. Timing is real, so
//! a seed repeats the plan but not the run.

pub mod chaos;
pub mod history;
pub mod load;
mod power;

use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape};
use rand::SeedableRng;
use rand::rngs::SmallRng;

const NODES: usize = 5;
const WRITERS: usize = 16;

/// The number in the variable `name`, if it is set.
pub fn setting(name: &str, or: u64) -> u64 {
    std::env::var(name).ok().filter(|text| !text.is_empty()).map_or(or, |text| text.parse().expect("a number"))
}

/// Nodes log which commits were synced, because `power::cut_unsynced` needs that. Short timeouts
/// let the load go on around dead nodes.
pub fn observed(shape: Shape) -> Shape {
    shape
        .with("--log-level", "info,driftkv_node::store=trace")
        .with("--replica-timeout", "300ms")
        .with("--siblings-max", "1000")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_acknowledged_write_is_lost_in_a_storm_of_crashes_and_cuts() {
    storm(Shape::of(NODES)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nor_is_it_lost_under_a_leader() {
    storm(Shape::led(NODES)).await;
}

async fn storm(shape: Shape) {
    let _alone = crate::HEAVY.lock().await;
    let seed = setting("SEED", 1);
    let length = Duration::from_secs(setting("STORM_SECONDS", 30));
    println!("storm: {:?}, SEED={seed} STORM_SECONDS={}", shape.mode, length.as_secs());
    let mut cluster = Cluster::start(observed(shape)).await;
    cluster.all_reach_each_other().await;
    let writers = load::Writers::start(std::slice::from_ref(&cluster), WRITERS, seed);
    let counts = chaos::storm(&mut cluster, SmallRng::seed_from_u64(seed), length, || writers.have_done_enough()).await;
    let history = writers.finish().await;
    println!("storm: {counts}; {}", history.summary());
    cluster.all_reach_each_other().await;
    cluster.hints_drained().await;
    cluster.replicas_identical().await;
    let found = load::read_all(&cluster, &history).await;
    let wrong = history.judge(&found);
    assert!(wrong.is_empty(), "SEED={seed}: {} findings:\n{}", wrong.len(), wrong.join("\n"));
    let each = [counts.kills, counts.power_failures, counts.slow_disks, counts.cuts, counts.delays];
    assert!(each.iter().all(|times| *times > 0) && counts.bytes_lost > 0, "not every kind of harm was done: {counts}");
    assert!(history.acknowledged() > 100, "too few writes were acknowledged: {counts}; {}", history.summary());
}
