//! Merges the parts that replicas give for one step of a listing.
//!
//! A *stub* has only the hash of a state that certainly shows something. It decides its key if no replica has
//! another state. Otherwise that state may cover the stub's values, and the records must be read.
//! A key for which any replica gives only a probe is *deferred* to the caller.
//!
//! Invariant: the result ends where the shortest part ends. So each key in it was read from all replicas.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::base::codec::Malformed;
use crate::base::id::{Key, position_between};
use crate::data::causality::{Patch, State};
use crate::data::redis::without_evicted;
use crate::shared::effect::{Filter, Listed, Shown};
use crate::shared::message::{ListPart, ListedState};
use crate::shared::rows::Rows;

/// What the replicas have shown so far, by storage key.
#[derive(Debug, Default)]
pub(super) struct Fold {
    keys: BTreeMap<Bytes, Seen>,
    /// Where the shortest part ends, if that is before the end of the partition.
    end: Option<Bytes>,
}

#[derive(Debug, Default)]
struct Seen {
    /// The merge of all but the stubs.
    state: State,
    first_hash: u64,
    differs: bool,
    has_stub: bool,
    is_deferred: bool,
}

impl Fold {
    /// Errors: a state is malformed. Nothing of the part was taken.
    pub(super) fn add(&mut self, ListPart { states, end }: ListPart) -> Result<(), Malformed> {
        let decode = |ListedState { key, hash, state }| {
            Ok((key, hash, (!Patch::is_one(&state)).then(|| State::decode(state)).transpose()?))
        };
        for (key, hash, state) in states.into_iter().map(decode).collect::<Result<Vec<_>, Malformed>>()? {
            let seen = self.keys.entry(key).or_insert(Seen { first_hash: hash, ..Seen::default() });
            seen.differs |= hash != seen.first_hash;
            seen.is_deferred |= state.is_none();
            let Some(state) = state else { continue };
            seen.has_stub |= state.is_empty();
            seen.state.merge(&state);
        }
        self.end = self.end.take().into_iter().chain(end).min();
        Ok(())
    }

    /// The keys that reads would show, up to the first one that stubs leave open. `None` if that is the very first.
    /// The result has no `next` at the end of the partition.
    pub(super) fn listed(
        &self,
        filter: &Filter,
        rows: &Rows,
        is_leader_mode: bool,
        wall_ms: impl Fn(&Key) -> u64,
    ) -> Option<Listed> {
        let (mut keys, mut deferred, mut last) = (Vec::new(), Vec::new(), None::<&Bytes>);
        for (place, seen) in self.keys.iter().take_while(|(key, _)| self.end.as_ref().is_none_or(|end| *key < end)) {
            if seen.has_stub && seen.differs {
                return Some(Listed { keys, deferred, next: Some(position_between(last?, place)) });
            }
            last = Some(place);
            let Some(key) = Key::from_storage_key(place).filter(|key| filter.takes(key)) else { continue };
            if seen.is_deferred {
                deferred.push(key.clone());
                keys.push((key, None));
                continue;
            }
            let shown =
                Shown::of(&key, &without_evicted(&seen.state, rows.horizon_of(&key)), is_leader_mode, wall_ms(&key));
            if seen.has_stub || !shown.is_empty() {
                keys.push((key, (!filter.omits_values).then_some(shown)));
            }
        }
        Some(Listed { keys, deferred, next: self.end.clone() })
    }
}
