//! Reads and writes this node's own records. Every protocol that changes a record does it through [`Replica`].
//!
//! Invariant: the quotas, the disk's admission and each [`Observer`] hear of a write in the step that makes it.
//! Not here: hints, which are no records (`repair/hints`).

use super::{Cause, Content, Observer, Written};
use crate::base::id::{Key, PartitionId, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Entry, Found, RecordId, Space, Store, StoreError};
use crate::data::applied::{self, AppliedPut, Covered};
use crate::data::causality::{Actor, Context, Payload, State};
use crate::data::minting::Minting;
use crate::data::needs::feature_needed;
use crate::data::record::{Encoded, Record, Stored};
use crate::data::tree::item_hash;
use crate::data::winner::winner;
use crate::serve::admission::DiskAdmission;
use crate::serve::quotas::Quotas;
use crate::shared::Shared;
use crate::shared::effect::Event;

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

/// The write path of this node, lent to a protocol for one step. It leads to the state of no other protocol.
pub(crate) struct Replica<'a> {
    pub(crate) store: &'a mut dyn Store,
    pub(crate) shared: &'a mut Shared,
    pub(crate) minting: &'a mut Minting,
    pub(crate) covered: &'a mut Covered,
    pub(crate) admission: &'a mut DiskAdmission,
    pub(crate) quotas: &'a mut Quotas,
    /// Why it writes.
    pub(crate) cause: Cause,
    observers: &'a mut [&'a mut dyn Observer],
}

/// Borrows the [`Replica`] of a node for one statement. A method would borrow all of the node, and with it the
/// protocol that is to get the replica.
macro_rules! replica {
    ($node:ident, $store:ident) => {
        $crate::serve::replica::Replica::new(
            $store,
            &mut $node.shared,
            &mut $node.minting,
            &mut $node.covered,
            &mut $node.admission,
            &mut $node.quotas,
            &mut [
                &mut $node.antientropy,
                &mut $node.healing,
                &mut $node.reaping,
                &mut $node.watches,
                &mut $node.regions,
            ],
        )
    };
}
pub(crate) use replica;

impl<'a> Replica<'a> {
    pub(crate) fn new(
        store: &'a mut dyn Store,
        shared: &'a mut Shared,
        minting: &'a mut Minting,
        covered: &'a mut Covered,
        admission: &'a mut DiskAdmission,
        quotas: &'a mut Quotas,
        observers: &'a mut [&'a mut dyn Observer],
    ) -> Replica<'a> {
        Replica { store, shared, minting, covered, admission, quotas, cause: Cause::Repair, observers }
    }

    /// The same replica, for writes with this cause.
    pub(crate) fn because(&mut self, cause: Cause) -> &mut Self {
        self.cause = cause;
        self
    }

    /// The record of `key` into which `incoming` is to be merged. A damaged one is healed if it was that very state.
    pub(crate) fn load_for(&mut self, key: &Key, incoming: &State) -> Loaded<Local> {
        let entry = match load(self.store, key)? {
            Ok(local) => return Ok(Ok(local)),
            Err(entry) => entry,
        };
        let is_same = item_hash(&key.storage_key(), incoming.hash()) == entry.description.item_hash;
        if !is_same || self.admission.log.admit(key, incoming.size()).is_err() {
            self.prioritize_healing(entry.id);
            return Ok(Err(entry));
        }
        self.discard_damaged(self.shared.partition_of(key), entry, Event::RecordHealed);
        self.merge_data(key, Local::default(), incoming).map(Ok)
    }

    /// Removes a damaged record, and with it the epoch under which this node has minted.
    /// What replaces it must be in the same batch.
    pub(crate) fn discard_damaged(&mut self, partition: PartitionId, entry: Entry, why: Event) {
        self.discard(entry.id);
        let is_healed = why == Event::RecordHealed;
        self.observers.iter_mut().for_each(|observer| observer.on_damaged_discarded(partition, &entry, is_healed));
        self.shared.outbox.observe(why);
    }

    /// Stores a record in place of one with the hash `old_hash`. A record that knows nothing is deleted.
    pub(crate) fn save(&mut self, key: &Key, old_hash: u64, record: &Record) -> Encoded {
        let storage_key = key.storage_key();
        let encoded = record.encode(&storage_key);
        let partition = self.shared.ring.as_ref().map(|ring| ring.partition_of(key));
        if let Some(partition) = partition.filter(|_| record.state.corrupt_dots() > 0) {
            self.shared.outbox.observe(Event::DotCorrupt(partition));
        }
        let state = &record.state;
        if state.is_large() && self.save_in_pages(key, old_hash, record, &encoded) {
            return encoded;
        }
        self.tell_observers(key, &storage_key, Content::Whole(state), (old_hash, encoded.hash));
        self.shared.paged.take(&storage_key);
        if let Some(feature) = feature_needed(key, state) {
            self.shared.learned.need(&key.bucket_name(), feature.level());
        }
        self.admission.wrote(key, encoded.record.len());
        self.shared.note_size(key, &record.state, encoded.state.len());
        if !planted(Bug::SweepMissesWrites) {
            self.shared.note_birth(key, &record.state);
        }
        self.quotas.count(self.store, self.shared, key, -1);
        if record.state.is_empty() {
            self.store.delete(Space::Data, storage_key);
        } else {
            self.store.put(Space::Data, storage_key, encoded.record.clone());
        }
        self.quotas.count(self.store, self.shared, key, 1);
        encoded
    }

    /// Reports that the record of `key`, which lies at `place`, changes from the first hash to the second.
    pub(super) fn tell_observers(&mut self, key: &Key, place: &[u8], content: Content, (old_hash, hash): (u64, u64)) {
        let (partition, cause) = (self.shared.ring.as_ref().map(|ring| ring.partition_of(key)), self.cause);
        let written = Written { key, place, partition, content, old_hash, hash, cause, store: &*self.store };
        self.observers.iter_mut().for_each(|observer| observer.on_write(self.shared, &written));
    }

    /// Merges `incoming` into the stored record, which the caller has read as `local`. Returns the
    /// result.
    pub(crate) fn merge_data(&mut self, key: &Key, local: Local, incoming: &State) -> Result<Local, StoreError> {
        debug_assert!(
            self.shared.stores(self.shared.partition_of(key)) || cfg!(feature = "planted"),
            "a record of another partition"
        );
        let Local { mut record, hash, is_present } = local;
        if self.shared.leader().is_some_and(|leader| leader.is_unsafe) {
            self.minting.see_term(incoming);
        }
        let me = self.shared.me();
        let own_epoch = record.own_epoch.filter(|epoch| {
            let actor = Actor { incarnation: me, epoch: *epoch };
            incoming.top(actor) <= record.state.top(actor)
        });
        let is_same_epoch = own_epoch == record.own_epoch;
        record.own_epoch = own_epoch;
        let covered = if self.covered.is_kept_for(key) { record.state.covered_by_merge(incoming) } else { Vec::new() };
        let is_changed = record.state.merge(incoming);
        if self.shared.may_evict(key, &record.state) {
            if is_present {
                self.evict(key, hash, &record.state);
            }
            return Ok(Local { record: Record { own_epoch: None, ..record }, hash: 0, is_present: false });
        }
        if self.shared.leader().is_none() {
            self.covered.remember(self.store, key, covered.iter().map(|(dot, put)| (*dot, put)), &record.state);
        }
        let is_settled = self.settle(key, &mut record.state)?;
        let is_saved = is_changed || is_settled || !is_same_epoch;
        let hash = if is_saved { self.save(key, hash, &record).hash } else { hash };
        self.note_region_behind(key, hash, is_changed);
        Ok(Local { record, hash, is_present: is_present || is_saved })
    }

    /// Reports it if a region has sent less than the record with this hash has.
    pub(super) fn note_region_behind(&mut self, key: &Key, hash: u64, is_changed: bool) {
        if let Cause::Region { from, hash: sent } = self.cause
            && sent != hash
        {
            let id = self.store.id_of(&key.storage_key());
            self.observers
                .iter_mut()
                .for_each(|observer| observer.on_region_behind(self.shared, key, id, from, is_changed));
        }
    }

    /// Drops the record with this hash, because its state lies behind the horizon.
    pub(crate) fn evict(&mut self, key: &Key, hash: u64, state: &State) {
        let cause = std::mem::replace(&mut self.cause, Cause::Local);
        self.save(key, hash, &Record::default());
        self.cause = cause;
        self.shared.cache_activity(key).into_iter().for_each(|cache| cache.evicted += u64::from(state.has_value()));
    }

    /// Cancels the provisional increments of a map that are resolved, and returns whether there were
    /// any. The caller stores the state.
    pub(crate) fn settle(&mut self, key: &Key, state: &mut State) -> Result<bool, StoreError> {
        let count = if key.kind().has_provisionals() { self.covered.settle(self.store, key, state)? } else { 0 };
        if count > 0 {
            self.shared.outbox.observe(Event::ProvisionalsSettled(count));
        }
        Ok(count > 0)
    }

    /// Mints a dot for `payload` on this primary's record, which the caller has read as `local`.
    /// Returns the whole new state.
    pub(crate) fn mint_data(&mut self, key: &Key, local: Local, cover: &Context, payload: Payload) -> (State, Encoded) {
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
            self.covered.remember(self.store, key, before.iter().map(|(dot, put)| (*dot, put)), &record.state);
        }
        let encoded = self.save(key, hash, &record);
        (record.state, encoded)
    }

    /// Stores a state that a member has sent, with what its newest write has covered.
    pub(crate) fn keep_led(
        &mut self,
        key: &Key,
        local: Local,
        incoming: &State,
        covered: &[AppliedPut],
    ) -> Result<Local, StoreError> {
        let merged = self.merge_data(key, local, incoming)?;
        let newest = |state: &State| winner(state).map(|(dot, _)| dot);
        if newest(&merged.record.state) == newest(incoming) {
            self.covered.keep_newest(self.store, key, covered);
        } else {
            covered.iter().for_each(|put| self.covered.keep(self.store, key, put));
        }
        Ok(merged)
    }

    /// Removes a record without reading it.
    pub(crate) fn discard(&mut self, id: RecordId) {
        self.store.discard(id);
        self.observers.iter_mut().for_each(|observer| observer.on_discard(id));
    }

    /// Reports that a request waits for this damaged record.
    pub(crate) fn prioritize_healing(&mut self, id: RecordId) {
        self.observers.iter_mut().for_each(|observer| observer.on_damaged_needed(id));
    }

    /// Reports that the replicas of a partition may differ.
    pub(crate) fn mark_dirty(&mut self, partition: PartitionId) {
        self.observers.iter_mut().for_each(|observer| observer.on_divergence(partition));
    }
}

/// The record of `key` as it is stored, if there is one.
pub(crate) fn stored(store: &dyn Store, key: &Key) -> Loaded<Option<Stored>> {
    stored_at(store, &key.storage_key())
}

fn stored_at(store: &dyn Store, place: &[u8]) -> Loaded<Option<Stored>> {
    Ok(match store.record(place)? {
        Found::Whole(bytes) => Ok(Some(Stored::read(place, bytes)?)),
        Found::Damaged(entry) if !planted(Bug::DamageIsAbsent) => Err(entry),
        _ => Ok(None),
    })
}

/// The record of `key`, or an empty one if there is none.
pub(crate) fn load(store: &dyn Store, key: &Key) -> Loaded<Local> {
    load_at(store, &key.storage_key())
}

/// The same for a storage key.
pub(crate) fn load_at(store: &dyn Store, place: &[u8]) -> Loaded<Local> {
    Ok(match stored_at(store, place)? {
        Ok(Some(stored)) => Ok(Local { hash: stored.hash, record: stored.record()?, is_present: true }),
        Ok(None) => Ok(Local::default()),
        Err(entry) => Err(entry),
    })
}

/// What this node knows of the puts with this id. `state`: what it holds of the key.
///
/// A dedup record alone would not be enough. If the hint was handed over, or had no space, this node
/// holds nothing that an answer could rest on. Under a leader, a value that is shown proves nothing,
/// because it may be a left-over. Only the leader says which puts had an effect.
pub(crate) fn applied_here(
    store: &dyn Store,
    shared: &Shared,
    covered: &Covered,
    key: &Key,
    state: &State,
    request: RequestId,
) -> Result<Vec<AppliedPut>, StoreError> {
    let mut found = covered.find_in(store, key, state, request)?;
    if found.is_none() && key.kind().has_provisionals() && shared.leader().is_none() {
        found = covered.find_in(store, key, state, request.inverted())?;
    }
    let shown = applied::shown_in(state, request).filter(|_| shared.leader().is_none());
    Ok(shown.chain(found).collect())
}
