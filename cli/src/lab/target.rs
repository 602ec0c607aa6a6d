//! The clusters that the laboratory can test: local processes of `driftkv up`, and any other
//! cluster by its admin ports.
//! Faults reach nodes only through their own fault port. It limits them in time, refuses them where
//! they are not allowed, and works in the same way for processes that somebody else supervises.

use std::path::Path;
use std::time::Duration;

use driftkv_admin::{self as admin, AdminEndpoint};
use driftkv_client::Connector;
use driftkv_load::client::Quorums;
use driftkv_load::faults::{Evidence, State};
use driftkv_load::target::{Answers, Target, TargetNode};
use driftkv_proto::v1;
use tonic::{Code, Response, Status};

use crate::chaos;
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::up::plan::Plan;

/// A running cluster.
#[derive(Debug)]
pub struct KnownCluster {
    connector: Connector,
    nodes: Vec<TargetNode>,
    quorums: Quorums,
}

impl KnownCluster {
    /// The cluster at `endpoints`. If `all` nodes are needed, the nodes that were not named are
    /// looked up too.
    pub async fn find(endpoints: &Endpoints, all: bool) -> Self {
        let admin = if all { endpoints.all_nodes().await } else { endpoints.admin.clone() };
        // Client and admin ports were named in the same order, or not at all.
        let is_paired = endpoints.client.len() == endpoints.admin.len();
        let client = |node: &AdminEndpoint| {
            let place = endpoints.admin.iter().position(|known| known.address == node.address).filter(|_| is_paired);
            place.and_then(|place| endpoints.client.get(place).cloned())
        };
        let nodes = admin.iter().map(|node| TargetNode {
            name: node.name.clone(),
            client: client(node),
            admin: node.address.clone(),
        });
        let quorums = endpoints.file.as_ref().map(|file| Quorums {
            n: file.replication_factor,
            r: file.read_quorum,
            w: file.write_quorum,
        });
        Self { connector: endpoints.connector.clone(), nodes: nodes.collect(), quorums: quorums.unwrap_or_default() }
    }

    /// A cluster whose nodes were found elsewhere.
    #[cfg(feature = "kubectl")]
    pub fn new(connector: Connector, nodes: Vec<TargetNode>, quorums: Quorums) -> Self {
        Self { connector, nodes, quorums }
    }

    /// A cluster of processes on this machine.
    pub fn from_plan(plan: &Plan) -> Self {
        let nodes = plan.nodes.iter().map(|node| TargetNode {
            name: node.name.clone(),
            client: Some(node.client()),
            admin: node.admin(),
        });
        let [n, r, w] = plan.spec.quorums();
        let quorums = Quorums { n, r, w };
        Self { connector: plan.connector.clone(), nodes: nodes.collect(), quorums }
    }

    pub(super) fn admin(&self) -> Vec<AdminEndpoint> {
        let admin = |node: &TargetNode| AdminEndpoint::new(&self.connector, &node.name, &node.admin);
        self.nodes.iter().map(admin).collect()
    }
}

impl Target for KnownCluster {
    type Error = Failure;

    fn connector(&self) -> Connector {
        self.connector.clone()
    }

    fn nodes(&self) -> &[TargetNode] {
        &self.nodes
    }

    fn quorums(&self) -> Quorums {
        self.quorums
    }

    async fn apply(&self, experiment: &str) -> Result<String, Failure> {
        let parsed = chaos::parse(experiment, Path::new("experiment"))?;
        let (_, verdict) = chaos::apply(&self.admin(), experiment, &parsed).await;
        if let Err(Failure { exit: Exit::Unavailable, .. }) = &verdict {
            // The nodes that answered have taken the experiment.
            self.clear(&parsed.id).await;
        }
        verdict.map(|()| parsed.id)
    }

    async fn clear(&self, id: &str) -> Vec<Evidence> {
        let request = v1::ClearFaultsRequest { id: id.to_owned() };
        let question = move |mut client: admin::AdminClient| {
            let request = request.clone();
            async move {
                match client.clear_faults(request).await {
                    // A restarted node has no experiment to end.
                    Err(status) if status.code() == Code::NotFound => Ok(Response::new(v1::FaultStatus::default())),
                    answer => answer,
                }
            }
        };
        let answers = admin::ask_all(&self.admin(), question).await;
        let evidence = |(node, answer): admin::Answer<v1::FaultStatus>| match answer {
            Ok(status) => Evidence::from_status(&node.name, id, &status),
            Err(error) => Evidence::without_counters(&node.name, State::Unknown(Failure::from(error).message)),
        };
        answers.into_iter().map(evidence).collect()
    }

    async fn statuses(&self) -> Answers<v1::StatusReply> {
        told(admin::statuses(&self.admin()).await)
    }

    async fn glance(&self, patience: Duration) -> Answers<v1::StatusReply> {
        let question = move |mut client: admin::AdminClient| async move {
            let silent = |_| Err(Status::deadline_exceeded(format!("no answer in {} ms", patience.as_millis())));
            tokio::time::timeout(patience, client.status(v1::StatusRequest {})).await.unwrap_or_else(silent)
        };
        told(admin::ask_all(&self.admin(), question).await)
    }

    async fn lead(&self, node: &str) -> Result<(), Failure> {
        let layout = admin::layout(&self.admin()).await?;
        crate::layout::lead(&self.admin(), &layout, node).await.map(|_| ())
    }

    async fn digests(&self) -> Answers<v1::DigestsReply> {
        let question = |mut client: admin::AdminClient| async move { client.digests(v1::DigestsRequest {}).await };
        told(admin::ask_all(&self.admin(), question).await)
    }

    async fn peek(&self, bucket: &str, keys: &[String]) -> Answers<v1::PeekReply> {
        let keys = keys.iter().map(|key| key.clone().into()).collect();
        let request = v1::PeekRequest { bucket: bucket.to_owned(), keys };
        let question = move |mut client: admin::AdminClient| {
            let request = request.clone();
            async move { client.peek(request).await }
        };
        told(admin::ask_all(&self.admin(), question).await)
    }
}

fn told<T>(answers: Vec<admin::Answer<T>>) -> Answers<T> {
    answers
        .into_iter()
        .map(|(node, answer)| (node.name, answer.map_err(|error| Failure::from(error).message)))
        .collect()
}
