//! Implements core's `Store` with the database fjall.
//! New commits wait in memory, in the overlay. The sync thread writes all of them as one fjall
//! batch and syncs it.
//! Invariants: after a crash, fjall has an unbroken prefix of the commits and the number of the
//! last one. Reads never wait for a sync. Damaged files cause an error and never a panic, although
//! fjall itself may panic on them. `journal` checks the journals first.

mod upkeep;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use driftkv_core::id::CommitNo;
use driftkv_core::store::{Pair, Space, Store, StoreError};
use fjall::compaction::Leveled;
use fjall::compaction::filter::Factory;
use fjall::{CompressionType, Database, Keyspace, KeyspaceCreateOptions, PersistMode};

use super::dir::{self, DataDir};
use super::patience::Patience;
use super::reclaim::Reclaiming;
use super::shares::Shares;
use super::tidy::Tidying;
use super::trickle::Trickle;
use super::{LOST, NOT_LOST, anew, journal, unfinished};

/// A key that reads never see. Its value is the range of commits in the newest fjall batch of a
/// space. Each batch writes it to the space `Meta` and to every other space that it changes. So we
/// notice a space whose tables are ahead of a damaged journal.
pub(super) const LAST_COMMIT: &[u8] = b"\0last_commit";

/// The commits in one fjall batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitRange {
    /// The number of the first commit.
    pub first: u64,
    /// The number of the last commit.
    pub last: u64,
}

impl CommitRange {
    fn encode(self) -> [u8; 16] {
        (u128::from(self.first) << 64 | u128::from(self.last)).to_be_bytes()
    }

    /// Reads what `encode` wrote, or returns `None` if it is something else.
    pub(super) fn decode(bytes: &[u8]) -> Option<CommitRange> {
        let both = u128::from_be_bytes(bytes.try_into().ok()?);
        Some(CommitRange { first: (both >> 64) as u64, last: both as u64 })
    }
}

type Place = (Space, Bytes);
type Writes = BTreeMap<Place, Option<Bytes>>;

/// The commits that are not durable in fjall yet.
#[derive(Default)]
struct Overlay {
    newest: BTreeMap<Place, (CommitNo, Option<Bytes>)>,
    commits: VecDeque<(CommitNo, Writes)>,
    /// The size of all writes that are not durable yet.
    bytes: usize,
}

#[derive(Clone)]
struct Engine {
    db: Database,
    meta: Keyspace,
    data: Keyspace,
    hints: Keyspace,
}

impl Engine {
    fn space(&self, space: Space) -> &Keyspace {
        match space {
            Space::Meta => &self.meta,
            Space::Data => &self.data,
            Space::Hints => &self.hints,
        }
    }
}

/// The store of one node. It belongs to the engine thread.
pub struct DiskStore {
    /// While it lives, merges of tables may wait for space. Order: it is dropped before the fields
    /// below, which wait for merges to end.
    life: Arc<()>,
    tidying: Tidying,
    reclaiming: Reclaiming,
    /// Held while a scan chooses its tables. See `Tables::watermark`.
    choosing: Arc<Mutex<()>>,
    engine: Engine,
    /// The size of a merged table.
    table_bytes: u64,
    overlay: Arc<Mutex<Overlay>>,
    batch: Writes,
    last: CommitNo,
}

/// Makes commits durable. It belongs to the sync thread.
pub struct Syncer {
    /// Order: it is dropped before the engine, which its thread uses.
    trickle: Trickle,
    engine: Engine,
    overlay: Arc<Mutex<Overlay>>,
    durable: CommitNo,
    last: Written,
    /// The data directory, until its first commit is durable and it gets its mark.
    unmarked: Option<PathBuf>,
}

/// Asks the storage engine whether it can still write.
#[derive(Clone)]
pub struct Probe(Database);

impl Probe {
    /// Returns once the engine has answered, which may take as long as the disk does.
    ///
    /// Errors: an earlier write failed, or one of the engine's own threads. It never writes again,
    /// and may let those wait for ever who ask it to.
    pub fn ask(&self) -> Result<(), StoreError> {
        self.0.persist(PersistMode::Buffer).map_err(|e| failed("asking the storage engine", e))
    }
}

/// What one sync made durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// How many keys were written or deleted. A key counts once for each commit that wrote it.
    pub records: u64,
    /// The size of the keys and values.
    pub bytes: u64,
}

fn failed(what: &str, error: impl std::fmt::Display) -> StoreError {
    let text = error.to_string();
    // fjall answers this from now on, once a write or a sync has failed.
    let cause = if text.ends_with("Poisoned") {
        " (an earlier write or sync failed, often because the disk is full. The log above has the first error. Free some space, then restart the node)"
    } else {
        ""
    };
    StoreError(format!("{what}: {text}{cause}"))
}

/// Locks the overlay, even after a panic elsewhere. Each change to the overlay is a single
/// insertion, so a panic cannot leave it half changed.
fn lock(overlay: &Mutex<Overlay>) -> MutexGuard<'_, Overlay> {
    overlay.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs a request to fjall and turns a panic into an error. fjall panics on damaged files, and if it
/// cannot start a thread.
pub(crate) fn guarded<T>(what: &str, ask: impl FnOnce() -> Result<T, StoreError>) -> Result<T, StoreError> {
    catch_unwind(AssertUnwindSafe(ask)).unwrap_or_else(|panic| {
        let why = panic.downcast_ref::<String>().map_or("see above", String::as_str);
        Err(failed(what, format!("the database engine panicked: {why}")))
    })
}

/// How much memory the database may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Memory {
    /// The size that the newest writes of each of the three spaces may reach in memory before they
    /// become a table on disk.
    pub memtable_bytes: u64,
    /// The size of the blocks kept in memory after they were read from tables, for all spaces
    /// together.
    pub cache_bytes: u64,
}

/// Opens the database in `dir`.
///
/// Errors: the database cannot be opened, is damaged, or is gone although the node has written to
/// it.
pub fn open(dir: &DataDir, memory: Memory) -> Result<(DiskStore, Syncer), StoreError> {
    let path = dir.path().join("db");
    let unseen = |error: std::io::Error| {
        StoreError(format!(
            "the database in {} cannot be looked at: {error}; check that this process may read it",
            path.display()
        ))
    };
    let gone = || {
        StoreError(format!(
            "the database in {} is gone or empty, but this node has written to it. Put its files back exactly as they were. If you cannot: {LOST}",
            path.display()
        ))
    };
    let is_written = dir.is_written().map_err(unseen)?;
    // Order: check this before fjall opens, because fjall creates the files that are missing.
    if is_written && !path.join("keyspaces").try_exists().map_err(unseen)? {
        return Err(gone());
    }
    let has_commit = journal::check(&path)?.is_some();
    let is_new = !is_written && !has_commit && unfinished::remove(&path).map_err(unseen)?;
    // The volume itself may be open to everybody.
    dir::make(&path).map_err(unseen)?;
    let (store, mut syncer) = guarded("opening", || open_engine(&path, memory)).map_err(|error| {
        let advice = if anew::is_damage(&error) { LOST } else { NOT_LOST };
        StoreError(format!("the database in {} cannot be opened: {}. {advice}", path.display(), error.0))
    })?;
    match store.last {
        CommitNo(0) if is_new => syncer.unmarked = Some(dir.path().to_owned()),
        CommitNo(0) => return Err(gone()),
        // An older version left no mark, or the process ended between the commit and its mark.
        _ if !is_written => dir::mark_written(dir.path()).map_err(unseen)?,
        _ => {}
    }
    Ok((store, syncer))
}

/// The number of the last commit, on which all three spaces must agree.
///
/// Errors: a space is ahead of `Meta`. A crash cannot cause this, because fjall syncs its journal
/// before it writes tables.
fn last_commit(engine: &Engine) -> Result<u64, StoreError> {
    let in_space = |space: Space| match engine.space(space).get(LAST_COMMIT).map_err(|e| failed("reading", e))? {
        None => Ok(0),
        Some(bytes) => match CommitRange::decode(&bytes) {
            Some(range) => Ok(range.last),
            None => Err(StoreError("damaged commit number".to_owned())),
        },
    };
    let (last, data, hints) = (in_space(Space::Meta)?, in_space(Space::Data)?, in_space(Space::Hints)?);
    if data.max(hints) > last {
        let ahead = data.max(hints);
        return Err(StoreError(format!("its journals end at commit {last}, but tables hold commit {ahead}")));
    }
    Ok(last)
}

/// How many threads write and merge tables. The engine's own number is that of the processors, and at
/// most four. But one thread only writes new tables, and another may wait for space with its merge. The
/// first would then spin if there was no third.
fn workers() -> usize {
    std::thread::available_parallelism().map_or(3, |processors| processors.get().clamp(3, 4))
}

fn open_engine(path: &Path, memory: Memory) -> Result<(DiskStore, Syncer), StoreError> {
    let volume = path.parent().unwrap_or(path);
    let shares = Shares::of(volume, memory.memtable_bytes);
    let life = Arc::new(());
    let patience: Arc<dyn Factory> = Arc::new(Patience { path: volume.to_owned(), store: Arc::downgrade(&life) });
    let builder = Database::builder(path)
        .worker_threads(workers())
        .cache_size(memory.cache_bytes)
        .max_journaling_size(shares.journals)
        .with_compaction_filter_factories(Arc::new(move |_: &str| Some(Arc::clone(&patience))));
    // fjall checks a compressed value in a journal by compressing it again. Another version of the
    // compressor could give other bytes, so journals are written without compression.
    let db = builder.journal_compression(CompressionType::None).open();
    // Order: after an error below, `life` is dropped before the database, as in `DiskStore`.
    let (db, life) = (db.map_err(|e| failed("opening", e))?, life);
    let space = |name: &str| {
        let tables = Arc::new(Leveled::default().with_table_target_size(shares.table));
        let options =
            || KeyspaceCreateOptions::default().max_memtable_size(shares.memtable).compaction_strategy(tables);
        db.keyspace(name, options).map_err(|e| failed("opening a keyspace", e))
    };
    let engine = Engine { meta: space("meta")?, data: space("data")?, hints: space("hints")?, db: db.clone() };
    let last = CommitNo(last_commit(&engine)?);
    let overlay = Arc::new(Mutex::new(Overlay::default()));
    let (table_bytes, batch) = (shares.table, Writes::new());
    let (tidying, shared) = (Tidying::default(), (engine.clone(), overlay.clone()));
    let store = DiskStore {
        life,
        tidying,
        reclaiming: Reclaiming::new(path),
        choosing: Arc::default(),
        engine: shared.0,
        table_bytes,
        overlay: shared.1,
        batch,
        last,
    };
    let trickle = Trickle::default();
    Ok((store, Syncer { trickle, engine, overlay, durable: last, last: Written::default(), unmarked: None }))
}

impl Store for DiskStore {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let place = (space, Bytes::copy_from_slice(key));
        if let Some(value) = self.batch.get(&place) {
            return Ok(value.clone());
        }
        if let Some((_, value)) = lock(&self.overlay).newest.get(&place) {
            return Ok(value.clone());
        }
        let read = || self.engine.space(space).get(key).map_err(|e| failed("reading", e));
        Ok(guarded("reading", read)?.map(Bytes::from))
    }

    fn put(&mut self, space: Space, key: Bytes, value: Bytes) {
        self.batch.insert((space, key), Some(value));
    }

    fn delete(&mut self, space: Space, key: Bytes) {
        self.reclaiming.has_deleted |= space == Space::Data;
        self.batch.insert((space, key), None);
    }

    fn scan(&self, space: Space, from: &[u8], to: Option<&[u8]>, limit: usize) -> Result<Vec<Pair>, StoreError> {
        let start = Bytes::copy_from_slice(from);
        let range = (Bound::Included((space, start.clone())), Bound::Unbounded);
        let is_in = |(s, key): &Place| *s == space && to.is_none_or(|to| key.as_ref() < to);
        let mut newer: BTreeMap<Bytes, Option<Bytes>> = BTreeMap::new();
        {
            let overlay = lock(&self.overlay);
            let hits = overlay.newest.range(range.clone()).take_while(|(place, _)| is_in(place));
            newer.extend(hits.map(|((_, key), (_, value))| (key.clone(), value.clone())));
        }
        let hits = self.batch.range(range).take_while(|(place, _)| is_in(place));
        newer.extend(hits.map(|((_, key), value)| (key.clone(), value.clone())));
        let end = to.map_or(Bound::Unbounded, Bound::Excluded);
        if to.is_some_and(|to| to <= from) {
            return Ok(Vec::new());
        }
        let choosing = self.choosing.lock();
        // Order: read fjall after the overlay. A commit that reaches fjall in the meantime is then
        // seen twice, but never missed.
        let mut disk = self.engine.space(space).range::<&[u8], _>((Bound::Included(from), end)).map(|guard| {
            let (key, value) = guard.into_inner().map_err(|e| failed("scanning", e))?;
            Ok((Bytes::from(key), Bytes::from(value)))
        });
        drop(choosing);
        guarded("scanning", || merge(&mut disk, newer, limit))
    }

    fn commit(&mut self) -> Result<CommitNo, StoreError> {
        if self.batch.is_empty() {
            return Ok(self.last);
        }
        self.last.0 += 1;
        let writes = std::mem::take(&mut self.batch);
        let mut overlay = lock(&self.overlay);
        overlay.bytes += bytes_of(&writes);
        for (place, value) in &writes {
            overlay.newest.insert(place.clone(), (self.last, value.clone()));
        }
        overlay.commits.push_back((self.last, writes));
        Ok(self.last)
    }

    fn last_commit(&self) -> CommitNo {
        self.last
    }
}

impl DiskStore {
    /// The size of the keys and values that are committed and not yet durable.
    pub fn unsynced_bytes(&self) -> usize {
        lock(&self.overlay).bytes
    }
}

fn bytes_of(writes: &Writes) -> usize {
    writes.iter().map(|((_, key), value)| key.len() + value.as_ref().map_or(0, Bytes::len)).sum()
}

/// Joins two ordered sources. If both have a key, `newer` wins.
fn merge(
    disk: &mut dyn Iterator<Item = Result<Pair, StoreError>>,
    newer: BTreeMap<Bytes, Option<Bytes>>,
    limit: usize,
) -> Result<Vec<Pair>, StoreError> {
    let mut out = Vec::new();
    let mut newer = newer.into_iter().peekable();
    let mut older = disk.next().transpose()?;
    while out.len() < limit {
        match (newer.peek(), &older) {
            (None, None) => break,
            (Some((key, _)), Some((old, _))) if key > old => {
                out.extend(older.take().filter(|(key, _)| key.as_ref() != LAST_COMMIT));
                older = disk.next().transpose()?;
            }
            (None, Some(_)) => {
                out.extend(older.take().filter(|(key, _)| key.as_ref() != LAST_COMMIT));
                older = disk.next().transpose()?;
            }
            (Some((key, _)), old) => {
                if old.as_ref().is_some_and(|(old, _)| old == key) {
                    older = disk.next().transpose()?;
                }
                if let Some((key, Some(value))) = newer.next() {
                    out.push((key, value));
                }
            }
        }
    }
    Ok(out)
}

impl Syncer {
    /// Makes every commit so far durable and returns the newest one.
    ///
    /// Errors: the disk failed. The caller must abort the process and never retry.
    pub fn sync(&mut self) -> Result<CommitNo, StoreError> {
        self.sync_held(|| {})
    }

    /// Does the same as [`Syncer::sync`], and calls `hold` between the write and the wait for the
    /// disk.
    pub fn sync_held(&mut self, hold: impl FnOnce()) -> Result<CommitNo, StoreError> {
        self.last = Written::default();
        let commits: Vec<(CommitNo, Writes)> = lock(&self.overlay).commits.drain(..).collect();
        let (Some((first, _)), Some((last, _))) = (commits.first(), commits.last()) else { return Ok(self.durable) };
        let (first, last) = (*first, *last);
        // Order: the operating system must have the batch before the wait for the disk begins. If
        // the process is killed during the wait, the journal then has the bytes.
        let mut batch = self.engine.db.batch().durability(Some(PersistMode::Buffer));
        for ((space, key), value) in commits.iter().flat_map(|(_, writes)| writes) {
            let space = self.engine.space(*space);
            match value {
                Some(value) => batch.insert(space, key.clone(), value.clone()),
                None => batch.remove(space, key.clone()),
            }
        }
        let written = commits.iter().flat_map(|(_, writes)| writes.keys()).map(|(space, _)| *space);
        for space in written.chain([Space::Meta]).collect::<BTreeSet<_>>() {
            let range = CommitRange { first: first.0, last: last.0 };
            batch.insert(self.engine.space(space), LAST_COMMIT, range.encode());
        }
        batch.commit().map_err(|e| failed("writing", e))?;
        let Engine { db, meta, data, hints } = &self.engine;
        self.trickle.follow(db, [meta, data, hints]);
        hold();
        self.engine.db.persist(PersistMode::SyncData).map_err(|e| failed("syncing", e))?;
        if let Some(path) = self.unmarked.take() {
            dir::mark_written(&path).map_err(|e| failed("marking the data directory", e))?;
        }
        // Order: log this before anything is acknowledged. The last number in the log of a killed
        // node was then durable.
        tracing::trace!(commit = last.0, "synced");
        let mut overlay = lock(&self.overlay);
        for place in commits.iter().flat_map(|(_, writes)| writes.keys()) {
            if overlay.newest.get(place).is_some_and(|(commit, _)| *commit <= last) {
                overlay.newest.remove(place);
            }
        }
        let synced: usize = commits.iter().map(|(_, writes)| bytes_of(writes)).sum();
        overlay.bytes = overlay.bytes.saturating_sub(synced);
        self.durable = last;
        let records = commits.iter().map(|(_, writes)| writes.len() as u64).sum();
        self.last = Written { records, bytes: synced as u64 };
        Ok(last)
    }

    /// Asks the engine that this syncer writes to.
    pub fn probe(&self) -> Probe {
        Probe(self.engine.db.clone())
    }

    /// What the last sync made durable. It is empty if there was nothing to write.
    pub fn last(&self) -> Written {
        self.last
    }
}
