//! Starts the watches that trigger passes, and ends them cleanly.
//! The watches use plain list and watch requests, which every API server supports.
//! Invariants: no pass begins after `stop` turned true, and the passes under way finish.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all, try_join_all};
use futures_util::{Stream, StreamExt, stream};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ListParams;
use kube::runtime::controller::{self, Config, Controller};
use kube::runtime::reflector::ObjectRef;
use kube::runtime::watcher;
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::backup::alone;
use super::context::{Context, Guarded};
use super::error::{Error, call};
use super::health_watch;
use super::names::{LABEL_CLUSTER, MANAGER, Names};
use super::reconcile::{on_error, reconcile};
use crate::crd::KVBackup;

/// How many passes may run at a time.
const PASSES_MAX: u16 = 8;
/// Changes within this time are handled by one pass.
const DEBOUNCE: Duration = Duration::from_millis(100);

/// How long to wait before listing KVClusters again.
const LIST_PAUSE: Duration = Duration::from_secs(2);
/// How long to wait before listing KVBackups again.
const BACKUPS_PAUSE: Duration = Duration::from_secs(15);

/// A client for the API server without retries of its own. `error::call` adds a deadline to each
/// call.
pub async fn client() -> Result<Client, Error> {
    let failed = |error: String| Error::Unavailable { what: "find the API server".to_owned(), why: error };
    let mut config = kube::Config::infer().await.map_err(|error| failed(error.to_string()))?;
    // By default, the client retries the codes 429 and 503 for minutes. A pass must end sooner, and
    // report the error in the status.
    config.default_retry = false;
    Client::try_from(config).map_err(|error| failed(error.to_string()))
}

/// Waits until KVClusters can be listed in all of `namespaces`, or everywhere if there are none.
///
/// Meanwhile `obstacle` holds the reason why they cannot be listed.
pub async fn wait_until_listed(client: &Client, namespaces: &[String], obstacle: &watch::Sender<String>) {
    loop {
        let listed = scopes(namespaces).into_iter().map(|scope| async move {
            let place = scope.map_or("all namespaces".to_owned(), |namespace| format!("namespace {namespace}"));
            let what = format!("list KVClusters in {place} (is the CRD installed, and may the operator read it?)");
            call(&what, api::<Guarded>(client, scope).list(&ListParams::default().limit(1))).await
        });
        match try_join_all(listed).await {
            Ok(_) => return drop(obstacle.send_replace(String::new())),
            Err(error) => {
                tracing::warn!(%error, "waiting");
                obstacle.send_replace(error.to_string());
            }
        }
        tokio::time::sleep(LIST_PAUSE).await;
    }
}

/// The namespaces to watch, one by one. `None` stands for all namespaces.
fn scopes(namespaces: &[String]) -> Vec<Option<&str>> {
    match namespaces {
        [] => vec![None],
        some => some.iter().map(|namespace| Some(namespace.as_str())).collect(),
    }
}

/// Watches `namespaces`, or all namespaces if the list is empty, until `stop` turns true.
pub async fn run(context: Arc<Context>, namespaces: &[String], stop: watch::Receiver<bool>) {
    let both = |scope| {
        join(
            watch_one(Arc::clone(&context), scope, stop.clone()),
            watch_backups(Arc::clone(&context), scope, stop.clone()),
        )
    };
    join_all(scopes(namespaces).into_iter().map(both)).await;
}

/// Watches KVBackups once their CRD and the right to read them exist. They have a controller of their own, because a
/// watch that fails delays all others of its controller.
async fn watch_backups(context: Arc<Context>, scope: Option<&str>, mut stop: watch::Receiver<bool>) {
    let backups = api::<KVBackup>(&context.client, scope);
    while call("list KVBackups", backups.list(&ListParams::default().limit(1))).await.is_err() {
        if tokio::time::timeout(BACKUPS_PAUSE, stop.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }
    }
    let stopped = async move { drop(stop.wait_for(|stop| *stop).await) };
    let controller = Controller::new(backups, watcher::Config::default()).with_config(Config::default().concurrency(1));
    controller.graceful_shutdown_on(stopped).run(alone::look, alone::on_error, context).count().await;
}

fn api<K>(client: &Client, scope: Option<&str>) -> Api<K>
where
    K: Resource<Scope = NamespaceResourceScope>,
    <K as Resource>::DynamicType: Default,
{
    match scope {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

async fn watch_one(context: Arc<Context>, scope: Option<&str>, mut stop: watch::Receiver<bool>) {
    let client = context.client.clone();
    let ours = || watcher::Config::default().labels(&format!("app.kubernetes.io/managed-by={MANAGER}"));
    let stopped = async move {
        let _ = stop.wait_for(|stop| *stop).await;
    };
    let controller = Controller::new(api::<Guarded>(&client, scope), watcher::Config::default())
        .with_config(Config::default().debounce(DEBOUNCE).concurrency(PASSES_MAX));
    let controller = watching::<StatefulSet>(controller, &client, scope, ours());
    let controller = watching::<Pod>(controller, &client, scope, ours());
    let controller = watching::<Service>(controller, &client, scope, ours());
    let controller = watching::<ConfigMap>(controller, &client, scope, ours());
    let controller = watching::<ServiceAccount>(controller, &client, scope, ours());
    let controller = watching::<NetworkPolicy>(controller, &client, scope, ours());
    let controller = watching::<PodDisruptionBudget>(controller, &client, scope, ours());
    let asked = stream::unfold(context.backup_asked.subscribe(), async |mut asked| {
        asked.changed().await.ok().map(|()| ((), asked))
    });
    let controller = controller.reconcile_on(health_changes(Arc::clone(&context), scope.map(str::to_owned)));
    let shared = &Arc::clone(&context);
    let passes = controller.reconcile_all_on(asked).graceful_shutdown_on(stopped).run(reconcile, on_error, context);
    passes
        .for_each(|outcome| async move {
            match outcome {
                // A deleted KVCluster gets no pass. This comes when its objects go, or when its next pass is due.
                Err(controller::Error::ObjectNotFound(gone)) => {
                    shared.forget(&Names { cluster: gone.name, namespace: gone.namespace.unwrap_or_default() });
                }
                Err(error @ controller::Error::QueueError(_)) => tracing::warn!(%error, "a watch failed; trying again"),
                // `on_error` has already logged the errors of passes.
                _ => {}
            }
        })
        .await;
}

/// The clusters in which the health of a node has changed since their last pass.
fn health_changes(context: Arc<Context>, scope: Option<String>) -> impl Stream<Item = ObjectRef<Guarded>> + Send {
    let polls = stream::unfold((context, scope), |(context, scope)| async move {
        tokio::time::sleep(health_watch::INTERVAL).await;
        let changed = context.health_watch.poll(scope.as_deref()).await;
        Some((stream::iter(changed), (context, scope)))
    });
    polls.flatten().map(|names| ObjectRef::new(&names.cluster).within(&names.namespace))
}

/// Triggers a pass when an object of a cluster changes.
///
/// The label tells the cluster, because the StatefulSet owns the pods, not the KVCluster.
fn watching<K>(
    controller: Controller<Guarded>,
    client: &Client,
    scope: Option<&str>,
    config: watcher::Config,
) -> Controller<Guarded>
where
    K: Resource<Scope = NamespaceResourceScope> + Clone + DeserializeOwned + std::fmt::Debug + Send + 'static,
    <K as Resource>::DynamicType: Default + Clone + std::fmt::Debug + Eq + std::hash::Hash + Send + 'static,
{
    let cluster = |object: K| {
        let name = object.labels().get(LABEL_CLUSTER)?.clone();
        Some(ObjectRef::new(&name).within(&object.namespace()?))
    };
    controller.watches(api::<K>(client, scope), config, cluster)
}
