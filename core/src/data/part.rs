//! Reads the records of a partition in parts of a limited size. Joiners copy a partition that way, listings
//! read it, and a node that has given it away deletes it.
//!
//! A *cursor* says where the next part begins, so whoever gives the parts remembers nothing between two.

use bytes::Bytes;

use crate::base::id::PartitionId;
use crate::base::store::{Pair, Space, Store, StoreError, after};
use crate::data::record::Stored;
use crate::data::tree::partition_range;

/// The first byte of a cursor says whether it is among the records or among the notes.
const RECORDS: u8 = 0;
pub(crate) const NOTES: u8 = 1;
/// What a record costs besides its bytes. It keeps a part of many small records from holding up requests.
pub(crate) const RECORD_COST: usize = 256;
/// The most records that are read at once.
const SCAN_MAX: usize = 128;

/// The cursor that stands at a storage key.
pub(crate) fn cursor_at(key: &[u8]) -> Bytes {
    [&[RECORDS], key].concat().into()
}

/// The storage key at which a cursor stands; `None` if it is past all records.
pub(crate) fn key_in(cursor: &Bytes) -> Option<Bytes> {
    (cursor.first() == Some(&RECORDS)).then(|| cursor.slice(1..))
}

/// The states in one part of a partition, and the cursor after them.
pub(crate) fn read_states(
    store: &dyn Store,
    partition: PartitionId,
    q: u32,
    from: Bytes,
    bytes_max: u32,
) -> Result<(Vec<Pair>, Bytes), StoreError> {
    let (records, next) = read_part(store, partition, q, from, bytes_max)?;
    let state = |(key, record): Pair| Stored::read(&key, record).map(|stored| (key, stored.state));
    let states = records.into_iter().map(state).collect::<Result<_, _>>()?;
    Ok((states, next.map_or(Bytes::from_static(&[NOTES]), |next| cursor_at(&next))))
}

/// About `bytes_max` bytes of the records of a partition from the key `from` on, and where more may follow.
pub(crate) fn read_part(
    store: &dyn Store,
    partition: PartitionId,
    q: u32,
    from: Bytes,
    bytes_max: u32,
) -> Result<(Vec<Pair>, Option<Bytes>), StoreError> {
    let (start, end) = partition_range(partition, q);
    let end = end.as_ref().map(<[u8; 16]>::as_slice);
    let mut from = from.max(Bytes::copy_from_slice(&start));
    let (mut records, mut bytes, mut limit) = (Vec::new(), 0, 1);
    while end.is_none_or(|end| from < end) {
        let pairs = store.scan(Space::Data, &from, end, limit)?;
        let is_last = pairs.len() < limit;
        for (key, record) in pairs {
            bytes += key.len() + record.len() + RECORD_COST;
            if bytes > bytes_max as usize && !records.is_empty() {
                return Ok((records, Some(key)));
            }
            records.push((key, record));
        }
        let Some((last, _)) = records.last().filter(|_| !is_last) else { break };
        from = after(last);
        // Records may be large, so only as many are read as are likely to fit.
        limit = ((bytes_max as usize).saturating_sub(bytes) * records.len() / bytes + 1).min(SCAN_MAX).min(limit * 8);
    }
    Ok((records, None))
}
