//! One stored record: the state of a key, its hash, and `own_epoch`, the only epoch under which
//! this node may mint for the key (`minting`). Hints have the same form without an epoch.
//! A large record also has its *metadata* in front, which is the state without its values. A listing reads only that.
//! That of a large map or Redis key is `paged`.
//!
//! Invariant: a record that does not match its checksum is never used. It causes a store error,
//! which stops the node. The checksum also covers the key under which the record is stored, because
//! a damaged index may show a record under another key.

mod paged;

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use crate::base::codec::{Malformed, Reader};
use crate::base::data_kind::DataKind;
use crate::base::store::{Description, Head, Store, StoreError};
pub use crate::data::causality::state_hash;
use crate::data::causality::{Epoch, Outline, State};
use crate::data::causality::{Item, Part};
use crate::data::index::HEAD_BYTES;
use crate::data::tree::item_hash;
pub(crate) use paged::{PagedHead, read_pages, split};
pub use paged::{assemble, is_paged, pages_add_up};

const VERSION: u8 = 2;
/// `version (1) | checksum (8) | state hash (8) | has epoch (1) | epoch (12)`
const HEADER: usize = 1 + 8 + 8 + 1 + 12;
/// In this version, `length (4) | checksum (8) | metadata` follows the header.
const WITH_METADATA: u8 = 3;
const METADATA_AT: usize = HEADER + 4 + 8;
/// The most bytes that a record has before its state.
pub const PREFIX_BYTES_MAX: usize = 1_024;
/// The metadata of more dots is not worth computing, because it would not fit.
const METADATA_DOTS_MAX: usize = 32;

/// What is stored under one key.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Record {
    /// The epoch in which this node's history of the key is complete. If `None`, the next put takes
    /// a fresh one.
    pub own_epoch: Option<Epoch>,
    /// Everything known of the key.
    pub state: State,
}

/// A record as bytes, together with the canonical state that it holds.
pub struct Encoded {
    /// The bytes for the store.
    pub record: Bytes,
    /// The canonical state, which shares the buffer.
    pub state: Bytes,
    /// The hash of the state.
    pub hash: u64,
}

/// A record as the store holds it. It has been checked, but its state is not decoded.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The same as [`Record::own_epoch`].
    pub own_epoch: Option<Epoch>,
    /// Hash of the state.
    pub hash: u64,
    /// Canonical state.
    pub state: Bytes,
}

impl Stored {
    /// Reads the record stored under `place`.
    /// Errors: it is not what this node wrote there.
    pub fn read(place: &[u8], bytes: Bytes) -> Result<Stored, StoreError> {
        let (len, has_metadata, state) = (bytes.len(), metadata(&bytes).is_some(), bytes.slice(state_at(&bytes)..));
        let mut r = Reader::new(bytes);
        let (version, sum, stored) = header(&mut r, state).map_err(|malformed| damaged(len, malformed.0))?;
        if version != VERSION && version != paged::VERSION && !has_metadata {
            return Err(damaged(len, "unknown record version, or damaged metadata"));
        }
        if sum != checksum(place, stored.hash, stored.own_epoch) || state_hash(&stored.state) != stored.hash {
            return Err(damaged(len, "checksum mismatch"));
        }
        Ok(stored)
    }

    /// Decodes the state.
    /// Errors: as for [`Stored::read`].
    pub fn record(self) -> Result<Record, StoreError> {
        let len = self.state.len();
        let state = State::decode(self.state).map_err(|malformed| damaged(len, malformed.0))?;
        Ok(Record { own_epoch: self.own_epoch, state })
    }
}

fn header(r: &mut Reader, state: Bytes) -> Result<(u8, u64, Stored), Malformed> {
    let (version, sum, hash, has_epoch) = (r.u8()?, r.u64()?, r.u64()?, r.u8()?);
    let epoch = Epoch { boot: r.u32()?, number: r.u64()? };
    let own_epoch = match has_epoch {
        0 => None,
        1 => Some(epoch),
        _ => return Err(Malformed("unknown epoch mark")),
    };
    Ok((version, sum, Stored { own_epoch, hash, state }))
}

/// Appends the header after its version.
fn put_header(out: &mut impl BufMut, place: &[u8], hash: u64, own_epoch: Option<Epoch>) {
    let epoch = own_epoch.unwrap_or(Epoch { boot: 0, number: 0 });
    out.put_u64(checksum(place, hash, own_epoch));
    out.put_u64(hash);
    out.put_u8(u8::from(own_epoch.is_some()));
    out.put_u32(epoch.boot);
    out.put_u64(epoch.number);
}

/// Where the state of a record begins, or its end if that comes first.
fn state_at(record: &[u8]) -> usize {
    if is_paged(record) {
        return paged::STATE_AT.min(record.len());
    }
    let length = record.get(HEADER..).and_then(<[u8]>::first_chunk).filter(|_| record.first() == Some(&WITH_METADATA));
    length.map_or(HEADER, |length| METADATA_AT.saturating_add(u32::from_be_bytes(*length) as usize)).min(record.len())
}

/// The metadata at the start of a record, if it has any that belongs to its state hash.
fn metadata(record: &[u8]) -> Option<&[u8]> {
    let (sum, metadata) = record.get(HEADER + 4..state_at(record))?.split_first_chunk()?;
    (u64::from_be_bytes(*sum) == XxHash3_64::oneshot_with_seed(Record::hash_of(record), metadata)).then_some(metadata)
}

fn damaged(bytes: usize, what: &str) -> StoreError {
    StoreError(format!("damaged record of {bytes} bytes: {what}"))
}

impl Record {
    /// The stored form. `place`: the key in the store under which the record will lie.
    pub fn encode(&self, place: &[u8]) -> Encoded {
        let size = self.state.size();
        let metadata = (size > HEAD_BYTES).then(|| self.metadata()).flatten();
        let state_at = metadata.as_ref().map_or(HEADER, |metadata| METADATA_AT + metadata.len());
        let mut body = BytesMut::with_capacity(state_at + size);
        body.put_bytes(0, state_at);
        self.state.encode_into(&mut body);
        let hash = state_hash(body.get(state_at..).unwrap_or_default());
        if let Some(mut header) = body.get_mut(..state_at) {
            header.put_u8(if metadata.is_some() { WITH_METADATA } else { VERSION });
            put_header(&mut header, place, hash, self.own_epoch);
            if let Some(metadata) = metadata {
                header.put_u32(metadata.len() as u32);
                header.put_u64(XxHash3_64::oneshot_with_seed(hash, &metadata));
                header.put_slice(&metadata);
            }
        }
        let record = body.freeze();
        Encoded { state: record.slice(state_at..), record, hash }
    }

    /// The state without its values, if that is small. A map that never expires does without, because the index says
    /// that it lives.
    fn metadata(&self) -> Option<Bytes> {
        let expires = |item: &Item| matches!(item.part, Part::Expiry(entry) if entry.until_ms < u64::MAX);
        let is_useful =
            || self.state.dots().any(|(_, payload)| payload.item().is_none_or(expires) || payload.expires_ms.is_some());
        let is_worthwhile = self.state.dots().nth(METADATA_DOTS_MAX).is_none() && is_useful();
        let metadata = is_worthwhile.then(|| self.state.clone().without_values().encode())?;
        (METADATA_AT + metadata.len() <= PREFIX_BYTES_MAX).then_some(metadata)
    }

    /// Reads the first [`PREFIX_BYTES_MAX`] bytes of the record under `place`. The result shares no memory with them.
    pub fn head(place: &[u8], start: &[u8]) -> Head {
        let metadata = metadata(start).map(Bytes::copy_from_slice);
        Head { key: Bytes::copy_from_slice(place), hash: Record::hash_of(start), metadata }
    }

    /// Reads the record stored under `place`.
    /// Errors: it is not what this node wrote there.
    pub fn decode(place: &[u8], bytes: Bytes) -> Result<Record, StoreError> {
        Stored::read(place, bytes)?.record()
    }

    /// Reads the state of a record without its checks, to decide whether a closer look is worth it.
    pub(crate) fn glance(bytes: &Bytes) -> Option<State> {
        State::decode(bytes.slice(state_at(bytes)..)).ok()
    }

    /// Reads the state hash in a record's header, without decoding the state.
    pub fn hash_of(bytes: &[u8]) -> u64 {
        bytes.get(9..17).and_then(|b| b.try_into().ok()).map_or(0, u64::from_be_bytes)
    }
}

/// What the index keeps of the record under the storage key `place`. The disk stores the result, so a later release
/// must be able to live with today's. Values are neither copied nor looked at.
///
/// A record that needs no reaping shows a value or an entry for ever.
pub fn describe(place: &[u8], record: &[u8]) -> Description {
    if is_paged(record) {
        return paged::describe(place, record);
    }
    let outline = record.get(state_at(record)..).and_then(Outline::of);
    Description {
        item_hash: item_hash(place, Record::hash_of(record)),
        has_value: outline.as_ref().is_some_and(Outline::has_value),
        may_need_reaping: outline.is_none_or(|outline| outline.may_need_reaping(DataKind::at(place).has_items())),
    }
}

/// Whether the index says that `place` has a record with the state hash `hash`. This reads nothing, so it misses damage
/// that nobody has noticed. That is harmless if the caller holds the state itself.
pub(crate) fn is_indexed(store: &dyn Store, place: &[u8], hash: u64) -> bool {
    let entry = store.entry(store.id_of(place));
    entry.is_some_and(|entry| !entry.is_damaged && entry.description.item_hash == item_hash(place, hash))
}

/// The checksum of the header and of the place where the record lies. The state has a hash of its
/// own.
fn checksum(place: &[u8], hash: u64, own_epoch: Option<Epoch>) -> u64 {
    let epoch = own_epoch.map_or(u128::MAX, |e| u128::from(e.boot) << 64 | u128::from(e.number));
    let mut header = [0; 24];
    let (state, own) = header.split_at_mut(8);
    state.copy_from_slice(&hash.to_be_bytes());
    own.copy_from_slice(&epoch.to_be_bytes());
    XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot(&header), place)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;
    use crate::base::id::{Incarnation, RequestId};
    use crate::data::causality::{Actor, Dot, Payload};

    fn record() -> Record {
        with_value_of(5)
    }

    fn with_value_of(bytes: usize) -> Record {
        let epoch = Epoch { boot: 3, number: 4 };
        let mut state = State::default();
        let dot = Dot { actor: Actor { incarnation: Incarnation(1), epoch }, counter: 1 };
        state.add(
            dot,
            Payload {
                request: RequestId(9),
                value: Some(vec![7; bytes].into()),
                expires_ms: None,
                kind: Default::default(),
            },
        );
        Record { own_epoch: Some(epoch), state }
    }

    #[test]
    fn a_record_reads_back_and_shows_its_hash_in_the_header() {
        let encoded = record().encode(b"k");
        assert_eq!(Record::decode(b"k", encoded.record.clone()).unwrap(), record());
        assert_eq!(Record::hash_of(&encoded.record), record().state.hash());
        assert_eq!(encoded.state, record().state.encode());
    }

    #[test]
    fn the_start_of_a_large_record_has_its_true_metadata_or_none() {
        let large = with_value_of(2 * HEAD_BYTES);
        let (bytes, expected) = (large.encode(b"k").record, large.state.clone().without_values().encode());
        assert_eq!(Record::head(b"k", &bytes[..PREFIX_BYTES_MAX]).metadata.unwrap(), expected);
        for at in 0..PREFIX_BYTES_MAX {
            let mut start = bytes[..PREFIX_BYTES_MAX].to_vec();
            start[at] ^= 1;
            assert!(Record::head(b"k", &start).metadata.is_none_or(|found| found == expected), "byte {at}");
        }
        assert_eq!(Record::decode(b"k", bytes).unwrap(), large);
    }

    #[test]
    fn any_changed_byte_is_found() {
        [record(), with_value_of(HEAD_BYTES)].iter().for_each(finds_any_changed_byte);
    }

    fn finds_any_changed_byte(record: &Record) {
        let bytes = record.encode(b"k").record.to_vec();
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 0x10;
            let read = Record::decode(b"k", Bytes::from(damaged));
            assert!(read.is_err(), "byte {at}");
        }
        for len in 0..bytes.len() {
            assert!(Record::decode(b"k", Bytes::from(bytes[..len].to_vec())).is_err(), "{len} bytes");
        }
    }

    #[test]
    fn a_record_under_another_key_is_refused() {
        let bytes = record().encode(b"k").record;
        for place in [b"".as_slice(), b"l", b"kk"] {
            assert!(Record::decode(place, bytes.clone()).is_err(), "{place:?}");
        }
    }
}
