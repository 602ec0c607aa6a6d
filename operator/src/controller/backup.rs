//! Carries on the backups of a cluster, which KVBackups and the annotation `driftkv.io/backup` ask for.
//! Invariants: one backup at a time takes a hold. Leftovers go before their hold ends.
//! Not here: the steps of a backup (`plan/backup.rs`).
//!
//! # Life of a backup
//! 1. A person, `kubectl driftkv backup` or a schedule (`plan/schedule.rs`) creates a KVBackup.
//! 2. The pass over its cluster takes the hold and the snapshots. The ids of these holds begin alike, so the operator
//!    can end that of a deleted KVBackup.
//! 3. Each snapshot and its content carry what a restore needs (`plan/recorded.rs`, `crd/snapshot.rs`). A second
//!    controller looks after KVBackups that have no cluster or are complete (`backup/alone.rs`).
//! 4. `plan/restore.rs` checks the snapshots before `backup/restore.rs` makes claims of them. The plugin first imports
//!    those of another namespace, also of a deleted one (`cli/kubectl/src/restore/`).
//! 5. `plan/retention.rs` chooses old backups among those of the schedule (`plan/authorship.rs`), and
//!    `plan/leftovers.rs` the unfinished snapshots of failed ones.

pub mod alone;
mod leftovers;
mod objects;
mod restore;
mod schedule;

use driftkv_proto::ADMIN_PORT;
use driftkv_proto::v1::HoldRequest;
use futures_util::future::join_all;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::Timestamp;
use kube::{Client, ResourceExt};

use super::error::Error;
use super::events::NewEvent;
use super::metrics::BackupFigures;
use super::nodes::{NodeAdmin, NodeError};
use super::observe::{all_claims, at};
use super::plan::authorship::Signer;
use super::plan::backup::{Asked, BACKED_UP, BackupPlan, abandoned, next, obstacle, refusal, title};
use super::plan::schedule::last_good;
use super::plan::{Inputs, MOVING, Plan, condition, recorded};
use super::reason::Reason;
use super::snapshots;
use crate::crd::snapshot::{self, Snapshots, Stage};
use crate::crd::{BackupPhase, KVBackup};
pub use restore::claim_copies;

/// How long the storage driver may take to fix the content of all snapshots.
const HOLD_MS: u64 = 10 * 60 * 1_000;

/// Takes the next step of each backup, and follows the schedule. Returns what the metrics say about them.
pub async fn pass(
    client: &Client,
    admin: &dyn NodeAdmin,
    inputs: &Inputs<'_>,
    signer: &Signer,
    plan: &mut Plan,
    done: &mut Vec<NewEvent>,
) -> Result<BackupFigures, Error> {
    let mut listed = objects::list(client, inputs.names).await?;
    for object in listed.iter_mut().flatten() {
        objects::record_author(client, object, signer.has_signed(object), inputs.now).await?;
    }
    let objects = listed.as_deref().unwrap_or_default();
    let annotated = Asked::by_annotation(inputs).filter(|_| !inputs.is_paused());
    let mut all: Vec<Asked> = annotated.into_iter().chain(objects.iter().map(Asked::by)).collect();
    all.sort_by_key(|backup| backup.held(inputs).is_empty());
    let mut obstacle = obstacle(inputs, plan).map(str::to_owned);
    let is_idle = inputs.is_paused() || inputs.is_asleep();
    if !inputs.is_paused() {
        done.extend(leftovers::of_cluster(client, inputs, &all, listed.is_some()).await?);
    }
    if listed.is_some() && !inputs.is_paused() {
        for (ordinal, id) in abandoned(inputs, &all) {
            // If the node does not answer, it still shows the hold to the next pass.
            let _ = hold(admin, inputs, &[ordinal], HoldRequest { id, for_ms: 0 }).await;
            plan.requeue = MOVING;
        }
    }
    for backup in &all {
        if (release(admin, inputs, backup).await.is_err() || backup.is_urgent(inputs.now)) && !is_idle {
            plan.requeue = MOVING;
        }
        if backup.is_over() {
            continue;
        }
        let (step, snapshots) = match advance(client, admin, inputs, backup, obstacle.as_deref()).await {
            Err(error @ (Error::Rejected { .. } | Error::Forbidden { .. })) => {
                (BackupPlan::failure(&error.to_string()), Snapshots::new())
            }
            step => step?,
        };
        if step.reason == Reason::BackupRunning && !(step.hold.is_empty() && backup.held(inputs).is_empty()) {
            obstacle.get_or_insert_with(|| format!("backup {}", backup.name));
        }
        let message = title(backup.name) + &step.message;
        match backup.object {
            Some(object) => {
                let id = plan.status.cluster_id.as_deref();
                objects::write(client, object, &objects::status(object, &step, &snapshots, id, inputs.now)).await?;
            }
            None => say(inputs, plan, BACKED_UP, step.reason == Reason::BackupDone, step.reason, message.clone()),
        }
        if backup.stage != Some(step.reason) {
            done.push(NewEvent { is_warning: has_failed(step.reason), ..NewEvent::normal(step.reason, message) });
        }
    }
    let of_this_data =
        listed.map(|objects| objects::of_data(objects, inputs.cluster, plan.status.cluster_id.as_deref()));
    let due = schedule::follow(client, inputs, signer, of_this_data.as_deref(), plan, done).await?;
    Ok(figures(&of_this_data.unwrap_or_default(), plan, due))
}

fn figures(objects: &[KVBackup], plan: &Plan, due: Option<Timestamp>) -> BackupFigures {
    let last = objects.iter().rfind(|backup| backup.is_over());
    let says_failed = |said: &Condition| {
        let reasons = [Reason::BackupFailed, Reason::BackupNameUsed, Reason::ScheduleRefused];
        let is_outdone = said.type_ == BACKED_UP && last_good(objects) > Some(said.last_transition_time.0);
        !is_outdone && reasons.iter().any(|reason| reason.to_string() == said.reason)
    };
    let has_failed = last.is_some_and(|last| last.phase() == BackupPhase::Failed);
    let has_failed = has_failed || plan.status.conditions.iter().any(says_failed);
    BackupFigures { last_good: last_good(objects), has_failed, due }
}

fn has_failed(reason: Reason) -> bool {
    matches!(reason, Reason::BackupFailed | Reason::BackupNameUsed)
}

/// Sets a condition of the cluster.
fn say(inputs: &Inputs<'_>, plan: &mut Plan, kind: &str, holds: bool, reason: Reason, message: String) {
    let last = inputs.cluster.status.as_ref().map(|status| status.conditions.as_slice()).unwrap_or_default();
    let value = if holds { "True" } else { "False" };
    let new = condition(last, inputs.cluster.metadata.generation, kind, value, reason, message, inputs.now);
    match plan.status.conditions.iter_mut().find(|known| known.type_ == kind) {
        Some(known) => *known = new,
        None => plan.status.conditions.push(new),
    }
}

/// Ends a hold that is not needed any more. Moves wait for the hold, so a backup that waits for moves gives it up.
async fn release(admin: &dyn NodeAdmin, inputs: &Inputs<'_>, backup: &Asked<'_>) -> Result<(), NodeError> {
    let is_moving = inputs.observed.layout.as_ref().is_some_and(|layout| layout.slots_left > 0);
    if inputs.is_paused() || (backup.needs_hold() && !is_moving) {
        return Ok(());
    }
    hold(admin, inputs, &backup.held(inputs), HoldRequest { id: backup.hold, for_ms: 0 }).await
}

async fn advance(
    client: &Client,
    admin: &dyn NodeAdmin,
    inputs: &Inputs<'_>,
    backup: &Asked<'_>,
    obstacle: Option<&str>,
) -> Result<(BackupPlan, Snapshots), Error> {
    if let Some(refusal) = refusal(backup.name) {
        return Ok((refusal, Snapshots::new()));
    }
    let objects = snapshots::all(client, &inputs.names.namespace).await?;
    let snapshots = snapshot::of_backup(&objects, backup.name);
    let mut deleted = objects.iter().filter(|object| object.metadata.deletion_timestamp.is_some());
    let namesake =
        deleted.find(|object| object.labels().get(snapshot::LABEL_BACKUP).is_some_and(|it| it == backup.name));
    if let Some(name) = namesake.map(ResourceExt::name_any).filter(|_| !backup.held(inputs).is_empty()) {
        return Ok((BackupPlan::failure(&format!("VolumeSnapshot {name} was deleted")), snapshots));
    }
    let deletion = namesake.map(|object| format!("the deletion of the earlier VolumeSnapshot {}", object.name_any()));
    let mut step = backup.limit(next(inputs, backup, &snapshots, deletion.as_deref().or(obstacle)), inputs.now);
    if let Err(error) = hold(admin, inputs, &step.hold, HoldRequest { id: backup.hold, for_ms: HOLD_MS }).await {
        step.message = format!("waits, because a node does not take the hold: {error}");
    }
    if !step.take.is_empty() {
        take(client, inputs, backup, &step).await?;
    }
    if step.reason == Reason::BackupTaken && backup.needs_hold() {
        snapshots::note_stage(client, &inputs.names.namespace, &snapshots, Stage::Taken).await?;
    }
    if step.reason == Reason::BackupDone {
        snapshots::note_stage(client, &inputs.names.namespace, &snapshots, Stage::Completed).await?;
        snapshots::describe_contents(client, &objects, &snapshots).await?;
    }
    Ok((step, snapshots))
}

async fn take(client: &Client, inputs: &Inputs<'_>, backup: &Asked<'_>, step: &BackupPlan) -> Result<(), Error> {
    let claims = match all_claims(client, &inputs.names.namespace).await {
        Err(Error::Forbidden { .. }) => Vec::new(),
        claims => claims?,
    };
    let class = inputs.cluster.spec.storage.snapshot_class_name.as_ref();
    for ordinal in &step.take {
        let mut metadata = recorded::metadata(inputs, &claims, backup.name, backup.hold, *ordinal);
        let absentee = step.absentee.map(|absentee| (snapshot::ABSENTEE.to_owned(), absentee.to_string()));
        metadata.annotations.get_or_insert_default().extend(absentee);
        snapshots::take(client, metadata, &inputs.names.claim(*ordinal), class).await?;
    }
    Ok(())
}

async fn hold(
    admin: &dyn NodeAdmin,
    inputs: &Inputs<'_>,
    nodes: &[u32],
    request: HoldRequest,
) -> Result<(), NodeError> {
    let addresses: Vec<String> = nodes.iter().filter_map(|node| Some(at(&inputs.ip(*node)?, ADMIN_PORT))).collect();
    join_all(addresses.iter().map(|address| admin.hold(address, request))).await.into_iter().collect()
}
