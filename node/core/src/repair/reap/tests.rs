//! Tests that the marks of the index (`record::describe`) agree with the backlog, and with what reads show.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::{ProptestConfig, Strategy, any, prop, prop_assert, prop_assert_eq, prop_oneof, proptest};

use super::Backlog;
use crate::base::config::{ClusterConfig, Mode};
use crate::base::id::{Incarnation, Key, RequestId};
use crate::base::settings::Settings;
use crate::base::time::Time;
use crate::data::causality::{Actor, Context, Dot, Epoch, GARBAGE_MARKED, Item, Kind, Part, Payload, State, Sum};
use crate::data::index::position_of;
use crate::data::record::{Record, describe};
use crate::shared::effect::Shown;

fn actor(number: u64) -> Actor {
    Actor { incarnation: Incarnation(number), epoch: Epoch { boot: 1, number: 1 } }
}

fn item(name: u8, part: Part) -> Kind {
    Kind::Item(Arc::new(Item { name: vec![name].into(), update_hash: 0, part }))
}

/// The state in which each writer has these payloads, and further writers have only covered ones.
fn state(payloads: impl IntoIterator<Item = (u64, Payload)>, dead: u64) -> State {
    let mut state = State::default();
    state.cover(&Context((100..100 + dead).map(|number| (actor(number), 1)).collect()));
    for (writer, payload) in payloads {
        state.add(Dot { actor: actor(writer), counter: state.top(actor(writer)) + 1 }, payload);
    }
    state
}

fn payload(kind: Kind, has_value: bool, expires_ms: Option<u64>) -> Payload {
    let value = has_value.then(|| Bytes::from_static(b"value"));
    Payload { request: RequestId(1), value, expires_ms: expires_ms.filter(|_| has_value), kind }
}

fn values() -> impl Strategy<Value = State> {
    let one = (0..3u64, any::<bool>(), prop::bool::weighted(0.9), prop::option::weighted(0.1, 1..9u64));
    let one = one.prop_map(|(writer, is_timed, has_value, expires_ms)| {
        (writer, payload(if is_timed { Kind::Timed(writer) } else { Kind::Plain }, has_value, expires_ms))
    });
    (prop::collection::vec(one, 1..4), 0..40u64).prop_map(|(payloads, dead)| state(payloads, dead))
}

fn maps() -> impl Strategy<Value = State> {
    let kind = prop_oneof![20 => 0..2u8, 4 => 2..3u8, 1 => 3..5u8];
    let one = (0..3u64, 0..6u8, kind, prop::option::weighted(0.02, 1..9u64));
    let one = one.prop_map(|(writer, name, kind, expires_ms)| {
        let sum = Sum { start: Dot { actor: actor(writer), counter: name.into() }, upto: 1, total: 1 };
        let (part, has_value) = match kind {
            0 => (Part::Field { time: writer }, true),
            1 => (Part::ActorCount(sum), true),
            2 => (Part::Receipt, false),
            3 => (Part::Baseline(sum), false),
            _ => (Part::Provisional { amount: 1, at: Time(1) }, true),
        };
        (writer, payload(item(name, part), has_value, expires_ms))
    });
    (prop::collection::vec(one, 1..16), 0..14u64).prop_map(|(payloads, dead)| state(payloads, dead))
}

/// Returns whether the index marks the state, and whether the backlog keeps it.
fn judge(key: &Key, state: &State, mode: Mode) -> (bool, bool) {
    let (place, settings) =
        (key.storage_key(), Settings::new(Incarnation(1), ClusterConfig { mode, ..Default::default() }));
    let encoded = Record { own_epoch: None, state: state.clone() }.encode(&place);
    let mut backlog = Backlog::new(&settings, Time(0));
    backlog.note(&place, state, encoded.hash);
    let description = describe(&place, &encoded.record);
    assert_eq!(description.has_value, state.dots().any(|(_, payload)| payload.value.is_some()));
    let is_shown = |state: &State, wall_ms| !Shown::of(key, state, mode != Mode::Leaderless, wall_ms).is_empty();
    assert!(description.may_need_reaping || is_shown(state, u64::MAX - 1));
    assert_eq!(is_shown(state, 5), is_shown(&state.clone().without_values(), 5));
    (description.may_need_reaping, backlog.has(position_of(&place)))
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(1_000) })]

    #[test]
    fn a_value_that_the_backlog_keeps_is_marked_in_both_modes(state in values()) {
        for mode in [Mode::Leaderless, Mode::Leader] {
            let (is_marked, is_kept) = judge(&Key::new("b", "k"), &state, mode);
            prop_assert!(is_marked || !is_kept);
        }
    }

    #[test]
    fn a_map_of_fields_and_actor_counts_is_marked_exactly_if_the_backlog_keeps_it(state in maps()) {
        let (is_marked, is_kept) = judge(&Key::map("b", "k"), &state, Mode::Leaderless);
        let is_rare = |part| matches!(part, Part::Baseline(_) | Part::Provisional { .. });
        let has_rare = state.dots().any(|(_, payload)| is_rare(payload.item().unwrap().part));
        prop_assert_eq!(is_marked, is_kept || has_rare);
    }
}

#[test]
fn a_lasting_value_or_map_of_a_leader_is_marked_only_with_many_dead_writers() {
    assert_eq!(Settings::new(Incarnation(1), ClusterConfig::default()).dead_writers_max, GARBAGE_MARKED);
    let inner = state([(0, payload(item(1, Part::Field { time: 1 }), true, None))], 0).encode();
    let whole = Payload { value: Some(inner), ..payload(item(0, Part::Whole), true, None) };
    for (key, payload) in [(Key::new("b", "k"), payload(Kind::Plain, true, None)), (Key::map("b", "k"), whole)] {
        let judged = [0, 31, 32].map(|dead| judge(&key, &state([(0, payload.clone())], dead), Mode::Leader));
        assert_eq!(judged, [(false, false), (false, false), (true, true)]);
    }
}
