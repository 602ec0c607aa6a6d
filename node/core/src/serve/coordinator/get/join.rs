//! Lets the Redis transactions of one hot key share a read. Its owners seldom agree, so a batch would not help them.
//! Invariant: a transaction joins only a read of its own engine batch, whose questions have not left yet.

use std::collections::BTreeMap;

use super::{FetchOp, Read, Reader};
use crate::base::planted::{Bug, planted};
use crate::serve::coordinator::Role;
use crate::serve::coordinator::put::PutStart;
use crate::shared::Shared;

/// So many of the newest reads are searched. A hot key is among them.
const SEARCHED_MAX: usize = 8;
/// A shared read fails at the deadline of its first transaction, which may be so much earlier than the others.
const EARLIER_MS_MAX: u64 = 10;

/// Adds `read` to one of `fetches`, or returns it. `first_op` is the first number of this engine batch; `None` if
/// transactions have dedup records, for which each must ask itself.
pub(super) fn join(
    shared: &Shared,
    fetches: &mut BTreeMap<u64, Box<FetchOp>>,
    first_op: Option<u64>,
    read: Read,
) -> Option<Read> {
    let (Reader::Put(start), Some(first_op)) = (&read.reader, first_op) else { return Some(read) };
    if shared.settings.is_traced || !may_share(start) {
        return Some(read);
    }
    let open = fetches.range_mut(if planted(Bug::JoinsEarlierRead) { 0 } else { first_op }..);
    let first = open.rev().take(SEARCHED_MAX).find_map(|(_, op)| match &mut op.reader {
        Reader::Put(first) if is_same_read(first, start) => Some(first),
        _ => None,
    });
    match (first, read.reader) {
        (Some(first), Reader::Put(start)) => first.joined.push(*start),
        (_, reader) => return Some(Read { reader, ..read }),
    }
    None
}

fn may_share(start: &PutStart) -> bool {
    !start.put.key.kind().is_retriable() && !start.put.is_retry && start.role == Role::Primary
}

fn is_same_read(first: &PutStart, next: &PutStart) -> bool {
    first.put.key == next.put.key
        && (first.put.r, first.put.write.coordinator()) == (next.put.r, next.put.write.coordinator())
        && (first.deadline..=first.deadline.plus(EARLIER_MS_MAX)).contains(&next.deadline)
        && first.asked_with.is_none()
        && may_share(first)
}

impl FetchOp {
    /// How many transactions have joined it.
    pub(super) fn joined_count(&self) -> usize {
        if let Reader::Put(start) = &self.reader { start.joined.len() } else { 0 }
    }
}

impl PutStart {
    /// This put and those that have joined its read, in the order of their arrival.
    pub(super) fn with_joined(mut self) -> impl Iterator<Item = PutStart> {
        let mut joined = std::mem::take(&mut self.joined);
        joined.iter_mut().for_each(|start| start.asked_with.clone_from(&self.asked_with));
        [self].into_iter().chain(joined)
    }
}
