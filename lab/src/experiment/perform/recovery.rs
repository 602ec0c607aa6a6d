//! What happens after the load: wait until all faults are healed, watch when the replicas agree,
//! and count what repaired them.
//! Invariant: watching neither coordinates nor repairs. It uses only `Digests` and `Status` of the
//! admin port.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use driftkv_client::{GetOptions, NodeState};
use driftkv_load::faults::nanos;
use driftkv_load::plan::{Plan, Writes};
use driftkv_load::target::Target;
use driftkv_proto::v1::ReadMode;

use super::Clients;
use crate::convergence::{Counters, PartitionDigest, Poll, agrees};

/// Time limit for the nodes to reach each other again.
const HEAL_MAX: Duration = Duration::from_secs(60);
/// Pause between two looks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const READ_MAX: Duration = Duration::from_secs(5);

/// Counters of repairs: the name at the nodes, and the name in our metrics.
const MENDING: [(&str, &str); 3] =
    [("hints_delivered", "hints"), ("read_repairs", "read_repair"), ("anti_entropy_pushes", "anti_entropy")];

/// How much each node has repaired since its process started. Nodes that do not answer are left
/// out.
pub(super) async fn counters<T: Target>(target: &T) -> Counters {
    let answers = target.statuses().await.into_iter();
    answers.filter_map(|(node, answer)| Some((node, mending(&answer.ok()?.counters)))).collect()
}

fn mending(counters: &BTreeMap<String, u64>) -> BTreeMap<String, u64> {
    MENDING.iter().map(|(at_node, name)| ((*name).to_owned(), counters.get(*at_node).copied().unwrap_or(0))).collect()
}

/// Waits until every node serves and reaches all others. After [`HEAL_MAX`] it returns what is
/// still wrong.
pub(super) async fn wait_until_healed<T: Target>(target: &T) -> Option<String> {
    let deadline = Instant::now() + HEAL_MAX;
    loop {
        let ill: Vec<String> =
            target.statuses().await.into_iter().filter_map(|(node, answer)| ill(&node, answer)).collect();
        if ill.is_empty() {
            return None;
        }
        if Instant::now() >= deadline {
            return Some(format!("not healed after {} s: {}", HEAL_MAX.as_secs(), ill.join("; ")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn ill(node: &str, answer: Result<driftkv_proto::v1::StatusReply, String>) -> Option<String> {
    let status = match answer {
        Ok(status) => status,
        Err(why) => return Some(format!("{node} does not answer: {why}")),
    };
    if status.state() != NodeState::Serving {
        return Some(format!("{node} is {}", status.state));
    }
    let gone: Vec<&str> =
        status.peers.iter().filter(|peer| !peer.is_reachable).map(|peer| peer.name.as_str()).collect();
    (!gone.is_empty()).then(|| format!("{node} does not reach {}", gone.join(", ")))
}

/// How many polls in a row must see agreement.
const AGREED: usize = 5;

/// Polls the nodes' digests until all owners agree in [`AGREED`] polls in a row and no node holds a
/// hint, which could still make a difference. It stops at `deadline` after `healed` in any case.
/// The times of polls count from `started`.
pub(super) async fn watch<T: Target>(
    target: &T,
    replicas: usize,
    started: Instant,
    healed: Instant,
    deadline: Duration,
) -> Vec<Poll> {
    let (mut polls, mut agreed) = (Vec::new(), 0);
    loop {
        let answers = target.digests().await.into_iter();
        let at_ns = nanos(started.elapsed());
        let digests = answers.filter_map(|(node, answer)| {
            let digest = |of: &driftkv_proto::v1::PartitionDigest| PartitionDigest {
                partition: of.partition,
                root: of.root,
                keys: of.keys,
                is_built: of.is_built,
            };
            Some((node, answer.ok()?.partitions.iter().map(digest).collect()))
        });
        let poll = Poll { at_ns, per_replica_digest: digests.collect() };
        agreed = if agrees(&poll, replicas) { agreed + 1 } else { 0 };
        polls.push(poll);
        if healed.elapsed() >= deadline || (agreed >= AGREED && !owes_hints(target).await) {
            return polls;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn owes_hints<T: Target>(target: &T) -> bool {
    let statuses = target.statuses().await;
    statuses
        .iter()
        .any(|(_, answer)| answer.as_ref().is_ok_and(|status| status.hints.iter().any(|hint| hint.hints > 0)))
}

/// Reads every key of `plan` once from all `n` replicas. Returns why a key could not be read.
pub(super) async fn read_all(plan: &Plan, run: u64, clients: &Clients, n: u32) -> Option<String> {
    let client = match clients.connector.client(&clients.endpoints) {
        Ok(client) => client,
        Err(error) => return Some(format!("keys were not read at R=N: {error}")),
    };
    let options = GetOptions { mode: ReadMode::Eventual, r: n, timeout: Some(READ_MAX) };
    for index in 0..plan.workload.keys {
        let key = plan.workload.key_of_run(run, index);
        let bucket = &plan.workload.bucket;
        let read = match plan.workload.mix.has_maps() && plan.workload.writes != Writes::Union {
            true => client.get_map(bucket, key.clone(), options.clone()).await.map(drop),
            false => client.get(bucket, key.clone(), options.clone()).await.map(drop),
        };
        if let Err(error) = read {
            return Some(format!("key {key} was not read at R=N: {error}"));
        }
    }
    None
}
