//! Linearizability of sets that only grow, exactly and in O(n log n) of what was read and added.
//! A read returns the whole set. In any order that explains the answers, the reads therefore form a
//! chain by inclusion, and this fixes the place of each add:
//! - The first add of an element comes right before the first read that has the element.
//! - Other adds of it may come at any later time.
//! - An add that no read shows comes after all reads.
//!
//! Operations in one place may be in any order. So an order exists if and only if no operation that
//! ended before another began has a later place.
//!
//! An add of unknown outcome that no read shows is dropped, because it may never have happened. If
//! several adds have the same element, the one that began first counts as the first, because
//! whatever must precede it must also precede the others.
//! Not here: reads without an answer, which say nothing, and removals.

use std::collections::BTreeSet;

use foldhash::HashMap;

use super::account::{Key, NIL, OpKind, Seen, Value};

/// Why no order exists. Operations are named by their places among the key's operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// A read returned an element that was never added.
    Phantom { read: usize, element: Value },
    /// A read misses an element that was there at the beginning.
    Initial { read: usize, element: Value },
    /// Each of two reads has an element that the other lacks.
    Apart(usize, usize),
    /// `before` ended before `after` began, but must come after it. The reads in `because` show
    /// this.
    Order { before: usize, after: usize, because: Vec<usize> },
}

/// An operation with its place `at` in the chain. Reads have even places, adds odd ones.
struct Placed {
    place: usize,
    at: usize,
    start: i64,
    end: i64,
    /// Whether it may not come later either.
    is_fixed: bool,
}

/// Looks for a reason why no order explains `key`; `Ok(None)` means that it is linearizable. `Err`
/// if the key has operations of another kind.
pub(super) fn check(key: &Key) -> Result<Option<Fault>, ()> {
    let is_known = |did: &OpKind| matches!(did, OpKind::Add(_) | OpKind::Read(Seen::Many(_) | Seen::Anything));
    if !key.operations.iter().all(|operation| is_known(&operation.did)) {
        return Err(());
    }
    let chain = match Chain::new(key) {
        Ok(chain) => chain,
        Err(fault) => return Ok(Some(fault)),
    };
    Ok(chain.conflict(key))
}

struct Chain<'a> {
    /// The reads by their places, each with its elements, smaller sets first.
    reads: Vec<(usize, &'a [Value])>,
    /// The number of each read in the chain, from 1. Equal reads have the same number.
    ranks: Vec<usize>,
    /// For each element the rank of the first read that has it; 0 if it was there at the beginning.
    first: HashMap<Value, usize>,
}

impl<'a> Chain<'a> {
    fn new(key: &'a Key) -> Result<Self, Fault> {
        let mut reads: Vec<(usize, &[Value])> = Vec::new();
        for (place, operation) in key.operations.iter().enumerate() {
            if let OpKind::Read(Seen::Many(values)) = &operation.did {
                reads.push((place, values));
            }
        }
        reads.sort_by_key(|(_, values)| values.len());
        let initial: BTreeSet<Value> =
            key.initial_elements.iter().copied().chain((key.initial != NIL).then_some(key.initial)).collect();
        if let Some((read, values)) = reads.first()
            && let Some(element) = initial.iter().find(|element| values.binary_search(element).is_err())
        {
            return Err(Fault::Initial { read: *read, element: *element });
        }
        let mut first: HashMap<Value, usize> = initial.into_iter().map(|element| (element, 0)).collect();
        let (mut ranks, mut rank) = (Vec::new(), 0);
        let mut last: Option<(usize, &[Value])> = None;
        for (place, values) in &reads {
            if last.is_none_or(|(_, smaller)| smaller != *values) {
                if let Some((other, smaller)) = last
                    && !includes(values, smaller)
                {
                    return Err(Fault::Apart(other, *place));
                }
                rank += 1;
                values.iter().for_each(|element| {
                    first.entry(*element).or_insert(rank);
                });
            }
            ranks.push(rank);
            last = Some((*place, values));
        }
        Ok(Self { reads, ranks, first })
    }

    fn conflict(&self, key: &Key) -> Option<Fault> {
        let mut placed = Vec::new();
        for ((place, _), rank) in self.reads.iter().zip(&self.ranks) {
            let operation = key.operations.get(*place)?;
            placed.push(Placed {
                place: *place,
                at: 2 * rank,
                start: operation.start,
                end: operation.end,
                is_fixed: true,
            });
        }
        let mut adds: Vec<(usize, Value, i64, i64)> = Vec::new();
        for (place, operation) in key.operations.iter().enumerate() {
            if let OpKind::Add(element) = operation.did {
                adds.push((place, element, operation.start, operation.end));
            }
        }
        adds.sort_by_key(|(.., start, _)| *start);
        let mut added: BTreeSet<Value> = BTreeSet::new();
        let after_all = 2 * self.ranks.last().copied().unwrap_or_default() + 1;
        for (place, element, start, end) in adds {
            let is_first = added.insert(element);
            let (at, is_fixed) = match self.first.get(&element) {
                Some(0) => continue,
                Some(rank) => (2 * rank - 1, is_first),
                None => (after_all, false),
            };
            placed.push(Placed { place, at, start, end, is_fixed });
        }
        let phantom = |(read, values): &(usize, &[Value])| {
            let is_unknown = |element: &&Value| self.first.get(element) != Some(&0) && !added.contains(element);
            values.iter().find(is_unknown).map(|element| Fault::Phantom { read: *read, element: *element })
        };
        self.reads.iter().find_map(phantom).or_else(|| self.out_of_order(&placed))
    }

    /// Looks for an operation that ended before another began, but has a later place. Only
    /// operations with a fixed place can be the other one.
    fn out_of_order(&self, placed: &[Placed]) -> Option<Fault> {
        let mut by_end: Vec<&Placed> = placed.iter().collect();
        by_end.sort_by_key(|placed| placed.end);
        let mut by_start: Vec<&Placed> = placed.iter().filter(|placed| placed.is_fixed).collect();
        by_start.sort_by_key(|placed| placed.start);
        let (mut ended, mut latest): (_, Option<&Placed>) = (by_end.into_iter().peekable(), None);
        for after in by_start {
            while let Some(before) = ended.next_if(|before| before.end < after.start) {
                latest = latest.filter(|latest| latest.at >= before.at).or(Some(before));
            }
            if let Some(before) = latest.filter(|before| before.at > after.at) {
                // An add comes after the last read without it, and before the first with it.
                let without = (before.at % 2 == 1).then(|| self.read_of(before.at / 2)).flatten();
                let with = (after.at % 2 == 1).then(|| self.read_of(after.at.div_ceil(2))).flatten();
                let reads: BTreeSet<usize> = without.into_iter().chain(with).collect();
                let because = reads.into_iter().filter(|read| ![before.place, after.place].contains(read)).collect();
                return Some(Fault::Order { before: before.place, after: after.place, because });
            }
        }
        None
    }

    fn read_of(&self, rank: usize) -> Option<usize> {
        self.ranks.iter().position(|other| *other == rank).and_then(|at| self.reads.get(at)).map(|(place, _)| *place)
    }
}

/// Whether `larger` has all values of `smaller`. Both are in ascending order.
fn includes(larger: &[Value], smaller: &[Value]) -> bool {
    let mut rest = larger.iter();
    smaller.iter().all(|element| rest.any(|other| other == element))
}

impl Fault {
    /// The operations that show the fault, at most four.
    pub(super) fn witness(&self) -> Vec<usize> {
        match self {
            Self::Phantom { read, .. } | Self::Initial { read, .. } => vec![*read],
            Self::Apart(one, other) => vec![*one, *other],
            Self::Order { before, after, because } => {
                [*before, *after].into_iter().chain(because.iter().copied()).collect()
            }
        }
    }

    /// Says what is wrong. `name` gives the names of elements.
    pub(super) fn describe(&self, name: &dyn Fn(Value) -> String) -> String {
        match self {
            Self::Phantom { element, .. } => format!("a read returned {}, which was never added", name(*element)),
            Self::Initial { element, .. } => {
                format!("a read misses {}, which was there at the beginning", name(*element))
            }
            Self::Apart(..) => {
                "each of two reads has an element that the other misses, although the set only grows".to_owned()
            }
            Self::Order { .. } => {
                "the first operation ended before the second began, but what was read puts it after the second"
                    .to_owned()
            }
        }
    }
}
