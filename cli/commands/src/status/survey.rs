//! What `status` says about clocks that differ, and about members that are too old for the data.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_admin::clocks::{self, Skew};
use driftkv_proto::v1::StatusReply;
use serde_json::{Value, json};

use crate::style::duration;

/// The lines below the table; none if all is well.
pub fn remarks(known: &[&StatusReply]) -> Vec<String> {
    let refused: BTreeSet<&String> = known.iter().flat_map(|it| &it.survey).flat_map(|it| &it.refused).collect();
    let refused = refused.into_iter().map(|name| {
        format!(
            "{name} is refused, because its older release would destroy data that this cluster has written: upgrade it"
        )
    });
    refused.chain(clocks::skews(known).iter().map(clock_line)).collect()
}

/// Says whether the last release could take over again. A cluster that has never restarted has not come from it.
pub fn way_back(known: &[&StatusReply]) -> Option<String> {
    match known.iter().flat_map(|status| &status.survey).map(|survey| survey.level_needed).max()? {
        0 => known.iter().all(|status| status.boot > 1).then_some("release 0.4.0 can still open this data"),
        _ => Some("release 0.4.0 can no longer open this data"),
    }
    .map(str::to_owned)
}

/// The line for one clock.
pub fn clock_line(skew: &Skew<'_>) -> String {
    format!("the clock of {}, so keys expire at the wrong time: run NTP on all machines", skew.describe(duration))
}

/// The protocol levels as one node knows them, for programs.
pub fn levels_json(status: &StatusReply) -> Option<Value> {
    status.survey.as_ref().map(|it| json!({ "lowest": it.level, "needed": it.level_needed, "refused": it.refused }))
}

/// The same for the clocks of the others.
pub fn clocks_json(status: &StatusReply) -> Option<Value> {
    let regions: BTreeMap<_, _> =
        status.regions.iter().filter_map(|it| Some((&it.name, it.clock_offset_ms?))).collect();
    status.survey.as_ref().map(|survey| json!({ "nodes": survey.clock_offsets_ms, "regions": regions }))
}
