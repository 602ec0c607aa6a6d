//! Decides which keys the index of this node still takes. It is in memory, and each key or hint has an entry.
//!
//! - From nine tenths of the limit on, the node refuses puts of new keys that it coordinates. It takes them
//!   again below seven eighths, so that they do not fail and succeed in turn.
//! - It takes new keys from other nodes up to the limit. So a put that its coordinator took succeeds.
//! - A peer that had no space for a key is not counted on for a second.
//! - A delete that covers nothing would only add a key. Where a put would be refused, it writes nothing.
//!
//! Invariant: the limit refuses no delete that covers something, and no write of a key that this node holds.

use std::collections::BTreeMap;

use super::{FULL_FOR_MS, takers};
use crate::base::id::Incarnation;
use crate::base::time::Time;
use crate::data::causality::State;
use crate::shared::Shared;
use crate::shared::effect::{Failure, IndexStatus, Put};

/// What this node knows of the space in indexes. By default, its own has no limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexAdmission {
    status: IndexStatus,
    /// The peers that had no space for a key, and until when that counts.
    others: BTreeMap<Incarnation, Time>,
}

impl Default for IndexAdmission {
    fn default() -> IndexAdmission {
        IndexAdmission {
            status: IndexStatus { bytes: 0, bytes_max: u64::MAX, is_full: false },
            others: BTreeMap::new(),
        }
    }
}

impl IndexAdmission {
    /// Notes how much memory the index takes now, and how much it may take.
    pub(crate) fn look(&mut self, bytes: u64, bytes_max: u64) {
        let margin = bytes_max / if self.status.is_full { 8 } else { 10 };
        self.status = IndexStatus { bytes, bytes_max, is_full: bytes >= bytes_max - margin };
    }

    /// What the last look found.
    pub fn status(&self) -> IndexStatus {
        self.status
    }

    /// Whether keys from other nodes still fit.
    pub(crate) fn takes_keys(&self) -> bool {
        self.status.bytes < self.status.bytes_max
    }

    /// Whether a state of a key that this node lacks fits. A delete always does if it covers something.
    pub(crate) fn takes_new(&self, state: &State) -> bool {
        self.takes_keys() || (!state.has_value() && !covers_nothing(state))
    }

    /// Refuses a client's put of a new key if this index is full, or too many of those that could keep it.
    /// Nothing was written yet.
    pub(crate) fn check_new(&mut self, shared: &Shared, put: &Put) -> Result<(), Failure> {
        if self.status.is_full {
            let member = shared.layout.as_ref().and_then(|layout| layout.member(shared.me()));
            let node = member.map_or_else(|| shared.me().to_string(), |member| member.name.clone());
            return Err(Failure::IndexFull { node, bytes_max: self.status.bytes_max });
        }
        self.others.retain(|_, until| *until > shared.now());
        if self.others.is_empty() {
            return Ok(());
        }
        let (full, free): (Vec<_>, Vec<_>) = takers(shared, put).partition(|node| self.others.contains_key(node));
        let needed = if shared.leader().is_some() { shared.majority_of_members() } else { put.w as usize };
        let member = full.first().and_then(|node| shared.layout.as_ref()?.member(*node));
        match member.filter(|_| free.len() < needed) {
            // The limits of the others are not known here.
            Some(member) => Err(Failure::IndexFull { node: member.name.clone(), bytes_max: 0 }),
            None => Ok(()),
        }
    }

    /// Notes that `peer` had no space for a key.
    pub(crate) fn note_full(&mut self, peer: Incarnation, now: Time) {
        self.others.insert(peer, now.plus(FULL_FOR_MS));
    }
}

/// Whether `state` has only tombstones that cover nothing. Without a leader, it changes no read of any replica.
pub(crate) fn is_void(state: &State) -> bool {
    !state.has_value() && covers_nothing(state)
}

/// Whether it shows every event that it knows.
fn covers_nothing(state: &State) -> bool {
    state.context().0.into_values().fold(0, u64::saturating_add) <= state.dots().count() as u64
}

#[cfg(test)]
mod tests {
    use super::IndexAdmission;

    #[test]
    fn clients_are_refused_before_peers_and_taken_again_only_with_space_to_spare() {
        let mut admission = IndexAdmission::default();
        let mut look = |bytes| {
            admission.look(bytes, 1_000);
            (admission.status().is_full, admission.takes_keys())
        };
        assert_eq!([look(899), look(900), look(999)], [(false, true), (true, true), (true, true)]);
        assert_eq!([look(1_000), look(5_000)], [(true, false); 2]);
        assert_eq!([look(875), look(874), look(899)], [(true, true), (false, true), (false, true)]);
    }
}
