//! Reads the records of a partition in parts of a limited size. Joiners copy a partition that way, and
//! release 0.3.0 lists it. A node that heals a record reads one position.
//!
//! A *cursor* says where the next part begins, so whoever gives the parts remembers nothing between two.
//!
//! Invariant: no part passes a damaged record, because its receiver would take the key for absent.

use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::base::planted::{Bug, planted};
use crate::base::store::{Found, Pair, Store, StoreError};
use crate::data::index::{position_of, walk};
use crate::data::record::Stored;

/// The first byte of a cursor says whether it is among the records or among the dedup records.
const RECORDS: u8 = 0;
pub(crate) const DEDUP_RECORDS: u8 = 1;
/// What a record costs besides its bytes. It keeps a part of many small records from holding up requests.
pub(crate) const RECORD_COST: usize = 256;

/// The cursor that stands at a storage key.
pub(crate) fn cursor_at(key: &[u8]) -> Bytes {
    [&[RECORDS], key].concat().into()
}

/// The storage key at which a cursor stands; `None` if it is past all records.
pub(crate) fn key_in(cursor: &Bytes) -> Option<Bytes> {
    (cursor.first() == Some(&RECORDS)).then(|| cursor.slice(1..))
}

/// The place on the ring at which the keys with these first 64 bits begin.
pub(crate) fn start_of(position: u64) -> Bytes {
    Bytes::copy_from_slice(&(u128::from(position) << 64).to_be_bytes())
}

/// About `bytes_max` bytes of the states at `positions` from the key `from` on, and the cursor after them. There is no
/// part if it would begin with a damaged record.
pub(crate) fn read_states(
    store: &dyn Store,
    positions: RangeInclusive<u64>,
    from: &[u8],
    bytes_max: u32,
) -> Result<Option<(Vec<Pair>, Bytes)>, StoreError> {
    let mut entries = walk(store, position_of(from).max(*positions.start())..=*positions.end()).peekable();
    let (mut states, mut bytes) = (Vec::new(), 0);
    while let Some(first) = entries.next() {
        let end = || cursor_at(&start_of(first.id.position));
        if bytes + first.bytes as usize + RECORD_COST > bytes_max as usize && !states.is_empty() {
            return Ok(Some((states, end())));
        }
        // The entries of one position are not in the order of their keys.
        let (mut records, others) = (Vec::new(), || entries.next_if(|next| next.id.position == first.id.position));
        for entry in std::iter::once(first).chain(std::iter::from_fn(others)) {
            match store.read(entry.id)? {
                Found::Whole(record) => records.push(record),
                Found::Damaged(_) if !planted(Bug::PartPassesDamage) => {
                    return Ok((!states.is_empty()).then(|| (states, end())));
                }
                _ => {}
            }
        }
        records.sort();
        for (key, record) in records.into_iter().filter(|(key, _)| key.as_ref() >= from) {
            bytes += key.len() + record.len() + RECORD_COST;
            if bytes > bytes_max as usize && !states.is_empty() {
                return Ok(Some((states, cursor_at(&key))));
            }
            let state = Stored::read(&key, record)?.state;
            states.push((key, state));
        }
    }
    Ok(Some((states, Bytes::from_static(&[DEDUP_RECORDS]))))
}
