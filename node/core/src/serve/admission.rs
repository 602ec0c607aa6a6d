//! Disk admission decides which values the disk of this node still takes. Reads go on, and deletes do
//! while the log has space for them (`admission/log.rs`).
//!
//! - Below the limit, the node coordinates no put of a value, but passes it on if others have space. A value needs space
//!   beyond the limit, because compaction copies it before it frees the old copy,
//!   and because other nodes may use the same volume.
//! - The node takes the values that other nodes send it down to half of the limit. So a put that
//!   its coordinator took succeeds, and hints and repairs arrive. The rest is for deletes
//!   and for compaction.
//! - After a refusal, more must be free than before it. Otherwise puts would fail and succeed in
//!   turn while the log is compacted.
//! - A peer that had no space for a value is not counted on for a second. Without enough other
//!   nodes, a put is refused before it is written here.
//!
//! The driver looks at the volume from time to time, and what is written in between is deducted
//! here. So no put waits for a look.
//! Invariant: the limit on free space refuses no delete.
//! Not here: the limit on the memory for keys (`admission/index.rs`).

mod index;
mod log;

use std::collections::BTreeMap;

use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::data::causality::{Context, Dot, State};
use crate::data::map::whole;
use crate::shared::Shared;
use crate::shared::effect::{Failure, Health, Intent, Put, Reply, Write};
pub use index::IndexAdmission;
pub(crate) use index::is_void;
use log::LogAdmission;
pub(crate) use log::WRITE_BYTES;

/// How many copies of a value may be on the volume at a time: its record and the copy that compaction
/// makes, or those of several nodes that share the volume.
const COPIES: u64 = 4;
/// How long a peer that had no space for a value is not counted on for others.
const FULL_FOR_MS: u64 = 1_000;

/// What this node knows of the space on disks. By default, its own has no limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskAdmission {
    /// What the last look found.
    seen: u64,
    /// What is left of it after the writes since then.
    free: u64,
    limit: u64,
    /// How much must be free before clients may put. It is more than the limit after a refusal.
    needed: u64,
    is_full: bool,
    /// The peers that had no space for a value, and until when that counts.
    others: BTreeMap<Incarnation, Time>,
    /// The space for new keys in memory.
    pub index: IndexAdmission,
    pub(crate) log: LogAdmission,
}

/// What a write builds on.
#[derive(Clone, Copy)]
pub(super) struct Basis<'a> {
    /// What its client has seen.
    pub(super) context: &'a Context,
    /// What this node holds.
    pub(super) held: &'a State,
    /// What it has read of others, and not merged yet.
    pub(super) seen: &'a State,
}

/// What becomes of a put that is not refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Write,
    /// It is a delete that covers nothing, and its tombstone has no space in an index. It succeeds without one.
    Skip,
}

impl Default for DiskAdmission {
    fn default() -> DiskAdmission {
        let (others, index, log) = (BTreeMap::new(), IndexAdmission::default(), LogAdmission::default());
        DiskAdmission { seen: u64::MAX, free: u64::MAX, limit: 0, needed: 0, is_full: false, others, index, log }
    }
}

impl DiskAdmission {
    /// Notes how many bytes are free now, and how many must stay free.
    pub fn look(&mut self, free: u64, limit: u64) {
        let needed = self.needed.max(limit);
        let was_full = std::mem::replace(&mut self.is_full, free < needed);
        self.needed = match (was_full, self.is_full) {
            (_, false) => limit,
            (true, true) => needed,
            (false, true) => needed.saturating_add(limit / 8),
        };
        (self.seen, self.free, self.limit) = (free, free, limit);
    }

    /// Whether the node refuses every value that a client puts.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether it will soon do so.
    pub(crate) fn is_nearly_full(&self) -> bool {
        self.is_full || self.seen < self.limit.saturating_mul(2)
    }

    /// The health of this node, as far as space decides it. A refusal counts before the next look confirms it.
    pub(crate) fn health(&self) -> Health {
        if self.is_full || self.free < self.needed {
            Health::DiskFull
        } else if self.index.status().is_full {
            Health::IndexFull
        } else {
            Health::Working
        }
    }

    /// How many bytes must be free before clients may put.
    pub fn needed(&self) -> u64 {
        self.needed
    }

    /// Whether the next look should come at once: a value was refused since the last one, or much
    /// was written for the space that was left.
    pub fn is_outdated(&self) -> bool {
        let (written, margin) = (self.seen.saturating_sub(self.free), self.seen.saturating_sub(self.limit));
        written > margin / 8 || (!self.is_full && self.needed > self.limit)
    }

    /// Deducts a write of `key` with a state of this size.
    pub(crate) fn wrote(&mut self, key: &Key, bytes: usize) {
        self.log.wrote(key, bytes);
        self.free = self.free.saturating_sub(COPIES.saturating_mul(bytes as u64));
    }

    /// Refuses a client's value of this size if it does not fit.
    fn admit(&mut self, bytes: usize) -> Result<(), Failure> {
        let bytes_reserved = self.limit.saturating_add(COPIES.saturating_mul(bytes as u64)).max(self.needed);
        if !self.is_full && self.free >= bytes_reserved {
            return Ok(());
        }
        // One very large value must not stop all smaller ones long before the disk is full.
        self.needed = bytes_reserved.min(self.limit.saturating_mul(3)).max(self.needed);
        Err(Failure::DiskFull { bytes_free: self.free, bytes_reserved })
    }

    /// Whether a state of this size from another node fits.
    pub(crate) fn takes_copy(&self, bytes: usize) -> bool {
        self.free >= (self.limit / 2).saturating_add(bytes as u64) && self.log.takes(bytes)
    }

    /// Judges a client's put by its request. A script may only read or delete, so it is judged when it has run.
    pub(crate) fn check_put(&mut self, shared: &mut Shared, put: &Put) -> Result<(), Failure> {
        self.check_value(shared, put).or_else(|failure| match &put.write {
            _ if planted(Bug::FullDiskRefusesAllScripts) => Err(failure),
            Write::Transaction(it) if it.decode().is_ok_and(|it| it.grows_only_by_scripts()) => Ok(()),
            _ => Err(failure),
        })
    }

    /// Refuses a client's put if its value does not fit here, or if too few of the nodes that could
    /// keep it have space. Nothing was written yet.
    pub(crate) fn check_value(&mut self, shared: &mut Shared, put: &Put) -> Result<(), Failure> {
        let Some(bytes) = put.write.bytes_added() else { return Ok(()) };
        self.admit(bytes).inspect_err(|_| shared.assess_health(self.health()))?;
        let now = shared.now();
        self.others.retain(|_, until| *until > now);
        if self.others.is_empty() {
            return Ok(());
        }
        let count = takers(shared, put).filter(|node| !self.others.contains_key(node)).count();
        // The numbers of the other disks are not known here.
        if count < put.w as usize { Err(Failure::DiskFull { bytes_free: 0, bytes_reserved: 0 }) } else { Ok(()) }
    }

    /// Whether enough other nodes have space for a put that this one cannot take.
    pub(crate) fn may_pass_on(&self, shared: &Shared, put: &Put) -> bool {
        let has_space = |node: &Incarnation| {
            let is_full = shared.monitor.reported(*node) >= Health::DiskFull || self.is_full_at(*node, shared.now());
            // The coordinator may reach a node that this one does not.
            *node != shared.me() && !is_full && (shared.is_present(*node) || !shared.peers.is_down(*node))
        };
        let needed = if shared.leader().is_some() { shared.majority_of_members() } else { put.w as usize };
        takers(shared, put).filter(has_space).count() >= needed && !planted(Bug::FullNodeRefuses)
    }

    /// Judges a put at the moment of its write, because other writes may have come since it began.
    pub(super) fn check_write(&mut self, shared: &Shared, put: &Put, basis: Basis) -> Result<Verdict, Failure> {
        let Basis { context, held, seen } = basis;
        // A key that only this node lacks is not new.
        let is_known =
            !context.0.is_empty() && (!put.write.is_delete() || put.write.intent() == Some(Intent::WithContext));
        if held.is_empty() && seen.is_empty() && !is_known {
            match self.index.check_new(shared, put) {
                Err(_) if put.write.is_delete() => return Ok(Verdict::Skip),
                checked => checked?,
            }
        }
        if self.log.is_limited() {
            let is_covered = |dot| basis.is_replaced(shared, put, dot);
            let mut merged = held.clone();
            // What was read is stored first, if it has changes.
            let changed_bytes = if merged.merge(seen) { merged.size() } else { 0 };
            let value_bytes = put.write.bytes().map_or(0, |value| value.len());
            self.log.admit(&put.key, changed_bytes + size_without(merged, is_covered) + value_bytes)?;
        }
        Ok(Verdict::Write)
    }

    /// Whether a state of this size from another node fits, whatever this node holds of its key.
    pub(crate) fn takes_any_copy(&self, bytes: usize) -> bool {
        self.takes_copy(bytes) && !self.log.is_limited()
    }

    /// Whether the disk takes `incoming` from another node. `known`: what this node holds of `key`. An almost full disk
    /// takes no value that is new to it.
    pub(crate) fn takes_merge(&self, key: &Key, incoming: &State, known: &State) -> bool {
        (self.takes_copy(incoming.size()) || brings_no_value(incoming, known))
            && self.check_merge(key, incoming, known).is_ok()
    }

    /// Whether `incoming` leaves no more bytes of values than `known` has. A leader writes a value to remove a name
    /// from a map, and before it shows or deletes what an earlier leader wrote.
    pub(crate) fn takes_replacement(&self, key: &Key, incoming: &State, known: &State) -> bool {
        let mut merged = known.clone();
        merged.merge(incoming);
        let bytes =
            |state: &State| if key.has_items() { whole::content_bytes(state) } else { state.value_bytes(|_| true) };
        let is_no_larger = bytes(&merged) <= bytes(known);
        !known.is_empty() && is_no_larger && self.check_merge(key, incoming, known).is_ok()
    }

    /// Refuses to merge `incoming` into `known` if that changes it, and the log has no space for the result.
    pub(crate) fn check_merge(&self, key: &Key, incoming: &State, known: &State) -> Result<(), Failure> {
        if !self.log.is_limited() {
            return Ok(());
        }
        let mut merged = known.clone();
        if merged.merge(incoming) { self.log.admit(key, merged.size()) } else { Ok(()) }
    }

    /// Whether disk and index take what a read of others found of `key`. `known`: what this node holds of it.
    pub(crate) fn takes_repair(&self, key: &Key, found: &State, known: &State) -> bool {
        self.takes_merge(key, found, known) && (!known.is_empty() || self.index.takes_new(found))
    }

    /// The same for a state from another region, which is told the reason.
    pub(super) fn check_foreign_state(&self, key: &Key, found: &State, known: &State) -> Result<(), Failure> {
        let index = self.index.status();
        if self.takes_repair(key, found, known) {
            Ok(())
        } else if index.bytes >= index.bytes_max {
            Err(Failure::IndexFull { node: "a node of that region".to_owned(), bytes_max: index.bytes_max })
        } else {
            Err(Failure::DiskFull { bytes_free: 0, bytes_reserved: 0 })
        }
    }

    /// Whether this node compares its data with that of others. With an almost full disk or a full
    /// index it could not keep what they would send it, again and again.
    pub(crate) fn may_compare(&self) -> bool {
        self.takes_copy(0) && self.index.takes_keys()
    }

    /// Notes that `peer` had no space for a value.
    pub(crate) fn note_full(&mut self, peer: Incarnation, now: Time) {
        self.others.insert(peer, now.plus(FULL_FOR_MS));
    }

    /// Notes whether `from` refused to coordinate a put because its own disk is full. The next put
    /// then goes to another owner.
    pub(crate) fn note_outcome(&mut self, from: Incarnation, outcome: &Result<Reply, Failure>, now: Time) {
        // Without numbers, the refusal speaks of other disks.
        if matches!(outcome, Err(Failure::DiskFull { bytes_reserved: 1.., .. })) {
            self.note_full(from, now);
        }
    }

    /// Whether this peer lately had no space for a value.
    pub(crate) fn is_full_at(&self, peer: Incarnation, now: Time) -> bool {
        self.others.get(&peer).is_some_and(|until| *until > now)
    }
}

impl Basis<'_> {
    /// Whether `put` replaces the write `dot`, as far as its request says.
    pub(super) fn is_replaced(&self, shared: &Shared, put: &Put, dot: Dot) -> bool {
        match put.write.intent() {
            None | Some(Intent::AddSibling | Intent::Import) => false,
            _ if shared.leader().is_some() || put.write.is_timed() => true,
            Some(Intent::WithContext) => self.context.covers(dot),
            Some(Intent::CreateOnly | Intent::OverwriteAll) => self.seen.knows(dot),
        }
    }
}

/// The nodes whose copies of `put` could count.
fn takers(shared: &Shared, put: &Put) -> impl Iterator<Item = Incarnation> {
    let partition = shared.partition_of(&put.key);
    let fallbacks = if shared.is_sloppy() { shared.fallbacks(partition) } else { Vec::new() };
    shared.primaries(partition).into_iter().chain(fallbacks)
}

fn size_without(mut state: State, is_covered: impl Fn(Dot) -> bool) -> usize {
    state.retain(|dot, _| !is_covered(dot));
    state.size()
}

/// Whether `incoming` has no value that is new to a node with the state `known`.
fn brings_no_value(incoming: &State, known: &State) -> bool {
    incoming.dots().all(|(dot, payload)| payload.value.is_none() || known.knows(dot))
}

#[cfg(test)]
mod tests {
    use super::{DiskAdmission, Key};

    const LIMIT: u64 = 1_000;

    fn admission(free: u64) -> DiskAdmission {
        let mut admission = DiskAdmission::default();
        admission.look(free, LIMIT);
        admission
    }

    #[test]
    fn a_disk_without_a_limit_takes_everything() {
        let mut admission = DiskAdmission::default();
        admission.wrote(&Key::new("b", "k"), usize::MAX >> 8);
        assert!(admission.admit(1 << 30).is_ok() && admission.takes_copy(1 << 30));
        assert!(!admission.is_full());
    }

    #[test]
    fn a_full_disk_takes_puts_again_only_when_there_is_space_to_spare() {
        let mut admission = admission(LIMIT);
        assert!(!admission.is_full() && admission.admit(0).is_ok());
        admission.look(LIMIT - 1, LIMIT);
        assert!(admission.is_full() && admission.admit(0).is_err());
        admission.look(LIMIT + LIMIT / 8 - 1, LIMIT);
        assert!(admission.is_full(), "it would soon be full again");
        admission.look(LIMIT + LIMIT / 8, LIMIT);
        assert!(!admission.is_full() && admission.admit(0).is_ok());
        assert_eq!(admission.needed(), LIMIT);
    }

    #[test]
    fn a_value_needs_space_for_its_copies_and_stops_the_others_until_it_has_it() {
        let mut admission = admission(LIMIT + 399);
        assert!(admission.admit(99).is_ok());
        assert!(admission.admit(100).is_err());
        assert!(admission.is_outdated(), "a look decides");
        admission.look(LIMIT + 399, LIMIT);
        assert!(admission.is_full() && admission.admit(1).is_err());
        admission.look(2 * LIMIT, LIMIT);
        assert!(!admission.is_full());
    }

    #[test]
    fn one_giant_does_not_stop_the_others_on_a_disk_with_much_space() {
        let mut admission = admission(50 * LIMIT);
        assert!(admission.admit(20 * LIMIT as usize).is_err());
        admission.look(50 * LIMIT, LIMIT);
        assert!(!admission.is_full() && admission.admit(1).is_ok());
    }

    #[test]
    fn writes_count_between_two_looks_and_bring_the_next_one_forward() {
        let mut admission = admission(LIMIT + 8_000);
        admission.wrote(&Key::new("b", "k"), 250);
        assert!(!admission.is_outdated() && admission.admit(1).is_ok());
        admission.wrote(&Key::new("b", "k"), 1);
        assert!(admission.is_outdated());
        admission.wrote(&Key::new("b", "k"), 2_000);
        assert!(admission.admit(1).is_err() && !admission.takes_copy(1));
    }

    #[test]
    fn copies_from_other_nodes_fit_down_to_half_of_the_limit() {
        let admission = admission(LIMIT / 2 + 10);
        assert!(admission.is_full() && admission.takes_copy(10) && !admission.takes_copy(11));
    }
}
