//! A few nodes on a perfect network, with disks that sync when told: single steps and their
//! effects. The simulator tests faults.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic)]
use bytes::Bytes;

use super::*;
use crate::base::config::ClusterConfig;
use crate::base::feature::LEVEL;
use crate::base::id::{ClusterId, Key, RequestId};
use crate::data::store::MemStore;
use crate::placement::layout::Member;
use crate::serve::replica::load;
use crate::shared::effect::{
    AdminReply, AdminRequest, Failure, Get, Intent, Peeked, Put, ReadMode, Reply, Watched, Write,
};
use crate::shared::message::{Envelope, Message};

struct Net {
    nodes: Vec<Node>,
    stores: Vec<MemStore>,
    now: Time,
    /// Nodes that are cut off.
    cut: BTreeSet<usize>,
    /// Disks that do not sync for now.
    unsynced: BTreeSet<usize>,
    replies: BTreeMap<u64, Result<Reply, Failure>>,
    /// The answers to operators. Token 0 is for bootstraps, which must succeed.
    admin_replies: BTreeMap<u64, AdminReply>,
    watched: BTreeMap<u64, Result<Watched, Failure>>,
    sent: Vec<(usize, Incarnation, Message)>,
    /// Nodes that may halt, and why they did if they did.
    halts: BTreeMap<usize, Option<String>>,
    slow_link: Option<slow_links::SlowLink>,
    counts: counted::Counts,
    /// Whether the questions of listings and healing arrive as they do at release 0.3.0.
    drops_filters: bool,
}

pub(crate) fn member(i: usize) -> Member {
    Member {
        incarnation: Incarnation(i as u64 + 1),
        name: format!("n{i}"),
        zone: format!("z{}", i % 3),
        capacity: 1,
        client_address: format!("c{i}:1"),
        peer_address: format!("p{i}:1"),
        admin_address: format!("a{i}:1"),
    }
}

impl Net {
    fn new(count: usize, cluster: ClusterConfig) -> Net {
        let mut stores: Vec<MemStore> = (0..count).map(|_| MemStore::default()).collect();
        let mut nodes = Vec::new();
        for (i, store) in stores.iter_mut().enumerate() {
            let settings = Settings::new(Incarnation(i as u64 + 1), cluster);
            nodes.push(Node::open(settings, store, Time(0)).unwrap());
        }
        let mut net = Net {
            nodes,
            stores,
            now: Time(1),
            cut: BTreeSet::new(),
            unsynced: BTreeSet::new(),
            replies: BTreeMap::new(),
            admin_replies: BTreeMap::new(),
            watched: BTreeMap::new(),
            sent: Vec::new(),
            halts: BTreeMap::new(),
            slow_link: None,
            counts: Default::default(),
            drops_filters: false,
        };
        let members: Vec<Member> = (0..count).map(member).collect();
        let layout = Layout::first(ClusterId(9), 16, cluster.replication_factor, members).unwrap();
        let layout = layout.in_mode(cluster.mode).unwrap();
        for i in 0..count {
            net.input(i, Input::Admin { token: 0, request: AdminRequest::Bootstrap(layout.clone()) });
        }
        // A node answers the fence only over a link of its own, so the first questions come too early.
        for i in (0..count).chain(0..count) {
            for j in (0..count).filter(|j| *j != i) {
                net.link(i, j);
            }
        }
        net
    }

    fn input(&mut self, node: usize, input: Input) {
        self.input_all(node, [input]);
    }

    /// The first step takes all of `inputs` as one batch. Whatever follows from it comes one by
    /// one.
    fn input_all(&mut self, node: usize, inputs: impl IntoIterator<Item = Input>) {
        let mut queue = VecDeque::new();
        self.batch(node, inputs, &mut queue);
        while let Some((i, input)) = queue.pop_front() {
            self.batch(i, [input], &mut queue);
        }
    }

    fn batch(&mut self, i: usize, inputs: impl IntoIterator<Item = Input>, queue: &mut VecDeque<(usize, Input)>) {
        let inputs: Vec<Input> = inputs.into_iter().collect();
        let foreseen = inputs.iter().map(|input| self.nodes[i].reads_of(input, &self.stores[i])).collect();
        let mut store = counted::Counted::new(&mut self.stores[i], foreseen, self.counts);
        let (mut effects, commit) = self.nodes[i].run_batch(&mut store, self.now, inputs).unwrap();
        self.counts = store.finish();
        if !self.unsynced.contains(&i) {
            self.stores[i].sync_to(commit);
            effects.extend(self.nodes[i].synced(commit));
        }
        self.deliver(i, effects, queue);
    }

    fn deliver(&mut self, i: usize, effects: Vec<Effect>, queue: &mut VecDeque<(usize, Input)>) {
        for effect in effects {
            match effect {
                Effect::Reply { token, outcome } => {
                    assert!(self.replies.insert(token, outcome).is_none(), "two replies to {token}");
                }
                Effect::Watched { token, outcome } => {
                    assert!(self.watched.insert(token, outcome).is_none(), "two answers to {token}");
                }
                Effect::Send { to, mut envelope, .. } => {
                    if self.drops_filters {
                        listing::drop_filter(&mut envelope.message);
                        damage::drop_healing(&mut envelope.message);
                    }
                    self.sent.push((i, to, envelope.message.clone()));
                    let target = to.0 as usize - 1;
                    let is_there = target < self.nodes.len();
                    if is_there && !self.cut.contains(&i) && !self.cut.contains(&target) {
                        let from = Incarnation(i as u64 + 1);
                        match self.slow_link.as_mut().filter(|link| link.carries(target, &envelope)) {
                            Some(link) => link.push(from, envelope, self.now),
                            None => queue.push_back((target, Input::Peer { from, at: self.now, envelope })),
                        }
                    }
                }
                Effect::AdminReply { token: 0, reply: AdminReply::Refused(why) } => panic!("{why}"),
                Effect::AdminReply { token, reply } => drop(self.admin_replies.insert(token, reply)),
                Effect::Halt(why) => match self.halts.get_mut(&i) {
                    Some(place) => *place = Some(why),
                    None => panic!("{why}"),
                },
                _ => {}
            }
        }
    }

    /// Opens node `i` on `store`, as the next boot of that disk, and links it up again.
    fn restart(&mut self, i: usize, store: MemStore) {
        let mut settings = self.nodes[i].shared.settings.clone();
        settings.seed += 1;
        self.stores[i] = store;
        self.nodes[i] = Node::open(settings, &mut self.stores[i], self.now).unwrap();
        self.sync(i);
        let me = Incarnation(i as u64 + 1);
        for j in (0..self.nodes.len()).filter(|j| *j != i) {
            self.input(j, Input::LinkDown { peer: me });
            self.link(j, i);
            self.link(i, j);
        }
    }

    /// Tells node `from` that it has dialled node `to`.
    fn link(&mut self, from: usize, to: usize) {
        let (peer, process) = (Incarnation(to as u64 + 1), self.nodes[to].process());
        self.input(from, Input::LinkUp { peer, process, synced: CommitNo(0), level: LEVEL });
    }

    fn sync(&mut self, i: usize) {
        self.unsynced.remove(&i);
        self.sync_to(i, self.stores[i].last_commit());
    }

    fn sync_to(&mut self, i: usize, commit: CommitNo) {
        self.stores[i].sync_to(commit);
        let effects = self.nodes[i].synced(commit);
        let mut queue = VecDeque::new();
        self.deliver(i, effects, &mut queue);
        while let Some((node, input)) = queue.pop_front() {
            self.input(node, input);
        }
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.now = self.now.plus(10);
            while let Some((node, input)) = self.slow_link.as_mut().and_then(|link| link.pop(self.now)) {
                self.input(node, input);
            }
            for i in 0..self.nodes.len() {
                self.input(i, Input::Tick);
            }
        }
    }

    fn cut(&mut self, i: usize) {
        self.cut.insert(i);
        let peer = Incarnation(i as u64 + 1);
        for j in (0..self.nodes.len()).filter(|j| *j != i) {
            self.input(j, Input::LinkDown { peer });
        }
    }

    fn heal(&mut self, i: usize) {
        self.cut.remove(&i);
        for j in (0..self.nodes.len()).filter(|j| *j != i) {
            self.link(j, i);
        }
    }

    fn put(&mut self, node: usize, token: u64, put: Put) {
        let (at, request) = (self.now, Request::Put(put));
        self.input(node, Input::Client { token, has_priority: false, at, request });
    }

    fn get(&mut self, node: usize, token: u64, is_monotonic: bool) -> (Vec<Option<Bytes>>, Bytes) {
        let get = Get {
            key: key(),
            mode: ReadMode::monotonic_if(is_monotonic),
            max_age_ms: 0,
            r: 0,
            timeout_ms: 0,
            wanted: Default::default(),
        };
        self.input(node, Input::Client { token, has_priority: false, at: self.now, request: Request::Get(get) });
        match self.replies.get(&token).unwrap_or_else(|| panic!("no reply to {token}")) {
            Ok(Reply::Get { siblings, context, .. }) => {
                (siblings.iter().map(|p| p.value.clone()).collect(), context.clone())
            }
            other => panic!("{other:?}"),
        }
    }

    fn owners(&self) -> (Vec<usize>, Vec<usize>) {
        let partition = self.nodes[0].shared.partition_of(&key());
        let index = |n: Vec<Incarnation>| n.iter().map(|n| n.0 as usize - 1).collect();
        (index(self.nodes[0].shared.primaries(partition)), index(self.nodes[0].shared.fallbacks(partition)))
    }
}

fn key() -> Key {
    Key::new("b", "k")
}

fn put_of(value: &'static str, request: u128) -> Put {
    Put {
        key: key(),
        write: Write::value(Some(Bytes::from_static(value.as_bytes()))),
        ttl_ms: None,
        request: RequestId(request),
        is_retry: false,
        user: Bytes::new(),
        r: 0,
        w: 0,
        timeout_ms: 0,
    }
}

fn five() -> Net {
    Net::new(5, ClusterConfig { replicas: 5, partitions: 16, ..ClusterConfig::default() })
}

fn value(text: &'static str) -> Option<Bytes> {
    Some(Bytes::from_static(text.as_bytes()))
}

fn envelope_of(boot: u32, message: Message) -> Envelope {
    Envelope {
        layout_version: 1,
        boot,
        nonce: 0,
        synced: CommitNo(1),
        trace: None,
        stamp: Default::default(),
        health: Default::default(),
        row: 1,
        message,
    }
}

#[test]
fn any_node_takes_a_put_and_any_node_shows_it() {
    let mut net = five();
    for node in 0..5 {
        net.put(node, node as u64, put_of("v", node as u128).with_intent(Intent::OverwriteAll));
        assert!(matches!(net.replies[&(node as u64)], Ok(Reply::Put { .. })), "{:?}", net.replies[&(node as u64)]);
        assert_eq!(net.get((node + 2) % 5, 100 + node as u64, node % 2 == 0).0, [value("v")]);
    }
}

#[test]
fn a_node_shows_what_it_stores_itself_and_asks_nobody() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    let away = owners[2];
    net.cut(away);
    net.put(owners[0], 1, put_of("v", 1));
    let shown = |net: &Net, node: usize| net.nodes[node].peek(&net.stores[node], &[key()]).unwrap().unwrap().remove(0);
    let seen = Peeked { is_owned: true, is_known: true, values: vec![Bytes::from_static(b"v")] };
    assert_eq!(shown(&net, owners[0]), seen);
    assert_eq!(shown(&net, away), Peeked { is_owned: true, ..Peeked::default() }, "the write did not reach it");
    for fallback in fallbacks {
        assert_eq!(shown(&net, fallback), Peeked::default(), "a node does not show its hints");
    }
    let sent = net.sent.len();
    let held = |node: usize| net.nodes[node].inspect(&net.stores[node], &key()).unwrap().unwrap();
    let hints: Vec<_> = (0..net.nodes.len()).flat_map(|node| held(node).hints).collect();
    assert_eq!(hints, [(net.nodes[away].shared.me(), held(owners[0]).record.unwrap())], "an inspection shows them");
    assert!(held(away).is_owner && held(away).record.is_none());
    net.input(away, Input::Admin { token: 0, request: AdminRequest::Peek(vec![key()]) });
    assert_eq!((net.sent.len(), shown(&net, away).is_known), (sent, false), "looking repairs nothing");
    net.put(owners[0], 2, Put { write: Write::value(None), ..put_of("", 2) }.with_intent(Intent::OverwriteAll));
    assert_eq!(shown(&net, owners[0]), Peeked { values: Vec::new(), ..seen });
}

#[test]
fn a_put_is_answered_only_when_w_disks_have_it() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.unsynced.extend(owners.iter().copied());
    net.put(owners[0], 1, put_of("v", 1));
    assert!(!net.replies.contains_key(&1));
    net.sync(owners[1]);
    assert!(!net.replies.contains_key(&1));
    net.sync(owners[0]);
    assert!(net.replies[&1].is_ok());
}

#[test]
fn a_context_replaces_and_a_blind_put_adds_a_sibling() {
    let mut net = five();
    net.put(0, 1, put_of("a", 1));
    net.put(1, 2, put_of("b", 2));
    let (both, context) = net.get(2, 3, false);
    assert_eq!(both.len(), 2);
    net.put(3, 4, put_of("c", 4).with_context(context));
    assert_eq!(net.get(4, 5, false).0, [value("c")]);
}

#[test]
fn create_only_refuses_a_live_value_and_takes_a_tombstone() {
    let mut net = five();
    net.put(0, 1, put_of("a", 1));
    net.put(1, 2, put_of("b", 2).with_intent(Intent::CreateOnly));
    assert_eq!(net.replies[&2], Err(Failure::AlreadyExists { siblings: 1 }));
    let context = net.get(2, 3, false).1;
    net.put(2, 4, Put { write: Write::value(None), ..put_of("", 4) }.with_context(context));
    net.put(3, 5, put_of("b", 5).with_intent(Intent::CreateOnly));
    assert!(net.replies[&5].is_ok(), "{:?}", net.replies[&5]);
    assert_eq!(net.get(4, 6, true).0, [value("b")]);
}

#[test]
fn a_retry_through_another_coordinator_is_recognised() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.put(owners[0], 1, put_of("a", 1));
    net.put(owners[1], 2, Put { is_retry: true, ..put_of("a", 1) });
    assert!(matches!(net.replies[&2], Ok(Reply::Put { was_applied: true, .. })), "{:?}", net.replies[&2]);
    assert_eq!(net.get(0, 3, false).0, [value("a")]);
}

#[test]
fn a_write_outlives_two_lost_primaries_and_its_hints_go_home() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.cut(owners[1]);
    net.cut(owners[2]);
    net.put(fallbacks[0], 1, put_of("v", 1));
    assert!(matches!(net.replies[&1], Ok(Reply::Put { .. })), "{:?}", net.replies[&1]);
    net.heal(owners[1]);
    net.heal(owners[2]);
    net.pass(5_000);
    for owner in owners {
        let record = load(&net.stores[owner], &key()).unwrap().unwrap().record;
        assert_eq!(record.state.live_count(0), 1, "owner {owner}");
    }
    assert!(net.nodes.iter().all(|n| n.hints.iter().all(|(_, count, _)| count == 0)));
}

#[test]
fn a_strict_cluster_refuses_what_a_sloppy_one_takes() {
    let cluster = ClusterConfig { replicas: 5, partitions: 16, sloppy: false, ..ClusterConfig::default() };
    let mut net = Net::new(5, cluster);
    let (owners, _) = net.owners();
    net.cut(owners[1]);
    net.cut(owners[2]);
    net.put(owners[0], 1, put_of("v", 1));
    let expected = Failure::QuorumNotReached { needed: 2, primaries: 1, fallbacks: 2, maybe_applied: true };
    assert_eq!(net.replies[&1], Err(expected));
}

#[test]
fn a_foreign_context_and_an_empty_key_are_refused() {
    let mut net = five();
    net.put(0, 1, put_of("v", 1).with_context(Bytes::from_static(b"nonsense")));
    assert!(matches!(net.replies[&1], Err(Failure::BadContext(_))));
    net.put(0, 2, Put { key: Key::new("b", ""), ..put_of("v", 2) });
    assert!(matches!(net.replies[&2], Err(Failure::InvalidArgument(_))));
    net.put(0, 3, Put { w: 4, ..put_of("v", 3) });
    assert!(matches!(net.replies[&3], Err(Failure::InvalidArgument(_))));
}

#[test]
fn a_forward_that_the_network_doubled_mints_once_even_while_it_reads() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.cut.insert(fallbacks[0]);
    net.put(fallbacks[0], 1, put_of("v", 1).with_intent(Intent::OverwriteAll));
    net.cut.clear();
    let (_, to, message) = net.sent.iter().find(|(_, _, m)| matches!(m, Message::Forward { .. })).unwrap().clone();
    let envelope = Envelope { synced: CommitNo(0), ..envelope_of(1, message) };
    let from = Incarnation(fallbacks[0] as u64 + 1);
    let forward = Input::Peer { from, at: net.now, envelope };
    net.input_all(to.0 as usize - 1, [forward.clone(), forward]);
    let owner = owners[0];
    let record = load(&net.stores[owner], &key()).unwrap().unwrap().record;
    assert_eq!(record.state.dots().count(), 1, "{record:?}");
    let answers = net.sent.iter().filter(|(_, _, m)| matches!(m, Message::ForwardReply { .. }));
    assert_eq!(answers.count(), 1);
}

#[test]
fn two_attempts_that_read_at_once_on_one_coordinator_mint_once() {
    let mut net = five();
    let (owners, _) = net.owners();
    let put = put_of("v", 1).with_intent(Intent::OverwriteAll);
    let at = net.now;
    let first = Input::Client { token: 1, has_priority: false, at, request: Request::Put(put.clone()) };
    let again =
        Input::Client { token: 2, has_priority: false, at, request: Request::Put(Put { is_retry: true, ..put }) };
    net.input_all(owners[0], [first, again]);
    let are_one = matches!((&net.replies[&1], &net.replies[&2]),
        (Ok(Reply::Put { was_applied: one, .. }), Ok(Reply::Put { was_applied: other, .. })) if one != other);
    assert!(are_one, "{:?}", net.replies);
}

#[test]
fn a_hint_that_had_no_space_is_no_proof_that_a_put_was_applied() {
    let limits = crate::base::config::Limits { hint_bytes_max: 40, ..Default::default() };
    let mut net = Net::new(5, ClusterConfig { replicas: 5, partitions: 16, limits, ..ClusterConfig::default() });
    let (owners, fallbacks) = net.owners();
    owners.iter().for_each(|owner| net.cut(*owner));
    net.put(fallbacks[0], 1, Put { w: 1, ..put_of("v", 1) });
    assert!(net.replies[&1].is_err(), "{:?}", net.replies[&1]);
    net.put(fallbacks[1], 2, Put { r: 1, w: 1, is_retry: true, ..put_of("v", 1) });
    assert!(net.replies[&2].is_err(), "nobody holds the write, but: {:?}", net.replies[&2]);
}

/// Otherwise a client would take the write for one that has replaced all that was there.
#[test]
fn who_replaced_what_stand_ins_showed_does_not_call_that_strict() {
    let mut net = five();
    let (owners, _) = net.owners();
    let overwrite = |w: u32| Put { w, ..put_of("v", u128::from(w) + 1) }.with_intent(Intent::OverwriteAll);
    let is_strict = |net: &Net, token: u64| match &net.replies[&token] {
        Ok(Reply::Put { achieved, .. }) => achieved.is_strict,
        other => panic!("{other:?}"),
    };
    net.put(owners[0], 1, overwrite(2));
    assert!(is_strict(&net, 1));
    net.cut(owners[1]);
    net.cut(owners[2]);
    net.put(owners[0], 2, overwrite(1));
    assert!(!is_strict(&net, 2), "one owner was enough to write, but not to read");
    net.put(owners[0], 3, Put { w: 1, ..put_of("w", 9) });
    assert!(is_strict(&net, 3), "it read nothing");
    net.heal(owners[1]);
    net.heal(owners[2]);
    net.put(owners[1], 4, Put { is_retry: true, ..overwrite(1) });
    assert!(!is_strict(&net, 4), "a retry does not know what the first attempt had read");
}

mod admission;
mod bounds;
mod copies;
mod counted;
mod damage;
mod deletes;
mod features;
mod gets;
mod index;
mod layouts;
mod led;
mod listing;
mod liveness;
mod maps;
mod members;
mod quotas;
mod reads;
mod reaping;
mod refusals;
mod retries;
mod safety;
mod slow_links;
mod watches;
