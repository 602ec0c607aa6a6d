//! Tests the messages between nodes. What core sent comes back equal through its bytes, and forged
//! messages are refused.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

mod admins;
mod clients;
mod pages;
mod ranges;

use bytes::Bytes;
use driftkv_core::effect::Filter;
use driftkv_core::effect::{Health, HealthReport};
use driftkv_core::id::{CommitNo, Incarnation, Key, PartitionId, RequestId};
use driftkv_core::map::NameRange;
use driftkv_core::message::{BatchAnswer, BatchQuestion, ForwardDigest};
use driftkv_core::message::{
    BootMark, Envelope, Fetch, FetchReply, Message, PauseReport, Purpose, Refusal, Replicate, Trace,
};
use driftkv_core::message::{Candidate, ListAsk, ListPart, ListedState, Mark, Move, Reap, Wanted, Witness};
use driftkv_core::time::Time;
use driftkv_proto::v1;
use proptest::prelude::{Just, Strategy, any, prop_oneof, proptest};
use prost::Message as _;
use v1::envelope::Message as Wire;

use super::{Malformed, from_wire, to_wire};

fn bytes() -> impl Strategy<Value = Bytes> {
    proptest::collection::vec(any::<u8>(), 0..40).prop_map(Bytes::from)
}

fn key() -> impl Strategy<Value = Key> {
    (bytes(), bytes()).prop_map(|(bucket, key)| Key::new(bucket, key))
}

fn partition() -> impl Strategy<Value = PartitionId> {
    any::<u32>().prop_map(PartitionId)
}

fn purpose() -> impl Strategy<Value = Purpose> {
    prop_oneof![
        Just(Purpose::Put),
        Just(Purpose::Merge(driftkv_core::id::RegionId(7))),
        Just(Purpose::Repair),
        Just(Purpose::Handoff),
        Just(Purpose::Reclaim),
        Just(Purpose::AntiEntropy)
    ]
}

fn refusal() -> impl Strategy<Value = Refusal> {
    prop_oneof![
        Just(Refusal::NotReady),
        Just(Refusal::NotOwner),
        Just(Refusal::HintsFull),
        Just(Refusal::Expired),
        Just(Refusal::Malformed),
        Just(Refusal::NewerRow),
        Just(Refusal::Large)
    ]
}

fn replicate() -> impl Strategy<Value = Message> {
    let hint_for = proptest::option::of((1..=u64::MAX).prop_map(Incarnation));
    (any::<u64>(), key(), bytes(), hint_for, any::<u32>(), purpose(), bytes()).prop_map(
        |(op, key, state, hint_for, remaining_ms, purpose, applied)| {
            Message::Replicate(Replicate { op, key, state, hint_for, remaining_ms, purpose, applied })
        },
    )
}

fn wanted() -> impl Strategy<Value = Wanted> {
    let range = (bytes(), bytes(), any::<bool>(), any::<u32>());
    prop_oneof![
        Just(Wanted::State),
        Just(Wanted::Nothing),
        Just(Wanted::News(Default::default())),
        Just(Wanted::Patch(Default::default())),
        range.prop_map(|(from, to, is_reverse, limit)| Wanted::Names(NameRange { from, to, is_reverse, limit })),
    ]
}

fn fetch() -> impl Strategy<Value = Message> {
    let request = proptest::option::of(any::<u128>().prop_map(RequestId));
    (any::<u64>(), key(), any::<u64>(), request, any::<u32>(), any::<[bool; 3]>(), wanted()).prop_map(
        |(op, key, known_hash, request, remaining_ms, [is_first_attempt, as_fallback, is_watched], wanted)| {
            Message::Fetch(Fetch {
                wanted,
                op,
                key,
                known_hash,
                request,
                is_first_attempt,
                remaining_ms,
                as_fallback,
                is_watched,
            })
        },
    )
}

fn fetch_reply() -> impl Strategy<Value = Message> {
    (any::<u64>(), proptest::option::of(bytes()), any::<bool>(), any::<bool>(), bytes()).prop_map(
        |(op, state, was_applied, as_fallback, applied)| {
            Message::FetchReply(FetchReply { op, state, was_applied, as_fallback, applied })
        },
    )
}

fn small() -> impl Strategy<Value = Message> {
    let op = any::<u64>;
    prop_oneof![
        proptest::collection::vec((any::<u32>(), op(), op()), 0..9).prop_map(|boots| {
            let mark = |(boot, nonce, end)| BootMark { boot, nonce, end: CommitNo(end) };
            Message::FenceAsk { boots: boots.into_iter().map(mark).collect() }
        }),
        (any::<(u32, Option<u64>)>(), any::<bool>(), any::<u32>(), op()).prop_map(
            |((asked_boot, asked_nonce), is_behind, seen_boot, seen)| {
                Message::FenceAnswer { asked_boot, asked_nonce, is_behind, seen_boot, seen_commit: CommitNo(seen) }
            }
        ),
        bytes().prop_map(Message::Swim),
        Just(Message::LayoutAsk),
        bytes().prop_map(Message::LayoutGive),
        with_digests(),
        (op(), bytes(), op()).prop_map(|(op, outcome, at)| Message::ForwardReply { op, outcome, at: Time(at) }),
        (op(), op()).prop_map(|(op, state_hash)| Message::ReplicateAck { op, state_hash }),
        (op(), prop_oneof![refusal(), Just(Refusal::IndexFull), Just(Refusal::Damaged)])
            .prop_map(|(op, reason)| Message::ReplicateRefused { op, reason }),
        (op(), prop_oneof![refusal(), Just(Refusal::Damaged)])
            .prop_map(|(op, reason)| Message::FetchRefused { op, reason }),
    ]
}

fn tree() -> impl Strategy<Value = Message> {
    use proptest::collection::vec;
    let (hash, round) = (any::<u64>, any::<u64>);
    prop_oneof![
        (partition(), round(), hash()).prop_map(|(partition, round, root)| Message::TreeRoot {
            partition,
            round,
            root
        }),
        (partition(), round()).prop_map(|(partition, round)| Message::TreeSame { partition, round }),
        (partition(), round(), vec(hash(), 0..9)).prop_map(|(partition, round, branches)| Message::TreeBranches {
            partition,
            round,
            branches
        }),
        (partition(), round(), vec((any::<u32>(), hash()), 0..9))
            .prop_map(|(partition, round, leaves)| Message::TreeLeaves { partition, round, leaves }),
        (partition(), round(), vec(any::<u32>(), 0..9), vec((bytes(), hash()), 0..9))
            .prop_map(|(partition, round, leaves, keys)| Message::TreeKeys { partition, round, leaves, keys }),
        (partition(), round(), vec(bytes(), 0..9)).prop_map(|(partition, round, keys)| Message::TreeWant {
            partition,
            round,
            keys
        }),
    ]
}

fn mark() -> impl Strategy<Value = Mark> {
    (0..3u64, 0..3u64).prop_map(|(version, op)| Mark { version, op })
}

fn reap() -> impl Strategy<Value = Message> {
    use proptest::collection::vec;
    let one = |(name, hash, expires_ms)| Candidate { key: Key::new("b", name), hash, expires_ms, retries: "r".into() };
    let keys = || vec((bytes(), any::<u64>(), any::<u64>()).prop_map(one), 0..4);
    prop_oneof![
        keys().prop_map(Reap::Offer),
        keys().prop_map(Reap::Drop),
        (mark(), keys()).prop_map(|(mark, keys)| Reap::Ask { mark, keys }),
        (mark(), vec(any::<bool>(), 0..4)).prop_map(|(mark, granted)| Reap::Free { mark, granted }),
        (mark(), 0..3u64).prop_map(|(mark, op)| Reap::OldMark { op, mark }),
        (any::<u64>(), key()).prop_map(|(op, key)| Reap::Pause { op, key }),
        prop_oneof![Just(PauseReport::Refused), Just(PauseReport::Draining), (0..2u64).prop_map(PauseReport::Idle)]
            .prop_map(|report| Reap::Paused { op: 7, report }),
        any::<u64>().prop_map(|op| Reap::Resume { op }),
    ]
    .prop_map(Message::Reap)
}

fn listing() -> impl Strategy<Value = Message> {
    use proptest::{collection, option};
    let ask = (any::<(u64, u32)>(), partition(), bytes(), option::of(bytes()), bytes(), any::<[bool; 6]>());
    let ask = ask.prop_map(
        |(
            (op, bytes_max),
            partition,
            from,
            bucket,
            prefix,
            [omits_values, omits_maps, omits_redis, only_redis, defers_large, takes_stubs],
        )| {
            let filter = Filter { bucket, prefix, omits_values, omits_maps, omits_redis, only_redis, defers_large };
            Move::ListAsk(Box::new(ListAsk { op, partition, from, bytes_max, filter, takes_stubs }))
        },
    );
    let state = (bytes(), any::<u64>(), bytes()).prop_map(|(key, hash, state)| ListedState { key, hash, state });
    let end = option::of(any::<[u8; 16]>().prop_map(|end| Bytes::copy_from_slice(&end)));
    let part = (collection::vec(state, 0..4), end).prop_map(|(states, end)| ListPart { states, end });
    let give = (any::<u64>(), option::of(part)).prop_map(|(op, part)| Move::ListGive { op, part });
    prop_oneof![ask, give].prop_map(Message::Move)
}

fn healing() -> impl Strategy<Value = Message> {
    let ask = (any::<[u64; 2]>(), partition(), bytes());
    let ask = ask.prop_map(|([op, item_hash], partition, from)| Move::HealAsk { op, partition, from, item_hash });
    let states = proptest::collection::vec((bytes(), bytes()), 0..2);
    let give = (any::<u64>(), states, [bytes(), bytes(), bytes()], any::<[bool; 2]>());
    let give = give.prop_map(|(op, states, [cursor, applied, newest], [has_superseded, is_damaged])| Move::HealGive {
        op,
        witness: Box::new(Witness { states, cursor, applied, newest, has_superseded, is_damaged }),
    });
    prop_oneof![ask, give].prop_map(Message::Move)
}

fn handover() -> impl Strategy<Value = Message> {
    use driftkv_core::message::Handover::{Ask, Done};
    any::<(u64, Option<bool>)>()
        .prop_map(|(op, stops)| Message::Handover(stops.map_or(Done { op }, |is_stopping| Ask { op, is_stopping })))
}

fn envelope() -> impl Strategy<Value = Envelope> {
    let message = prop_oneof![3 => small(), 1 => replicate(), 1 => fetch(), 1 => fetch_reply(), 2 => tree(), 2 => reap(), 2 => listing(), 1 => healing(), 1 => key().prop_map(Message::Notify), 1 => handover()];
    let trace = proptest::option::of((1..u128::MAX, 1..u64::MAX).prop_map(|(id, span)| Box::new(Trace { id, span })));
    let envelope = (any::<u64>(), any::<(u32, u64)>(), any::<u64>(), trace, 1..u64::MAX, mark(), message);
    let health = (any::<u64>(), proptest::sample::select(&Health::ALL[..]));
    (envelope, health).prop_map(
        |((layout_version, (boot, nonce), synced, trace, row, stamp, message), (changes, health))| Envelope {
            health: HealthReport { changes, health },
            stamp,
            layout_version,
            boot,
            nonce,
            synced: CommitNo(synced),
            trace,
            row,
            message,
        },
    )
}

proptest! {
    #[test]
    fn what_core_sent_comes_back_equal_through_its_bytes(envelope in envelope()) {
        let bytes = to_wire(envelope.clone()).encode_to_vec();
        let read = v1::Envelope::decode(bytes.as_slice()).unwrap();
        assert_eq!(from_wire(read), Ok(envelope));
    }

    #[test]
    fn damaged_bytes_are_read_or_refused_without_a_panic(
        envelope in envelope(),
        damage in proptest::collection::vec((any::<proptest::sample::Index>(), any::<u8>()), 1..6),
    ) {
        let mut bytes = to_wire(envelope).encode_to_vec();
        for (place, byte) in damage {
            if let Some(hit) = (!bytes.is_empty()).then(|| place.index(bytes.len())) {
                bytes[hit] = byte;
            }
        }
        let _ = v1::Envelope::decode(bytes.as_slice()).map(from_wire);
    }
}

fn refused(message: Wire) -> &'static str {
    let Malformed(why) = from_wire(v1::Envelope { message: Some(message), ..Default::default() }).unwrap_err();
    why
}

#[test]
fn without_its_new_field_the_question_of_a_listing_asks_for_the_records_from_its_key_on() {
    let (op, partition, bytes_max) = (1, PartitionId(2), 3);
    let ask = ListAsk { op, partition, from: "key".into(), bytes_max, filter: Filter::default(), takes_stubs: true };
    let mut sent = crate::moves::to_wire(Move::ListAsk(Box::new(ask)));
    if let Some(v1::r#move::Kind::CopyAsk(ask)) = &mut sent.kind {
        ask.listing = None;
    }
    assert_eq!(crate::moves::from_wire(sent), Ok(Move::CopyAsk { op, partition, cursor: "\0key".into(), bytes_max }));
}

#[test]
fn without_its_new_field_the_question_of_healing_asks_for_one_record() {
    let (op, partition) = (1, PartitionId(2));
    let mut sent = crate::moves::to_wire(Move::HealAsk { op, partition, from: "key".into(), item_hash: 0 });
    if let Some(v1::r#move::Kind::CopyAsk(ask)) = &mut sent.kind {
        ask.damaged_item = None;
    }
    let cursor = "\0key".into();
    assert_eq!(crate::moves::from_wire(sent), Ok(Move::CopyAsk { op, partition, cursor, bytes_max: 1 }));
}

#[test]
fn an_envelope_without_a_message_is_refused() {
    assert_eq!(from_wire(v1::Envelope::default()), Err(Malformed("envelope without a known message")));
}

#[test]
fn boot_counts_beyond_32_bits_are_refused_wherever_they_stand() {
    let ask = Some(Wire::FenceAsk(v1::FenceAsk::default()));
    assert!(from_wire(v1::Envelope { boot: 1 << 32, message: ask, ..Default::default() }).is_err());
    refused(Wire::FenceAnswer(v1::FenceAnswer { asked_boot: u64::MAX, ..Default::default() }));
    refused(Wire::FenceAsk(v1::FenceAsk { boots: vec![v1::BootMark { boot: 1 << 32, nonce: 1, end: 1 }] }));
    refused(Wire::FenceAnswer(v1::FenceAnswer { seen_boot: 1 << 32, ..Default::default() }));
}

#[test]
fn unknown_numbers_and_wrong_lengths_are_refused() {
    for reason in [0, 8, u32::MAX] {
        refused(Wire::ReplicateRefused(v1::ReplicateRefused { op: 1, reason, ..Default::default() }));
        refused(Wire::FetchRefused(v1::FetchRefused { op: 1, reason, is_damaged: false }));
    }
    refused(Wire::Replicate(v1::Replicate { purpose: 5, ..Default::default() }));
    for length in [1, 15, 17] {
        refused(Wire::Fetch(v1::Fetch { request_id: vec![7; length].into(), ..Default::default() }));
    }
    refused(Wire::TreeLeaves(v1::TreeLeaves { index: vec![1, 2], leaf: vec![3], ..Default::default() }));
}

fn with_digests() -> impl Strategy<Value = Message> {
    let question = (bytes(), any::<(Option<u128>, bool)>()).prop_map(|(place, (id, wants_state))| BatchQuestion {
        place,
        request: id.map(RequestId),
        wants_state,
    });
    let answer = prop_oneof![
        (0..3u64).prop_map(BatchAnswer::Digest),
        bytes().prop_map(BatchAnswer::State),
        Just(BatchAnswer::Large),
        Just(BatchAnswer::Declined),
    ];
    let digest = proptest::option::of(
        (0..3u64, any::<u64>()).prop_map(|(digest, at)| ForwardDigest { digest, after: Time(at) }),
    );
    let forward =
        |(put, (op, remaining_ms, receiver), digest)| Message::Forward { op, put, remaining_ms, receiver, digest };
    prop_oneof![
        proptest::collection::vec(question, 0..4).prop_map(|questions| Message::FetchBatch { op: 7, questions }),
        proptest::collection::vec(answer, 0..4).prop_map(|answers| Message::FetchBatchReply { op: 7, answers }),
        (bytes(), any::<(u64, u32, u64)>(), digest).prop_map(forward),
    ]
}
