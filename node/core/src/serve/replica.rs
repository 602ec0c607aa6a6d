//! What a replica does for a coordinator: it keeps whole states, shows them, and says which puts it
//! has applied.
//! Follows Dynamo (SOSP 2007) 4.5 and 4.6.
//!
//! - A state that arrives is merged into the record. If it knows more of our own events than the
//!   record does, our history of the key has a gap, and the record loses its epoch (`minting`).
//! - A map is settled after each merge, even if that has brought only dedup records (`map/settle`).
//! - Until this node has passed the rollback fence, it answers no reads and takes no handoffs. It
//!   keeps all other states that it is sent.
//! - While its record of a key is damaged, it neither shows nor takes any state of that key (`repair/healing`).
//!
//! Invariant: a stored state only grows, until it is reaped, evicted or damaged. Its entry in the hash tree changes in the same
//! batch, and so do the dedup records of the puts that it covers (`applied`).

mod digests;
mod fetch;
mod local;
mod observer;
mod paged;

use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::applied;
use crate::data::causality::{Patch, State};
use crate::data::record::{Record, state_hash};
use crate::node::Node;
use crate::placement::layout::{Duty, Slot};
use crate::serve::admission;
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Fetch, Message, Purpose, Refusal, Replicate};
use crate::shared::outbox::Release;
pub(crate) use digests::{answer_batch, digest_of, records_to_show, synced_digest};
pub(crate) use fetch::request_to_find;
use fetch::{answer_fetch, fetch_refusal};
pub(crate) use local::{Loaded, Local, Replica, applied_here, load, load_at, replica, stored};
pub(crate) use observer::{Cause, Content, Observer, Written};
pub(crate) use paged::{Patched, load_pages, load_slice, take_paged};

impl Node {
    pub(crate) fn on_replicate(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        at: Time,
        replicate: Replicate,
    ) -> Result<(), StoreError> {
        let op = replicate.op;
        let answer = match self.keep(store, at, &replicate)? {
            Ok(()) if op == 0 => return Ok(()),
            Ok(()) => Message::ReplicateAck { op, state_hash: state_hash(&replicate.state) },
            Err(reason) => {
                if reason == Refusal::Malformed {
                    self.shared.outbox.observe(Event::MalformedMessage(from));
                }
                self.shared.outbox.send(Release::Now, from, Message::ReplicateRefused { op, reason });
                return Ok(());
            }
        };
        self.shared.outbox.send(Release::AfterSync, from, answer);
        Ok(())
    }

    fn keep(
        &mut self,
        store: &mut dyn Store,
        at: Time,
        replicate: &Replicate,
    ) -> Result<Result<(), Refusal>, StoreError> {
        if self.shared.is_expired(at, replicate.remaining_ms) {
            return Ok(Err(Refusal::Expired));
        }
        let (state, applied) = (State::decode(replicate.state.clone()), applied::decode(replicate.applied.clone()));
        let (Ok(incoming), Ok(mut applied)) = (state, applied) else {
            return Ok(Err(Refusal::Malformed));
        };
        // The sender would delete its hint. If this disk then turned out to be rolled back, the
        // last copy would be gone.
        if replicate.purpose == Purpose::Handoff && self.shared.not_ready().is_some() {
            return Ok(Err(Refusal::NotReady));
        }
        // States that come by repair or anti-entropy are not remembered. Their old writes would
        // crowd out those that clients may still retry.
        let is_recent = matches!(replicate.purpose, Purpose::Put | Purpose::Handoff) || self.is_write_back(replicate);
        let (me, owner) = (self.shared.me(), replicate.hint_for.unwrap_or(self.shared.me()));
        let Some(ring) = &self.shared.ring else { return Ok(Err(Refusal::NotReady)) };
        let partition = ring.partition_of(&replicate.key);
        if replicate.purpose == Purpose::Reclaim
            && !self.shared.stores(partition)
            && self.admission.log.takes(incoming.size())
        {
            return self.hints.reclaim(store, &mut self.shared, &mut self.covered, &replicate.key, &incoming).map(Ok);
        }
        if !ring.is_named(partition, owner) || (owner == me && !self.shared.stores(partition)) {
            return Ok(Err(Refusal::NotOwner));
        }
        let is_record = owner == me || self.shared.leader().is_some();
        let local =
            if is_record { replica!(self, store).load_for(&replicate.key, &incoming)? } else { Ok(Local::default()) };
        let Ok(mut local) = local else { return Ok(Err(Refusal::Damaged)) };
        if !self.has_space_for(store, replicate, &incoming)? {
            return Ok(Err(Refusal::HintsFull));
        }
        if owner == me && !self.admission.index.takes_new(&incoming) && !local.is_present {
            // Under a leader, such a tombstone may beat a value of an earlier term.
            let is_void = admission::is_void(&incoming) && !replicate.key.has_items() && self.shared.leader().is_none();
            return Ok(if is_void { Ok(()) } else { Err(Refusal::IndexFull) });
        }
        if is_recent && self.covered.is_kept_for(&replicate.key) {
            self.minting.note_requests(&replicate.key, &incoming);
        }
        // A dedup record of a put that the state does not know proves nothing. It could even replace one
        // that proves something.
        applied.retain(|put| incoming.knows(put.dot) || planted(Bug::DedupRecordWithoutItsDot));
        if self.shared.leader().is_some() {
            return replica!(self, store).keep_led(&replicate.key, local, &incoming, &applied).map(|_| Ok(()));
        }
        applied.iter().for_each(|put| self.covered.keep(store, &replicate.key, put));
        if owner != me {
            return self.keep_hint(store, owner, &replicate.key, &incoming);
        }
        if replicate.purpose == Purpose::Handoff && !planted(Bug::HintLooksRelayed) {
            self.regions.on_handoff(&self.shared, &replicate.key);
        }
        if replicate.purpose == Purpose::Repair && planted(Bug::RepairOverwrites) {
            local.record = Record::default();
        }
        replica!(self, store).because(cause_of(replicate)).merge_data(&replicate.key, local, &incoming)?;
        if replicate.purpose == Purpose::Reclaim {
            self.hints.reclaim(store, &mut self.shared, &mut self.covered, &replicate.key, &incoming)?;
        }
        Ok(Ok(()))
    }

    /// Hands hints over to this node itself, which has joined their slot. The hint goes in the same commit
    /// as the record comes, or in a later one.
    pub(crate) fn take_own_handoffs(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        for handoff in self.hints.take_own() {
            match self.keep(store, self.shared.now(), &handoff)? {
                Ok(()) => self.on_handoff_ack(store, self.shared.me(), handoff.op, state_hash(&handoff.state))?,
                Err(_) => self.hints.on_refused(handoff.op),
            }
        }
        Ok(())
    }

    /// `from` has the hint of a handoff on its disk. Under a hold, the hint stays all the same.
    pub(crate) fn on_handoff_ack(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        op: u64,
        state_hash: u64,
    ) -> Result<(), StoreError> {
        let Some(ring) = self.shared.ring.as_ref().filter(|_| self.shared.hold.is_none()) else { return Ok(()) };
        if let Some(key) = self.hints.on_ack(
            store,
            &mut self.shared.outbox,
            (&self.shared.peers, ring, &self.covered),
            from,
            op,
            state_hash,
        )? {
            self.minting.fallback.hand_over(&key);
        }
        Ok(())
    }

    /// Merges `state` into the hint for `owner`, or returns why it is not kept.
    pub(crate) fn keep_hint(
        &mut self,
        store: &mut dyn Store,
        owner: Incarnation,
        key: &Key,
        state: &State,
    ) -> Result<Result<(), Refusal>, StoreError> {
        if refuses_hints_for_a_move(&self.shared, key, owner) {
            return Ok(Err(Refusal::NotOwner));
        }
        if self.shared.may_evict(key, state) {
            return Ok(Ok(()));
        }
        if !self.admission.index.takes_new(state) && self.hints.read(store, key)?.is_empty() {
            return Ok(Err(Refusal::IndexFull));
        }
        if self.admission.log.is_limited() && !self.admission.takes_merge(key, state, &self.hints.read(store, key)?) {
            return Ok(Err(Refusal::HintsFull));
        }
        let kept = self.hints.keep(store, &mut self.shared.outbox, &mut self.covered, owner, key, state)?;
        if kept.is_ok() {
            self.admission.wrote(key, state.size());
        }
        Ok(kept)
    }

    pub(crate) fn on_fetch(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        at: Time,
        fetch: Fetch,
    ) -> Result<(), StoreError> {
        if let Some(reason) = fetch_refusal(&self.shared, at, &fetch) {
            self.shared.outbox.send(Release::Now, from, Message::FetchRefused { op: fetch.op, reason });
            return Ok(());
        }
        let hint = (!self.is_owner(&fetch.key)).then(|| self.hints.read(store, &fetch.key)).transpose()?;
        if fetch.is_watched && hint.is_none() {
            self.watches.interests.note(self.shared.now(), &fetch.key, from);
        }
        if let Err(entry) = answer_fetch(store, &mut self.shared, (&self.covered, hint), from, &fetch)? {
            self.healing.prioritize(entry.id);
        }
        Ok(())
    }

    /// What this node holds of a key: its record if it is a primary, otherwise the merge of its
    /// hints.
    pub(crate) fn read_local(&self, store: &dyn Store, key: &Key) -> Loaded<Local> {
        if self.is_owner(key) {
            return load(store, key);
        }
        let state = self.hints.read(store, key)?;
        Ok(Ok(Local { hash: state.hash(), record: Record { own_epoch: None, state }, is_present: false }))
    }

    /// Whether this node is among the readers of `key`.
    pub fn is_owner(&self, key: &Key) -> bool {
        self.shared.is_owner(key)
    }

    /// Whether a leader needs a majority to hold this state before it can show or delete it.
    fn is_write_back(&self, replicate: &Replicate) -> bool {
        replicate.purpose == Purpose::Repair && self.shared.leader().is_some()
    }

    /// Whether the disk takes a state that another node sends. An almost full disk takes no value
    /// that is new to it, unless a read or a delete waits for that.
    fn has_space_for(&self, store: &dyn Store, replicate: &Replicate, incoming: &State) -> Result<bool, StoreError> {
        let is_needed = self.is_write_back(replicate) && !planted(Bug::FullFollowerRefusesWriteBack);
        if self.admission.takes_any_copy(replicate.state.len()) || (is_needed && !self.admission.log.is_limited()) {
            return Ok(true);
        }
        let known = self.read_local(store, &replicate.key)?.unwrap_or_default();
        let (key, known) = (&replicate.key, &known.record.state);
        let is_leader_mode = self.shared.leader().is_some() && !planted(Bug::FullFollowerRefusesAll);
        Ok(self.admission.takes_merge(key, incoming, known)
            || (is_leader_mode && self.admission.takes_replacement(key, incoming, known)))
    }
}

pub(crate) fn cause_of(replicate: &Replicate) -> Cause {
    match replicate.purpose {
        Purpose::Put | Purpose::Reclaim => Cause::Replicated,
        Purpose::Merge(from) => Cause::Region { from, hash: Patch::hash_behind(&replicate.state) },
        Purpose::Repair | Purpose::Handoff | Purpose::AntiEntropy => Cause::Repair,
    }
}

/// A member that leaves reports that it has no hints, and a joiner that it has none of its partition. That must stay true.
fn refuses_hints_for_a_move(shared: &Shared, key: &Key, owner: Incarnation) -> bool {
    let partition = shared.partition_of(key);
    let joins = |slot: &Slot| slot.joiner().is_some_and(|joiner| joiner.node == shared.me());
    let leaves = shared.layout.as_ref().is_some_and(|layout| layout.duty(shared.me()) == Duty::Leave);
    // It reports nothing while it has the partition. Without a hint, a failed put could then survive only in other
    // regions, even in one that is linked while the partition still moves to `owner`.
    let hands_over =
        |slot: &Slot| matches!(slot, Slot::Joining(reader, to) if (*reader, to.node) == (shared.me(), owner));
    let may_cross =
        (shared.is_shared(key) && shared.stores(partition)) || shared.moving(partition).iter().any(hands_over);
    (leaves && (!may_cross || planted(Bug::LeaverDropsSuccessorsHints))) || shared.moving(partition).iter().any(joins)
}
