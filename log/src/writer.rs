//! The half of a log that writes. It appends a frame to the *head*, the newest segment, syncs it, and only then
//! changes the index.
//! Not here: where the room for a frame comes from (`room`), cleaning (`clean`) and scrubbing (`scrub`).

mod clean;
mod room;
mod scrub;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use self::clean::Cleaning;
pub(crate) use self::room::Spare;
use crate::anchor::Anchor;
use crate::disk::FileId;
use crate::format::{Body, FRAME_HEADER, Frame, Record, SECTOR};
use crate::index::{Entry, Group, Place};
use crate::planted::{Bug, planted};
use crate::segments::Segments;
use crate::shared::{Shared, lock};
use crate::walk::Walk;
use crate::{Change, Error, Options};

/// A write ends at a page, because the system would first read a page that is written only in part.
const PAGE: u64 = 4_096;
/// The most that places can describe.
const FRAME_BYTES_MAX: u64 = (2 << 30) - (1 << 20);
/// A buffer that has grown beyond this is given back.
const BUFFER_KEPT: usize = 2 << 20;

/// What one sync made durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// How many keys were written or deleted. A key counts once for each commit that wrote it.
    pub records: u64,
    /// The size of the keys and values.
    pub bytes: u64,
}

/// The records of a frame that is not written yet.
#[derive(Debug, Default)]
struct Draft {
    bytes: Vec<u8>,
    /// Their entries, with places that count from the start of the frame.
    entries: Vec<(Group, Entry)>,
    graves: u64,
    horizon: u64,
}

impl Draft {
    fn len(&self) -> u64 {
        (self.bytes.len() as u64).max(FRAME_HEADER)
    }

    fn add(&mut self, shared: &Shared, record: &Record) {
        let offset = self.len();
        self.bytes.resize(offset as usize, 0);
        record.write(&mut self.bytes);
        self.entries.push(shared.namer.entry(record, 0, offset));
        if let Body::Grave { horizon } = record.body {
            (self.graves, self.horizon) = (self.graves + record.bytes(), self.horizon.max(horizon));
        }
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.bytes.shrink_to(BUFFER_KEPT);
        self.entries.clear();
        self.entries.shrink_to(BUFFER_KEPT / 256);
        (self.graves, self.horizon) = (0, 0);
    }
}

/// Makes commits durable, cleans and scrubs. After an error it must not be used again, because a second sync may
/// seem to succeed although data is lost.
pub struct Writer {
    shared: Arc<Shared>,
    options: Options,
    anchor: Anchor,
    segments: Segments,
    spares: Vec<Spare>,
    /// The size of new segments.
    segment_bytes: u64,
    draft: Draft,
    cleaning: Option<Cleaning>,
    /// The bytes of commits since cleaning has last had its turn.
    unpaid: u64,
    /// Whether a segment has begun or ended since a victim was last looked for.
    has_changed: bool,
    /// The sequence number of the segment that is being scrubbed, and the position in it.
    scrubbing: Option<(u64, Walk)>,
    /// The sequence numbers up to which this pass has checked all segments, and at which it ends.
    scrubbed: u64,
    scrub_until: u64,
    last: Written,
}

impl Writer {
    pub(crate) fn new(shared: Arc<Shared>, options: Options, anchor: Anchor, segments: Segments) -> Writer {
        Writer {
            shared,
            options,
            anchor,
            segments,
            spares: Vec::new(),
            segment_bytes: options.segment_bytes_min,
            draft: Draft::default(),
            cleaning: None,
            unpaid: 0,
            has_changed: true,
            scrubbing: None,
            scrubbed: 0,
            scrub_until: 0,
            last: Written::default(),
        }
    }

    /// Makes every commit so far durable and returns the newest one.
    pub fn sync(&mut self) -> Result<u64, Error> {
        self.sync_held(|| {})
    }

    /// Does the same as [`Writer::sync`], and calls `hold` between the write and the wait for the disk.
    pub fn sync_held(&mut self, hold: impl FnOnce()) -> Result<u64, Error> {
        self.last = Written::default();
        let commits = std::mem::take(&mut *lock(&self.shared.queue));
        let Some(newest) = commits.last().map(|commit| commit.number) else { return Ok(self.synced()) };
        let changes = || commits.iter().flat_map(|commit| &commit.changes);
        self.write(changes(), newest, hold)?;
        self.last = Written { records: changes().count() as u64, bytes: commits.iter().map(|c| c.bytes as u64).sum() };
        Ok(newest)
    }

    /// Makes `changes` durable as one frame.
    pub(crate) fn write<'a>(
        &mut self,
        changes: impl Iterator<Item = &'a Change> + Clone,
        commit: u64,
        hold: impl FnOnce(),
    ) -> Result<(), Error> {
        let bytes = FRAME_HEADER + changes.clone().map(|change| record_of(change, 0).bytes()).sum::<u64>();
        if bytes > FRAME_BYTES_MAX {
            return Err(Error::TooLarge(bytes));
        }
        // Order: making room may move a value to a new head, and the horizon of its grave must not be lower.
        self.make_room(bytes)?;
        changes.for_each(|change| self.draft.add(&self.shared, &record_of(change, self.segments.head.sequence)));
        self.unpaid += bytes;
        self.append(commit, 0, hold)
    }

    /// What the last sync made durable. It is empty if there was nothing to write.
    pub fn last(&self) -> Written {
        self.last
    }

    /// Notes the last durable commit outside of the segments. Damage to it can then no longer pass for a torn write.
    pub fn close(mut self) -> Result<(), Error> {
        self.anchor.commit = self.synced();
        self.anchor.save(&*self.shared.disk)
    }

    pub(crate) fn finish_conversion(mut self) -> Result<(), Error> {
        self.anchor.is_unfinished = false;
        self.anchor.save_both(&*self.shared.disk)
    }

    fn synced(&self) -> u64 {
        self.shared.synced.load(Ordering::Acquire)
    }

    /// Writes the draft as a frame, for which the head must have room.
    fn append(&mut self, commit: u64, retired: FileId, hold: impl FnOnce()) -> Result<(), Error> {
        let (disk, head, draft) = (&*self.shared.disk, self.segments.head, &mut self.draft);
        let length = draft.len();
        draft.bytes.resize(length as usize, 0);
        Frame::seal(head.salt, head.end, &mut draft.bytes, commit, retired);
        let end = (head.end + length).next_multiple_of(SECTOR);
        let padded = end.next_multiple_of(PAGE).min(head.size).max(end);
        draft.bytes.resize((padded - head.end) as usize, 0);
        disk.write(head.file, head.end, &draft.bytes).map_err(disk.failed(head.file))?;
        hold();
        if !planted(Bug::FrameNotSynced) {
            disk.sync(head.file).map_err(disk.failed(head.file))?;
        }
        self.segments.head.end = end;
        self.segments.head.add_grave(draft.graves, draft.horizon);
        let mut durable = lock(&self.shared.durable);
        for (group, mut entry) in draft.entries.drain(..) {
            if entry.place != Place::NOWHERE {
                entry.place = Place::new(head.file, head.end + entry.place.offset(), entry.place.bytes());
                self.segments.head.live += entry.place.bytes();
            }
            if let Some(before) = durable.index.apply(group, entry) {
                self.segments.of(before).live -= before.bytes();
            }
        }
        drop(durable);
        self.shared.synced.store(commit, Ordering::Release);
        draft.clear();
        Ok(())
    }
}

fn record_of(change: &Change, horizon: u64) -> Record<'_> {
    let body = change.value.as_deref().map_or(Body::Grave { horizon }, Body::Value);
    Record { shelf: change.shelf, key: &change.key, body }
}
