//! The bytes of a segment behind its header: frames of records. All numbers are little endian.
//!
//! One sync writes one frame. A frame begins at a page, so a torn write cannot harm the frame before it.
//! Every checksum depends on the log's secret, on the sequence number that a file gets each time it is used,
//! and on the place in the file. So neither old contents nor a user's value can pass for a frame or a record.

use bytes::{Buf, BufMut};
use twox_hash::XxHash3_64;

use crate::disk::{FileId, PAGE};
use crate::index::Id;
use crate::planted::{Bug, planted};

pub(crate) const SECTOR: u64 = 512;
/// `checksum (8) | commit (8) | length of the records (4) | retired file (4) | fold of their checksums (8)`
pub(crate) const FRAME_HEADER: u64 = 32;
/// `checksum (8) | kind (1) | keyspace (1) | key length (2) | value length (4)`. Key and value follow.
pub(crate) const RECORD_HEADER: u64 = 16;
/// Records begin at multiples of this.
pub(crate) const ALIGNMENT: u64 = 8;
/// The size of a deletion marker.
pub(crate) const DELETION_MARKER_BYTES: u64 = RECORD_HEADER + 32;
const VALUE: u8 = 1;
const KEYED_DELETION_MARKER: u8 = 2;
const DELETION_MARKER: u8 = 3;
const LOST: u8 = 4;
const FILLER: u8 = 5;

/// The space that a key and its value take in the log.
pub fn stored_bytes(key_bytes: usize, value_bytes: usize) -> u64 {
    (RECORD_HEADER + key_bytes as u64 + value_bytes as u64).next_multiple_of(ALIGNMENT)
}

/// What the checksums in one use of a file depend on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Salt(u64);

impl Salt {
    pub(crate) fn new(secret: u128, sequence: u64) -> Salt {
        let sequence = if planted(Bug::OldContentsCount) { 0 } else { sequence };
        Salt(XxHash3_64::oneshot_with_seed(sequence, &secret.to_le_bytes()))
    }

    /// The salt of the summary of a segment that ends at `end`.
    pub(crate) fn of_summary(self, end: u64) -> Salt {
        Salt(self.at(!end))
    }

    /// What is added to the hash of the bytes at `offset`.
    fn at(self, offset: u64) -> u64 {
        XxHash3_64::oneshot_with_seed(self.0, &offset.to_le_bytes())
    }

    /// Writes the checksum of the rest into the first eight of `bytes`, and returns it.
    pub(crate) fn sign(self, offset: u64, bytes: &mut [u8]) -> u64 {
        let Some((sum, rest)) = bytes.split_first_chunk_mut() else { return 0 };
        *sum = (XxHash3_64::oneshot(rest) ^ self.at(offset)).to_le_bytes();
        u64::from_le_bytes(*sum)
    }

    pub(crate) fn has_signed(self, offset: u64, bytes: &[u8]) -> bool {
        let Some((sum, rest)) = bytes.split_first_chunk() else { return false };
        u64::from_le_bytes(*sum) == XxHash3_64::oneshot(rest) ^ self.at(offset)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Record<'a> {
    Value {
        keyspace: u8,
        key: &'a [u8],
        value: &'a [u8],
    },
    /// The key was deleted. No segment after the sequence number `horizon` has a value that this hides.
    DeletionMarker {
        id: Id,
        horizon: u64,
    },
    /// The same in format 3.
    KeyedDeletionMarker {
        keyspace: u8,
        key: &'a [u8],
        horizon: u64,
    },
    /// Stands for a damaged value, and hides the older ones. `key` is empty if it was unreadable too.
    Lost {
        id: Id,
        tag: u64,
        flags: u8,
        key: &'a [u8],
    },
    /// A page of zeros, which keeps records apart from their mirror copies.
    Filler,
}

impl<'a> Record<'a> {
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Record::Value { key, value, .. } => stored_bytes(key.len(), value.len()),
            Record::DeletionMarker { .. } => DELETION_MARKER_BYTES,
            Record::KeyedDeletionMarker { key, .. } => stored_bytes(key.len(), 8),
            Record::Lost { key, .. } => stored_bytes(key.len(), 40),
            Record::Filler => PAGE,
        }
    }

    /// The lengths of the key and of the whole record that the start of `bytes` claims to have.
    pub(crate) fn claims(bytes: &[u8]) -> Option<(usize, u64)> {
        let mut header = bytes.get(8..RECORD_HEADER as usize)?;
        let (kind, _, key_bytes) = (header.get_u8(), header.get_u8(), header.get_u16_le().into());
        (VALUE..=FILLER).contains(&kind).then(|| (key_bytes, stored_bytes(key_bytes, header.get_u32_le() as usize)))
    }

    /// The record at the start of `bytes` with its checksum, or `None` if we did not write it at `offset`.
    pub(crate) fn read(salt: Salt, offset: u64, bytes: &'a [u8]) -> Option<(Record<'a>, u64)> {
        let length = Record::claims(bytes)?.1;
        let mut bytes = bytes.get(..length as usize)?;
        if !salt.has_signed(offset, bytes) && !planted(Bug::RecordsUnchecked) {
            return None;
        }
        let (sum, kind, keyspace) = (bytes.get_u64_le(), bytes.get_u8(), bytes.get_u8());
        let (key_bytes, value_bytes) = (bytes.get_u16_le().into(), bytes.get_u32_le() as usize);
        let (key, rest) = bytes.split_at_checked(key_bytes)?;
        let value = rest.get(..value_bytes)?;
        let record = match kind {
            VALUE => Record::Value { keyspace, key, value },
            KEYED_DELETION_MARKER => {
                numbers(value).map(|[horizon]| Record::KeyedDeletionMarker { keyspace, key, horizon })?
            }
            DELETION_MARKER => {
                let [group, prefix, print, horizon] = numbers(value)?;
                Record::DeletionMarker { id: Id { keyspace, group, prefix, print }, horizon }
            }
            LOST => {
                let [group, prefix, print, tag, flags] = numbers(value)?;
                Record::Lost { id: Id { keyspace, group, prefix, print }, tag, flags: flags as u8, key }
            }
            _ => Record::Filler,
        };
        (record.bytes() == length).then_some((record, sum))
    }

    /// Appends the record without its checksum. `out` must end at a multiple of [`ALIGNMENT`].
    pub(crate) fn write(&self, out: &mut Vec<u8>) {
        let mut put = |kind: u8, keyspace: u8, key: &[u8], value: &[u8]| {
            out.put_u64_le(0);
            out.put_slice(&[kind, keyspace]);
            out.put_u16_le(key.len() as u16);
            out.put_u32_le(value.len() as u32);
            out.put_slice(key);
            out.put_slice(value);
            out.resize(out.len().next_multiple_of(ALIGNMENT as usize), 0);
        };
        match *self {
            Record::Value { keyspace, key, value } => put(VALUE, keyspace, key, value),
            Record::KeyedDeletionMarker { keyspace, key, horizon } => {
                put(KEYED_DELETION_MARKER, keyspace, key, &horizon.to_le_bytes())
            }
            Record::DeletionMarker { id, horizon } => {
                let value = [id.group, id.prefix, id.print, horizon].map(u64::to_le_bytes);
                put(DELETION_MARKER, id.keyspace, &[], value.as_flattened());
            }
            Record::Lost { id, tag, flags, key } => {
                let value = [id.group, id.prefix, id.print, tag, flags.into()].map(u64::to_le_bytes);
                put(LOST, id.keyspace, key, value.as_flattened());
            }
            Record::Filler => put(FILLER, 0, &[], &[0; (PAGE - RECORD_HEADER) as usize]),
        }
    }
}

fn numbers<const N: usize>(mut bytes: &[u8]) -> Option<[u64; N]> {
    (bytes.len() == 8 * N).then(|| [(); N].map(|()| bytes.get_u64_le()))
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

    /// Completes a frame for `offset`. `bytes` has space for the header, followed by records without checksums.
    pub(crate) fn seal(salt: Salt, offset: u64, bytes: &mut [u8], commit: u64, retired: FileId) {
        let Some((header, records)) = bytes.split_at_mut_checked(FRAME_HEADER as usize) else { return };
        let (mut at, mut folded) = (0, 0);
        while let Some((_, length)) = records.get(at..).and_then(Record::claims) {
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
