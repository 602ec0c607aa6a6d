//! Takes the short patches and probes of large keys, and asks their sender for a full patch if one does not fit.
//! See `docs/design.md`, Large keys.
//!
//! One question is under way for each key. The patches that arrive meanwhile wait, and are applied or acknowledged in
//! their order afterwards. So later ones fit again, and the sender keeps no history.
//!
//! Invariants: a patch is acknowledged only once the record knows all writes of its sender's state. Memory is limited.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::base::time::Time;
use crate::data::causality::{Context, Patch, State, state_hash};
use crate::serve::replica::{Cause, Patched, Replica, cause_of};
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Fetch, FetchReply, Message, Purpose, Refusal, Replicate, Wanted};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// How many keys catch up at a time, and how many bytes the patches may have that wait for them.
const KEYS_MAX: usize = 256;
const WAITING_BYTES_MAX: usize = 32 << 20;
/// About how much memory a waiting patch takes besides its bytes.
const WAITING_BYTES: usize = 1 << 10;
/// A question is given up after so many replica timeouts. Its answer may be as large as the key, so that time doubles
/// for a key whose last question was given up.
const PATIENCE: u64 = 4;
const DOUBLINGS_MAX: u32 = 6;

/// The keys for which this node waits for a full patch.
#[derive(Debug, Default)]
pub(crate) struct CatchUps {
    by_op: BTreeMap<u64, CatchUp>,
    by_key: BTreeMap<Key, u64>,
    waiting_bytes: usize,
    /// How many questions in a row had no answer in time, for each key that had such.
    late: BTreeMap<Key, u32>,
}

#[derive(Debug)]
struct CatchUp {
    question: Fetch,
    waiting: Vec<Waiting>,
}

/// A patch that has not fitted yet.
#[derive(Debug)]
struct Waiting {
    from: Incarnation,
    replicate: Replicate,
    patch: Patch,
    /// Whether its sender was asked after it had arrived. Another question would not help then.
    was_asked_for: bool,
}

impl CatchUps {
    /// Takes a `Replicate` that has a patch in the place of its state.
    pub(crate) fn on_patch(
        &mut self,
        replica: &mut Replica,
        (from, at): (Incarnation, Time),
        replicate: Replicate,
    ) -> Result<(), StoreError> {
        let shared = &*replica.shared;
        let reason = match Patch::decode(replicate.state.clone()) {
            _ if shared.is_expired(at, replicate.remaining_ms) => Refusal::Expired,
            Ok(_) if !shared.stores(shared.partition_of(&replicate.key)) => Refusal::NotOwner,
            Ok(patch) if replicate.hint_for.is_none() && replicate.key.has_items() && shared.leader().is_none() => {
                if replicate.purpose == Purpose::Put {
                    replica.minting.note_requests(&replicate.key, &patch.news);
                }
                return self.take(replica, Waiting { from, replicate, patch, was_asked_for: false });
            }
            _ => {
                replica.shared.outbox.observe(Event::MalformedMessage(from));
                Refusal::Malformed
            }
        };
        refuse(replica.shared, from, &replicate, reason);
        Ok(())
    }

    fn take(&mut self, replica: &mut Replica, waiting: Waiting) -> Result<(), StoreError> {
        let Waiting { from, replicate, patch, was_asked_for } = &waiting;
        let is_put = matches!(replicate.purpose, Purpose::Put | Purpose::Merge(_));
        match replica.because(cause_of(replicate)).apply_patch(&replicate.key, patch)? {
            Patched::Refused(reason) => refuse(replica.shared, *from, replicate, reason),
            // States that know the same writes can still differ in their garbage, which only anti-entropy minds.
            Patched::Unfit(hash, vector) if !(is_put && vector.reaches(&patch.news.context())) => match was_asked_for {
                true => refuse(replica.shared, *from, replicate, Refusal::NotReady),
                false => self.wait(replica.shared, waiting, (hash, vector)),
            },
            _ if replicate.op == 0 => {}
            patched @ (Patched::Applied | Patched::Unfit(..)) => {
                // A full patch may have brought a state that had covered this write. Its retry must be recognised here.
                if matches!(patched, Patched::Unfit(..)) && !planted(Bug::OvertakenPatchUnrecorded) {
                    replica.covered.remember(replica.store, &replicate.key, patch.news.dots(), &State::default());
                }
                let ack = Message::ReplicateAck { op: replicate.op, state_hash: state_hash(&replicate.state) };
                replica.shared.outbox.send(Release::AfterSync, *from, ack);
            }
        }
        Ok(())
    }

    /// Keeps a patch until a full one has come. The record has this hash and this vector.
    fn wait(&mut self, shared: &mut Shared, mut waiting: Waiting, (known_hash, vector): (u64, Context)) {
        let (key, bytes) = (&waiting.replicate.key, WAITING_BYTES + waiting.replicate.state.len());
        // A sender that stands still keeps its link, and would hold up the writes of the owner that has taken over.
        let is_silent = |asked: &Waiting| asked.from != waiting.from && !shared.peers.is_reachable(asked.from);
        let stuck = self
            .by_key
            .get(key)
            .filter(|op| self.by_op.get(op).and_then(|it| it.waiting.first()).is_some_and(is_silent));
        if let Some(op) = stuck.copied().filter(|_| !planted(Bug::SuspectKeepsQuestion)) {
            self.give_up(shared, op);
        }
        let running = self.by_key.get(key).copied();
        // The sender may have stopped since. A question without a link is lost, and later patches would wait for it.
        let is_linked = shared.peers.is_linked(waiting.from) || planted(Bug::CatchUpAsksWithoutLink);
        let may_wait = running.is_some() || (is_linked && self.by_op.len() < KEYS_MAX);
        if self.waiting_bytes + bytes > WAITING_BYTES_MAX || !may_wait {
            return refuse(shared, waiting.from, &waiting.replicate, Refusal::NotReady);
        }
        self.waiting_bytes += bytes;
        if let Some(running) = running.and_then(|op| self.by_op.get_mut(&op)) {
            return running.waiting.push(waiting);
        }
        let (op, key) = (shared.outbox.new_op(Owner::CatchUp), key.clone());
        let patience = PATIENCE << self.late.get(&key).copied().unwrap_or(0);
        let deadline = shared.now().plus(patience * shared.settings.replica_timeout_ms);
        let question = Fetch {
            op: op.number,
            key: key.clone(),
            known_hash,
            request: None,
            is_first_attempt: false,
            remaining_ms: shared.remaining(deadline),
            as_fallback: false,
            is_watched: false,
            wanted: Wanted::Patch(vector),
        };
        shared.outbox.send(Release::Now, waiting.from, Message::Fetch(question.clone()));
        shared.timers.set(op, deadline);
        waiting.was_asked_for = true;
        self.by_key.insert(key, op.number);
        self.by_op.insert(op.number, CatchUp { question, waiting: vec![waiting] });
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Key> {
        self.by_key.keys()
    }

    pub(crate) fn has(&self, op: u64) -> bool {
        self.by_op.contains_key(&op)
    }

    /// The question of `op`, to send it again.
    pub(crate) fn pending_question(&self, op: u64) -> Option<Message> {
        self.by_op.get(&op).map(|it| Message::Fetch(it.question.clone()))
    }

    /// Takes a full patch, or the state of a key that no longer lies in pages.
    pub(crate) fn on_reply(
        &mut self,
        replica: &mut Replica,
        from: Incarnation,
        reply: FetchReply,
    ) -> Result<(), StoreError> {
        let Some(CatchUp { question: Fetch { key, .. }, waiting }) = self.end(replica.shared, reply.op) else {
            return Ok(());
        };
        self.late.remove(&key);
        let bytes = reply.state.filter(|bytes| !bytes.is_empty());
        let cause = waiting.first().map_or(Cause::Repair, |first| cause_of(&first.replicate));
        match bytes.map(|bytes| (Patch::decode(bytes.clone()), State::decode(bytes))) {
            Some((Ok(patch), _)) => drop(replica.because(cause).apply_patch(&key, &patch)?),
            Some((_, Ok(state))) => drop(replica.because(cause).merge_whole(&key, &state, None)?),
            Some(_) => replica.shared.outbox.observe(Event::MalformedMessage(from)),
            None => {}
        }
        for waiting in waiting.into_iter().filter(|waiting| waiting.replicate.op != 0) {
            if !replica.shared.has_left(waiting.from) {
                self.take(replica, waiting)?;
            }
        }
        Ok(())
    }

    /// The question of `op` had no answer in time.
    pub(crate) fn on_timer(&mut self, shared: &mut Shared, op: u64) {
        if self.late.len() >= KEYS_MAX {
            self.late.pop_first();
        }
        if let Some(CatchUp { question, .. }) = self.by_op.get(&op) {
            let count = self.late.entry(question.key.clone()).or_default();
            *count = DOUBLINGS_MAX.min(*count + 1);
        }
        self.give_up(shared, op);
    }

    /// Gives up the questions to `peer`, which is gone.
    pub(crate) fn on_peer_lost(&mut self, shared: &mut Shared, peer: Incarnation) {
        let asked = self.by_op.iter().filter(|(_, it)| it.waiting.first().is_some_and(|first| first.from == peer));
        Vec::from_iter(asked.map(|(op, _)| *op)).into_iter().for_each(|op| self.give_up(shared, op));
    }

    /// The question of `op` will not be answered. If patches of other senders wait behind it, one of those is asked.
    pub(crate) fn give_up(&mut self, shared: &mut Shared, op: u64) {
        let Some(CatchUp { question, waiting }) = self.end(shared, op) else { return };
        let silent = waiting.first().map(|first| first.from);
        for waiting in waiting {
            let may_ask = Some(waiting.from) != silent
                && shared.peers.is_reachable(waiting.from)
                && !(shared.has_left(waiting.from) || shared.is_former() || planted(Bug::CatchUpAsksOnlyOne));
            match &question.wanted {
                Wanted::Patch(vector) if may_ask => self.wait(shared, waiting, (question.known_hash, vector.clone())),
                _ => refuse(shared, waiting.from, &waiting.replicate, Refusal::NotReady),
            }
        }
    }

    /// Drops the patches that have come under the old rows of these partitions. Their senders begin again.
    pub(crate) fn forget(&mut self, shared: &mut Shared, changed: &BTreeSet<PartitionId>) {
        let stale = self.by_key.iter().filter(|(key, _)| changed.contains(&shared.partition_of(key)));
        for op in Vec::from_iter(stale.map(|(_, op)| *op)) {
            self.end(shared, op);
        }
    }

    fn end(&mut self, shared: &mut Shared, op: u64) -> Option<CatchUp> {
        let ended = self.by_op.remove(&op)?;
        self.by_key.remove(&ended.question.key);
        self.waiting_bytes -= ended.waiting.iter().map(|it| WAITING_BYTES + it.replicate.state.len()).sum::<usize>();
        shared.timers.remove(Owner::CatchUp.op(op));
        Some(ended)
    }
}

fn refuse(shared: &mut Shared, to: Incarnation, replicate: &Replicate, reason: Refusal) {
    if replicate.op != 0 && !shared.has_left(to) && !shared.is_former() {
        shared.outbox.send(Release::Now, to, Message::ReplicateRefused { op: replicate.op, reason });
    }
}
