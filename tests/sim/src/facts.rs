//! What the simulator saw: the puts that clients sent, the dots that nodes minted, and everything
//! that each disk ever had synced.
//! Invariant: facts come from messages, disks and clients. They never come from the memory of a
//! node, which may be wrong.
//! The highest counter of an actor stands for all of its earlier events too, because states travel
//! whole (`node/core/src/data/causality.rs`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::causality::{Actor, Context, Dot, Payload, State};
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{Get, Intent, Put, Request};
use driftkv_core::id::{Key, PartitionId, RequestId};
use driftkv_core::layout::Layout;
use driftkv_core::record::Record;
use driftkv_core::store::Space;
use driftkv_core::time::Time;
use driftkv_core::tree::item_hash;

use crate::world::clusters::context_in;
use crate::world::disk::Write;
use crate::world::{MACHINES_MAX, PARTITIONS, incarnation, index, is_node};

/// A put that a client sent, once or several times.
#[derive(Debug, Clone)]
pub struct Sent {
    /// The put as it was first sent.
    pub put: Put,
    /// The events that its context covers.
    pub context: Context,
    /// The requests whose values the client had seen when it received the context.
    pub seen: BTreeSet<RequestId>,
    /// How many times it was sent.
    pub attempts: u32,
    /// How many attempts were refused and certainly had no effect.
    pub refusals: u32,
    /// Whether the client received a success.
    pub is_acknowledged: bool,
    /// The most primaries that a success named.
    pub primaries: u32,
}

/// A write event, as it was first seen.
#[derive(Debug, Clone)]
pub struct Mint {
    /// The request and the value that it wrote.
    pub payload: Payload,
    /// How many times its node had been started by then.
    pub boot: u32,
    /// The state right after the write. An event that this state knows but does not show was
    /// covered by then.
    pub after: State,
    /// The fastest clock of all nodes at that time.
    pub clock: Time,
}

/// The events that a disk or the memory of a node knows. For each key and actor, this is the
/// highest counter, which includes all lower ones.
pub type Tops = BTreeMap<(Key, Actor), u64>;

/// Everything that was seen of one cluster.
pub struct Facts {
    /// The newest layout that any node has adopted.
    pub layout: Layout,
    /// All of them, by version.
    pub layouts: BTreeMap<u64, Layout>,
    /// The node whose data counts as gone. Every write with W=2 must outlive one such loss at any time.
    pub lost: Option<usize>,
    /// Further ones. The cluster has come to rest after each of them, or had just done so.
    pub also_lost: BTreeSet<usize>,
    /// The last put that was sent before two disks were lost at once. They may have been the only ones to know it.
    pub forgotten_up_to: Option<RequestId>,
    /// The node whose disk was rolled back, and the first node that was created after that.
    pub rolled_back: Option<(usize, usize)>,
    /// The node whose disk was rolled back while nobody could tell. It may serve, and it may halt.
    pub set_back: Option<usize>,
    /// The events that only a damaged record had among the owners.
    pub sole: BTreeSet<(Key, Dot)>,
    /// The puts of which a node has lost the dedup record or the value to damage.
    pub unrecorded: BTreeSet<(usize, RequestId)>,
    /// The version of the layout by which each node goes, and the newest one that its disk ever had.
    versions: Vec<(u64, u64)>,
    /// What the synced disk of each node holds now, by the place of the record.
    held: Vec<BTreeMap<(Space, Bytes), (Key, State)>>,
    /// The writers that were reaped, with all that was known of them.
    pub reaped: BTreeMap<Key, State>,
    /// What the clock of each node last showed.
    pub clocks: Vec<Time>,
    /// The quorums and limits.
    pub config: ClusterConfig,
    /// The puts of all clients, by request id.
    pub sent: BTreeMap<RequestId, Sent>,
    /// The request behind each client token, and the node that received it.
    pub asked: BTreeMap<u64, (usize, Request)>,
    /// All write events, by key and dot.
    pub mints: BTreeMap<(Key, Dot), Mint>,
    /// The dots that each put received.
    pub dots_of: BTreeMap<RequestId, BTreeSet<Dot>>,
    /// The number of covered values that came back because a retry through a second coordinator
    /// wrote them again. This is allowed.
    pub returned_by_retry: usize,
    /// The events that each node has ever had on its synced disk, including hints.
    on_disk: Vec<Tops>,
    /// The events that each node has learned in this boot from answers to its fetches.
    fetched: Vec<Tops>,
    /// How many times each node was started.
    boots: Vec<u32>,
    /// The puts whose values each node has ever shown in a synced record of data.
    shown: Vec<BTreeSet<(Key, RequestId)>>,
    /// The item hash of each record that a node has ever had synced.
    hashes: Vec<BTreeSet<u64>>,
}

impl Facts {
    /// No facts yet.
    pub fn new(layout: Layout, config: ClusterConfig) -> Facts {
        let count = MACHINES_MAX;
        Facts {
            layouts: BTreeMap::from([(layout.version, layout.clone())]),
            lost: None,
            also_lost: BTreeSet::new(),
            forgotten_up_to: None,
            reaped: BTreeMap::new(),
            clocks: vec![Time(0); count],
            rolled_back: None,
            set_back: None,
            sole: BTreeSet::new(),
            unrecorded: BTreeSet::new(),
            versions: vec![(0, 0); count],
            held: vec![BTreeMap::new(); count],
            layout,
            config,
            sent: BTreeMap::new(),
            asked: BTreeMap::new(),
            mints: BTreeMap::new(),
            dots_of: BTreeMap::new(),
            returned_by_retry: 0,
            on_disk: vec![Tops::new(); count],
            fetched: vec![Tops::new(); count],
            boots: vec![0; count],
            shown: vec![BTreeSet::new(); count],
            hashes: vec![BTreeSet::new(); count],
        }
    }

    /// Whether the data of `node` counts as gone.
    pub fn is_lost(&self, node: usize) -> bool {
        self.lost == Some(node) || self.also_lost.contains(&node)
    }

    /// Whether `node` is one of the N owners of `key`, and always was.
    pub fn is_primary(&self, node: usize, key: &Key) -> bool {
        let reads = |layout: &Layout| {
            layout.row(key.partition(PARTITIONS)).iter().any(|slot| slot.reader() == Some(incarnation(node)))
        };
        self.layouts.values().all(reads)
    }

    /// Records a write that is not synced yet. Returns whether it is of a layout that nobody had before.
    pub fn note_adopted(&mut self, node: usize, write: &Write) -> bool {
        let Some(layout) = layout_in(write) else { return false };
        self.versions[node].0 = layout.version;
        let is_new = layout.version > self.layout.version;
        if is_new {
            self.layouts.insert(layout.version, layout.clone());
            self.layout = layout;
        }
        is_new
    }

    /// The layout by which `node` goes.
    pub fn layout_of(&self, node: usize) -> Option<&Layout> {
        self.layouts.get(&self.versions[node].0)
    }

    /// The newest version of the layout that `node` ever had synced.
    pub fn version_on_disk(&self, node: usize) -> u64 {
        self.versions[node].1
    }

    /// Whether the synced record that `node` has of `key` now knows this event.
    pub fn stores_now(&self, node: usize, key: &Key, dot: Dot) -> bool {
        self.held[node].get(&(Space::Data, key.storage_key())).is_some_and(|(_, state)| state.knows(dot))
    }

    /// The partitions of the hints on the synced disk of `node`.
    pub fn hinted(&self, node: usize) -> impl Iterator<Item = PartitionId> {
        self.held[node].range((Space::Hints, Bytes::new())..).map(|(_, (key, _))| key.partition(PARTITIONS))
    }

    /// Records a new put, whose client has `seen` the values of these puts.
    pub fn note_put(&mut self, put: &Put, seen: &BTreeSet<RequestId>) {
        let context = context_in(put.write.context(), &put.key).expect("a token that was given for this key");
        let (put, seen, attempts, refusals, primaries) = (put.clone(), seen.clone(), 1, 0, 0);
        self.sent
            .insert(put.request, Sent { put, context, seen, attempts, refusals, is_acknowledged: false, primaries });
    }

    /// Records the puts that another cluster knows of. This one may get their values, but has promised nothing.
    pub fn inherit_puts(&mut self, other: &Facts) {
        other.sent.values().for_each(|sent| self.note_put(&sent.put, &sent.seen));
    }

    /// Whether `node` was a member of the first layout.
    pub fn is_founder(&self, node: usize) -> bool {
        self.layouts.values().next().is_some_and(|first| first.member(incarnation(node)).is_some())
    }

    /// Records a request of a client.
    pub fn ask(&mut self, node: usize, token: u64, request: &Request) {
        self.asked.insert(token, (node, request.clone()));
    }

    /// The put behind a token, if it is one.
    pub fn put_of(&self, token: u64) -> Option<&Put> {
        match self.asked.get(&token) {
            Some((_, Request::Put(put))) => Some(put),
            _ => None,
        }
    }

    /// The get behind a token, if it is one.
    pub fn get_of(&self, token: u64) -> Option<&Get> {
        match self.asked.get(&token) {
            Some((_, Request::Get(get))) => Some(get),
            _ => None,
        }
    }

    /// Records each dot that `state` shows for the first time, together with this state.
    pub fn note_state(&mut self, key: &Key, state: &State) {
        for (dot, payload) in state.dots() {
            self.mints.entry((key.clone(), dot)).or_insert_with(|| {
                self.dots_of.entry(payload.request).or_default().insert(dot);
                let boot = if is_node(dot.actor.incarnation) { self.boots[index(dot.actor.incarnation)] } else { 0 };
                Mint {
                    payload: payload.clone(),
                    boot,
                    after: state.clone(),
                    clock: self.clocks.iter().copied().max().unwrap_or_default(),
                }
            });
        }
    }

    /// Records that these writes are durable on the disk of `node`.
    pub fn note_synced(&mut self, node: usize, writes: &[Write]) {
        for write in writes {
            if let Some(layout) = layout_in(write) {
                self.versions[node].1 = self.versions[node].1.max(layout.version);
            }
            let place = (write.space, write.key.clone());
            if write.new.is_none()
                && let Some((key, _)) = self.held[node].remove(&place)
                && write.space == Space::Data
            {
                self.shown[node].retain(|(shown, _)| *shown != key);
            }
            let Some((key, state)) = state_of(write.space, &write.key, write.new.as_ref()) else { continue };
            raise(&mut self.on_disk[node], &key, &state.context());
            if write.space == Space::Data {
                self.shown[node].extend(state.dots().map(|(_, payload)| (key.clone(), payload.request)));
            }
            self.hashes[node].insert(item_hash(&key.storage_key(), state.hash()));
            self.held[node].insert(place, (key, state));
        }
    }

    /// Records that an answer to a fetch of `node` contained this state.
    pub fn note_fetched(&mut self, node: usize, key: &Key, state: &State) {
        raise(&mut self.fetched[node], key, &state.context());
    }

    /// Records that `node` starts. Its memory is empty then.
    pub fn note_boot(&mut self, node: usize) {
        self.fetched[node].clear();
        self.versions[node].0 = self.versions[node].1;
        self.boots[node] += 1;
    }

    /// How many times `node` was started.
    pub fn boot_of(&self, node: usize) -> u32 {
        self.boots[node]
    }

    /// Whether the disk of `node` ever had this event, shown or covered.
    pub fn has_on_disk(&self, node: usize, key: &Key, actor: Actor, top: u64) -> bool {
        self.on_disk[node].get(&(key.clone(), actor)).is_some_and(|known| *known >= top)
    }

    /// Whether another node, which had this event on disk, has shown it to `node` in this boot.
    pub fn has_fetched(&self, node: usize, key: &Key, actor: Actor, top: u64) -> bool {
        self.fetched[node].get(&(key.clone(), actor)).is_some_and(|known| *known >= top)
    }

    /// Whether the disk of `node`, an owner of `key`, ever showed the value of this put.
    pub fn has_held(&self, node: usize, key: &Key, request: RequestId) -> bool {
        self.shown[node].contains(&(key.clone(), request))
    }

    /// Whether the disk of `node` ever had a record with this hash of its key and its state.
    pub fn had_hash(&self, node: usize, item_hash: u64) -> bool {
        self.hashes[node].contains(&item_hash)
    }

    /// Whether the writer of this event was reaped after it.
    pub fn is_reaped(&self, key: &Key, dot: Dot) -> bool {
        self.reaped.get(key).is_some_and(|reaped| reaped.knows(dot))
    }

    /// How many primaries, and how many other nodes, have ever had a dot of this put on disk.
    pub fn holders(&self, key: &Key, request: RequestId) -> (u32, u32) {
        let dots = self.dots_of.get(&request);
        let has =
            |node: usize| dots.is_some_and(|dots| dots.iter().any(|d| self.has_on_disk(node, key, d.actor, d.counter)));
        let holders: Vec<usize> = (0..MACHINES_MAX).filter(|node| has(*node)).collect();
        let primaries = holders.iter().filter(|node| self.is_primary(**node, key)).count();
        (primaries as u32, (holders.len() - primaries) as u32)
    }

    /// Whether `request` was allowed to cover `dot`, which `other` wrote. There are two ways. The
    /// client had seen the value and sent a context that covers it. Or the put replaces everything
    /// that the replicas showed, and the state right after it had the dot covered.
    pub fn may_cover(&self, key: &Key, request: RequestId, dot: Dot, other: RequestId) -> bool {
        let Some(sent) = self.sent.get(&request).filter(|s| s.put.key == *key) else { return false };
        // Any put may cover what has expired, by the clock of its coordinator or of the read before it.
        let has_expired =
            |by: &Mint| hides(&by.after, dot) && self.mints[&(key.clone(), dot)].payload.is_expired(by.clock.0);
        if self.mints_of(key, request).any(|(_, by)| has_expired(by)) {
            return true;
        }
        match sent.put.write.intent() {
            Some(Intent::WithContext) => covers(&sent.context, dot) && sent.seen.contains(&other),
            Some(Intent::OverwriteAll) => self.mints_of(key, request).any(|(_, m)| hides(&m.after, dot)),
            Some(Intent::AddSibling | Intent::Import | Intent::CreateOnly) | None => false,
        }
    }

    /// Whether `put` must be recognised if it is sent again now. It must if its read shares an
    /// owner with an earlier success. In a sloppy cluster the read may meet stand-ins only. A disk
    /// that was set back unnoticed may be the shared owner, and has forgotten the put.
    pub fn must_recognise(&self, put: &Put, sent: &Sent) -> bool {
        let r = if put.r == 0 { self.config.read_quorum } else { put.r };
        let forgetful = u32::from(self.set_back.is_some());
        let reads = put.is_retry || matches!(put.write.intent(), Some(Intent::OverwriteAll | Intent::CreateOnly));
        let is_owed = reads && !self.config.sloppy && Some(put.request) > self.forgotten_up_to;
        is_owed && sent.primaries + r > self.config.replication_factor + forgetful
    }

    /// The write events of a put, with their dots.
    pub fn mints_of(&self, key: &Key, request: RequestId) -> impl Iterator<Item = (Dot, &Mint)> {
        let dots = self.dots_of.get(&request).into_iter().flatten();
        dots.filter_map(|dot| self.mints.get(&(key.clone(), *dot)).map(|mint| (*dot, mint)))
    }
}

/// The layout that this write stores, if any.
pub fn layout_in(write: &Write) -> Option<Layout> {
    let bytes = write.new.as_ref().filter(|_| write.space == Space::Meta && write.key == "layout")?;
    Some(Layout::decode(bytes.clone()).expect("a node stores whole layouts"))
}

fn raise(tops: &mut Tops, key: &Key, context: &Context) {
    for (actor, top) in &context.0 {
        let known = tops.entry((key.clone(), *actor)).or_default();
        *known = (*known).max(*top);
    }
}

/// Whether a context covers a dot.
pub fn covers(context: &Context, dot: Dot) -> bool {
    context.0.get(&dot.actor).is_some_and(|top| *top >= dot.counter)
}

/// Whether a state shows a dot.
pub fn shows(state: &State, dot: Dot) -> bool {
    state.dots().any(|(shown, _)| shown == dot)
}

/// Whether a state knows a dot and has it covered.
pub fn hides(state: &State, dot: Dot) -> bool {
    state.knows(dot) && !shows(state, dot)
}

/// The key and the state in a record of data or of a hint. `None` for other records and for
/// deletes.
pub fn state_of(space: Space, place: &Bytes, value: Option<&Bytes>) -> Option<(Key, State)> {
    let storage_key = match space {
        Space::Meta | Space::Backlog => return None,
        Space::Data => place.clone(),
        Space::Hints => place.slice(8..),
    };
    let record = Record::decode(place, value?.clone()).expect("a whole record");
    Some((Key::from_storage_key(&storage_key).expect("a storage key"), record.state))
}
