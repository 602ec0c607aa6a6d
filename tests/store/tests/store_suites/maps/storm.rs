//! Eight clients increment four counters while nodes are killed and the network is cut. They retry until they
//! know the outcome, so the counters must end exact. Eight more clients have four counters of their own and give up
//! after one retry. Theirs must end between what was acknowledged and that plus what stayed unknown.
//! `COUNTER_SECONDS` (4) is the length of the storm.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use driftkv_client::{Client, PutOptions};
use driftkv_harness::cluster::{Cluster, SOON, Shape};
use driftkv_harness::workload::{Progress, Workload};
use tokio::time::timeout;

use super::{BUCKET, add, named, read, start};
use crate::faults::{expired, inject};
use crate::storm::setting;

const NODES: usize = 5;
const CLIENTS: usize = 8;
const COUNTERS: usize = 4;
/// It is shorter than a cut, so that retries go to its other side.
const ATTEMPT: Duration = Duration::from_millis(400);

driftkv_harness::in_both_modes! {
    retried_increments_count_once_through_kills_and_cuts(super::NODES),
}

/// What the clients know.
#[derive(Default)]
struct Ledger {
    /// Retries after an unknown outcome.
    retries: AtomicI64,
    /// The counters of those who insist, and then those of the others.
    counters: [Known; 2 * COUNTERS],
}

#[derive(Debug, Default)]
struct Known {
    acknowledged: AtomicI64,
    unknown: AtomicI64,
}

impl Ledger {
    fn acknowledged(&self) -> i64 {
        self.counters.iter().map(|known| known.acknowledged.load(Relaxed)).sum()
    }
}

/// One client. Each attempt goes to a node that is chosen at random.
async fn count(nodes: Vec<Client>, ledger: Arc<Ledger>, insists: bool, progress: Progress) {
    while progress.is_running() {
        let counter = rand::random_range(0..COUNTERS) + if insists { 0 } else { COUNTERS };
        let (known, mut options) = (&ledger.counters[counter], named(ATTEMPT));
        for attempt in 1.. {
            ledger.retries.fetch_add(options.is_retry.into(), Relaxed);
            let node = &nodes[rand::random_range(0..nodes.len())];
            let Err(error) = node.update_map(BUCKET, counter.to_string(), add("", 1), options.clone()).await else {
                known.acknowledged.fetch_add(1, Relaxed);
                progress.count_success();
                break;
            };
            assert!(error.is_retriable(), "{error}");
            options = PutOptions { is_retry: error.maybe_applied, ..options };
            if !insists && attempt == 2 {
                known.unknown.fetch_add(error.maybe_applied.into(), Relaxed);
                break;
            }
        }
    }
}

/// Kills a node, and cuts two others off while it is back.
async fn harm(cluster: &mut Cluster, clients: &Workload, round: usize) {
    let go_on = async || timeout(SOON, clients.more(50)).await.expect("increments are acknowledged");
    go_on().await;
    cluster.nodes[round % NODES].kill();
    go_on().await;
    cluster.nodes[round % NODES].start();
    cluster.all_serve().await;
    let (id, [a, b]) = (format!("cut-{round}"), [1, 3].map(|step| (round + step) % NODES));
    inject(cluster, &id, "1500ms", &format!("{{kind: partition, groups: [[n{a}, n{b}], [\"*\"]]}}")).await;
    expired(cluster, &id).await;
}

async fn retried_increments_count_once_through_kills_and_cuts(shape: Shape) {
    let _alone = crate::HEAVY.lock().await;
    let mut cluster = start(shape.with("--replica-timeout", "300ms")).await;
    let (ledger, length) = (Arc::new(Ledger::default()), Duration::from_secs(setting("COUNTER_SECONDS", 4)));
    let nodes: Vec<Client> = (0..NODES).map(|node| cluster.client_of(node)).collect();
    let clients = Workload::start(2 * CLIENTS, |index, progress| {
        count(nodes.clone(), Arc::clone(&ledger), index < CLIENTS, progress)
    });
    let (began, mut rounds) = (Instant::now(), 0);
    while began.elapsed() < length || (ledger.retries.load(Relaxed) == 0 && rounds < 10) {
        harm(&mut cluster, &clients, rounds).await;
        rounds += 1;
    }
    timeout(SOON, clients.finish()).await.expect("the clients learn their last outcomes");
    let retries = ledger.retries.load(Relaxed);
    println!("{rounds} kills and cuts, {} increments, {retries} retries in doubt", ledger.acknowledged());
    assert!(retries > 0, "no outcome was ever unknown");
    cluster.all_reach_each_other().await;
    cluster.hints_drained().await;
    cluster.replicas_identical().await;
    for (counter, known) in ledger.counters.iter().enumerate() {
        let (least, unknown) = (known.acknowledged.load(Relaxed), known.unknown.load(Relaxed));
        let count = read(&cluster, &counter.to_string()).await.count("");
        println!("counter {counter}: {count}, {known:?}");
        assert!(least > 0 && (least..=least + unknown).contains(&count), "counter {counter} is {count}: {known:?}");
    }
}
