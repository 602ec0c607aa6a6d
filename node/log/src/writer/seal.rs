//! Seals the head, and begins the next segment in a spare.

use super::Writer;
use super::spares::Spare;
use crate::Error;
use crate::disk::{PAGE, SUMMARIES};
use crate::header::{Header, Sealed};
use crate::planted::{Bug, planted};
use crate::segments::Segment;
use crate::shared::lock;
use crate::summary::Summary;

impl Writer {
    /// Ends the head at `end`, and makes the last spare the next one, with a length of `size`. If the draft has
    /// records, they become its first frame. They are durable before the segment counts.
    pub(super) fn begin_segment(&mut self, end: u64, size: u64) -> Result<(), Error> {
        let Some(&Spare { file, .. }) = self.space.spares.last() else { return Err(self.no_space()) };
        if self.space.is_head_abandoned {
            // The last attempt may have left a header, which would make this file the head without its first frame.
            // Order: the anchor must no longer demand that header when it is erased.
            self.anchor.save_both(&*self.shared.disk)?;
            self.shared.disk.write_synced(file, 0, &[0; PAGE as usize])?;
        }
        let kept = self.items.get(..self.items.partition_point(|item| item.place.offset() < end)).unwrap_or_default();
        let mut old = Segment { end, marker_bytes: 0, ..self.segments.head };
        kept.iter().for_each(|item| old.count(item));
        let is_kept = old.end > old.start;
        old.has_summary = is_kept && Summary::write(&*self.shared.disk, &old, kept)?;
        let sealed = self.segments.sealed.values().chain(is_kept.then_some(&old));
        let ledger = sealed.map(|&Segment { sequence, end, file, .. }| Sealed { sequence, end, file }).collect();
        self.sequence += 1;
        let header = Header { sequence: self.sequence, commit: self.synced(), size, ledger };
        let mut head = Segment::new(&self.anchor, file, header.sequence, size, header.ledger.len());
        let (disk, mut items) = (&*self.shared.disk, Vec::new());
        let mut write = || {
            if !self.draft.is_empty() {
                let (frame, first) = self.draft.seal(&head, header.commit, 0);
                disk.write(file, head.start, frame).map_err(disk.failed(file))?;
                (head.end, items) = (head.start + frame.len() as u64, first);
            }
            // Order: the length is durable before the header that states it, and the segment before the anchor that
            // demands it. The anchor is durable before a commit depends on the segment.
            disk.sync(file).map_err(disk.failed(file))?;
            // From here on, a start may take the new segment for the head, so the old one must get no more frames.
            self.space.is_head_abandoned = true;
            let copy = header.write(&self.anchor, file);
            disk.write_synced(file, 0, &copy.repeat(head.start as usize / copy.len()))?;
            if !planted(Bug::NameNotSynced) {
                disk.sync_names().map_err(disk.failed(file))?;
            }
            let mut anchor = self.anchor;
            (anchor.sequence, anchor.end) = (head.sequence, head.end);
            anchor.save(disk).map(|()| anchor)
        };
        let outcome = write();
        self.space.is_starved |= matches!(outcome, Err(Error::Full { .. }));
        (self.anchor, self.space.is_head_abandoned) = (outcome?, false);
        self.space.spares.pop();
        lock(&self.shared.durable).set_salt(file, head.salt);
        (self.segments.head, self.items, self.has_changed) = (head, Vec::new(), true);
        self.are_mirrors_apart = false;
        self.segments.sealed.extend((old.file != 0).then_some((old.file, old)));
        self.apply(items);
        if !is_kept && self.segments.sealed.remove(&old.file).is_some() {
            self.release(&old)?;
        }
        self.resize_segments();
        Ok(())
    }

    /// Gives up the files of a segment that is no longer part of the log.
    pub(super) fn release(&mut self, segment: &Segment) -> Result<(), Error> {
        let disk = &*self.shared.disk;
        let is_reported = lock(&self.shared.durable).damaged_files.remove(&segment.file);
        disk.discard(SUMMARIES + segment.file)?;
        // The sectors that have failed once are not used again, unless the disk has no others.
        if (segment.is_damaged || is_reported) && !self.space.spares.is_empty() {
            return disk.discard(segment.file);
        }
        disk.forget(segment.file);
        self.keep_spare(Spare { file: segment.file, size: segment.size })
    }
}
