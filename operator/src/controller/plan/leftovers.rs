//! Decides which snapshots of a backup go, after it has failed or was deleted.
//! A snapshot that is not ready keeps its claim from being deleted. It also keeps trying, and may later copy a new,
//! empty volume.
//! Invariant: no snapshot is deleted that a volume could be made from, or that was part of a completed backup.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use kube::api::DynamicObject;

use super::backup::{Asked, is_of_an_object, is_overdue};
use super::{Inputs, migration};
use crate::controller::reason::Reason;
use crate::crd::KVBackup;
use crate::crd::snapshot::{self, Snapshot, Snapshots, Stage};

/// The claims that are being deleted, or that a move has yet to delete.
pub fn leaving_claims<'a>(inputs: &Inputs<'a>) -> Vec<&'a str> {
    let (storage, is_moving) = (&inputs.cluster.spec.storage, migration::is_under_way(inputs));
    let claims = inputs.observed.volumes.iter().flat_map(|volumes| volumes.values());
    let leaving = claims.filter(|claim| claim.is_deleting || (is_moving && claim.is_of_another_class(storage)));
    leaving.map(|claim| claim.claim.as_str()).collect()
}

/// The leftovers among `snapshots`, if `backup` has failed.
pub fn of_failed(backup: &Asked<'_>, snapshots: &Snapshots, leaving: &[&str], now: Timestamp) -> Vec<Snapshot> {
    if backup.stage != Some(Reason::BackupFailed) || backup.object.is_some_and(KVBackup::was_completed) {
        return Vec::new();
    }
    let own = backup.own(snapshots.clone()).into_values();
    own.filter(|it| can_go(it) && (!it.is_taken || is_upload_given_up(it, leaving, now))).collect()
}

/// The leftovers among `snapshots` that none of `backups` asks for.
///
/// `has_all_objects`: whether the KVBackups could be read.
pub fn of_deleted(
    inputs: &Inputs<'_>,
    backups: &[Asked<'_>],
    has_all_objects: bool,
    snapshots: &Snapshots,
) -> Vec<Snapshot> {
    let is_held = |hold: u64| inputs.observed.nodes.values().any(|node| inputs.hold_of(node) == Some(hold));
    let is_deleted = |hold: u64| match is_of_an_object(hold) {
        _ if backups.iter().any(|backup| backup.hold == hold && backup.stage != Some(Reason::BackupNameUsed)) => false,
        true => has_all_objects,
        false => !is_held(hold),
    };
    let is_unfinished = |snapshot: &Snapshot| match snapshot.stage {
        _ if !snapshot.is_taken => true,
        Some(Stage::Taken) => is_upload_given_up(snapshot, &leaving_claims(inputs), inputs.now),
        // Without the right to patch snapshots, completed ones stay at this stage too. Their holds have ended.
        Some(Stage::Requested) => snapshot.hold.is_some_and(is_held),
        _ => false,
    };
    let is_left = |(ordinal, snapshot): &(&u32, &Snapshot)| {
        // Unlike its labels, the source of a snapshot cannot be changed.
        let is_ours = snapshot.claim == Some(inputs.names.claim(**ordinal));
        is_ours && can_go(snapshot) && is_unfinished(snapshot) && snapshot.hold.is_some_and(is_deleted)
    };
    snapshots.iter().filter(is_left).map(|(_, snapshot)| snapshot.clone()).collect()
}

/// Leaves one deletion for each claim at a time. If two unready snapshots go together, the snapshot controller keeps
/// the finalizer of their claim for each other's sake, and never looks again.
pub fn in_turn(mut leftovers: Vec<Snapshot>, objects: &[DynamicObject]) -> Vec<Snapshot> {
    let deleted = objects.iter().filter(|object| object.metadata.deletion_timestamp.is_some()).map(snapshot::view);
    let mut busy: BTreeSet<_> = deleted.filter(|snapshot| !snapshot.is_ready).map(|snapshot| snapshot.claim).collect();
    leftovers.retain(|snapshot| busy.insert(snapshot.claim.clone()));
    leftovers
}

fn can_go(snapshot: &Snapshot) -> bool {
    let is_usable = snapshot.is_ready || snapshot.stage == Some(Stage::Completed);
    !is_usable && snapshot.claim.is_some() && snapshot.foreign_finalizers.is_empty()
}

/// An upload that is only slow goes on, unless it is in the way.
fn is_upload_given_up(snapshot: &Snapshot, leaving: &[&str], now: Timestamp) -> bool {
    let is_in_the_way = snapshot.claim.as_deref().is_some_and(|claim| leaving.contains(&claim));
    is_overdue(snapshot, now) && (snapshot.error.is_some() || is_in_the_way)
}
