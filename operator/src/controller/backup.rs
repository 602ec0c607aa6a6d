//! Carries on the backup that the annotation `driftkv.io/backup` asks for, and makes the claims of a
//! cluster that is restored from one.
//! Invariants: a backup that is over costs no call. A restore never uses volumes that hold other data.
//! Not here: the steps of a backup (`plan/backup.rs`), and how restored nodes become a cluster
//! (`plan/formation.rs`).

use driftkv_proto::ADMIN_PORT;
use driftkv_proto::v1::HoldRequest;
use futures_util::future::join_all;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{Api, PostParams};
use kube::{Client, ResourceExt};
use serde_json::json;

use super::error::{Error, call};
use super::events::Happening;
use super::kind::Kind;
use super::names::{BACKUP, MANAGER};
use super::nodes::{NodeAdmin, NodeError};
use super::observe::at;
use super::plan::backup::{BACKED_UP, BackupPlan, hold_id, next, refusal, stage, title};
use super::plan::{Inputs, MOVING, Plan, condition};
use super::reason::Reason;
use super::resources::merge;
use super::snapshots;

/// How long the storage driver may take to fix the content of all snapshots.
const HOLD_MS: u64 = 10 * 60 * 1_000;

/// Takes the next step of the backup, if one is asked for, and reports it in the status of `plan`.
pub async fn pass(
    client: &Client,
    admin: &dyn NodeAdmin,
    inputs: &Inputs<'_>,
    plan: &mut Plan,
    done: &mut Vec<Happening>,
) -> Result<(), Error> {
    let Some(name) = inputs.cluster.annotations().get(BACKUP).filter(|_| !inputs.is_paused()) else { return Ok(()) };
    let (stage, id) = (stage(inputs, name), hold_id(inputs, name));
    let is_restless = plan.rezone.is_some() || plan.members.as_ref().is_some_and(|step| step.request.is_some());
    let is_moving = inputs.observed.layout.as_ref().is_some_and(|layout| layout.slots_left > 0);
    // Moves wait for the hold, so a backup that waits for moves must give it up.
    if is_moving || stage.is_some_and(|stage| stage != Reason::BackupRunning) {
        let held = inputs.observed.nodes.iter().filter(|(_, node)| inputs.hold_of(node) == Some(id));
        let held: Vec<u32> = held.map(|(ordinal, _)| *ordinal).collect();
        if hold(admin, inputs, &held, HoldRequest { id, for_ms: 0 }).await.is_err() {
            plan.requeue = MOVING;
        }
    }
    let BackupPlan { reason, words, .. } = match stage {
        Some(Reason::BackupDone | Reason::BackupFailed) => return Ok(()),
        None | Some(Reason::BackupRunning) if is_restless => {
            BackupPlan::say(Reason::BackupRunning, "waits for a change of the layout.")
        }
        _ => match advance(client, admin, inputs, name).await {
            Err(error @ (Error::Rejected { .. } | Error::Forbidden { .. })) => BackupPlan::failure(&error.to_string()),
            step => step?,
        },
    };
    let words = title(name) + &words;
    if stage != Some(reason) {
        done.push(Happening { is_warning: reason == Reason::BackupFailed, ..Happening::normal(reason, &words) });
    }
    let value = if reason == Reason::BackupDone { "True" } else { "False" };
    let conditions = &mut plan.status.conditions;
    let new = condition(conditions, inputs.cluster.metadata.generation, BACKED_UP, value, reason, words, inputs.now);
    match conditions.iter_mut().find(|known| known.type_ == BACKED_UP) {
        Some(known) => *known = new,
        None => conditions.push(new),
    }
    plan.requeue = MOVING;
    Ok(())
}

async fn advance(client: &Client, admin: &dyn NodeAdmin, inputs: &Inputs<'_>, name: &str) -> Result<BackupPlan, Error> {
    if let Some(refusal) = refusal(inputs, name) {
        return Ok(refusal);
    }
    let mut step = next(inputs, name, &snapshots::list(client, inputs.names, name).await?);
    let request = HoldRequest { id: hold_id(inputs, name), for_ms: HOLD_MS };
    if let Err(error) = hold(admin, inputs, &step.hold, request).await {
        step.words = format!("waits, because a node does not take the hold: {error}");
    }
    for ordinal in &step.take {
        snapshots::take(client, inputs, name, *ordinal).await?;
    }
    Ok(step)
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

/// Makes the claims of a new cluster from the snapshots of `spec.restoreFrom`.
///
/// Order: this comes before `plan` is applied, because its StatefulSet would make empty claims.
pub async fn claim_copies(client: &Client, inputs: &Inputs<'_>, plan: &Plan) -> Result<(), Error> {
    let set = plan.apply.iter().find(|change| change.wanted.kind == Kind::StatefulSet && !change.exists);
    let template = set.and_then(|set| set.wanted.body.pointer("/spec/volumeClaimTemplates/0"));
    let backup = inputs.cluster.spec.restore_from.as_ref().filter(|_| plan.status.layout_version == 0);
    let Some((backup, template)) = backup.zip(template) else { return Ok(()) };
    let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &inputs.names.namespace);
    let params = PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() };
    for ordinal in unclaimed(client, inputs, backup).await? {
        let (name, mut claim) = (inputs.names.claim(ordinal), template.clone());
        let what = format!("create PersistentVolumeClaim {name}");
        let source = snapshots::source(backup, ordinal);
        merge(&mut claim, json!({"metadata": {"name": name}, "spec": {"dataSource": source}}));
        let claim = serde_json::from_value(claim);
        let claim = claim.map_err(|error| Error::Unreadable { what: what.clone(), why: error.to_string() })?;
        call(&what, api.create(&params, &claim)).await?;
    }
    Ok(())
}

/// The ordinals that still need a claim. Errors also if the backup cannot be restored here.
async fn unclaimed(client: &Client, inputs: &Inputs<'_>, backup: &str) -> Result<Vec<u32>, Error> {
    let refuse = |why: &str| {
        let why = format!("Backup {backup} cannot be restored, because {why}.");
        Err(Error::Declined { reason: Reason::RestoreRefused, why })
    };
    let Some(volumes) = &inputs.observed.volumes else { return refuse("the operator may not list claims") };
    let has_begun = volumes.iter().any(|(ordinal, volume)| volume.source == Some(snapshots::name(backup, *ordinal)));
    if let Some(other) = volumes.values().next().filter(|_| !has_begun) {
        let claim = &other.claim;
        return refuse(&format!("{claim} holds other data. Delete the old claims, or give the KVCluster another name"));
    }
    let replicas = inputs.cluster.spec.replicas;
    let missing: Vec<u32> = (0..replicas).filter(|ordinal| !volumes.contains_key(ordinal)).collect();
    if missing.is_empty() {
        return Ok(missing);
    }
    let copies = snapshots::list(client, inputs.names, backup).await?;
    if let Some(nodes) = copies.values().map(|copy| copy.nodes).find(|nodes| *nodes != replicas) {
        return refuse(&format!("it has {nodes} nodes. Set spec.replicas to {nodes}, and scale afterwards"));
    }
    match missing.iter().find(|ordinal| !copies.get(ordinal).is_some_and(|copy| copy.is_ready)) {
        Some(at) => refuse(&format!("VolumeSnapshot {} is missing or not ready to use", snapshots::name(backup, *at))),
        None => Ok(missing),
    }
}
