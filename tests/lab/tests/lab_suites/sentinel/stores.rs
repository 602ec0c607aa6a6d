//! The stores of the experiment. A machine runs a node of driftkv, or a server of Valkey and a Sentinel.
//! The network belongs to the experiment alone, so the ports are fixed.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use driftkv_harness::cluster::{eventually, node_binary, within};
use driftkv_load::resp::Connection;
use driftkv_proto::client::admin;
use driftkv_proto::v1::{BootstrapRequest, Member, Mode, StatusReply, StatusRequest};
use tempfile::TempDir;

use super::network::{Network, Side};

/// Where each machine is.
pub const MACHINES: [Side; 5] = [Side::West, Side::West, Side::East, Side::East, Side::East];
/// The name under which the Sentinels know their servers.
pub const SERVICE: &str = "sessions";
const PARTITIONS: u32 = 64;
const SETTLE_MAX: Duration = Duration::from_secs(120);

/// A store with its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setup {
    Driftkv,
    DriftkvStrict,
    Valkey,
    ValkeyCareful,
}

/// The ports of a machine.
#[derive(Clone, Copy)]
pub enum Port {
    Client,
    Peer,
    Admin,
    Metrics,
    Redis,
    Sentinel,
}

impl Setup {
    pub const ALL: [Setup; 4] = [Setup::Driftkv, Setup::DriftkvStrict, Setup::Valkey, Setup::ValkeyCareful];

    pub fn name(self) -> &'static str {
        match self {
            Setup::Driftkv => "driftkv",
            Setup::DriftkvStrict => "driftkv, not sloppy",
            Setup::Valkey => "Valkey, usual",
            Setup::ValkeyCareful => "Valkey, careful",
        }
    }

    pub fn about(self) -> &'static str {
        match self {
            Setup::Driftkv => "The defaults: N=3, R=W=2, sloppy quorums, no leader. The database allows Counters.",
            Setup::DriftkvStrict => "The same with sloppy: false.",
            Setup::Valkey => {
                "A primary and four replicas with the default settings. Five Sentinels with a quorum of 3 \
                 fail over after 5 s, although their default is 30 s."
            }
            Setup::ValkeyCareful => {
                "The same with appendfsync always, min-replicas-to-write 2, and WAITAOF 1 2 0 after each \
                 write. The Sentinels fail over after 2 s, and move all replicas at once."
            }
        }
    }

    pub fn is_valkey(self) -> bool {
        matches!(self, Setup::Valkey | Setup::ValkeyCareful)
    }

    pub fn address(self, machine: usize, port: Port) -> SocketAddr {
        (MACHINES[machine].ip(), 7000 + self as u16 * 100 + machine as u16 * 10 + port as u16).into()
    }

    fn node_flags(self, machine: usize) -> String {
        let [client, peer, admin, metrics, redis] =
            [Port::Client, Port::Peer, Port::Admin, Port::Metrics, Port::Redis].map(|port| self.address(machine, port));
        format!(
            "--name n{machine} --data data --replicas {} --partitions {PARTITIONS} --sloppy {} \
             --listen-client {client} --listen-peer {peer} --listen-admin {admin} --listen-metrics {metrics} \
             --listen-redis {redis} --redis-database 0,bucket=sessions,allow=Counters",
            MACHINES.len(),
            self == Setup::Driftkv,
        )
    }

    /// The files of the server and the Sentinel. Both programs keep their roles in them across a restart.
    fn valkey_files(self, machine: usize) -> [(&'static str, String); 2] {
        let spaced = |address: SocketAddr| format!("{} {}", address.ip(), address.port());
        let listen = |port| {
            let address = self.address(machine, port);
            format!("bind {}\nport {}\nprotected-mode no\n", address.ip(), address.port())
        };
        let primary = spaced(self.address(0, Port::Redis));
        let (mut server, mut sentinel) = (listen(Port::Redis), listen(Port::Sentinel));
        if machine > 0 {
            server += &format!("replicaof {primary}\n");
        }
        // With the default of three minutes, one split vote would outlast the run.
        sentinel += &format!("sentinel monitor {SERVICE} {primary} 3\nsentinel failover-timeout {SERVICE} 5000\n");
        if self == Setup::ValkeyCareful {
            server += "appendonly yes\nappendfsync always\nmin-replicas-to-write 2\nmin-replicas-max-lag 2\n\
                       repl-diskless-sync-delay 0\n";
            sentinel +=
                &format!("sentinel down-after-milliseconds {SERVICE} 2000\nsentinel parallel-syncs {SERVICE} 4\n");
        } else {
            sentinel += &format!("sentinel down-after-milliseconds {SERVICE} 5000\n");
        }
        [("valkey-server", server), ("valkey-sentinel", sentinel)]
    }
}

/// Five running machines. Dropping it kills them, and deletes their data.
pub struct Store {
    pub setup: Setup,
    machines: Vec<Machine>,
}

impl Store {
    pub fn start(setup: Setup, network: &Network, valkey: &Path) -> Self {
        let machine = |(index, side): (usize, Side)| {
            let (home, mut commands) = (TempDir::new().unwrap(), Vec::new());
            if setup.is_valkey() {
                for (program, text) in setup.valkey_files(index) {
                    let (file, mut command) = (home.path().join(program), network.command(side, &valkey.join(program)));
                    fs::write(&file, text).unwrap();
                    command.arg(file);
                    commands.push(command);
                }
            } else {
                let mut command = network.command(side, &node_binary());
                command.args(setup.node_flags(index).split(' '));
                commands.push(command);
            }
            let mut machine = Machine { commands, children: Vec::new(), home };
            machine.start();
            machine
        };
        Self { setup, machines: MACHINES.into_iter().enumerate().map(machine).collect() }
    }

    /// Waits until the machines have become one store that is ready for a fault.
    pub async fn form(&self) {
        if self.setup.is_valkey() {
            self.all_sentinels_report("slaves=4,sentinels=5").await;
            let is_whole = |info: &String| info.matches("state=online").count() == 4;
            return drop(
                eventually("the replicas follow", async || self.info(0, Port::Redis).await.filter(is_whole)).await,
            );
        }
        let mut members = Vec::new();
        for machine in 0..MACHINES.len() {
            let status = eventually("a node answers", async || self.status(machine).await).await;
            let [client_address, peer_address, admin_address] =
                [Port::Client, Port::Peer, Port::Admin].map(|port| self.setup.address(machine, port).to_string());
            let (incarnation, name, zone) = (status.incarnation, status.name, String::new());
            members.push(Member { incarnation, name, zone, capacity: 1, client_address, peer_address, admin_address });
        }
        let request = BootstrapRequest {
            cluster_id: rand::random::<[u8; 16]>().to_vec().into(),
            partitions: PARTITIONS,
            replication_factor: 3,
            members,
            mode: Mode::Leaderless.into(),
        };
        for member in &request.members {
            admin(&member.admin_address).unwrap().bootstrap(request.clone()).await.unwrap();
        }
        self.settle().await;
    }

    pub fn kill_first(&mut self) {
        self.machines[0].kill();
    }

    pub fn start_first(&mut self) {
        self.machines[0].start();
    }

    /// Waits until all nodes have handed over their hints, or all Sentinels name the only primary.
    pub async fn settle(&self) {
        if self.setup.is_valkey() {
            let primary = within(SETTLE_MAX, "Valkey has one primary", async || self.only_primary().await).await;
            return self.all_sentinels_report(&format!("address={primary},")).await;
        }
        let is_calm = |status: &StatusReply| {
            let reachable = status.peers.iter().filter(|peer| peer.is_reachable).count();
            status.state == "serving" && status.hints.is_empty() && reachable == MACHINES.len() - 1
        };
        for machine in 0..MACHINES.len() {
            within(SETTLE_MAX, "a node is calm", async || self.status(machine).await.filter(is_calm)).await;
        }
    }

    async fn only_primary(&self) -> Option<SocketAddr> {
        let mut primaries = Vec::new();
        for machine in 0..MACHINES.len() {
            if self.info(machine, Port::Redis).await?.contains("role:master") {
                primaries.push(self.setup.address(machine, Port::Redis));
            }
        }
        primaries.pop().filter(|_| primaries.is_empty())
    }

    async fn all_sentinels_report(&self, part: &str) {
        for machine in 0..MACHINES.len() {
            let look = async || self.info(machine, Port::Sentinel).await.filter(|info| info.contains(part));
            within(SETTLE_MAX, &format!("a Sentinel reports {part}"), look).await;
        }
    }

    async fn info(&self, machine: usize, port: Port) -> Option<String> {
        let mut connection = Connection::open(self.setup.address(machine, port)).await.ok()?;
        connection.call(&["INFO"]).await.ok()?.text().map(str::to_owned)
    }

    async fn status(&self, machine: usize) -> Option<StatusReply> {
        let mut node = admin(&self.setup.address(machine, Port::Admin).to_string()).unwrap();
        node.status(StatusRequest {}).await.ok().map(|reply| reply.into_inner())
    }
}

struct Machine {
    commands: Vec<Command>,
    children: Vec<Child>,
    home: TempDir,
}

impl Machine {
    fn start(&mut self) {
        let log = || File::options().create(true).append(true).open(self.home.path().join("log")).unwrap();
        for command in &mut self.commands {
            command.current_dir(self.home.path()).stdin(Stdio::null()).stdout(log()).stderr(log());
            self.children.push(command.spawn().unwrap());
        }
    }

    fn kill(&mut self) {
        for mut child in self.children.drain(..) {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- log\n{}", fs::read_to_string(self.home.path().join("log")).unwrap_or_default());
        }
    }
}
