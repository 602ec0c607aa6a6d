//! Finds the nodes that still open their data, and those that cannot convert it.
//! A node says both as the error of every call. Older images never do, and are just silent while they start.
//! Invariant: neither is a sign of a lost volume.

use driftkv_proto::Opening;

use super::Inputs;
use crate::controller::observe::PodView;
use crate::controller::reason::Reason;

fn said(inputs: &Inputs<'_>, ordinal: u32) -> Option<Opening> {
    Opening::in_error(inputs.observed.silent.get(&ordinal)?)
}

/// How far the node is, if it is opening its data.
pub(super) fn progress(inputs: &Inputs<'_>, ordinal: u32) -> Option<String> {
    match said(inputs, ordinal)? {
        Opening::UnderWay(progress) => Some(progress),
        Opening::CannotConvert(_) => None,
    }
}

/// The progress in brackets, to follow the name of the node. It is empty for other nodes.
pub(super) fn aside(inputs: &Inputs<'_>, ordinal: u32) -> String {
    progress(inputs, ordinal).map(|progress| format!(" ({progress})")).unwrap_or_default()
}

/// Whether the node cannot convert its data, as far as its last attempt shows.
pub(super) fn cannot_convert(inputs: &Inputs<'_>, pod: &PodView) -> bool {
    match said(inputs, pod.ordinal) {
        Some(opening) => matches!(opening, Opening::CannotConvert(_)),
        None => {
            let has_recovered = pod.is_ready || inputs.observed.nodes.contains_key(&pod.ordinal);
            pod.last_exit_code == Some(Opening::EXIT_CANNOT_CONVERT.into()) && !has_recovered
        }
    }
}

/// Says which node cannot convert its data, and why. A node tells that only for a moment before it ends, so
/// the message of the last status stays until it tries again.
pub(super) fn refusal(inputs: &Inputs<'_>) -> Option<String> {
    let pod = inputs.observed.pods.values().find(|pod| cannot_convert(inputs, pod))?;
    let opener = format!("{} cannot convert its data, and has changed nothing", pod.name);
    if let Some(Opening::CannotConvert(why)) = said(inputs, pod.ordinal) {
        return Some(format!("{opener}: {why}"));
    }
    let mut conditions = inputs.cluster.status.iter().flat_map(|status| &status.conditions);
    let last = conditions.find(|it| it.reason == Reason::CannotConvert.to_string() && it.message.starts_with(&opener));
    let log = format!("kubectl -n {} logs {}", inputs.names.namespace, pod.name);
    Some(last.map_or_else(|| format!("{opener}. This says what it needs: {log}"), |last| last.message.clone()))
}
