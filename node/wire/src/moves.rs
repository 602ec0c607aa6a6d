//! Converts the messages that nodes exchange while members and owners change, and those of listings and healing.

use bytes::Bytes;
use driftkv_core::effect::Filter;
use driftkv_core::id::{CommitNo, Incarnation, PartitionId};
use driftkv_core::layout::Progress;
use driftkv_core::message::{ListAsk, ListPart, ListedState, Move, Seen, Witness};
use driftkv_core::store::Pair;
use driftkv_proto::v1;
use v1::r#move::Kind;

use super::Malformed;

/// The first byte of a cursor that stands at a storage key.
const RECORDS: u8 = 0;

pub(super) fn to_wire(message: Move) -> v1::Move {
    let pairs = |pairs: Vec<Pair>| pairs.into_iter().map(|(key, value)| v1::CopyPair { key, value }).collect();
    let one = |(node, Seen { boot, nonce, commit }): (Incarnation, Seen)| v1::MemberSeen {
        incarnation: node.0,
        boot,
        nonce,
        commit: commit.0,
    };
    let kind = match message {
        Move::CopyAsk { op, partition, cursor, bytes_max } => {
            Kind::CopyAsk(v1::CopyAsk { op, partition: partition.0, cursor, bytes_max, ..Default::default() })
        }
        Move::CopyGive { op, states, dedup_records, cursor } => Kind::CopyGive(v1::CopyGive {
            op,
            states: pairs(states),
            notes: pairs(dedup_records),
            cursor,
            ..Default::default()
        }),
        // Release 0.3.0 gives one record if it is asked for one byte.
        Move::HealAsk { op, partition, from, item_hash } => {
            let (partition, cursor, damaged_item) = (partition.0, cursor_at(&from), Some(item_hash));
            Kind::CopyAsk(v1::CopyAsk { op, partition, cursor, bytes_max: 1, listing: None, damaged_item })
        }
        Move::HealGive { op, witness } => {
            let Witness { states, cursor, applied, newest, has_superseded, is_damaged } = *witness;
            let witness = Some(v1::Witness { applied, newest, has_superseded, is_damaged });
            Kind::CopyGive(v1::CopyGive { op, states: pairs(states), cursor, witness, ..Default::default() })
        }
        Move::ListAsk(ask) => Kind::CopyAsk(ask_to_wire(*ask)),
        Move::ListGive { op, part } => {
            Kind::CopyGive(v1::CopyGive { op, listing: Some(part_to_wire(part)), ..v1::CopyGive::default() })
        }
        Move::Tell { version, progress: Progress { copied, is_empty } } => {
            Kind::Tell(v1::MoveTell { version, copied: copied.iter().map(|partition| partition.0).collect(), is_empty })
        }
        Move::MemoryAsk => Kind::MemoryAsk(v1::MemoryAsk {}),
        Move::MemoryGive { seen, is_whole } => {
            Kind::MemoryGive(v1::MemoryGive { seen: seen.into_iter().map(one).collect(), is_whole })
        }
    };
    v1::Move { kind: Some(kind) }
}

pub(super) fn from_wire(message: v1::Move) -> Result<Move, Malformed> {
    let pairs = |pairs: Vec<v1::CopyPair>| pairs.into_iter().map(|pair| (pair.key, pair.value)).collect();
    let one = |m: v1::MemberSeen| {
        (Incarnation(m.incarnation), Seen { boot: m.boot, nonce: m.nonce, commit: CommitNo(m.commit) })
    };
    Ok(match message.kind.ok_or(Malformed("move: unknown kind"))? {
        Kind::CopyAsk(v1::CopyAsk { op, partition, cursor, bytes_max, listing: Some(listing), .. }) => {
            let v1::ListFilter {
                bucket,
                prefix,
                omits_values,
                omits_maps,
                omits_redis,
                only_redis,
                defers_large,
                takes_stubs,
            } = listing;
            let (partition, filter) = (
                PartitionId(partition),
                Filter { bucket, prefix, omits_values, omits_maps, omits_redis, only_redis, defers_large },
            );
            Move::ListAsk(Box::new(ListAsk { op, partition, from: key_in(&cursor)?, bytes_max, filter, takes_stubs }))
        }
        Kind::CopyGive(v1::CopyGive { op, listing: Some(part), .. }) => {
            Move::ListGive { op, part: part_from_wire(part) }
        }
        Kind::CopyAsk(v1::CopyAsk { op, partition, cursor, damaged_item: Some(item_hash), .. }) => {
            Move::HealAsk { op, partition: PartitionId(partition), from: key_in(&cursor)?, item_hash }
        }
        Kind::CopyGive(v1::CopyGive { op, states, cursor, witness: Some(witness), .. }) => {
            let v1::Witness { applied, newest, has_superseded, is_damaged } = witness;
            let witness = Witness { states: pairs(states), cursor, applied, newest, has_superseded, is_damaged };
            Move::HealGive { op, witness: Box::new(witness) }
        }
        Kind::CopyAsk(m) => {
            Move::CopyAsk { op: m.op, partition: PartitionId(m.partition), cursor: m.cursor, bytes_max: m.bytes_max }
        }
        Kind::CopyGive(m) => {
            Move::CopyGive { op: m.op, states: pairs(m.states), dedup_records: pairs(m.notes), cursor: m.cursor }
        }
        Kind::Tell(m) => {
            let progress = Progress { copied: m.copied.into_iter().map(PartitionId).collect(), is_empty: m.is_empty };
            Move::Tell { version: m.version, progress }
        }
        Kind::MemoryAsk(_) => Move::MemoryAsk,
        Kind::MemoryGive(m) => Move::MemoryGive { seen: m.seen.into_iter().map(one).collect(), is_whole: m.is_whole },
    })
}

fn ask_to_wire(ListAsk { op, partition, from, bytes_max, filter, takes_stubs }: ListAsk) -> v1::CopyAsk {
    let Filter { bucket, prefix, omits_values, omits_maps, omits_redis, only_redis, defers_large } = filter;
    let listing = Some(v1::ListFilter {
        bucket,
        prefix,
        omits_values,
        omits_maps,
        omits_redis,
        only_redis,
        defers_large,
        takes_stubs,
    });
    v1::CopyAsk { op, partition: partition.0, cursor: cursor_at(&from), bytes_max, listing, damaged_item: None }
}

fn cursor_at(key: &[u8]) -> Bytes {
    [&[RECORDS], key].concat().into()
}

fn key_in(cursor: &Bytes) -> Result<Bytes, Malformed> {
    let key = (cursor.first() == Some(&RECORDS)).then(|| cursor.slice(1..));
    key.ok_or(Malformed("move: the cursor is not among the records"))
}

fn part_to_wire(part: Option<ListPart>) -> v1::ListPart {
    let is_damaged = part.is_none();
    let ListPart { states, end } = part.unwrap_or_default();
    let states = states.into_iter().map(|ListedState { key, hash, state }| v1::ListedState { key, hash, state });
    v1::ListPart { states: states.collect(), end: end.unwrap_or_default(), is_damaged }
}

fn part_from_wire(v1::ListPart { states, end, is_damaged }: v1::ListPart) -> Option<ListPart> {
    let states = states.into_iter().map(|v1::ListedState { key, hash, state }| ListedState { key, hash, state });
    (!is_damaged).then(|| ListPart { states: states.collect(), end: (!end.is_empty()).then_some(end) })
}
