//! Derives what each write of a key had seen. The *causal past* of a write is the write itself,
//! everything that its context covers, and everything that those writes had seen. It follows from
//! the values that clients really read, not from the store's clocks.
//!
//! Where nobody can know, `causal_past` is lenient. It can excuse a read that misses a write, but never
//! requires one; `certain` holds what is required.
//! - A delete leaves no trace in a read, so any delete that had begun may have taken effect.
//! - A write that replaced everything may have seen any write that began before it ended. It has
//!   seen nothing later through those writes either, because what they had seen by then had already
//!   begun. It ended at the latest with the first read that returned it.
//! - If such a write was retried, it may be applied again at any time, and may have seen anything.
//!   Whoever covers it has seen nothing through it that began later than that. If the write is
//!   applied again after that, its value is there again.
//! - A delete of everything whose outcome is unknown, or that was retried, may have removed
//!   anything, but only at one moment for each attempt. So it is no part of `causal_past`, and `indeterminate`
//!   judges what it explains.
//!
//! Contexts are not decoded, although a history keeps them all (`ctx_in.ctx`, `ctx_out`). Clients
//! must treat a context as opaque, and only `core` has a decoder. Judging with that decoder would
//! let the judged store interpret its own evidence. A second decoder would bind stored histories to
//! a format that no client may rely on. Wrong contexts are found by what they do. One that claims
//! too much makes writes disappear (causally stale). One that claims too little brings back what
//! was replaced (revived, false siblings).
//!
//! Limit: a key that would need more than `BITS_MAX` is not judged.

use foldhash::HashMap;

use super::account::{Covers, Key, NEVER, OpKind, Operation, Seen, Value};
use super::bits::Bits;
use super::unknown;

/// The most bits that the sets of a key may take: 256 MiB. Each write and each read has some sets,
/// with one bit for each write.
const BITS_MAX: usize = 1 << 31;

/// Two sets for what it had certainly seen and may have seen, one for what deletes up to it had
/// seen, and two needs that `sessions` keeps.
const SETS_PER_WRITE: usize = 5;
/// What it returned, and what those writes had seen.
const SETS_PER_READ: usize = 2;

/// A write of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Write {
    /// Its place among the key's operations.
    pub(super) place: usize,
    pub(super) source: u64,
    pub(super) process: u32,
    pub(super) start: i64,
    pub(super) end: i64,
    is_delete: bool,
    /// Whether it was sent more than once.
    pub(super) is_repeated: bool,
    /// Whether it is a delete of everything that has an unknown outcome, or was sent more than
    /// once.
    is_indeterminate: bool,
}

impl Write {
    pub(super) fn is_acknowledged(&self) -> bool {
        self.end < NEVER
    }
}

/// A read of a key.
pub(super) struct Read {
    /// Its place among the key's operations.
    pub(super) place: usize,
    pub(super) source: u64,
    pub(super) process: u32,
    pub(super) start: i64,
    pub(super) end: i64,
    /// The writes whose values it returned.
    pub(super) shown: Bits,
    /// What those writes had seen, and what deletes may have removed.
    pub(super) causal_past: Bits,
    /// Whether one of the indeterminate deletes had begun, so that it may explain anything that is missing.
    pub(super) is_excusable: bool,
}

/// The writes of a key in the order of their starts, and what each had seen.
pub(super) struct Causes {
    pub(super) writes: Vec<Write>,
    numbers: HashMap<Value, usize>,
    rows: Vec<Bits>,
    /// What each write had certainly seen. Empty if that is the same as `rows`.
    certain: Vec<Bits>,
    /// Whether any write replaced everything.
    has_everything: bool,
    /// For each delete its start, and everything that it or an earlier delete may have seen. The
    /// indeterminate ones are not among them.
    deletes: Vec<(i64, Bits)>,
    /// The `moments` of the indeterminate deletes.
    pub(super) indeterminate_deletes: Vec<i64>,
}

impl Causes {
    /// `None` if the key is too large.
    pub(super) fn new(key: &Key) -> Option<Self> {
        let mut found: Vec<(Write, Value, &Covers)> = Vec::new();
        for (place, operation) in key.operations.iter().enumerate() {
            if let OpKind::Replace { id, is_delete, covers } = &operation.did {
                let Operation { process, source, start, end, .. } = *operation;
                let (is_delete, is_repeated) = (*is_delete, key.is_repeated(*id));
                let is_indeterminate = is_delete && *covers == Covers::Everything && (end >= NEVER || is_repeated);
                let write = Write { place, source, process, start, end, is_delete, is_repeated, is_indeterminate };
                found.push((write, *id, covers));
            }
        }
        let sets = SETS_PER_WRITE * found.len() + SETS_PER_READ * (key.operations.len() - found.len());
        if sets.saturating_mul(found.len()) > BITS_MAX {
            return None;
        }
        found.sort_by_key(|(write, ..)| write.start);
        let numbers: HashMap<Value, usize> =
            found.iter().enumerate().map(|(number, (_, id, _))| (*id, number)).collect();
        let mut causes = Self {
            writes: Vec::with_capacity(found.len()),
            numbers,
            rows: Vec::new(),
            certain: Vec::new(),
            has_everything: found.iter().any(|(_, _, covers)| **covers == Covers::Everything),
            deletes: Vec::new(),
            indeterminate_deletes: Vec::new(),
        };
        let ends = unknown::ends(key);
        let end = |write: &Write, id: &Value| match ends.get(id) {
            _ if key.is_repeated(*id) => NEVER,
            Some(end) => *end,
            None => write.end,
        };
        let covers: Vec<(&Covers, i64)> = found.iter().map(|(write, id, covers)| (*covers, end(write, id))).collect();
        let indeterminate_deletes = found.iter().filter(|(write, ..)| write.is_indeterminate);
        causes
            .indeterminate_deletes
            .extend(indeterminate_deletes.flat_map(|(write, id, _)| key.moments(*id, write.start)));
        causes.writes.extend(found.into_iter().map(|(write, ..)| write));
        for (number, (covers, end)) in covers.iter().enumerate() {
            let row = causes.row(number, covers, *end);
            causes.rows.push(row);
        }
        if causes.has_everything {
            for (number, (covers, _)) in covers.into_iter().enumerate() {
                let row = causes.certain_row(number, covers);
                causes.certain.push(row);
            }
        }
        causes.sum_up_deletes();
        Some(causes)
    }

    /// `end` is the last moment at which the write may have replaced anything.
    fn row(&self, number: usize, covers: &Covers, end: i64) -> Bits {
        let mut row = Bits::new(self.writes.len());
        row.insert(number);
        match covers {
            Covers::These(values) => {
                for covered in values.iter().filter_map(|value| self.numbers.get(value)) {
                    row.insert(*covered);
                    // A write that covers another one has seen it, and started later.
                    self.rows.get(*covered).into_iter().for_each(|covered| row.insert_all(covered));
                }
                // Its client had the context before it wrote.
                let start = self.writes.get(number).map_or(NEVER, |write| write.start);
                row.keep_below(self.writes.partition_point(|write| write.start <= start));
            }
            Covers::Everything => {
                row.insert_below(self.writes.partition_point(|write| write.start <= end));
            }
        }
        row
    }

    /// Like `row`, but only what clients really read. A write that replaced everything does not say
    /// what it had seen.
    fn certain_row(&self, number: usize, covers: &Covers) -> Bits {
        let mut row = Bits::new(self.writes.len());
        row.insert(number);
        let Covers::These(values) = covers else { return row };
        for covered in values.iter().filter_map(|value| self.numbers.get(value)) {
            row.insert(*covered);
            self.certain.get(*covered).into_iter().for_each(|covered| row.insert_all(covered));
        }
        row
    }

    fn sum_up_deletes(&mut self) {
        let mut sum = Bits::new(self.writes.len());
        let is_wanted = |write: &Write| write.is_delete && !write.is_indeterminate;
        for (write, row) in self.writes.iter().zip(&self.rows).filter(|(write, _)| is_wanted(write)) {
            sum.insert_all(row);
            self.deletes.push((write.start, sum.clone()));
        }
    }

    /// What `number` had certainly seen, itself included. A read that shows `number` must not miss
    /// any of it.
    pub(super) fn certain(&self, number: usize) -> Option<&Bits> {
        if self.has_everything { self.certain.get(number) } else { self.rows.get(number) }
    }

    /// What `number` may have seen, itself included.
    pub(super) fn causal_past(&self, number: usize) -> Option<&Bits> {
        self.rows.get(number)
    }

    pub(super) fn none(&self) -> Bits {
        Bits::new(self.writes.len())
    }

    /// The reads whose values are all known, in the order of their starts.
    pub(super) fn reads(&self, key: &Key) -> Vec<Read> {
        let mut reads: Vec<Read> = Vec::new();
        for (place, operation) in key.operations.iter().enumerate() {
            let OpKind::Read(Seen::Many(values)) = &operation.did else { continue };
            if values.iter().any(|value| key.foreign.binary_search(value).is_ok()) {
                continue;
            }
            let mut shown = self.none();
            let mut causal_past = self.may_be_deleted(operation.end);
            for number in values.iter().filter_map(|value| self.numbers.get(value)) {
                shown.insert(*number);
                self.rows.get(*number).into_iter().for_each(|row| causal_past.insert_all(row));
            }
            let Operation { process, source, start, end, .. } = *operation;
            let is_excusable = self.indeterminate_deletes.first().is_some_and(|start| *start <= end);
            reads.push(Read { place, source, process, start, end, shown, causal_past, is_excusable });
        }
        reads.sort_by_key(|read| read.start);
        reads
    }

    fn may_be_deleted(&self, until: i64) -> Bits {
        let count = self.deletes.partition_point(|(start, _)| *start <= until);
        count.checked_sub(1).and_then(|last| self.deletes.get(last)).map_or_else(|| self.none(), |(_, sum)| sum.clone())
    }
}
