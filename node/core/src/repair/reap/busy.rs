//! Finds the maps that need a round, but are never idle for long enough. Their partition's first reader tracks them.
//! All times here are ages of the backlog, which do not jump with the clock.
//!
//! Invariants: memory is limited. A map is not due before it has been tracked for `reap_after_ms`.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::Key;
use crate::base::time::Time;
use crate::data::causality::Context;

/// A map is no longer tracked when it is found compact, so that further maps get their turn.
const TRACKED_MAX: usize = 16_384;
/// How often the wait after a failure doubles.
const DOUBLINGS_MAX: u32 = 10;

/// The maps that are tracked.
#[derive(Debug, Default)]
pub(super) struct BusyMaps {
    tracked: BTreeMap<Key, Tracked>,
    due: BTreeSet<(Time, Key)>,
}

#[derive(Debug)]
struct Tracked {
    /// What the map knew when its tracking began.
    old: Context,
    /// `None` if it has not been written since it was found idle.
    written_at: Option<Time>,
    failures: u32,
}

/// A map whose turn has come.
pub(super) struct Due {
    /// What it knew when its tracking began.
    pub(super) old: Context,
    pub(super) writes: Writes,
}

/// Whether a map was written in the last `reap_after_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writes {
    Recent,
    /// It is found idle for the first time. The round for idle keys is tried first, because it needs no pause.
    JustEnded,
    /// It was idle at its last turn too. Reads may have defeated that round.
    Ended,
}

/// How an attempt to compact a map has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    Succeeded,
    /// It did not take place, or a member was in the way. That says nothing about the next attempt.
    Postponed,
    Failed,
}

impl BusyMaps {
    /// Notes that a map has changed. Returns whether it is tracked.
    pub(super) fn touch(&mut self, key: &Key, age: Time) -> bool {
        self.tracked.get_mut(key).map(|map| map.written_at = Some(age)).is_some()
    }

    /// Begins to track a map that knows `old`. That lasts a little longer than the wait of an idle map, which needs no pause.
    pub(super) fn track(&mut self, key: &Key, old: Context, age: Time, reap_after_ms: u64) {
        if self.tracked.len() < TRACKED_MAX {
            self.due.insert((age.plus(reap_after_ms).plus(reap_after_ms / 8), key.clone()));
            self.tracked.insert(key.clone(), Tracked { old, written_at: Some(age), failures: 0 });
        }
    }

    pub(super) fn due(&self, age: Time) -> impl Iterator<Item = &Key> {
        self.due.iter().take_while(move |(at, _)| *at <= age).map(|(_, key)| key)
    }

    /// Takes out the first of those.
    pub(super) fn take_due(&mut self, age: Time, reap_after_ms: u64) -> Option<Due> {
        let map = self.tracked.get_mut(&self.due.pop_first()?.1)?;
        let writes = match map.written_at {
            Some(at) if at.until(age) < reap_after_ms => Writes::Recent,
            Some(_) => Writes::JustEnded,
            None => Writes::Ended,
        };
        map.written_at.take_if(|_| writes == Writes::JustEnded);
        Some(Due { old: map.old.clone(), writes })
    }

    /// Stops tracking a map that was taken out.
    pub(super) fn forget(&mut self, key: &Key) {
        self.tracked.remove(key);
    }

    /// Lets such a map be due again. A round that fails ends per-actor counts and so makes the map larger. Where rounds
    /// always fail, they must therefore become rare.
    pub(super) fn put_back(&mut self, key: Key, age: Time, again_ms: u64, attempt: Attempt) {
        if let Some(map) = self.tracked.get_mut(&key) {
            let (wait_ms, failures) = match attempt {
                Attempt::Succeeded => (again_ms, 0),
                Attempt::Postponed => (again_ms, map.failures),
                Attempt::Failed => (again_ms << map.failures, DOUBLINGS_MAX.min(map.failures + 1)),
            };
            map.failures = failures;
            self.due.insert((age.plus(wait_ms), key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_success_ends_the_doubling_of_waits() {
        let (mut maps, key) = (BusyMaps::default(), Key::map("b", "k"));
        maps.track(&key, Context::default(), Time(0), 0);
        let (failed, postponed, succeeded) = (Attempt::Failed, Attempt::Postponed, Attempt::Succeeded);
        let waits = [failed, failed, postponed, failed, succeeded, failed].map(|attempt| {
            maps.take_due(Time(0), 0);
            maps.put_back(key.clone(), Time(0), 10, attempt);
            maps.due.first().map(|(at, _)| at.0)
        });
        assert_eq!(waits, [10, 20, 10, 40, 10, 10].map(Some));
    }
}
