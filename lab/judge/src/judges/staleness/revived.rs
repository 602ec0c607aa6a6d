//! Revived values: a read returns what an acknowledged write, a put or a delete, had replaced
//! before the read started.
//! A write has replaced what its own context covers, because its client had read that. A write that
//! replaces everything has replaced whatever was acknowledged before it began.
//!
//! The write of a value may be applied again if it was sent more than once. Then its value may be
//! back, which is counted but breaks no promise.
//!
//! `reappeared` finds more of them, where no single write is known to have replaced the value itself.
//!
//! If a write carries the context of an earlier run, or of an operation without a line, nobody
//! knows what it replaced. Then nothing of its key is called revived.

use std::cell::LazyCell;

use foldhash::{HashMap, HashMapExt};
use serde::Serialize;

use super::reappeared::{self, Reappearance};
use super::{Staleness, show, values};
use crate::judges::account::{Covers, Key, OpKind, Operation, Value};
use crate::judges::causal::{Causes, Read};
use crate::judges::promise::Promise;

/// A read that returned a revived value. Operations are named by their places among the key's
/// operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Revived {
    /// The name of the key.
    pub key: String,
    /// The write of the value that is back.
    pub write: usize,
    /// The write that had replaced it.
    pub by: usize,
    /// An earlier read that no longer returned the value, if only that shows that it was replaced.
    pub gone: Option<usize>,
    /// The read that returned it.
    pub read: usize,
}

/// The end of a write, and its place.
type Ended = (i64, usize);

impl Staleness {
    pub(super) fn revived(&mut self, key: &Key, causes: Option<(&Causes, &[Read])>, promise: &dyn Promise) {
        // Nobody knows what a write with an unknown context has replaced.
        if key.has_unknown_contexts {
            return;
        }
        let gone = replaced(key, &|_| true);
        // Few keys have a value that is back, and only they need this part of `gone`.
        let promised = LazyCell::new(|| replaced_for_sure(key, promise));
        let back = reappeared::reads(key, causes, promise);
        for (read, operation) in key.operations.iter().enumerate() {
            let OpKind::Read(seen) = &operation.did else { continue };
            let is_back = |gone: &HashMap<Value, (usize, Ended)>| {
                let back = |value: &Value| gone.get(value).filter(|(_, (end, _))| *end < operation.start).copied();
                values(seen).iter().find_map(back)
            };
            let (any, again) = (is_back(&gone), back.get(&read).copied());
            if any.is_none() && again.is_none() {
                continue;
            }
            let broken = any.filter(|_| promise.overlaps(operation.source)).and_then(|_| is_back(&promised));
            let of = |(write, (_, by)): (usize, Ended)| Reappearance { write, by, gone: None };
            let broken = broken.map(of).or(again);
            let Some(Reappearance { write, by, gone }) = broken.or(any.map(of)) else { continue };
            self.revived += 1;
            let found = || Revived { key: key.name.clone(), write, by, gone, read };
            show(&mut self.revived_shown, self.revived_broken, broken.is_some(), found);
            self.revived_broken += u64::from(broken.is_some());
        }
    }
}

/// What writes have replaced that reads must return, without the values that may be written again.
fn replaced_for_sure(key: &Key, promise: &dyn Promise) -> HashMap<Value, (usize, Ended)> {
    let is_sure = |operation: &Operation| match &operation.did {
        OpKind::Replace { covers: Covers::Everything, .. } if !promise.finds_everything() => false,
        _ => promise.overlaps(operation.source),
    };
    let mut gone = replaced(key, &is_sure);
    gone.retain(|value, _| !key.is_repeated(*value));
    gone
}

/// For each value that the writes in `is_wanted` replaced, the place of its write, and the first to
/// end among the writes that replaced it.
fn replaced(key: &Key, is_wanted: &dyn Fn(&Operation) -> bool) -> HashMap<Value, (usize, Ended)> {
    let written: HashMap<Value, Ended> = key.operations.iter().enumerate().filter_map(written).collect();
    let mut gone: HashMap<Value, (usize, Ended)> = HashMap::new();
    let mut note = |value: Value, write: usize, by: Ended| {
        let first = gone.entry(value).or_insert((write, by));
        first.1 = first.1.min(by);
    };
    let mut everything: Vec<(i64, Ended)> = Vec::new();
    let replacing = |(_, operation): &(usize, &Operation)| operation.is_known() && is_wanted(operation);
    for (place, operation) in key.operations.iter().enumerate().filter(replacing) {
        match &operation.did {
            OpKind::Replace { covers: Covers::Everything, .. } => {
                everything.push((operation.start, (operation.end, place)));
            }
            OpKind::Replace { covers: Covers::These(values), .. } => {
                // Who covers a value has read it.
                for value in values {
                    written.get(value).into_iter().for_each(|(_, write)| note(*value, *write, (operation.end, place)));
                }
            }
            _ => {}
        }
    }
    first_to_end_from_each(&mut everything);
    let is_found = |write: &usize| key.operations.get(*write).is_some_and(is_wanted);
    for (value, (end, write)) in written.iter().filter(|(_, (_, write))| is_found(write)) {
        let from = everything.partition_point(|(start, _)| start <= end);
        everything.get(from).into_iter().for_each(|(_, by)| note(*value, *write, *by));
    }
    gone
}

/// Sorts the writes by their starts, and stores with each start the first end from there on.
fn first_to_end_from_each(writes: &mut [(i64, Ended)]) {
    writes.sort_unstable();
    let mut first: Option<Ended> = None;
    for (_, ended) in writes.iter_mut().rev() {
        *ended = first.map_or(*ended, |first| first.min(*ended));
        first = Some(*ended);
    }
}

/// The value that a write names, its end and its place.
fn written((place, operation): (usize, &Operation)) -> Option<(Value, Ended)> {
    match &operation.did {
        OpKind::Replace { id, .. } => Some((*id, (operation.end, place))),
        _ => None,
    }
}
