//! Decides which targets of caches the layout must learn.
//!
//! Invariant: this does not wait for a rollout, because a bucket must evict before its new database takes keys.
//! Not here: refusing a target that would delete too much, which the nodes do.

use driftkv_config::buckets::TARGET_REFUSED;
use driftkv_proto::v1::EditLayoutRequest;

use super::members::{edit, hindrance, serving};
use super::{Formation, Inputs, Step};
use crate::controller::names::hex;
use crate::controller::reason::Reason;
use crate::crd::KVClusterStatus;

/// The refusal of a slip ends with this. The status keeps it, so that the same spec is not ordered again.
const FINAL: &str = " Change the spec to try again.";

/// The next step. `None`: the nodes have the targets of the spec, or they form no cluster.
pub(super) fn next(inputs: &Inputs<'_>, formation: &Formation) -> Option<Step> {
    let layout = inputs.observed.layout.as_ref().filter(|_| *formation == Formation::Formed)?;
    // Old volumes and restored ones have the id of another KVCluster.
    let is_first =
        inputs.cluster.metadata.generation == Some(1) && hex(&layout.cluster_id) == inputs.uid().replace('-', "");
    let caches = inputs.cluster.spec.cache_edits(layout, is_first);
    if caches.is_empty() {
        // A node that was away serves before it hears of a new target. Horizons are no decisions, and need no wait.
        let (_, late) =
            serving(inputs).find(|(_, node)| !layout.caches.is_empty() && node.layout_version < layout.decided)?;
        return Some(Step::wait(Reason::ChangingCaches, format!("{} does not have the newest layout yet.", late.name)));
    }
    let buckets = Vec::from_iter(caches.iter().map(|edit| edit.bucket.as_str())).join(", ");
    let message = format!("The nodes are told the evictAbove of {buckets:.200}.");
    let conditions = inputs.cluster.status.iter().flat_map(|status| &status.conditions);
    let mut current = conditions.filter(|it| it.observed_generation == inputs.cluster.metadata.generation);
    if let Some((refusal, _)) = current.find_map(|it| it.message.split_once(&message)?.1.split_once(FINAL)) {
        return Some(Step::wait(Reason::ChangingCaches, format!("{message}{refusal}{FINAL}")));
    }
    Some(match hindrance(inputs) {
        Some(why) => Step::wait(Reason::ChangingCaches, format!("{message} This waits, because {why}.")),
        None => edit(
            inputs,
            layout,
            Step::wait(Reason::ChangingCaches, message),
            EditLayoutRequest { caches, ..Default::default() },
        ),
    })
}

/// Each member knows only its own partitions, so any of them may find that a target is a slip. Returns their IPs.
pub(super) fn checkers(inputs: &Inputs<'_>) -> Vec<String> {
    let decided = inputs.observed.layout.as_ref().map_or(0, |layout| layout.decided);
    let current = serving(inputs).filter(|(_, node)| node.layout_version >= decided);
    current.filter_map(|(ordinal, _)| inputs.ip(ordinal)).collect()
}

/// Adds the step to the condition Progressing, if that speaks of something else.
pub(super) fn mention(status: &mut KVClusterStatus, step: &Step) {
    for condition in
        status.conditions.iter_mut().filter(|it| it.type_ == "Progressing" && !it.message.contains(&step.message))
    {
        condition.message += &format!(" {}", step.message);
    }
}

/// Adds to the `message` of the step why the nodes have taken none of its targets.
pub fn note_refusals(status: &mut KVClusterStatus, message: &str, refusals: &[String]) {
    let text = match (refusals.iter().find(|why| !why.contains(TARGET_REFUSED)), refusals.first()) {
        (Some(why), _) => format!("{message} They have not agreed yet: {why}."),
        (None, Some(why)) => format!("{message} They say: {why}.{FINAL}"),
        (None, None) => return,
    };
    status.conditions.iter_mut().for_each(|it| it.message = it.message.replacen(message, &text, 1));
}
