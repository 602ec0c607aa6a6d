//! The stores that speak RESP in the race. Each has three servers on this machine.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape, free_address, within};
use driftkv_harness::page::Page;
use driftkv_load::resp::Connection;

use super::benchmark::Command;
use crate::race::plan::{messages_of, warm_cache};
use crate::race::processes::Processes;

const SETTLE_MAX: Duration = Duration::from_secs(120);

/// What Valkey does before it counts a write as done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The primary and one replica have synced it, which is what driftkv promises.
    TwoDisks,
    /// The primary has it in memory.
    Defaults,
}

/// A running store. Dropping it kills its processes.
pub struct Server {
    /// How it is set up, for people who compare.
    pub settings: String,
    /// Where clients connect.
    pub addresses: Vec<SocketAddr>,
    /// Whether a client must follow its writes with `WAITAOF`.
    pub needs_waitaof: bool,
    nodes: Nodes,
}

enum Nodes {
    Driftkv(Box<Cluster>),
    Valkey(Processes, [SocketAddr; 3]),
}

/// The folder of Valkey's programs. The first call installs them.
pub fn programs() -> Result<PathBuf, String> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../valkey");
    let ended = process::Command::new(&script).stderr(Stdio::inherit()).output();
    let ended = ended.map_err(|error| format!("{}: {error}", script.display()))?;
    let folder = ended.status.success().then(|| String::from_utf8_lossy(&ended.stdout).trim().into());
    folder.ok_or_else(|| "tests/valkey could not install Valkey".to_owned())
}

impl Server {
    /// Starts a cluster with the default quorums.
    pub async fn driftkv(shape: Shape) -> Self {
        // Only with ManyKeys do the writes of a pipeline overlap.
        let databases = ["0,bucket=values,allow=ManyKeys", "1,bucket=counters,allow=Counters+ManyKeys"];
        let cluster = Cluster::start(shape.with_redis(&databases)).await;
        cluster.all_reach_each_other().await;
        let addresses: Vec<SocketAddr> =
            (0..cluster.nodes.len()).map(|node| cluster.redis_address(node).parse().expect("an address")).collect();
        for address in &addresses {
            within(SETTLE_MAX, "the Redis API listens", async || Connection::open(address).await.ok()).await;
        }
        let (version, nodes) = (env!("CARGO_PKG_VERSION"), addresses.len());
        let settings = format!("driftkv {version}: {nodes} nodes, N=3, R=W=2, with ManyKeys; INCR also with Counters");
        Self { settings, addresses, needs_waitaof: false, nodes: Nodes::Driftkv(Box::new(cluster)) }
    }

    /// Starts a primary with two replicas.
    pub async fn valkey(programs: &Path, durability: Durability) -> Result<Self, String> {
        let (mut processes, servers) = (Processes::new()?, [(); 3].map(|()| free_address()));
        let (primary, needs_waitaof) = (servers[0], durability == Durability::TwoDisks);
        for address in servers {
            let folder = processes.home().join(address.port().to_string());
            std::fs::create_dir(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
            let mut command = process::Command::new(programs.join("valkey-server"));
            command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string(), "--dir"]).arg(folder);
            if address != primary {
                command.args(["--replicaof", "127.0.0.1", &primary.port().to_string()]);
            }
            if needs_waitaof {
                // Snapshots would only cost Valkey time, because its log has everything.
                command.args(["--appendonly", "yes", "--appendfsync", "always", "--save", ""]);
            }
            processes.start(command)?;
        }
        let is_whole = |info: &String| info.matches("state=online").count() == 2;
        let info = processes.ready(async || info(primary, "all").await.ok().filter(is_whole)).await?;
        let how = match durability {
            Durability::TwoDisks => "appendfsync always, WAITAOF 1 1 0 after each write or pipeline",
            Durability::Defaults => "default settings, so a write waits for no disk and no replica",
        };
        let settings = format!("Valkey {}: two replicas, {how}", after(&info, "valkey_version:").unwrap_or("?"));
        Ok(Self { settings, addresses: vec![primary], needs_waitaof, nodes: Nodes::Valkey(processes, servers) })
    }

    /// Valkey reads no files.
    pub fn warm_cache(&self) {
        if let Nodes::Driftkv(cluster) = &self.nodes {
            warm_cache(cluster.nodes.iter().map(|node| node.data.as_path()));
        }
    }

    pub fn pids(&self) -> Vec<u32> {
        match &self.nodes {
            Nodes::Driftkv(cluster) => cluster.pids(),
            Nodes::Valkey(processes, _) => processes.pids(),
        }
    }

    /// A count that grows by one with each such command that the store serves.
    pub async fn count(&self, command: Command) -> Result<f64, String> {
        let Nodes::Driftkv(cluster) = &self.nodes else {
            let stats = info(self.addresses[0], "commandstats").await?;
            let calls = after(&stats, &format!("cmdstat_{}:calls=", command.name().to_lowercase()));
            return Ok(calls.and_then(|calls| calls.parse().ok()).unwrap_or_default());
        };
        let labels = [if command == Command::Get { "redis_read" } else { "redis_write" }, "result=\"ok\""];
        let mut sum = 0.0;
        for node in 0..cluster.nodes.len() {
            sum += Page::fetch(cluster, node).await.samples("driftkv_operations_total", &labels).iter().sum::<f64>();
        }
        Ok(sum)
    }

    /// How many messages its nodes have sent to each other. Valkey does not count them.
    pub async fn messages(&self) -> f64 {
        if let Nodes::Driftkv(cluster) = &self.nodes { messages_of(cluster).await } else { 0.0 }
    }

    /// Waits until no server of Valkey rewrites its files, because that would slow down the next turn.
    pub async fn settle(&self) {
        let Nodes::Valkey(_, servers) = &self.nodes else { return };
        let is_calm = |info: &String| !info.contains("_in_progress:1") && !info.contains("_scheduled:1");
        for server in servers {
            let look = async || info(*server, "persistence").await.ok().filter(is_calm);
            within(SETTLE_MAX, "Valkey has rewritten its files", look).await;
        }
    }
}

async fn info(address: SocketAddr, section: &str) -> Result<String, String> {
    let reply = async { Connection::open(address).await?.call(&["INFO", section]).await }.await;
    let reply = reply.map_err(|error| format!("Valkey at {address}: {error}"))?;
    reply.text().map(str::to_owned).ok_or_else(|| format!("Valkey at {address} answered INFO with {reply:?}"))
}

/// The value that follows `name` in a reply to `INFO`.
fn after<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.split_once(name)?.1.split([',', '\r']).next()
}
