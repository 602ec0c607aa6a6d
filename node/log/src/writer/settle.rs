//! Makes durable what a start has found, before anything is built on it.
//!
//! A killed process leaves unsynced writes in the system's cache. After a failed sync they even count as written
//! there, so another sync does not help. They must be written again, and never over their only good copy.

use std::io;

use super::Writer;
use super::spares::{SPARES_MIN, Spare};
use crate::Error;
use crate::disk::{ANCHOR, BALLAST, FileId, PAGE, SUMMARIES};
use crate::format::Frame;
use crate::header::Header;
use crate::planted::{Bug, planted};
use crate::recover::Files;
use crate::walk::{Step, Walk};

/// What a start has found and not yet acted on.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unsettled {
    pub(crate) files: Files,
    /// The header of the head.
    pub(crate) header: Option<Header>,
    pub(crate) was_closed: bool,
    /// The last whole frame of the head with its offset, unless the log was closed.
    pub(crate) last_frame: Option<(u64, Frame)>,
    /// Whether a part of another frame follows it.
    pub(crate) has_torn_frame: bool,
}

impl Writer {
    /// Does nothing once it has succeeded.
    pub(crate) fn settle(&mut self) -> Result<(), Error> {
        let Some(mut found) = self.unsettled.take() else { return Ok(()) };
        self.space.count_ballast(&found.files);
        // If the last frame turns out not to be durable, the segment that it retires is still needed.
        self.space.held = found.last_frame.map_or(0, |(_, frame)| frame.retired);
        let outcome = self.with_ballast(|writer| {
            writer.draft.clear();
            let confirmed = writer.confirm_head(&found);
            writer.space.is_starved |= matches!(confirmed, Err(Error::Full { .. }));
            // With a durable head the spares are known, and can make space for the anchor.
            if confirmed.is_ok() || (writer.space.is_starved && writer.is_head_durable(&found)) {
                writer.adopt(&mut found.files)?;
            }
            confirmed?;
            if found.was_closed || writer.segments.head.file == 0 { Ok(()) } else { writer.secure_last_frame(&found) }
        });
        if outcome.is_err() {
            self.unsettled = Some(found);
            return outcome;
        }
        self.space.held = 0;
        self.adopt(&mut found.files)?;
        self.publish_space();
        self.publish_sizes();
        Ok(())
    }

    /// Whether every later start finds this head, even if the anchor is not saved.
    fn is_head_durable(&self, found: &Unsettled) -> bool {
        let (head, has_commit) =
            (self.segments.head, found.header.as_ref().is_some_and(|it| it.commit < self.synced()));
        has_commit || (head.alignment != PAGE && self.anchor.sequence == head.sequence)
    }

    /// Makes the head's header and the anchor durable. That also shuts out the releases that know only format 3.
    fn confirm_head(&mut self, found: &Unsettled) -> Result<(), Error> {
        let (disk, head) = (&*self.shared.disk, self.segments.head);
        if planted(Bug::RecoveryNotSynced) {
            return Ok(());
        }
        // The anchor is saved only when the header is durable, and in format 3 the first frame is too.
        let is_doubtful = self.anchor.sequence < head.sequence && (head.alignment == PAGE || head.end == head.start);
        let copy = found.header.as_ref().filter(|_| is_doubtful).map(|header| header.write(&self.anchor, head.file));
        if let Some(copy) = &copy {
            disk.write_synced(head.file, head.start - copy.len() as u64, copy)?;
        }
        disk.sync_names().map_err(disk.failed(ANCHOR))?;
        if self.anchor.sequence < head.sequence {
            (self.anchor.sequence, self.anchor.end) = (head.sequence, 0);
        }
        self.anchor.take_over(head.sequence);
        self.anchor.is_closed = false;
        self.anchor.save_both(disk)?;
        // Order: the second header counts only once the anchor names it, so the first must not be torn before. The head
        // may have commits, because a torn anchor falls back to its older copy.
        copy.filter(|copy| (copy.len() as u64) < head.start)
            .map_or(Ok(()), |copy| disk.write_synced(head.file, 0, &copy))
    }

    /// Keeps or removes the files that are no part of the log, and takes them out of `files`.
    fn adopt(&mut self, files: &mut Files) -> Result<(), Error> {
        self.resize_segments();
        let (head, held) = (self.segments.head, self.space.held);
        let is_held = |file: FileId| held != 0 && file % SUMMARIES == held;
        for (file, size) in std::mem::take(files) {
            match file {
                _ if is_held(file) && file < BALLAST => drop(files.insert(file, size)),
                ANCHOR | BALLAST.. => {}
                _ if self.segments.get_mut(file % SUMMARIES).is_some() => {}
                SUMMARIES.. => self.shared.disk.discard(file)?,
                _ => self.keep_spare(Spare { file, size })?,
            }
        }
        if head.file != 0 {
            // A copy of the folder may have holes in place of the reserved space.
            self.shared.disk.reserve(head.file, head.size)?;
        }
        self.fill_spares(SPARES_MIN)
    }

    /// Copies the last frame to a new segment, which takes the place of all that follows the frames before it.
    fn secure_last_frame(&mut self, found: &Unsettled) -> Result<(), Error> {
        let (head, commit) = (self.segments.head, self.synced());
        let (file, start) = (self.shared.disk.path(head.file), found.last_frame.map_or(head.end, |(start, _)| start));
        if found.has_torn_frame {
            let at = head.end;
            tracing::warn!(
                file,
                at,
                commit,
                "dropped a torn frame at the end of the log; it was not acknowledged, unless the disk is damaged"
            );
        } else {
            tracing::info!(file, commit, "the log was not closed in order");
        }
        if planted(Bug::LastFrameOnlySynced) || planted(Bug::RecoveryNotSynced) {
            return self.shared.disk.sync(head.file).map_err(self.shared.disk.failed(head.file));
        }
        if planted(Bug::LastFrameRewrittenInPlace) {
            let disk = &*self.shared.disk;
            return disk.write_synced(head.file, start, &disk.read_vec(head.file, start, head.end - start)?);
        }
        self.draft_frame_at(start)?;
        // The frames of format 3 share pages, so leaving such a head is worth the last spare.
        match self.spare_for(self.draft.len(), usize::from(head.alignment == PAGE))? {
            Some(size) => self.begin_segment(start, size),
            None if self.space.is_head_abandoned => Err(self.no_space()),
            None => self.stay_in_head(start),
        }
    }

    /// Does without a copy, for which there is no space. It reads the last frame from the device instead.
    fn stay_in_head(&mut self, start: u64) -> Result<(), Error> {
        let (disk, head) = (&*self.shared.disk, self.segments.head);
        disk.sync(head.file).map_err(disk.failed(head.file))?;
        disk.forget(head.file);
        self.draft_frame_at(start)?;
        self.draft.clear();
        // A torn frame loses its header. Otherwise the next torn frame could happen to complete it.
        let disk = &*self.shared.disk;
        let length = disk.size(head.file).map_err(disk.failed(head.file))?.length;
        let zeros = vec![0; head.alignment.min(length.saturating_sub(head.end)) as usize];
        disk.write_synced(head.file, head.end, &zeros)
    }

    /// Makes the draft the head's last frame, which begins at `start`. It is empty if the head has none.
    fn draft_frame_at(&mut self, start: u64) -> Result<(), Error> {
        let (disk, head) = (&*self.shared.disk, self.segments.head);
        let mut walk = Walk::new(&head, start, head.end).strict();
        self.draft.clear();
        loop {
            match walk.next(disk)? {
                None => return Ok(()),
                Some(Step::Record(_, record)) => {
                    self.shared.indexer.item(&record, 0, 0).into_iter().for_each(|item| self.draft.add(&record, item));
                }
                Some(Step::Frame { is_mixed: false, .. }) => {}
                Some(_) => {
                    let message = "its last frame has never reached the disk; the next start drops it";
                    return Err(disk.failed(head.file)(io::Error::other(message)));
                }
            }
        }
    }
}
