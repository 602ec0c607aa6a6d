//! One pass over one KVCluster: observe, plan, apply, and write the status, whatever the outcome.
//! Invariants:
//! - Every pass writes the status, with the error if there was one. There are two exceptions: the
//!   API server refuses the status itself, or it returned an older KVCluster than before.
//! - A status that has not changed is not written.
//! - A KVCluster that is being deleted is left to the garbage collector of Kubernetes.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use kube::Resource;
use kube::api::Api;
use kube::runtime::controller::Action;

use super::apply;
use super::backup;
use super::chaos;
use super::context::{Context, Guarded};
use super::error::{Error, call, pause};
use super::events::{NewEvent, publish, transitions};
use super::invalid;
use super::kind::Kind;
use super::names::Names;
use super::nodes::{NodeAdmin, Speaker};
use super::observe::{Known, Observed, glance, look_for, observe};
use super::plan::authorship::Signer;
use super::plan::{self, Inputs, with_error};
use super::reason::Reason;
use super::resources::{Objection, Shape, Wanted, draft};
use super::review::review;
use super::security::{Outcome, Security};
use super::status::write_status;
use super::token;
use super::traces::Phases;
use crate::crd::{KVCluster, KVClusterStatus};

/// Makes one pass.
///
/// `object` only names the KVCluster. The pass reads it again, because a pass over an older spec
/// would undo a newer one.
pub async fn reconcile(object: Arc<Guarded>, context: Arc<Context>) -> Result<Action, Error> {
    let (began, began_at, mut phases) = (Instant::now(), SystemTime::now(), Phases::default());
    let outcome = match phases.time("read", read(&object, &context)).await {
        Ok(Some(Guarded { 0: Ok(cluster) })) => Box::pin(reconcile_valid(cluster, &context, &mut phases)).await,
        Ok(Some(Guarded { 0: Err(invalid) })) => invalid::report(&context, &invalid.metadata, &invalid.error).await,
        Ok(None) => Ok(Action::await_change()),
        Err(error) => Err(error),
    };
    let (meta, error) = (object.meta(), outcome.as_ref().err());
    context.metrics.passed(began.elapsed(), error.map(Error::label));
    let [namespace, name] = [&meta.namespace, &meta.name].map(|text| text.as_deref().unwrap_or_default());
    context.traces.record_pass(namespace, name, began_at, &phases, error);
    if outcome.is_ok() {
        context.succeed(object.meta().uid.as_deref().unwrap_or_default());
    }
    outcome
}

/// Reads the KVCluster again. `None`: it is deleted or being deleted. Another one of the same name
/// gets a pass of its own.
async fn read(object: &Guarded, context: &Context) -> Result<Option<Guarded>, Error> {
    let meta = object.meta();
    let api: Api<Guarded> = Api::namespaced(context.client.clone(), meta.namespace.as_deref().unwrap_or_default());
    let read = call("read the KVCluster", api.get_opt(meta.name.as_deref().unwrap_or_default())).await?;
    let uid = meta.uid.as_deref().unwrap_or_default();
    let is_it = |read: &Guarded| read.meta().uid == meta.uid && read.meta().deletion_timestamp.is_none();
    let read = read.filter(is_it);
    match &read {
        Some(read) => context.newest.check(uid, read.meta().generation.unwrap_or_default())?,
        None => {
            context.newest.forget(uid);
            context.terms.forget(uid);
            context.placements.forget(uid);
            context.drains.forget(uid);
            let [cluster, namespace] = [&meta.name, &meta.namespace].map(|text| text.clone().unwrap_or_default());
            context.forget(&Names { cluster, namespace });
        }
    }
    Ok(read)
}

async fn reconcile_valid(mut cluster: KVCluster, context: &Context, phases: &mut Phases) -> Result<Action, Error> {
    let names = Names::new(&cluster);
    let mut done = Vec::new();
    cluster.status.iter_mut().for_each(KVClusterStatus::sort_conditions);
    let (mut ready, security, has_token) = Box::pin(prepare(context, &cluster, phases)).await;
    let admin = Arc::clone(&ready.admin);
    let observed = async {
        has_token?;
        // Order: the experiment comes before everything else that nodes are asked, because a node that it
        // paused would delay those answers.
        ready.again = phases.time("chaos", chaos::pass(context, admin.as_ref(), &mut cluster, &mut done)).await?;
        phases.time("observe", look(context, admin.as_ref(), &cluster)).await
    };
    // The steps live on the heap, because together they outgrow the stack of a debug build.
    let observed = Box::pin(observed).await;
    let cluster = &cluster;
    let secured = secure(context, admin.as_ref(), cluster, security, observed.as_ref().ok(), &mut done);
    let secured = phases.time("security", Box::pin(secured)).await;
    let before = cluster.status.clone().unwrap_or_default();
    let (mut status, mut outcome) = match observed {
        Ok(observed) => Box::pin(pass(context, cluster, observed, &secured, &ready, &mut done, phases)).await,
        Err(error) => failed(context, cluster, &before, before.clone(), error),
    };
    if let Some(error) = secured.update_status(cluster, &mut status, context.clock.now()).filter(|_| outcome.is_ok()) {
        (status, outcome) = failed(context, cluster, &before, status, error);
    }
    status.fit(&before);
    status.sort_conditions();
    done.extend(transitions(&before.conditions, &status.conditions));
    let desired = if cluster.spec.asleep { 0 } else { cluster.spec.replicas };
    context.metrics.report(&names, desired, &status, outcome.is_ok());
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let write = async {
        let is_new = status != before;
        let written = if is_new { write_status(&context.client, &names, uid, &status).await } else { Ok(()) };
        publish(&context.recorder, &cluster.object_ref(&()), &done).await;
        written
    };
    let written = phases.time("status", write).await;
    outcome.and_then(|action| written.map(|()| action))
}

/// What a pass prepares before it looks at the cluster.
struct Ready {
    admin: Arc<dyn NodeAdmin>,
    speaker: Speaker,
    signer: Signer,
    /// When the experiment under way needs the next pass.
    again: Option<Duration>,
}

/// Gets the tokens and the CA for the nodes. Without its tokens, a pass takes only the step of security.
async fn prepare(context: &Context, cluster: &KVCluster, phases: &mut Phases) -> (Ready, Security, Result<(), Error>) {
    let is_paused = super::names::pause(cluster).is_some();
    let (secret, has_token) = match phases.time("token", token::ensure(&context.client, cluster, !is_paused)).await {
        Ok(secret) => (secret, Ok(())),
        Err(error) => (None, Err(error)),
    };
    let tokens = secret.as_ref().map(token::tokens);
    let signer = Signer::new(secret.as_ref().and_then(|secret| secret.metadata.uid.clone()));
    let security = Security::read(&context.client, cluster, secret).await;
    let trust = security.trust(cluster);
    // If the cluster has a CA that is not known now, its token must not travel in clear text instead.
    let has_ca = cluster.status.as_ref().is_some_and(|status| status.ca_generation.is_some());
    let tokens = tokens.filter(|_| trust.is_some() || !has_ca).unwrap_or_default();
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let speaker = Speaker::new(tokens, context.terms.of(uid, &context.term)).trusting(trust);
    (Ready { admin: context.admin.spoken_to_by(&speaker), speaker, signer, again: None }, security, has_token)
}

/// Takes the step of security, with as much as can be known of the nodes.
async fn secure(
    context: &Context,
    admin: &dyn NodeAdmin,
    cluster: &KVCluster,
    security: Security,
    observed: Option<&Observed>,
    done: &mut Vec<NewEvent>,
) -> Outcome {
    let glanced = match observed.is_none() && security.needs_nodes(cluster) {
        true => glance(&context.client, admin, &Names::new(cluster), &context.clock).await.ok(),
        false => None,
    };
    let observed = observed.or(glanced.as_ref());
    Box::pin(security.step(&context.client, cluster, admin, observed, context.clock.now(), done)).await
}

fn failed(
    context: &Context,
    cluster: &KVCluster,
    before: &KVClusterStatus,
    status: KVClusterStatus,
    error: Error,
) -> (KVClusterStatus, Result<Action, Error>) {
    let generation = cluster.metadata.generation;
    (with_error(generation, &before.conditions, status, &error, context.clock.now()), Err(error))
}

async fn pass(
    context: &Context,
    cluster: &KVCluster,
    mut observed: Observed,
    secured: &Outcome,
    ready: &Ready,
    done: &mut Vec<NewEvent>,
    phases: &mut Phases,
) -> (KVClusterStatus, Result<Action, Error>) {
    let (names, before) = (&Names::new(cluster), &cluster.status.clone().unwrap_or_default());
    let failed = |status, error| failed(context, cluster, before, status, error);
    let (client, admin) = (&context.client, ready.admin.as_ref());
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let wanted = match want(context, cluster, &mut observed, secured).await {
        Ok(wanted) => wanted,
        Err(error) => return failed(before.clone(), error),
    };
    let inputs = Inputs { cluster, names, wanted: &wanted, observed: &observed, now: context.clock.now() };
    context.health_watch.remember(&inputs, &ready.admin);
    let mut plan = plan::plan(&inputs);
    let objections = match review(client, &inputs, &plan).await {
        Ok(objections) => objections,
        Err(error) => return failed(plan.status, error),
    };
    let (now, is_disputed) = (inputs.now, !objections.is_empty());
    observed.objections.extend(objections);
    let inputs = Inputs { cluster, names, wanted: &wanted, observed: &observed, now };
    if is_disputed {
        plan = plan::plan(&inputs);
    }
    if plan.has_all_zones {
        context.placements.remember(uid, &observed);
    }
    let acts = async {
        backup::claim_copies(client, &inputs, &mut plan).await?;
        apply::apply(client, admin, names, &mut plan, done).await?;
        let figures = Box::pin(backup::pass(client, admin, &inputs, &ready.signer, &mut plan, done)).await?;
        context.metrics.report_backups(names, figures);
        Ok(())
    };
    let mut outcome = phases.time("apply", acts).await;
    let tokens = &ready.speaker.tokens;
    let is_node_awaited = ready.speaker.needed_older() || token::awaits_answer(&observed);
    if tokens.are_several() && !is_node_awaited && !inputs.is_paused() {
        outcome = outcome.and(token::retire(client, cluster, tokens).await);
    }
    match outcome {
        Ok(()) => {
            let requeue = ready.again.into_iter().chain(secured.again).fold(plan.requeue, Duration::min);
            (plan.status, Ok(Action::requeue(requeue)))
        }
        Err(error) => failed(plan.status, error),
    }
}

/// Returns what exists.
async fn look(context: &Context, admin: &dyn NodeAdmin, cluster: &KVCluster) -> Result<Observed, Error> {
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let known = Known { machines: context.placements.of(uid), ..Known::of(cluster) };
    let (first, _) = draft(cluster, &context.defaults, Shape::of(&cluster.spec))?;
    let asked_at = context.clock.now();
    let mut observed = observe(&context.client, admin, cluster, &first, known, &context.clock).await?;
    observed.give_ups = context.drains.look(cluster, &observed, asked_at, context.clock.now());
    Ok(observed)
}

/// Returns the objects as they should be now, and adds to `observed` what concerns them.
async fn want(
    context: &Context,
    cluster: &KVCluster,
    observed: &mut Observed,
    secured: &Outcome,
) -> Result<Vec<Wanted>, Error> {
    let names = &Names::new(cluster);
    let shape = plan::shape(cluster, names, observed);
    let shape = Shape { has_folder: secured.has_folder.unwrap_or(shape.has_folder), ..shape };
    let shape = plan::rest(cluster, names, observed, shape, context.clock.now());
    let (wanted, mut objections) = draft(cluster, &context.defaults, shape)?;
    // The first pods wait for their folder, because a Secret of its name may be somebody else's.
    let is_new = cluster.status.as_ref().is_none_or(|status| status.layout_version == 0)
        && observed.object(Kind::StatefulSet, &names.cluster).is_none();
    let error = secured.error.as_ref().filter(|_| is_new && shape.has_folder && secured.has_folder.is_none());
    let set = wanted.iter().find(|wanted| wanted.kind == Kind::StatefulSet);
    objections.extend(set.zip(error).map(|(set, error)| Objection::new(set, error.reason(), error.to_string())));
    let inexact = set.zip(plan::lacks_per_region(cluster, observed));
    objections.extend(inexact.map(|(set, message)| Objection::new(set, Reason::InvalidSpec, message)));
    observed.kept_databases.clone_from(&secured.kept_databases);
    observed.region_secret_problems.clone_from(&secured.region_secret_problems);
    (observed.objections, observed.is_node_secret_lost) = (objections, secured.is_node_secret_lost);
    if let Some(config) = wanted.iter().find(|wanted| wanted.kind == Kind::ConfigMap) {
        look_for(&context.client, names, config, observed).await?;
    }
    Ok(wanted)
}

/// Logs `error`, and returns when to try again.
pub fn on_error(object: Arc<Guarded>, error: &Error, context: Arc<Context>) -> Action {
    let uid = object.meta().uid.clone().unwrap_or_default();
    let failures = context.fail(&uid);
    let pause = pause(failures, rand::random());
    let name = object.meta().name.clone().unwrap_or_default();
    tracing::warn!(cluster = %name, %error, failures, pause_ms = pause.as_millis() as u64, "a pass failed");
    Action::requeue(pause)
}
