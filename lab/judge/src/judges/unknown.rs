//! When a write was over that got no answer, or a late one. It was sent once, so it took effect
//! once, and the first read that returned it shows that this had happened.

use std::ops::Range;

use foldhash::{HashMap, HashMapExt};

use super::account::{Key, OpKind, Operation, Seen, Value};

/// Returns for each write the end of the first read that returned it. Writes that no read returned
/// before they ended are missing.
///
/// Reads from the future do not count. With one of them the write would end before it began, and
/// older writes would seem newer.
pub(super) fn ends(key: &Key) -> HashMap<Value, i64> {
    let is_read = |operation: &&Operation| matches!(operation.did, OpKind::Read(_));
    let mut reads: Vec<i64> = key.operations.iter().filter(is_read).map(|read| read.end).collect();
    reads.sort_unstable();
    // Most writes are over before any read that began beside them.
    let has_read = |(_, write): &(Value, Range<i64>)| {
        let next = reads.partition_point(|end| *end < write.start);
        reads.get(next).is_some_and(|end| write.contains(end))
    };
    let writes: HashMap<Value, Range<i64>> = key.operations.iter().filter_map(written).filter(has_read).collect();
    let mut ends = HashMap::new();
    if writes.is_empty() {
        return ends;
    }
    for operation in &key.operations {
        let OpKind::Read(seen) = &operation.did else { continue };
        let is_early = |value: &&Value| writes.get(*value).is_some_and(|write| write.contains(&operation.end));
        for value in values(seen).iter().filter(is_early) {
            let end = ends.entry(*value).or_insert(operation.end);
            *end = operation.end.min(*end);
        }
    }
    ends
}

/// The value that a write names, and the time from its start until just before its end.
fn written(operation: &Operation) -> Option<(Value, Range<i64>)> {
    match &operation.did {
        OpKind::Write(value) | OpKind::Replace { id: value, .. } => Some((*value, operation.start..operation.end)),
        _ => None,
    }
}

/// The values that a read returned.
pub(super) fn values(seen: &Seen) -> &[Value] {
    match seen {
        Seen::Anything => &[],
        Seen::One(value) => std::slice::from_ref(value),
        Seen::Many(values) => values,
    }
}
