//! A KVCluster that the laboratory makes for an experiment, and deletes with its volumes.
//! Invariants:
//! - An existing KVCluster is never taken for ours. One of the same name is an error.
//! - Volumes that a deleted KVCluster left stay as they are. If there are any of that name, nothing
//!   is made. So every volume that is deleted in the end was made since.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::style;
use driftkv_kubectl::cluster::{self, Cluster};
use driftkv_kubectl::site::{Site, call, call_opt};
use driftkv_operator::crd::LAB;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::api::{DynamicObject, PostParams};
use kube::{Api, ResourceExt};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::volumes;

/// How long the KVCluster may take until it is Ready.
const READY_MAX: Duration = Duration::from_secs(180);
/// How long a deletion may take.
const GONE_MAX: Duration = Duration::from_secs(120);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How many looks in a row must find no StatefulSet. A pass of the operator may still make one.
const QUIET_LOOKS: u32 = 2;

/// A KVCluster that was made here.
#[derive(Debug)]
pub struct Ephemeral {
    /// Its name.
    pub name: String,
    uid: String,
}

/// Checks that neither a KVCluster `name` exists nor volumes of one. Returns how many of its
/// volumes are still being deleted.
pub async fn check_free(site: &Site, name: &str) -> Result<usize, Failure> {
    let namespace = &site.namespace;
    let what = format!("look for a KVCluster {name} in namespace {namespace}");
    if call_opt(&what, cluster::api(site).get(name)).await?.is_some() {
        return Err(taken(namespace, name));
    }
    let (going, kept): (Vec<_>, Vec<_>) = volumes::of(site, name).await?.into_iter().partition(volumes::is_terminating);
    if kept.is_empty() {
        return Ok(going.len());
    }
    let names: Vec<String> = kept.iter().map(ResourceExt::name_any).collect();
    Err(Failure::conflict(format!(
        "the volumes of an earlier KVCluster {name} are still in namespace {namespace}, and may hold data: {}",
        names.join(", ")
    ))
    .hint(format!(
        "The laboratory makes no cluster on them. Choose another cluster.name. If nobody needs the data, run\n\
         kubectl delete pvc -n {namespace} {}",
        names.join(" ")
    )))
}

fn taken(namespace: &str, name: &str) -> Failure {
    Failure::conflict(format!("make the KVCluster {name} in namespace {namespace}: one of that name already exists"))
        .hint(format!(
            "To run the experiment on it, set cluster.kubernetes.cluster: {name}, or use --cluster {name}. To choose another name, set cluster.name."
        ))
}

impl Ephemeral {
    /// Makes the KVCluster of `manifest`.
    ///
    /// Errors: there is one of that name, or there are volumes of one. Then nothing was made.
    pub async fn new(site: &Site, manifest: &Value) -> Result<Self, Failure> {
        let wrong = |error: serde_json::Error| Failure::failed(format!("a KVCluster: {error}"));
        let mut object: DynamicObject = serde_json::from_value(manifest.clone()).map_err(wrong)?;
        let name = object.name_any();
        let began = Instant::now();
        // The cluster of the cell before may have had the same name.
        while check_free(site, &name).await? > 0 {
            if began.elapsed() > GONE_MAX {
                return Err(Failure::unavailable(format!(
                    "the volumes of an earlier KVCluster {name} were deleted, but still exist after {} s",
                    GONE_MAX.as_secs()
                ))
                .hint(format!("`kubectl describe pvc -n {}` shows what uses them.", site.namespace)));
            }
            sleep(LOOK_EVERY).await;
        }
        let labels = object.metadata.labels.get_or_insert_default();
        labels.insert("app.kubernetes.io/managed-by".to_owned(), LAB.to_owned());
        let what = format!("make the KVCluster {name} in namespace {}", site.namespace);
        let params = PostParams { field_manager: Some(LAB.to_owned()), ..PostParams::default() };
        let made = call(&what, cluster::api(site).create(&params, &object)).await;
        let made = made.map_err(|failure| match failure.exit {
            Exit::Conflict => taken(&site.namespace, &name),
            _ => failure,
        })?;
        Ok(Self { name, uid: made.uid().unwrap_or_default() })
    }

    /// Waits until the KVCluster is Ready. Returns `false` if the wait was stopped.
    pub async fn ready(&self, site: &Site, stop: &AtomicBool) -> Result<bool, Failure> {
        let (name, began) = (&self.name, Instant::now());
        loop {
            let now = match Cluster::find(site, Some(name)).await {
                // The API server may be unavailable for a while. The cluster goes on.
                Err(failure) if failure.exit == Exit::Unavailable && began.elapsed() < READY_MAX => {
                    sleep(LOOK_EVERY).await;
                    continue;
                }
                now => now?,
            };
            if is_ready(&now) || stop.load(Ordering::Relaxed) {
                return Ok(is_ready(&now));
            }
            if began.elapsed() > READY_MAX {
                return Err(not_ready(site, &now));
            }
            sleep(LOOK_EVERY).await;
        }
    }

    /// Deletes the KVCluster and its volumes. Returns when the KVCluster is gone and nothing makes
    /// volumes for it any more.
    pub async fn remove(&self, site: &Site) -> Result<(), Failure> {
        let (name, namespace) = (&self.name, &site.namespace);
        let what = format!("delete the KVCluster {name} of namespace {namespace}");
        match call(&what, cluster::api(site).delete(name, &volumes::only(Some(self.uid.clone())))).await {
            Err(failure) if matches!(failure.exit, Exit::NotFound | Exit::Conflict) => {
                style::note(&format!("somebody else has deleted the KVCluster {name}, so its volumes stay"));
                return Ok(());
            }
            deleted => drop(deleted?),
        }
        let began = Instant::now();
        while self.is_there(site, &what).await? {
            if began.elapsed() > GONE_MAX {
                return Err(Failure::unavailable(format!("{what}: it is still there after {} s", GONE_MAX.as_secs()))
                    .hint("`kubectl get kvcluster -o yaml` shows its finalizers, which somebody else must remove."));
            }
            sleep(LOOK_EVERY).await;
        }
        self.remove_volumes(site).await
    }

    /// Whether exactly this KVCluster exists.
    async fn is_there(&self, site: &Site, what: &str) -> Result<bool, Failure> {
        let found = call_opt(what, cluster::api(site).get(&self.name)).await?;
        Ok(found.is_some_and(|found| found.uid().as_ref() == Some(&self.uid)))
    }

    /// Deletes the volumes, also those that appear until the garbage collector has found the
    /// StatefulSet.
    async fn remove_volumes(&self, site: &Site) -> Result<(), Failure> {
        let sets: Api<StatefulSet> = Api::namespaced(site.client.clone(), &site.namespace);
        let (name, began, mut quiet) = (&self.name, Instant::now(), 0);
        loop {
            // Order: the volumes are listed after the StatefulSet was seen to be gone, and before a
            // new KVCluster could be missed. So the list is complete, and all of it is ours.
            // Not everybody may look at StatefulSets. Then the first lists must do.
            let set = call_opt("look for the StatefulSet", sets.get(name)).await;
            quiet = if matches!(set, Ok(Some(_))) { 0 } else { quiet + 1 };
            let found = volumes::of(site, name).await?;
            if call_opt("look for a new KVCluster", cluster::api(site).get(name)).await?.is_some() {
                style::note(&format!("somebody else has made a new KVCluster {name}, which keeps the volumes"));
                return Ok(());
            }
            for volume in found.iter().filter(|volume| !volumes::is_terminating(volume)) {
                volumes::delete(site, volume).await?;
            }
            if quiet >= QUIET_LOOKS || began.elapsed() > GONE_MAX {
                return Ok(());
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

fn not_ready(site: &Site, now: &Cluster) -> Failure {
    let ready = now.conditions().into_iter().find(|one| one.type_ == "Ready");
    let why = ready.map_or_else(
        || "the operator has not reported on it".to_owned(),
        |one| format!("{}: {}", one.reason, one.message),
    );
    let name = &now.name;
    Failure::unavailable(format!("the KVCluster {name} is not Ready after {} s: {why}", READY_MAX.as_secs()))
        .hint(format!("`kubectl driftkv status {name} -n {}` shows why.", site.namespace))
}

/// Whether the KVCluster is Ready and matches its newest spec.
pub fn is_ready(cluster: &Cluster) -> bool {
    let is_current = cluster.number("/metadata/generation") == cluster.number("/status/observedGeneration");
    let is_so = cluster.conditions().iter().any(|condition| condition.type_ == "Ready" && condition.status == "True");
    is_so && is_current
}

#[cfg(test)]
mod tests;
