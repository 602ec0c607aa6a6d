//! What `driftkv layout` says about the regions of a layout, and about their changes from version to version.

use driftkv_admin::regions::{buckets_with, is_gone, named};
use driftkv_proto::v1::{Layout, Region};
use serde_json::{Value, json};

use crate::style::hex;

/// One line for each change. People declare and give up, and the nodes accept and link.
pub fn changes(before: &Layout, after: &Layout) -> Vec<String> {
    let [old_name, new_name] = [before, after].map(|layout| layout.regions.as_ref().map(|own| &own.name));
    let renamed = new_name.filter(|_| new_name != old_name);
    let mut lines: Vec<String> = renamed.map(|name| format!("this region is {name}")).into_iter().collect();
    let gone = after.regions_gone.iter().filter(|gone| !is_gone(before, &gone.cluster_id));
    lines.extend(gone.map(|gone| format!("region {}: cluster {} is given up", gone.name, hex(&gone.cluster_id))));
    let dropped = others(before).filter(|then| named(after, &then.name).is_none());
    lines.extend(dropped.map(|then| format!("region {}: no longer declared", then.name)));
    for now in others(after) {
        lines.extend(changes_of(before, after, now).into_iter().map(|change| format!("region {}: {change}", now.name)));
    }
    lines
}

fn changes_of(before: &Layout, after: &Layout, now: &Region) -> Vec<String> {
    let (then, mut changes) = (named(before, &now.name), Vec::new());
    match then {
        None => changes.push(format!("declared at {}", now.address)),
        Some(then) if then.address != now.address => {
            changes.push(format!("address {} -> {}", then.address, now.address))
        }
        Some(_) => {}
    }
    if !now.cluster_id.is_empty() && then.is_none_or(|then| then.cluster_id != now.cluster_id) {
        changes.push(format!("accepted as cluster {}", hex(&now.cluster_id)));
    }
    let [old, new] = [before, after].map(|layout| buckets_with(layout, &now.name));
    for (bucket, is_linked) in new.iter().filter(|bucket| !old.contains(bucket)) {
        changes.push(format!("bucket {bucket} is {}", if *is_linked { "linked" } else { "declared" }));
    }
    let withdrawn = old.iter().filter(|(bucket, _)| new.iter().all(|(kept, _)| kept != bucket));
    changes.extend(withdrawn.map(|(bucket, _)| format!("bucket {bucket} is no longer declared")));
    changes
}

/// The regions of a layout for programs, if it has ever declared any.
pub fn json(layout: &Layout) -> Option<Value> {
    let one = |region: &Region| {
        json!({
            "name": region.name, "address": region.address, "buckets": buckets_json(layout, &region.name),
            "clusterId": (!region.cluster_id.is_empty()).then(|| hex(&region.cluster_id)),
        })
    };
    let others: Value = others(layout).map(one).collect();
    Some(json!({ "name": layout.regions.as_ref()?.name, "others": others, "gone": gone_json(layout) }))
}

pub(super) fn buckets_json(layout: &Layout, region: &str) -> Value {
    let buckets = buckets_with(layout, region).into_iter();
    buckets.map(|(name, is_linked)| json!({ "name": name, "isLinked": is_linked })).collect()
}

pub(super) fn gone_json(layout: &Layout) -> Value {
    layout.regions_gone.iter().map(|gone| json!({ "name": gone.name, "clusterId": hex(&gone.cluster_id) })).collect()
}

fn others(layout: &Layout) -> impl Iterator<Item = &Region> {
    layout.regions.iter().flat_map(|own| &own.regions)
}
