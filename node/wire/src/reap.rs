//! Converts the messages and the status of reaping.

use driftkv_core::effect::{Blocker, ReapStatus, RegionBlocker};
use driftkv_core::id::Incarnation;
use driftkv_core::message::{Candidate, Mark, PauseReport, Reap};
use driftkv_proto::v1;
use v1::reap::Kind;

use super::{Malformed, key};

pub(super) fn mark_to_wire(mark: Mark) -> Option<v1::ReapMark> {
    (mark != Mark::default()).then_some(v1::ReapMark { version: mark.version, op: mark.op })
}

pub(super) fn mark_from_wire(mark: Option<v1::ReapMark>) -> Mark {
    mark.map_or_else(Mark::default, |mark| Mark { version: mark.version, op: mark.op })
}

pub(super) fn to_wire(message: Reap) -> v1::Reap {
    let one = |Candidate { key, hash, expires_ms, retries }| v1::ReapKey {
        bucket: key.bucket().clone(),
        key: key.key().clone(),
        state_hash: hash,
        expires_ms,
        retries,
    };
    let all = |keys: Vec<Candidate>| v1::ReapKeys { keys: keys.into_iter().map(one).collect() };
    let (kind, mark) = match message {
        Reap::Offer(keys) => (Kind::Offer(all(keys)), None),
        Reap::Ask { mark, keys } => (Kind::Ask(all(keys)), Some(mark)),
        Reap::Free { mark, granted } => (Kind::Free(v1::ReapFree { granted }), Some(mark)),
        Reap::Drop(keys) => (Kind::Drop(all(keys)), None),
        Reap::Pause { op, key } => {
            (Kind::Pause(v1::ReapPause { op, bucket: key.bucket().clone(), key: key.key().clone() }), None)
        }
        Reap::Paused { op, report } => {
            let item_hash = if let PauseReport::Idle(hash) = report { Some(hash) } else { None };
            (Kind::Paused(v1::ReapPaused { op, is_refused: report == PauseReport::Refused, item_hash }), None)
        }
        Reap::Resume { op } => (Kind::Resume(op), None),
        Reap::OldMark { op, mark } => (Kind::OldMark(op), Some(mark)),
    };
    v1::Reap { kind: Some(kind), mark: mark.and_then(mark_to_wire) }
}

pub(super) fn from_wire(message: v1::Reap) -> Result<Reap, Malformed> {
    let one = |m: v1::ReapKey| {
        Ok(Candidate { key: key(m.bucket, m.key)?, hash: m.state_hash, expires_ms: m.expires_ms, retries: m.retries })
    };
    let all = |m: v1::ReapKeys| m.keys.into_iter().map(one).collect::<Result<Vec<_>, Malformed>>();
    let mark = mark_from_wire(message.mark);
    Ok(match message.kind.ok_or(Malformed("reap: unknown kind"))? {
        Kind::Offer(keys) => Reap::Offer(all(keys)?),
        Kind::Ask(keys) => Reap::Ask { mark, keys: all(keys)? },
        Kind::Free(free) => Reap::Free { mark, granted: free.granted },
        Kind::Drop(keys) => Reap::Drop(all(keys)?),
        Kind::Pause(m) => Reap::Pause { op: m.op, key: key(m.bucket, m.key)? },
        Kind::Paused(m) if m.is_refused => Reap::Paused { op: m.op, report: PauseReport::Refused },
        Kind::Paused(m) => {
            Reap::Paused { op: m.op, report: m.item_hash.map_or(PauseReport::Draining, PauseReport::Idle) }
        }
        Kind::Resume(op) => Reap::Resume { op },
        Kind::OldMark(op) => Reap::OldMark { op, mark },
    })
}

pub(super) fn status(status: &ReapStatus, name: impl Fn(Incarnation) -> String) -> v1::ReapStatus {
    let blocker = |&(member, why, for_ms): &(Incarnation, Blocker, u64)| {
        let reason = match why {
            Blocker::Down => "down",
            Blocker::Silent => "silent",
            Blocker::OldRelease => "old release",
            Blocker::Hold => "backup hold",
        };
        v1::ReapBlocker { name: name(member), reason: reason.to_owned(), for_ms }
    };
    let region = |RegionBlocker { name, is_reachable, members, keys, for_ms }| v1::RegionBlocker {
        name,
        is_reachable,
        members,
        keys,
        for_ms,
    };
    let ReapStatus { keys_waiting, has_more, keys_removed, writers_dropped, .. } = *status;
    v1::ReapStatus {
        keys_waiting,
        has_more,
        regions: status.regions.iter().cloned().map(region).collect(),
        blocked_by: status.blocked_by.iter().map(blocker).collect(),
        keys_removed,
        writers_dropped,
    }
}
