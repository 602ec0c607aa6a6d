//! What the condition Reaping says. It exists only while deleted or expired keys wait to be removed.
//! Invariant: its message changes only with the order of magnitude of their number, because each change writes the
//! status.

use std::collections::BTreeMap;

use driftkv_admin::NodeState;
use driftkv_admin::reaping::{blocking_regions, cause};

use super::{Inputs, lost};
use crate::controller::reason::Reason;

/// A member that blocks for less than this is probably just restarting.
const GRACE_PERIOD_MS: u64 = 30_000;

pub(super) fn verdict(inputs: &Inputs<'_>) -> Option<(Reason, String)> {
    let serving = || inputs.observed.nodes.values().filter(|node| node.state() == NodeState::Serving);
    let reported = || serving().filter_map(|node| node.reaping.as_ref());
    let least = 10u64.pow(reported().map(|node| node.keys_waiting).sum::<u64>().checked_ilog10()?);
    let most = if reported().any(|node| node.has_more) {
        "or more".to_owned()
    } else {
        format!("to {}", least.saturating_mul(10) - 1)
    };
    let waiting = format!("{least} {most} copies of deleted or expired keys wait to be removed.");
    let blockers = reported().flat_map(|node| &node.blocked_by).filter(|blocker| blocker.for_ms >= GRACE_PERIOD_MS);
    let blockers: BTreeMap<&str, &str> =
        blockers.map(|blocker| (blocker.name.as_str(), blocker.reason.as_str())).collect();
    let regions = blocking_regions(serving()).into_iter().filter(|it| it.keys > 0 && it.for_ms >= GRACE_PERIOD_MS);
    let regions = regions.map(|region| format!("The region {} must agree, but it {}.", region.name, cause(&region)));
    let causes: Vec<String> =
        blockers.into_iter().map(|(name, why)| advice(inputs, name, why)).chain(regions).collect();
    let reason = if causes.is_empty() { Reason::KeysWaiting } else { Reason::MemberBlocks };
    Some((reason, causes.iter().fold(waiting, |message, cause| message + " " + cause)))
}

fn advice(inputs: &Inputs<'_>, name: &str, why: &str) -> String {
    match why {
        "old release" => format!("{name} must be upgraded first."),
        "backup hold" => format!("{name} holds its data for a backup."),
        _ => {
            let dispensable = inputs.names.ordinal(name).filter(|ordinal| lost::is_dispensable(inputs, *ordinal));
            let otherwise = dispensable.map(|ordinal| {
                format!(" Give up its volume only if its data is lost for good. {}", lost::give_up(inputs, ordinal))
            });
            format!("{name} is {why}, and must agree. Bring it back.{}", otherwise.unwrap_or_default())
        }
    }
}
