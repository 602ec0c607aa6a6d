//! Several clusters, their machines, and the events within each. Machines are numbered across all clusters.
//! A node is only woken when it asks for that, as by the real driver.
//! Not here: what passes between clusters (`wan`).

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::buckets::{Bucket, Buckets, Conflicts};
use driftkv_core::causality::State;
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{AdminReply, AdminRequest, Effect, Event, Failure, Input, Reply, Watched};
use driftkv_core::feature::LEVEL;
use driftkv_core::id::{ClusterId, CommitNo, Key};
use driftkv_core::layout::{Layout, Order};
use driftkv_core::message::{Envelope, Message};
use driftkv_core::node::{Node, Settings};
use driftkv_core::store::{Space, Store};
use driftkv_core::time::Time;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::oracle::{Oracle, Site};
use super::wan::{Crossing, Wan};
use crate::facts::{layout_in, state_of};
use crate::invariants::Invariant;
use crate::invariants::watches::Shown;
use crate::run::Options;
use crate::trace::{self, Trace};
use crate::world::disk::Write;
use crate::world::machine::Machine;
use crate::world::network::{self, Network};
use crate::world::{DEAD_WRITERS_MAX, incarnation, index, member};

/// The bucket that all regions share.
pub const SHARED: &str = "b";
const PARTITIONS: u32 = 8;
/// So long after a layout was proposed, no order to reap from before it is on its way.
const LINKED_MS: u64 = 1_000;

/// What is the same in all regions of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tuning {
    /// The least time from one region to another.
    pub delay_ms: u64,
    /// The upper limit for the duration of a sync.
    pub sync_ms: u64,
    pub reap_after_ms: u64,
    pub pending_keys_max: usize,
    pub full_sync_interval_ms: u64,
    /// Whether no message is lost, late or doubled by chance.
    pub is_scripted: bool,
}

/// One cluster.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The region that it takes itself for.
    pub name: &'static str,
    pub config: ClusterConfig,
    /// Its newest layout on any disk.
    pub layout: Layout,
    /// By how much its clocks are ahead.
    pub skew_ms: u64,
    pub conflicts: Conflicts,
    /// Whether its operator counts on it. All clusters that are wanted at the end must agree.
    pub is_wanted: bool,
}

/// A machine of a cluster.
#[derive(Default)]
pub struct Host {
    pub machine: Machine,
    pub cluster: usize,
    tick_at: Option<Time>,
}

/// What a client hears.
#[derive(Debug)]
pub enum Answer {
    Reply(Result<Reply, Failure>),
    Watched(Result<Watched, Failure>),
    Delivered(Result<(), Failure>),
}

pub(super) enum Due {
    Arrive { from: usize, to: usize, boots: (u32, u32), bytes: Bytes },
    Cross(Crossing),
    Step { node: usize },
    Tick { node: usize },
    Synced { node: usize, boot: u32, commit: CommitNo },
}

/// All clusters of a run.
pub struct World {
    pub now: Time,
    pub rng: SmallRng,
    pub tuning: Tuning,
    pub clusters: Vec<Cluster>,
    pub hosts: Vec<Host>,
    /// The links within all clusters.
    pub network: Network,
    pub wan: Wan,
    /// The answers that no client has taken yet, with their tokens.
    pub answers: Vec<(u64, Answer)>,
    pub oracle: Oracle,
    pub trace: Trace,
    seed: u64,
    due: BTreeMap<(Time, u64), Due>,
    next: u64,
}

impl World {
    /// A world without clusters.
    pub fn new(seed: u64, options: Options) -> World {
        World {
            now: Time(1),
            rng: SmallRng::seed_from_u64(seed),
            tuning: Tuning::default(),
            clusters: Vec::new(),
            hosts: Vec::new(),
            network: Network::default(),
            wan: Wan::default(),
            answers: Vec::new(),
            oracle: Oracle::new(options.only),
            trace: Trace::new(options.is_traced),
            seed,
            due: BTreeMap::new(),
            next: 0,
        }
    }

    pub fn note(&mut self, line: impl FnOnce() -> String) {
        self.trace.note(self.now, line);
    }

    /// Starts an empty cluster of `nodes`, with `copies` of each key. The address of `name` then leads to it.
    pub fn add_cluster(&mut self, name: &'static str, (nodes, copies): (u32, u32), skew_ms: u64) -> usize {
        let (cluster, first, quorum) = (self.clusters.len(), self.hosts.len(), copies / 2 + 1);
        let config = ClusterConfig {
            replicas: nodes,
            replication_factor: copies,
            read_quorum: quorum,
            write_quorum: quorum,
            partitions: PARTITIONS,
            sloppy: self.tuning.is_scripted || self.rng.random(),
            ..ClusterConfig::default()
        };
        let (id, members) = (ClusterId(self.rng.random()), (first..first + nodes as usize).map(member).collect());
        let layout = Layout::first(id, PARTITIONS, copies, members).expect("a valid layout");
        let is_timed = !self.tuning.is_scripted && self.rng.random_ratio(1, 6);
        let conflicts = if is_timed { Conflicts::LastWriteWins } else { Conflicts::default() };
        self.clusters.push(Cluster { name, config, layout: layout.clone(), skew_ms, conflicts, is_wanted: true });
        self.wan.addresses.insert(name, cluster);
        self.note(|| {
            format!("{name} is cluster {cluster}: {nodes} nodes from n{first}, N={copies}, {skew_ms} ms ahead")
        });
        for _ in 0..nodes {
            let node = self.add_host(cluster, Machine::default());
            self.operate(node, AdminRequest::Bootstrap(layout.clone()));
        }
        cluster
    }

    pub fn add_host(&mut self, cluster: usize, mut machine: Machine) -> usize {
        machine.clock.jump(self.clusters[cluster].skew_ms);
        self.hosts.push(Host { machine, cluster, tick_at: None });
        self.start(self.hosts.len() - 1);
        self.hosts.len() - 1
    }

    pub fn node(&self, node: usize) -> Option<&Node> {
        self.hosts[node].machine.node.as_ref()
    }

    /// The machines of a cluster that still exist.
    pub fn present(&self, cluster: usize) -> Vec<usize> {
        let is_there = |host: &Host| host.cluster == cluster && !host.machine.is_gone;
        (0..self.hosts.len()).filter(|node| is_there(&self.hosts[*node])).collect()
    }

    pub fn members(&self, cluster: usize) -> Vec<usize> {
        self.clusters[cluster].layout.members.iter().map(|member| index(member.incarnation)).collect()
    }

    pub fn any_member(&mut self, cluster: usize) -> usize {
        *self.members(cluster).choose(&mut self.rng).expect("a cluster has members")
    }

    pub fn wanted(&self) -> Vec<usize> {
        (0..self.clusters.len()).filter(|cluster| self.clusters[*cluster].is_wanted).collect()
    }

    /// The readers of a key, the first one first.
    pub fn owners(&self, cluster: usize, key: &Key) -> Vec<usize> {
        let row = self.clusters[cluster].layout.row(key.partition(PARTITIONS));
        row.iter().filter_map(|slot| slot.reader()).map(index).collect()
    }

    pub fn stored(&self, node: usize, key: &Key) -> State {
        let place = key.storage_key();
        let record = self.hosts[node].machine.disk.written(Space::Data).get(&place);
        state_of(Space::Data, &place, record).map(|(_, state)| state).unwrap_or_default()
    }

    /// The clusters with which the shared bucket is exchanged under this layout.
    pub fn partners(&self, layout: &Layout) -> Vec<usize> {
        let place = |id| self.clusters.iter().position(|cluster| cluster.layout.regions.id == id);
        layout.regions.partners_of(SHARED.as_bytes()).filter_map(|partner| place(partner.id)).collect()
    }

    /// Whether all members of all wanted clusters have linked each other.
    pub fn is_linked(&self) -> bool {
        let wanted = self.wanted();
        let mut layouts =
            wanted.iter().flat_map(|it| self.members(*it)).filter_map(|node| self.node(node)).map(Node::layout);
        layouts.all(|layout| layout.is_some_and(|layout| self.partners(layout).len() + 1 == wanted.len()))
    }

    pub fn clock(&self, cluster: usize) -> Time {
        self.now.plus(self.clusters[cluster].skew_ms)
    }

    pub fn operate(&mut self, node: usize, request: AdminRequest) {
        self.input(node, Input::Admin { token: 0, request });
    }

    /// Asks any member for a change. It may fail unnoticed.
    pub fn propose(&mut self, cluster: usize, order: Order) {
        let node = self.any_member(cluster);
        let Some(expected_version) = self.node(node).and_then(Node::layout).map(|layout| layout.version) else {
            return;
        };
        self.note(|| format!("an operator asks n{node} to change layout {expected_version}: {order:?}"));
        self.operate(node, AdminRequest::Propose { expected_version, order, at_ms: self.now.0 });
    }

    pub fn start(&mut self, node: usize) {
        if self.node(node).is_some() || self.hosts[node].machine.is_gone {
            return;
        }
        let settings = self.settings(node);
        let (durable, effects) = self.hosts[node].machine.start(settings, self.now);
        self.note(|| format!("n{node} starts"));
        self.synced(node, &durable);
        self.effects(node, effects);
        self.hosts[node].tick_at = None;
        self.input(node, Input::Tick);
        self.relink();
    }

    /// Crashes a node. A random prefix of its unsynced commits survives.
    pub fn crash(&mut self, node: usize) {
        let machine = &mut self.hosts[node].machine;
        let durable = machine.crash(self.rng.random_range(0..=machine.disk.unsynced()));
        self.note(|| format!("n{node} crashes"));
        self.synced(node, &durable);
        self.break_streams(|from, to| from == node || to == node);
        self.relink();
    }

    /// Takes a machine away for good.
    pub fn destroy(&mut self, node: usize) {
        self.hosts[node].machine.is_gone = true;
        self.crash(node);
    }

    fn settings(&self, node: usize) -> Settings {
        let (Host { machine, cluster, .. }, tuning) = (&self.hosts[node], self.tuning);
        let Cluster { config, conflicts, .. } = self.clusters[*cluster];
        let bucket = Bucket { name: SHARED.to_owned(), conflicts, ..Bucket::default() };
        Settings {
            seed: self.seed ^ (node as u64) << 48 ^ u64::from(machine.boot) << 32,
            replica_timeout_ms: 120,
            timeout_ms: 600,
            hint_interval_ms: 200,
            probe_interval_ms: 200,
            tree_interval_ms: 300,
            move_interval_ms: 40,
            joiner_timeout_ms: 400,
            restored_from: machine.restored_from.iter().copied().map(incarnation).collect(),
            reap_after_ms: tuning.reap_after_ms,
            reap_interval_ms: 30,
            dead_writers_max: DEAD_WRITERS_MAX,
            region_interval_ms: 150,
            pending_keys_max: tuning.pending_keys_max,
            full_sync_interval_ms: tuning.full_sync_interval_ms,
            serves_redis: true,
            buckets: Buckets::new(vec![bucket], &config).expect("valid settings"),
            ..Settings::new(incarnation(node), config)
        }
    }

    /// Tells each node which of its links within its cluster have opened or broken.
    pub fn relink(&mut self) {
        for (from, to) in
            (0..self.hosts.len().pow(2)).map(|n| (n / self.hosts.len(), n % self.hosts.len())).collect::<Vec<_>>()
        {
            if from == to || self.hosts[from].cluster != self.hosts[to].cluster {
                continue;
            }
            let process = self.node(to).filter(|_| self.node(from).is_some() && self.network.is_connected(from, to));
            let (peer, synced) = (incarnation(to), self.hosts[to].machine.disk.last_synced());
            match (process.map(Node::process), &mut self.hosts[from].machine.links) {
                (Some(process), links) => {
                    if links.insert(to) {
                        self.input(from, Input::LinkUp { peer, process, synced, level: LEVEL });
                    }
                }
                (None, links) => {
                    if links.remove(&to) {
                        self.input(from, Input::LinkDown { peer });
                    }
                }
            }
        }
    }

    pub(super) fn after(&mut self, ms: u64, due: Due) {
        self.next += 1;
        self.due.insert((self.now.plus(ms), self.next), due);
    }

    pub fn input(&mut self, node: usize, input: Input) {
        let machine = &mut self.hosts[node].machine;
        if machine.node.is_some() {
            machine.inbox.push(input);
            if !std::mem::replace(&mut machine.has_step, true) {
                let delay = self.rng.random_range(0..3);
                self.after(delay, Due::Step { node });
            }
        }
    }

    /// Carries out the next event. Returns false if there is none, or if an invariant is broken.
    pub fn advance(&mut self) -> bool {
        let Some(((at, _), due)) = self.due.pop_first() else { return false };
        self.now = at;
        match due {
            Due::Tick { node } => {
                if self.hosts[node].tick_at.take_if(|tick_at| *tick_at == at).is_some() {
                    self.input(node, Input::Tick);
                }
            }
            Due::Step { node } => self.step(node),
            Due::Synced { node, boot, commit } => {
                let machine = &mut self.hosts[node].machine;
                if let Some(running) = machine.node.as_mut().filter(|_| machine.boot == boot) {
                    let (durable, effects) = (machine.disk.sync_to(commit), running.synced(commit));
                    self.synced(node, &durable);
                    self.effects(node, effects);
                }
            }
            Due::Arrive { from, to, boots, bytes } => {
                if boots == self.boots(from, to) && self.network.passes(from, to) {
                    let envelope = network::decode(bytes).expect("the wire carries what core sends");
                    self.input(
                        to,
                        Input::Peer { from: incarnation(from), at: self.clock(self.hosts[to].cluster), envelope },
                    );
                }
            }
            Due::Cross(crossing) => self.arrive_from_afar(crossing),
        }
        self.oracle.breaches.is_empty()
    }

    fn boots(&self, from: usize, to: usize) -> (u32, u32) {
        (self.hosts[from].machine.boot, self.hosts[to].machine.boot)
    }

    fn step(&mut self, node: usize) {
        let (cluster, now) = (self.hosts[node].cluster, self.clock(self.hosts[node].cluster));
        let machine = &mut self.hosts[node].machine;
        machine.has_step = false;
        let (inputs, before, boot) = (std::mem::take(&mut machine.inbox), machine.disk.last_commit(), machine.boot);
        let Some(running) = &mut machine.node else { return };
        let (effects, commit) = running.run_batch(&mut machine.disk, now, inputs).expect("the store works");
        if commit > before {
            let machine = &self.hosts[node].machine;
            let layout = machine.node.as_ref().and_then(Node::layout);
            // A node that is no member any more was not asked, and may hold anything.
            if let Some(layout) = layout.filter(|_| self.members(cluster).contains(&node)) {
                let sharers = [self.partners(layout), vec![cluster]].concat();
                // A round from before a link has asked no other region.
                let is_settled = layout.proposed_at_ms + LINKED_MS < self.now.0;
                let wall_ms = sharers.iter().filter(|_| is_settled).map(|it| self.clock(*it)).fold(now, Time::min).0;
                self.oracle.wrote(&Site { node, cluster, layout, sharers, wall_ms }, machine.disk.last_writes());
            }
            let delay = self.rng.random_range(1..self.tuning.sync_ms);
            self.after(delay, Due::Synced { node, boot, commit });
        }
        self.effects(node, effects);
    }

    fn synced(&mut self, node: usize, durable: &[Write]) {
        let cluster = self.hosts[node].cluster;
        self.oracle.synced(cluster, durable);
        for layout in durable.iter().filter_map(layout_in) {
            if layout.version > self.clusters[cluster].layout.version {
                // A region that has given this one up reaps alone, and this one never hears of it.
                let mut partners = self.partners(&layout);
                let gone = |partner: &usize| &self.clusters[*partner].layout.regions.gone;
                partners.retain(|partner| gone(partner).iter().all(|(_, it)| it.id != layout.regions.id));
                self.oracle.linked(cluster, &partners);
                self.note(|| format!("cluster {cluster} has {}, {:?}", trace::layout(&layout), layout.regions));
                self.clusters[cluster].layout = layout;
            }
        }
    }

    fn effects(&mut self, node: usize, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send { to, envelope, .. } => self.send(node, index(to), envelope),
                Effect::Region(effect) => self.send_afar(node, *effect),
                Effect::Reply { token, outcome } => {
                    self.note(|| format!("client {token} hears n{node}: {}", trace::outcome(&outcome)));
                    self.oracle.replied(token, &outcome);
                    self.answers.push((token, Answer::Reply(outcome)));
                }
                Effect::Watched { token, outcome } => {
                    let shown = || outcome.as_ref().map(|it| (it.is_changed, Shown::of(&it.reply)));
                    self.note(|| format!("watcher {token} hears n{node}: {:?}", shown()));
                    self.answers.push((token, Answer::Watched(outcome)));
                }
                Effect::AdminReply { token, reply: AdminReply::Delivered(outcome) } => {
                    self.note(|| format!("the wait {token} ends at n{node}: {outcome:?}"));
                    self.answers.push((token, Answer::Delivered(outcome)));
                }
                Effect::AdminReply { reply, .. } => self.note(|| format!("an operator hears n{node}: {reply:?}")),
                Effect::Halt(why) => self.oracle.breach(Invariant::NoFalseFence, format!("n{node}: {why}")),
                Effect::Observe(event) => {
                    self.note(|| format!("n{node} observes {event:?}"));
                    self.hosts[node].machine.is_spent |= event == Event::Retired;
                }
                Effect::Connect(_) | Effect::Runs { .. } => {}
            }
        }
        let Some(wake) = self.node(node).map(Node::next_wake) else { return };
        let delay = self.clock(self.hosts[node].cluster).until(wake).max(1);
        if self.hosts[node].tick_at.is_none_or(|at| self.now.plus(delay) < at) {
            self.hosts[node].tick_at = Some(self.now.plus(delay));
            self.after(delay, Due::Tick { node });
        }
    }

    fn send(&mut self, from: usize, to: usize, envelope: Envelope) {
        let message = &envelope.message;
        if !self.hosts[from].machine.links.contains(&to) || self.network.loses(to, message) {
            return;
        }
        if !matches!(message, Message::Swim(_)) {
            self.note(|| format!("n{from} -> n{to} {}", trace::message(message)));
        }
        let mut delays = vec![1 + self.network.lag_ms(to, message)];
        if !self.tuning.is_scripted {
            delays = self.network.delays(&mut self.rng, to, message);
            network::haunt(&mut self.rng, message, &mut delays);
        }
        let (boots, bytes) = (self.boots(from, to), network::encode(envelope));
        delays.into_iter().for_each(|delay| self.after(delay, Due::Arrive { from, to, boots, bytes: bytes.clone() }));
    }
}
