//! The bytes of a segment: a header, then frames of records. All numbers are little endian.
//!
//! One sync writes one frame. A frame begins at a sector, so a torn write cannot harm the frame before it.
//! Every checksum depends on the log's secret, on the sequence number that a file gets each time it is used,
//! and on the place in the file. So neither old contents nor a user's value can pass for a frame or a record.

use bytes::{Buf, BufMut};
use twox_hash::XxHash3_64;

use crate::disk::FileId;
use crate::planted::{Bug, planted};

pub(crate) const SECTOR: u64 = 512;
/// `checksum (8) | commit (8) | length of the records (4) | retired file (4) | fold of their checksums (8)`
pub(crate) const FRAME_HEADER: u64 = 32;
/// `checksum (8) | kind (1) | shelf (1) | key length (2) | value length (4)`. Key and value follow.
pub(crate) const RECORD_HEADER: u64 = 16;
/// Records begin at multiples of this.
pub(crate) const ALIGNMENT: u64 = 8;
/// `checksum (8) | sequence (8) | commit (8) | size (8) | file (4) | number of entries (4)`. The ledger follows.
pub(crate) const SEGMENT_HEADER: u64 = 40;
/// `sequence (8) | end (4) | file (4)`
const LEDGER_ENTRY: u64 = 16;
const PUT: u8 = 1;
const GRAVE: u8 = 2;

/// The space that a key and its value take in the log.
pub fn stored_bytes(key_bytes: usize, value_bytes: usize) -> u64 {
    (RECORD_HEADER + key_bytes as u64 + value_bytes as u64).next_multiple_of(ALIGNMENT)
}

/// What the checksums in one use of a file depend on.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Salt(u64);

impl Salt {
    pub(crate) fn new(secret: u128, sequence: u64) -> Salt {
        let sequence = if planted(Bug::OldContentsCount) { 0 } else { sequence };
        Salt(XxHash3_64::oneshot_with_seed(sequence, &secret.to_le_bytes()))
    }

    /// What is added to the hash of the bytes at `offset`.
    fn at(self, offset: u64) -> u64 {
        XxHash3_64::oneshot_with_seed(self.0, &offset.to_le_bytes())
    }

    /// Writes the checksum of the rest into the first eight of `bytes`, and returns it.
    fn sign(self, offset: u64, bytes: &mut [u8]) -> u64 {
        let Some((sum, rest)) = bytes.split_first_chunk_mut() else { return 0 };
        *sum = (XxHash3_64::oneshot(rest) ^ self.at(offset)).to_le_bytes();
        u64::from_le_bytes(*sum)
    }

    fn has_signed(self, offset: u64, bytes: &[u8]) -> bool {
        let Some((sum, rest)) = bytes.split_first_chunk() else { return false };
        u64::from_le_bytes(*sum) == XxHash3_64::oneshot(rest) ^ self.at(offset)
    }
}

/// What a record says of its key.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Body<'a> {
    Value(&'a [u8]),
    /// The key was deleted. No segment after the sequence number `horizon` has a value that this hides.
    Grave {
        horizon: u64,
    },
}

/// One put or delete.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record<'a> {
    pub(crate) shelf: u8,
    pub(crate) key: &'a [u8],
    pub(crate) body: Body<'a>,
}

impl<'a> Record<'a> {
    pub(crate) fn bytes(&self) -> u64 {
        stored_bytes(self.key.len(), if let Body::Value(value) = self.body { value.len() } else { 8 })
    }

    /// The length that the record at the start of `bytes` claims to have.
    pub(crate) fn claimed_bytes(bytes: &[u8]) -> Option<u64> {
        let mut lengths = bytes.get(10..RECORD_HEADER as usize)?;
        Some(stored_bytes(lengths.get_u16_le().into(), lengths.get_u32_le() as usize))
    }

    /// The record at the start of `bytes` with its checksum, or `None` if we did not write it at `offset`.
    pub(crate) fn read(salt: Salt, offset: u64, bytes: &'a [u8]) -> Option<(Record<'a>, u64)> {
        let mut bytes = bytes.get(..Record::claimed_bytes(bytes)? as usize)?;
        if !salt.has_signed(offset, bytes) && !planted(Bug::RecordsUnchecked) {
            return None;
        }
        let (sum, kind, shelf) = (bytes.get_u64_le(), bytes.get_u8(), bytes.get_u8());
        let (key_bytes, value_bytes) = (bytes.get_u16_le().into(), bytes.get_u32_le() as usize);
        let (key, rest) = bytes.split_at_checked(key_bytes)?;
        let value = rest.get(..value_bytes)?;
        let body = match kind {
            PUT => Body::Value(value),
            GRAVE => Body::Grave { horizon: u64::from_le_bytes(value.try_into().ok()?) },
            _ => return None,
        };
        Some((Record { shelf, key, body }, sum))
    }

    /// Appends the record without its checksum. `out` must end at a multiple of [`ALIGNMENT`].
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        let horizon;
        let (kind, value) = match self.body {
            Body::Value(value) => (PUT, value),
            Body::Grave { horizon: sequence } => {
                horizon = sequence.to_le_bytes();
                (GRAVE, horizon.as_slice())
            }
        };
        out.put_u64_le(0);
        out.put_slice(&[kind, self.shelf]);
        out.put_u16_le(self.key.len() as u16);
        out.put_u32_le(value.len() as u32);
        out.put_slice(self.key);
        out.put_slice(value);
        out.resize(out.len().next_multiple_of(ALIGNMENT as usize), 0);
    }
}

/// Adds the checksum of a record to those before it. A frame is whole only if all its records are of one write.
pub(crate) fn fold(before: u64, sum: u64) -> u64 {
    before.rotate_left(7) ^ sum
}

/// The header of a frame.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frame {
    /// The last commit that is durable with this frame.
    pub(crate) commit: u64,
    pub(crate) records_bytes: u64,
    /// The segment that is no longer part of the log with this frame, or 0.
    pub(crate) retired: FileId,
    pub(crate) fold: u64,
}

impl Frame {
    /// The header at the start of `bytes`, or `None` if we did not write it at `offset`.
    pub(crate) fn read(salt: Salt, offset: u64, bytes: &[u8]) -> Option<Frame> {
        let mut rest = bytes.get(..FRAME_HEADER as usize).filter(|bytes| salt.has_signed(offset, bytes))?.get(8..)?;
        let (commit, records_bytes) = (rest.get_u64_le(), rest.get_u32_le().into());
        Some(Frame { commit, records_bytes, retired: rest.get_u32_le(), fold: rest.get_u64_le() })
    }

    /// Completes a frame for `offset`. `bytes` has room for the header, followed by records without checksums.
    pub(crate) fn seal(salt: Salt, offset: u64, bytes: &mut [u8], commit: u64, retired: FileId) {
        let Some((header, records)) = bytes.split_at_mut_checked(FRAME_HEADER as usize) else { return };
        let (mut at, mut folded) = (0, 0);
        while let Some(length) = records.get(at..).and_then(Record::claimed_bytes) {
            let record = records.get_mut(at..at + length as usize).unwrap_or_default();
            folded = fold(folded, salt.sign(offset + FRAME_HEADER + at as u64, record));
            at += length as usize;
        }
        let mut fields = header.get_mut(8..).unwrap_or_default();
        fields.put_u64_le(commit);
        fields.put_u32_le(records.len() as u32);
        fields.put_u32_le(retired);
        fields.put_u64_le(folded);
        salt.sign(offset, header);
    }
}

/// A segment that no longer grows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sealed {
    pub(crate) sequence: u64,
    /// Where its last frame ends.
    pub(crate) end: u64,
    pub(crate) file: FileId,
}

/// The start of a segment.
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

impl Header {
    /// The space that a header with so many entries takes.
    pub(crate) fn bytes(entries: usize) -> u64 {
        (SEGMENT_HEADER + entries as u64 * LEDGER_ENTRY).next_multiple_of(SECTOR)
    }

    /// The sequence number and the length that the header at the start of `bytes` claims to have.
    pub(crate) fn claims(bytes: &[u8]) -> Option<(u64, u64)> {
        let (mut sequence, mut entries) = (bytes.get(8..16)?, bytes.get(36..SEGMENT_HEADER as usize)?);
        Some((sequence.get_u64_le(), Header::bytes(entries.get_u32_le() as usize)))
    }

    /// The header that fills `bytes`, or `None` if we did not write it to `file`.
    pub(crate) fn read(secret: u128, file: FileId, bytes: &[u8]) -> Option<Header> {
        let (sequence, length) = Header::claims(bytes)?;
        let is_ours = bytes.len() as u64 == length && Salt::new(secret, sequence).has_signed(0, bytes);
        let mut rest = bytes.get(16..).filter(|_| is_ours)?;
        let (commit, size, named, entries) =
            (rest.get_u64_le(), rest.get_u64_le(), rest.get_u32_le(), rest.get_u32_le());
        let entry = |_| Sealed { sequence: rest.get_u64_le(), end: rest.get_u32_le().into(), file: rest.get_u32_le() };
        (named == file).then(|| Header { sequence, commit, size, ledger: (0..entries).map(entry).collect() })
    }

    pub(crate) fn write(&self, secret: u128, file: FileId) -> Vec<u8> {
        let mut out = Vec::new();
        [0, self.sequence, self.commit, self.size].into_iter().for_each(|number| out.put_u64_le(number));
        out.put_u32_le(file);
        out.put_u32_le(self.ledger.len() as u32);
        for sealed in &self.ledger {
            out.put_u64_le(sealed.sequence);
            out.put_u32_le(sealed.end as u32);
            out.put_u32_le(sealed.file);
        }
        out.resize(Header::bytes(self.ledger.len()) as usize, 0);
        Salt::new(secret, self.sequence).sign(0, &mut out);
        out
    }
}
