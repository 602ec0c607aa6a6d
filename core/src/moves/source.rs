//! What a reader gives to the joiner of its partition: first all records, then the notes of covered puts, so
//! that the joiner recognises the same retries. The reader remembers nothing between two parts.
//!
//! Invariant: a part leaves only when the row that names the joiner is on this disk. From then on this node
//! takes no write that leaves the joiner out.

use bytes::Bytes;

use crate::hints::after;
use crate::id::{Incarnation, PartitionId};
use crate::message::{Message, Move};
use crate::node::Node;
use crate::outbox::Hold;
use crate::record::Stored;
use crate::store::{Pair, Space, Store, StoreError};
use crate::tree::partition_range;

/// The first byte of a cursor says whether it is among the records or among the notes.
const RECORDS: u8 = 0;
const NOTES: u8 = 1;
/// What a record costs besides its bytes. It keeps a part of many small records from holding up requests.
const RECORD_COST: usize = 256;
/// The most records that are read at once.
const SCAN_MAX: usize = 128;

impl Node {
    pub(super) fn on_copy_ask(
        &mut self,
        store: &dyn Store,
        from: Incarnation,
        op: u64,
        partition: PartitionId,
        cursor: Bytes,
        bytes_max: u32,
    ) -> Result<(), StoreError> {
        let is_source = self.not_ready().is_none() && self.is_primary(partition, self.me());
        let Some(q) = self.ring.as_ref().filter(|_| is_source).map(|ring| ring.partitions()) else { return Ok(()) };
        let (at, bytes_max) = (cursor.slice(cursor.len().min(1)..), bytes_max.min(self.settings.part_bytes));

        let part = if cursor.first() == Some(&NOTES) {
            let limit = (bytes_max as usize / RECORD_COST).max(16);
            let (notes, next) = self.covered.export(store, partition_range(partition, q), at, limit)?;
            let cursor = next.map(|next| Bytes::from([&[NOTES], &next[..]].concat())).unwrap_or_default();
            Move::CopyGive { op, states: Vec::new(), notes, cursor }
        } else {
            let (states, cursor) = read_states(store, partition, q, at, bytes_max)?;
            Move::CopyGive { op, states, notes: Vec::new(), cursor }
        };
        self.outbox.send(Hold::Batch, from, Message::Move(part));
        Ok(())
    }
}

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
pub(super) fn read_part(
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
