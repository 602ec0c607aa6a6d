//! `driftkv-operator selftest`, which `helm test` runs. It creates a secured KVCluster of three nodes,
//! waits until it is Ready and Secured, writes and reads through quorums with the Secret of its user, and deletes
//! it with its data.
//! Invariants:
//! - It touches only a KVCluster that a selftest made.
//! - It deletes only volumes that belong to such a KVCluster. It refuses to start if volumes of
//!   that name exist without one, because they may hold somebody's data.
//! - It deletes what it made, whatever the outcome. If an earlier selftest left something, it
//!   deletes that first.
//! - Every wait has a deadline.
//!
//! Not here: the requests (`selftest/requests.rs`), and the pod that runs it with its rights
//! (`charts/driftkv/templates/tests`).

use std::time::Duration;

use driftkv_client::{Connector, Credentials};
use driftkv_proto::security::folder::{CA, HOST, PORT, TOKEN};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Api, DeleteParams, ListParams, PostParams, Preconditions};
use kube::{Client, ResourceExt};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};

use super::args::Selftest;
use super::error::{Error, call, call_opt};
use super::names::{LABEL_CLUSTER, Names};
use super::security::SECURED;
use super::security::secrets::{self, Secrets};
use crate::crd::{KVCluster, KVClusterStatus};

mod requests;
#[cfg(test)]
mod tests;

/// Marks the KVCluster of a selftest, so that no other is taken for one.
pub const LABEL_SELFTEST: &str = "driftkv.io/selftest";
const NODES: u32 = 3;
/// The user that a cluster has if its spec names none.
const USER: &str = "app";
/// How long to wait before looking again.
const LOOK_AGAIN: Duration = Duration::from_millis(500);
/// How long an operator may take to write the first status, before the log doubts that there is one.
const FIRST_STATUS_MAX: Duration = Duration::from_secs(10);
/// How long deleting everything may take. Pods end within 20 s, and a busy Kubernetes needs some
/// time more.
const CLEAR_MAX: Duration = Duration::from_secs(90);

/// Why a selftest failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A call to the API server failed.
    #[error(transparent)]
    Api(#[from] Error),
    /// A KVCluster of this name exists, but no selftest made it.
    #[error(
        "KVCluster {0} exists, but no selftest made it (it has no label {LABEL_SELFTEST}); it was not touched; \
         choose another --name"
    )]
    Foreign(String),
    /// Volumes of this name exist, and nothing says whose data they hold.
    #[error(
        "PersistentVolumeClaim {0} exists without a KVCluster of a selftest; it may hold somebody's data and was \
         not touched; delete it if nobody needs it, or choose another --name"
    )]
    ForeignVolume(String),
    /// The cluster did not become Ready in time.
    #[error("not Ready in time: {0}")]
    NotReady(String),
    /// A request failed, or returned something else than was written.
    #[error("{0}")]
    Request(String),
    /// Deleted objects still exist after `CLEAR_MAX`.
    #[error("these objects were deleted, but still exist: {0}")]
    Left(String),
    /// The process was told to end.
    #[error("stopped before the end of the test")]
    Stopped,
}

/// The namespace and the name of the KVCluster, with access to its objects.
struct Site<'a> {
    args: &'a Selftest,
    client: Client,
    names: Names,
    clusters: Api<KVCluster>,
    pods: Api<Pod>,
    claims: Api<PersistentVolumeClaim>,
}

/// Runs the selftest until it ends or `stop` completes, and prints each step.
///
/// Errors: the first thing that went wrong.
pub async fn run(client: Client, args: &Selftest, stop: impl Future<Output = ()>) -> Result<(), Failure> {
    let site = Site {
        args,
        client: client.clone(),
        names: Names { cluster: args.name.clone(), namespace: args.namespace.clone() },
        clusters: Api::namespaced(client.clone(), &args.namespace),
        pods: Api::namespaced(client.clone(), &args.namespace),
        claims: Api::namespaced(client, &args.namespace),
    };
    let deadline = Instant::now() + args.timeout;
    site.clear().await?;
    let outcome = tokio::select! {
        outcome = site.steps(deadline) => outcome,
        () = stop => Err(Failure::Stopped),
    };
    let cleared = site.clear().await;
    outcome?;
    cleared?;
    say("passed; the KVCluster and its volumes are deleted");
    Ok(())
}

fn say(message: impl AsRef<str>) {
    println!("selftest: {}", message.as_ref());
}

impl Site<'_> {
    async fn steps(&self, deadline: Instant) -> Result<(), Failure> {
        let began = Instant::now();
        let what = format!("create KVCluster {}", self.args.name);
        let cluster = call(&what, self.clusters.create(&PostParams::default(), &wanted(self.args)?)).await?;
        say(format!("created KVCluster {}/{} with {NODES} nodes", self.args.namespace, self.args.name));
        self.ready(deadline).await?;
        say(format!("Ready after {:.1} s", began.elapsed().as_secs_f64()));
        let (address, connector) = self.access(&cluster).await?;
        let left = deadline.saturating_duration_since(Instant::now());
        requests::through_quorums(&connector, &address, left).await.map_err(Failure::Request)?;
        say(format!("{address} took writes with W=2 and answered reads with R=2"));
        requests::unauthenticated(&address, left).await.map_err(Failure::Request)?;
        say("it refused a caller without TLS and token");
        Ok(())
    }

    /// The address and the credentials in the user's Secret.
    async fn access(&self, cluster: &KVCluster) -> Result<(String, Connector), Failure> {
        let name = self.names.user_secret(USER);
        let secret = Secrets::of(&self.client, cluster).get(&name).await?;
        let file = |key: &str| {
            let text = secret.as_ref().and_then(|secret| secrets::text(secret, key));
            text.ok_or_else(|| Failure::Request(format!("there is no Secret {name} with {key}")))
        };
        let credentials = Credentials::new(file(CA)?, Some(file(TOKEN)?));
        let credentials = credentials.map_err(|error| Failure::Request(format!("Secret {name}: {error}")))?;
        Ok((format!("{}:{}", file(HOST)?, file(PORT)?), Connector::default().with_credentials(credentials)))
    }

    /// Waits until the cluster is Ready and Secured. Errors: at the deadline, what its status and its pods say.
    async fn ready(&self, deadline: Instant) -> Result<(), Failure> {
        let (began, mut reported) = (Instant::now(), String::new());
        loop {
            let cluster = call("read the KVCluster", self.clusters.get(&self.args.name)).await?;
            if is_ready(&cluster) && is_true(&cluster, SECURED) {
                return Ok(());
            }
            let now = conditions(cluster.status.as_ref());
            if now != reported && is_worth_saying(cluster.status.as_ref(), began.elapsed()) {
                say(format!("waiting: {now}"));
                reported.clone_from(&now);
            }
            if timeout_at(deadline, sleep(LOOK_AGAIN)).await.is_err() {
                return Err(Failure::NotReady(format!("{now}; pods: {}", self.describe_pods().await)));
            }
        }
    }

    async fn list_pods(&self) -> Result<Vec<Pod>, Error> {
        let ours = ListParams::default().labels(&format!("{LABEL_CLUSTER}={}", self.args.name));
        Ok(call("list the pods", self.pods.list(&ours)).await?.items)
    }

    async fn describe_pods(&self) -> String {
        match self.list_pods().await {
            Ok(pods) if pods.is_empty() => "none".to_owned(),
            Ok(pods) => pods.iter().map(describe_pod).collect::<Vec<_>>().join(", "),
            Err(error) => error.to_string(),
        }
    }

    /// Deletes the KVCluster and its volumes, and waits until they are gone.
    ///
    /// Order: the volumes are deleted while the KVCluster still shows whose they are. So the next
    /// selftest can finish the work if this one is killed here. Kubernetes removes the volumes when
    /// no pod uses them any more.
    async fn clear(&self) -> Result<(), Failure> {
        let deadline = Instant::now() + CLEAR_MAX;
        let name = &self.args.name;
        let found = call_opt("look for the KVCluster", self.clusters.get(name)).await?;
        if let Some(cluster) = &found {
            if !cluster.labels().contains_key(LABEL_SELFTEST) {
                return Err(Failure::Foreign(name.clone()));
            }
            self.claims_left(true).await?;
            call_opt("delete the KVCluster", self.clusters.delete(name, &by_uid(cluster.uid()))).await?;
        }
        while let Some(left) = self.what_is_left(found.is_some()).await? {
            timeout_at(deadline, sleep(LOOK_AGAIN)).await.map_err(|_| Failure::Left(left))?;
        }
        Ok(())
    }

    /// Names what still exists, if anything. `are_ours`: the volumes belong to a selftest.
    async fn what_is_left(&self, are_ours: bool) -> Result<Option<String>, Failure> {
        if call_opt("look for the KVCluster", self.clusters.get(&self.args.name)).await?.is_some() {
            return Ok(Some(format!("KVCluster {}", self.args.name)));
        }
        let pods = self.list_pods().await?;
        if !pods.is_empty() {
            return Ok(Some(pods.iter().map(describe_pod).collect::<Vec<_>>().join(", ")));
        }
        let left = self.claims_left(are_ours).await?;
        Ok((!left.is_empty()).then(|| left.join(", ")))
    }

    /// Deletes the volumes, and names those that still exist.
    ///
    /// Errors: a volume exists that is not ours and is not being deleted.
    async fn claims_left(&self, are_ours: bool) -> Result<Vec<String>, Failure> {
        let mut left = Vec::new();
        for ordinal in 0..NODES {
            let name = format!("data-{}", self.names.node(ordinal));
            let Some(claim) = call_opt("look for a volume", self.claims.get(&name)).await? else { continue };
            if claim.metadata.deletion_timestamp.is_none() {
                if !are_ours {
                    return Err(Failure::ForeignVolume(name));
                }
                call_opt(&format!("delete {name}"), self.claims.delete(&name, &by_uid(claim.uid()))).await?;
            }
            left.push(format!("PersistentVolumeClaim {name}"));
        }
        Ok(left)
    }
}

fn by_uid(uid: Option<String>) -> DeleteParams {
    DeleteParams { preconditions: Some(Preconditions { uid, resource_version: None }), ..DeleteParams::default() }
}

/// A small KVCluster. It uses the operator's default image unless the flags name one.
fn wanted(args: &Selftest) -> Result<KVCluster, Error> {
    let spec = json!({
        "replicas": NODES, "partitions": 64, "image": args.image,
        "storage": {"size": args.storage_size, "className": args.storage_class},
        "pods": args.pods, "security": {"mode": "Required"},
        "resources": {"requests": {"cpu": "10m", "memory": "32Mi"}, "limits": {"memory": "512Mi"}},
    });
    let spec = serde_json::from_value(spec).map_err(|error| Error::Unreadable {
        what: "the KVCluster of the selftest".to_owned(),
        why: error.to_string(),
    })?;
    let mut cluster = KVCluster::new(&args.name, spec);
    cluster.labels_mut().insert(LABEL_SELFTEST.to_owned(), "true".to_owned());
    Ok(cluster)
}

fn is_ready(cluster: &KVCluster) -> bool {
    let is_current = cluster.status.as_ref().map(|status| status.observed_generation) == cluster.metadata.generation;
    is_current && is_true(cluster, "Ready")
}

fn is_true(cluster: &KVCluster, kind: &str) -> bool {
    cluster.status.iter().flat_map(|status| &status.conditions).any(|of| of.type_ == kind && of.status == "True")
}

fn is_worth_saying(status: Option<&KVClusterStatus>, waited: Duration) -> bool {
    status.is_some_and(|status| !status.conditions.is_empty()) || waited >= FIRST_STATUS_MAX
}

/// The conditions that say why the cluster is not Ready.
fn conditions(status: Option<&KVClusterStatus>) -> String {
    let Some(status) = status.filter(|status| !status.conditions.is_empty()) else {
        return "the KVCluster has no status, because no operator watches this namespace or the operator cannot work"
            .to_owned();
    };
    let message = status.conditions.iter().filter(|of| of.type_ != "Ready" || of.status != "True");
    message
        .map(|of| format!("{}={} ({}: {})", of.type_, of.status, of.reason, of.message))
        .collect::<Vec<_>>()
        .join("; ")
}

fn describe_pod(pod: &Pod) -> String {
    let status = pod.status.as_ref();
    let phase = status.and_then(|status| status.phase.clone()).unwrap_or_else(|| "without a phase".to_owned());
    let containers = status.and_then(|status| status.container_statuses.as_ref());
    let waiting = containers.into_iter().flatten().filter_map(|container| container.state.as_ref()?.waiting.as_ref());
    let why: Vec<String> = waiting.filter_map(|waiting| waiting.reason.clone()).collect();
    let why = if why.is_empty() { String::new() } else { format!(" ({})", why.join(", ")) };
    format!("{} {phase}{why}", pod.name_any())
}
