//! The start of a segment. It is stored twice, in pages of its own, and each copy ends with an image of the anchor.
//! Format 3 has one copy, which the frames follow at once.

use bytes::{Buf, BufMut};

use crate::Error;
use crate::anchor::Anchor;
use crate::disk::{Disk, FileId, PAGE};
use crate::format::{SECTOR, Salt};
use crate::index::FILE_MAX;

/// `checksum (8) | sequence (8) | commit (8) | size (8) | file (4) | number of entries (4)`. The ledger follows.
const FIELDS: u64 = 40;
/// `sequence (8) | end (4) | file (4)`
const LEDGER_ENTRY: u64 = 16;

/// A segment that no longer grows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sealed {
    pub(crate) sequence: u64,
    /// Where its last frame ends.
    pub(crate) end: u64,
    pub(crate) file: FileId,
}

#[derive(Clone, Debug)]
pub(crate) struct Header {
    pub(crate) sequence: u64,
    /// The last commit before this segment.
    pub(crate) commit: u64,
    /// The length that the file has at least.
    pub(crate) size: u64,
    /// The *ledger*: all other segments of the log when this one began. With it, a lost or cut file is noticed.
    pub(crate) ledger: Vec<Sealed>,
}

/// The bytes that the checksum of a header with so many entries covers.
fn signed_bytes(entries: usize) -> u64 {
    (FIELDS + entries as u64 * LEDGER_ENTRY).next_multiple_of(SECTOR)
}

impl Header {
    /// The space that one copy takes.
    pub(crate) fn span(entries: usize) -> u64 {
        (signed_bytes(entries) + 2 * SECTOR).next_multiple_of(PAGE)
    }

    /// The offsets at which a second copy may begin in a file of this size.
    pub(crate) fn spans(size: u64) -> impl Iterator<Item = u64> {
        (PAGE..=Header::span(FILE_MAX as usize).min(size / 2)).step_by(PAGE as usize)
    }

    /// Where the frames begin, if they begin at multiples of `alignment`.
    pub(crate) fn frames_start(entries: usize, alignment: u64) -> u64 {
        if alignment == PAGE { 2 * Header::span(entries) } else { signed_bytes(entries) }
    }

    /// The sequence number and the number of entries that a header at `at` claims to have.
    pub(crate) fn claims(disk: &dyn Disk, file: FileId, at: u64) -> Result<Option<(u64, usize)>, Error> {
        let bytes = disk.read_around_damage(file, at, FIELDS)?;
        let fields = bytes.get(8..16).zip(bytes.get(36..));
        let claims = fields.and_then(|(mut sequence, mut entries)| {
            Some((sequence.get_u64_le(), entries.try_get_u32_le().ok()? as usize))
        });
        Ok(claims.filter(|(_, entries)| *entries <= FILE_MAX as usize))
    }

    /// The copy at `at`, or `None` if we did not write it there.
    pub(crate) fn read_at(disk: &dyn Disk, secret: u128, file: FileId, at: u64) -> Result<Option<Header>, Error> {
        let claims = Header::claims(disk, file, at)?.filter(|(_, entries)| at == 0 || at == Header::span(*entries));
        let Some((sequence, entries)) = claims else { return Ok(None) };
        let bytes = disk.read_around_damage(file, at, signed_bytes(entries))?;
        let is_ours = bytes.len() as u64 == signed_bytes(entries) && Salt::new(secret, sequence).has_signed(0, &bytes);
        let Some(mut rest) = bytes.get(16..).filter(|_| is_ours) else { return Ok(None) };
        let (commit, size, named, _) = (rest.get_u64_le(), rest.get_u64_le(), rest.get_u32_le(), rest.get_u32_le());
        let entry = |_| Sealed { sequence: rest.get_u64_le(), end: rest.get_u32_le().into(), file: rest.get_u32_le() };
        Ok((named == file).then(|| Header { sequence, commit, size, ledger: (0..entries).map(entry).collect() }))
    }

    /// The copy that has the number `sequence`, in a file of `size` bytes.
    pub(crate) fn find(
        disk: &dyn Disk,
        secret: u128,
        (file, size): (FileId, u64),
        sequence: u64,
    ) -> Result<Option<Header>, Error> {
        for at in std::iter::once(0).chain(Header::spans(size)) {
            if let Some(header) = Header::read_at(disk, secret, file, at)?.filter(|found| found.sequence == sequence) {
                return Ok(Some(header));
            }
        }
        Ok(None)
    }

    /// One copy. In format 3 it ends with the ledger.
    pub(crate) fn write(&self, anchor: &Anchor, file: FileId) -> Vec<u8> {
        let mut out = Vec::new();
        [0, self.sequence, self.commit, self.size].into_iter().for_each(|number| out.put_u64_le(number));
        out.put_u32_le(file);
        out.put_u32_le(self.ledger.len() as u32);
        for sealed in &self.ledger {
            out.put_u64_le(sealed.sequence);
            out.put_u32_le(sealed.end as u32);
            out.put_u32_le(sealed.file);
        }
        out.resize(signed_bytes(self.ledger.len()) as usize, 0);
        Salt::new(anchor.secret, self.sequence).sign(0, &mut out);
        if anchor.alignment(self.sequence) == PAGE {
            out.resize((Header::span(self.ledger.len()) - SECTOR) as usize, 0);
            out.extend(anchor.image());
        }
        out
    }

    /// Whether every copy in `file` is as it was written.
    pub(crate) fn is_whole_in(&self, disk: &dyn Disk, anchor: &Anchor, file: FileId) -> Result<bool, Error> {
        let start = Header::frames_start(self.ledger.len(), anchor.alignment(self.sequence));
        let (found, copy) = (disk.read_around_damage(file, 0, start)?, self.write(anchor, file));
        Ok(found.len() as u64 == start && found.chunks(copy.len()).all(|found| found == copy))
    }
}
