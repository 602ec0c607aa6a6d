//! Converts the question what a node holds of one key, and its answer.
//! Invariant: an answer fits into a message of gRPC, however large the key's state is.

use bytes::Bytes;
use driftkv_core::causality::Part;
use driftkv_core::config::KEY_BYTES_CEILING;
use driftkv_core::effect::Inspected;
use driftkv_core::held::{Held, Stamp, Write};
use driftkv_core::id::Key;
use driftkv_core::map::{Content, Entry};
use driftkv_proto::v1;

use crate::{answer, client};

/// How many elements of each list of a state are shown.
const ELEMENTS_MAX: usize = 200;
/// How much of a value or name is shown.
const BYTES_MAX: usize = 1_024;
/// With the record, so many hints have less than the 4 MiB that clients accept.
const HINTS_MAX: usize = 3;

/// The key that is asked for.
///
/// Errors: a sentence for the caller, if it is too long.
pub fn key(request: v1::InspectRequest) -> Result<Key, String> {
    let length = request.key.len().max(request.bucket.len());
    if length > KEY_BYTES_CEILING as usize {
        return Err(format!("key: the bucket or the key has {length} bytes; allowed are {KEY_BYTES_CEILING}"));
    }
    let bucket = client::bucket(request.bucket);
    match (request.is_map, request.is_redis) {
        (true, true) => Err("is_redis: it must be false together with is_map".to_owned()),
        (true, false) => Ok(Key::map(bucket, request.key)),
        (false, true) => Ok(Key::redis(&bucket, request.key)),
        (false, false) => Ok(Key::new(bucket, request.key)),
    }
}

/// The answer. Large hints after the first few come without their lists.
pub fn reply(Inspected { is_owner, record, hints }: Inspected) -> v1::InspectReply {
    let hints = hints.into_iter().enumerate().map(|(index, (target, held))| {
        let is_small = held.writes.len() + held.entries.len() <= 4;
        let elements_max = if index < HINTS_MAX || is_small { ELEMENTS_MAX } else { 0 };
        v1::HeldHint { target: target.0, state: Some(state(held, elements_max)) }
    });
    v1::InspectReply { is_owner, record: record.map(|held| state(held, ELEMENTS_MAX)), hints: hints.collect() }
}

fn state(Held { hash, vector, writes, entries, redis_type }: Held, elements_max: usize) -> v1::HeldState {
    let is_long = |entry: &Entry| {
        entry.name.len() > BYTES_MAX || matches!(&entry.content, Content::Value(value) if value.len() > BYTES_MAX)
    };
    v1::HeldState {
        hash,
        redis_type: answer::redis_type(redis_type),
        is_cut: vector.len().max(writes.len()).max(entries.len()) > elements_max || entries.iter().any(is_long),
        vector: vector.into_iter().take(elements_max).map(dot).collect(),
        writes: writes.into_iter().take(elements_max).map(write).collect(),
        entries: entries.into_iter().take(elements_max).map(entry).collect(),
    }
}

fn dot(Stamp { dot, term }: Stamp) -> v1::Dot {
    let (incarnation, epoch) = (dot.actor.incarnation.0, dot.actor.epoch);
    v1::Dot { incarnation, epoch_boot: epoch.boot, epoch_number: epoch.number, counter: dot.counter, term }
}

fn write(Write { stamp, payload, is_expired, is_hidden, fraction }: Write) -> v1::HeldWrite {
    let (kind, amount) = match payload.item().map(|item| item.part) {
        Some(Part::Expiry(_)) => ("expiry", 0),
        Some(Part::Baseline(_)) if fraction.is_some() => ("removed", 0),
        _ if fraction.is_some() => ("fraction", 0),
        Some(Part::Baseline(sum)) => ("baseline", sum.total),
        Some(Part::Receipt) => ("receipt", 0),
        _ if payload.value.is_none() => ("tombstone", 0),
        None => ("value", 0),
        Some(Part::Field { .. }) => ("field", 0),
        Some(Part::ActorCount(sum)) => ("tally", sum.total),
        Some(Part::Provisional { amount, .. }) => ("doubt", amount),
        Some(Part::Whole) => ("map", 0),
    };
    let name = payload.item().map(|item| beginning(&item.name)).unwrap_or_default();
    let value = fraction.map(Bytes::from).or(payload.value).filter(|_| kind != "map").unwrap_or_default();
    v1::HeldWrite {
        dot: Some(dot(stamp)),
        kind: kind.to_owned(),
        name,
        value: beginning(&value),
        value_bytes: value.len() as u64,
        amount,
        expires_at_ms: payload.expires_ms.unwrap_or(0),
        is_expired,
        is_hidden,
    }
}

fn entry(Entry { name, content, expires_ms }: Entry) -> v1::Entry {
    let content = match content {
        Content::Value(value) => Content::Value(beginning(&value)),
        count @ Content::Count(_) => count,
    };
    answer::entry(Entry { name: beginning(&name), content, expires_ms })
}

fn beginning(bytes: &Bytes) -> Bytes {
    bytes.slice(..bytes.len().min(BYTES_MAX))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing)]
mod tests {
    use std::sync::Arc;

    use driftkv_core::causality::{Actor, Dot, Epoch, Item, Kind, Payload, Sum};
    use driftkv_core::id::{Incarnation, RequestId};
    use prost::Message;

    use super::*;

    const ACTOR: Actor = Actor { incarnation: Incarnation(1), epoch: Epoch { boot: u32::MAX, number: u64::MAX } };
    const STAMP: Stamp = Stamp { dot: Dot { actor: ACTOR, counter: u64::MAX }, term: u64::MAX };

    #[test]
    fn baselines_and_receipts_have_no_value_but_are_no_tombstones() {
        let shown = |part: Option<Part>| {
            let kind = part.map(|part| Kind::Item(Arc::new(Item { name: Bytes::new(), update_hash: 0, part })));
            let payload =
                Payload { request: RequestId(1), value: None, expires_ms: None, kind: kind.unwrap_or_default() };
            let held = write(Write { stamp: STAMP, payload, is_expired: false, is_hidden: false, fraction: None });
            format!("{} {}", held.kind, held.amount)
        };
        let baseline = Part::Baseline(Sum { start: STAMP.dot, upto: 1, total: 7 });
        assert_eq!([Some(baseline), Some(Part::Receipt), None].map(shown), ["baseline 7", "receipt 0", "tombstone 0"]);
    }

    #[test]
    fn the_largest_states_fit_into_a_message_and_say_that_they_are_cut() {
        let long = Bytes::from(vec![7; 5_000]);
        let kind = Kind::Item(Arc::new(Item { name: long.clone(), update_hash: 0, part: Part::Field { time: 1 } }));
        let payload = Payload { request: RequestId(1), value: Some(long.clone()), expires_ms: Some(u64::MAX), kind };
        let held = Held {
            hash: 1,
            redis_type: None,
            vector: vec![STAMP; 300],
            writes: vec![Write { stamp: STAMP, payload, is_expired: true, is_hidden: true, fraction: None }; 300],
            entries: vec![Entry { name: long.clone(), content: Content::Value(long), expires_ms: None }; 300],
        };
        let hints = vec![(Incarnation(2), held.clone()); 20];
        let reply = reply(Inspected { is_owner: true, record: Some(held), hints });
        assert!(reply.encoded_len() < 4 << 20, "{}", reply.encoded_len());
        let record = reply.record.unwrap();
        assert!(record.is_cut && reply.hints.iter().all(|hint| hint.state.as_ref().unwrap().is_cut));
        assert_eq!((reply.hints.len(), record.writes[0].value.len(), record.writes[0].value_bytes), (20, 1_024, 5_000));
    }
}
