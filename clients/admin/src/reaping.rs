//! Sums up for which other regions the deleted and expired keys of shared buckets wait.

use std::collections::BTreeMap;

use driftkv_proto::v1::{RegionBlocker, StatusReply};

use crate::NodeState;

/// Each region that blocks, with the keys of all members that serve, and the longest time.
pub fn blocking_regions<'a>(members: impl IntoIterator<Item = &'a StatusReply>) -> Vec<RegionBlocker> {
    let serving = members.into_iter().filter(|member| member.state() == NodeState::Serving);
    let mut all: BTreeMap<&str, RegionBlocker> = BTreeMap::new();
    for seen in serving.filter_map(|member| member.reaping.as_ref()).flat_map(|reaping| &reaping.regions) {
        let sum = all.entry(&seen.name).or_insert_with(|| RegionBlocker { keys: 0, ..seen.clone() });
        (sum.keys, sum.for_ms) = (sum.keys.saturating_add(seen.keys), sum.for_ms.max(seen.for_ms));
        sum.is_reachable |= seen.is_reachable;
        // A gateway that is cut off blames all its peers, so the shortest list is the likeliest.
        if sum.members.is_empty() || (1..sum.members.len()).contains(&seen.members.len()) {
            sum.members.clone_from(&seen.members);
        }
    }
    all.into_values().collect()
}

/// Why a region blocks, as the words that follow "it". They quote that region, so escape them for a terminal.
pub fn cause(region: &RegionBlocker) -> String {
    match region.members.as_slice() {
        _ if !region.is_reachable => "does not answer".to_owned(),
        [] => "is catching up, or waits for one of its nodes".to_owned(),
        [member] => format!("waits for its node {member}"),
        members => format!("waits for its nodes {}", members.join(", ")),
    }
}
