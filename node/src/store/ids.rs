//! Converts between core's ids of records and those of the log.

use driftkv_core::store::RecordId;
use driftkv_log::Id;

/// The keyspace of `Space::Data`.
pub(super) const DATA: u8 = 1;

pub(super) fn log_id(RecordId { position, label, print }: RecordId) -> Id {
    Id { keyspace: DATA, group: 0, prefix: position, print: u64::from(label) << 32 | u64::from(print) }
}

pub(super) fn record_id(id: Id) -> RecordId {
    RecordId { position: id.prefix, label: (id.print >> 32) as u32, print: id.print as u32 }
}
