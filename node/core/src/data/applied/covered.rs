//! Remembers covered puts on disk for a limited time. See `docs/design.md`, Put.
//!
//! A put gets its deduplication record (*dedup record*) in the commit that covers its value, so this
//! costs no sync and no read. These records lie in generations. A generation ends when it is old enough
//! or has enough dedup records. The one before it is kept whole, and older ones are deleted in small steps. A
//! put is therefore remembered for at least the age of one generation, unless very many puts follow it.
//!
//! A generation ages only while the node runs, and by no more than [`STEP_MS_MAX`] from one look at
//! the clock to the next. So neither a restart nor a clock that jumps makes the node forget early.
//!
//! A key that lives on may lose its dead writers (`reaped`). Their dedup records stay valid.
//!
//! Invariant: memory and disk hold a limited number of dedup records, however often the node restarts.

mod generation;
mod group;
mod reaped;

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use self::generation::Generation;
pub use self::group::Regrouper;
use self::group::{Content, DedupRecord, damaged};
use super::{AppliedPut, PUTS_MAX, decode, encode};
use crate::base::codec::{Malformed, Reader};
use crate::base::data_kind::DataKind;
use crate::base::id::{Key, RequestId};
use crate::base::planted::{Bug, planted};
use crate::base::settings::Settings;
use crate::base::store::{Pair, Space, Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::{Dot, Payload, State};
use crate::data::index::PrefixRange;
use crate::data::map;

/// The cursors of earlier releases begin with `put/`. Each side takes the other's for the beginning.
const CURSOR: &[u8] = b"note";
const MARK: &[u8] = b"puts";
/// So many dedup records are counted on disk at once, before they are written.
const RESERVED: u32 = 1_024;
/// The most by which one look at the clock makes a generation older.
const STEP_MS_MAX: u64 = 1_000;
/// The time between two steps that delete old dedup records, and how many groups a step deletes at least.
const SWEEP_MS: u64 = 100;
const SWEEP_GROUPS: usize = 16;
/// How many first attempts are remembered to have no dedup record.
const UNRECORDED_MAX: usize = 65_536;

/// The running generation, as the disk knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Mark {
    generation: u32,
    /// The generation has at most so many dedup records.
    reserved: u32,
}

impl Mark {
    fn load(store: &dyn Store) -> Result<Option<Mark>, StoreError> {
        store.get(Space::Meta, MARK)?.map(|bytes| Mark::read(&mut Reader::new(bytes)).map_err(damaged)).transpose()
    }

    fn read(r: &mut Reader) -> Result<Mark, Malformed> {
        Ok(Mark { generation: r.u32()?, reserved: r.u32()? })
    }

    fn save(self, store: &mut dyn Store) {
        let mut out = BytesMut::with_capacity(8);
        out.put_u32(self.generation);
        out.put_u32(self.reserved);
        store.put(Space::Meta, Bytes::from_static(MARK), out.freeze());
    }
}

/// The covered puts that this node remembers.
#[derive(Debug)]
pub(crate) struct Covered {
    /// The age at which a generation ends.
    keep_ms: u64,
    /// The number of dedup records at which it ends.
    records_max: u32,
    mark: Mark,
    /// The generations that are remembered, the running one first.
    generations: [Generation; 2],
    /// The dedup records of the running generation, counted too high after a restart.
    count: u32,
    /// Whether older generations have dedup records.
    has_older: bool,
    age_ms: u64,
    looked_at: Time,
    /// Whether old dedup records may be left to delete.
    is_sweeping: bool,
    swept_at: Time,
    /// The dedup records written since the last such step.
    added: usize,
    /// The first attempts of provisional increments that have no dedup record, with the positions of their
    /// keys. A search in vain passes all dedup records of its key, so a busy counter cannot afford one for each
    /// provisional increment in each merge.
    unrecorded: BTreeSet<(u64, RequestId)>,
    /// Whether a write that no client repeats can still arrive twice. Followers repeat theirs for a new leader, and
    /// the forwards of release 0.4.0 do not name the process that may run them.
    pub(crate) do_nodes_repeat: bool,
}

impl Covered {
    /// Goes on with the generation that the store has.
    pub(crate) fn open(store: &dyn Store, settings: &Settings, now: Time) -> Result<Covered, StoreError> {
        let mut mark = Mark::load(store)?.unwrap_or(Mark { generation: 1, reserved: 0 });
        let older = store.scan(Space::Meta, &start_of(0), Some(&start_of(mark.generation)), 1)?;
        if planted(Bug::RequestIdsForgotten) {
            mark.generation += 2;
        }
        Ok(Covered {
            keep_ms: settings.dedup_retention_ms,
            records_max: settings.dedup_retention_puts,
            mark,
            generations: [
                Generation::load(store, mark.generation)?,
                Generation::load(store, mark.generation.saturating_sub(1))?,
            ],
            count: mark.reserved,
            has_older: !older.is_empty(),
            age_ms: 0,
            looked_at: now,
            is_sweeping: true,
            swept_at: now,
            added: 0,
            unrecorded: BTreeSet::new(),
            do_nodes_repeat: true,
        })
    }

    /// Whether the writes of `key` get dedup records.
    pub(crate) fn is_kept_for(&self, key: &Key) -> bool {
        key.kind().is_retriable() || self.do_nodes_repeat
    }

    /// Remembers every put that `before` shows and `after` does not. It must be in the commit that
    /// stores `after`.
    pub(crate) fn remember(
        &mut self,
        store: &mut dyn Store,
        key: &Key,
        before: impl IntoIterator<Item = (Dot, impl Borrow<Payload>)>,
        after: &State,
    ) {
        if !self.is_kept_for(key) {
            return;
        }
        let mut last = None;
        for (dot, payload) in before.into_iter().filter(|(dot, _)| !after.shows(*dot)) {
            let payload = payload.borrow();
            // A state knows all items of an update or none, so one dedup record stands for them. With one for each,
            // a thousand updates of a large map would push out the dedup records of all other keys.
            let update = payload.item().map(|_| (dot.actor, payload.request));
            if update.is_none() || update != last {
                self.keep(store, key, &AppliedPut::new(dot, payload));
            }
            last = update;
        }
    }

    /// Covers the provisional increments of a map whose first attempt `state` shows, or has covered as far
    /// as this node remembers. Returns how many they were. It must be in the commit that stores `state`.
    pub(crate) fn settle(&mut self, store: &mut dyn Store, key: &Key, state: &mut State) -> Result<u32, StoreError> {
        let mut noted = Vec::new();
        for request in map::awaited_attempts(state) {
            if self.is_remembered(store, key, request)? {
                noted.extend(self.find_in(store, key, state, request)?.map(|_| request));
            }
        }
        let gone = map::settle(state, &noted);
        self.remember(store, key, gone.iter().map(|(dot, payload)| (*dot, payload)), state);
        Ok(gone.len() as u32)
    }

    fn is_remembered(&mut self, store: &dyn Store, key: &Key, request: RequestId) -> Result<bool, StoreError> {
        let name = (position_of(key), request);
        if self.unrecorded.contains(&name) {
            return Ok(false);
        }
        let is_remembered = self.find(store, key, request)?.is_some();
        if !is_remembered {
            if self.unrecorded.len() >= UNRECORDED_MAX {
                self.unrecorded.clear();
            }
            self.unrecorded.insert(name);
        }
        Ok(is_remembered)
    }

    /// Remembers one put.
    pub(crate) fn keep(&mut self, store: &mut dyn Store, key: &Key, put: &AppliedPut) {
        self.count_record(store);
        self.add(store, DedupRecord { position: position_of(key), content: Content::Put(*put) });
    }

    fn add(&mut self, store: &mut dyn Store, record: DedupRecord) {
        if let Content::Put(put) = &record.content {
            self.unrecorded.remove(&(record.position, put.request));
        }
        self.generations[0].add(store, record);
        self.added += 1;
    }

    /// Writes the newest dedup records. Order: this comes before each commit.
    pub(crate) fn save(&mut self, store: &mut dyn Store) {
        self.generations[0].save(store);
    }

    fn count_record(&mut self, store: &mut dyn Store) {
        if self.count >= self.records_max || self.generations[0].is_spent() {
            self.begin_generation(store);
        }
        if self.count >= self.mark.reserved {
            self.mark.reserved = self.count.saturating_add(RESERVED);
            self.mark.save(store);
        }
        self.count += 1;
    }

    /// Up to `limit` dedup records of the keys in `range` for another node, from the cursor `from` on. Also returns
    /// where more may follow.
    pub(crate) fn export(
        &self,
        store: &dyn Store,
        (start, end): PrefixRange,
        from: Bytes,
        limit: usize,
    ) -> Result<(Vec<Pair>, Option<Bytes>), StoreError> {
        let top = |position: [u8; 16]| (u128::from_be_bytes(position) >> 64) as u64;
        let range = (top(start), end.map_or(u64::MAX, |end| top(end).saturating_sub(1)));
        let mut r = Reader::new(if from.starts_with(CURSOR) { from.slice(CURSOR.len()..) } else { Bytes::new() });
        let [first, bucket, group, at] = [(); 4].map(|()| r.u32().unwrap_or(0));
        let mut records = Vec::new();
        for generation in self.generations.iter().rev().filter(|generation| generation.number >= first) {
            let from = if generation.number == first { (bucket, group, at) } else { (0, 0, 0) };
            if let Some((bucket, group, at)) = generation.export(store, range, from, (&mut records, limit))? {
                let numbers = [generation.number, bucket, group, at].map(u32::to_be_bytes).concat();
                return Ok((records, Some([CURSOR, &numbers].concat().into())));
            }
        }
        Ok((records, None))
    }

    /// Keeps the dedup records of another node. They must pass [`is_dedup_record`].
    pub(crate) fn import(&mut self, store: &mut dyn Store, records: Vec<Pair>) -> Result<(), StoreError> {
        for pair in records {
            self.count_record(store);
            let mut record = DedupRecord::from_pair(&pair).map_err(damaged)?;
            // Nobody knows which of two lists belongs to the newer write, so both stay.
            if let Content::Newest(list) = &mut record.content {
                let own = self.generations[0].list(store, record.position)?.unwrap_or_default();
                *list = encode(&[decode(own).map_err(damaged)?, decode(list.clone()).map_err(damaged)?].concat());
            }
            self.add(store, record);
        }
        Ok(())
    }

    /// Remembers puts that the newest write of `key` has covered, and that they belong to it.
    pub(crate) fn keep_newest(&mut self, store: &mut dyn Store, key: &Key, puts: &[AppliedPut]) {
        puts.iter().for_each(|put| self.keep(store, key, put));
        if !puts.is_empty() {
            self.add(store, DedupRecord { position: position_of(key), content: Content::Newest(encode(puts)) });
        }
    }

    /// Whether any attempt of this request may have a dedup record. It reads nothing, and is seldom true in vain.
    pub(crate) fn may_have(&self, key: &Key, request: RequestId) -> bool {
        self.may_have_of(key.kind(), request)
    }

    /// The same for any key of this kind.
    pub(crate) fn may_have_of(&self, kind: DataKind, request: RequestId) -> bool {
        let may_have = |id| self.generations.iter().any(|generation| generation.may_have(id));
        may_have(request)
            || (kind.has_provisionals() && may_have(request.inverted()) && !planted(Bug::InvertedIdOverlooked))
    }

    /// Whether a retry of this update has a dedup record, even if no state here knows its dot.
    pub(crate) fn has_retry(&self, store: &dyn Store, key: &Key, request: RequestId) -> Result<bool, StoreError> {
        Ok(key.kind().has_provisionals() && self.find(store, key, request.inverted())?.is_some())
    }

    /// The dedup record of `key` with this id, if there is one.
    fn find(&self, store: &dyn Store, key: &Key, request: RequestId) -> Result<Option<AppliedPut>, StoreError> {
        for generation in self.generations.iter().filter(|generation| generation.may_have(request)) {
            if let Some((Content::Put(put), _)) = generation.find(store, position_of(key), Some(request))? {
                return Ok(Some(put));
            }
        }
        Ok(None)
    }

    /// The newest covered puts of `key` that this node remembers, but at most as many as a message may name.
    pub(crate) fn puts_of(&self, store: &dyn Store, key: &Key) -> Result<Vec<AppliedPut>, StoreError> {
        let mut puts = BTreeMap::new();
        for generation in &self.generations {
            generation.visit(store, position_of(key), usize::MAX, |content| {
                if let (Content::Put(put), ..PUTS_MAX) = (content, puts.len()) {
                    puts.entry(put.request).or_insert(put);
                }
                puts.len() < PUTS_MAX
            })?;
        }
        Ok(puts.into_values().collect())
    }

    /// The puts that the newest write of `key` has covered. Only clusters with a leader remember them apart.
    pub(crate) fn newest_of(&self, store: &dyn Store, key: &Key) -> Result<Vec<AppliedPut>, StoreError> {
        for generation in &self.generations {
            if let Some(list) = generation.list(store, position_of(key))? {
                return decode(list).map_err(damaged);
            }
        }
        Ok(Vec::new())
    }

    /// Deletes the dedup records of a key whose record is reaped. Without `state` they would count for nothing. If they
    /// are very many, the rest goes with its generation.
    pub(crate) fn forget(&mut self, store: &mut dyn Store, key: &Key, state: &State) -> Result<(), StoreError> {
        let (position, mut unknown, mut kept) = (position_of(key), BTreeSet::new(), BTreeSet::new());
        for generation in &self.generations {
            generation.visit(store, position, PUTS_MAX, |content| {
                if let Content::Put(put) = content {
                    unknown.extend(Some(put.dot).filter(|dot| !state.knows(*dot)));
                }
                true
            })?;
        }
        for dot in unknown {
            kept.extend((!self.was_reaped(store, key, dot)?).then_some(dot));
        }
        let is_doomed = |content: &Content| !matches!(content, Content::Put(put) if kept.contains(&put.dot));
        self.generations.iter_mut().try_for_each(|generation| generation.forget(store, position, PUTS_MAX, is_doomed))
    }

    /// Ends the running generation if it is old enough, and deletes some dedup records that are too old.
    pub(crate) fn tick(&mut self, store: &mut dyn Store, now: Time) {
        let passed_ms = self.looked_at.until(now).min(STEP_MS_MAX);
        self.looked_at = self.looked_at.max(now);
        self.age_ms = self.age_ms.saturating_add(passed_ms);
        if self.age_ms >= self.keep_ms && (self.count > 0 || self.has_older) {
            self.begin_generation(store);
        }
        if self.swept_at.until(now) >= SWEEP_MS {
            self.swept_at = now;
            self.sweep(store);
        }
    }

    fn begin_generation(&mut self, store: &mut dyn Store) {
        self.save(store);
        self.has_older = self.count > 0;
        self.mark = Mark { generation: self.mark.generation.saturating_add(1), reserved: 0 };
        self.mark.save(store);
        self.generations[1] = std::mem::replace(&mut self.generations[0], Generation::new(self.mark.generation));
        self.count = 0;
        self.age_ms = 0;
        self.is_sweeping = true;
    }

    /// Deletes more dedup records than were written since the last step, so that old ones cannot pile up.
    fn sweep(&mut self, store: &mut dyn Store) {
        let limit = SWEEP_GROUPS.saturating_add(std::mem::take(&mut self.added) / 4);
        let end = start_of(self.mark.generation.saturating_sub(1));
        self.is_sweeping = self.is_sweeping && store.delete_range(Space::Meta, &start_of(0), &end, limit) == limit;
    }
}

/// Whether this is a dedup record, or the list of a newest write, as another node exports it.
pub(crate) fn is_dedup_record(pair: &Pair) -> bool {
    DedupRecord::from_pair(pair).is_ok()
}

fn position_of(key: &Key) -> u64 {
    (key.position() >> 64) as u64
}

/// Where the groups of a generation begin.
fn start_of(generation: u32) -> Bytes {
    group::place(generation, 0)
}

#[cfg(test)]
mod tests;
