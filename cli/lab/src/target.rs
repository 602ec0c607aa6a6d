//! The clusters that the laboratory can test: local processes of `driftkv up`, and any other
//! cluster by its admin ports.
//! Faults reach nodes only through their own fault port. It limits them in time, refuses them where
//! they are not allowed, and works in the same way for processes that somebody else supervises.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use driftkv_admin::view::View;
use driftkv_admin::{self as admin, AdminEndpoint};
use driftkv_client::Connector;
use driftkv_commands::chaos;
use driftkv_commands::endpoints::Endpoints;
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::program;
use driftkv_commands::style::{self, one_line};
use driftkv_commands::up::plan::Plan;
use driftkv_load::client::Quorums;
use driftkv_load::faults::{Evidence, State};
use driftkv_load::target::{Answers, Target, TargetNode};
use driftkv_proto::v1;
use tonic::{Code, Response, Status};

/// A running cluster.
#[derive(Debug)]
pub struct KnownCluster {
    connector: Connector,
    nodes: Vec<TargetNode>,
    quorums: Quorums,
    /// The ids and lengths in milliseconds of our experiments that some node may still run.
    open: Mutex<BTreeMap<String, u64>>,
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
        Self::new(endpoints.connector.clone(), nodes.collect(), quorums.unwrap_or_default())
    }

    /// A cluster whose nodes were found elsewhere.
    pub fn new(connector: Connector, nodes: Vec<TargetNode>, quorums: Quorums) -> Self {
        Self { connector, nodes, quorums, open: Mutex::default() }
    }

    /// A cluster of processes on this machine.
    pub fn from_plan(plan: &Plan) -> Self {
        let nodes = plan.nodes.iter().map(|node| TargetNode {
            name: node.name.clone(),
            client: Some(node.client()),
            admin: node.admin(),
        });
        let [n, r, w] = plan.spec.quorums();
        Self::new(plan.connector.clone(), nodes.collect(), Quorums { n, r, w })
    }

    /// Names the experiments that are active before we have begun any, such as those of a run that was killed.
    pub async fn warn_of_active(&self) {
        let statuses = admin::faults(&self.admin()).await.into_iter().filter_map(|(_, answer)| answer.ok());
        let active = statuses.flat_map(|status| status.experiments).filter(|one| one.state == "active");
        for (id, left_ms) in active.map(|one| (one_line(&one.id), one.remaining_ms)).collect::<BTreeMap<_, _>>() {
            let ends = chaos::how_it_ends(&id, left_ms, |words| self.command(words));
            style::note(&format!("warning: experiment {id} is active already, and affects the results. {ends}"));
        }
    }

    /// Names our experiments that not every node is known to have ended. `command` makes a command line for
    /// this cluster.
    pub fn report_left(&self, command: impl Fn(&str) -> String) {
        for (id, for_ms) in self.open().iter() {
            style::note(&format!("experiment {id} may go on. {}", chaos::how_it_ends(id, *for_ms, &command)));
        }
    }

    /// The command line for these nodes. One experiment file may name several clusters.
    pub fn command(&self, words: &str) -> String {
        let addresses: Vec<&str> = self.nodes.iter().map(|node| node.admin.as_str()).collect();
        format!("driftkv {words} --admin {}{}", style::shell(addresses.join(",")), program::credentials_flag())
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn admin(&self) -> Vec<AdminEndpoint> {
        let admin = |node: &TargetNode| AdminEndpoint::new(&self.connector, &node.name, &node.admin);
        self.nodes.iter().map(admin).collect()
    }
}

/// The client addresses for a load. Those that `up` has listed come without the nodes that are known to leave or to
/// have left, because these would refuse their share.
pub async fn staying(endpoints: &Endpoints) -> Result<Vec<String>, Failure> {
    let mut clients = endpoints.clients()?.to_vec();
    let Some(file) = &endpoints.file else { return Ok(clients) };
    let Ok(view) = View::look(&endpoints.admin).await else { return Ok(clients) };
    let former = view.layout.former.iter().map(|former| former.incarnation);
    for (_, status) in view.layout.leaving.iter().copied().chain(former).filter_map(|it| view.node(it)) {
        clients.retain(|client| !file.nodes.iter().any(|node| node.name == status.name && node.client == *client));
    }
    Ok(clients)
}

/// Names and client addresses of the nodes.
pub fn client_addresses(target: &impl Target) -> Vec<(String, String)> {
    target.nodes().iter().filter_map(|node| Some((node.name.clone(), node.client.clone()?))).collect()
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
        self.open().insert(parsed.id.clone(), parsed.for_ms);
        let (_, verdict) = chaos::apply(&self.admin(), experiment, &parsed).await;
        let Err(failure) = verdict else { return Ok(parsed.id) };
        if failure.exit == Exit::Unavailable {
            // The nodes that answered have taken the experiment.
            self.clear(&parsed.id).await;
            return Err(failure.hint(chaos::who_is_up()));
        }
        // A refused experiment has been cleared, and the failure says where that is not certain.
        self.open().remove(&parsed.id);
        Err(failure)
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
        if answers.iter().all(|(_, answer)| answer.is_ok()) {
            self.open().remove(id);
        }
        let evidence = |(node, answer): admin::Answer<v1::FaultStatus>| match answer {
            Ok(status) => Evidence::from_status(&node.name, id, &status),
            Err(error) => Evidence::without_counters(&node.name, State::Unknown(Failure::from(error).message)),
        };
        answers.into_iter().map(evidence).collect()
    }

    async fn statuses(&self) -> Answers<v1::StatusReply> {
        by_node(admin::statuses(&self.admin()).await)
    }

    async fn statuses_within(&self, time_limit: Duration) -> Answers<v1::StatusReply> {
        let question = move |mut client: admin::AdminClient| async move {
            let silent = |_| Err(Status::deadline_exceeded(format!("no answer in {} ms", time_limit.as_millis())));
            tokio::time::timeout(time_limit, client.status(v1::StatusRequest {})).await.unwrap_or_else(silent)
        };
        by_node(admin::ask_all(&self.admin(), question).await)
    }

    async fn lead(&self, node: &str) -> Result<(), Failure> {
        let layout = admin::layout(&self.admin()).await?;
        driftkv_commands::layout::lead(&self.admin(), &layout, node).await.map(|_| ())
    }

    async fn digests(&self) -> Answers<v1::DigestsReply> {
        let question = |mut client: admin::AdminClient| async move { client.digests(v1::DigestsRequest {}).await };
        by_node(admin::ask_all(&self.admin(), question).await)
    }

    async fn peek(&self, bucket: &str, keys: &[String]) -> Answers<v1::PeekReply> {
        let keys = keys.iter().map(|key| key.clone().into()).collect();
        let request = v1::PeekRequest { bucket: bucket.to_owned(), keys };
        let question = move |mut client: admin::AdminClient| {
            let request = request.clone();
            async move { client.peek(request).await }
        };
        by_node(admin::ask_all(&self.admin(), question).await)
    }
}

fn by_node<T>(answers: Vec<admin::Answer<T>>) -> Answers<T> {
    answers
        .into_iter()
        .map(|(node, answer)| (node.name, answer.map_err(|error| Failure::from(error).message)))
        .collect()
}
