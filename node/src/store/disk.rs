//! Implements core's `Store` with the crate `driftkv-log`, and decides whether a directory may be opened.
//! Invariant: a directory that has had a commit never begins anew with an empty log.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use driftkv_core::id::CommitNo;
use driftkv_core::node::Reads;
use driftkv_core::record::{PREFIX_BYTES_MAX, Record, assemble, describe, is_paged, pages_add_up};
use driftkv_core::store::{
    Description, Entry, Found, Head, PageChanges, PagedRecord, Pair, RecordId, Space, Store, StoreError,
};
use driftkv_core::tree::item_hash;
use driftkv_log::{Disk, Extent, Folder, Id, Keyspace, Log, OnDamage, Options, Reader, Stats};
pub use driftkv_log::{Fetched, Headroom, Written};

use super::dir::{self, DataDir};
use super::files::{self, LOG};
use super::ids::{DATA, log_id, record_id};
use super::pages::{self, Pages};
use super::progress::{Phase, Progress};
pub use super::syncer::Syncer;
use super::syncer::failed;
use super::uncached::Uncached;
use super::{LOST, NOT_LOST, anew, convert, volume};

/// The keyspaces of `Meta`, `Data`, `Hints` and `Backlog`. The keys of `Data` begin with their hash. Hints begin with their
/// target, pending keys with their region, and `Meta` with a word.
const KEYSPACES: [Keyspace; 4] = [
    Keyspace {
        is_grouped: true,
        describe: |key, _| (pages::tag_of(key), 0),
        labelled: None,
        on_damage: on_damage_to_meta,
    },
    Keyspace { is_grouped: false, describe: tag_and_flags, labelled: Some(bucket_in), on_damage: |_| OnDamage::Report },
    Keyspace { is_grouped: true, describe: |_, _| (0, 0), labelled: None, on_damage: |_| OnDamage::Forget },
    Keyspace { is_grouped: true, describe: |_, _| (0, 0), labelled: None, on_damage: |_| OnDamage::Forget },
];
/// The flags of a record.
pub(super) const HAS_VALUE: u8 = 1;
const MAY_NEED_REAPING: u8 = 2;
const SEGMENT_BYTES_MIN: u64 = 256 << 10;
const SEGMENT_BYTES: u64 = 8 << 20;
/// How many segments a small volume holds at least. So the spares of several nodes fit into the part that stays free.
const SEGMENTS: u64 = 256;

const _: () = assert!(PREFIX_BYTES_MAX as u64 <= driftkv_log::START_BYTES);

/// How the store is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Data that would need a larger index is not converted. A log opens in any case.
    pub index_bytes_max: u64,
    /// Data is not converted if less than this would stay free on the volume. `None` is the default of the volume.
    pub disk_bytes_reserved: Option<u64>,
    /// Whether every segment is read. A restore asks for that.
    pub checks_all: bool,
    /// Whether a damaged record that this finds refuses the start.
    pub refuses_damage: bool,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { index_bytes_max: u64::MAX, disk_bytes_reserved: None, checks_all: false, refuses_damage: false }
    }
}

/// Why the store did not open.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// It cannot be read, is damaged, or is gone although the node has written to it.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The data is that of an earlier release, and stays so. The text says what is needed.
    #[error("{0}")]
    CannotConvert(String),
}

/// The store of one node. It belongs to the engine.
pub struct DiskStore {
    pub(super) log: Log,
    pages: Pages,
    /// The records that a prefetch has not found in the cache.
    missed: RefCell<BTreeSet<Id>>,
}

/// The damaged records that no other node has, and that count as absent.
#[derive(Clone, Copy, Debug)]
pub struct Forgotten {
    /// Those that were kept for another node.
    pub hints: u64,
    /// Those by which retries are recognised.
    pub dedup_records: u64,
    /// The entries of the backlogs of regions.
    pub pending_keys: u64,
}

impl Forgotten {
    /// Takes them from the figures of the log.
    pub fn of(stats: &Stats) -> Forgotten {
        let [dedup_records, _, hints, pending_keys] = stats.forgotten;
        Forgotten { hints, dedup_records, pending_keys }
    }
}

/// Deduplication records are many, and their loss only costs the recognition of retries.
fn on_damage_to_meta(group: u64) -> OnDamage {
    match group.to_be_bytes() {
        pages::GROUP => OnDamage::Report,
        [b'n', b'o', b't', b'e', ..] => OnDamage::Forget,
        _ => OnDamage::UseMirror,
    }
}

fn tag_and_flags(key: &[u8], record: &[u8]) -> (u64, u8) {
    let Description { item_hash, has_value, may_need_reaping } = describe(key, record);
    (item_hash, (u8::from(has_value) * HAS_VALUE) | (u8::from(may_need_reaping) * MAY_NEED_REAPING))
}

/// The name of the bucket in a storage key. Its values, its maps and its Redis keys have the same one.
pub(super) fn bucket_in(key: &[u8]) -> &[u8] {
    let Some((length, rest)) = key.get(16..).and_then(<[u8]>::split_first_chunk) else { return &[] };
    bucket_name(rest.get(..u32::from_be_bytes(*length) as usize).unwrap_or_default())
}

fn bucket_name(bucket: &[u8]) -> &[u8] {
    match bucket {
        [0xFE | 0xFF, name @ ..] | name => name,
    }
}

fn entry(driftkv_log::Entry { id, tag, flags, bytes, is_damaged }: driftkv_log::Entry) -> Entry {
    let (has_value, may_need_reaping) = (flags & HAS_VALUE != 0, flags & MAY_NEED_REAPING != 0);
    let description = Description { item_hash: tag, has_value, may_need_reaping };
    Entry { id: record_id(id), description, bytes: bytes as u32, is_damaged }
}

fn found<T, U>(
    read: Result<driftkv_log::Found<T>, driftkv_log::Error>,
    convert: impl FnOnce(T) -> U,
) -> Result<Found<U>, StoreError> {
    Ok(match read.map_err(failed("reading"))? {
        driftkv_log::Found::Absent => Found::Absent,
        driftkv_log::Found::Whole(whole) => Found::Whole(convert(whole)),
        driftkv_log::Found::Damaged(damaged) => Found::Damaged(entry(damaged)),
    })
}

pub(super) fn keyspace(space: Space) -> u8 {
    match space {
        Space::Meta => 0,
        Space::Data => DATA,
        Space::Hints => 2,
        Space::Backlog => 3,
    }
}

/// The options that suit the volume with `path`.
pub(super) fn options(path: &Path) -> Options {
    // Without an answer, nothing is known that speaks against large segments.
    let share = volume::size(path).map_or(u64::MAX, |(total, _)| total / SEGMENTS);
    let segment_bytes = 1 << share.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES).ilog2();
    Options {
        keyspaces: &KEYSPACES,
        segment_bytes_min: SEGMENT_BYTES_MIN,
        segment_bytes,
        secret: rand::random(),
        checks_all: false,
        refuses_damage: false,
    }
}

pub(super) fn unseen(path: &Path) -> impl Fn(std::io::Error) -> StoreError {
    move |error| {
        let path = path.display();
        StoreError(format!("the database in {path} cannot be looked at: {error}; check that this process may use it"))
    }
}

pub(super) fn gone(path: &Path) -> StoreError {
    StoreError(format!(
        "the database in {} is gone or empty, but this node has written to it. Put its files back exactly as they were. If you cannot: {LOST}",
        path.display()
    ))
}

pub(super) fn unopened(path: &Path, error: impl std::fmt::Display) -> StoreError {
    let advice = if anew::is_damage(&StoreError(error.to_string())) { LOST } else { NOT_LOST };
    StoreError(format!("the database in {} cannot be opened: {error}. {advice}", path.display()))
}

/// Opens the log in `dir`. Data of an earlier release is converted first. The process may be killed at any moment.
pub fn open(dir: &DataDir, limits: Limits, progress: &Progress) -> Result<(DiskStore, Syncer), OpenError> {
    let (data, path) = (dir.path(), dir.path().join(LOG));
    convert::if_old(dir, limits, progress)?;
    let (folder, unseen) = (Folder::new(&path), unseen(data));
    let is_written = dir.is_written().map_err(&unseen)?;
    // Order: check this first, because opening begins a log where there is none.
    if is_written && (!path.try_exists().map_err(&unseen)? || folder.list().map_err(&unseen)?.is_empty()) {
        return Err(gone(data).into());
    }
    dir.shut_out_earlier_releases().and_then(|()| files::make(&path)).map_err(&unseen)?;
    let folder = folder.pinned().map_err(&unseen)?;
    let read = |done, total| progress.set(Phase::Reading, done, total);
    let options = Options { checks_all: limits.checks_all, refuses_damage: limits.refuses_damage, ..options(data) };
    let (log, writer) = driftkv_log::open(Arc::new(folder), options, &read).map_err(|e| unopened(data, e))?;
    let has_commit = log.last_commit() > 0;
    match (has_commit, is_written) {
        (false, true) => return Err(gone(data).into()),
        // An older version left no mark, or the process ended between the commit and its mark.
        (true, false) => dir::mark_written(data).map_err(&unseen)?,
        _ => {}
    }
    Ok((DiskStore::new(log), Syncer::new(writer, data.to_owned(), has_commit)))
}

impl Store for DiskStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        match self.log.get(keyspace(space), key).map_err(failed("reading"))? {
            driftkv_log::Found::Absent => Ok(None),
            driftkv_log::Found::Whole(value) => Ok(Some(value)),
            driftkv_log::Found::Damaged(damaged) => Err(failed("reading")(self.log.damage_of(damaged.id))),
        }
    }

    fn record(&self, key: &[u8]) -> Result<Found<Bytes>, StoreError> {
        Ok(match found(self.log.get(DATA, key), |record| record)? {
            Found::Whole(head) if is_paged(&head) => match self.read(self.id_of(key))? {
                Found::Whole((_, record)) => Found::Whole(record),
                Found::Damaged(entry) => Found::Damaged(entry),
                Found::Absent => Found::Absent,
            },
            other => other,
        })
    }

    fn read(&self, id: RecordId) -> Result<Found<Pair>, StoreError> {
        Ok(match self.paged(id, true)? {
            Found::Whole(PagedRecord { key, head, pages }) if is_paged(&head) => {
                Found::Whole((key, assemble(&head, &pages)))
            }
            Found::Whole(PagedRecord { key, head, .. }) => Found::Whole((key, head)),
            Found::Damaged(entry) => Found::Damaged(entry),
            Found::Absent => Found::Absent,
        })
    }

    fn is_paged(&self, id: RecordId) -> bool {
        self.pages.bytes(log_id(id)).is_some()
    }

    fn paged(&self, id: RecordId, wants_pages: bool) -> Result<Found<PagedRecord>, StoreError> {
        let pages = match self.is_paged(id) {
            true if self.pages.is_damaged(&self.log, log_id(id)) => None,
            true if wants_pages => pages::read(&self.log, log_id(id)).map_err(failed("reading"))?,
            _ => Some(Vec::new()),
        };
        let damaged =
            || self.entry(id).map_or(Found::Absent, |entry| Found::Damaged(Entry { is_damaged: true, ..entry }));
        let Some(pages) = pages else { return Ok(damaged()) };
        // Whoever keeps the key must not keep the whole record with it.
        let record = |(key, head): Pair| PagedRecord { key: Bytes::copy_from_slice(&key), head, pages };
        Ok(match found(self.log.read(log_id(id), Extent::Whole), record)? {
            Found::Whole(it) if wants_pages && is_paged(&it.head) && !pages_add_up(&it.head, &it.pages) => {
                self.pages.note_mismatch(log_id(id));
                damaged()
            }
            found => found,
        })
    }

    fn put_paged(&mut self, key: Bytes, head: Bytes, changes: PageChanges, _: &dyn Fn() -> Bytes) {
        let id = self.log.id(DATA, &key);
        self.pages.write(&mut self.log, id, changes);
        self.log.put(DATA, key, head);
    }

    fn head(&self, id: RecordId) -> Result<Found<Head>, StoreError> {
        let head = |(key, record): Pair| Record::head(&key, &record);
        let indexed = match self.entry(id) {
            Some(entry) if entry.is_damaged => return Ok(Found::Damaged(entry)),
            entry => entry.map(|entry| entry.description.item_hash),
        };
        match found(self.log.read(log_id(id), Extent::Start), head)? {
            // The checksum needs the whole record.
            Found::Whole(Head { key, hash, .. }) if indexed != Some(item_hash(&key, hash)) => {
                found(self.log.read(log_id(id), Extent::Whole), head)
            }
            start => Ok(start),
        }
    }

    fn damaged_key(&self, id: RecordId) -> Result<Option<Bytes>, StoreError> {
        self.log.reader().damaged_key(log_id(id)).map_err(failed("reading"))
    }

    fn id_of(&self, key: &[u8]) -> RecordId {
        record_id(self.log.id(DATA, key))
    }

    fn label(&self, bucket: &[u8]) -> u32 {
        self.log.label(bucket_name(bucket))
    }

    fn entry(&self, id: RecordId) -> Option<Entry> {
        self.log.entry(log_id(id)).map(|found| self.with_pages(found))
    }

    fn entries(&self, from: RecordId, last: u64, limit: usize) -> Vec<Entry> {
        let last = Id { keyspace: DATA, group: 0, prefix: last, print: u64::MAX };
        self.log.entries(log_id(from), last, limit).into_iter().map(|found| self.with_pages(found)).collect()
    }

    fn damaged(&self, from: RecordId, limit: usize) -> Vec<Entry> {
        let heads = self.log.damaged(log_id(from), limit).into_iter().map(|head| head.id);
        let all: BTreeSet<Id> =
            heads.chain(self.pages.damaged_heads(&self.log).into_iter().filter(|id| *id >= log_id(from))).collect();
        all.into_iter().take(limit).filter_map(|id| self.entry(record_id(id))).collect()
    }

    fn damaged_count(&self) -> u64 {
        let is_whole = |id: &&Id| self.log.entry(**id).is_some_and(|head| !head.is_damaged);
        self.log.damaged_count(DATA) + self.pages.damaged_heads(&self.log).iter().filter(is_whole).count() as u64
    }

    fn lost_hints(&self) -> u64 {
        Forgotten::of(&self.log.reader().stats()).hints
    }

    fn lost_pending_keys(&self) -> u64 {
        Forgotten::of(&self.log.reader().stats()).pending_keys
    }

    fn discard(&mut self, id: RecordId) {
        self.remove(log_id(id));
    }

    fn put(&mut self, space: Space, key: Bytes, value: Bytes) {
        if space == Space::Data && !self.pages.is_empty() {
            let id = self.log.id(DATA, &key);
            self.pages.delete(&mut self.log, id);
        }
        self.log.put(keyspace(space), key, value);
    }

    fn delete(&mut self, space: Space, key: Bytes) {
        self.remove(self.log.id(keyspace(space), &key));
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        self.log.scan(keyspace(space), from, to, limit).map_err(failed("scanning"))
    }

    fn delete_range(&mut self, space: Space, from: &[u8], to: &[u8], limit: usize) -> usize {
        let ids = self.log.ids(keyspace(space), from, Some(to), limit);
        ids.iter().for_each(|id| self.remove(*id));
        ids.len()
    }

    fn prefetch(&self, ids: &[RecordId]) -> bool {
        self.are_cached(ids.iter().flat_map(|id| self.with_page_ids(*id)))
    }

    fn prefetch_scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> bool {
        // A scan that goes on behind a key reads that one too.
        self.are_cached(self.log.ids(keyspace(space), from, to, limit.saturating_add(1)))
    }

    fn commit(&mut self) -> Result<CommitNo, StoreError> {
        Ok(CommitNo(self.log.commit()))
    }

    fn last_change(&self, id: RecordId) -> CommitNo {
        CommitNo(self.log.last_change(log_id(id)))
    }

    fn last_commit(&self) -> CommitNo {
        CommitNo(self.log.last_commit())
    }
}

impl DiskStore {
    pub(super) fn new(log: Log) -> DiskStore {
        DiskStore { pages: Pages::of(log.reader()), log, missed: RefCell::default() }
    }

    fn remove(&mut self, id: Id) {
        self.pages.delete(&mut self.log, id);
        self.log.delete(id);
    }

    fn with_pages(&self, head: driftkv_log::Entry) -> Entry {
        let has_damaged_page = self.pages.is_damaged(&self.log, head.id);
        entry(driftkv_log::Entry { is_damaged: head.is_damaged || has_damaged_page, ..self.pages.add_to(head) })
    }

    /// The id of a record, and those of its pages.
    fn with_page_ids(&self, id: RecordId) -> impl Iterator<Item = Id> {
        let pages = self.is_paged(id).then(|| pages::entries_of(&self.log, log_id(id)));
        std::iter::once(log_id(id)).chain(pages.into_iter().flatten().map(|page| page.id))
    }

    fn are_cached(&self, ids: impl IntoIterator<Item = Id>) -> bool {
        let missed: Vec<Id> = ids.into_iter().filter(|id| !self.log.fetch_cached(*id, Extent::Whole)).collect();
        self.missed.borrow_mut().extend(&missed);
        missed.is_empty()
    }

    /// Takes out what the prefetches since the last call have left for another thread.
    pub fn take_missed(&mut self) -> Option<Uncached> {
        let ids: Vec<_> = self.missed.take().into_iter().map(|id| (id, Extent::Whole)).collect();
        (!ids.is_empty()).then_some(Uncached { ids, if_wanted: None, large: None, is_scan: true })
    }

    /// The size of the keys and values that are committed and not yet durable.
    pub fn unsynced_bytes(&self) -> usize {
        self.log.unsynced_bytes()
    }

    /// The memory that the index takes.
    pub fn index_bytes(&self) -> u64 {
        self.log.index_bytes()
    }

    /// Says whether a commit of so many bytes would fit, beside those that are not durable yet.
    pub fn headroom_for(&self, bytes: u64) -> Headroom {
        self.log.headroom_for(bytes)
    }

    /// Reads those of `reads` for the open batch that need no waiting, and returns what is left for another thread.
    /// That is all of a scan, because even its reads from the cache would delay the batch.
    pub fn fetch_cached(&mut self, reads: Reads) -> Option<Uncached> {
        let records = reads.records.iter().flat_map(|id| self.with_page_ids(*id)).map(|id| (id, Extent::Whole));
        let hints = reads.hints.iter().map(|key| (self.log.id(keyspace(Space::Hints), key), Extent::Whole));
        let all = records.chain(hints).chain(reads.heads.iter().map(|id| (log_id(*id), Extent::Start)));
        let ids: Vec<_> = all.filter(|(id, extent)| reads.is_scan || !self.log.fetch_cached(*id, *extent)).collect();
        let Reads { if_wanted, large, is_scan, .. } = reads;
        (!ids.is_empty() || large.is_some()).then_some(Uncached { ids, if_wanted, large, is_scan })
    }

    /// Keeps what another thread has read until the end of the open batch.
    pub fn keep(&mut self, fetched: Fetched) {
        self.log.keep(fetched);
    }

    /// A view of what is durable, for other threads.
    pub fn reader(&self) -> Reader {
        self.log.reader().clone()
    }
}
