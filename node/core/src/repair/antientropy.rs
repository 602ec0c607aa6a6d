//! Anti-entropy: two owners of a partition compare what they store, and exchange what differs.
//! Follows Dynamo (SOSP 2007) 4.7; `message` has the arrows. See `docs/design.md`, Anti-entropy.
//!
//! - A round goes down both hash trees: root, branches, leaves, then keys with their state hashes.
//!   After that each side sends the states that the other lacks.
//! - The asker drives a round, and the other side keeps no memory of it. There is one round at a
//!   time for each partition and peer. A round that is not answered expires (`timeouts`).
//! - Partitions that may differ come first, but every second turn goes round all of them.
//! - Only the states that are sent are read whole. Listing and sending are limited in bytes as well as in
//!   number, so that large records do not hold up the node.
//!
//! Invariant: a message of a round is taken only from an owner, and an answer only while its round
//! is open.
//! Not here: the trees (`trees`), finding what differs (`compare`), merging what arrives
//! (`replica`).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use bytes::Bytes;

use crate::base::config::Mode;
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{Entry, Found, RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::{self, Covered};
use crate::data::causality::{Patch, State};
use crate::data::record::{PagedHead, Stored};
use crate::data::redis::is_evicted;
use crate::data::tree::{FANOUT, Tree};
use crate::placement::ring::Ring;
use crate::serve::replica::{Observer, Written};
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Message, Purpose, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::{Outbox, Release};
use crate::shared::peers::Peers;

mod compare;
#[cfg(test)]
mod tests;
mod timeouts;
mod trees;

use compare::{
    KEYS_MAX, KeyHash, choose_parts, differences, differing_leaves, is_key_of, list_keys, ranges_of, wanted,
};
use timeouts::Timeouts;
use trees::BUILD_ENTRIES;
pub(crate) use trees::Trees;

/// The most rounds that this node has open at once.
const EXCHANGES_MAX: usize = 8;
/// How many pairs of partition and peer one turn looks at before it leaves the rest to the next
/// turn.
const PAIRS_LOOKED_AT: u64 = 256;
/// Rounds that begin together on a node with nothing to repair.
const IDLE_ROUNDS: u64 = 5;

/// The trees of this node, and the rounds in which they are compared with those of its peers.
#[derive(Debug, Default)]
pub(crate) struct AntiEntropy {
    pub(crate) trees: Trees,
    me: Incarnation,
    replication_factor: u32,
    /// Whether the cluster has a leader. Then a state travels with the puts that its newest write has covered.
    is_leader_mode: bool,
    /// The time between two turns.
    interval_ms: u64,
    verify_interval_ms: u64,
    timeouts: Timeouts,
    /// Partitions that other protocols marked. The next turn adds them to `dirty` for every
    /// co-owner.
    marked: BTreeSet<PartitionId>,
    /// The partitions and peers that differ, or are likely to.
    dirty: BTreeSet<(PartitionId, Incarnation)>,
    last_dirty: (PartitionId, Incarnation),
    was_dirty: bool,
    /// Whether clients wait for what is repaired. Then each turn begins as many rounds as may be open.
    is_urgent: bool,
    turn: u64,
    /// The open rounds that this node began.
    exchanges: BTreeMap<u64, Exchange>,
    completed: BTreeMap<Incarnation, u64>,
    last_exchange: Time,
    next_build: Time,
}

#[derive(Clone, Copy, Debug)]
struct Exchange {
    partition: PartitionId,
    peer: Incarnation,
    since: Time,
}

/// The round that a message belongs to. `q` is the number of partitions of the ring.
#[derive(Clone, Copy)]
struct Round {
    peer: Incarnation,
    partition: PartitionId,
    q: u32,
    number: u64,
}

/// What a message of a round makes this node read.
pub(crate) enum Needs {
    Heads(Vec<RecordId>),
    Records(Vec<RecordId>),
}

impl AntiEntropy {
    pub(crate) fn new(settings: &Settings) -> AntiEntropy {
        AntiEntropy {
            me: settings.incarnation,
            replication_factor: settings.cluster.replication_factor,
            is_leader_mode: settings.cluster.mode != Mode::Leaderless,
            interval_ms: settings.tree_interval_ms,
            verify_interval_ms: settings.verify_interval_ms,
            timeouts: Timeouts::new(settings.replica_timeout_ms.saturating_mul(10)),
            ..AntiEntropy::default()
        }
    }

    /// Compares these partitions only. The next ticks build the trees that are new.
    pub(crate) fn set_partitions(&mut self, owned: &[PartitionId]) {
        self.trees.set_partitions(owned);
        self.dirty.retain(|(partition, _)| self.trees.owns(*partition));
        self.exchanges.retain(|_, exchange| self.trees.owns(exchange.partition));
    }

    /// Has this partition compared with all co-owners soon. Does nothing if this node does not own
    /// it.
    pub(crate) fn mark_dirty(&mut self, partition: PartitionId) {
        if self.trees.owns(partition) {
            self.marked.insert(partition);
        }
    }

    /// Has these partitions compared with `peer` as fast as possible.
    pub(crate) fn hurry(&mut self, partitions: impl Iterator<Item = PartitionId>, peer: Incarnation) {
        let owned = partitions.filter(|partition| self.trees.owns(*partition));
        self.dirty.extend(owned.map(|partition| (partition, peer)));
        self.is_urgent = true;
    }

    /// The number of partitions that differ from a co-owner's, or are likely to.
    pub(crate) fn count_dirty(&self) -> u32 {
        let dirty = self.dirty.iter().map(|(partition, _)| partition).chain(&self.marked);
        dirty.collect::<BTreeSet<_>>().len() as u32
    }

    /// How many rounds this node began and completed with each peer.
    pub(crate) fn completed(&self) -> &BTreeMap<Incarnation, u64> {
        &self.completed
    }

    /// Goes on building trees, and begins rounds if it is time.
    pub(crate) fn tick(&mut self, store: &dyn Store, outbox: &mut Outbox, peers: &Peers, ring: &Ring) {
        let now = outbox.now;
        self.exchanges.retain(|round, exchange| self.timeouts.waits_for(*round, *exchange, now));
        self.trees.verify_next(now, self.verify_interval_ms);
        // Under load there is a tick with every batch, and building at each of them would slow down
        // requests.
        let is_due = now >= self.next_build;
        let mut budget = if is_due { BUILD_ENTRIES } else { 0 };
        if is_due {
            self.next_build = now.plus(self.interval_ms);
        }
        while budget > 0
            && let Some(partition) = self.trees.next_pending()
        {
            let (cost, is_mismatch) = self.trees.build_step(store, partition, ring.partitions(), budget);
            budget = budget.saturating_sub(cost);
            if is_mismatch {
                outbox.observe(Event::TreeMismatch(partition));
            }
        }
        let rounds = self.rounds_due();
        if now >= self.last_exchange.plus(self.interval_ms.saturating_mul(rounds)) {
            self.last_exchange = now;
            self.is_urgent &= !self.dirty.is_empty();
            let rounds = if self.is_urgent { EXCHANGES_MAX as u64 } else { rounds };
            for _ in 0..rounds.min(EXCHANGES_MAX.saturating_sub(self.exchanges.len()) as u64) {
                self.begin_round(outbox, peers, ring);
            }
        }
    }

    /// The latest time at which the trees want a tick. It is soon if there is something to build or
    /// to repair. Otherwise ticks are rare, because each wake of an idle node costs CPU time.
    pub(crate) fn next_wake(&self, now: Time) -> Time {
        now.plus(self.interval_ms.saturating_mul(self.rounds_due()))
    }

    /// How many intervals lie between two turns, and how many rounds a turn begins. That is one
    /// while something is to be built or repaired. Otherwise it is [`IDLE_ROUNDS`], which compares as
    /// many pairs a second but wakes the node less often.
    fn rounds_due(&self) -> u64 {
        let is_idle = self.trees.next_pending().is_none() && self.dirty.is_empty() && self.marked.is_empty();
        if is_idle { IDLE_ROUNDS } else { 1 }
    }

    fn begin_round(&mut self, outbox: &mut Outbox, peers: &Peers, ring: &Ring) {
        let Some((partition, peer)) = self.next_pair(peers, ring) else { return };
        let Some(root) = self.trees.ready(partition).map(Tree::root) else { return };
        let round = outbox.new_op(Owner::Comparison).number;
        self.exchanges.insert(round, Exchange { partition, peer, since: outbox.now });
        outbox.send(Release::AfterSync, peer, Message::TreeRoot { partition, round, root });
    }

    /// The partition and the peer to compare next. Pairs that may differ come first, but every
    /// second turn goes round all pairs, so that none starves.
    fn next_pair(&mut self, peers: &Peers, ring: &Ring) -> Option<(PartitionId, Incarnation)> {
        let me = self.me;
        for partition in std::mem::take(&mut self.marked) {
            let owners = ring.primaries(partition).iter().filter(|owner| **owner != me);
            self.dirty.extend(owners.map(|owner| (partition, *owner)));
        }
        self.dirty.retain(|(partition, peer)| ring.is_primary(*partition, me) && ring.is_primary(*partition, *peer));
        let may = |partition, peer| peers.is_reachable(peer) && self.may_begin(partition, peer);
        if !self.was_dirty {
            let following = self.dirty.range((Bound::Excluded(self.last_dirty), Bound::Unbounded));
            let mut pairs = following.chain(self.dirty.range(..=self.last_dirty));
            if let Some(pair) = pairs.find(|(partition, peer)| may(*partition, *peer)).copied() {
                self.dirty.remove(&pair);
                self.last_dirty = pair;
                self.was_dirty = true;
                return Some(pair);
            }
        }
        let owned = ring.owned_by(me);
        let factor = u64::from(self.replication_factor).max(1);
        let pair_of = |turn: u64| {
            let at = (turn / factor).checked_rem(owned.len() as u64)?;
            let partition = *owned.get(at as usize)?;
            let peer = *ring.primaries(partition).get((turn % factor) as usize)?;
            (peer != me && may(partition, peer)).then_some((partition, peer))
        };
        let turns = self.turn..self.turn.saturating_add(PAIRS_LOOKED_AT);
        let found = turns.clone().find_map(|turn| pair_of(turn).map(|pair| (turn, pair)));
        self.turn = found.map_or(turns.end, |(turn, _)| turn.saturating_add(1));
        self.was_dirty = false;
        found.map(|(_, pair)| pair)
    }

    fn may_begin(&self, partition: PartitionId, peer: Incarnation) -> bool {
        let is_open = self.exchanges.values().any(|e| (e.partition, e.peer) == (partition, peer));
        !is_open && self.trees.ready(partition).is_some()
    }

    fn is_open(&self, round: u64, partition: PartitionId, peer: Incarnation) -> bool {
        self.exchanges.get(&round).is_some_and(|e| (e.partition, e.peer) == (partition, peer))
    }

    fn complete(&mut self, round: u64) {
        if let Some(exchange) = self.exchanges.remove(&round) {
            *self.completed.entry(exchange.peer).or_default() += 1;
        }
    }

    /// Takes any message of a round. Ignores it unless both sides own the partition and its tree is
    /// built here. An answer is also ignored if its round is not open.
    pub(crate) fn on_message(
        &mut self,
        (store, covered): (&dyn Store, &Covered),
        outbox: &mut Outbox,
        ring: &Ring,
        from: Incarnation,
        message: Message,
    ) -> Result<(), StoreError> {
        let (partition, number, is_answer) = match &message {
            Message::TreeSame { partition, round }
            | Message::TreeBranches { partition, round, .. }
            | Message::TreeKeys { partition, round, .. } => (*partition, *round, true),
            Message::TreeRoot { partition, round, .. }
            | Message::TreeLeaves { partition, round, .. }
            | Message::TreeWant { partition, round, .. } => (*partition, *round, false),
            _ => return Ok(()),
        };
        let is_shared = ring.is_primary(partition, self.me) && ring.is_primary(partition, from);
        let is_expected = !is_answer || self.is_open(number, partition, from);
        if is_shared && is_answer {
            let is_last = !matches!(message, Message::TreeBranches { .. });
            let again = self.timeouts.on_answer(number, self.exchanges.get(&number).copied(), is_last, outbox.now);
            self.dirty.extend(again);
        }
        if !is_shared || !is_expected {
            return Ok(());
        }
        let Some(tree) = self.trees.ready(partition) else { return Ok(()) };
        let round = Round { peer: from, partition, q: ring.partitions(), number };
        let is_well_formed = match message {
            Message::TreeRoot { root, .. } => {
                let answer = if tree.root() == root {
                    Message::TreeSame { partition, round: number }
                } else {
                    Message::TreeBranches { partition, round: number, branches: tree.branches() }
                };
                outbox.send(Release::AfterSync, from, answer);
                true
            }
            Message::TreeSame { .. } => {
                self.complete(number);
                true
            }
            Message::TreeBranches { branches, .. } => self.on_branches(outbox, round, &branches),
            Message::TreeLeaves { leaves, .. } => self.on_leaves(store, outbox, round, &leaves)?,
            Message::TreeKeys { leaves, keys, .. } => self.on_keys((store, covered), outbox, round, &leaves, &keys)?,
            Message::TreeWant { keys, .. } => self.on_want((store, covered), outbox, round, &keys)?,
            _ => true,
        };
        if !is_well_formed {
            outbox.observe(Event::MalformedMessage(from));
        }
        Ok(())
    }

    /// What `message` would read, by the index alone; `None` if nothing.
    pub(crate) fn needs(&self, store: &dyn Store, q: u32, message: &Message) -> Option<Needs> {
        match message {
            Message::TreeLeaves { partition, round, leaves } => {
                let differing = differing_leaves(self.trees.ready(*partition)?, leaves)?;
                let parts = choose_parts(store, *partition, q, *round, &differing);
                Some(Needs::Heads(parts.into_iter().flat_map(|(_, entries)| entries).map(|entry| entry.id).collect()))
            }
            Message::TreeKeys { partition, leaves, keys, .. } => {
                Some(Needs::Records(differences(store, ranges_of(*partition, q, leaves, keys)?, keys).push))
            }
            Message::TreeWant { keys, .. } if keys.len() <= KEYS_MAX => Some(Needs::Records(wanted(store, keys))),
            _ => None,
        }
    }

    fn on_branches(&mut self, outbox: &mut Outbox, round: Round, theirs: &[u64]) -> bool {
        if theirs.len() != FANOUT {
            return false;
        }
        let Some(tree) = self.trees.ready(round.partition) else { return true };
        let ours = tree.branches();
        let differing = (0..FANOUT).filter(|branch| ours.get(*branch) != theirs.get(*branch));
        let leaves: Vec<(u32, u64)> = differing
            .flat_map(|branch| (branch * FANOUT..).zip(tree.leaves(branch)))
            .map(|(leaf, hash)| (leaf as u32, hash))
            .collect();
        if leaves.is_empty() {
            self.complete(round.number);
        } else {
            let Round { peer, partition, number, .. } = round;
            outbox.send(Release::AfterSync, peer, Message::TreeLeaves { partition, round: number, leaves });
        }
        true
    }

    fn on_leaves(
        &self,
        store: &dyn Store,
        outbox: &mut Outbox,
        round: Round,
        theirs: &[(u32, u64)],
    ) -> Result<bool, StoreError> {
        let Round { peer, partition, q, number } = round;
        let Some(tree) = self.trees.ready(partition) else { return Ok(true) };
        let Some(differing) = differing_leaves(tree, theirs) else { return Ok(false) };
        let (leaves, keys) = list_keys(store, choose_parts(store, partition, q, number, &differing))?;
        outbox.send(Release::AfterSync, peer, Message::TreeKeys { partition, round: number, leaves, keys });
        Ok(true)
    }

    fn on_keys(
        &mut self,
        (store, covered): (&dyn Store, &Covered),
        outbox: &mut Outbox,
        round: Round,
        parts: &[u32],
        theirs: &[KeyHash],
    ) -> Result<bool, StoreError> {
        let Round { peer, partition, q, number } = round;
        let Some(ranges) = ranges_of(partition, q, parts, theirs) else { return Ok(false) };
        if theirs.iter().any(|(key, _)| !is_key_of(key, partition, q)) {
            return Ok(false);
        }
        self.complete(number);
        let found = differences(store, ranges, theirs);
        if found.push.is_empty() && found.want.is_empty() {
            return Ok(true);
        }
        // There may be more differences than one round takes, so this pair comes again soon.
        self.dirty.insert((partition, peer));
        self.push_states((store, covered), outbox, peer, found.push)?;
        if !found.want.is_empty() {
            outbox.send(Release::AfterSync, peer, Message::TreeWant { partition, round: number, keys: found.want });
        }
        Ok(true)
    }

    fn on_want(
        &self,
        (store, covered): (&dyn Store, &Covered),
        outbox: &mut Outbox,
        round: Round,
        keys: &[Bytes],
    ) -> Result<bool, StoreError> {
        if keys.len() > KEYS_MAX || keys.iter().any(|key| !is_key_of(key, round.partition, round.q)) {
            return Ok(false);
        }
        self.push_states((store, covered), outbox, round.peer, wanted(store, keys))?;
        Ok(true)
    }

    fn push_states(
        &self,
        (store, covered): (&dyn Store, &Covered),
        outbox: &mut Outbox,
        to: Incarnation,
        records: Vec<RecordId>,
    ) -> Result<(), StoreError> {
        if planted(Bug::AntiEntropySendsNothing) {
            return Ok(());
        }
        for id in records {
            let Some((key, state)) = state_to_push(store, outbox, id)? else { continue };
            let purpose = Purpose::AntiEntropy;
            let puts = if self.is_leader_mode { covered.newest_of(store, &key)? } else { Vec::new() };
            let (hint_for, applied) = (None, applied::encode(&puts));
            let replicate = Replicate { op: 0, key, state, hint_for, remaining_ms: 0, purpose, applied };
            outbox.send(Release::AfterSync, to, Message::Replicate(replicate));
            outbox.observe(Event::AntiEntropyPush(to));
        }
        Ok(())
    }
}

/// The state of the record `id`, or the probe of one that lies in pages; `None` if it is unreadable or evicted.
fn state_to_push(store: &dyn Store, outbox: &Outbox, id: RecordId) -> Result<Option<(Key, Bytes)>, StoreError> {
    let key_of = |place: &Bytes| {
        Key::from_storage_key(place).ok_or_else(|| StoreError(format!("damaged key of {} bytes", place.len())))
    };
    if store.is_paged(id) {
        let Found::Whole(record) = store.paged(id, false)? else { return Ok(None) };
        let head = PagedHead::read(&record)?;
        return Ok(Some((key_of(&record.key)?, Patch::probe(head.hash, &head.vector).encode())));
    }
    let Found::Whole((place, value)) = store.read(id)? else { return Ok(None) };
    let (key, state) = (key_of(&place)?, Stored::read(&place, value)?.state);
    let horizon = outbox.rows.horizon_of(&key);
    let is_evicted = horizon > 0 && State::decode(state.clone()).is_ok_and(|state| is_evicted(&state, horizon));
    Ok((!is_evicted).then_some((key, state)))
}

impl Observer for AntiEntropy {
    fn on_write(&mut self, _: &Shared, written: &Written) {
        if let Some(partition) = written.partition {
            self.trees.on_write(partition, written.place, written.old_hash, written.hash);
        }
    }

    fn on_damaged_discarded(&mut self, partition: PartitionId, entry: &Entry, _: bool) {
        self.trees.on_change(partition, entry.id.position, entry.description.item_hash, 0);
    }

    fn on_divergence(&mut self, partition: PartitionId) {
        self.mark_dirty(partition);
    }
}
