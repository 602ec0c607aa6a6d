//! Heals the records that this node cannot read, from the other readers of their partitions. See `docs/design.md`,
//! Damage.
//!
//! A read or the log's scrubbing notices the damage, and compaction leaves a marker in place of the record. The store
//! then answers `Found::Damaged`, so each protocol must say what it does without the record.
//!
//! - A *case* is one attempt for one record. It asks all other readers at once, and judges their answers (`case`).
//! - If a case fails, its *verdict* says why, and when the next one begins.
//! - An operator may give a record up with `driftkv damage`. Its next case then settles for what it gets.
//!
//! Invariant: nothing here is on disk. A damaged record stays damaged until a cure replaces it, so a restart only
//! begins again.
//! Not here: what requests do meanwhile (`serve/replica`), and storing a cure (`node/operations`).
//! A directory that does not open at all is read out by `driftkv-node salvage`.

mod case;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::recent::Recent;
use crate::base::store::{Entry, RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::data::applied::{self, Covered};
use crate::data::causality::State;
use crate::data::index::{position_of, walk};
use crate::data::part::read_states;
use crate::data::tree::item_hash;
use crate::serve::replica::{Observer, Written};
use crate::shared::Shared;
use crate::shared::effect::{AdminReply, DamagedKey, Effect};
use crate::shared::message::{Message, Witness};
use crate::shared::outbox::Release;
pub(crate) use case::Cure;
use case::{Case, GiveUp, Outcome};

/// How many cases are open at a time, and about how large their records are together.
const CASES_MAX: usize = 32;
const CASE_BYTES_MAX: u64 = 4 << 20;
/// How many damaged entries one look takes, and the time between two looks that nothing has caused.
const LOOK_ENTRIES: usize = 256;
const LOOK_MS: u64 = 50;
/// The pause after a failed case doubles so often, and so does the timeout on a slow link.
const DOUBLINGS_MAX: u32 = 6;
const VERDICTS_MAX: usize = 65_536;
const PRIORITIZED_MAX: usize = 1_024;
const ORDERS_MAX: usize = 16;
const LISTED_MAX: usize = 1_000;

/// The cases of this node, and what it can tell others about theirs.
#[derive(Debug, Default)]
pub(crate) struct Healing {
    cases: BTreeMap<RecordId, Case>,
    verdicts: BTreeMap<RecordId, Verdict>,
    /// The records for which requests wait.
    prioritized: BTreeSet<RecordId>,
    orders: Vec<Order>,
    /// Where and when the next look at the damaged entries begins, and how many they were at the last one.
    cursor: RecordId,
    look_at: Time,
    count: u64,
    /// How often the timeout of cases is doubled and their number halved, because answers have come late.
    slowness: u32,
    /// The item hashes of states that this boot has stored, and has replaced by states that know at least as much.
    superseded: Recent<u64>,
}

/// Why the last case of a record has failed.
#[derive(Debug, Default)]
struct Verdict {
    /// The readers that did not answer. Without any, the record is lost.
    waits_for: Vec<Incarnation>,
    failures: u32,
    again_at: Time,
}

/// An operator waits until these records are given up. `count` leaves out those for which that has failed.
#[derive(Debug)]
struct Order {
    token: u64,
    left: BTreeMap<RecordId, GiveUp>,
    count: u64,
}

impl Healing {
    /// A request has met this damaged record, so its case comes first.
    pub(crate) fn prioritize(&mut self, id: RecordId) {
        if self.prioritized.len() < PRIORITIZED_MAX {
            self.prioritized.insert(id);
        }
    }

    /// Whether there is nothing to do, as nearly always.
    pub(crate) fn is_idle(&self, store: &dyn Store) -> bool {
        self.count == 0 && store.damaged_count() == 0 && self.orders.is_empty() && self.cases.is_empty()
    }

    /// When the next look is due, if there is damage. Cases end at a look too.
    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        (self.count > 0 && shared.not_ready().is_none()).then_some(self.look_at)
    }

    /// Forgets the records that the disk has read whole after all. Such a record takes writes again, which the answers
    /// of its case may lack.
    pub(crate) fn forget_recovered(&mut self, store: &dyn Store) {
        self.cases.retain(|id, case| {
            store.entry(*id).is_some_and(|entry| entry.is_damaged && entry.description == case.entry.description)
        });
        let is_damaged = |id: &RecordId| store.entry(*id).is_some_and(|entry| entry.is_damaged);
        if self.verdicts.len() as u64 > store.damaged_count() {
            self.verdicts.retain(|id, _| is_damaged(id));
        }
        for order in &mut self.orders {
            while let Some(first) = order.left.first_entry().filter(|first| !is_damaged(first.key())) {
                first.remove();
                order.count -= 1;
            }
        }
    }

    /// The records for which a case should begin now.
    pub(crate) fn due(&mut self, store: &dyn Store, shared: &Shared) -> Vec<Entry> {
        let ordered = self.orders.iter().flat_map(|order| order.left.keys().take(2 * CASES_MAX).copied());
        let wanted = std::mem::take(&mut self.prioritized).into_iter().chain(ordered);
        let mut wanted: Vec<Entry> = wanted.filter_map(|id| store.entry(id)).collect();
        let (count, now, mut looked) = (store.damaged_count(), shared.now(), Vec::new());
        if std::mem::replace(&mut self.count, count) != count || now >= self.look_at {
            let found = store.damaged(self.cursor, LOOK_ENTRIES);
            self.cursor = found.get(LOOK_ENTRIES - 1).map(|last| last.id).unwrap_or_default();
            self.look_at = now.plus(LOOK_MS);
            let is_due = |entry: &Entry| self.verdicts.get(&entry.id).is_none_or(|verdict| verdict.again_at <= now);
            looked.extend(found.into_iter().filter(|entry| is_due(entry) && is_stored(shared, entry.id)));
            wanted.extend(&looked);
        }
        let mut bytes: u64 = self.cases.values().map(|case| u64::from(case.entry.bytes)).sum();
        let mut due = BTreeMap::new();
        for entry in wanted.into_iter().filter(|entry| entry.is_damaged && is_stored(shared, entry.id)) {
            if self.cases.len() + due.len() >= (CASES_MAX >> self.slowness).max(1) || bytes >= CASE_BYTES_MAX {
                break;
            }
            if !self.cases.contains_key(&entry.id) && due.insert(entry.id, entry).is_none() {
                bytes += u64::from(entry.bytes);
            }
        }
        // The next look begins with those that had no space, so records that never heal cannot keep them waiting.
        let mut left = looked.iter().map(|entry| entry.id);
        self.cursor = left.find(|id| !due.contains_key(id) && !self.cases.contains_key(id)).unwrap_or(self.cursor);
        due.into_values().collect()
    }

    /// Asks the other readers. `own`: the states of the record for which operations of this node still collect copies.
    pub(crate) fn begin(&mut self, shared: &mut Shared, entry: Entry, own: Vec<(Key, State)>) {
        self.cases.insert(entry.id, Case::begin(shared, entry, own, self.slowness));
    }

    /// Whether `op` is a case that is open.
    pub(crate) fn has(&self, op: u64) -> bool {
        self.position_of(op).is_some()
    }

    /// The position of the record that the case `op` heals.
    pub(crate) fn position_of(&self, op: u64) -> Option<u64> {
        self.cases.values().find(|case| case.op == op).map(|case| case.entry.id.position)
    }

    /// The question of a case that `to` has not answered.
    pub(crate) fn pending_question(&self, op: u64, to: Incarnation) -> Option<Message> {
        self.cases.values().find(|case| case.op == op)?.question(to)
    }

    /// Takes the answer of a reader.
    pub(crate) fn on_give(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        op: u64,
        witness: Witness,
    ) {
        if let Some(case) = self.cases.values_mut().find(|case| case.op == op) {
            case.hear(store, shared, from, witness);
            self.slowness = self.slowness.saturating_sub(u32::from(case.is_early(shared)));
        }
    }

    /// Ends the cases that are decided, and returns their cures.
    pub(crate) fn conclude(&mut self, shared: &mut Shared) -> Vec<Cure> {
        let mut cures = Vec::new();
        for (id, mut case) in std::mem::take(&mut self.cases) {
            if case.repeat_late(shared) {
                self.slowness = self.slowness.max(case.doublings()).min(DOUBLINGS_MAX);
            }
            match case.judge(shared, self.orders.iter().find_map(|order| order.left.get(&id).copied())) {
                Outcome::Open(case) => drop(self.cases.insert(id, *case)),
                Outcome::Cured(cure) => cures.push(cure),
                Outcome::Outdated => self.prioritize(id),
                Outcome::Failed(waits_for) => self.fail(shared, id, waits_for),
            }
        }
        cures
    }

    /// The log has no space for a cure, so the record waits for this node itself.
    pub(crate) fn postpone(&mut self, shared: &Shared, id: RecordId) {
        self.fail(shared, id, vec![shared.me()]);
    }

    fn fail(&mut self, shared: &Shared, id: RecordId, waits_for: Vec<Incarnation>) {
        self.orders.iter_mut().for_each(|order| order.count -= u64::from(order.left.remove(&id).is_some()));
        if self.verdicts.len() < VERDICTS_MAX || self.verdicts.contains_key(&id) {
            let verdict = self.verdicts.entry(id).or_default();
            let again_at = shared.now().plus(LOOK_MS << verdict.failures.min(DOUBLINGS_MAX));
            *verdict = Verdict { waits_for, failures: verdict.failures.saturating_add(1), again_at };
        }
    }

    /// The record is replaced or deleted.
    fn forget(&mut self, id: RecordId) {
        self.cases.remove(&id);
        self.verdicts.remove(&id);
        self.orders.iter_mut().for_each(|order| _ = order.left.remove(&id));
    }

    /// A stored state with this item hash was replaced by one that knows at least as much, or was reaped.
    fn note_superseded(&mut self, item_hash: u64) {
        self.superseded.insert(item_hash);
    }

    /// Some record may now know less than it once did.
    pub(crate) fn forget_superseded(&mut self) {
        self.superseded = Recent::default();
    }

    /// Answers a node that asks for the first record from the storage key `from` on, at the position of that key.
    pub(crate) fn witness(
        &self,
        store: &dyn Store,
        covered: &Covered,
        from: &[u8],
        item_hash: u64,
    ) -> Result<Witness, StoreError> {
        let position = position_of(from);
        let Some((states, cursor)) = read_states(store, position..=position, from, 0)? else {
            return Ok(Witness { is_damaged: true, ..Witness::default() });
        };
        let (mut applied, mut newest) = (Bytes::new(), Bytes::new());
        if let Some(key) = states.first().and_then(|(place, _)| Key::from_storage_key(place)) {
            applied = applied::encode(&covered.puts_of(store, &key)?);
            newest = applied::encode(&covered.newest_of(store, &key)?);
        }
        let has_superseded = self.superseded.contains(item_hash);
        Ok(Witness { states, cursor, applied, newest, has_superseded, is_damaged: false })
    }

    /// The damaged records for an operator, the lost ones first. Of these, the shared ones come last, because they may
    /// wait for a region, and must not hide those that can be given up.
    pub(crate) fn list(
        &self,
        store: &dyn Store,
        shared: &Shared,
        is_shared: &dyn Fn(&RecordId) -> bool,
    ) -> Result<AdminReply, StoreError> {
        let is_lost = |id: &RecordId| self.is_lost(*id);
        let others = store.damaged(RecordId::default(), 2 * LISTED_MAX).into_iter().map(|entry| entry.id);
        let lost = self.lost().filter(|id| !is_shared(id)).chain(self.lost().filter(is_shared));
        let ids = lost.chain(others.filter(|id| !is_lost(id)));
        let one = |id: RecordId| {
            let key = store.damaged_key(id)?.and_then(|place| Key::from_storage_key(&place));
            let waits_for = self.verdicts.get(&id).map(|verdict| verdict.waits_for.clone());
            let waits_for = waits_for.unwrap_or_else(|| other_readers(shared, partition_at(shared, id.position)));
            Ok(DamagedKey { position: id.position, key, is_lost: is_lost(&id), waits_for })
        };
        let keys = ids.take(LISTED_MAX).map(one).collect::<Result<_, StoreError>>()?;
        Ok(AdminReply::Damage { keys, count: store.damaged_count() })
    }

    fn is_lost(&self, id: RecordId) -> bool {
        self.verdicts.get(&id).is_some_and(|verdict| verdict.waits_for.is_empty())
    }

    /// The records that no reader can heal.
    pub(crate) fn lost(&self) -> impl Iterator<Item = RecordId> {
        self.verdicts.iter().filter(|(_, verdict)| verdict.waits_for.is_empty()).map(|(id, _)| *id)
    }

    /// Gives up the damaged records at these positions. The answer comes when that is done.
    /// Errors: why this node cannot do it now.
    pub(crate) fn give_up(
        &mut self,
        store: &dyn Store,
        shared: &Shared,
        token: u64,
        positions: &[u64],
    ) -> Result<(), String> {
        if let Some(why) = shared.not_ready() {
            return Err(format!("this node is not ready: {why}"));
        }
        if self.orders.len() >= ORDERS_MAX {
            return Err("this node is still giving up other keys; try again later".to_owned());
        }
        let entries = positions.iter().flat_map(|position| walk(store, *position..=*position));
        let ids = entries.filter(|entry| entry.is_damaged).map(|entry| entry.id);
        let how = |id| (id, if self.is_lost(id) { GiveUp::Lost } else { GiveUp::Waiting });
        let left: BTreeMap<RecordId, GiveUp> = ids.filter(|id| is_stored(shared, *id)).map(how).collect();
        self.orders.push(Order { token, count: left.len() as u64, left });
        Ok(())
    }

    /// Answers the operators whose records are all given up.
    pub(crate) fn answer_orders(&mut self, shared: &mut Shared) {
        for Order { token, count, .. } in self.orders.extract_if(.., |order| order.left.is_empty()) {
            shared.outbox.push(Release::AfterSync, Effect::AdminReply { token, reply: AdminReply::GaveUp(count) });
        }
    }
}

impl Observer for Healing {
    fn on_write(&mut self, _: &Shared, written: &Written) {
        if written.old_hash != 0 {
            self.note_superseded(item_hash(written.place, written.old_hash));
        }
    }

    fn on_discard(&mut self, id: RecordId) {
        self.forget(id);
    }

    fn on_damaged_discarded(&mut self, _: PartitionId, _: &Entry, is_healed: bool) {
        if !is_healed {
            self.forget_superseded();
        }
    }

    fn on_damaged_needed(&mut self, id: RecordId) {
        self.prioritize(id);
    }
}

/// The partition of the keys whose positions begin with these 64 bits.
pub(crate) fn partition_at(shared: &Shared, position: u64) -> PartitionId {
    PartitionId::at((position >> 32) as u32, shared.settings.cluster.partitions)
}

/// Whether the record is needed. Otherwise a cleanup discards it.
fn is_stored(shared: &Shared, id: RecordId) -> bool {
    shared.stores(partition_at(shared, id.position))
}

fn other_readers(shared: &Shared, partition: PartitionId) -> Vec<Incarnation> {
    shared.primaries(partition).into_iter().filter(|reader| *reader != shared.me()).collect()
}
