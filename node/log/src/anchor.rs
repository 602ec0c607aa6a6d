//! The small file that makes a folder a log. It has the format and the secret, and says how far the log has come
//! at least. Without it, a log that has lost its newest segment would look like an older log.
//!
//! It has two copies, which are written in turn. So a crash leaves one of them whole.

use bytes::{Buf, BufMut};
use twox_hash::XxHash3_64;

use crate::Error;
use crate::disk::{ANCHOR, Disk, PAGE};
use crate::format::SECTOR;
use crate::planted::{Bug, planted};

const FORMAT: u32 = 4;
const MAGIC: &[u8; 8] = b"driftkv\n";
/// Stands in [`Anchor::paged_from`] as long as the log has format 3.
const NEVER: u64 = u64::MAX;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Anchor {
    /// How often it was written. The copy with the higher count is in force.
    count: u64,
    pub(crate) secret: u128,
    /// The head has at least this sequence number.
    pub(crate) sequence: u64,
    /// The log has at least this commit.
    pub(crate) commit: u64,
    /// The commit that the log was converted at, or 0.
    pub(crate) origin: u64,
    /// Whether the log is a conversion that has not ended.
    pub(crate) is_unfinished: bool,
    /// Whether the log was closed at `sequence`, `end` and `commit`, and not written since.
    pub(crate) is_closed: bool,
    /// The frames of the segment `sequence` reach at least so far.
    pub(crate) end: u64,
    /// Segments with a lower sequence number have format 3.
    paged_from: u64,
    /// The sequence number of the segment that was scrubbed last.
    pub(crate) scrubbed: u64,
    /// Where the next save writes. The other copy is durable.
    next_at: u64,
    /// Whether the two copies differ.
    pub(crate) copies_differ: bool,
}

impl Anchor {
    /// The copy that is in force, or `None` if neither is whole. The file must exist.
    pub(crate) fn load(disk: &dyn Disk) -> Result<Option<Anchor>, Error> {
        let copies = Anchor::copies(disk)?;
        if copies.iter().all(Option::is_none) {
            // A disk that reads nothing says nothing about the data.
            disk.read_vec(ANCHOR, 0, 2 * PAGE)?;
        }
        let newer = copies.into_iter().flatten().max_by_key(|anchor| anchor.count);
        // After a failed sync, the newer copy may be in the system's cache alone.
        let is_older_next = copies.iter().any(Option::is_none) || planted(Bug::OnlyGoodAnchorOverwritten);
        Ok(newer
            .map(|newer| Anchor { next_at: if is_older_next { PAGE - newer.next_at } else { newer.next_at }, ..newer }))
    }

    fn copies(disk: &dyn Disk) -> Result<[Option<Anchor>; 2], Error> {
        let copy = |at| {
            let anchor = Anchor::read(&disk.read_around_damage(ANCHOR, at, SECTOR)?)?;
            Ok(anchor.map(|anchor| Anchor { next_at: at, ..anchor }))
        };
        Ok([copy(0)?, copy(PAGE)?])
    }

    /// Whether both copies are whole, and the next start would find them.
    pub(crate) fn is_whole(disk: &dyn Disk) -> Result<bool, Error> {
        Ok(disk.is_named(ANCHOR).map_err(disk.failed(ANCHOR))? && Anchor::copies(disk)?.iter().all(Option::is_some))
    }

    /// Reads a copy or an image.
    pub(crate) fn read(bytes: &[u8]) -> Result<Option<Anchor>, Error> {
        let Some((content, sum)) = bytes.split_last_chunk().filter(|_| bytes.len() as u64 == SECTOR) else {
            return Ok(None);
        };
        let is_whole = XxHash3_64::oneshot(content) == u64::from_le_bytes(*sum);
        let Some(mut rest) = content.strip_prefix(MAGIC).filter(|_| is_whole) else { return Ok(None) };
        let format = rest.get_u32_le();
        if !(3..=FORMAT).contains(&format) {
            return Err(Error::Newer(format));
        }
        let (secret, [count, sequence, commit, origin]) = (rest.get_u128_le(), [(); 4].map(|()| rest.get_u64_le()));
        let [is_unfinished, is_closed] = [(); 2].map(|()| rest.get_u8() != 0);
        let [end, paged_from, scrubbed] = [(); 3].map(|()| rest.get_u64_le());
        let paged_from = if format == 3 { NEVER } else { paged_from };
        let fixed = Anchor { secret, origin, paged_from, ..Anchor::default() };
        Ok(Some(Anchor { count, sequence, commit, is_unfinished, is_closed, end, scrubbed, ..fixed }))
    }

    fn write(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.put_u32_le(FORMAT);
        out.put_u128_le(self.secret);
        [self.count, self.sequence, self.commit, self.origin].into_iter().for_each(|number| out.put_u64_le(number));
        out.put_slice(&[self.is_unfinished.into(), self.is_closed.into()]);
        [self.end, self.paged_from, self.scrubbed].into_iter().for_each(|number| out.put_u64_le(number));
        out.resize(SECTOR as usize - 8, 0);
        out.put_u64_le(XxHash3_64::oneshot(&out));
        out
    }

    /// A copy with only what never changes. It lets a salvage read segments whose anchor is gone.
    pub(crate) fn image(&self) -> Vec<u8> {
        Anchor { secret: self.secret, paged_from: self.paged_from, ..Anchor::default() }.write()
    }

    /// The frames of the segment `sequence` begin at multiples of this.
    pub(crate) fn alignment(&self, sequence: u64) -> u64 {
        if sequence >= self.paged_from && !planted(Bug::FramesSharePages) { PAGE } else { SECTOR }
    }

    pub(crate) fn has_format_3(&self) -> bool {
        self.paged_from == NEVER
    }

    /// Gives the segments after `sequence` the current format. The next save shuts out earlier releases.
    pub(crate) fn take_over(&mut self, sequence: u64) {
        self.paged_from = self.paged_from.min(sequence + 1);
    }

    /// Begins a log in a folder that has none.
    pub(crate) fn create(disk: &dyn Disk, secret: u128, origin: u64) -> Result<Anchor, Error> {
        let mut anchor = Anchor { secret, commit: origin, origin, is_unfinished: origin > 0, ..Anchor::default() };
        anchor.save_both(disk)?;
        disk.sync_names().map_err(disk.failed(ANCHOR))?;
        Ok(anchor)
    }

    /// Writes both copies, for a change that must outlast damage to one of them.
    pub(crate) fn save_both(&mut self, disk: &dyn Disk) -> Result<(), Error> {
        self.save(disk)?;
        self.save(disk)?;
        self.copies_differ = false;
        Ok(())
    }

    /// Replaces one copy. It makes the file again if somebody has removed or cut it.
    pub(crate) fn save(&mut self, disk: &dyn Disk) -> Result<(), Error> {
        let failed = disk.failed(ANCHOR);
        if !disk.is_named(ANCHOR).map_err(&failed)? {
            if self.count > 0 {
                tracing::warn!(file = disk.path(ANCHOR), "the anchor was removed or replaced, so it is written again");
            }
            disk.remove(ANCHOR).map_err(&failed)?;
        }
        if disk.size(ANCHOR).map_err(&failed)?.length < 2 * PAGE {
            disk.allocate(ANCHOR, 2 * PAGE).and_then(|()| disk.sync(ANCHOR)).map_err(&failed)?;
            disk.sync_names().map_err(&failed)?;
        }
        self.count += 1;
        let mut page = self.write();
        page.resize(PAGE as usize, 0);
        disk.write_synced(ANCHOR, self.next_at, &page)?;
        (self.next_at, self.copies_differ) = (PAGE - self.next_at, true);
        Ok(())
    }
}
