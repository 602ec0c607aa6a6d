//! `kubectl driftkv status`: one look at a cluster through the API server and, where they can be
//! reached, its nodes.
//! Invariant: gaps in the picture are reported. The KVCluster is shown even if nobody else answers.
//! Not here: the text (`status/show.rs`), the questions to the nodes (`driftkv_commands::status`).

use driftkv_client::Connector;
use driftkv_commands::args::Output;
use driftkv_commands::error::Failure;
use driftkv_commands::status::{Seen, Silent, watch};
use driftkv_commands::style::{self, Paint};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::args::{StatusArgs, Which};
use super::cluster::{self, Cluster};
use super::credentials::{self, Port};
use super::forward::Forwards;
use super::operator::Operator;
use super::site::Site;

pub mod chaos;
mod show;

/// Runs the command.
pub async fn run(which: &Which, args: &StatusArgs) -> Result<(), Failure> {
    let site = Site::open(which).await?;
    let Some(interval) = args.watch else {
        let look = Look::take(&site, which).await?;
        return style::print(match args.output {
            Output::Text => look.text(Paint::stdout(), style::columns()),
            output => style::for_programs(output, &look.json())?,
        });
    };
    // Order: look once before `watch`. A wrong name or missing permissions end the command. Later
    // failures do not.
    Look::take(&site, which).await?;
    watch::watch(interval, async || {
        let look = Look::take(&site, which).await;
        let paint = Paint::stdout();
        let time = paint.dim(&watch::time_of_day());
        match (args.output, look) {
            (Output::Text, Ok(look)) => Ok(format!("{time}\n{}\n", look.text(paint, style::columns()))),
            (Output::Text, Err(failure)) => Ok(format!("{time}\n{}\n\n", paint.red(&failure.message))),
            (output, Ok(look)) => style::one_for_programs(output, &look.json()),
            (output, Err(failure)) => style::one_for_programs(output, &json!({ "error": failure.message })),
        }
    })
    .await
}

/// All that was found out at one moment.
pub struct Look {
    namespace: String,
    now: Timestamp,
    /// The KVCluster of this look.
    pub cluster: Cluster,
    /// Its pods.
    pub pods: Vec<Pod>,
    /// Whether an operator keeps the status up to date.
    operator: Operator,
    /// The answers of the nodes. Nodes whose pods do not run are missing.
    seen: Seen,
    /// What could not be found out.
    pub gaps: Vec<String>,
}

impl Look {
    /// Takes a look.
    ///
    /// Errors: the KVCluster cannot be read.
    pub async fn take(site: &Site, which: &Which) -> Result<Look, Failure> {
        let cluster = Cluster::find(site, which.cluster.as_deref()).await?;
        let mut gaps = Vec::new();
        let pods = cluster.pods(site).await.unwrap_or_else(|failure| {
            gaps.push(failure.message);
            Vec::new()
        });
        let (seen, operator) =
            tokio::join!(ask(site, which, &cluster, &pods, &mut gaps), Operator::look(site, Timestamp::now()));
        let (namespace, now) = (site.namespace.clone(), Timestamp::now());
        Ok(Look { namespace, now, cluster, pods, operator, seen, gaps })
    }

    /// All of it, for programs.
    pub fn json(&self) -> Value {
        let pod = |pod: &Pod| {
            json!({
                "name": pod.name_any(), "state": cluster::state(pod), "ready": cluster::is_ready(pod),
                "restarts": cluster::restarts(pod), "machine": pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref()),
            })
        };
        json!({
            "name": self.cluster.name, "namespace": self.namespace, "spec": self.cluster.object.get("spec"),
            "status": self.cluster.object.get("status"), "pods": self.pods.iter().map(pod).collect::<Vec<_>>(),
            "operator": self.operator.json(), "live": self.seen.json(), "notLearned": self.gaps,
        })
    }
}

/// Asks the nodes whose pods run.
async fn ask(site: &Site, which: &Which, cluster: &Cluster, pods: &[Pod], gaps: &mut Vec<String>) -> Seen {
    let running: Vec<Pod> = pods.iter().filter(|pod| cluster::is_running(pod)).cloned().collect();
    let nothing = Seen { answers: Vec::new(), silent: Silent::new(), layout: None, divergence: None };
    if running.is_empty() {
        return nothing;
    }
    let connector = match credentials::connector(site, cluster, Port::Admin, which.as_user.as_deref()).await {
        Ok(connector) => connector,
        Err(failure) => {
            gaps.push(failure.message);
            // Secured nodes would only refuse, and that would hide what the operator saw of them.
            if cluster.has_keys() {
                return nothing;
            }
            Connector::default()
        }
    };
    let forwards = match Forwards::open(site, &running, connector).await {
        Ok(forwards) => forwards,
        Err(failure) => {
            gaps.push(failure.message);
            return nothing;
        }
    };
    let seen = Seen::look_at(&forwards.endpoints().admin).await;
    gaps.extend(forwards.troubles());
    seen
}
