//! A restored cluster keeps every promise that was made before the hold. What came later is like a failed put.
//! So the other invariants go on through a restore, with what they had noted when the hold was asked for.
//! Source: docs/design.md, Backups.

use std::collections::BTreeMap;

use driftkv_core::id::RequestId;

use super::Judge;
use super::monotonic_reads::Reads;
use super::values::{Progress, Values};
use crate::world::disk::Write;

/// What clients had been told at one moment.
pub struct Promises {
    /// The acknowledged puts, with the primaries that had them.
    puts: BTreeMap<RequestId, u32>,
    reads: Reads,
    values: Progress,
}

impl Judge {
    /// What clients have been told so far.
    pub fn promises(&self) -> Promises {
        let acknowledged = self.facts.sent.iter().filter(|(_, sent)| sent.is_acknowledged);
        let puts = acknowledged.map(|(request, sent)| (*request, sent.primaries)).collect();
        Promises {
            puts,
            reads: self.reads.clone(),
            values: self.values.as_ref().map(Values::progress).unwrap_or_default(),
        }
    }

    /// The cluster is restored as this version of the layout. Only these promises hold from now on.
    pub fn restores(&mut self, version: u64, Promises { puts, reads, values }: Promises) {
        self.values.iter_mut().for_each(|oracle| oracle.restores(&values));
        for (request, sent) in &mut self.facts.sent {
            sent.is_acknowledged = puts.contains_key(request);
            sent.primaries = puts.get(request).copied().unwrap_or(0);
        }
        (self.reads, self.layouts.restored, self.has_moves) = (reads, Some(version), true);
    }

    /// Whether the cluster was restored in this run.
    pub fn was_restored(&self) -> bool {
        self.layouts.restored.is_some()
    }

    /// A new node has a disk with these contents.
    pub fn copied(&mut self, node: usize, contents: &[Write]) {
        self.questions.inherits(node);
        if let Some(values) = &mut self.values {
            contents.iter().for_each(|write| values.copied(node, write));
        }
        self.synced(node, contents);
    }
}
