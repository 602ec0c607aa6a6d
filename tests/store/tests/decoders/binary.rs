//! Core's own encodings: states, records, contexts, updates, layouts, forwarded puts and their outcomes.

use std::sync::Arc;

use bytes::Bytes;
use driftkv_core::causality::{Actor, Context, Dot, Epoch, Item, Kind, Part, Payload, State, Sum};
use driftkv_core::id::{ClusterId, Incarnation, Key, RequestId};
use driftkv_core::layout::Layout;
use driftkv_core::map::{Update, entries, led_entries};
use driftkv_core::message::Message;
use driftkv_core::record::Record;
use driftkv_core::time::Time;
use driftkv_core::{decode_forwarded_outcome, decode_forwarded_put};
use proptest::prelude::any;
use proptest::proptest;
use proptest::sample::Index;
use twox_hash::XxHash3_64;

use crate::memory::bounded;
use crate::mutate::{apply, edits};
use crate::talk;

fn state(actors: u64) -> State {
    let mut state = State::default();
    for n in 0..actors {
        let actor = Actor { incarnation: Incarnation(n + 1), epoch: Epoch { boot: 3, number: n } };
        for counter in 2..5 {
            let value = (counter != 3).then(|| Bytes::from(vec![n as u8; 40]));
            state.add(
                Dot { actor, counter },
                Payload { request: RequestId(u128::from(n)), value, expires_ms: None, kind: Kind::Plain },
            );
        }
    }
    let covered = Context(state.context().0.into_iter().take(1).map(|(actor, top)| (actor, top - 1)).collect());
    state.cover(&covered);
    state
}

/// A state with each kind of payload and gaps between its dots. `inner` is what a leader's map holds.
fn map(inner: Bytes) -> State {
    let actor = Actor { incarnation: Incarnation(1), epoch: Epoch { boot: 3, number: 1 } };
    let sum = |upto, total| Sum { start: Dot { actor, counter: 1 }, upto, total };
    let item = |part| Kind::Item(Arc::new(Item { name: "name".into(), update_hash: 7, part }));
    let kinds = [
        (Kind::Timed(5), Some("value".into())),
        (item(Part::Field { time: u64::MAX }), Some("field".into())),
        (item(Part::ActorCount(sum(4, i64::MAX))), Some(Bytes::new())),
        (item(Part::Baseline(sum(2, i64::MIN))), Some(Bytes::new())),
        (item(Part::Provisional { amount: 3, at: Time(9) }), Some(Bytes::new())),
        (item(Part::Receipt), None),
        (item(Part::Whole), Some(inner)),
    ];
    let mut state = State::default();
    for ((kind, value), counter) in kinds.into_iter().zip((1..).step_by(2)) {
        let expires_ms = value.as_ref().map(|_| 1_000);
        state.add(Dot { actor, counter }, Payload { request: RequestId(counter.into()), value, expires_ms, kind });
    }
    state
}

fn key() -> Key {
    Key::new("bucket", "key")
}

/// The bytes of a context with a checksum that matches them again.
fn bound(mut token: Vec<u8>) -> Bytes {
    token.truncate(token.len().saturating_sub(8));
    let bound = [token.as_slice(), &9u128.to_be_bytes(), &key().storage_key()].concat();
    token.extend_from_slice(&XxHash3_64::oneshot(&bound).to_be_bytes());
    Bytes::from(token)
}

proptest! {
    #[test]
    fn states_and_records(which in any::<Index>(), edits in edits()) {
        let states: Vec<Bytes> = [0, 1, 3, 20].map(|actors| state(actors).encode()).to_vec();
        let bytes = apply(&states, which, &edits);
        if let Ok(read) = bounded(|| State::decode(bytes)) {
            let again = State::decode(read.encode());
            assert_eq!(again, Ok(read), "an accepted state must survive being written and read again");
        }
        let record = Record { own_epoch: Some(Epoch { boot: 3, number: 1 }), state: state(3) };
        let whole = record.encode(b"place").record;
        let bytes = apply(std::slice::from_ref(&whole), which, &edits);
        let read = bounded(|| Record::decode(b"place", bytes.clone()));
        assert!(bytes == whole || read.is_err(), "a changed record was accepted");
        let _ = Record::hash_of(&bytes);
    }

    #[test]
    fn maps_and_their_updates(which in any::<Index>(), edits in edits()) {
        let flat = map(State::default().encode());
        let states = [flat.encode(), map(flat.encode()).encode()];
        assert_eq!(State::decode(flat.encode()).as_ref(), Ok(&flat));
        if let Ok(mut read) = bounded(|| State::decode(apply(&states, which, &edits))) {
            assert_eq!(State::decode(read.encode()).as_ref(), Ok(&read));
            bounded(|| (entries(&read, 10), led_entries(&read, 10)));
            read.merge(&flat);
            assert_eq!(State::decode(read.encode()), Ok(read));
        }
        let bytes = apply(&[1, 12].map(|number| talk::update(number).encode()), which, &edits);
        if let Ok(update) = bounded(|| Update::decode(bytes.clone())) {
            assert_eq!(update.encode(), bytes, "retries are compared by these bytes, so an update has one encoding");
        }
    }

    #[test]
    fn contexts(which in any::<Index>(), edits in edits()) {
        let tokens: Vec<Bytes> = [1, 3, 20].map(|actors| state(actors).context().to_token(ClusterId(9), &key())).to_vec();
        let bytes = apply(&tokens, which, &edits);
        let damaged = bounded(|| Context::from_token(&bytes, ClusterId(9), &key()));
        assert!(bytes.is_empty() || tokens.contains(&bytes) || damaged.is_err(), "a changed context was accepted");
        let forged = bound(bytes.to_vec());
        if let Ok(read) = bounded(|| Context::from_token(&forged, ClusterId(9), &key())) {
            let again = Context::from_token(&read.to_token(ClusterId(9), &key()), ClusterId(9), &key());
            assert_eq!(again, Ok(read));
        }
    }

    #[test]
    fn layouts_and_forwarded_puts(which in any::<Index>(), edits in edits()) {
        let said = talk::said();
        let of = |pick: fn(&Message) -> Option<Bytes>| said.iter().filter_map(pick).collect::<Vec<_>>();
        let layouts = of(|message| match message {
            Message::LayoutGive(layout) => Some(layout.clone()),
            _ => None,
        });
        if let Ok(layout) = bounded(|| Layout::decode(apply(&layouts, which, &edits))) {
            assert_eq!(Layout::decode(layout.encode()), Ok(layout));
        }
        let puts = of(|message| match message {
            Message::Forward { put, .. } => Some(put.clone()),
            _ => None,
        });
        let _ = bounded(|| decode_forwarded_put(apply(&puts, which, &edits)));
        let outcomes = of(|message| match message {
            Message::ForwardReply { outcome, .. } => Some(outcome.clone()),
            _ => None,
        });
        let _ = bounded(|| decode_forwarded_outcome(apply(&outcomes, which, &edits)));
    }
}

/// We write nothing behind a whole encoding. What follows one is another version's field, or the
/// bytes of another message.
#[test]
fn nothing_may_follow_an_encoding() {
    let longer = |bytes: Bytes| Bytes::from([&bytes[..], &[0]].concat());
    assert!(State::decode(state(3).encode()).is_ok());
    assert!(State::decode(longer(state(3).encode())).is_err());
    assert!(State::decode(longer(map(Bytes::new()).encode())).is_err());
    assert!(Update::decode(longer(talk::update(1).encode())).is_err());
    let token = state(3).context().to_token(ClusterId(9), &key());
    let forged = |token: &Bytes| bound([&token[..token.len() - 8], &[0; 9]].concat());
    assert!(Context::from_token(&token, ClusterId(9), &key()).is_ok());
    assert!(Context::from_token(&forged(&token), ClusterId(9), &key()).is_err());
}
