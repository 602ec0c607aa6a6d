//! What `up` will run: a name, a zone, ports, a data directory and a command line for each
//! node of a manifest.
//! Invariant: equal manifests, directories and base ports give equal plans. Everything but
//! the checks, `has_secured_node`, `make_dirs`, `note_settled` and the suggested commands is pure.
//! Not here: the rules of a manifest (`driftkv_operator::manifest`).

mod arguments;
mod redis;
mod single;

use std::ffi::OsString;
use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use driftkv_admin::AdminEndpoint;
use driftkv_admin::settle::{Candidate, Fixed};
use driftkv_client::Connector;
use driftkv_operator::manifest::Manifest;
use driftkv_operator::spec::KVClusterSpec;
use driftkv_proto::v1::{Member, Mode};
use tokio::net::TcpSocket;

use super::{data_dir, manifest_file};
use crate::cluster_file::{ADMIN, ClusterFile, NodeEntry, node_data};
use crate::endpoints::DATA_DEFAULT;
use crate::error::Failure;
use crate::leader;
use crate::lock;
use crate::style::{self, Paint, count, shell};
use arguments::arguments;

const HOST: Ipv4Addr = Ipv4Addr::LOCALHOST;
/// The distance between the first ports of two nodes. It leaves room for more ports than a node
/// has.
const PORTS_STRIDE: u32 = 10;
/// How far a node's port for Redis clients is from its first one. The port before it is that of the dashboard.
pub const REDIS_DISTANCE: u16 = 5;
/// Below the ports that systems lend to outgoing connections.
const FREE_PORTS: std::ops::Range<u16> = 20_000..32_000;
const PORT_USES: [&str; 4] = ["client", "peer", "admin", "metrics"];
/// The file that has a node put the content of its data directory aside at its next start.
pub const START_ANEW: &str = "start-anew";

/// A cluster of local processes.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The cluster's name, from the manifest.
    pub name: String,
    /// The cluster's spec, from the manifest.
    pub spec: KVClusterSpec,
    /// The nodes, in order. Those beyond `spec.replicas` run only until they have left.
    pub nodes: Vec<NodePlan>,
    /// How the nodes are reached.
    pub connector: Connector,
    data: PathBuf,
    base_port: u16,
}

/// One process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodePlan {
    /// The node's name, such as `demo-0`.
    pub name: String,
    /// The node's zone; may be empty.
    pub zone: String,
    /// Whether the manifest has named another zone, which the layout may not have yet.
    pub is_zone_new: bool,
    /// Where the node keeps its data.
    pub data: PathBuf,
    /// The file that gets the node's output.
    pub log: PathBuf,
    /// The ports for clients, peers, admin and metrics, in this order.
    pub ports: [u16; 4],
    /// The port for Redis clients, if the manifest has databases.
    pub redis_port: Option<u16>,
    /// The arguments of the program.
    pub arguments: Vec<OsString>,
    /// How the node is reached.
    pub connector: Connector,
}

/// The manifest of five nodes that `driftkv up` runs without a file, and the demo too.
pub fn example() -> Result<Manifest, Failure> {
    manifest(include_str!("../../../../examples/local.yaml"), "examples/local.yaml")
}

/// The manifest in `text`; `file` is its name in errors.
pub fn manifest(text: &str, file: &str) -> Result<Manifest, Failure> {
    manifest_file::parse(text, file, None).map(|local| local.manifest)
}

impl Plan {
    /// The nodes of `manifest` with their data in `data` and their ports from `base_port` on.
    ///
    /// Errors: the last port would exceed 65535.
    pub fn new(manifest: &Manifest, data: &Path, base_port: u16) -> Result<Self, Failure> {
        let name = manifest.metadata.name.clone();
        let spec = manifest.spec.clone();
        // The nodes are unsecured, unless `secured` gives them credentials.
        let connector = Connector::default();
        let nodes = (0..spec.replicas).map(|index| NodePlan::new(&name, &spec, index, data, base_port, &connector));
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        Ok(Self { name, spec, nodes, connector, data: data.to_owned(), base_port })
    }

    /// Like [`Plan::new`], at ports that are free. This is for clusters that nobody has to find.
    ///
    /// Errors: no ports are free.
    pub fn at_free_ports(manifest: &Manifest, data: &Path) -> Result<Self, Failure> {
        let step = usize::try_from(manifest.spec.replicas.saturating_mul(PORTS_STRIDE)).unwrap_or(usize::MAX).max(100);
        // Each process begins to search elsewhere, so that parallel processes do not choose the
        // same ports.
        let first = FREE_PORTS.start + (std::process::id() % 100) as u16 * 100;
        let candidates = (first..FREE_PORTS.end).chain(FREE_PORTS.start..first).step_by(step);
        let mut plans = candidates.filter_map(|base_port| Self::new(manifest, data, base_port).ok());
        plans.find(|plan| plan.check_ports().is_ok()).ok_or_else(|| Failure::failed("no free ports"))
    }

    /// Refuses a manifest that differs from the one that made the data, in a field that cannot
    /// change.
    pub fn check_resumes(&self, before: &ClusterFile) -> Result<(), Failure> {
        let now = self.cluster_file();
        if self.spec.wire_mode() != Mode::Leaderless && before.mode == now.mode && before.nodes.len() != now.nodes.len()
        {
            let (had, asked) = (before.nodes.len(), now.nodes.len());
            return Err(Failure::usage(format!(
                "replicas cannot change from {had} to {asked}: with a leader every node has all data, and the number of copies is fixed"
            ))
            .hint("`driftkv export` and `import` copy the data to a new cluster. Nothing was started."));
        }
        let facts = [
            ("name", before.name.clone(), now.name.clone()),
            ("mode", before.mode.clone(), now.mode.clone()),
            ("partitions", before.partitions.to_string(), now.partitions.to_string()),
            ("replicationFactor", before.replication_factor.to_string(), now.replication_factor.to_string()),
        ];
        let changed = facts.iter().filter(|(_, before, now)| before != now);
        let changed: Vec<String> = changed
            .map(|(what, before, now)| format!("{what}: the data has {before}, now it would be {now}"))
            .collect();
        if changed.is_empty() {
            return Ok(());
        }
        let message = format!("{} holds another cluster:\n  {}", self.data.display(), changed.join("\n  "));
        Err(Failure::usage(message).hint("Use another --data DIR, or change it back. Nothing was started."))
    }

    /// Adds the nodes of `before` that the manifest no longer has. They must run to hand over their data.
    pub fn keep_surplus(&mut self, before: &ClusterFile) -> Result<(), Failure> {
        for (index, known) in (0..).zip(&before.nodes).skip(self.nodes.len()) {
            let spec = KVClusterSpec { zones: vec![known.zone.clone()], ..self.spec.clone() };
            self.nodes.push(NodePlan::new(&self.name, &spec, index, &self.data, self.base_port, &self.connector)?);
        }
        Ok(())
    }

    /// The data directory.
    pub fn data(&self) -> &Path {
        &self.data
    }

    /// The client port of the first node.
    #[cfg(feature = "secure")]
    pub fn base_port(&self) -> u16 {
        self.base_port
    }

    /// Whether some node ran under `Required` last. It notes that in its directory.
    pub fn has_secured_node(&self) -> bool {
        self.nodes.iter().any(|node| node.data.join("closed").exists())
    }

    /// Has all nodes reached by `connector`.
    pub fn reach_with(&mut self, connector: &Connector) {
        self.connector = connector.clone();
        self.nodes.iter_mut().for_each(|node| node.connector = connector.clone());
    }

    /// Has the nodes hold back all that they send to other regions. Order: this comes before they start.
    pub fn delay_regions(&mut self, delay: Duration) {
        for node in self.nodes.iter_mut().filter(|_| !delay.is_zero()) {
            node.arguments.extend(["--region-delay".into(), format!("{}ms", delay.as_millis()).into()]);
        }
    }

    /// The nodes of the manifest.
    pub fn wanted(&self) -> &[NodePlan] {
        self.nodes.get(..self.spec.replicas as usize).unwrap_or(&self.nodes)
    }

    /// The nodes that have to leave.
    pub fn surplus(&self) -> &[NodePlan] {
        self.nodes.get(self.spec.replicas as usize..).unwrap_or_default()
    }

    /// Notes in `cluster.json` that the surplus nodes have left, and that the layout has the new zones.
    pub fn note_settled(&self) -> Result<(), Failure> {
        let nodes = self.wanted().iter().map(|node| NodePlan { is_zone_new: false, ..node.clone() }).collect();
        Plan { nodes, ..self.clone() }.cluster_file().write(&self.data)
    }

    /// Notes which nodes have another zone than `before`, or got theirs in a start that was interrupted.
    pub fn note_zones(&mut self, before: &ClusterFile) {
        for node in &mut self.nodes {
            let known = before.nodes.iter().find(|known| known.name == node.name);
            node.is_zone_new = known.is_some_and(|known| known.is_zone_new || known.zone != node.zone);
        }
    }

    /// Refuses if nodes of an earlier `up` still run on this data, and names one.
    pub fn check_idle(&self) -> Result<(), Failure> {
        let Some(node) = self.nodes.iter().find(|node| lock::is_in_use(&node.data)) else { return Ok(()) };
        Err(Failure::failed(format!("{} still runs on {}", node.name, node.data.display())).hint(
            "Nothing was started. Stop the nodes of the killed `driftkv up`. `pgrep -a driftkv-node` shows them, \
             with this directory after --data.",
        ))
    }

    /// Refuses if any port is taken, and names all that are.
    pub fn check_ports(&self) -> Result<(), Failure> {
        let mut taken = Vec::new();
        for node in &self.nodes {
            let redis = node.redis_port.map(|port| (port, "Redis API"));
            for (port, what) in node.ports.into_iter().zip(PORT_USES).chain(redis) {
                if let Err(error) = probe(port) {
                    taken.push(format!("port {port} ({what} of {}): {error}", node.name));
                }
            }
        }
        if taken.is_empty() {
            return Ok(());
        }
        let hint = format!(
            "Nothing was started. Stop what listens there (nodes of a killed `driftkv up`? `pgrep -a driftkv-node`),\n\
             or choose other ports: --base-port {}",
            self.base_port.saturating_add(1000)
        );
        Err(Failure::failed(taken.join("\n  ")).hint(hint))
    }

    /// Creates the nodes' directories.
    pub fn make_dirs(&self) -> Result<(), Failure> {
        self.nodes.iter().try_for_each(|node| data_dir::make(&node.data))
    }

    /// What other commands need to know about this cluster.
    pub fn cluster_file(&self) -> ClusterFile {
        let entry = |node: &NodePlan| NodeEntry {
            name: node.name.clone(),
            zone: node.zone.clone(),
            is_zone_new: node.is_zone_new,
            client: node.client(),
            peer: node.peer(),
            admin: node.admin(),
            metrics: node.metrics(),
        };
        let [_, read_quorum, write_quorum] = self.spec.quorums();
        ClusterFile {
            version: ClusterFile::VERSION,
            name: self.name.clone(),
            base_port: self.base_port,
            mode: leader::mode(self.spec.wire_mode()).to_owned(),
            partitions: self.spec.partitions,
            replication_factor: self.spec.replication_factor,
            read_quorum,
            write_quorum,
            credentials: self.connector.credentials().map(|_| ADMIN.to_owned()),
            region: self.spec.region.clone(),
            nodes: self.nodes.iter().map(entry).collect(),
        }
    }

    /// What the cluster keeps for its whole life.
    pub fn fixed(&self) -> Fixed {
        let KVClusterSpec { partitions, replication_factor, .. } = self.spec;
        Fixed { mode: self.spec.wire_mode(), partitions, replication_factor }
    }

    /// The admin ports of all nodes.
    pub fn admin_endpoints(&self) -> Vec<AdminEndpoint> {
        self.nodes.iter().map(NodePlan::admin_endpoint).collect()
    }

    /// The log of the node of that name.
    pub fn log(&self, name: &str) -> Option<&Path> {
        self.nodes.iter().find(|node| node.name == name).map(|node| node.log.as_path())
    }

    /// The line that is printed before anything starts.
    pub fn headline(&self, is_resumed: bool) -> String {
        let spec = &self.spec;
        let nodes = count(self.wanted().len() as u64, "node");
        let [n, r, w] = [spec.replication_factor, spec.read_quorum, spec.write_quorum];
        let quorums = if spec.sloppy { "sloppy" } else { "strict" };
        let order = match spec.wire_mode() {
            Mode::Leaderless => format!("N={n} R={r} W={w} {quorums}"),
            Mode::Leader => "one of them leads".to_owned(),
            Mode::UnsafeLeader => leader::UNSAFE.to_owned(),
        };
        let verb = if is_resumed { "resuming" } else { "starting" };
        format!("{verb} {}: {nodes}, {order}, data in {}\n", self.name, self.data.display())
    }

    /// The table of nodes.
    pub fn table(&self, paint: Paint, pids: &[Option<u32>]) -> String {
        let rows = self.nodes.iter().zip(pids).map(|(node, pid)| {
            let log = node.log.strip_prefix(&self.data).unwrap_or(&node.log).display().to_string();
            let pid = pid.map_or_else(|| "-".to_owned(), |pid| pid.to_string());
            vec![node.name.clone(), node.zone.clone(), node.client(), node.admin(), node.metrics(), pid, log]
        });
        let headings = ["NODE", "ZONE", "CLIENT", "ADMIN", "METRICS", "PROCESS", "LOG"];
        style::table(paint, &headings, &rows.collect::<Vec<_>>())
    }

    /// Commands to try next.
    pub fn next_steps(&self) -> String {
        let commands = ["put greeting hello", "get greeting", "ring greeting", "status"];
        let commands = commands.iter().map(|command| self.command(command)).chain(self.redis_command());
        self.redis_addresses().unwrap_or_default() + &suggest(commands)
    }

    /// The command line of a command for this cluster.
    pub fn command(&self, words: &str) -> String {
        let is_default = fs::canonicalize(DATA_DEFAULT).is_ok_and(|path| path == self.data);
        let data = if is_default { String::new() } else { format!(" --data {}", typed(&self.data)) };
        format!("driftkv {words}{data}")
    }
}

/// Fails if somebody listens on `port`. The socket itself does not listen, because a node that another thread is just
/// starting holds a copy of it until its `exec`. That copy must not keep anybody from the port.
fn probe(port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((HOST, port).into())?;
    Ok(socket)
}

/// The lines that invite a person to try `commands`. They first put this program on the PATH, if that has none.
pub fn suggest(commands: impl Iterator<Item = String>) -> String {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_found = std::env::split_paths(&path).any(|folder| folder.join("driftkv").is_file());
    let me = std::env::current_exe().ok().filter(|_| !is_found);
    let folder = me.as_deref().and_then(Path::parent).map(|folder| shell(folder.as_os_str().as_encoded_bytes()));
    let export = folder.map(|folder| format!("export PATH={folder}:\"$PATH\""));
    let lines: String = export.into_iter().chain(commands).map(|command| format!("  {command}\n")).collect();
    format!("try in another terminal:\n{lines}Ctrl-C stops all nodes\n")
}

/// `path` as a person would type it in the working directory.
fn typed(path: &Path) -> String {
    let here = std::env::current_dir().unwrap_or_default();
    shell(path.strip_prefix(here).unwrap_or(path).as_os_str().as_encoded_bytes())
}

impl NodePlan {
    fn new(
        cluster: &str,
        spec: &KVClusterSpec,
        index: u32,
        data: &Path,
        base_port: u16,
        connector: &Connector,
    ) -> Result<Self, Failure> {
        let first = u32::from(base_port) + PORTS_STRIDE * index;
        let last = first + if spec.redis.is_some() { REDIS_DISTANCE.into() } else { 3 };
        let ports = [first, first + 1, first + 2, first + 3, last].map(u16::try_from);
        let [Ok(client), Ok(peer), Ok(admin), Ok(metrics), Ok(redis)] = ports else {
            let message = format!("node {index} would need port {last}; the last one is 65535");
            return Err(Failure::usage(message).hint("Choose a lower --base-port. Nothing was started."));
        };
        let name = format!("{cluster}-{index}");
        let zones = spec.zones.len().max(1);
        let zone = spec.zones.get(index as usize % zones).cloned().unwrap_or_default();
        let mut node = Self {
            data: node_data(data, &name),
            log: data.join(&name).join("log"),
            ports: [client, peer, admin, metrics],
            redis_port: spec.redis.is_some().then_some(redis),
            arguments: Vec::new(),
            name,
            zone,
            is_zone_new: false,
            connector: connector.clone(),
        };
        node.arguments = arguments(spec, &node, &node.client(), node.redis());
        Ok(node)
    }

    /// `HOST:PORT` for clients.
    pub fn client(&self) -> String {
        self.address(0)
    }

    /// `HOST:PORT` for peers.
    pub fn peer(&self) -> String {
        self.address(1)
    }

    /// `HOST:PORT` for operators.
    pub fn admin(&self) -> String {
        self.address(2)
    }

    /// `HOST:PORT` for metrics and HTTP health.
    pub fn metrics(&self) -> String {
        self.address(3)
    }

    fn address(&self, index: usize) -> String {
        format!("{HOST}:{}", self.ports.get(index).copied().unwrap_or_default())
    }
}

impl Candidate for NodePlan {
    fn admin_endpoint(&self) -> AdminEndpoint {
        AdminEndpoint::new(&self.connector, &self.name, self.admin())
    }

    fn member(&self, incarnation: u64) -> Member {
        Member {
            incarnation,
            name: self.name.clone(),
            zone: self.zone.clone(),
            capacity: 1,
            client_address: self.client(),
            peer_address: self.peer(),
            admin_address: self.admin(),
        }
    }

    fn place(&self) -> String {
        self.data.display().to_string()
    }

    fn log(&self) -> Option<&Path> {
        Some(&self.log)
    }

    fn has_new_zone(&self) -> bool {
        self.is_zone_new
    }

    fn knows_its_addresses(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests;
