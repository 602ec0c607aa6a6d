//! A cluster of real processes on loopback for tests, which can start, kill, restart and stop
//! nodes.
//! Every wait has a deadline and says what it waited for. No process outlives the `Cluster`,
//! whatever the test does.
//! Not here: the processes that `driftkv up` supervises.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use driftkv_proto::client::{Client, Connector, GetOptions};
use driftkv_proto::v1::{BootstrapRequest, DigestRequest, Mode, ReadMode, StatusReply, StatusRequest};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::binaries;

mod fixtures;
pub mod keyring;
mod members;
mod process;

pub use fixtures::unpack;
pub use process::NodeProcess;

pub use crate::ports::free_address;

/// The deadline of every wait.
pub const SOON: Duration = Duration::from_secs(30);
const LOOK_AGAIN: Duration = Duration::from_millis(20);
const REDIS_DATABASE: &str = "--redis-database";

/// What the nodes are started with.
#[derive(Clone, Debug)]
pub struct Shape {
    /// Number of nodes.
    pub nodes: usize,
    /// Number of partitions (Q).
    pub partitions: u32,
    /// Number of replicas of each key (N).
    pub replicas: u32,
    /// Who orders the writes.
    pub mode: Mode,
    /// Flags besides names, ports and directories.
    pub flags: Vec<String>,
    /// Variables of the nodes' environment.
    pub variables: Vec<(String, String)>,
    /// The hard limit on open files of each node. With `None` it is the limit of the test.
    pub files_max: Option<u64>,
    /// The program that the nodes run. With `None` it is the `driftkv-node` of this build.
    pub program: Option<PathBuf>,
    /// Has a folder with keys for each node, under its name. With `None` the nodes are open.
    pub folders: Option<PathBuf>,
    /// How the cluster calls its nodes.
    pub connector: Connector,
}

impl Shape {
    /// `nodes` nodes with N=3, R=W=2 and sloppy quorums, which accept faults.
    pub fn of(nodes: usize) -> Shape {
        let flags = vec!["--allow-faults".to_owned()];
        let (partitions, replicas, mode) = (64, 3, Mode::Leaderless);
        Shape {
            nodes,
            partitions,
            replicas,
            mode,
            flags,
            variables: Vec::new(),
            files_max: None,
            program: None,
            folders: None,
            connector: Connector::default(),
        }
    }

    /// `nodes` nodes that all own every key, one of which leads.
    pub fn led(nodes: usize) -> Shape {
        let shape = Shape { mode: Mode::Leader, ..Shape::of(nodes).replicated(nodes as u32) };
        shape.with("--mode", "leader")
    }

    /// The same shape with another N.
    pub fn replicated(self, replicas: u32) -> Shape {
        Shape { replicas, ..self }.with("--replication-factor", &replicas.to_string())
    }

    /// The same shape with one more flag and its value.
    pub fn with(mut self, flag: &str, value: &str) -> Shape {
        self.flags.extend([flag.to_owned(), value.to_owned()]);
        self
    }

    /// The same shape with these databases of the Redis API, each as `--redis-database` takes it.
    pub fn with_redis(self, databases: &[&str]) -> Shape {
        databases.iter().fold(self, |shape, database| shape.with(REDIS_DATABASE, database))
    }

    /// The same shape with one more variable in the environment.
    pub fn with_variable(mut self, name: &str, value: &str) -> Shape {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }
}

/// A cluster of processes. Dropping it kills the nodes and deletes their directories.
pub struct Cluster {
    /// In order of their names, `n0` first.
    pub nodes: Vec<NodeProcess>,
    /// Chosen at random.
    pub cluster_id: Bytes,
    shape: Shape,
    home: TempDir,
}

impl Cluster {
    /// Starts all nodes and makes them a cluster. Panics with the nodes' logs if that takes too
    /// long.
    pub async fn start(shape: Shape) -> Cluster {
        let cluster = Cluster::launch(shape);
        cluster.form().await;
        cluster
    }

    /// Starts all nodes without making them a cluster.
    pub fn launch(shape: Shape) -> Cluster {
        let mut cluster = Cluster::prepare(shape);
        cluster.nodes.iter_mut().for_each(NodeProcess::start);
        cluster
    }

    /// Gives all nodes their ports and directories without starting them.
    pub fn prepare(shape: Shape) -> Cluster {
        Cluster::prepare_in(TempDir::new().expect("a temporary directory"), shape)
    }

    /// The same in `home`, which may have a directory for each node already.
    pub fn prepare_in(home: TempDir, shape: Shape) -> Cluster {
        let nodes = (0..shape.nodes).map(|i| NodeProcess::new(home.path(), i, &shape)).collect();
        let cluster_id = Bytes::copy_from_slice(&rand::random::<u128>().to_be_bytes());
        Cluster { nodes, cluster_id, shape, home }
    }

    /// Makes the nodes a cluster and waits until all serve.
    pub async fn form(&self) {
        self.bootstrap().await;
        self.all_serve().await;
    }

    /// The request that makes these nodes a cluster.
    pub async fn bootstrap_request(&self) -> BootstrapRequest {
        let mut members = Vec::new();
        for node in &self.nodes {
            members.push(node.member().await);
        }
        BootstrapRequest {
            cluster_id: self.cluster_id.clone(),
            partitions: self.shape.partitions,
            replication_factor: self.shape.replicas,
            members,
            mode: self.shape.mode.into(),
        }
    }

    async fn bootstrap(&self) {
        let request = self.bootstrap_request().await;
        for node in &self.nodes {
            node.operator().bootstrap(request.clone()).await.expect("the node adopts its layout");
        }
    }

    /// Waits until every running node serves.
    pub async fn all_serve(&self) {
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            eventually(&format!("{} serves", node.name), async || {
                node.status().await.filter(|status| status.state == "serving")
            })
            .await;
        }
    }

    /// Waits until every running node reaches every other one.
    pub async fn all_reach_each_other(&self) {
        let running = self.nodes.iter().filter(|node| node.is_running()).count();
        for node in self.nodes.iter().filter(|node| node.is_running()) {
            eventually(&format!("{} reaches all others", node.name), async || {
                let status = node.status().await?;
                (status.peers.iter().filter(|peer| peer.is_reachable).count() == running - 1).then_some(())
            })
            .await;
        }
    }

    /// How to read what was acknowledged. The nodes of a cluster with a leader answer other reads from their
    /// own disks, which may be older.
    pub fn newest(&self) -> GetOptions {
        let mode = if self.shape.mode == Mode::Leaderless { ReadMode::Eventual } else { ReadMode::Linearizable };
        GetOptions { mode, ..GetOptions::default() }
    }

    /// The process ids of the nodes. Panics if one does not run.
    pub fn pids(&self) -> Vec<u32> {
        self.nodes.iter().map(NodeProcess::pid).collect()
    }

    /// A client that asks node `first` first and may turn to all others.
    pub fn client(&self, first: usize) -> Client {
        let endpoints = (0..self.nodes.len()).map(|i| self.nodes[(first + i) % self.nodes.len()].client.to_string());
        self.shape.connector.client(endpoints).expect("addresses")
    }

    /// A client that knows one node only.
    pub fn client_of(&self, node: usize) -> Client {
        self.shape.connector.client([self.nodes[node].client.to_string()]).expect("an address")
    }

    /// The `host:port` of a node's Redis API. It listens there while it serves, if it has a database.
    pub fn redis_address(&self, node: usize) -> String {
        self.nodes[node].redis.to_string()
    }

    /// Waits until no node holds a hint for another.
    pub async fn hints_drained(&self) {
        for node in &self.nodes {
            eventually(&format!("{} has handed over its hints", node.name), async || {
                node.status().await.filter(|status| status.hints.is_empty())
            })
            .await;
        }
    }

    /// Waits until the owners of every partition have the same digest. Returns how many copies of
    /// keys they hold together.
    pub async fn replicas_identical(&self) -> u64 {
        let mut keys = 0;
        for partition in 0..self.shape.partitions {
            keys += eventually(&format!("the owners of partition {partition} agree"), async || {
                self.digests_agree(partition).await
            })
            .await;
        }
        keys
    }

    async fn digests_agree(&self, partition: u32) -> Option<u64> {
        let mut seen = Vec::new();
        for node in &self.nodes {
            if let Ok(reply) = node.operator().digest(DigestRequest { partition }).await {
                let reply = reply.into_inner();
                seen.push((reply.is_built, reply.root, reply.keys));
            }
        }
        let is_agreed =
            seen.len() == self.shape.replicas as usize && seen.iter().all(|digest| digest.0 && *digest == seen[0]);
        is_agreed.then(|| seen.iter().map(|digest| digest.2).sum())
    }
}

/// Makes two tests of each of these functions, which take the shape of a cluster with so many nodes: one for
/// a leaderless cluster, and one for a cluster with a leader.
#[macro_export]
macro_rules! in_both_modes {
    ($($name:ident($nodes:expr)),+ $(,)?) => {
        mod leaderless {
            $(#[tokio::test] async fn $name() { super::$name($crate::cluster::Shape::of($nodes)).await })+
        }
        mod led {
            $(#[tokio::test] async fn $name() { super::$name($crate::cluster::Shape::led($nodes)).await })+
        }
    };
}

/// Calls `look` until it returns something. If that takes longer than `SOON`, the test fails with
/// `what`.
pub async fn eventually<T>(what: &str, look: impl AsyncFnMut() -> Option<T>) -> T {
    within(SOON, what, look).await
}

/// The same as [`eventually`], for what takes longer.
pub async fn within<T>(limit: Duration, what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + limit;
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(Instant::now() < deadline, "waited {} s in vain until {what}", limit.as_secs());
        sleep(LOOK_AGAIN).await;
    }
}

/// The path of the `driftkv-node` that this build made.
pub fn node_binary() -> PathBuf {
    binaries::program("driftkv-node")
}

impl NodeProcess {
    /// The node's status, or `None` while it gives no answer.
    pub async fn status(&self) -> Option<StatusReply> {
        let mut client = self.operator();
        let answer = tokio::time::timeout(Duration::from_secs(2), client.status(StatusRequest {})).await;
        answer.ok()?.ok().map(tonic::Response::into_inner)
    }
}
