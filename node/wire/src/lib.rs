//! Converts between core's values and the wire contract. This file has the messages between nodes;
//! the submodules have the requests and answers of clients and operators.
//! Invariants: outside input never causes a panic. A message that core sent is read back equal. A
//! message is refused as a whole if a field is missing or has an impossible value.
//! Not here: sockets, which belong to the node, and checks that need the layout or the limits,
//! which core does.

pub mod admin;
pub mod answer;
mod caches;
pub mod client;
pub mod health;
pub mod inspect;
pub mod page;
pub mod regions;

mod digests;
mod moves;
mod reap;
#[cfg(test)]
mod tests;
pub mod traceparent;

use bytes::Bytes;
use driftkv_core::causality::Context;
use driftkv_core::chain::Ballot;
use driftkv_core::codec::Reader;
use driftkv_core::config::KEY_BYTES_CEILING;
use driftkv_core::id::{CommitNo, Incarnation, Key, PartitionId, RegionId, RequestId};
use driftkv_core::map::NameRange;
use driftkv_core::message::{BootMark, Envelope, Fetch, FetchReply, LeadTell, Message, Purpose, Refusal, Replicate};
use driftkv_core::message::{Handover, Survey, Wanted};
use driftkv_core::time::Time;
use driftkv_proto::v1;
use v1::envelope::Message as Wire;

/// Why a peer's message cannot be used. The receiver drops the message and counts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub &'static str);

/// The wire form of an envelope.
pub fn to_wire(envelope: Envelope) -> v1::Envelope {
    v1::Envelope {
        layout_version: envelope.layout_version,
        boot: envelope.boot.into(),
        nonce: envelope.nonce,
        synced_commit: envelope.synced.0,
        traceparent: envelope.trace.map(|trace| traceparent::format(&trace)).unwrap_or_default(),
        // Releases that cannot change the layout know only version 1, and do not send this.
        row: if envelope.row == 1 { 0 } else { envelope.row },
        health: health::to_wire(envelope.health.health).into(),
        health_changes: envelope.health.changes,
        stamp: reap::mark_to_wire(envelope.stamp),
        message: Some(message_to_wire(envelope.message)),
    }
}

/// Reads an envelope from its wire form.
///
/// Errors: a field is missing or has an impossible value. No part of the envelope may be used then.
pub fn from_wire(envelope: v1::Envelope) -> Result<Envelope, Malformed> {
    let message = envelope.message.ok_or(Malformed("envelope without a known message"))?;
    Ok(Envelope {
        layout_version: envelope.layout_version,
        boot: boot(envelope.boot)?,
        nonce: envelope.nonce,
        synced: CommitNo(envelope.synced_commit),
        trace: traceparent::parse(&envelope.traceparent).recorded().map(Box::new),
        row: envelope.row.max(1),
        health: health::report_from_wire(envelope.health, envelope.health_changes),
        stamp: reap::mark_from_wire(envelope.stamp),
        message: message_from_wire(message)?,
    })
}

/// Reads a boot count, which has 64 bits on the wire but never uses more than 32.
pub fn boot(boot: u64) -> Result<u32, Malformed> {
    u32::try_from(boot).map_err(|_| Malformed("boot count out of range"))
}

fn message_to_wire(message: Message) -> Wire {
    match message {
        Message::FenceAsk { boots } => {
            let mark = |m: BootMark| v1::BootMark { boot: m.boot.into(), nonce: m.nonce, end: m.end.0 };
            Wire::FenceAsk(v1::FenceAsk { boots: boots.into_iter().map(mark).collect() })
        }
        Message::FenceAnswer { asked_boot, asked_nonce, is_behind, seen_boot, seen_commit } => {
            Wire::FenceAnswer(v1::FenceAnswer {
                is_behind,
                asked_boot: asked_boot.into(),
                asked_nonce,
                seen_boot: seen_boot.into(),
                seen_commit: seen_commit.0,
            })
        }
        Message::Swim(data) => Wire::Swim(data),
        Message::Survey(Survey { op, wall_ms, facts }) => Wire::Survey(v1::Survey { op, wall_ms, facts }),
        Message::LayoutAsk => Wire::LayoutAsk(v1::LayoutAsk {}),
        Message::LayoutGive(layout) => Wire::LayoutGive(v1::LayoutGive { layout }),
        Message::LayoutHave => Wire::LayoutHave(v1::LayoutHave {}),
        Message::Prepare { version, ballot } => Wire::Prepare(v1::Prepare { version, ballot: ballot_to_wire(ballot) }),
        Message::Promise { version, ballot, accepted } => {
            let (accepted, layout) = accepted.unzip();
            Wire::Promise(v1::Promise {
                version,
                ballot: ballot_to_wire(ballot),
                accepted: accepted.and_then(ballot_to_wire),
                layout: layout.unwrap_or_default(),
            })
        }
        Message::Accept { version, ballot, layout } => {
            Wire::Accept(v1::Accept { version, ballot: ballot_to_wire(ballot), layout })
        }
        Message::Accepted { version, ballot } => {
            Wire::Accepted(v1::Accepted { version, ballot: ballot_to_wire(ballot) })
        }
        Message::Outvoted { version, ballot, promised } => {
            Wire::Outvoted(v1::Outvoted { version, ballot: ballot_to_wire(ballot), promised: ballot_to_wire(promised) })
        }
        Message::LeadAsk { at, roots } => {
            let (partition, root) = roots.into_iter().map(|(partition, root)| (partition.0, root)).unzip();
            Wire::LeadAsk(v1::LeadAsk { at: at.0, partition, root })
        }
        Message::LeadTell(LeadTell { at, hears_leader, books, same }) => Wire::LeadTell(v1::LeadTell {
            at: at.0,
            hears_leader,
            books: books.map(|(number, lag_ms)| v1::LeadBooks { number, lag_ms }),
            same: same.into_iter().map(|partition| partition.0).collect(),
        }),
        Message::LeadTake => Wire::LeadTake(v1::LeadTake {}),
        Message::Reap(message) => Wire::Reap(reap::to_wire(message)),
        Message::Relay(relay) => Wire::Relay(regions::relay_to_wire(relay)),
        Message::Move(message) => Wire::Move(moves::to_wire(message)),
        Message::Forward { op, put, remaining_ms, receiver, digest } => {
            let (digest, digest_after) = digest.map_or((None, 0), |it| (Some(it.digest), it.after.0));
            Wire::Forward(v1::Forward { op, put, remaining_ms, receiver, digest, digest_after })
        }
        Message::ForwardReply { op, outcome, at } => Wire::ForwardReply(v1::ForwardReply { op, outcome, at: at.0 }),
        Message::FetchBatch { op, questions } => Wire::FetchBatch(digests::questions_to_wire(op, questions)),
        Message::FetchBatchReply { op, answers } => Wire::FetchBatchReply(digests::answers_to_wire(op, answers)),
        Message::Replicate(replicate) => Wire::Replicate(replicate_to_wire(replicate)),
        Message::ReplicateAck { op, state_hash } => Wire::ReplicateAck(v1::ReplicateAck { op, state_hash }),
        Message::ReplicateRefused { op, reason } => {
            let (is_index_full, is_damaged) = (reason == Refusal::IndexFull, reason == Refusal::Damaged);
            Wire::ReplicateRefused(v1::ReplicateRefused {
                op,
                reason: refusal_number(reason),
                is_index_full,
                is_damaged,
            })
        }
        Message::Fetch(fetch) => Wire::Fetch(fetch_to_wire(fetch)),
        Message::FetchReply(reply) => Wire::FetchReply(fetch_reply_to_wire(reply)),
        Message::FetchRefused { op, reason } => Wire::FetchRefused(v1::FetchRefused {
            op,
            reason: refusal_number(reason),
            is_damaged: reason == Refusal::Damaged,
        }),
        Message::Notify(key) => Wire::Notify(v1::Notify { bucket: key.bucket().clone(), key: key.key().clone() }),
        Message::Handover(note) => Wire::Handover(handover_to_wire(note)),
        Message::TreeRoot { partition, round, root } => {
            Wire::TreeRoot(v1::TreeRoot { partition: partition.0, round, root })
        }
        Message::TreeSame { partition, round } => Wire::TreeSame(v1::TreeSame { partition: partition.0, round }),
        Message::TreeBranches { partition, round, branches } => {
            Wire::TreeBranches(v1::TreeBranches { partition: partition.0, round, branches })
        }
        Message::TreeLeaves { partition, round, leaves } => {
            let (index, leaf) = leaves.into_iter().unzip();
            Wire::TreeLeaves(v1::TreeLeaves { partition: partition.0, round, index, leaf })
        }
        Message::TreeKeys { partition, round, leaves: leaf, keys } => {
            let keys = keys.into_iter().map(|(storage_key, state_hash)| v1::KeyHash { storage_key, state_hash });
            Wire::TreeKeys(v1::TreeKeys { partition: partition.0, round, leaf, keys: keys.collect() })
        }
        Message::TreeWant { partition, round, keys: storage_key } => {
            Wire::TreeWant(v1::TreeWant { partition: partition.0, round, storage_key })
        }
    }
}

fn message_from_wire(message: Wire) -> Result<Message, Malformed> {
    Ok(match message {
        Wire::FenceAsk(m) => {
            let mark = |m: v1::BootMark| Ok(BootMark { boot: boot(m.boot)?, nonce: m.nonce, end: CommitNo(m.end) });
            Message::FenceAsk { boots: m.boots.into_iter().map(mark).collect::<Result<_, _>>()? }
        }
        Wire::FenceAnswer(m) => Message::FenceAnswer {
            is_behind: m.is_behind,
            asked_boot: boot(m.asked_boot)?,
            asked_nonce: m.asked_nonce,
            seen_boot: boot(m.seen_boot)?,
            seen_commit: CommitNo(m.seen_commit),
        },
        Wire::Swim(data) => Message::Swim(data),
        Wire::Survey(v1::Survey { op, wall_ms, facts }) => Message::Survey(Survey { op, wall_ms, facts }),
        Wire::LayoutAsk(_) => Message::LayoutAsk,
        Wire::LayoutGive(m) => Message::LayoutGive(m.layout),
        Wire::LayoutHave(_) => Message::LayoutHave,
        Wire::Prepare(m) => Message::Prepare { version: m.version, ballot: ballot(m.ballot)? },
        Wire::Promise(m) => Message::Promise {
            version: m.version,
            ballot: ballot(m.ballot)?,
            accepted: m.accepted.map(|accepted| Ok((ballot(Some(accepted))?, m.layout))).transpose()?,
        },
        Wire::Accept(m) => Message::Accept { version: m.version, ballot: ballot(m.ballot)?, layout: m.layout },
        Wire::Accepted(m) => Message::Accepted { version: m.version, ballot: ballot(m.ballot)? },
        Wire::Outvoted(m) => {
            Message::Outvoted { version: m.version, ballot: ballot(m.ballot)?, promised: ballot(m.promised)? }
        }
        Wire::LeadAsk(m) => {
            if m.partition.len() != m.root.len() {
                return Err(Malformed("lead ask: the numbers of partitions and roots differ"));
            }
            Message::LeadAsk { at: Time(m.at), roots: m.partition.into_iter().map(PartitionId).zip(m.root).collect() }
        }
        Wire::LeadTell(m) => Message::LeadTell(LeadTell {
            at: Time(m.at),
            hears_leader: m.hears_leader,
            books: m.books.map(|books| (books.number, books.lag_ms)),
            same: m.same.into_iter().map(PartitionId).collect(),
        }),
        Wire::LeadTake(_) => Message::LeadTake,
        Wire::Reap(m) => Message::Reap(reap::from_wire(m)?),
        Wire::Relay(m) => Message::Relay(regions::relay_from_wire(m)?),
        Wire::Move(m) => Message::Move(moves::from_wire(m)?),
        Wire::Forward(m) => digests::forward_from_wire(m),
        Wire::ForwardReply(m) => Message::ForwardReply { op: m.op, outcome: m.outcome, at: Time(m.at) },
        Wire::FetchBatch(m) => digests::questions_from_wire(m)?,
        Wire::FetchBatchReply(m) => digests::answers_from_wire(m),
        Wire::Replicate(m) => Message::Replicate(replicate_from_wire(m)?),
        Wire::ReplicateAck(m) => Message::ReplicateAck { op: m.op, state_hash: m.state_hash },
        Wire::ReplicateRefused(m) if m.is_index_full => {
            Message::ReplicateRefused { op: m.op, reason: Refusal::IndexFull }
        }
        Wire::ReplicateRefused(m) if m.is_damaged => Message::ReplicateRefused { op: m.op, reason: Refusal::Damaged },
        Wire::ReplicateRefused(m) => Message::ReplicateRefused { op: m.op, reason: refusal(m.reason)? },
        Wire::Fetch(m) => Message::Fetch(fetch_from_wire(m)?),
        Wire::FetchReply(m) => Message::FetchReply(FetchReply {
            op: m.op,
            state: (!m.is_same).then_some(m.state),
            was_applied: m.was_applied,
            as_fallback: m.as_fallback,
            applied: m.applied,
        }),
        Wire::FetchRefused(m) if m.is_damaged => Message::FetchRefused { op: m.op, reason: Refusal::Damaged },
        Wire::FetchRefused(m) => Message::FetchRefused { op: m.op, reason: refusal(m.reason)? },
        Wire::Notify(m) => Message::Notify(key(m.bucket, m.key)?),
        Wire::Handover(m) if m.is_answer => Message::Handover(Handover::Done { op: m.op }),
        Wire::Handover(m) => Message::Handover(Handover::Ask { op: m.op, is_stopping: m.is_stopping }),
        Wire::TreeRoot(m) => Message::TreeRoot { partition: PartitionId(m.partition), round: m.round, root: m.root },
        Wire::TreeSame(m) => Message::TreeSame { partition: PartitionId(m.partition), round: m.round },
        Wire::TreeBranches(m) => {
            Message::TreeBranches { partition: PartitionId(m.partition), round: m.round, branches: m.branches }
        }
        Wire::TreeLeaves(m) => tree_leaves(m)?,
        Wire::TreeKeys(m) => Message::TreeKeys {
            partition: PartitionId(m.partition),
            round: m.round,
            leaves: m.leaf,
            keys: m.keys.into_iter().map(|key| (key.storage_key, key.state_hash)).collect(),
        },
        Wire::TreeWant(m) => {
            Message::TreeWant { partition: PartitionId(m.partition), round: m.round, keys: m.storage_key }
        }
    })
}

// It is optional because every message is, on the wire.
fn ballot_to_wire(ballot: Ballot) -> Option<v1::Ballot> {
    Some(v1::Ballot { round: ballot.round, nonce: ballot.nonce, proposer: ballot.proposer.0 })
}

fn ballot(ballot: Option<v1::Ballot>) -> Result<Ballot, Malformed> {
    let v1::Ballot { round, nonce, proposer } = ballot.ok_or(Malformed("a message about a ballot without one"))?;
    Ok(Ballot { round, nonce, proposer: Incarnation(proposer) })
}

fn tree_leaves(m: v1::TreeLeaves) -> Result<Message, Malformed> {
    if m.index.len() != m.leaf.len() {
        return Err(Malformed("tree leaves: the numbers of indices and leaves differ"));
    }
    let leaves = m.index.into_iter().zip(m.leaf).collect();
    Ok(Message::TreeLeaves { partition: PartitionId(m.partition), round: m.round, leaves })
}

fn fetch_reply_to_wire(FetchReply { op, state, was_applied, as_fallback, applied }: FetchReply) -> v1::FetchReply {
    v1::FetchReply { op, is_same: state.is_none(), state: state.unwrap_or_default(), was_applied, as_fallback, applied }
}

fn replicate_to_wire(m: Replicate) -> v1::Replicate {
    v1::Replicate {
        op: m.op,
        bucket: m.key.bucket().clone(),
        key: m.key.key().clone(),
        state: m.state,
        hint_for: m.hint_for.map_or(0, |target| target.0),
        remaining_ms: m.remaining_ms,
        purpose: match m.purpose {
            Purpose::Put | Purpose::Merge(_) => 0,
            Purpose::Repair => 1,
            Purpose::Handoff => 2,
            Purpose::AntiEntropy => 3,
            Purpose::Reclaim => 4,
        },
        applied: m.applied,
        from_region: if let Purpose::Merge(region) = m.purpose { region.0 } else { 0 },
    }
}

fn replicate_from_wire(m: v1::Replicate) -> Result<Replicate, Malformed> {
    Ok(Replicate {
        op: m.op,
        key: key(m.bucket, m.key)?,
        state: m.state,
        hint_for: (m.hint_for != 0).then_some(Incarnation(m.hint_for)),
        remaining_ms: m.remaining_ms,
        purpose: match m.purpose {
            0 if m.from_region != 0 => Purpose::Merge(RegionId(m.from_region)),
            0 => Purpose::Put,
            1 => Purpose::Repair,
            2 => Purpose::Handoff,
            3 => Purpose::AntiEntropy,
            4 => Purpose::Reclaim,
            _ => return Err(Malformed("replicate: unknown purpose")),
        },
        applied: m.applied,
    })
}

fn fetch_to_wire(m: Fetch) -> v1::Fetch {
    let mut bounds = bytes::BytesMut::new();
    match &m.wanted {
        Wanted::News(vector) | Wanted::Patch(vector) => vector.write(&mut bounds),
        Wanted::Names(range) => range.write(&mut bounds),
        Wanted::State | Wanted::Nothing => {}
    }
    v1::Fetch {
        wanted: match m.wanted {
            Wanted::State => 0,
            Wanted::Nothing => 1,
            Wanted::News(_) => 2,
            Wanted::Patch(_) => 3,
            Wanted::Names(_) => 4,
        },
        bounds: bounds.freeze(),
        op: m.op,
        bucket: m.key.bucket().clone(),
        key: m.key.key().clone(),
        known_hash: m.known_hash,
        is_first_attempt: m.is_first_attempt,
        request_id: m.request.map(request_id_bytes).unwrap_or_default(),
        remaining_ms: m.remaining_ms,
        as_fallback: m.as_fallback,
        is_watched: m.is_watched,
    }
}

fn fetch_from_wire(m: v1::Fetch) -> Result<Fetch, Malformed> {
    let request = match m.request_id.is_empty() {
        true => None,
        false => Some(request_id(&m.request_id).ok_or(Malformed("fetch: a request id has 16 bytes"))?),
    };
    let mut bounds = Reader::new(Bytes::copy_from_slice(&m.bounds));
    let wanted = match m.wanted {
        1 => Ok(Wanted::Nothing),
        2 => Context::read(&mut bounds).map(Wanted::News),
        3 => Context::read(&mut bounds).map(Wanted::Patch),
        4 => NameRange::read(&mut bounds).map(Wanted::Names),
        _ => Ok(Wanted::State),
    };
    Ok(Fetch {
        wanted: wanted.map_err(|_| Malformed("fetch: the bounds are malformed"))?,
        op: m.op,
        key: key(m.bucket, m.key)?,
        known_hash: m.known_hash,
        is_first_attempt: m.is_first_attempt,
        request,
        remaining_ms: m.remaining_ms,
        as_fallback: m.as_fallback,
        is_watched: m.is_watched,
    })
}

fn handover_to_wire(note: Handover) -> v1::Handover {
    match note {
        Handover::Ask { op, is_stopping } => v1::Handover { op, is_answer: false, is_stopping },
        Handover::Done { op } => v1::Handover { op, is_answer: true, is_stopping: false },
    }
}

/// A key from a peer. It is refused if it is longer than any key that a client may write.
fn key(bucket: Bytes, key: Bytes) -> Result<Key, Malformed> {
    let (key, bytes_max) = (Key::new(bucket, key), KEY_BYTES_CEILING as usize);
    if key.bucket().len() > bytes_max + usize::from(key.has_items()) || key.key().len() > bytes_max {
        return Err(Malformed("a bucket or a key is longer than the limit"));
    }
    Ok(key)
}

/// The wire form of a request id: 16 bytes, big endian.
pub fn request_id_bytes(request: RequestId) -> Bytes {
    Bytes::copy_from_slice(&request.0.to_be_bytes())
}

/// Reads a request id, or returns `None` if there are not exactly 16 bytes.
pub fn request_id(bytes: &[u8]) -> Option<RequestId> {
    bytes.try_into().ok().map(|bytes| RequestId(u128::from_be_bytes(bytes)))
}

fn refusal_number(reason: Refusal) -> u32 {
    match reason {
        Refusal::NotReady | Refusal::IndexFull | Refusal::Damaged => 1,
        Refusal::NotOwner => 2,
        Refusal::HintsFull => 3,
        Refusal::Expired => 4,
        Refusal::Malformed => 5,
        Refusal::NewerRow => 6,
        Refusal::Large => 7,
    }
}

fn refusal(number: u32) -> Result<Refusal, Malformed> {
    Ok(match number {
        1 => Refusal::NotReady,
        2 => Refusal::NotOwner,
        3 => Refusal::HintsFull,
        4 => Refusal::Expired,
        5 => Refusal::Malformed,
        6 => Refusal::NewerRow,
        7 => Refusal::Large,
        _ => return Err(Malformed("unknown reason of a refusal")),
    })
}
