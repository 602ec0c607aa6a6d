//! What a reader gives to the joiner of its partition: first all records, then the deduplication records, so
//! that the joiner recognises the same retries. The reader remembers nothing between two parts.
//!
//! Invariant: a part leaves only when the row that names the joiner is on this disk. From then on this node
//! takes no write that leaves the joiner out.

use bytes::Bytes;

use crate::base::id::{Incarnation, PartitionId};
use crate::base::store::{Store, StoreError};
use crate::data::applied::Covered;
use crate::data::index::positions;
use crate::data::part::{DEDUP_RECORDS, RECORD_COST, read_states};
use crate::data::tree::partition_range;
use crate::shared::Shared;
use crate::shared::message::{Message, Move, Refusal};
use crate::shared::outbox::Release;

pub(crate) fn on_copy_ask(
    store: &dyn Store,
    shared: &mut Shared,
    covered: &Covered,
    from: Incarnation,
    op: u64,
    (partition, cursor): (PartitionId, Bytes),
    bytes_max: u32,
) -> Result<(), StoreError> {
    let is_source = shared.not_ready().is_none() && shared.is_primary(partition, shared.me());
    let Some(q) = shared.ring.as_ref().filter(|_| is_source).map(|ring| ring.partitions()) else {
        return Ok(());
    };
    let (at, bytes_max) = (cursor.slice(cursor.len().min(1)..), bytes_max.min(shared.settings.part_bytes));

    let part = if cursor.first() == Some(&DEDUP_RECORDS) {
        let limit = (bytes_max as usize / RECORD_COST).max(16);
        let (dedup_records, next) = covered.export(store, partition_range(partition, q), at, limit)?;
        let cursor = next.map(|next| Bytes::from([&[DEDUP_RECORDS], &next[..]].concat())).unwrap_or_default();
        Move::CopyGive { op, states: Vec::new(), dedup_records, cursor }
    } else {
        let part = read_states(store, positions(partition_range(partition, q)), &at, bytes_max)?;
        let Some((states, cursor)) = part else {
            // Release 0.3.0 ignores this, and asks again when its timeout ends.
            shared.outbox.send(Release::Now, from, Message::FetchRefused { op, reason: Refusal::Damaged });
            return Ok(());
        };
        Move::CopyGive { op, states, dedup_records: Vec::new(), cursor }
    };
    shared.outbox.send(Release::AfterSync, from, Message::Move(part));
    Ok(())
}
