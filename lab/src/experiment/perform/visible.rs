//! Probes freshness during a phase, and measures what the prediction of freshness needs.
//! This calibration of the model comes before the load and before any fault:
//! - A read at R=1 is answered by the node that receives it, so it shows the time between client
//!   and node.
//! - A write at W=1 also waits for one disk. A write at W=N also waits for messages between nodes.
//! - A message that a fault delays leaves when a timer fires. Timers count in milliseconds and may
//!   fire two of them late, so we measure their delay on this machine with this runtime.
//!
//! Not here: sending the probes and predicting (`visibility`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use driftkv_load::faults::FaultRecord;
use driftkv_proto::faults::{EVERY_NODE, Fault, Law, Links};

use super::{Clients, Setting};
use crate::experiment::schedule::{self, Window};
use crate::experiment::spec::{Spec, VisibilitySpec as Wanted};
use crate::visibility::{Legs, ProbeError, Store, Visibility, VisibilitySpec, probe};

/// The number of probes for W=1, and again for W=N.
const CALIBRATION_SAMPLES: usize = 200;
/// The number of writers. They are few, so that they do not wait for each other.
const CALIBRATION_WRITERS: u32 = 4;
/// The number of timers to measure, which takes 0.3 s in all.
const TIMERS: u32 = 100;
/// Pause between two looks at whether the phase is over.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The times of messages, disks and clients without faults, and how late timers fire.
pub(super) struct Calibrated {
    legs: Legs,
    timers_ms: Vec<f64>,
}

/// Measures the times of messages, disks and clients, and how late timers fire.
pub(super) async fn calibrate(
    spec: &Spec,
    clients: &Clients,
    seed: u64,
    run: u64,
    stop: &Arc<AtomicBool>,
) -> Result<Calibrated, ProbeError> {
    let of = |w: u32, name: &str| VisibilitySpec {
        samples: CALIBRATION_SAMPLES,
        grid_ms: vec![0.0],
        writers: CALIBRATION_WRITERS,
        r: 1,
        w,
        timeout: spec.request.timeout,
        bucket: format!("lab-calibration-{run:016x}"),
        seed,
        key_prefix: format!("{name}-"),
    };
    let one = probe(&of(1, "one"), &clients.connector, &clients.endpoints, stop).await?;
    let all = probe(&of(schedule::quorums(spec).n, "all"), &clients.connector, &clients.endpoints, stop).await?;
    let client_trip = median(one.samples.iter().map(|sample| sample.read_ms));
    let syncs = one.samples.iter().map(|sample| (sample.write_ms - client_trip).max(0.0));
    let messages = median(all.samples.iter().map(|sample| sample.write_ms))
        - median(one.samples.iter().map(|sample| sample.write_ms));
    let legs = Legs {
        sync_ms: syncs.collect(),
        base_ms: vec![(messages / 2.0).max(0.0)],
        client_ms: client_trip / 2.0,
        ..Legs::default()
    };
    Ok(Calibrated { legs, timers_ms: timers().await })
}

/// How late each timer of the runtime fires, in milliseconds.
async fn timers() -> Vec<f64> {
    let mut late = Vec::new();
    for turn in 0..TIMERS {
        // Vary the length, so that timers end at different points within a millisecond.
        let due = Instant::now() + Duration::from_micros(2_000 + u64::from(turn) * 137 % 1_000);
        tokio::time::sleep_until(due.into()).await;
        late.push(due.elapsed().as_secs_f64() * 1e3);
    }
    late
}

/// Probes from the beginning of the phase until all samples are taken or the phase ends.
pub(super) async fn during(
    spec: &Spec,
    wanted: &Wanted,
    calibrated: Calibrated,
    windows: &[Window],
    clients: &Clients,
    setting: &Setting<'_>,
    started: Instant,
) -> Result<Visibility, ProbeError> {
    let phase = schedule::phases(spec).into_iter().find(|(name, ..)| *name == wanted.phase);
    let (_, from, to) = phase.unwrap_or_default();
    let quorums = schedule::quorums(spec);
    let probes = VisibilitySpec {
        samples: usize::try_from(wanted.samples).unwrap_or(usize::MAX),
        grid_ms: wanted.at.iter().map(|at| at.as_secs_f64() * 1e3).collect(),
        writers: wanted.writers,
        r: quorums.r,
        w: quorums.w,
        timeout: spec.request.timeout,
        bucket: format!("lab-visibility-{:016x}", setting.run),
        seed: setting.seed,
        key_prefix: "key-".to_owned(),
    };
    let law = windows.iter().find(|window| window.phase == wanted.phase).map(law_of);
    tokio::time::sleep_until((started + from + SETTLE).into()).await;
    let over = Arc::new(AtomicBool::new(false));
    let end = async {
        while Instant::now() < started + to && !setting.stop.load(Ordering::Relaxed) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        over.store(true, Ordering::Relaxed);
    };
    let (seen, ()) = tokio::join!(probe(&probes, &clients.connector, &clients.endpoints, &over), end);
    let mut seen = seen?;
    let [n, r, w] = [quorums.n, quorums.r, quorums.w].map(|count| count as usize);
    let store = |legs| Some(Store { nodes: clients.endpoints.len(), n, r, w, legs });
    // Without faults, we predict from the calibrated times. With a single law of delays on every
    // link, we add these delays. For any other faults there is no prediction.
    seen.model = match law {
        None => store(calibrated.legs),
        Some(Some(law)) => {
            let Legs { base_ms, sync_ms, client_ms, .. } = calibrated.legs;
            let base = base_ms.first().copied().unwrap_or_default();
            let base_ms = calibrated.timers_ms.iter().map(|late| base + late).collect();
            store(Legs { sync_ms, client_ms, ..Legs::on_every_link(law, base_ms) })
        }
        Some(None) => None,
    };
    Ok(seen)
}

/// Tells the model how many messages per second each link carried. The nodes counted them while the
/// faults of the phase were active.
pub(super) fn count_messages(seen: &mut Visibility, experiment: &str, faults: &[FaultRecord]) {
    let Some(model) = &mut seen.model else { return };
    let applied = faults.iter().find_map(|record| match record {
        FaultRecord::Began { id, applied_ns, .. } if id == experiment => Some(*applied_ns),
        _ => None,
    });
    let healed = faults.iter().find_map(|record| match record {
        FaultRecord::Healed { id, healed_ns, evidence, .. } if id == experiment => Some((*healed_ns, evidence)),
        _ => None,
    });
    let (Some(applied_ns), Some((healed_ns, evidence))) = (applied, healed) else { return };
    let messages: u64 = evidence.iter().flat_map(|node| &node.faults).map(|fault| fault.seen).sum();
    let links = (model.nodes * model.nodes.saturating_sub(1)).max(1);
    let seconds = healed_ns.saturating_sub(applied_ns) as f64 / 1e9;
    if seconds > 0.0 {
        (model.legs.messages_per_s, model.legs.counted_s) = (messages as f64 / seconds / links as f64, seconds);
    }
}

/// Time after the beginning of the phase until its faults are active everywhere.
const SETTLE: Duration = Duration::from_millis(300);

/// The law of delays, if the only fault is one delay on every link.
fn law_of(window: &Window) -> Option<Law> {
    let [Fault::Delay { links, law }] = window.experiment.faults.as_slice() else { return None };
    let is_every = |names: &[String]| matches!(names, [name] if name == EVERY_NODE);
    matches!(links, Links::OneWay { from, to } if is_every(from) && is_every(to)).then_some(*law)
}

fn median(numbers: impl Iterator<Item = f64>) -> f64 {
    let mut sorted: Vec<f64> = numbers.collect();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}
