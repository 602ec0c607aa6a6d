//! Proves that the judges find the bugs of a store, and find none where there are none. Clients
//! send load to real nodes through proxies with a planted bug. Then the judges of `driftkv lab
//! check` read the stored history, and the values that are there at the end. They find every bug,
//! as what it is, within a minute. The same store without a bug raises no alarm in several runs,
//! with and without faults between the nodes, sloppy quorums and several loads on the same keys.
//! `redis` asks the judge of linearizability about the Redis API under a leader.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=judged`. `JUDGED_RUNS`
//! (3) is the number of runs without a bug, and `make test-long` sets it to 20. `--nocapture`
//! prints the tables.

mod bugs;
mod conviction;
mod honest;
mod redis;
mod sloppy;
mod trial;

use driftkv_harness::cluster::{Cluster, Shape};

/// Three nodes that reach each other. All of them own every key and there are no fallbacks, so two
/// quorums of two always overlap.
async fn three() -> Cluster {
    let cluster = Cluster::start(Shape::of(3).with("--sloppy", "false")).await;
    cluster.all_reach_each_other().await;
    cluster
}
