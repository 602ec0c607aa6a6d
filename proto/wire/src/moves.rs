//! Converts the messages that nodes exchange while members and owners change.

use driftkv_core::id::{CommitNo, Incarnation, PartitionId};
use driftkv_core::layout::Progress;
use driftkv_core::message::{Move, Seen};
use driftkv_core::store::Pair;
use driftkv_proto::v1;
use v1::r#move::Kind;

use super::Malformed;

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
            Kind::CopyAsk(v1::CopyAsk { op, partition: partition.0, cursor, bytes_max })
        }
        Move::CopyGive { op, states, notes, cursor } => {
            Kind::CopyGive(v1::CopyGive { op, states: pairs(states), notes: pairs(notes), cursor })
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
        Kind::CopyAsk(m) => {
            Move::CopyAsk { op: m.op, partition: PartitionId(m.partition), cursor: m.cursor, bytes_max: m.bytes_max }
        }
        Kind::CopyGive(m) => {
            Move::CopyGive { op: m.op, states: pairs(m.states), notes: pairs(m.notes), cursor: m.cursor }
        }
        Kind::Tell(m) => {
            let progress = Progress { copied: m.copied.into_iter().map(PartitionId).collect(), is_empty: m.is_empty };
            Move::Tell { version: m.version, progress }
        }
        Kind::MemoryAsk(_) => Move::MemoryAsk,
        Kind::MemoryGive(m) => Move::MemoryGive { seen: m.seen.into_iter().map(one).collect(), is_whole: m.is_whole },
    })
}
