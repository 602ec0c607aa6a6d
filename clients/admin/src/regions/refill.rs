//! What a wait must know of losses. A region that has lost a node may lack keys that it once confirmed, so an empty
//! backlog proves nothing until the members have heard that region again.
//!
//! Invariant: nothing waits for a release that reports no losses and refills none.

use std::time::Duration;

use driftkv_proto::v1::{Layout, StatusReply, SyncReasons};

use super::Obstacle;
use super::summary::{reports, view_of};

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
    if is_known && reasons(members, region).len() <= 1 { Ok(()) } else { Err(Obstacle::LossesUnknown) }
}

/// Demands that `region` has sent again what this one may have lost. The other owners of its partitions speak for one
/// node that is down.
pub(super) fn refilled(layout: &Layout, members: &[&StatusReply], region: &str) -> Result<(), Obstacle> {
    if !has_lost(layout) || has_old_nodes(members, region) {
        return Ok(());
    }
    let reports = reports(members, region);
    if let Some((busy, _)) = reports.iter().find(|(progress, _)| progress.is_filling) {
        return Err(Obstacle::Refilling { node: busy.node.clone() });
    }
    let is_complete = !reports.is_empty() && reports.iter().all(|(it, _)| it.members as usize <= reports.len() + 1);
    if is_complete { Ok(()) } else { Err(Obstacle::Unreported { reported: reports.len() }) }
}

/// Whether one of the two regions is known to have lost a node, while some nodes are too old to refill it.
pub fn misses_refill(layout: &Layout, members: &[&StatusReply], region: &str) -> bool {
    let has_loss = has_lost(layout) || reasons(members, region).iter().any(|it| it.lost_version > 0);
    has_loss && has_old_nodes(members, region)
}

fn has_lost(layout: &Layout) -> bool {
    layout.former.iter().any(|former| former.is_lost)
}

fn has_old_nodes(members: &[&StatusReply], region: &str) -> bool {
    members.iter().filter_map(|member| view_of(member, region)).any(|view| view.losses_known_ms.is_none())
}
