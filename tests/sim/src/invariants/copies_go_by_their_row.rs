//! The rules for moves that concern a question together with its answer. They belong to `MembersKeepTheRules`.
//! - No write is acknowledged that goes by an older row than the disk of the replica.
//! - A source gives records only when it has the row of the question on disk.
//! - An owner gives digests only under the layout of the question, and when it has that on disk.
//! - A joiner reports a partition only if it has read every source from the start, under the present row.
//! - A newcomer vouches for no disk before it was told what others remember.
//!
//! Source: docs/design.md, Moving partitions.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_core::id::PartitionId;
use driftkv_core::layout::Layout;
use driftkv_core::message::{BatchAnswer, Envelope, Message, Move};

use crate::facts::Facts;
use crate::world::{PARTITIONS, incarnation, index};

/// What nodes have asked each other.
#[derive(Debug, Default)]
pub struct Questions {
    /// The partition and the row of each write and each part of a copy, by sender and operation.
    asked: BTreeMap<(usize, u64), (PartitionId, u64)>,
    /// The version of the layout in each batch of reads.
    batches: BTreeMap<(usize, u64), u64>,
    /// The row under which a joiner last began to read a partition from a source.
    begun: BTreeMap<(usize, PartitionId, usize), u64>,
    /// The nodes that were sent memories.
    taught: BTreeSet<usize>,
}

impl Questions {
    /// Records a message. Returns what is wrong with it, if anything.
    pub fn sends(&mut self, from: usize, to: usize, envelope: &Envelope, facts: &Facts) -> Option<String> {
        self.note(from, to, envelope);
        let (is_wrong, what) = match &envelope.message {
            Message::ReplicateAck { op, .. } => {
                let (partition, row) = self.asked.get(&(to, *op))?;
                (facts.layouts.get(&envelope.layout_version)?.since(*partition) > *row, "takes a write of an older row")
            }
            Message::FetchBatchReply { op, answers }
                if answers.iter().any(|it| matches!(it, BatchAnswer::Digest(_))) =>
            {
                let version = *self.batches.get(&(to, *op))?;
                (
                    envelope.layout_version != version || facts.version_on_disk(from) < version,
                    "gives a digest under another layout",
                )
            }
            Message::Move(Move::CopyGive { op, .. }) => {
                (facts.version_on_disk(from) < self.asked.get(&(to, *op))?.1, "gives records before it has the row")
            }
            Message::Move(Move::Tell { version, progress }) => {
                let layout = facts.layouts.get(version)?;
                let has_read_all = progress.copied.iter().all(|partition| self.has_read(from, *partition, layout));
                (!has_read_all, "reports a copy for which it has not read all sources")
            }
            Message::FenceAnswer { is_behind: false, .. } => {
                // A newcomer may answer in the very batch in which it adopts its first layout.
                let first = || facts.layouts.values().find(|layout| layout.member(incarnation(from)).is_some());
                // In a cluster of two, no third member could remember anything of the asker.
                let has_witnesses = facts.layout_of(from).or_else(first).is_none_or(|layout| layout.members.len() > 2);
                (has_witnesses && !facts.is_founder(from) && !self.taught.contains(&from), "vouches without any memory")
            }
            _ => return None,
        };
        is_wrong.then(|| format!("n{from} {what} (to n{to})"))
    }

    /// This node begins with the memories of another one, because it has a copy of its disk.
    pub fn inherits(&mut self, node: usize) {
        self.taught.insert(node);
    }

    fn note(&mut self, from: usize, to: usize, envelope: &Envelope) {
        match &envelope.message {
            Message::Replicate(write) => {
                self.asked.insert((from, write.op), (write.key.partition(PARTITIONS), envelope.row));
            }
            Message::Move(Move::CopyAsk { op, partition, cursor, .. }) => {
                // A question may be repeated under the next leader, and the answer to the first one still counts.
                self.asked.entry((from, *op)).or_insert((*partition, envelope.row));
                if cursor.is_empty() {
                    let row = self.begun.entry((from, *partition, to)).or_default();
                    *row = envelope.row.max(*row);
                }
            }
            Message::FetchBatch { op, .. } => {
                self.batches.insert((from, *op), envelope.layout_version);
            }
            Message::Move(Move::MemoryGive { .. }) => {
                self.taught.insert(to);
            }
            _ => {}
        }
    }

    fn has_read(&self, joiner: usize, partition: PartitionId, layout: &Layout) -> bool {
        let row = layout.row(partition);
        let own = row.iter().find(|slot| slot.names(incarnation(joiner)) && slot.reader().is_some());
        let mut sources = own.map_or(row, std::slice::from_ref).iter().filter_map(|slot| slot.reader());
        sources.all(|source| self.begun.get(&(joiner, partition, index(source))) >= Some(&layout.since(partition)))
    }
}
