//! Watches the backlogs of two regions while a run goes on, and reads every key in each of them at its end.
//! Invariants: watching uses only `Status` of the admin port. The final reads begin when both regions are current.
//! Not here: what follows from the looks (`lag`).

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use driftkv_load::faults::nanos;
use driftkv_load::target::{Answers, Target};
use driftkv_proto::v1::{RegionProgress, StatusReply};

use crate::check::{self, CheckError, Reading, WriteAudit};
use crate::experiment::regions::{NAMES, has_node, has_two};
use crate::experiment::spec::Spec;
use crate::lag::{Backlog, Lag, Look};

/// Pause between two looks.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long a node may take to answer. A paused one must not hold up the others for long.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Time limit for both backlogs to drain after the load.
const DRAIN_MAX: Duration = Duration::from_secs(60);

/// What the final reads of both regions found.
pub(super) struct Audits {
    /// The audit of the region in which more is wrong.
    pub(super) worse: WriteAudit,
    /// The keys that the regions hold differently.
    pub(super) differing: Vec<String>,
}

/// Looks at both regions until `is_over`. Returns `None` at once if the cluster is one region.
pub(super) async fn watch<T: Target>(
    spec: &Spec,
    target: &T,
    started: Instant,
    is_over: impl Fn() -> bool,
) -> Option<Lag> {
    let mut lag = has_two(spec).then(Lag::default)?;
    while !is_over() {
        lag.looks.push(look(target, started).await);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Some(lag)
}

/// Goes on looking until neither region has anything to send. After [`DRAIN_MAX`] it says that they still have.
pub(super) async fn drain<T: Target>(target: &T, started: Instant, lag: &mut Lag) -> Option<String> {
    let deadline = Instant::now() + DRAIN_MAX;
    // What arrives in a region that has just answered may have to go back, so one look is not enough.
    let mut empty_looks = 0;
    while empty_looks < 2 {
        if Instant::now() >= deadline {
            return Some(format!("the regions were not current {} s after the load", DRAIN_MAX.as_secs()));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let look = look(target, started).await;
        empty_looks = if look.has_all_until(look.at_ns) { empty_looks + 1 } else { 0 };
        lag.looks.push(look);
    }
    None
}

/// Accounts for the writes of `runs` in each region, and compares what the regions hold. The reads ask all owners,
/// because a write of unknown outcome may be on one of them alone.
pub(super) async fn audit<T: Target>(target: &T, runs: &[PathBuf], reading: &Reading) -> Result<Audits, CheckError> {
    let [first, second] = NAMES.map(|region| {
        let nodes = target.nodes().iter().filter(|node| has_node(region, &node.name));
        let endpoints = nodes.filter_map(|node| node.client.clone()).collect();
        Reading { endpoints, r: target.quorums().n, ..reading.clone() }
    });
    let audits = [check::in_region(runs, &first).await?, check::in_region(runs, &second).await?];
    let [one, other] = &audits;
    let keys: BTreeSet<&String> = audits.iter().flat_map(|it| it.held.keys().chain(it.maps.keys())).collect();
    let differs =
        |key: &&String| one.held.get(*key) != other.held.get(*key) || one.maps.get(*key) != other.maps.get(*key);
    let differing = keys.into_iter().filter(differs).cloned().collect();
    let harm = |audit: &WriteAudit| (audit.lost_count + audit.wrong_count, audit.unjudged_count, audit.late_count);
    Ok(Audits { worse: audits.into_iter().max_by_key(harm).unwrap_or_default(), differing })
}

async fn look<T: Target>(target: &T, started: Instant) -> Look {
    let at_ns = nanos(started.elapsed());
    let answers = target.statuses_within(STATUS_TIMEOUT).await;
    Look { at_ns, backlogs: NAMES.map(|region| backlog(region, &answers, target.quorums().n)) }
}

/// What the nodes of `region` have yet to send. Each of the `n` owners of a key counts it.
fn backlog(region: &str, answers: &Answers<StatusReply>, n: u32) -> Option<Backlog> {
    let asked = || answers.iter().filter(|(node, _)| has_node(region, node));
    let reports: Vec<&RegionProgress> =
        asked().filter_map(|(_, answer)| answer.as_ref().ok()?.regions.first()?.sending.as_ref()).collect();
    let has_only_keys = |report: &&RegionProgress| report.hints == 0 && report.partitions_syncing == 0;
    let keys = || reports.iter().map(|report| report.keys_pending);
    Some(Backlog {
        lag_ms: reports.iter().map(|report| report.lag_ms).max()?,
        oldest_ms: reports.iter().map(|report| report.oldest_ms).max()?,
        pending_keys: keys().sum::<u64>().div_ceil(n.max(1).into()).max(keys().max()?),
        is_complete: reports.len() == asked().count() && reports.iter().all(has_only_keys),
    })
}
