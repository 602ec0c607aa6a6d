//! Watches, after the last heal, how the replicas take in what was acknowledged before it. The load
//! goes on meanwhile.
//! Invariant: watching neither coordinates nor repairs. It uses only `Peek` of the admin port.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use driftkv_load::faults::nanos;
use driftkv_load::plan::{Filler, Plan};
use driftkv_load::target::Target;
use driftkv_proto::v1;

use super::recovery;
use crate::check;
use crate::convergence::{Live, Look};

/// Pause between two looks. Each look reads every key at all its owners, which must not slow the
/// load.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The largest number of keys to watch. If there are more, we choose this many, evenly spread.
const KEYS_MAX: u64 = 100;

/// What to watch in one run, and until when.
pub(super) struct Watched<'a> {
    pub(super) plan: &'a Plan,
    pub(super) run: u64,
    pub(super) replicas: usize,
    pub(super) deadline: Duration,
    pub(super) started: Instant,
    /// How long the load lasts. Watching ends with it.
    pub(super) length: Duration,
    pub(super) stop: &'a AtomicBool,
}

/// Watches until `deadline` after the heal, or until the load ends. An error means that the nodes
/// did not heal in time, or that no node showed what it holds.
pub(super) async fn watch<T: Target>(target: &T, watched: &Watched<'_>) -> Result<Live, String> {
    if let Some(ill) = recovery::wait_until_healed(target).await {
        return Err(format!("replicas were not watched while clients went on: {ill}"));
    }
    let (healed, before) = (Instant::now(), recovery::counters(target).await);
    let workload = &watched.plan.workload;
    let filler = Filler::new(watched.run, watched.plan.seed, workload.value_bytes);
    let count = workload.keys.min(KEYS_MAX);
    let keys: Vec<String> = (0..count).map(|number| workload.key(number * workload.keys / count.max(1))).collect();
    let (mut looks, mut why) = (Vec::new(), "the load had ended before".to_owned());
    let is_time = || healed.elapsed() < watched.deadline && watched.started.elapsed() < watched.length;
    while is_time() && !watched.stop.load(Ordering::Relaxed) {
        let answers = target.peek(&workload.bucket, &keys).await;
        let at_ns = nanos(watched.started.elapsed());
        let mut look = Look { at_ns, held: Vec::new() };
        for (node, answer) in answers {
            match answer {
                Ok(answer) => look.held.push((node, held(&filler, answer))),
                Err(error) => why = format!("{node}: {error}"),
            }
        }
        looks.push(look);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if looks.iter().all(|look| look.held.is_empty()) {
        return Err(format!("no node showed what it holds while clients went on: {why}"));
    }
    Ok(Live {
        heal_ns: nanos(healed - watched.started),
        deadline_ns: nanos(watched.deadline),
        replicas: watched.replicas,
        keys,
        looks,
        before,
        after: recovery::counters(target).await,
    })
}

fn held(filler: &Filler, answer: v1::PeekReply) -> Vec<Option<Vec<String>>> {
    let fillers = std::slice::from_ref(filler);
    let names =
        |key: v1::PeekedKey| key.is_owned.then(|| key.values.iter().map(|value| check::name(fillers, value)).collect());
    answer.keys.into_iter().map(names).collect()
}
