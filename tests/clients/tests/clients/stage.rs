//! The cluster of one test with its taps or its keys, and the faults that can strike it.

use std::path::PathBuf;

use driftkv_client::v1::{ApplyFaultsRequest, ClearFaultsRequest};
use driftkv_harness::cluster::keyring::{self, Keyring};
use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::relay::Relay;
use driftkv_operator::spec::{SecurityMode, SecuritySpec, UserSpec};
use driftkv_proto::security::folder::{CA, Files, HOST, PORT, TOKEN};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::front::Front;
use crate::scenario::Mode;
use crate::tap::{Role, Taps};

pub const BUCKET: &str = "b";
const USER: &str = "shop";
/// The timeout of a call that names none. It leaves room for a busy machine.
const TIMEOUT_MS: u64 = 20_000;

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Setting {
    pub nodes: Option<usize>,
    pub zones: Vec<String>,
    pub flags: Vec<String>,
    pub closed: bool,
    pub without_ring: bool,
    pub own_addresses: Role,
    /// What clients dial, if a relay stands before each tap.
    pub relay: Option<Front>,
    /// Whether clients reach the nodes without taps, as they always do in a secured cluster.
    #[serde(skip)]
    pub is_direct: bool,
}

pub struct Stage {
    pub cluster: Cluster,
    /// Tap i stands before node i. If the nodes' own addresses lead elsewhere, those taps follow.
    pub taps: Taps,
    relay: Option<Relay>,
    has_decoys: bool,
    /// The addresses that clients are given, by node.
    addresses: Vec<String>,
    keyring: Option<Keyring>,
}

impl Stage {
    pub async fn start(setting: &Setting, mode: Mode) -> Stage {
        let keyring = setting.closed.then(|| Keyring::new(security()));
        let shape = shape(setting, mode);
        let cluster = Cluster::launch(keyring.iter().fold(shape, |shape, keyring| keyring.secure(shape)));
        let (mut request, mut taps) = (cluster.bootstrap_request().await, Taps::default());
        let mut addresses = Vec::from_iter(cluster.nodes.iter().map(|node| node.client.to_string()));
        let has_decoys = setting.own_addresses != Role::Honest;
        let relay = setting.relay.map(Front::relay);
        if !setting.closed && !setting.is_direct {
            let role = if setting.without_ring { Role::WithoutRing } else { Role::Honest };
            for (address, member) in addresses.iter_mut().zip(&mut request.members) {
                *address = taps.add(address, role).await;
                if let Some((front, relay)) = setting.relay.zip(relay.as_ref()) {
                    *address = front.route(relay, address);
                }
                member.client_address.clone_from(address);
            }
            for (node, member) in cluster.nodes.iter().zip(&mut request.members).filter(|_| has_decoys) {
                member.client_address = taps.add(&node.client.to_string(), setting.own_addresses).await;
            }
        }
        request.members.iter_mut().zip(&setting.zones).for_each(|(member, zone)| member.zone.clone_from(zone));
        for node in &cluster.nodes {
            node.operator().bootstrap(request.clone()).await.expect("the node adopts its layout");
        }
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
        let stage = Stage { cluster, taps, relay, has_decoys, addresses, keyring };
        stage.hand_out_credentials();
        stage
    }

    /// The call that connects with so many addresses, or all. They begin at the last node, which does not lead.
    pub fn connect(&self, given: Option<usize>) -> Value {
        let addresses = Vec::from_iter(self.addresses.iter().rev().take(given.unwrap_or(usize::MAX)));
        let mut call = json!({"op": "connect", "timeout_ms": TIMEOUT_MS});
        if !addresses.is_empty() {
            call["addresses"] = json!(addresses);
        }
        self.credentials().iter().for_each(|folder| call["credentials"] = json!(folder));
        call
    }

    /// The tap at the own address of a node.
    pub fn own_tap(&self, node: usize) -> usize {
        if self.has_decoys { self.addresses.len() + node } else { node }
    }

    pub fn relay(&self) -> &Relay {
        self.relay.as_ref().expect("a cluster with a relay")
    }

    /// The leader, or else the first node.
    pub async fn busiest(&self) -> usize {
        let layout = eventually("the first node answers", async || self.cluster.layout().await).await;
        let leader = layout.members.iter().find(|member| member.incarnation == layout.leader);
        self.cluster.nodes.iter().position(|node| leader.is_some_and(|leader| leader.name == node.name)).unwrap_or(0)
    }

    /// Stops a node with SIGTERM. Another thread waits for its end, because this one must keep the taps going.
    pub async fn stop(&mut self, index: usize) {
        let mut node = self.cluster.nodes.remove(index);
        let (status, node) = tokio::task::spawn_blocking(move || (node.stop(), node)).await.unwrap();
        assert!(status.success(), "{} ended with {status}", node.name);
        self.cluster.nodes.insert(index, node);
    }

    pub async fn restart(&mut self) {
        self.cluster.nodes.iter_mut().filter(|node| !node.is_running()).for_each(|node| node.start());
        self.cluster.all_serve().await;
        self.cluster.all_reach_each_other().await;
    }

    /// Cuts a node off from its peers until [`Stage::heal`].
    pub async fn cut(&self, node: usize) {
        let names = self.cluster.nodes.iter().map(|node| node.name.as_str());
        let groups: (Vec<_>, Vec<_>) = names.partition(|name| *name == self.cluster.nodes[node].name);
        let faults = [json!({"kind": "partition", "groups": groups})];
        let experiment = json!({"id": "cut", "for": "5m", "allowQuorumLoss": true, "faults": faults}).to_string();
        for node in &self.cluster.nodes {
            let request = ApplyFaultsRequest { experiment: experiment.clone(), ..ApplyFaultsRequest::default() };
            node.operator().apply_faults(request).await.unwrap();
        }
    }

    pub async fn heal(&self) {
        for node in &self.cluster.nodes {
            node.operator().clear_faults(ClearFaultsRequest::default()).await.unwrap();
        }
        self.cluster.all_reach_each_other().await;
    }

    pub async fn rotate(&mut self) {
        let keyring = self.keyring.as_mut().expect("a secured cluster");
        let (old_ca, old_token) = (keyring.current.ca_pem(), keyring.token(USER));
        keyring.spec.ca_generation = 2;
        keyring.spec.users[0].tokens[0] += 1;
        keyring.settle(&self.cluster).await;
        assert!(!keyring.current.ca_pem().contains(&old_ca) && keyring.token(USER) != old_token);
        self.hand_out_credentials();
        self.cluster.nodes.iter_mut().for_each(|node| node.kill());
        self.restart().await;
    }

    /// Replaces the user's token at the running nodes. The client keeps the old one until
    /// [`Stage::hand_out_credentials`].
    pub async fn revoke(&mut self) {
        let keyring = self.keyring.as_mut().expect("a secured cluster");
        keyring.spec.users[0].tokens[0] += 1;
        keyring.settle(&self.cluster).await;
    }

    fn credentials(&self) -> Option<PathBuf> {
        self.keyring.as_ref().map(|keyring| keyring.folder("application"))
    }

    /// Writes the user's files with the address of this cluster.
    pub fn hand_out_credentials(&self) {
        let (Some(keyring), Some(folder)) = (&self.keyring, self.credentials()) else { return };
        let address = self.cluster.nodes[0].client;
        let (host, port) = (address.ip().to_string(), address.port().to_string());
        let files = [(CA, keyring.current.ca_pem()), (TOKEN, keyring.token(USER)), (HOST, host), (PORT, port)];
        keyring::write(&folder, &Files::from(files));
    }
}

fn shape(setting: &Setting, mode: Mode) -> Shape {
    let mut shape = match (setting.nodes.unwrap_or(3), mode) {
        (nodes, Mode::Leader) => Shape::led(nodes),
        (1, Mode::Leaderless) => Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1"),
        (nodes, Mode::Leaderless) => Shape::of(nodes),
    };
    shape.flags.extend(setting.flags.iter().cloned());
    Shape { partitions: 16, ..shape }
}

fn security() -> SecuritySpec {
    let user = UserSpec {
        name: USER.to_owned(),
        read: Vec::new(),
        write: vec![BUCKET.to_owned()],
        tokens: vec![1],
        max_keys: None,
        max_bytes: None,
    };
    SecuritySpec { mode: SecurityMode::Required, users: vec![user], ..SecuritySpec::default() }
}
