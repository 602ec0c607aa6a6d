//! The dedup records of one generation, and how they are found.
//!
//! Memory has a *clue* of eight bytes for each dedup record: some bits of its key's position, some of its request
//! id, and the number of its group. A clue that fits may be another dedup record's, so the group is always read.
//! A search in vain would pass all clues of a busy key, so Bloom filters of the request ids come first.

use std::collections::BTreeMap;

use bytes::Bytes;
use fastbloom::BloomFilter;
use twox_hash::XxHash3_64;

use super::group::{self, Content, DedupRecord, RECORDS_MAX};
use crate::base::id::RequestId;
use crate::base::store::{Pair, Space, Store, StoreError, after};

/// The top bits of a position name the bucket of its clues. The next ones are in the clue.
const BUCKET_BITS: u32 = 10;
const NUMBER_BITS: u32 = 21;
const REQUEST_BITS: u32 = 21;
const NUMBER_MASK: u64 = (1 << NUMBER_BITS) - 1;
const POSITION_MASK: u64 = u64::MAX << (NUMBER_BITS + REQUEST_BITS);
/// A smaller group takes the dedup records of the next commit too. Otherwise a quiet node would have an
/// entry for each dedup record.
const RECORDS_MIN: usize = 8;
/// How many groups are read at once at a start.
const SCAN_GROUPS: usize = 256;

/// How many ids the first filter takes. Each further one takes eight times as many, up to the second number.
const FILTER_IDS: (usize, usize) = (256, 1 << 20);
/// With these, a full filter errs once in 400 times.
const FILTER_BITS_PER_ID: usize = 16;
const FILTER_HASHES: u32 = 4;

/// The number of a group, and a place in it.
type Spot = (u32, u32);
/// Where an export goes on: a bucket, a group, and a place in that group.
pub(super) type Cursor = (u32, u32, u32);

#[derive(Debug, Default)]
pub(super) struct Generation {
    pub(super) number: u32,
    /// The clues of each bucket, in the order in which their dedup records were added.
    buckets: BTreeMap<u32, Vec<u64>>,
    /// The filters, and how many more ids the last one takes.
    filters: Vec<BloomFilter>,
    filter_space: usize,
    /// The newest group with its number, and whether the store lacks some of it.
    open: Vec<DedupRecord>,
    open_number: u32,
    is_unsaved: bool,
}

fn bucket_of(position: u64) -> u32 {
    (position >> (64 - BUCKET_BITS)) as u32
}

fn hash_of(request: RequestId) -> u64 {
    XxHash3_64::oneshot(&request.0.to_be_bytes())
}

/// A clue without the number of a group. A list has no request id.
fn clue_of(position: u64, request: Option<RequestId>) -> u64 {
    let request = request.map_or(0, |request| (hash_of(request) >> (64 - REQUEST_BITS)).max(1));
    (position << BUCKET_BITS & POSITION_MASK) | request << NUMBER_BITS
}

impl Generation {
    pub(super) fn new(number: u32) -> Generation {
        Generation { number, ..Generation::default() }
    }

    pub(super) fn load(store: &dyn Store, number: u32) -> Result<Generation, StoreError> {
        let (mut generation, mut from) = (Generation::new(number), group::place(number, 0));
        loop {
            let groups = store.scan(Space::Meta, &from, Some(&group::place(number, u32::MAX)), SCAN_GROUPS)?;
            let Some((last, _)) = groups.last() else { return Ok(generation) };
            from = after(last);
            for (place, bytes) in groups {
                generation.open_number = group::number_in(&place);
                group::read(bytes)?.iter().for_each(|record| generation.add_clue(record));
                generation.open_number = generation.open_number.saturating_add(1);
            }
        }
    }

    /// Whether the numbers for groups will soon run out.
    pub(super) fn is_spent(&self) -> bool {
        u64::from(self.open_number) >= NUMBER_MASK / 2
    }

    /// The store has the dedup record after the next [`Generation::save`].
    pub(super) fn add(&mut self, store: &mut dyn Store, record: DedupRecord) {
        self.add_clue(&record);
        self.open.push(record);
        self.is_unsaved = true;
        if self.open.len() >= RECORDS_MAX {
            self.save(store);
        }
    }

    fn add_clue(&mut self, record: &DedupRecord) {
        let request = match &record.content {
            Content::Put(put) => Some(put.request),
            Content::Newest(_) => None,
            Content::Nothing => return,
        };
        request.into_iter().for_each(|request| self.add_to_filter(request));
        let clues = self.buckets.entry(bucket_of(record.position)).or_default();
        if clues.len() == clues.capacity() {
            // All buckets fill at the same pace, so they would also double at the same time.
            clues.reserve_exact(clues.len() / 4 + 4);
        }
        clues.push(clue_of(record.position, request) | u64::from(self.open_number));
    }

    fn add_to_filter(&mut self, request: RequestId) {
        if self.filter_space == 0 {
            let last_ids = self.filters.last().map_or(0, |last| last.num_bits() / FILTER_BITS_PER_ID);
            self.filter_space = (last_ids * 8).clamp(FILTER_IDS.0, FILTER_IDS.1);
            let bits = self.filter_space * FILTER_BITS_PER_ID;
            self.filters.push(BloomFilter::with_num_bits(bits).seed(&0).hashes(FILTER_HASHES));
        }
        if let Some(last) = self.filters.last_mut() {
            last.insert_hash(hash_of(request));
            self.filter_space -= 1;
        }
    }

    pub(super) fn may_have(&self, request: RequestId) -> bool {
        let hash = hash_of(request);
        self.filters.iter().any(|filter| filter.contains_hash(hash))
    }

    pub(super) fn save(&mut self, store: &mut dyn Store) {
        if std::mem::take(&mut self.is_unsaved) {
            self.store_group(store, self.open_number, &self.open);
        }
        if self.open.len() >= RECORDS_MIN {
            self.open.clear();
            self.open_number += 1;
        }
    }

    fn store_group(&self, store: &mut dyn Store, number: u32, records: &[DedupRecord]) {
        let place = group::place(self.number, number);
        match records.iter().all(|record| record.content == Content::Nothing) {
            true => store.delete(Space::Meta, place),
            false => store.put(Space::Meta, place, group::write(records)),
        }
    }

    fn group(&self, store: &dyn Store, number: u32) -> Result<Vec<DedupRecord>, StoreError> {
        if number == self.open_number {
            return Ok(self.open.clone());
        }
        store.get(Space::Meta, &group::place(self.number, number))?.map_or(Ok(Vec::new()), group::read)
    }

    /// The groups with a clue that equals `clue` in the bits of `mask`, the newest first.
    fn candidates(&self, position: u64, clue: u64, mask: u64) -> impl Iterator<Item = u32> {
        let clues = self.buckets.get(&bucket_of(position)).into_iter().flatten().rev();
        let (numbers, mut last) =
            (clues.filter(move |own| (**own ^ clue) & mask == 0).map(|own| (own & NUMBER_MASK) as u32), None);
        numbers.filter(move |number| last.replace(*number) != Some(*number))
    }

    /// The newest dedup record of the put `request`, or the newest list if that is `None`. Also returns where it is.
    pub(super) fn find(
        &self,
        store: &dyn Store,
        position: u64,
        request: Option<RequestId>,
    ) -> Result<Option<(Content, Spot)>, StoreError> {
        let is_it = |record: &DedupRecord| match &record.content {
            Content::Put(put) => record.position == position && request == Some(put.request),
            Content::Newest(_) => record.position == position && request.is_none(),
            Content::Nothing => false,
        };
        for number in self.candidates(position, clue_of(position, request), !NUMBER_MASK) {
            if let Some((at, record)) =
                self.group(store, number)?.into_iter().enumerate().rfind(|(_, record)| is_it(record))
            {
                return Ok(Some((record.content, (number, at as u32))));
            }
        }
        Ok(None)
    }

    /// The dedup records of a key in the newest `groups_max` groups that have any, the newest first.
    /// `visit` returns whether it wants more.
    pub(super) fn visit(
        &self,
        store: &dyn Store,
        position: u64,
        groups_max: usize,
        mut visit: impl FnMut(Content) -> bool,
    ) -> Result<(), StoreError> {
        for number in self.candidates(position, clue_of(position, None), POSITION_MASK).take(groups_max) {
            let mut records = self.group(store, number)?.into_iter().rev().filter(|record| record.position == position);
            if !records.all(|record| visit(record.content)) {
                break;
            }
        }
        Ok(())
    }

    /// Deletes those of the dedup records that [`Generation::visit`] shows for which `is_doomed` holds.
    pub(super) fn forget(
        &mut self,
        store: &mut dyn Store,
        position: u64,
        groups_max: usize,
        is_doomed: impl Fn(&Content) -> bool,
    ) -> Result<(), StoreError> {
        let (clue, mut emptied) = (clue_of(position, None), Vec::new());
        for number in self.candidates(position, clue, POSITION_MASK).take(groups_max).collect::<Vec<_>>() {
            let mut records = self.group(store, number)?;
            let doomed = records.iter_mut().filter(|record| record.position == position && is_doomed(&record.content));
            if doomed.map(|record| *record = DedupRecord { position: 0, content: Content::Nothing }).count() == 0 {
                continue;
            }
            self.store_group(store, number, &records);
            let is_alike =
                |record: &DedupRecord| record.content != Content::Nothing && (record.position ^ position) >> 32 == 0;
            emptied.extend((!records.iter().any(is_alike)).then_some(u64::from(number)));
            if number == self.open_number {
                self.open = records;
            }
        }
        if let Some(clues) = self.buckets.get_mut(&bucket_of(position)).filter(|_| !emptied.is_empty()) {
            clues.retain(|own| (own ^ clue) & POSITION_MASK != 0 || !emptied.contains(&(own & NUMBER_MASK)));
        }
        Ok(())
    }

    /// Adds the dedup records with a position in `first..=last` to `out`, from the cursor on and until it has `limit`.
    /// Returns where more may follow. The dedup records of one key come in the order in which they were added.
    pub(super) fn export(
        &self,
        store: &dyn Store,
        (first, last): (u64, u64),
        from: Cursor,
        (out, limit): (&mut Vec<Pair>, usize),
    ) -> Result<Option<Cursor>, StoreError> {
        let buckets = self.buckets.range(bucket_of(first)..=bucket_of(last));
        for (&bucket, clues) in buckets.filter(|(bucket, _)| **bucket >= from.0) {
            let mut done = None;
            for clue in clues {
                let number = (clue & NUMBER_MASK) as u32;
                let top = u64::from(bucket) << (32 - BUCKET_BITS) | clue >> (NUMBER_BITS + REQUEST_BITS);
                let is_wanted = (bucket, number) >= (from.0, from.1) && (first >> 32..=last >> 32).contains(&top);
                if !is_wanted || done.replace(number) == Some(number) {
                    continue;
                }
                for (at, record) in (0..).zip(self.group(store, number)?) {
                    let is_here = bucket_of(record.position) == bucket && (first..=last).contains(&record.position);
                    if !is_here || (bucket, number, at) < from || self.is_replaced(store, &record, (number, at))? {
                        continue;
                    }
                    if out.len() >= limit {
                        return Ok(Some((bucket, number, at)));
                    }
                    out.extend(record.to_pair());
                }
            }
        }
        Ok(None)
    }

    /// Whether `record` is a list, and its key has a newer one.
    fn is_replaced(&self, store: &dyn Store, record: &DedupRecord, place: Spot) -> Result<bool, StoreError> {
        let Content::Newest(_) = record.content else { return Ok(false) };
        Ok(self.find(store, record.position, None)?.is_some_and(|(_, newest)| newest != place))
    }

    /// The newest list of a key.
    pub(super) fn list(&self, store: &dyn Store, position: u64) -> Result<Option<Bytes>, StoreError> {
        Ok(match self.find(store, position, None)? {
            Some((Content::Newest(list), _)) => Some(list),
            _ => None,
        })
    }
}
