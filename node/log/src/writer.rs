//! The half of a log that writes. It appends a frame to the *head*, the newest segment, syncs it, and only then
//! changes the index.
//! Not here: the first writes after a start (`settle`), where the space for a frame comes from (`spares`), the next
//! segment (`seal`), second copies (`mirrors`), compaction (`compact`) and scrubbing (`scrub`).

mod compact;
mod draft;
mod mirrors;
mod scrub;
mod seal;
mod settle;
mod spares;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use self::compact::Compaction;
use self::draft::{Draft, unplaced};
use self::scrub::Scrub;
pub(crate) use self::settle::Unsettled;
use self::spares::Space;
use crate::anchor::Anchor;
use crate::disk::{FileId, PAGE, Prefetch, unless_full};
use crate::format::{FRAME_HEADER, Record};
use crate::index::{Item, Kind};
use crate::planted::{Bug, planted};
use crate::recover::Recovered;
use crate::segments::Segments;
use crate::shared::{Shared, lock};
use crate::summary::Summary;
use crate::{Change, Error, OnDamage, Options};

/// The most that an entry of the index can address.
const FRAME_BYTES_MAX: u64 = (2 << 30) - (1 << 20);

/// What one sync made durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// How many keys were written or deleted. A key counts once for each commit that wrote it.
    pub records: u64,
    /// The size of the keys and values.
    pub bytes: u64,
}

/// Makes commits durable, compacts and scrubs. After an error other than [`Error::Full`] it must not be used again,
/// because a second sync may seem to succeed although data is lost. After that one, it writes everything again.
pub struct Writer {
    shared: Arc<Shared>,
    options: Options,
    anchor: Anchor,
    segments: Segments,
    /// The items of the head, which become its summary.
    items: Vec<Item>,
    /// The highest sequence number that this or an earlier process may have written to a file.
    sequence: u64,
    /// What must be done before the first write.
    unsettled: Option<Unsettled>,
    /// Whether it is known that no mirror copy is missing, or in one sealed segment with its record.
    are_mirrors_apart: bool,
    space: Space,
    draft: Draft,
    compaction: Option<Compaction>,
    /// The next victim, while another thread reads it.
    next_victim: Option<(FileId, Prefetch)>,
    /// The bytes of commits since compaction has last had its turn.
    compaction_debt: u64,
    /// Whether a segment has begun or ended since a victim was last looked for.
    has_changed: bool,
    scrub: Scrub,
    last: Written,
}

impl Writer {
    pub(crate) fn new(recovered: Recovered, options: Options, anchor: Anchor) -> Writer {
        let Recovered { shared, segments, items, unsettled } = recovered;
        Writer {
            shared,
            options,
            anchor,
            // An earlier process may have left frames in a segment that it never began. Their number is not known.
            sequence: segments.head.sequence + u64::from(options.secret as u32),
            segments,
            items,
            are_mirrors_apart: false,
            unsettled: Some(unsettled),
            space: Space::new(options.segment_bytes_min),
            draft: Draft::default(),
            compaction: None,
            next_victim: None,
            compaction_debt: 0,
            has_changed: true,
            scrub: Scrub::default(),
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
        let mut commits = std::mem::take(&mut *lock(&self.shared.queue));
        let changes = commits.iter().flat_map(|commit| &commit.changes);
        let outcome = match commits.last() {
            Some(newest) => self.write(changes.clone(), newest.number, hold),
            None => self.settle(),
        };
        if outcome.is_ok() {
            self.last =
                Written { records: changes.count() as u64, bytes: commits.iter().map(|c| c.bytes as u64).sum() };
            self.reserve_wanted()?;
        } else {
            let mut queue = lock(&self.shared.queue);
            commits.append(&mut queue);
            *queue = commits;
        }
        self.publish_space();
        outcome.map(|()| self.synced())
    }

    /// Makes `changes` durable as one frame.
    pub(crate) fn write<'a>(
        &mut self,
        changes: impl Iterator<Item = &'a Change> + Clone,
        commit: u64,
        hold: impl FnOnce(),
    ) -> Result<(), Error> {
        self.settle()?;
        let indexer = self.shared.indexer;
        let has_mirror = |change: &Change| indexer.on_damage(change.id) == OnDamage::UseMirror;
        let size = |change: &Change| record_of(change, 0).0.bytes() << u8::from(has_mirror(change));
        let filler = if changes.clone().any(has_mirror) { PAGE } else { 0 };
        let bytes = FRAME_HEADER + filler + changes.clone().map(size).sum::<u64>();
        if bytes > FRAME_BYTES_MAX {
            return Err(Error::TooLarge(bytes));
        }
        let mut hold = Some(hold);
        self.with_ballast(|writer| {
            // Order: making space may move a value to a new head, and the horizon of its deletion marker must not be
            // lower.
            writer.make_space(bytes)?;
            for change in changes.clone() {
                let (record, item) = record_of(change, writer.segments.head.sequence);
                if has_mirror(change) { writer.draft.add_pair(&record, item) } else { writer.draft.add(&record, item) }
            }
            writer.append(commit, 0, || hold.take().into_iter().for_each(|hold| hold()))
        })?;
        self.compaction_debt += bytes.next_multiple_of(PAGE);
        Ok(())
    }

    /// What the last sync made durable. It is empty if there was nothing to write.
    pub fn last(&self) -> Written {
        self.last
    }

    /// Whether [`Writer::compact`] has work as soon as another thread has read for it.
    pub fn is_prefetching(&self) -> bool {
        self.next_victim.is_some() || self.scrub.next_to_summarize.is_some()
    }

    /// Does what is not urgent: it replaces spares, and has the next [`Writer::compact`] look for work. Call it a few
    /// times a second, because small commits may free much without ending a segment.
    pub fn review(&mut self) -> Result<(), Error> {
        (self.has_changed, self.scrub.may_summarize) = (true, true);
        self.when_there_is_space(|writer| {
            writer.review_space()?;
            if writer.anchor.copies_differ {
                writer.anchor.save_both(&*writer.shared.disk)?;
            }
            Ok(())
        })?;
        self.publish_sizes();
        Ok(())
    }

    /// Runs work that can wait if the disk is full.
    fn when_there_is_space<T>(
        &mut self,
        work: impl FnOnce(&mut Writer) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        let outcome = unless_full(self.settle().and_then(|()| work(self)));
        self.draft.clear();
        self.publish_space();
        outcome
    }

    /// Notes the end of the log outside of the segments, and gives the head a summary. Damage to the last frame can
    /// then no longer pass for a torn write. On a full disk, the next start does without that.
    pub fn close(mut self) -> Result<(), Error> {
        let close = |writer: &mut Writer| {
            writer.separate_mirrors()?;
            let (disk, head) = (&*writer.shared.disk, writer.segments.head);
            if head.end > head.start && Summary::write(disk, &head, &writer.items)? {
                disk.sync_names().map_err(disk.failed(head.file))?;
            }
            (writer.anchor.commit, writer.anchor.sequence) = (writer.synced(), head.sequence);
            (writer.anchor.end, writer.anchor.is_closed) = (head.end, !writer.space.is_head_abandoned);
            writer.anchor.save_both(disk)
        };
        self.when_there_is_space(close).map(drop)
    }

    pub(crate) fn finish_conversion(mut self) -> Result<(), Error> {
        self.settle()?;
        self.anchor.is_unfinished = false;
        self.anchor.save_both(&*self.shared.disk)?;
        self.close()
    }

    fn synced(&self) -> u64 {
        self.shared.synced.load(Ordering::Acquire)
    }

    /// Writes the draft as a frame, for which the head must have space.
    fn append(&mut self, commit: u64, retired: FileId, hold: impl FnOnce()) -> Result<(), Error> {
        let (disk, head) = (&*self.shared.disk, self.segments.head);
        let (frame, items) = self.draft.seal(&head, commit, retired);
        let written = disk.write(head.file, head.end, frame).and_then(|()| {
            hold();
            if planted(Bug::FrameNotSynced) { Ok(()) } else { disk.sync(head.file) }
        });
        let outcome = written.map_err(disk.failed_to_write(head.file));
        self.space.is_starved |= matches!(outcome, Err(Error::Full { .. }));
        outcome?;
        self.segments.head.end += frame.len() as u64;
        self.apply(items);
        self.shared.synced.store(commit, Ordering::Release);
        Ok(())
    }

    /// Changes the index for the items of a frame that is durable in the head.
    fn apply(&mut self, mut items: Vec<Item>) {
        let mut durable = lock(&self.shared.durable);
        for item in &items {
            self.segments.head.count(item);
            if matches!(item.kind, Kind::Value | Kind::Lost) {
                self.segments.head.live += item.place.bytes();
            }
            if let Some(before) = durable.apply(item) {
                self.segments.of(before).live -= before.bytes();
            }
        }
        self.items.append(&mut items);
    }

    fn publish_sizes(&self) {
        let sum = |of: fn(&crate::segments::Segment) -> u64| self.segments.all().map(of).sum::<u64>();
        let (size, live) = (sum(|segment| segment.size), sum(|segment| segment.live));
        let mut stats = lock(&self.shared.stats);
        (stats.live_bytes, stats.garbage_bytes) = (live, size.saturating_sub(live + self.rest()));
        (stats.spare_bytes, stats.segments) = (self.rest() + self.space.bytes(), sum(|_| 1));
    }
}

fn record_of(change: &Change, horizon: u64) -> (Record<'_>, Item) {
    let &Change { id, tag, flags, .. } = change;
    match &change.pair {
        Some((key, value)) => {
            (Record::Value { keyspace: id.keyspace, key, value }, unplaced(Kind::Value, id, tag, flags))
        }
        None => (Record::DeletionMarker { id, horizon }, unplaced(Kind::DeletionMarker, id, horizon, 0)),
    }
}
