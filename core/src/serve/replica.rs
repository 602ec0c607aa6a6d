//! What a replica does for a coordinator: it keeps whole states, shows them, and says which puts it
//! has applied.
//! Follows Dynamo (SOSP 2007) 4.5 and 4.6.
//!
//! - A state that arrives is merged into the record. If it knows more of our own events than the
//!   record does, our history of the key has a gap, and the record loses its epoch (`minting`).
//! - A map is settled after each merge, even if that has brought only notes (`map/settle`).
//! - Until this node has passed the rollback fence, it answers no reads and takes no handoffs. It
//!   keeps all other states that it is sent.
//! - While its record of a key is damaged, it neither shows nor takes any state of that key (`repair/healing`).
//!
//! Invariant: a stored state only grows, until it is reaped or damaged. Its entry in the hash tree changes in the same
//! batch, and so do the notes of the puts that it covers (`applied`).

use bytes::Bytes;

use crate::base::id::{Incarnation, Key, PartitionId, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Entry, Found, Space, Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::{self, AppliedPut};
use crate::data::causality::{Actor, Context, Dot, Payload, State};
use crate::data::part::start_of;
use crate::data::record::{Encoded, Record, Stored, is_indexed, state_hash};
use crate::data::tree::item_hash;
use crate::node::Node;
use crate::placement::layout::{Duty, Slot};
use crate::serve::room;
use crate::shared::effect::Event;
use crate::shared::message::{Fetch, FetchReply, Message, Purpose, Refusal, Replicate};
use crate::shared::outbox::Hold;

/// What this node holds of a key, as an operation found it.
#[derive(Debug, Default)]
pub(crate) struct Local {
    pub(crate) record: Record,
    /// The hash of the record's state.
    pub(crate) hash: u64,
    /// Whether the key has a record.
    pub(crate) is_present: bool,
}

/// The result of a read. The inner error is the entry of a damaged record, which is neither absent nor usable.
pub(crate) type Loaded<T> = Result<Result<T, Entry>, StoreError>;

impl Node {
    /// The record of `key` as it is stored, if there is one.
    pub(crate) fn stored(&self, store: &dyn Store, key: &Key) -> Loaded<Option<Stored>> {
        let place = key.storage_key();
        Ok(match store.record(&place)? {
            Found::Whole(bytes) => Ok(Some(Stored::read(&place, bytes)?)),
            Found::Damaged(entry) if !planted(Bug::DamageIsAbsent) => Err(entry),
            _ => Ok(None),
        })
    }

    /// The record of `key`, or an empty one if there is none.
    pub(crate) fn load(&self, store: &dyn Store, key: &Key) -> Loaded<Local> {
        Ok(match self.stored(store, key)? {
            Ok(Some(stored)) => Ok(Local { hash: stored.hash, record: stored.record()?, is_present: true }),
            Ok(None) => Ok(Local::default()),
            Err(entry) => Err(entry),
        })
    }

    /// The record of `key` into which `incoming` is to be merged. A damaged one is healed if it was that very state.
    pub(crate) fn load_for(&mut self, store: &mut dyn Store, key: &Key, incoming: &State) -> Loaded<Local> {
        let entry = match self.load(store, key)? {
            Ok(local) => return Ok(Ok(local)),
            Err(entry) => entry,
        };
        let is_same = item_hash(&key.storage_key(), incoming.hash()) == entry.description.item_hash;
        if !is_same || self.room.log.admit(key, incoming.size()).is_err() {
            self.healing.urge(entry.id);
            return Ok(Err(entry));
        }
        self.discard_damaged(store, self.shared.partition_of(key), entry, Event::RecordHealed);
        self.merge_data(store, key, Local::default(), incoming).map(Ok)
    }

    /// Removes a damaged record, and with it the epoch under which this node has minted.
    /// What replaces it must be in the same batch.
    pub(crate) fn discard_damaged(&mut self, store: &mut dyn Store, partition: PartitionId, entry: Entry, why: Event) {
        store.discard(entry.id);
        self.antientropy.trees.on_change(partition, entry.id.position, entry.description.item_hash, 0);
        self.reaping.backlog.remove(&start_of(entry.id.position));
        self.healing.forget(entry.id);
        if why != Event::RecordHealed {
            self.healing.forget_superseded();
        }
        self.shared.outbox.observe(why);
    }

    /// Stores a record in place of one with the hash `old_hash`. A record that knows nothing is deleted.
    pub(crate) fn save(&mut self, store: &mut dyn Store, key: &Key, old_hash: u64, record: &Record) -> Encoded {
        let storage_key = key.storage_key();
        let encoded = record.encode(&storage_key);
        if let Some(ring) = &self.shared.ring {
            let partition = ring.partition_of(key);
            self.antientropy.trees.on_write(partition, &storage_key, old_hash, encoded.hash);
            if record.state.corrupt_dots() > 0 {
                self.shared.outbox.observe(Event::DotCorrupt(partition));
            }
        }
        if old_hash != 0 {
            self.healing.note_superseded(item_hash(&storage_key, old_hash));
        }
        self.reaping.wrote(&self.shared, (key, &storage_key), &record.state, encoded.hash);
        self.room.wrote(key, encoded.record.len());
        self.quotas.count(store, &self.shared, key, -1);
        if record.state.is_empty() {
            store.delete(Space::Data, storage_key);
        } else {
            store.put(Space::Data, storage_key, encoded.record.clone());
        }
        self.quotas.count(store, &self.shared, key, 1);
        encoded
    }

    /// Merges `incoming` into the stored record, which the caller has read as `local`. Returns the
    /// result.
    pub(crate) fn merge_data(
        &mut self,
        store: &mut dyn Store,
        key: &Key,
        local: Local,
        incoming: &State,
    ) -> Result<Local, StoreError> {
        debug_assert!(
            self.shared.stores(self.shared.partition_of(key)) || cfg!(feature = "planted"),
            "a record of another partition"
        );
        let Local { mut record, hash, is_present } = local;
        self.see_terms(incoming);
        let me = self.shared.me();
        let own_epoch = record.own_epoch.filter(|epoch| {
            let actor = Actor { incarnation: me, epoch: *epoch };
            incoming.top(actor) <= record.state.top(actor)
        });
        let is_same_epoch = own_epoch == record.own_epoch;
        record.own_epoch = own_epoch;
        let before = record.state.payloads();
        let is_changed = record.state.merge(incoming);
        let before = before.iter().map(|(dot, put)| (*dot, put)).chain(incoming.dots());
        if self.shared.leader().is_none() {
            self.covered.note(store, key, before, &record.state);
        }
        let is_settled = self.settle(store, key, &mut record.state)?;
        if !is_changed && !is_settled && is_same_epoch {
            return Ok(Local { record, hash, is_present });
        }
        let hash = self.save(store, key, hash, &record).hash;
        Ok(Local { record, hash, is_present: true })
    }

    /// Cancels the doubts of a map that are resolved, and returns whether there were any. The caller stores the state.
    pub(crate) fn settle(&mut self, store: &mut dyn Store, key: &Key, state: &mut State) -> Result<bool, StoreError> {
        let count = if key.is_map() { self.covered.settle(store, key, state)? } else { 0 };
        if count > 0 {
            self.shared.outbox.observe(Event::DoubtsSettled(count));
        }
        Ok(count > 0)
    }

    /// Mints a dot for `payload` on this primary's record, which the caller has read as `local`.
    /// Returns the whole new state.
    pub(crate) fn mint_data(
        &mut self,
        store: &mut dyn Store,
        key: &Key,
        local: Local,
        cover: &Context,
        payload: Payload,
    ) -> (State, Encoded) {
        let Local { mut record, hash, is_present } = local;
        let before = record.state.payloads();
        let cover = if planted(Bug::CoversUnseen) { &record.state.context() } else { cover };
        if let Some(expires_ms) = payload.expires_ms {
            // Behind a value that lives far longer, this one could neither be covered nor reaped when it has expired.
            let far_ms = expires_ms.saturating_add(expires_ms.saturating_sub(self.shared.wall_ms()));
            let mut lasting = before.iter().filter(|(dot, other)| other.lives(far_ms) && !cover.covers(*dot));
            record.own_epoch.take_if(|epoch| {
                lasting.any(|(dot, _)| dot.actor == Actor { incarnation: self.shared.me(), epoch: *epoch })
            });
        }
        if self.minting.mint(&mut record, is_present, cover, payload) {
            self.shared.outbox.observe(Event::FreshEpoch);
        }
        if self.shared.leader().is_none() {
            self.covered.note(store, key, before.iter().map(|(dot, put)| (*dot, put)), &record.state);
        }
        let encoded = self.save(store, key, hash, &record);
        (record.state, encoded)
    }

    /// What this node knows of the puts with this id. `state`: what it holds of the key.
    ///
    /// A note alone would not be enough. If the hint was handed over, or had no room, this node
    /// holds nothing that an answer could rest on. Under a leader, a value that is shown proves nothing,
    /// because it may be a left-over. Only the leader says which puts had an effect.
    pub(crate) fn applied_here(
        &self,
        store: &dyn Store,
        key: &Key,
        state: &State,
        request: RequestId,
    ) -> Result<Vec<AppliedPut>, StoreError> {
        let mut covered = self.covered.find_in(store, key, state, request)?;
        if covered.is_none() && key.is_map() && self.shared.leader().is_none() {
            covered = self.covered.find_in(store, key, state, request.inverted())?;
        }
        let shown = applied::shown_in(state, request).filter(|_| self.shared.leader().is_none());
        Ok(shown.chain(covered).collect())
    }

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
                self.shared.outbox.send(Hold::Now, from, Message::ReplicateRefused { op, reason });
                return Ok(());
            }
        };
        self.shared.outbox.send(Hold::Batch, from, answer);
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
        let (Ok(incoming), Ok(applied)) = (state, applied) else {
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
        if !ring.is_named(partition, owner) || (owner == me && !self.shared.stores(partition)) {
            return Ok(Err(Refusal::NotOwner));
        }
        let is_record = owner == me || self.shared.leader().is_some();
        let local = if is_record { self.load_for(store, &replicate.key, &incoming)? } else { Ok(Local::default()) };
        let Ok(mut local) = local else { return Ok(Err(Refusal::Damaged)) };
        if !self.has_room_for(store, replicate, &incoming)? {
            return Ok(Err(Refusal::HintsFull));
        }
        if owner == me && !self.room.index.takes_new(&incoming) && !local.is_present {
            // Under a leader, such a tombstone may beat a value of an earlier term.
            let is_void = room::is_void(&incoming) && !replicate.key.is_map() && self.shared.leader().is_none();
            return Ok(if is_void { Ok(()) } else { Err(Refusal::IndexFull) });
        }
        if is_recent {
            // The older items of a large map would crowd out all other requests.
            let is_news = |dot: Dot| !replicate.key.is_map() || incoming.top(dot.actor) == dot.counter;
            for (_, payload) in incoming.dots().filter(|(dot, _)| is_news(*dot)) {
                self.minting.recent.insert(payload.request);
            }
        }
        // A note of a put that the state does not know proves nothing. It could even replace one
        // that proves something.
        let applied: Vec<AppliedPut> =
            applied.into_iter().filter(|put| incoming.knows(put.dot) || planted(Bug::NoteWithoutItsDot)).collect();
        if self.shared.leader().is_some() {
            return self.keep_led(store, &replicate.key, local, &incoming, &applied).map(|_| Ok(()));
        }
        applied.iter().for_each(|put| self.covered.keep(store, &replicate.key, put));
        if owner != me {
            return self.keep_hint(store, owner, &replicate.key, &incoming);
        }
        if replicate.purpose == Purpose::Repair && planted(Bug::RepairOverwrites) {
            local.record = Record::default();
        }
        self.merge_data(store, &replicate.key, local, &incoming)?;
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
        // A member that leaves reports that it has no hints, and a joiner that it has none of its partition.
        // That must stay true.
        let joins = |slot: &Slot| slot.joiner().is_some_and(|joiner| joiner.node == self.shared.me());
        let leaves = self.shared.layout.as_ref().is_some_and(|layout| layout.duty(self.shared.me()) == Duty::Leave);
        if leaves || self.shared.moving(self.shared.partition_of(key)).iter().any(joins) {
            return Ok(Err(Refusal::NotOwner));
        }
        if !self.room.index.takes_new(state) && self.hints.read(store, key)?.is_empty() {
            return Ok(Err(Refusal::IndexFull));
        }
        if self.room.log.is_limited() && !self.room.takes_merge(key, state, &self.hints.read(store, key)?) {
            return Ok(Err(Refusal::HintsFull));
        }
        let kept = self.hints.keep(store, &mut self.shared.outbox, &mut self.covered, owner, key, state)?;
        if kept.is_ok() {
            self.room.wrote(key, state.size());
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
        let me = self.shared.me();
        let is_owner = self.shared.ring.as_ref().is_some_and(|ring| ring.is_primary(ring.partition_of(&fetch.key), me));
        let refusal = if self.shared.not_ready().is_some() {
            Some(Refusal::NotReady)
        } else if self.shared.is_expired(at, fetch.remaining_ms) {
            Some(Refusal::Expired)
        } else {
            (!is_owner && !fetch.as_fallback).then_some(Refusal::NotOwner)
        };
        if let Some(reason) = refusal {
            self.shared.outbox.send(Hold::Now, from, Message::FetchRefused { op: fetch.op, reason });
            return Ok(());
        }
        let request = self.request_to_find(&fetch);
        let (hash, encoded) = match is_owner {
            // The index is enough to say that both hold the same.
            true if request.is_none() && is_indexed(store, &fetch.key.storage_key(), fetch.known_hash) => {
                (fetch.known_hash, Bytes::new())
            }
            true => match self.stored(store, &fetch.key)? {
                Ok(stored) => stored.map_or((0, Bytes::new()), |stored| (stored.hash, stored.state)),
                Err(entry) => {
                    self.healing.urge(entry.id);
                    let refusal = Message::FetchRefused { op: fetch.op, reason: Refusal::Damaged };
                    self.shared.outbox.send(Hold::Now, from, refusal);
                    return Ok(());
                }
            },
            false => {
                let encoded = self.hints.read(store, &fetch.key)?.encode();
                (state_hash(&encoded), encoded)
            }
        };
        let mut applied = match request {
            Some(request) => {
                let state = State::decode(encoded.clone()).map_err(|malformed| StoreError(malformed.0.to_owned()))?;
                self.applied_here(store, &fetch.key, &state, request)?
            }
            None => Vec::new(),
        };
        let state = (hash != fetch.known_hash).then_some(encoded);
        let was_applied = !applied.is_empty();
        if state.is_some() && self.shared.leader().is_some() {
            applied.extend(self.covered.newest_of(store, &fetch.key)?);
        }
        let applied = applied::encode(&applied);
        let reply = FetchReply { op: fetch.op, state, was_applied, as_fallback: !is_owner, applied };
        self.shared.outbox.send(Hold::Batch, from, Message::FetchReply(reply));
        Ok(())
    }

    /// The put that this node must look for to answer `fetch`, if any.
    pub(crate) fn request_to_find(&self, fetch: &Fetch) -> Option<RequestId> {
        fetch.request.filter(|request| !fetch.is_first_attempt || self.covered.may_have(&fetch.key, *request))
    }

    /// What this node holds of a key: its record if it is a primary, otherwise the merge of its
    /// hints.
    pub(crate) fn read_local(&self, store: &dyn Store, key: &Key) -> Loaded<Local> {
        if self.is_owner(key) {
            return self.load(store, key);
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
    fn has_room_for(&self, store: &dyn Store, replicate: &Replicate, incoming: &State) -> Result<bool, StoreError> {
        let is_needed = self.is_write_back(replicate) && !planted(Bug::FullFollowerRefusesWriteBack);
        if self.room.takes_any_copy(replicate.state.len()) || (is_needed && !self.room.log.is_limited()) {
            return Ok(true);
        }
        let known = self.read_local(store, &replicate.key)?.unwrap_or_default();
        let (key, known) = (&replicate.key, &known.record.state);
        let is_led = self.shared.leader().is_some() && !planted(Bug::FullFollowerRefusesAll);
        Ok(self.room.takes_merge(key, incoming, known) || (is_led && self.room.takes_replacement(key, incoming, known)))
    }
}
