//! What `status` says about deleted and expired keys: how many wait to be removed, and for whom.

use std::collections::BTreeMap;

use driftkv_admin::NodeState;
use driftkv_admin::reaping::{blocking_regions, cause};
use driftkv_proto::v1::{ReapBlocker, ReapStatus, RegionBlocker, StatusReply};
use serde_json::{Value, json};

use crate::program;
use crate::style::{duration, shell};

/// The lines below the table; none if nothing waits.
pub fn remarks(known: &[&StatusReply]) -> Vec<String> {
    let reported = || {
        known.iter().filter(|status| status.state() == NodeState::Serving).filter_map(|status| status.reaping.as_ref())
    };
    let more = if reported().any(|node| node.has_more) { "at least " } else { "" };
    let waiting = match reported().map(|node| node.keys_waiting).sum::<u64>() {
        0 => return Vec::new(),
        1 => format!("{more}1 copy of a deleted or expired key waits to be removed"),
        copies => format!("{more}{copies} copies of deleted or expired keys wait to be removed"),
    };
    let mut blockers: Vec<&ReapBlocker> = reported().flat_map(|node| &node.blocked_by).collect();
    blockers.sort_by_key(|blocker| blocker.for_ms);
    let longest: BTreeMap<&str, &ReapBlocker> =
        blockers.into_iter().map(|blocker| (blocker.name.as_str(), blocker)).collect();
    let mut lines: Vec<String> =
        [waiting].into_iter().chain(longest.into_values().map(|blocker| advice(blocker, known))).collect();
    lines.dedup();
    lines.extend(blocking_regions(known.iter().copied()).iter().map(region_advice));
    lines
}

fn advice(ReapBlocker { name, reason, for_ms }: &ReapBlocker, known: &[&StatusReply]) -> String {
    if let Some(empty) = known.iter().find(|status| status.name == *name && status.state() == NodeState::Empty) {
        let is_member = known.iter().flat_map(|status| &status.peers).any(|peer| peer.incarnation == empty.incarnation);
        return format!(
            "  {name} blocks that until it is {}",
            if is_member { "reached or removed" } else { "replaced" }
        );
    }
    match reason.as_str() {
        "old release" => format!("  {name} blocks that until it is upgraded"),
        "backup hold" => "  the backup hold blocks that until it ends".to_owned(),
        _ => {
            let (time, replace) = (duration(*for_ms), program::command(&format!("layout replace {}", shell(name))));
            format!(
                "  {name} blocks that, {reason} for {time}: bring it back, or if its data is lost, restart it empty and run `{replace}`"
            )
        }
    }
}

fn region_advice(region: &RegionBlocker) -> String {
    let RegionBlocker { name, keys, for_ms, .. } = region;
    let which = if *keys == 0 { "those of shared buckets".to_owned() } else { format!("{keys} of them") };
    let way_on = if region.is_reachable { "the status there says more" } else { "bring it back, or give it up" };
    format!("  region {name} has blocked {which} for {}, because it {}: {way_on}", duration(*for_ms), cause(region))
}

/// The part of one node, for programs.
pub fn json(status: &ReapStatus) -> Value {
    let blocker = |it: &ReapBlocker| json!({ "name": it.name, "reason": it.reason, "forMs": it.for_ms });
    let region = |it: &RegionBlocker| {
        json!({
            "name": it.name, "isReachable": it.is_reachable, "members": it.members, "keys": it.keys, "forMs": it.for_ms,
        })
    };
    json!({
        "keysWaiting": status.keys_waiting,
        "hasMore": status.has_more,
        "blockedBy": status.blocked_by.iter().map(blocker).collect::<Vec<_>>(),
        "blockedByRegions": status.regions.iter().map(region).collect::<Vec<_>>(),
        "keysRemoved": status.keys_removed,
        "writersDropped": status.writers_dropped,
    })
}
