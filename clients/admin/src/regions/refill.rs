//! What a wait must know of losses. A region that has lost a node may lack keys that it once confirmed, so an empty
//! backlog proves nothing until the members have heard that region again.
//!
//! Invariant: nothing waits for a release that reports no losses and refills none.

use std::time::Duration;

use driftkv_proto::v1::{StatusReply, SyncReasons};

use super::Obstacle;
use super::summary::view_of;

/// The reasons for which the members have begun full syncs to `region`. Each is listed once if they agree.
pub(super) fn reasons(members: &[&StatusReply], region: &str) -> Vec<SyncReasons> {
    let mut all: Vec<_> = members.iter().filter_map(|it| view_of(it, region)?.sending.as_ref()?.syncs).collect();
    all.dedup();
    all
}

/// Demands that all members know of the losses that `region` had `age` ago. Those that cannot reach it hear of them
/// from the others.
pub(super) fn losses_known(members: &[&StatusReply], region: &str, age: Duration) -> Result<(), Obstacle> {
    let views = members.iter().filter_map(|member| view_of(member, region));
    let known = views.filter_map(|view| Some((view.is_reachable, Duration::from_millis(view.losses_known_ms?))));
    let is_known = known.max().is_none_or(|(_, oldest)| oldest < age);
    if reasons(members, region).len() > 1 {
        return Err(Obstacle::Unconfirmed);
    }
    if is_known { Ok(()) } else { Err(Obstacle::LossesUnknown) }
}

/// Demands that `region` has sent again what this one may have lost, if it can.
pub(super) fn refilled(members: &[&StatusReply], region: &str) -> Result<(), Obstacle> {
    if is_owed(members, region) && !has_old_nodes(members, region) { Err(Obstacle::Refilling) } else { Ok(()) }
}

/// Says that this region has lost a node which `region` cannot refill, if that is so.
pub fn missed_refill(members: &[&StatusReply], region: &str) -> Option<String> {
    (is_owed(members, region) && has_old_nodes(members, region)).then(|| {
        format!(
            "{region} may have the only copies of keys that this region has lost with a node, and release 0.4.0 sends those only once a week; upgrade both regions before you delete {region}"
        )
    })
}

/// Whether either region has nodes that neither report losses nor refill them.
pub fn has_old_nodes(members: &[&StatusReply], region: &str) -> bool {
    members.iter().filter_map(|member| view_of(member, region)).any(|view| view.losses_known_ms.is_none())
}

/// One member that knows of the last loss and of the end of its refill is enough.
fn is_owed(members: &[&StatusReply], region: &str) -> bool {
    let informed = members.iter().filter(|member| member.survey.is_some());
    let ends = informed.filter_map(|member| Some((member.layout_version, !view_of(member, region)?.owes_refill)));
    ends.max().is_some_and(|(_, has_ended)| !has_ended)
}
