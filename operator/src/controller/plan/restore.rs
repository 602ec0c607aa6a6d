//! Decides whether a backup fits the cluster that is to start with it, before any claim is made.
//! Invariants: a restore never uses volumes that hold other data. It goes on without a copy only if the spec
//! accepts the loss, or if the backup was made without that member.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use twox_hash::XxHash3_64;

use super::Inputs;
use crate::controller::names::ANNOTATION_BACKUP_ID;
use crate::controller::observe::Observed;
use crate::crd::KVCluster;
use crate::crd::snapshot::{ABSENTEE, NODES, Snapshot, Snapshots, absentee, name, size_above};

/// How a message ends that offers to go on with less than the whole backup.
pub(super) const ACCEPT: &str =
    "To go on, and lose the writes that the other copies lack, set spec.restoreAcceptsLoss to true";

/// The ordinals that have no claim yet.
/// Errors: the end of a sentence that says why the backup cannot be restored here.
pub fn unclaimed(inputs: &Inputs<'_>, backup: &str) -> Result<Vec<u32>, String> {
    let volumes = inputs.observed.volumes.as_ref().ok_or("the operator may not list claims")?;
    if let Some(going) = volumes.values().find(|volume| volume.is_deleting) {
        return Err(format!(
            "the old claim {} is still being deleted. The restore begins once it is gone",
            going.claim
        ));
    }
    let has_begun = volumes.iter().any(|(ordinal, volume)| volume.source == Some(name(backup, *ordinal)));
    if let Some(other) = volumes.values().next().filter(|_| !has_begun) {
        return Err(format!(
            "{} exists and was not made from it. To go on with the data on the claims, remove spec.restoreFrom. To \
             restore the backup beside them, create a KVCluster with another name",
            other.claim
        ));
    }
    // The claims of an earlier KVCluster have been written to since the backup, so a missing one is a lost volume.
    let created = inputs.cluster.metadata.creation_timestamp.as_ref().map(|time| time.0);
    if volumes.values().any(|volume| volume.is_bound && Some(volume.created_at) < created) {
        return Ok(Vec::new());
    }
    let nodes = nodes(inputs.cluster, inputs.observed).unwrap_or(inputs.cluster.spec.replicas);
    Ok((0..nodes).filter(|ordinal| !volumes.contains_key(ordinal)).collect())
}

/// The number of nodes in the backup that this very KVCluster has made claims from. They must form a cluster before
/// it can follow another `spec.replicas`.
pub(super) fn nodes(cluster: &KVCluster, observed: &Observed) -> Option<u32> {
    let created = cluster.metadata.creation_timestamp.as_ref().filter(|_| cluster.spec.restore_from.is_some())?;
    observed
        .volumes
        .as_ref()?
        .values()
        .filter(|claim| claim.created_at >= created.0)
        .find_map(|claim| claim.backup_nodes)
}

/// Those of `unclaimed` whose claims are made from snapshots. The StatefulSet gives the others empty volumes.
/// Errors: as for [`unclaimed`].
pub fn copied(inputs: &Inputs<'_>, backup: &str, unclaimed: &[u32], copies: &Snapshots) -> Result<Vec<u32>, String> {
    let spec = &inputs.cluster.spec;
    let Some(first) = copies.values().next() else {
        return Err(format!("this namespace has no VolumeSnapshot {}, nor any other of that backup", name(backup, 0)));
    };
    check_settings(inputs, first, copies)?;
    let mode = first.spec.as_ref().and_then(|spec| spec.get("security")?.get("mode"));
    if mode.is_some_and(|mode| mode == "Required") && !spec.wants_credentials() {
        return Err(
            "its cluster was secured, and nodes refuse to serve such data without TLS. Delete this KVCluster, \
                    which has no data, and create it with spec.security. To serve the data unsecured, set \
                    spec.security.mode to Optional instead, and to Disabled after the restore"
                .to_owned(),
        );
    }
    if let Some(class) = spec.storage.class_name.as_ref().filter(|_| inputs.observed.has_class == Some(false)) {
        return Err(format!(
            "StorageClass {class} does not exist. Create it, or set spec.storage.className to a class of the storage \
             driver that took the snapshots"
        ));
    }
    if let Some(size) = size_above(copies, &spec.storage.size) {
        return Err(format!("its volumes need {size}. Set spec.storage.size to {size} or more"));
    }
    let is_lost = |at: &u32| copies.get(at).is_none_or(|copy| !copy.is_ready && copy.error.is_some());
    let (lost, copied): (Vec<u32>, Vec<u32>) =
        unclaimed.iter().copied().filter(|at| Some(*at) != first.absentee).partition(is_lost);
    if let Some(at) = copied.iter().find(|at| copies.get(at).is_some_and(|copy| !copy.is_ready)) {
        return Err(format!("VolumeSnapshot {} is not ready to use yet", name(backup, *at)));
    }
    if let Some(at) = lost.first().filter(|_| !spec.restore_accepts_loss || lost.len() == spec.replicas as usize) {
        let error = copies.get(at).and_then(|copy| copy.error.as_ref());
        let why = error.map_or("is missing".to_owned(), |error| format!("has failed ({error:.250})"));
        let offer = if lost.len() < spec.replicas as usize { format!(". {ACCEPT}") } else { String::new() };
        return Err(format!("VolumeSnapshot {} {why}. Put it back, or use another backup{offer}", name(backup, *at)));
    }
    let is_apart = |copy: &Snapshot| copy.is_late || copy.hold.zip(first.hold).is_some_and(|(a, b)| a != b);
    if copies.values().any(is_apart) && !spec.restore_accepts_loss {
        return Err(format!("its snapshots were not all taken under one hold. Use another backup. {ACCEPT}"));
    }
    Ok(copied)
}

/// What each claim remembers of the backup, because the snapshots may be deleted.
pub fn annotations(copies: &Snapshots) -> BTreeMap<&'static str, String> {
    let by_uid = || Some(XxHash3_64::oneshot(copies.values().next()?.uid.as_bytes()));
    let id = copies.values().find_map(|copy| copy.hold).or_else(by_uid);
    let nodes = copies.values().find_map(|copy| copy.nodes).map(|nodes| (NODES, nodes.to_string()));
    let absentee = absentee(copies).map(|ordinal| (ABSENTEE, ordinal.to_string()));
    id.map(|id| (ANNOTATION_BACKUP_ID, format!("{id:016x}"))).into_iter().chain(nodes).chain(absentee).collect()
}

/// The class that the claim of `copy` needs in place of that of the spec.
///
/// A backup from the middle of a move has volumes of two classes, and neither may be able to use the other's
/// snapshots. A spec that names a third class is taken at its word.
pub fn other_class<'a>(inputs: &Inputs<'_>, copies: &Snapshots, copy: &'a Snapshot) -> Option<&'a String> {
    let wanted = inputs.cluster.spec.storage.class_name.as_ref()?;
    let is_of_backup = copies.values().any(|other| other.class.as_ref() == Some(wanted));
    copy.class.as_ref().filter(|class| is_of_backup && *class != wanted)
}

/// Checks the fields that the data depends on, as far as the snapshots know them.
fn check_settings(inputs: &Inputs<'_>, first: &Snapshot, copies: &Snapshots) -> Result<(), String> {
    let spec = &inputs.cluster.spec;
    if copies.values().any(|copy| copy.cluster_id.as_ref().zip(first.cluster_id.as_ref()).is_some_and(|(a, b)| a != b))
    {
        return Err("its snapshots are of different clusters. Use another backup".to_owned());
    }
    let had = |field: &str, default: Value| Some(first.spec.as_ref()?.get(field).cloned().unwrap_or(default));
    let fields = [
        ("replicas", json!(spec.replicas), copies.values().find_map(|copy| copy.nodes).map(Value::from)),
        ("partitions", json!(spec.partitions), had("partitions", json!(spec.partitions))),
        ("replicationFactor", json!(spec.replication_factor), had("replicationFactor", json!(spec.replication_factor))),
        ("mode", json!(spec.mode), had("mode", json!("Leaderless"))),
        ("unsafeLeadership", json!(spec.unsafe_leadership), had("unsafeLeadership", json!(false))),
    ];
    let other =
        |(field, has, had): (&str, Value, Option<Value>)| Some(format!("{field}: {}", had.filter(|had| *had != has)?));
    match fields.into_iter().filter_map(other).collect::<Vec<_>>().as_slice() {
        [] => Ok(()),
        [only] if only.starts_with("replicas") => {
            Err(format!("it has {only}. Set that in the spec, and scale afterwards"))
        }
        others => Err(format!(
            "it has {}. That cannot change in a KVCluster, so delete this one, which has no data, and create it with that",
            others.join(", ")
        )),
    }
}
