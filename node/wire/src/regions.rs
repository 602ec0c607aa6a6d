//! Converts what regions say to each other, what members say about them, and what operators declare and see.
//! Invariant: a call of another region is refused as a whole if a field is missing or has an impossible value.

mod admin;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use driftkv_core::feature::Feature;
use driftkv_core::id::{ClusterId, Key, Mark, RegionId};
use driftkv_core::layout::{GreetedBucket, Greeting, Identity, MEMBER_TEXT_BYTES_MAX, SyncReasons};
use driftkv_core::message::{Candidate, Checked, Delivery, FencingToken, Fingerprint, Grant, Note, NoteStep, Progress};
use driftkv_core::message::{RegionAnswer, RegionCall, RegionReply, RegionRequest, Relay, RelayKind};
use driftkv_proto::v1;
use v1::region_call::Request;
use v1::region_reply::Answer;
use v1::relay::Kind;

use super::{Malformed, key};
use crate::caches;
pub use admin::declaration;
pub(super) use admin::{declared, gone, status};

/// What a release says that encodes and reaps states as this one does.
const PROTOCOL: u32 = 1;
/// The level of a region that names none.
const UNNAMED_LEVEL: u32 = Feature::Regions.level();
/// How many names of blocking members are taken from a greeting.
const BLOCKERS_MAX: usize = 16;
/// The most hashes, states or grants of one call.
pub const ITEMS_MAX: usize = 8_192;
const DELIVERIES: [Delivery; 3] = [Delivery::Missing, Delivery::Stored, Delivery::StaleToken];
const CHECKS: [Checked; 3] = [Checked::Unknown, Checked::Delivered, Checked::Pending];

/// The wire form of a call.
pub fn call_to_wire(RegionCall { op, from, to, level, request }: RegionCall) -> v1::RegionCall {
    let request = match request {
        RegionRequest::Greet(progress) => Request::Greet(progress_to_wire(progress)),
        RegionRequest::Offer(records) => Request::Offer(hashes_to_wire(&records)),
        RegionRequest::States { token, states, note } => Request::States(v1::RegionStates {
            token: token_to_wire(token),
            states: states.into_iter().map(|(key, state)| state_to_wire(&key, state)).collect(),
            note: note.map(note_to_wire),
        }),
        RegionRequest::Grants(grants) => Request::Grants(grants_to_wire(grants)),
        RegionRequest::Want(positions) => Request::Want(v1::RegionHashes { positions, item_hashes: Vec::new() }),
        RegionRequest::Note(note) => Request::Note(note_to_wire(note)),
    };
    v1::RegionCall { op, from: from.0, to: to.0, level: Some(level), request: Some(request) }
}

/// Reads a call.
pub fn call_from_wire(call: v1::RegionCall) -> Result<RegionCall, Malformed> {
    let request = match call.request.ok_or(Malformed("a call that this release does not know"))? {
        Request::Greet(progress) => RegionRequest::Greet(progress_from_wire(progress)),
        Request::Offer(hashes) => RegionRequest::Offer(hashes_from_wire(hashes)?),
        Request::States(m) => {
            let state = |m: v1::RegionState| Ok((key(m.bucket, m.key)?, m.state));
            let states = limited(m.states)?.into_iter().map(state).collect::<Result<_, _>>()?;
            RegionRequest::States {
                token: token_from_wire(m.token),
                states,
                note: m.note.map(note_from_wire).transpose()?,
            }
        }
        Request::Grants(grants) => RegionRequest::Grants(grants_from_wire(grants)?),
        Request::Want(hashes) => RegionRequest::Want(limited(hashes.positions)?),
        Request::Note(note) => RegionRequest::Note(note_from_wire(note)?),
    };
    Ok(RegionCall {
        op: call.op,
        from: RegionId(call.from),
        to: RegionId(call.to),
        level: call.level.unwrap_or(UNNAMED_LEVEL),
        request,
    })
}

/// The wire form of a reply.
pub fn reply_to_wire(RegionReply { op, token, is_sick, answer }: RegionReply) -> v1::RegionReply {
    let answer = match answer {
        RegionAnswer::Greeting(greeting) => Answer::Greeting(greeting_to_wire(*greeting)),
        RegionAnswer::Outcomes(outcomes, problem) => Answer::Outcomes(v1::RegionOutcomes {
            outcomes: outcomes.into_iter().map(|it| it as u8).collect(),
            problem,
        }),
        RegionAnswer::Refusal(why) => Answer::Refusal(why),
    };
    v1::RegionReply { op, token: token_to_wire(token), is_sick, answer: Some(answer) }
}

/// Reads a reply. An outcome that this release does not know confirms nothing.
pub fn reply_from_wire(reply: v1::RegionReply) -> Result<RegionReply, Malformed> {
    let answer = match reply.answer.ok_or(Malformed("a reply that this release does not know"))? {
        Answer::Greeting(greeting) => RegionAnswer::Greeting(Box::new(greeting_from_wire(greeting)?)),
        Answer::Outcomes(m) => RegionAnswer::Outcomes(numbered(&m.outcomes, DELIVERIES), m.problem),
        Answer::Refusal(why) => RegionAnswer::Refusal(why),
    };
    Ok(RegionReply { op: reply.op, token: token_from_wire(reply.token), is_sick: reply.is_sick, answer })
}

pub(super) fn relay_to_wire(Relay { op, region, kind }: Relay) -> v1::Relay {
    let mut relay = v1::Relay { op, region: region.0, ..v1::Relay::default() };
    relay.kind = Some(match kind {
        RelayKind::Check(version, records) => {
            relay.layout_version = version;
            Kind::Check(hashes_to_wire(&records))
        }
        RelayKind::Checked(answers) => Kind::Checked(answers.into_iter().map(|answer| answer as u8).collect()),
        RelayKind::Has(records) => Kind::Has(hashes_to_wire(&records)),
        RelayKind::Have(answers) => Kind::Have(answers.into_iter().map(u8::from).collect()),
        RelayKind::Want(positions) => Kind::Want(v1::RegionHashes { positions, item_hashes: Vec::new() }),
        RelayKind::Confirm => Kind::Confirm(true),
        RelayKind::Confirmed => Kind::Confirmed(true),
        RelayKind::Flush(key, timeout_ms) => {
            relay.timeout_ms = timeout_ms;
            Kind::Flush(state_to_wire(&key, Bytes::new()))
        }
        RelayKind::Flushed => Kind::Flushed(true),
        RelayKind::Grants(grants) => Kind::Grants(grants_to_wire(grants)),
        RelayKind::Note(note) => Kind::Note(note_to_wire(note)),
    });
    relay
}

pub(super) fn relay_from_wire(relay: v1::Relay) -> Result<Relay, Malformed> {
    let kind = match relay.kind.ok_or(Malformed("relay: unknown kind"))? {
        Kind::Check(hashes) => RelayKind::Check(relay.layout_version, hashes_from_wire(hashes)?),
        Kind::Checked(answers) => RelayKind::Checked(numbered(&answers, CHECKS)),
        Kind::Has(hashes) => RelayKind::Has(hashes_from_wire(hashes)?),
        Kind::Have(answers) => RelayKind::Have(numbered(&answers, [false, true])),
        Kind::Want(hashes) => RelayKind::Want(hashes.positions),
        Kind::Confirm(_) => RelayKind::Confirm,
        Kind::Confirmed(_) => RelayKind::Confirmed,
        Kind::Flush(m) => RelayKind::Flush(key(m.bucket, m.key)?, relay.timeout_ms),
        Kind::Flushed(_) => RelayKind::Flushed,
        Kind::Grants(grants) => RelayKind::Grants(grants_from_wire(grants)?),
        Kind::Note(note) => RelayKind::Note(note_from_wire(note)?),
    };
    Ok(Relay { op: relay.op, region: RegionId(relay.region), kind })
}

/// The values with these numbers. An unknown one stands for the first.
fn numbered<T: Copy, const N: usize>(numbers: &[u8], values: [T; N]) -> Vec<T> {
    numbers.iter().filter_map(|number| values.get(usize::from(*number)).or(values.first()).copied()).collect()
}

fn limited<T>(items: Vec<T>) -> Result<Vec<T>, Malformed> {
    if items.len() <= ITEMS_MAX { Ok(items) } else { Err(Malformed("a call has too many keys")) }
}

// It is optional because every message is, on the wire.
fn token_to_wire(FencingToken { process, mark }: FencingToken) -> Option<v1::FencingToken> {
    Some(v1::FencingToken { process, mark_version: mark.version, mark_op: mark.op })
}

fn token_from_wire(token: Option<v1::FencingToken>) -> FencingToken {
    let v1::FencingToken { process, mark_version, mark_op } = token.unwrap_or_default();
    FencingToken { process, mark: Mark { version: mark_version, op: mark_op } }
}

fn hashes_to_wire(records: &[Fingerprint]) -> v1::RegionHashes {
    let (positions, item_hashes) = records.iter().map(|record| (record.position, record.item_hash)).unzip();
    v1::RegionHashes { positions, item_hashes }
}

fn hashes_from_wire(m: v1::RegionHashes) -> Result<Vec<Fingerprint>, Malformed> {
    if m.positions.len() != m.item_hashes.len() {
        return Err(Malformed("the numbers of positions and hashes differ"));
    }
    let records = limited(m.positions)?.into_iter().zip(m.item_hashes);
    Ok(records.map(|(position, item_hash)| Fingerprint { position, item_hash }).collect())
}

fn state_to_wire(key: &Key, state: Bytes) -> v1::RegionState {
    v1::RegionState { bucket: key.bucket().clone(), key: key.key().clone(), state }
}

fn grants_to_wire(grants: Vec<Grant>) -> v1::RegionGrants {
    let one = |Grant { candidate: Candidate { key, hash, expires_ms, retries }, sharers_hash, lacks_yours }| {
        let (bucket, key) = (key.bucket().clone(), key.key().clone());
        v1::RegionGrant { bucket, key, state_hash: hash, expires_ms, retries, regions_hash: sharers_hash, lacks_yours }
    };
    v1::RegionGrants { grants: grants.into_iter().map(one).collect() }
}

fn grants_from_wire(m: v1::RegionGrants) -> Result<Vec<Grant>, Malformed> {
    let one = |m: v1::RegionGrant| {
        let candidate =
            Candidate { key: key(m.bucket, m.key)?, hash: m.state_hash, expires_ms: m.expires_ms, retries: m.retries };
        Ok(Grant { candidate, sharers_hash: m.regions_hash, lacks_yours: m.lacks_yours })
    };
    limited(m.grants)?.into_iter().map(one).collect()
}

fn note_to_wire(Note { key, op, step }: Note) -> v1::RegionNote {
    let (step, item_hash) = match step {
        NoteStep::Pause => (1, 0),
        NoteStep::Drained => (2, 0),
        NoteStep::Checkpoint(item_hash) => (3, item_hash),
        NoteStep::Cancel => (4, 0),
    };
    v1::RegionNote { bucket: key.bucket().clone(), key: key.key().clone(), op, step, item_hash }
}

/// A step that this release does not know ends the attempt.
fn note_from_wire(m: v1::RegionNote) -> Result<Note, Malformed> {
    let step = match m.step {
        1 => NoteStep::Pause,
        2 => NoteStep::Drained,
        3 => NoteStep::Checkpoint(m.item_hash),
        _ => NoteStep::Cancel,
    };
    Ok(Note { key: key(m.bucket, m.key)?, op: m.op, step })
}

fn progress_to_wire(progress: Progress) -> v1::RegionProgress {
    v1::RegionProgress {
        node: progress.node,
        members: progress.members,
        write_quorum: progress.write_quorum,
        keys_pending: progress.keys_pending,
        partitions_syncing: progress.partitions_syncing,
        is_filling: progress.is_filling,
        lag_ms: progress.lag_ms,
        oldest_ms: progress.oldest_ms,
        hints: progress.hints,
        is_linking: progress.is_linking,
        is_relaying: progress.is_relaying,
        syncs: progress.syncs.map(syncs_to_wire),
    }
}

fn progress_from_wire(m: v1::RegionProgress) -> Progress {
    Progress {
        node: m.node,
        members: m.members,
        write_quorum: m.write_quorum,
        keys_pending: m.keys_pending,
        partitions_syncing: m.partitions_syncing,
        is_filling: m.is_filling,
        lag_ms: m.lag_ms,
        oldest_ms: m.oldest_ms,
        hints: m.hints,
        is_linking: m.is_linking,
        is_relaying: m.is_relaying,
        syncs: m.syncs.map(syncs_from_wire),
    }
}

fn syncs_to_wire(SyncReasons { lost_version, asked_ms }: SyncReasons) -> v1::SyncReasons {
    v1::SyncReasons { lost_version, asked_ms }
}

fn syncs_from_wire(v1::SyncReasons { lost_version, asked_ms }: v1::SyncReasons) -> SyncReasons {
    SyncReasons { lost_version, asked_ms }
}

fn greeting_to_wire(greeting: Greeting) -> v1::RegionGreeting {
    let Greeting {
        name,
        identity,
        key_bytes_max,
        value_bytes_max,
        reap_after_ms,
        has_given_up,
        is_current,
        buckets,
        ..
    } = greeting;
    let region = |(name, id): (String, Option<RegionId>)| v1::GreetedRegion { name, id: id.unwrap_or_default().0 };
    let bucket = |(name, GreetedBucket { is_newcomer, is_linked, regions })| v1::GreetedBucket {
        name,
        is_newcomer,
        is_linked,
        regions: regions.into_iter().map(region).collect(),
    };
    v1::RegionGreeting {
        name,
        cluster_id: cluster_to_wire(identity.cluster),
        id: identity.id.0,
        key_bytes_max,
        value_bytes_max,
        reap_after_ms,
        has_given_up,
        buckets: buckets.into_iter().map(bucket).collect(),
        is_current,
        protocol: PROTOCOL,
        level: Some(greeting.level),
        wall_ms: greeting.wall_ms,
        syncs: Some(syncs_to_wire(greeting.syncs)),
        predecessors: greeting.predecessors.into_iter().map(cluster_to_wire).collect(),
        reap_blockers: greeting.reap_blockers,
        caches: greeting.caches.into_iter().map(caches::greeted_to_wire).collect(),
    }
}

fn greeting_from_wire(m: v1::RegionGreeting) -> Result<Greeting, Malformed> {
    let v1::RegionGreeting { name, key_bytes_max, value_bytes_max, reap_after_ms, has_given_up, is_current, .. } = m;
    if m.protocol != PROTOCOL {
        return Err(Malformed("its release stores states in another way; upgrade the region with the older release"));
    }
    let cluster = cluster_from_wire(&m.cluster_id).ok_or(Malformed("a greeting without a cluster id"))?;
    let region = |m: v1::GreetedRegion| (m.name, (m.id != 0).then_some(RegionId(m.id)));
    let bucket = |v1::GreetedBucket { name, is_newcomer, is_linked, regions }| {
        (name, GreetedBucket { is_newcomer, is_linked, regions: regions.into_iter().map(region).collect() })
    };
    let (identity, buckets) = (Identity { cluster, id: RegionId(m.id) }, m.buckets.into_iter().map(bucket).collect());
    let blockers = m.reap_blockers.into_iter().filter(|name| name.len() <= MEMBER_TEXT_BYTES_MAX);
    Ok(Greeting {
        name,
        identity,
        key_bytes_max,
        value_bytes_max,
        reap_after_ms,
        has_given_up,
        is_current,
        buckets,
        level: m.level.unwrap_or(UNNAMED_LEVEL),
        wall_ms: m.wall_ms,
        syncs: m.syncs.map(syncs_from_wire).unwrap_or_default(),
        predecessors: limited(m.predecessors)?.iter().filter_map(|id| cluster_from_wire(id)).collect(),
        reap_blockers: blockers.take(BLOCKERS_MAX).collect(),
        caches: m.caches.into_iter().map(caches::greeted_from_wire).collect(),
    })
}

fn cluster_to_wire(cluster: ClusterId) -> Bytes {
    Bytes::copy_from_slice(&cluster.0.to_be_bytes())
}

/// Reads a cluster id, or returns `None` if there are not exactly 16 bytes.
pub(super) fn cluster_from_wire(bytes: &[u8]) -> Option<ClusterId> {
    bytes.try_into().ok().map(|bytes| ClusterId(u128::from_be_bytes(bytes)))
}
