//! What `driftkv status` says about quotas, and about who holds the connections and the memory of the nodes.

use std::collections::BTreeMap;

use driftkv_proto::v1::{QuotaUsage, StatusReply};
use serde_json::{Value, json};

use crate::style::{bytes, count};

/// From this part of a limit on, a line warns.
const NEAR: f64 = 0.8;
/// Fewer unread bytes than these are not worth a word.
const UNREAD_BYTES_MIN: u64 = 1 << 20;

/// One line for each quota, as the node sees it that is nearest to refusing.
pub fn quotas(known: &[&StatusReply]) -> Vec<String> {
    let mut all: Vec<&QuotaUsage> = known.iter().flat_map(|status| &status.quotas).collect();
    all.sort_by(|a, b| part_used(a).total_cmp(&part_used(b)));
    let fullest: BTreeMap<_, _> = all.into_iter().map(|usage| ((usage.is_user, &usage.name), usage)).collect();
    let line = |usage: &QuotaUsage| {
        let verb = match part_used(usage) {
            1.0.. => "has reached",
            NEAR.. => "is near",
            _ => "is within",
        };
        let keys = usage.keys_max.map(|max| format!("{} of {}", usage.keys, count(max, "key")));
        let size = usage.bytes_max.map(|max| format!("{} of {}", bytes(usage.bytes), bytes(max)));
        format!(
            "the {} {} {verb} its quota: {}",
            kind(usage),
            usage.name,
            Vec::from_iter(keys.into_iter().chain(size)).join(", ")
        )
    };
    fullest.into_values().map(line).collect()
}

/// One line with the connections of all users, and one for each node that has few left.
pub fn clients(known: &[&StatusReply]) -> Vec<String> {
    let (mut users, mut lines) = (BTreeMap::<&str, (u64, u64)>::new(), Vec::new());
    for (name, clients) in known.iter().filter_map(|status| Some((&status.name, status.clients.as_ref()?))) {
        for load in clients.users.iter().filter(|load| !load.user.is_empty()) {
            let (connections, unread) = users.entry(&load.user).or_default();
            (*connections, *unread) = (*connections + load.connections, *unread + load.unread_bytes);
        }
        let (open, max) = (clients.users.iter().map(|load| load.connections).sum::<u64>(), clients.connections_max);
        lines.extend(
            (open as f64 >= NEAR * max as f64)
                .then(|| format!("{name} has {open} client connections, and room for {max}")),
        );
    }
    let user = |(name, (connections, unread))| match unread {
        UNREAD_BYTES_MIN.. => format!("{name} {connections} with {} of unread replies", bytes(unread)),
        _ => format!("{name} {connections}"),
    };
    lines.extend(
        users.into_iter().map(user).reduce(|all, user| all + ", " + &user).map(|all| format!("connections: {all}")),
    );
    lines
}

/// The quotas as one node sees them.
pub fn quotas_json(status: &StatusReply) -> Value {
    let one = |it: &QuotaUsage| json!({ kind(it): it.name, "keys": it.keys, "bytes": it.bytes, "maxKeys": it.keys_max, "maxBytes": it.bytes_max });
    status.quotas.iter().map(one).collect()
}

/// What each user holds of one node.
pub fn clients_json(status: &StatusReply) -> Value {
    let users = status.clients.iter().flat_map(|clients| &clients.users);
    users.map(|it| json!({ "user": it.user, "connections": it.connections, "unreadBytes": it.unread_bytes })).collect()
}

fn kind(usage: &QuotaUsage) -> &'static str {
    if usage.is_user { "user" } else { "bucket" }
}

fn part_used(usage: &QuotaUsage) -> f64 {
    let part = |used: u64, max: Option<u64>| max.map_or(0.0, |max| used as f64 / max.max(1) as f64);
    part(usage.keys, usage.keys_max).max(part(usage.bytes, usage.bytes_max))
}
