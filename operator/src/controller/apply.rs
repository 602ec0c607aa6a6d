//! Carries out a plan: applies objects, deletes objects and pods, sends first layouts to nodes, and has
//! them change members, zones and regions. It also enlarges and replaces claims.
//! Invariants: all objects are written under one field manager. Only the object with the observed
//! UID is deleted. The first error ends the work, and the next pass finds what was done before it.

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::Client;
use kube::api::{Api, DeleteParams, Patch, PatchParams, Preconditions, PropagationPolicy};
use serde_json::json;

use driftkv_config::buckets::TARGET_REFUSED;
use driftkv_proto::ADMIN_PORT;
use driftkv_proto::v1::EditLayoutRequest;

use super::error::{Error, call, call_opt};
use super::events::NewEvent;
use super::names::{MANAGER, Names};
use super::nodes::{NodeAdmin, NodeError};
use super::observe::{api, at};
use super::plan::{
    Bootstrap, Change, Deletion, HandOver, MOVING, Migration, Plan, Replacement, Request, Rezoning, SHARED, Step,
};
use super::reason::Reason;
use super::resources::Wanted;
use super::retained;

/// Carries out `plan`. `done` receives an event for each step, even if a later step fails.
///
/// If the nodes refuse a change of members, the status of `plan` gets their message.
pub async fn apply(
    client: &Client,
    admin: &dyn NodeAdmin,
    names: &Names,
    plan: &mut Plan,
    done: &mut Vec<NewEvent>,
) -> Result<(), Error> {
    for change in &plan.apply {
        done.push(put(client, names, change).await?);
    }
    for part in &plan.patch {
        done.extend(patch(client, names, part).await?);
    }
    for doomed in &plan.sweep {
        done.push(sweep(client, names, doomed).await?);
    }
    if let Some(bootstrap) = &plan.bootstrap {
        done.push(give_layout(admin, bootstrap).await?);
    }
    if let Some(next) = &plan.hand_over {
        done.push(hand_over(admin, names, next).await);
    }
    if let Some(replacement) = &plan.replace {
        done.push(replace(client, names, replacement).await?);
    }
    if let Some(migration) = &plan.migrate {
        done.push(migrate(client, names, migration).await?);
    }
    if let Some(rezoning) = &plan.rezone {
        done.push(rezone(admin, names, rezoning).await);
    }
    if let Some(Step { reason, message, request: Some((ip, request)) }) = plan.members.clone() {
        // A refusal fails no pass. The cluster serves meanwhile, and the next pass asks again.
        match ask(admin, &at(&ip, ADMIN_PORT), request).await {
            Ok(()) => {
                tracing::info!(
                    cluster = %names.cluster, namespace = %names.namespace,
                    words = %message, "changed members"
                );
                done.push(NewEvent::normal(reason, message));
            }
            Err(error) => {
                let reported =
                    plan.status.conditions.iter_mut().filter(|condition| condition.message.starts_with(&message));
                reported.for_each(|condition| condition.message += &format!(" The nodes have not agreed yet: {error}"));
            }
        }
    }
    done.extend(order_regions(admin, names, plan).await);
    done.extend(order_caches(admin, plan).await);
    for (claim, size) in &plan.enlarge {
        enlarge(client, names, claim, size, false).await?;
        let new_event = NewEvent::normal(Reason::GrowingVolumes, format!("Asked for {size} in {claim}."));
        done.push(new_event.to("PersistentVolumeClaim", claim));
    }
    Ok(())
}

/// Orders the first target that the nodes accept. A refusal fails no pass, and goes into the conditions.
async fn order_caches(admin: &dyn NodeAdmin, plan: &mut Plan) -> Option<NewEvent> {
    let Some(Step { reason, message, request: Some((ip, Request::Edit(request))) }) = plan.caches.clone() else {
        return None;
    };
    let mut refusals = Vec::new();
    for edit in &request.caches {
        let one = EditLayoutRequest { caches: vec![edit.clone()], ..request.clone() };
        if let Some(refusal) = find_slip(admin, &plan.cache_checkers, &one).await {
            refusals.push(refusal);
            continue;
        }
        match admin.edit_layout(&at(&ip, ADMIN_PORT), one).await {
            Ok(reply) if reply.is_new => {
                plan.requeue = MOVING;
                let change = if edit.target.is_some() { "evicts above its new target" } else { "no longer evicts" };
                return Some(NewEvent::normal(reason, format!("The bucket {} {change}.", edit.bucket)));
            }
            // An earlier release skips the fields that it does not know.
            Ok(_) => refusals.push("their release cannot evict, so set a newer spec.image".to_owned()),
            Err(error) => refusals.push(error.to_string()),
        }
    }
    super::plan::caches::note_refusals(&mut plan.status, &message, &refusals);
    None
}

/// Why one of these members would refuse a target for good.
async fn find_slip(admin: &dyn NodeAdmin, ips: &[String], request: &EditLayoutRequest) -> Option<String> {
    for ip in ips {
        let preview =
            admin.edit_layout(&at(ip, ADMIN_PORT), EditLayoutRequest { dry_run: true, ..request.clone() }).await;
        if let Some(why) = preview.err().map(|error| error.to_string()).filter(|why| why.contains(TARGET_REFUSED)) {
            return Some(why);
        }
    }
    None
}

/// Has the nodes change their regions. A refusal fails no pass. The condition Shared gets it, and a later pass asks again.
async fn order_regions(admin: &dyn NodeAdmin, names: &Names, plan: &mut Plan) -> Option<NewEvent> {
    let Some(Step { reason, message, request: Some((ip, Request::Edit(request))) }) = plan.regions.clone() else {
        return None;
    };
    let why = match admin.edit_layout(&at(&ip, ADMIN_PORT), request).await {
        Ok(reply) if reply.is_new => {
            tracing::info!(cluster = %names.cluster, namespace = %names.namespace, words = %message, "changed regions");
            plan.requeue = MOVING;
            return Some(NewEvent::normal(reason, message));
        }
        // An earlier release skips the fields that it does not know.
        Ok(_) => {
            "nothing changed. Their release has no regions, or a bucket that the spec lacks is being linked".to_owned()
        }
        Err(error) => error.to_string(),
    };
    let shared = plan.status.conditions.iter_mut().find(|condition| condition.type_ == SHARED)?;
    shared.message = shared.message.replacen(&message, &format!("{message} They have not agreed yet: {why}."), 1);
    None
}

async fn ask(admin: &dyn NodeAdmin, address: &str, request: Request) -> Result<(), NodeError> {
    match request {
        Request::Edit(request) => admin.edit_layout(address, request).await.map(drop),
        Request::StartAnew(incarnation) => admin.start_anew(address, incarnation).await,
        Request::Meet(request) => admin.meet(address, request).await,
        Request::Restore(request) => admin.restore(address, request).await,
    }
}

/// Has a claim ask for `size`. This is a merge patch, because applying would create a claim that is gone.
pub(super) async fn enlarge(
    client: &Client,
    names: &Names,
    claim: &str,
    size: &str,
    dry_run: bool,
) -> Result<(), Error> {
    let api: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &names.namespace);
    let params = PatchParams { dry_run, field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    let patch = Patch::Merge(json!({"spec": {"resources": {"requests": {"storage": size}}}}));
    call_opt(&format!("enlarge PersistentVolumeClaim {claim}"), api.patch(claim, &params, &patch)).await.map(drop)
}

async fn put(client: &Client, names: &Names, change: &Change) -> Result<NewEvent, Error> {
    let (kind, name) = (change.wanted.kind, &change.wanted.name);
    let params = PatchParams::apply(MANAGER).force();
    let what = format!("apply {kind} {name}");
    call(&what, api(client, names, kind).patch(name, &params, &Patch::Apply(&change.wanted.body))).await?;
    tracing::info!(
        cluster = %names.cluster, namespace = %names.namespace,
        %kind, %name, existed = change.exists, "applied"
    );
    Ok(match change.exists {
        true => NewEvent::normal(
            Reason::Applied,
            format!("Updated {kind} {name}, which differed from what the spec asks for."),
        ),
        false => NewEvent::normal(Reason::Created, format!("Created {kind} {name}.")),
    }
    .to(kind, name))
}

/// Changes some fields of an object that cannot be applied as a whole.
///
/// The refusal may be about these very fields. The status has it already, so it fails no pass.
async fn patch(client: &Client, names: &Names, part: &Wanted) -> Result<Option<NewEvent>, Error> {
    let Wanted { kind, name, body } = part;
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    let what = format!("patch {kind} {name}");
    match call(&what, api(client, names, *kind).patch(name, &params, &Patch::Merge(body))).await {
        Err(Error::Rejected { .. }) => Ok(None),
        answer => {
            let message = format!("Updated {kind} {name} as far as its members need it.");
            answer.map(|_| Some(NewEvent::normal(Reason::Applied, message).to(kind, name)))
        }
    }
}

/// Takes one step towards a volume of another StorageClass.
async fn migrate(client: &Client, names: &Names, migration: &Migration) -> Result<NewEvent, Error> {
    let message = match migration {
        Migration::Keep { cluster_id, claim, incarnation } => {
            retained::keep(client, cluster_id, claim, *incarnation).await?;
            let volume = claim.volume.as_deref().unwrap_or_default();
            format!("PersistentVolume {volume} of {} is kept until its successor is complete.", claim.claim)
        }
        Migration::GiveUp { claim, uid, pod } => {
            // Order: a pod that is deleted first comes back on the old claim.
            let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &names.namespace);
            call_opt(&format!("delete PersistentVolumeClaim {claim}"), claims.delete(claim, &by_uid(uid))).await?;
            replace(client, names, pod).await?;
            format!("Deleted {claim} and {}: {}.", pod.pod, pod.why)
        }
        Migration::Release(kept) => {
            retained::release(client, kept).await?;
            format!("PersistentVolume {} has the reclaim policy {} again.", kept.volume, kept.policy)
        }
    };
    tracing::info!(cluster = %names.cluster, namespace = %names.namespace, words = %message, "replacing volumes");
    Ok(NewEvent::normal(Reason::ReplacingVolumes, message))
}

async fn sweep(client: &Client, names: &Names, doomed: &Deletion) -> Result<NewEvent, Error> {
    let Deletion { kind, name, uid, why, keeps_pods } = doomed;
    let mut params = by_uid(uid);
    if *keeps_pods {
        params.propagation_policy = Some(PropagationPolicy::Orphan);
    }
    let what = format!("delete {kind} {name}");
    call_opt(&what, api(client, names, *kind).delete(name, &params)).await?;
    tracing::info!(cluster = %names.cluster, namespace = %names.namespace, %kind, %name, "swept");
    Ok(NewEvent::normal(Reason::Swept, format!("Deleted {kind} {name}, {why}.")).to(kind, name))
}

/// Deletes the pod, and leaves it its usual time to end.
async fn replace(client: &Client, names: &Names, replacement: &Replacement) -> Result<NewEvent, Error> {
    let Replacement { pod, uid, why } = replacement;
    let pods: Api<Pod> = Api::namespaced(client.clone(), &names.namespace);
    call_opt(&format!("delete pod {pod}"), pods.delete(pod, &by_uid(uid))).await?;
    tracing::info!(cluster = %names.cluster, namespace = %names.namespace, %pod, %why, "replacing");
    Ok(NewEvent::normal(Reason::PodReplaced, format!("Replacing {pod}: {why}.")).to("Pod", pod))
}

fn by_uid(uid: &str) -> DeleteParams {
    let preconditions = Preconditions { uid: Some(uid.to_owned()), resource_version: None };
    let background = Some(PropagationPolicy::Background);
    DeleteParams { preconditions: Some(preconditions), propagation_policy: background, ..DeleteParams::default() }
}

/// Sends the layout to all nodes at once.
///
/// Errors: a node refuses or does not answer. The next pass asks it again.
async fn give_layout(admin: &dyn NodeAdmin, bootstrap: &Bootstrap) -> Result<NewEvent, Error> {
    let gifts = bootstrap.ips.iter().map(|ip| {
        let request = bootstrap.request.clone();
        async move { admin.bootstrap(&at(ip, ADMIN_PORT), request).await }
    });
    let refusals: Vec<String> =
        join_all(gifts).await.into_iter().filter_map(|answer| answer.err().map(|error| error.to_string())).collect();
    if !refusals.is_empty() {
        return Err(Error::Bootstrap { why: refusals.join("; ") });
    }
    let (begun, nodes) = (
        if bootstrap.is_resumed { "Finished an interrupted bootstrap" } else { "Bootstrapped the cluster" },
        bootstrap.ips.len(),
    );
    tracing::info!(nodes, resumed = bootstrap.is_resumed, "bootstrapped");
    Ok(NewEvent::normal(Reason::Bootstrapped, format!("{begun}: {nodes} nodes received their first layout.")))
}

/// Has another node lead. If it refuses, the next pass asks again, because the leader goes on meanwhile.
async fn hand_over(admin: &dyn NodeAdmin, names: &Names, next: &HandOver) -> NewEvent {
    let HandOver { from, to, ip, .. } = next;
    match admin.lead(&at(ip, ADMIN_PORT), next.request()).await {
        Ok(reply) => {
            tracing::info!(
                cluster = %names.cluster, namespace = %names.namespace,
                %from, %to, version = reply.version, "handed over"
            );
            NewEvent::normal(Reason::LeaderMoved, format!("{to} leads instead of {from}, which is replaced next."))
        }
        Err(error) => {
            let message = format!("{to} did not take over from {from} yet, which is replaced after that: {error}");
            NewEvent::warning(Reason::LeaderMoved, message)
        }
    }
}

/// Asks one node after the other to have the new zones agreed on.
///
/// The cluster serves just as well with old zones. So a refusal is reported, and fails no pass.
async fn rezone(admin: &dyn NodeAdmin, names: &Names, rezoning: &Rezoning) -> NewEvent {
    let mut refusals = Vec::new();
    for ip in &rezoning.ips {
        match admin.edit_layout(&at(ip, ADMIN_PORT), rezoning.request.clone()).await {
            Ok(reply) => {
                let (version, message) = (reply.version, &rezoning.message);
                tracing::info!(
                    cluster = %names.cluster, namespace = %names.namespace,
                    version, words = %message, "changed zones"
                );
                return NewEvent::normal(Reason::ZonesChanged, format!("{message}. Layout {version} says so."));
            }
            Err(error) => refusals.push(error.to_string()),
        }
    }
    let why = refusals.pop().unwrap_or_else(|| "no node serves".to_owned());
    NewEvent::warning(Reason::ZonesOutdated, format!("{}, but the layout does not say so yet: {why}", rezoning.message))
}
