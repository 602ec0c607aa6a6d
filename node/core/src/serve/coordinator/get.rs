//! Reads R replicas and merges what they show into one state, the *fold*. A client's get needs it,
//! and so does a put that must read first.
//! Follows Dynamo (SOSP 2007) 4.5; fallbacks follow 4.6. See `docs/design.md`, Get and delete.
//!
//! - Any node coordinates. The read is decided once R primaries have answered. Most gets ask only
//!   R of them at first, and all other reads ask all N.
//! - In sloppy mode a fallback is asked in place of a primary that is unreachable or late. It
//!   answers from its hints.
//! - A fallback that holds nothing of the key counts only when no other answer is awaited, or when
//!   no time is left to wait. Otherwise it could outrun an owner that has the write and is about to
//!   answer, and the read would miss an acknowledged write.
//! - Once an owner has said that its record is damaged, only owners count (`damage`).
//!
//! Invariant: one node counts once.
//! Not here: the usual reads on which all answers agree (`batch`), whom to ask (`ask`), and which replicas must hold
//! the fold, before or after the answer (`repair`).

mod ask;
mod batch;
mod damage;
mod join;
mod large;
mod reclaim;
mod repair;
mod reply;
mod reserve;
mod start;

use std::collections::{BTreeMap, VecDeque};

use super::{Role, Waiting};
use crate::base::id::{CommitNo, Incarnation, Key, PartitionId, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::Evidence;
use crate::data::causality::State;
use crate::node::Node;
use crate::serve::quorum::Quorum;
use crate::serve::replica::replica;
use crate::serve::watch::{self, Watches};
use crate::shared::Shared;
use crate::shared::effect::{Achieved, Failure, Origin};
use crate::shared::message::FetchReply;
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;
pub(crate) use batch::ReadBatches;
use damage::Damage;
use large::Sliced;
use reserve::Reserve;
use start::{Read, Reader};

#[derive(Debug)]
enum Phase {
    Asking,
    /// A monotonic read waits until enough primaries hold the fold.
    Repairing {
        holders: Quorum,
        achieved: Achieved,
    },
    /// The client has its answer. Late answers still show which replicas to repair.
    Answered,
}

/// One read of R replicas.
#[derive(Debug)]
pub(crate) struct FetchOp {
    reader: Reader,
    phase: Phase,
    pub(crate) key: Key,
    partition: PartitionId,
    request: Option<RequestId>,
    quorum: Quorum,
    fold: State,
    /// Set once a slice is in the fold, which is then right only for the wanted names.
    sliced: Option<Sliced>,
    known_hash: u64,
    /// What the replicas say about `request`.
    evidence: Evidence,
    /// The hash of the state that each primary showed.
    shown: BTreeMap<Incarnation, u64>,
    /// Whether a stand-in has answered.
    has_stand_in: bool,
    /// Stand-ins that hold nothing of the key, each with the owner it stands for.
    idle: Vec<(Incarnation, Incarnation)>,
    pub(crate) waiting: Waiting,
    reserve: Reserve,
    damage: Damage,
    fallbacks: VecDeque<Incarnation>,
    deadline: Time,
    /// Whether our own state is in the fold, or the fold was written to our store. If so, the
    /// answer waits until `gate` is synced.
    is_local_shown: bool,
    pub(crate) gate: Option<CommitNo>,
}

impl FetchOp {
    fn new(shared: &Shared, Read { reader, key, needed, deadline, .. }: Read) -> FetchOp {
        let partition = shared.partition_of(&key);
        FetchOp {
            phase: Phase::Asking,
            partition,
            request: reader.request(),
            quorum: Quorum::new(needed, shared.is_sloppy() && !reader.is_strict()),
            fold: State::default(),
            sliced: None,
            known_hash: 0,
            evidence: Evidence::default(),
            shown: BTreeMap::new(),
            has_stand_in: false,
            idle: Vec::new(),
            waiting: Waiting::default(),
            reserve: Reserve::default(),
            damage: Damage::default(),
            is_local_shown: false,
            fallbacks: shared.fallbacks(partition).into(),
            deadline,
            gate: None,
            reader,
            key,
        }
    }

    /// The same read without its answers.
    fn into_read(self) -> Read {
        Read::new(self.reader, self.key, self.quorum.needed(), self.deadline)
    }

    fn is_monotonic(&self) -> bool {
        matches!(self.reader, Reader::Client { is_monotonic: true, .. })
    }

    pub(crate) fn ordered_partition(&self) -> Option<PartitionId> {
        self.reader.is_ordered().then_some(self.partition)
    }

    /// Whether its answers lack one that it cannot do without. A put mints on this node's record. Fallbacks alone
    /// would call a Redis key missing, and RESP has no way to say that the answer is not strict.
    fn lacks_owner(&self, me: Incarnation) -> bool {
        let lacks_any = self.key.kind().needs_owner() && self.shown.is_empty() && !planted(Bug::RedisReadWithoutOwner);
        lacks_any || (matches!(self.reader, Reader::Put(_)) && self.damage.owners.contains(&me))
    }

    fn is_watched(&self) -> bool {
        matches!(self.reader, Reader::Client { token, .. } if watch::is_read(token))
    }

    /// Counts the answer of `node`, whose state has this hash. A stand-in that holds nothing is
    /// only noted; [`Self::count_idle`] counts it.
    fn count(&mut self, node: Incarnation, stands_for: Option<Incarnation>, hash: u64) {
        self.has_stand_in |= stands_for.is_some();
        self.damage.owners.remove(&node);
        match stands_for {
            Some(owner) if hash == 0 => self.idle.push((node, owner)),
            _ => self.quorum.add(node, stands_for),
        }
    }

    /// Counts the stand-ins that hold nothing, if no other answer is awaited or no time is left to
    /// wait for one. `late_after_ms`: how long an owner may take before it is late.
    fn count_idle(&mut self, now: Time, late_after_ms: u64) {
        if self.waiting.are_all_late() || now.plus(late_after_ms) >= self.deadline {
            self.idle.drain(..).for_each(|(node, owner)| self.quorum.add(node, Some(owner)));
        }
    }

    /// Stand-ins must not make up for a damaged owner, because it may be the only one that has the newest write.
    fn meet_damage(&mut self, shared: &Shared, owner: Incarnation) {
        self.damage.note(shared, owner, self.deadline);
        if !planted(Bug::StandInHidesDamage) {
            self.quorum.make_strict();
        }
    }

    fn damage_due(&self) -> Option<Time> {
        self.damage.due(&self.waiting).filter(|_| matches!(self.phase, Phase::Asking))
    }

    /// Gives the client with this token what the fold shows.
    fn answer(&self, shared: &mut Shared, watches: &mut Watches, token: u64, achieved: Achieved) {
        watches.on_fold(token, &self.fold, shared.wall_ms());
        let reply = self.within_slices(reply::shown(shared, &self.key, &self.fold, achieved));
        shared.respond(Origin::Client(token), Release::Now, Ok(reply));
    }

    fn failure(&self, is_late: bool) -> Failure {
        self.quorum.failure(is_late, false).blaming_damage(!self.damage.owners.is_empty())
    }

    /// The fold for which a monotonic read collects holders, if it does.
    pub(crate) fn state_under_way(&self) -> Option<State> {
        matches!(self.phase, Phase::Repairing { .. }).then(|| self.fold.clone())
    }

    /// When to ask one more owner; `None` if none is left or none is needed.
    fn hedge_at(&self) -> Option<Time> {
        self.reserve.due().filter(|_| !self.quorum.is_reached())
    }

    /// Whether all primaries that answered showed the same state, and no stand-in was needed.
    fn is_agreed(&self) -> bool {
        let mut hashes = self.shown.values();
        let first = hashes.next();
        !self.has_stand_in && hashes.all(|hash| Some(hash) == first)
    }
}

impl Node {
    /// Begins a read as an operation of its own.
    fn fetch(&mut self, store: &mut dyn Store, read: Read) -> Result<(), StoreError> {
        let (id, asks_all) = (self.shared.outbox.new_op(Owner::Fetch).number, read.asks_all);
        self.shared.runs(read.reader.origin(), id);
        let (partition, mut op) = (self.shared.partition_of(&read.key), FetchOp::new(&self.shared, read));
        let (mut primaries, me) = (self.shared.primaries(partition), self.shared.me());
        let is_missing = |p: &&Incarnation| **p != me && !self.shared.peers.is_reachable(**p);
        let missing: Vec<Incarnation> = primaries.iter().filter(is_missing).copied().collect();
        let mut stood_for = None;
        if primaries.contains(&me) {
            self.show_local(store, &mut op, None)?;
        } else if matches!(&op.reader, Reader::Put(start) if start.role == Role::Fallback) {
            stood_for = missing.first().or(self.shared.named(partition).first()).copied();
            self.show_local(store, &mut op, stood_for)?;
        }
        if let Reader::Put(start) = &mut op.reader {
            start.reads.begin(self.shared.now(), start.asked_with.as_ref().unwrap_or(&op.fold.context()));
        }
        primaries.retain(|p| *p != me);
        if missing.is_empty() && !asks_all && op.may_ask_few(&self.shared, &self.hedge) {
            let count = op.reserve.fill(id, primaries, op.quorum.lacking() as usize);
            self.ask_reserve(store, &mut op, id, count)?;
        } else {
            for primary in primaries {
                if !missing.contains(&primary) {
                    self.ask(&mut op, id, primary, None);
                } else if stood_for != Some(primary) {
                    // Never ask a second stand-in for the owner that this node stands in for. It would
                    // add no copy and use up a fallback.
                    self.ask_other(store, &mut op, id, primary)?;
                }
            }
        }
        let unread = self.shared.moving(partition).iter().filter(|slot| slot.reader().is_none());
        for joiner in unread.map(|slot| slot.owner()).collect::<Vec<_>>() {
            self.ask_other(store, &mut op, id, joiner)?;
        }
        if op.is_local_shown {
            let record = self.is_owner(&op.key).then(|| store.id_of(&op.key.storage_key()));
            self.shared.opened.push((Owner::Fetch.op(id), record.map(|id| self.shared.read_gate(store, id))));
        }
        if !missing.is_empty() {
            self.read_last_hopes(&mut op, id);
        }
        self.fetches.insert(id, Box::new(op));
        self.advance_fetch(store, id)
    }

    pub(crate) fn on_fetch_shown(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        reply: FetchReply,
    ) -> Result<(), StoreError> {
        let Some(op) = self.fetches.get_mut(&reply.op) else { return Ok(()) };
        let Some((hash, applied)) = op.take_in(&mut replica!(self, store), from, &reply)? else {
            return self.replace_in_fetch(store, reply.op, from, true);
        };
        let asked = op.waiting.remove(from);
        if asked.is_none() && !planted(Bug::AnswersCountedTwice) {
            return Ok(());
        }
        if let Some(asked) = asked.filter(|_| !op.quorum.is_reached()) {
            let took_ms = asked.since.until(self.shared.now());
            self.hedge.answered(took_ms);
            self.shared.pace.answered(took_ms);
        }
        op.evidence.was_applied |= reply.was_applied;
        op.evidence.puts.extend(applied);
        let is_primary = self.shared.ring.as_ref().is_some_and(|r| r.is_primary(op.partition, from));
        let stands_for = asked.and_then(|asked| asked.stands_for);
        op.count(from, stands_for, hash);
        if is_primary {
            op.shown.insert(from, hash);
        }
        if is_primary && matches!(op.phase, Phase::Repairing { .. }) {
            self.repair_holder(reply.op, from, hash);
        } else if !op.reserve.is_empty() && !op.is_agreed() {
            // The owners that were not asked may be behind too, or have what the others lack.
            self.widen_fetch(store, reply.op, usize::MAX)?;
        }
        self.advance_fetch(store, reply.op)
    }

    /// Asks another node in place of `from`, which is late, or, if `is_gone`, will never answer.
    pub(crate) fn replace_in_fetch(
        &mut self,
        store: &mut dyn Store,
        id: u64,
        from: Incarnation,
        is_gone: bool,
    ) -> Result<(), StoreError> {
        let Some(mut op) = self.fetches.remove(&id) else { return Ok(()) };
        if let Some(owner) = op.waiting.replace(from, is_gone) {
            let count = usize::from(op.hedge_at().is_some());
            self.ask_reserve(store, &mut op, id, count)?;
            self.ask_other(store, &mut op, id, owner)?;
            self.read_last_hopes(&mut op, id);
        }
        self.fetches.insert(id, op);
        self.advance_fetch(store, id)
    }

    fn advance_fetch(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        let (now, late_after_ms) = (self.shared.now(), self.shared.settings.replica_timeout_ms);
        let Some(op) = self.fetches.get_mut(&id) else { return Ok(()) };
        if matches!(op.phase, Phase::Asking) {
            op.count_idle(now, late_after_ms);
            if op.quorum.is_reached() && !op.lacks_owner(self.shared.me()) {
                if !matches!(op.reader, Reader::Client { .. }) {
                    return self.end_fetch(id).map_or(Ok(()), |op| self.begin_put(store, *op));
                }
                if op.lacks_names(self.shared.wall_ms()) {
                    let Some(read) = self.end_fetch(id).map(|op| op.into_read()) else { return Ok(()) };
                    return self.fetch(store, Read { reader: read.reader.of_whole(), ..read });
                }
                if op.is_monotonic() && op.sliced.is_none() {
                    self.begin_monotonic(store, id)?;
                } else {
                    self.answer_if_synced(id);
                }
            } else if (op.waiting.is_empty() || op.quorum.is_reached()) && !op.damage.has_hope(now) {
                let failure = op.failure(false);
                self.fail_fetch(id, failure);
            }
        }
        let Some(op) = self.fetches.get(&id) else { return Ok(()) };
        if matches!(op.phase, Phase::Answered) && op.waiting.are_all_late() {
            return self.repair_shown(store, id);
        }
        let late_at = op.waiting.next_late(self.shared.settings.replica_timeout_ms);
        let mut at = late_at.into_iter().chain(op.hedge_at()).chain(op.damage_due()).fold(op.deadline, Time::min);
        if matches!(op.phase, Phase::Asking) && !op.idle.is_empty() {
            at = at.min(Time(op.deadline.0.saturating_sub(late_after_ms)));
        }
        self.shared.timers.set(Owner::Fetch.op(id), at);
        Ok(())
    }

    fn end_fetch(&mut self, id: u64) -> Option<Box<FetchOp>> {
        self.answered.remove(&id);
        self.shared.timers.remove(Owner::Fetch.op(id));
        self.fetches.remove(&id).inspect(|op| self.read_batches.joined_count -= op.joined_count())
    }

    fn begin_put(&mut self, store: &mut dyn Store, mut op: FetchOp) -> Result<(), StoreError> {
        match op.reader {
            Reader::Put(start) => start.with_joined().try_for_each(|mut start| {
                start.is_read_strict = op.quorum.achieved().is_strict;
                // The evidence is about the first of them.
                self.put_read(store, start, &op.fold, std::mem::take(&mut op.evidence))
            }),
            Reader::Reclaim(expired_ms) => self.reclaim(store, &op.key, &op.fold, expired_ms),
            Reader::Client { .. } => Ok(()),
        }
    }

    /// Answers an eventual read that R replicas have decided, once the state that this node
    /// contributed is synced.
    fn answer_if_synced(&mut self, id: u64) {
        let Some(op) = self.fetches.get_mut(&id) else { return };
        let Reader::Client { token, .. } = op.reader else { return };
        if op.is_local_shown && !self.shared.is_synced(op.gate) {
            return;
        }
        op.answer(&mut self.shared, &mut self.watches, token, op.quorum.achieved());
        op.phase = Phase::Answered;
        self.answered.insert(id);
    }

    /// An owner has said that the key of a get is large.
    pub(crate) fn answer_large(&mut self, id: u64) {
        self.end_fetch(id).into_iter().for_each(|op| op.end_as_large(&mut self.shared));
    }

    fn fail_fetch(&mut self, id: u64, failure: Failure) {
        let Some(op) = self.end_fetch(id) else { return };
        if !matches!(op.phase, Phase::Answered) {
            op.reader.fail(&mut self.shared, failure);
        }
    }

    pub(crate) fn on_fetch_timer(&mut self, store: &mut dyn Store, id: u64) -> Result<(), StoreError> {
        let Some(op) = self.fetches.get(&id) else { return Ok(()) };
        if self.shared.now() >= op.deadline {
            if matches!(op.phase, Phase::Answered) {
                return self.repair_shown(store, id);
            }
            let failure = op.failure(true);
            self.fail_fetch(id, failure);
            return Ok(());
        }
        let late = op.waiting.late(self.shared.now(), self.shared.settings.replica_timeout_ms);
        if op.hedge_at().is_some_and(|at| at <= self.shared.now()) {
            self.widen_fetch(store, id, 1)?;
        }
        for (node, since) in late {
            self.shared.peers.miss(&mut self.shared.outbox, node, since);
            self.replace_in_fetch(store, id, node, false)?;
        }
        self.ask_damaged(store, id)?;
        self.advance_fetch(store, id)
    }
}
