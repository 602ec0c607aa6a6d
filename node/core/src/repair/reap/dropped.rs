//! The states of shared keys that this reader has reaped lately. When another region offers one, it counts as present.
//!
//! Regions drop a state at different moments. Without this, one that still has it would give it back to one that has
//! dropped it, which would pass it on to a third. It could go round for ever.
//! A state is forgotten soon, because a region that has lost its grant must be able to fetch it and grant it again.

use std::collections::{BTreeMap, VecDeque};

use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::data::tree::item_hash;
use crate::shared::Shared;

/// For how many timeouts between regions a state is remembered, and how many states are at most.
const TIMEOUTS: u64 = 2;
const STATES_MAX: usize = 1 << 16;

/// The reaped states, by their item hashes.
#[derive(Debug, Default)]
pub(crate) struct Dropped {
    /// Until when each counts, and whether its record was removed.
    states: BTreeMap<u64, (Time, bool)>,
    /// The oldest first.
    order: VecDeque<(Time, u64)>,
}

impl Dropped {
    pub(super) fn note(&mut self, shared: &Shared, key: &Key, hash: u64, is_removed: bool) {
        let (now, item_hash) = (shared.now(), item_hash(&key.storage_key(), hash));
        while let Some((until, oldest)) = self.order.front().copied()
            && (until <= now || self.order.len() >= STATES_MAX)
        {
            self.order.pop_front();
            if self.states.get(&oldest).is_some_and(|(last, _)| *last == until) {
                self.states.remove(&oldest);
            }
        }
        let until = now.plus(TIMEOUTS * shared.region_timeout_ms());
        self.states.insert(item_hash, (until, is_removed));
        self.order.push_back((until, item_hash));
    }

    /// Whether the state would bring nothing new. If something of it lived on, that takes an undamaged record.
    pub(crate) fn covers(&self, now: Time, item_hash: u64, has_record: impl Fn() -> bool) -> bool {
        let known = self.states.get(&item_hash).filter(|_| !planted(Bug::ReapedStateComesBack));
        known.is_some_and(|(until, is_removed)| now < *until && (*is_removed || has_record()))
    }
}
