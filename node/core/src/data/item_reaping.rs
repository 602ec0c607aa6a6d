//! Chooses the rules by which a state with the items of many writers is reaped.
//! Not here: plain values, which lose only their dead writers, and the rounds of reaping (`repair/reap`).

use super::causality::State;
use super::{map, redis};
use crate::base::data_kind::DataKind;
use crate::base::id::Incarnation;

/// The rules of one kind of data.
pub(crate) struct ItemReaping {
    /// From when on a state is worth a round, if it may have so much garbage.
    pub(crate) reapable_at: fn(&State, usize) -> Option<u64>,
    /// The time that must have passed for all members, at most the given one.
    pub(crate) expired_by: fn(&State, u64) -> u64,
    /// What a reader keeps of a granted state once that time has passed.
    pub(crate) reaped: fn(&State, u64, Incarnation) -> State,
}

impl ItemReaping {
    /// Returns `None` for plain values, and under a leader, which writes every kind as one value.
    pub(crate) fn of(kind: DataKind, is_leader_mode: bool) -> Option<ItemReaping> {
        match kind {
            _ if is_leader_mode => None,
            DataKind::Value => None,
            DataKind::Map => {
                Some(ItemReaping { reapable_at: map::reapable_at, expired_by: map::expired_by, reaped: map::reaped })
            }
            DataKind::Redis => Some(ItemReaping {
                reapable_at: redis::reap::reapable_at,
                expired_by: redis::reap::expired_by,
                reaped: redis::reap::reaped,
            }),
        }
    }
}
