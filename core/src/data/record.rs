//! One stored record: the state of a key, its hash, and `own_epoch`, the only epoch under which
//! this node may mint for the key (`minting`). Hints have the same form without an epoch.
//!
//! Invariant: a record that does not match its checksum is never used. It causes a store error,
//! which stops the node. The checksum also covers the key under which the record is stored, because
//! a damaged index may show a record under another key.

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use crate::base::codec::{Malformed, Reader};
use crate::base::id::Key;
use crate::base::store::{Description, Store, StoreError};
use crate::data::causality::{Epoch, Outline, State};
use crate::data::tree::item_hash;

const VERSION: u8 = 2;
/// `version (1) | checksum (8) | state hash (8) | has epoch (1) | epoch (12)`
const HEADER: usize = 1 + 8 + 8 + 1 + 12;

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

/// Hash of a canonical state encoding; 0 for the empty state.
pub fn state_hash(state: &[u8]) -> u64 {
    if state.is_empty() { 0 } else { XxHash3_64::oneshot(state).max(1) }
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
        let len = bytes.len();
        let mut r = Reader::new(bytes);
        let (version, sum, stored) = header(&mut r).map_err(|malformed| damaged(len, malformed.0))?;
        if version != VERSION {
            return Err(damaged(len, "unknown record version"));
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

fn header(r: &mut Reader) -> Result<(u8, u64, Stored), Malformed> {
    let (version, sum, hash, has_epoch) = (r.u8()?, r.u64()?, r.u64()?, r.u8()?);
    let epoch = Epoch { boot: r.u32()?, number: r.u64()? };
    let own_epoch = match has_epoch {
        0 => None,
        1 => Some(epoch),
        _ => return Err(Malformed("unknown epoch mark")),
    };
    Ok((version, sum, Stored { own_epoch, hash, state: r.rest() }))
}

fn damaged(bytes: usize, what: &str) -> StoreError {
    StoreError(format!("damaged record of {bytes} bytes: {what}"))
}

impl Record {
    /// The stored form. `place`: the key in the store under which the record will lie.
    pub fn encode(&self, place: &[u8]) -> Encoded {
        let mut body = BytesMut::with_capacity(HEADER + self.state.size());
        body.put_bytes(0, HEADER);
        self.state.encode_into(&mut body);
        let hash = state_hash(body.get(HEADER..).unwrap_or_default());
        if let Some(mut header) = body.get_mut(..HEADER) {
            let epoch = self.own_epoch.unwrap_or(Epoch { boot: 0, number: 0 });
            header.put_u8(VERSION);
            header.put_u64(checksum(place, hash, self.own_epoch));
            header.put_u64(hash);
            header.put_u8(u8::from(self.own_epoch.is_some()));
            header.put_u32(epoch.boot);
            header.put_u64(epoch.number);
        }
        let record = body.freeze();
        Encoded { state: record.slice(HEADER..), record, hash }
    }

    /// Reads the record stored under `place`.
    /// Errors: it is not what this node wrote there.
    pub fn decode(place: &[u8], bytes: Bytes) -> Result<Record, StoreError> {
        Stored::read(place, bytes)?.record()
    }

    /// Reads the state of a record without its checks, to decide whether a closer look is worth it.
    pub(crate) fn glance(bytes: &Bytes) -> Option<State> {
        State::decode(bytes.slice(HEADER.min(bytes.len())..)).ok()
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
    let outline = record.get(HEADER..).and_then(Outline::of);
    Description {
        item_hash: item_hash(place, Record::hash_of(record)),
        has_value: outline.as_ref().is_some_and(Outline::has_value),
        may_need_reaping: outline.is_none_or(|outline| outline.may_need_reaping(Key::is_map_at(place))),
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
        let epoch = Epoch { boot: 3, number: 4 };
        let mut state = State::default();
        let dot = Dot { actor: Actor { incarnation: Incarnation(1), epoch }, counter: 1 };
        state.add(
            dot,
            Payload {
                request: RequestId(9),
                value: Some(Bytes::from_static(b"value")),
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
    fn any_changed_byte_is_found() {
        let bytes = record().encode(b"k").record.to_vec();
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
