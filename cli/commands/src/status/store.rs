//! What `status` says about the logs of the nodes: damaged keys, and old data that takes up their volumes.
//! Not here: the names of the damaged keys (`damage`).

use driftkv_admin::health::{Finding, diagnose, findings};
use driftkv_proto::v1::{AsideFolder, StatusReply, StoreStatus};
use serde_json::{Value, json};

use crate::program;
use crate::style::{bytes, count};

/// One line for each node with damaged keys.
pub fn damage(known: &[&StatusReply]) -> Vec<String> {
    let line = |(name, finding): (&str, Finding<'_>)| {
        let Finding::KeysDamaged(store) = finding else { return None };
        let (keys, command) = (count(store.keys_damaged, "damaged key"), program::command("damage"));
        let lost =
            if store.keys_lost == 0 { String::new() } else { format!(", of which {} cannot heal", store.keys_lost) };
        Some(format!("{name} has {keys}{lost}; see `{command}`"))
    };
    diagnose(known).into_iter().filter_map(line).collect()
}

/// One line for each folder that a node has moved aside.
pub fn aside(known: &[&StatusReply]) -> Vec<String> {
    let mut lines = Vec::new();
    for status in known {
        let advice =
            if is_full(status) { "delete or move it to make room" } else { "delete it when you no longer need it" };
        lines.extend(folders(status).map(|folder| format!("{} keeps old data in {folder}: {advice}", status.name)));
    }
    lines
}

/// For each node with a full disk, a message that names the folders which are in its way.
pub fn full_disks(known: &[&StatusReply]) -> Vec<String> {
    let message = |status: &&StatusReply| match folders(status).collect::<Vec<_>>().join(" and ") {
        folders if folders.is_empty() => format!("the disk of {} is full", status.name),
        folders => format!("the disk of {} is full, and has old data in {folders}", status.name),
    };
    known.iter().filter(|status| is_full(status)).map(message).collect()
}

fn is_full(status: &StatusReply) -> bool {
    findings(status).any(|finding| matches!(finding, Finding::DiskFull(_)))
}

fn folders(status: &StatusReply) -> impl Iterator<Item = String> {
    status.store.iter().flat_map(|store| &store.aside).map(|it| format!("{} ({})", it.path, bytes(it.bytes)))
}

/// The part of one node, for programs.
pub fn json(store: &StoreStatus) -> Value {
    let folder = |folder: &AsideFolder| json!({ "path": folder.path, "bytes": folder.bytes });
    json!({
        "liveBytes": store.live_bytes, "garbageBytes": store.garbage_bytes, "spareBytes": store.spare_bytes,
        "compactedBytes": store.compacted_bytes, "compactedSegments": store.compacted_segments,
        "scrubbedBytes": store.scrubbed_bytes, "lastScrubMs": (store.last_scrub_ms > 0).then_some(store.last_scrub_ms),
        "damageFound": store.damage_found, "keysDamaged": store.keys_damaged, "keysLost": store.keys_lost,
        "aside": store.aside.iter().map(folder).collect::<Value>(),
    })
}
