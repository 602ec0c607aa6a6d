//! Values that are back, though no context of an acknowledged write names them. Something had
//! replaced them all the same, in one of two ways:
//! - An acknowledged write had seen a write that had replaced the value.
//! - An earlier read no longer returned the value. So it had been replaced by then, and every write
//!   that may have done so was acknowledged before the value was back.
//!
//! Only what the quorums forbid is found here. The value was sent once, and all these reads and
//! writes promise to overlap.

use foldhash::{HashMap, HashMapExt};

use super::values;
use crate::judges::account::{Covers, Key, OpKind, Operation, Value};
use crate::judges::causal::{Causes, Read, Write};
use crate::judges::promise::Promise;

/// An operation by its place among the key's operations.
type Place = usize;

/// What shows that a value is back.
#[derive(Clone, Copy)]
pub(super) struct Reappearance {
    /// The write of the value.
    pub(super) write: Place,
    /// A write that had replaced it.
    pub(super) by: Place,
    /// An earlier read that no longer returned it.
    pub(super) gone: Option<Place>,
}

/// Returns the reads that returned such a value.
pub(super) fn reads(
    key: &Key,
    causes: Option<(&Causes, &[Read])>,
    promise: &dyn Promise,
) -> HashMap<Place, Reappearance> {
    let mut found = gone_before(key, promise);
    found.extend(causes.into_iter().flat_map(|(causes, reads)| seen_by_others(causes, reads, promise)));
    found
}

/// Values that an acknowledged write had seen replaced.
fn seen_by_others<'a>(
    causes: &'a Causes,
    reads: &'a [Read],
    promise: &'a dyn Promise,
) -> impl Iterator<Item = (Place, Reappearance)> + 'a {
    let is_strict = |write: &Write| write.is_acknowledged() && promise.overlaps(write.source);
    let mut ended: Vec<(usize, &Write)> =
        causes.writes.iter().enumerate().filter(|(_, write)| is_strict(write)).collect();
    ended.sort_by_key(|(_, write)| std::cmp::Reverse(write.end));
    let mut gone = causes.none();
    reads.iter().filter(|read| promise.overlaps(read.source)).filter_map(move |read| {
        while let Some((number, _)) = ended.pop_if(|(_, write)| write.end < read.start) {
            let was_gone = gone.contains(number);
            causes.certain(number).into_iter().for_each(|seen| gone.insert_all(seen));
            // A write has replaced what it had seen, but not itself.
            if !was_gone {
                gone.remove(number);
            }
        }
        let is_sent_once = |number: &usize| causes.writes.get(*number).is_some_and(|write| !write.is_repeated);
        let back = read.shown.common(&gone).find(is_sent_once)?;
        let had_seen = |(number, write): &(usize, &Write)| {
            let is_before = is_strict(write) && write.end < read.start;
            is_before && *number != back && causes.certain(*number).is_some_and(|seen| seen.contains(back))
        };
        let (_, by) = causes.writes.iter().enumerate().find(had_seen)?;
        Some((read.place, Reappearance { write: causes.writes.get(back)?.place, by: by.place, gone: None }))
    })
}

/// Values that an earlier read no longer returned.
fn gone_before(key: &Key, promise: &dyn Promise) -> HashMap<Place, Reappearance> {
    let mut found = HashMap::new();
    if !key.foreign.is_empty() {
        return found;
    }
    let mut reads: Vec<(Place, &Operation, &[Value])> = Vec::new();
    for (place, operation) in key.operations.iter().enumerate() {
        if let OpKind::Read(seen) = &operation.did
            && promise.overlaps(operation.source)
        {
            reads.push((place, operation, values(seen)));
        }
    }
    reads.sort_by_key(|(_, read, _)| read.end);
    let mut returned: HashMap<Value, Vec<usize>> = HashMap::new();
    for (number, (.., values)) in reads.iter().enumerate() {
        values.iter().for_each(|value| returned.entry(*value).or_default().push(number));
    }
    for (place, write) in key.operations.iter().enumerate() {
        let OpKind::Replace { id, .. } = &write.did else { continue };
        let Some(by) = returned.get(id).filter(|_| promise.overlaps(write.source) && !key.is_repeated(*id)) else {
            continue;
        };
        // The first read that no longer returned the value.
        let from = reads.partition_point(|(_, read, _)| read.end <= write.end);
        let last = by.last().copied().unwrap_or_default();
        let is_without = |(_, read, values): &&(Place, &Operation, &[Value])| {
            read.start > write.end && values.binary_search(id).is_err()
        };
        let Some((gone_at, gone, _)) = reads.get(from..last).unwrap_or_default().iter().find(is_without) else {
            continue;
        };
        for (read, back, _) in by.iter().filter_map(|number| reads.get(*number)) {
            if back.start > gone.end
                && let Some(by) = replaced_by(key, promise, (*id, write), (gone, back))
            {
                found.insert(*read, Reappearance { write: place, by, gone: Some(*gone_at) });
            }
        }
    }
    found
}

/// One of the writes that may have replaced `value` before the read `gone` ended. `None` if there
/// is none, or if not all of them certainly count for the read `back`.
fn replaced_by(
    key: &Key,
    promise: &dyn Promise,
    (value, write): (Value, &Operation),
    (gone, back): (&Operation, &Operation),
) -> Option<Place> {
    let mut by = None;
    for (place, operation) in key.operations.iter().enumerate() {
        let OpKind::Replace { id, covers, .. } = &operation.did else { continue };
        let may_replace = match covers {
            // A late attempt may have come after the value.
            Covers::Everything => operation.end >= write.start || key.is_repeated(*id),
            Covers::These(values) => values.binary_search(&value).is_ok(),
        };
        if *id == value || !may_replace || operation.start > gone.end {
            continue;
        }
        if operation.end >= back.start || key.is_repeated(*id) || !promise.overlaps(operation.source) {
            return None;
        }
        by = by.or(Some(place));
    }
    by
}
