//! A state as people see it who look into one replica: every write, and what reads make of them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::base::id::Key;
use crate::data::causality::{Dot, Payload, State, Timestamp};
use crate::data::map::{self, Entry};
use crate::data::redis;
use crate::data::winner::{term_of, winner};

/// One state of a key, at one time of the wall clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    /// The hash that replicas compare.
    pub hash: u64,
    /// The newest known write of each writer.
    pub vector: Vec<Stamp>,
    /// The writes that no later one has covered.
    pub writes: Vec<Write>,
    /// What a read shows, if this is a map or a Redis key.
    pub entries: Vec<Entry>,
    /// The type of a Redis key that exists.
    pub redis_type: Option<redis::Type>,
}

/// A dot with the term of its writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The write.
    pub dot: Dot,
    /// 0 in a cluster without a leader.
    pub term: u64,
}

/// A write that a state still holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// Which one it is.
    pub stamp: Stamp,
    /// What it wrote.
    pub payload: Payload,
    /// Whether its time is over.
    pub is_expired: bool,
    /// Whether it lives, but a later write wins over it.
    pub is_hidden: bool,
    /// Its amount as a text, if it counts the decimal places of a number in a Redis key.
    pub fraction: Option<String>,
}

impl Held {
    /// Describes the `state` of `key`. `is_leader_mode`: whether the cluster has a leader.
    pub(crate) fn of(key: &Key, state: &State, is_leader_mode: bool, wall_ms: u64) -> Held {
        let stamp = |dot: Dot| Stamp { dot, term: if is_leader_mode { term_of(dot.actor.epoch) } else { 0 } };
        let shown = if is_leader_mode {
            winner(state).map(|(dot, _)| dot).into_iter().collect()
        } else {
            newest(state, wall_ms)
        };
        let value = key.is_redis().then(|| redis::read(state, is_leader_mode, wall_ms).value).flatten();
        let view = (key.is_redis() && !is_leader_mode).then(|| redis::View::of(state, wall_ms));
        let of_redis = |view: &redis::View, (dot, payload): (Dot, &Payload)| {
            let (fraction, payload) = (redis::fraction_in(payload), redis::describe(view, payload));
            let (is_expired, is_hidden) = (payload.is_expired(wall_ms), payload.lives(wall_ms) && !view.shows(dot));
            Write { stamp: stamp(dot), payload, is_expired, is_hidden, fraction }
        };
        let write = |(dot, payload): (Dot, &Payload)| Write {
            stamp: stamp(dot),
            payload: payload.clone(),
            fraction: None,
            is_expired: payload.is_expired(wall_ms),
            is_hidden: payload.lives(wall_ms) && (is_leader_mode || payload.time().is_some()) && !shown.contains(&dot),
        };
        Held {
            hash: state.hash(),
            vector: state.context().0.into_iter().map(|(actor, counter)| stamp(Dot { actor, counter })).collect(),
            writes: state
                .dots()
                .map(|dot| view.as_ref().map_or_else(|| write(dot), |view| of_redis(view, dot)))
                .collect(),
            redis_type: value.as_ref().map(|value| value.kind),
            entries: match (key.is_map(), is_leader_mode) {
                (false, _) => value.map(|value| value.entries()).unwrap_or_default(),
                (true, false) => map::entries(state, wall_ms),
                (true, true) => map::led_entries(state, wall_ms),
            },
        }
    }
}

/// The living writes that have the latest time of their field, or of the key. The later dot wins a tie.
fn newest(state: &State, wall_ms: u64) -> BTreeSet<Dot> {
    let mut newest: BTreeMap<Option<&Bytes>, (Timestamp, Dot)> = BTreeMap::new();
    for (dot, payload) in state.dots().filter(|(_, payload)| payload.lives(wall_ms)) {
        let Some(time) = payload.time() else { continue };
        let best = newest.entry(payload.item().map(|item| &item.name)).or_insert((time, dot));
        *best = (time, dot).max(*best);
    }
    newest.into_values().map(|(_, dot)| dot).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{Strategy, any, prop, prop_assert_eq, proptest};

    use super::*;
    use crate::base::id::{Incarnation, RequestId};
    use crate::data::causality::{Actor, Epoch, Kind};
    use crate::data::winner;

    const NOW: u64 = 2;

    /// Values and tombstones of different writers. Some expire, and some have a time.
    fn state() -> impl Strategy<Value = State> {
        let write = (any::<bool>(), prop::option::of(1..4u64), prop::option::of(0..3u64));
        prop::collection::vec(write, 0..6).prop_map(|writes| {
            let mut state = State::default();
            for (n, (has_value, expires_ms, time)) in (1u8..).zip(writes) {
                let actor = Actor { incarnation: Incarnation(n.into()), epoch: Epoch { boot: 1, number: 1 } };
                let payload = Payload {
                    request: RequestId(n.into()),
                    value: has_value.then(|| Bytes::from(vec![n])),
                    expires_ms: expires_ms.filter(|_| has_value),
                    kind: time.map_or(Kind::Plain, Kind::Timed),
                };
                state.add(Dot { actor, counter: 1 }, payload);
            }
            state
        })
    }

    proptest! {
        #[test]
        fn the_values_that_are_neither_hidden_nor_expired_are_those_that_reads_show(state in state(), is_leader_mode: bool) {
            let writes = Held::of(&Key::new("b", "k"), &state, is_leader_mode, NOW).writes.into_iter();
            let shown = writes.filter(|write| write.payload.value.is_some() && !write.is_hidden && !write.is_expired);
            let read = if is_leader_mode { winner::live(&state, NOW) } else { state.live(NOW) };
            prop_assert_eq!(shown.map(|write| write.payload).collect::<Vec<_>>(), read);
        }
    }
}
