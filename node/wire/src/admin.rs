//! Converts the requests of operators and the answers to them.
//! Invariant: a bootstrap request becomes a layout only if it keeps every rule of `Layout::first`.
//! Otherwise the operator gets the full text of that rule's error.
//! Not here: faults, which the node reads itself, and how the status is collected, which core does.

use bytes::Bytes;
use driftkv_core::config::{KEY_BYTES_CEILING, Mode};
use driftkv_core::effect::{
    AdminRequest, BackupHold, DamagedKey, LargeKey, NodeState, PartitionDigest, Peeked, PeerStatus, Status,
    SurveyStatus,
};
use driftkv_core::id::{ClusterId, Incarnation, Key, PartitionId};
use driftkv_core::layout::{Duty, Edit, Former, Layout, Member, Order, Restored, Slot};
use driftkv_core::message::Mark;
use driftkv_core::quota::QuotaUsage;
use driftkv_proto::v1;
use prost::Message;

use super::{client, regions};
use crate::caches;

/// How many keys one peek may ask for.
const PEEK_KEYS_MAX: usize = 1_000;
/// How many keys one request may give up.
const GIVE_UP_KEYS_MAX: usize = 1_000;
/// How many bytes the values or names in a reply may have together. gRPC clients accept
/// messages of up to 4 MiB by default.
pub const REPLY_BYTES_MAX: usize = 3 << 20;

/// What a node reports about itself that core does not know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct About {
    /// The identity of its data directory.
    pub incarnation: Incarnation,
    /// Its name.
    pub name: String,
    /// Its zone, which may be empty.
    pub zone: String,
    /// The settings that a bootstrap must not contradict.
    pub started_with: v1::StartedWith,
}

/// Makes the layout that a bootstrap request asks for.
///
/// Errors: a sentence for the operator. Nothing was adopted.
pub fn bootstrap(request: v1::BootstrapRequest) -> Result<Layout, String> {
    let cluster_id: [u8; 16] = request.cluster_id.as_ref().try_into().map_err(|_| {
        format!("cluster_id has {} bytes; allowed is 16, chosen at random for each cluster", request.cluster_id.len())
    })?;
    if let Some(member) = request.members.iter().find(|member| member.incarnation == 0) {
        return Err(format!("member {:?} has no incarnation; `Status` of that node reports it", member.name));
    }
    let members = request.members.into_iter().map(member_from_wire).collect();
    let cluster_id = ClusterId(u128::from_be_bytes(cluster_id));
    let mode = v1::Mode::try_from(request.mode)
        .map_err(|_| format!("mode {} is not known to this version; allowed is 0 to 2", request.mode))?;
    Layout::first(cluster_id, request.partitions, request.replication_factor, members)
        .and_then(|layout| layout.in_mode(mode_from_wire(mode)))
        .map_err(|e| e.to_string())
}

/// The wire form of a mode.
pub fn mode(mode: Mode) -> v1::Mode {
    match mode {
        Mode::Leaderless => v1::Mode::Leaderless,
        Mode::Leader => v1::Mode::Leader,
        Mode::UnsafeLeader => v1::Mode::UnsafeLeader,
    }
}

fn mode_from_wire(mode: v1::Mode) -> Mode {
    match mode {
        v1::Mode::Leaderless => Mode::Leaderless,
        v1::Mode::Leader => Mode::Leader,
        v1::Mode::UnsafeLeader => Mode::UnsafeLeader,
    }
}

/// The wire form of a layout. Without a layout, the version is 0 and all other fields are empty.
pub fn layout(layout: Option<&Layout>) -> v1::Layout {
    let Some(layout) = layout else { return v1::Layout::default() };
    let index = |node| layout.members.partition_point(|member| member.incarnation < node) as u32;
    let slots = || layout.rows().flat_map(|(partition, row)| row.iter().map(move |slot| (partition, *slot)));
    let with_duty =
        |duty| layout.members.iter().filter(|m| layout.duty(m.incarnation) == duty).map(|m| m.incarnation.0).collect();
    let former =
        |&Former { incarnation, version, is_lost }| v1::FormerMember { incarnation: incarnation.0, version, is_lost };
    v1::Layout {
        version: layout.version,
        cluster_id: cluster_id_bytes(layout.cluster_id),
        partitions: layout.partitions,
        replication_factor: layout.replication_factor,
        members: layout.members.iter().map(member_to_wire).collect(),
        owners: slots().map(|(_, slot)| index(slot.owner())).collect(),
        goal: layout.rows().flat_map(|(partition, _)| layout.goal_of(partition)).copied().map(index).collect(),
        moves: slots().filter_map(slot_move).collect(),
        slots_left: layout.rows().map(|(partition, _)| layout.unsettled_slots(partition) as u32).sum(),
        draining: with_duty(Duty::Drain),
        leaving: with_duty(Duty::Leave),
        former: layout.former.iter().map(former).collect(),
        move_bytes_per_second: layout.move_rate,
        decided: layout.decided,
        proposed_at_ms: layout.proposed_at_ms,
        mode: mode(layout.mode()).into(),
        leader: layout.leader.map_or(0, |leader| leader.incarnation.0),
        term: layout.leader.map_or(0, |leader| leader.term),
        leader_since_ms: layout.leader.map_or(0, |leader| leader.since_ms),
        regions: regions::declared(&layout.regions),
        regions_gone: regions::gone(&layout.regions),
        ring_version: Some(layout.ring_version()).filter(|it| *it < layout.version).unwrap_or(0),
        caches: layout.caches.iter().map(caches::declared).collect(),
    }
}

fn slot_move((partition, slot): (PartitionId, Slot)) -> Option<v1::SlotMove> {
    let (from, to, is_copied) = match slot {
        Slot::Held(_) => return None,
        Slot::Joining(reader, joiner) => (reader.0, joiner.node.0, false),
        Slot::Leaving(reader, leaver) => (leaver.0, reader.0, true),
        Slot::Filling(joiner) => (0, joiner.node.0, false),
    };
    Some(v1::SlotMove { partition: partition.0, from, to, is_copied })
}

/// The reply to a request for the last versions of the layout.
pub fn layouts_reply(layouts: &[Layout]) -> v1::GetLayoutsReply {
    let one =
        |one: &Layout| v1::Layout { owners: Vec::new(), goal: Vec::new(), moves: Vec::new(), ..layout(Some(one)) };
    v1::GetLayoutsReply { layouts: layouts.iter().map(one).collect() }
}

/// Checks that `address` has the form `host:port`. `field` names it in the error.
///
/// Errors: a sentence for the operator.
pub fn check_address(field: &str, address: &str) -> Result<(), String> {
    let is_whole = address.rsplit_once(':').is_some_and(|(host, port)| {
        let is_host = !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || c == '/');
        is_host && port.parse::<u16>().is_ok_and(|port| port > 0)
    });
    if is_whole { Ok(()) } else { Err(format!("{field} {address:?} is no address; write HOST:PORT")) }
}

/// A node's state as the contract has it.
pub fn state(state: NodeState) -> driftkv_proto::NodeState {
    use driftkv_proto::NodeState as Wire;
    match state {
        NodeState::Empty => Wire::Empty,
        NodeState::Fencing => Wire::Fencing,
        NodeState::Displaced => Wire::Displaced,
        NodeState::Serving => Wire::Serving,
        NodeState::Stopping => Wire::Stopping,
        NodeState::Halted => Wire::Halted,
        NodeState::Restoring => Wire::Restoring,
        NodeState::Retiring => Wire::Retiring,
        NodeState::Retired => Wire::Retired,
    }
}

/// The edits that an operator asks for, at the time `at_ms`.
///
/// Errors: a sentence for the operator, if an address is none. Nothing has changed.
pub fn edit(request: v1::EditLayoutRequest, at_ms: u64) -> Result<AdminRequest, String> {
    let gone = |id: &Bytes| regions::cluster_from_wire(id).ok_or("regions_gone: a cluster id has 16 bytes");
    let order = Order {
        regions_gone: request.regions_gone.iter().map(gone).collect::<Result<_, _>>()?,
        regions: request.regions.map(regions::declaration).transpose()?,
        edits: request.edits.into_iter().map(member_edit).collect::<Result<_, _>>()?,
        newcomers: request.newcomers.into_iter().map(newcomer).collect::<Result<_, _>>()?,
        lost: request.lost.into_iter().map(Incarnation).collect(),
        accepts_loss: request.accept_loss,
        move_rate: request.move_bytes_per_second,
        caches: request.caches.into_iter().map(caches::order).collect(),
    };
    Ok(match request.dry_run {
        true => AdminRequest::Preview(order),
        false => AdminRequest::Propose { expected_version: request.expected_version, order, at_ms },
    })
}

fn member_edit(edit: v1::MemberEdit) -> Result<Edit, String> {
    let v1::MemberEdit { incarnation, zone, capacity, client_address, peer_address, admin_address, duty } = edit;
    for (field, address) in
        [("client_address", &client_address), ("peer_address", &peer_address), ("admin_address", &admin_address)]
    {
        address.iter().try_for_each(|address| check_address(field, address))?;
    }
    let duty = duty.map(|number| match v1::Duty::try_from(number) {
        Ok(v1::Duty::Own) => Ok(Duty::Own),
        Ok(v1::Duty::Drain) => Ok(Duty::Drain),
        Ok(v1::Duty::Leave) => Ok(Duty::Leave),
        Err(_) => Err(format!("duty {number} is not known to this version; allowed is 0 to 2")),
    });
    let (incarnation, duty) = (Incarnation(incarnation), duty.transpose()?);
    Ok(Edit { incarnation, zone, capacity, client_address, peer_address, admin_address, duty })
}

fn newcomer(member: v1::Member) -> Result<Member, String> {
    if member.incarnation == 0 {
        return Err(format!("member {:?} has no incarnation; `Status` of that node reports it", member.name));
    }
    check_address("client_address", &member.client_address)?;
    check_address("peer_address", &member.peer_address)?;
    check_address("admin_address", &member.admin_address)?;
    Ok(member_from_wire(member))
}

/// The restore that an operator asks for.
///
/// Errors: a sentence for the operator. Nothing has changed.
pub fn restore(request: v1::RestoreRequest) -> Result<AdminRequest, String> {
    let node = |node: v1::RestoredMember| {
        let (member, from) = (
            newcomer(node.member.unwrap_or_default())?,
            (node.restored_from != 0).then_some(Incarnation(node.restored_from)),
        );
        let age = node.age.unwrap_or_default();
        let mark = Mark { version: age.last_version, op: age.last_number };
        let restore_floor = Mark { version: age.floor_version, op: age.floor_number };
        Ok(Restored { member, from, hold: node.hold, layout_version: node.layout_version, mark, restore_floor })
    };
    let nodes = request.members.into_iter().map(node).collect::<Result<_, String>>()?;
    Ok(AdminRequest::Restore { nodes, accepts_loss: request.accept_loss })
}

/// The wire form of a hold.
pub fn hold(BackupHold { id, until_ms }: BackupHold) -> v1::BackupHold {
    v1::BackupHold { id, until_ms }
}

/// The reply to an edit of the layout. `hash` is the hash of the layout.
pub fn edit_reply(version: u64, hash: u128, is_new: bool) -> v1::EditLayoutReply {
    v1::EditLayoutReply { version, layout_hash: Bytes::copy_from_slice(&hash.to_be_bytes()), is_new, preview: None }
}

/// The state of the node as core knows it. The caller adds the faults and the counts of syncs.
pub fn status(about: &About, status: Status) -> v1::StatusReply {
    let name = |target: Incarnation| {
        let peer = status.peers.iter().find(|peer| peer.incarnation == target);
        peer.map_or_else(String::new, |peer| peer.name.clone())
    };
    let hint = |(target, hints, bytes): &(Incarnation, u64, u64)| v1::HintStatus {
        target: target.0,
        name: name(*target),
        hints: *hints,
        bytes: *bytes,
    };
    let leadership = status.leader.map(|leader| v1::Leadership {
        mode: if leader.is_unsafe { v1::Mode::UnsafeLeader } else { v1::Mode::Leader }.into(),
        leader: leader.incarnation.0,
        name: if leader.incarnation == about.incarnation { about.name.clone() } else { name(leader.incarnation) },
        term: leader.term,
        since_ms: leader.since_ms,
        age_ms: status.age_ms,
        leads: status.leads,
    });
    let moves = v1::MoveStatus {
        slots_left: status.moves.slots_left,
        blocked_by: status.moves.blocked_by.iter().copied().map(name).collect(),
        partitions_copying: status.moves.copying,
        partitions_deleting: status.moves.sweeping,
        bytes_copied: status.moves.bytes_copied,
        bytes_stored: status.moves.bytes_stored,
    };
    v1::StatusReply {
        leadership,
        moves: Some(moves),
        reaping: Some(crate::reap::status(&status.reaping, |node| {
            if node == about.incarnation { about.name.clone() } else { name(node) }
        })),
        index: Some(v1::IndexStatus {
            bytes: status.index.bytes,
            bytes_max: status.index.bytes_max,
            is_full: status.index.is_full,
        }),
        shared_pops: status.shared_pops.iter().map(shared_pops).collect(),
        large_keys: status.large_keys.iter().map(large_key).collect(),
        quotas: status.quotas.iter().cloned().map(quota_usage).collect(),
        caches: status.caches.iter().map(caches::status).collect(),
        age: status.restoring.map(|_| copy_age(status.mark, status.restore_floor)),
        hold: status.hold.map(hold),
        restored_from: status.restoring.map_or(0, |old| old.0),
        incarnation: about.incarnation.0,
        name: about.name.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        boot: status.boot.into(),
        synced_commit: status.synced.0,
        cluster_id: status.cluster.map(cluster_id_bytes).unwrap_or_default(),
        layout_version: status.layout_version,
        state: state(status.state).to_string(),
        health: crate::health::to_wire(status.health).into(),
        hints: status.hints.iter().map(hint).collect(),
        partitions_owned: status.partitions_owned,
        partitions_built: status.partitions_built,
        partitions_dirty: status.partitions_dirty,
        keys: status.keys,
        operations_in_flight: status.in_flight,
        counters: status.counters.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
        zone: status.zone.unwrap_or_else(|| about.zone.clone()),
        peers: status.peers.into_iter().map(peer).collect(),
        survey: Some(survey(status.survey)),
        region: status.region,
        regions: status.regions.into_iter().map(regions::status).collect(),
        started_with: Some(about.started_with.clone()),
        ..v1::StatusReply::default()
    }
}

/// The reply to a bootstrap. `hash` is the hash of the layout.
pub fn bootstrap_reply(version: u64, hash: u128, was_adopted: bool) -> v1::BootstrapReply {
    v1::BootstrapReply { version, layout_hash: Bytes::copy_from_slice(&hash.to_be_bytes()), was_adopted }
}

/// The reply to a request for the digest of one partition.
pub fn digest_reply(root: u64, keys: u64, is_built: bool) -> v1::DigestReply {
    v1::DigestReply { root: Bytes::copy_from_slice(&root.to_be_bytes()), keys, is_built }
}

/// The reply to a request for the digests of all partitions.
pub fn digests_reply(digests: Vec<PartitionDigest>) -> v1::DigestsReply {
    let digest = |digest: PartitionDigest| v1::PartitionDigest {
        partition: digest.partition.0,
        root: digest.root,
        keys: digest.keys,
        is_built: digest.is_built,
    };
    v1::DigestsReply { partitions: digests.into_iter().map(digest).collect() }
}

/// The keys that a peek asks for.
///
/// Errors: a sentence for the caller, if there are too many keys or one is too long.
pub fn peek(request: v1::PeekRequest) -> Result<Vec<Key>, String> {
    let count = request.keys.len();
    if count > PEEK_KEYS_MAX {
        return Err(format!("keys: there are {count}; allowed are {PEEK_KEYS_MAX}"));
    }
    let ceiling = KEY_BYTES_CEILING as usize;
    let mut lengths = request.keys.iter().map(|key| key.len()).chain([request.bucket.len()]);
    if let Some(length) = lengths.find(|length| *length > ceiling) {
        return Err(format!("keys: a bucket or a key has {length} bytes; allowed are {ceiling}"));
    }
    let bucket = request.bucket;
    Ok(request.keys.into_iter().map(|key| client::key(bucket.clone(), key)).collect())
}

/// The reply to a peek.
///
/// Errors: a sentence for the caller, if the reply would be too large.
pub fn peek_reply(peeked: Vec<Peeked>) -> Result<v1::PeekReply, String> {
    let bytes: usize = peeked.iter().flat_map(|peeked| &peeked.values).map(Bytes::len).sum();
    if bytes > REPLY_BYTES_MAX {
        return Err(format!("the values have {bytes} bytes; allowed are {REPLY_BYTES_MAX}: ask for fewer keys"));
    }
    let key =
        |peeked: Peeked| v1::PeekedKey { is_owned: peeked.is_owned, is_known: peeked.is_known, values: peeked.values };
    Ok(v1::PeekReply { keys: peeked.into_iter().map(key).collect() })
}

/// The reply with as many of these `keys` as fit. The node has `count` damaged keys in all.
pub fn damage_reply(keys: Vec<DamagedKey>, count: u64) -> v1::DamageReply {
    let name = |key: Key| v1::KeyName {
        bucket: String::from_utf8_lossy(&key.bucket_name()).into_owned(),
        key: key.key().clone(),
        is_map: key.is_map(),
        is_redis: key.is_redis(),
    };
    let key = |DamagedKey { position, key, is_lost, waits_for }| v1::DamagedKey {
        position,
        name: key.map(name),
        is_lost,
        waits_for: waits_for.iter().map(|node| node.0).collect(),
    };
    let mut bytes = 0;
    let fits = |key: &v1::DamagedKey| {
        bytes += key.encoded_len();
        bytes <= REPLY_BYTES_MAX
    };
    v1::DamageReply { keys: keys.into_iter().map(key).take_while(fits).collect(), count }
}

/// The positions of the keys that an operator gives up, each of them once.
///
/// Errors: a sentence for the operator, if there are too many. Nothing has changed.
pub fn give_up(v1::GiveUpRequest { mut positions, .. }: v1::GiveUpRequest) -> Result<Vec<u64>, String> {
    if positions.len() > GIVE_UP_KEYS_MAX {
        return Err(format!("positions: there are {}; allowed are {GIVE_UP_KEYS_MAX}", positions.len()));
    }
    positions.sort_unstable();
    positions.dedup();
    Ok(positions)
}

fn survey(SurveyStatus { level, level_needed, refused, clock_offsets_ms }: SurveyStatus) -> v1::SurveyStatus {
    v1::SurveyStatus { level, level_needed, refused, clock_offsets_ms: clock_offsets_ms.into_iter().collect() }
}

fn peer(peer: PeerStatus) -> v1::PeerStatus {
    v1::PeerStatus {
        incarnation: peer.incarnation.0,
        name: peer.name,
        is_connected: peer.is_connected,
        health: crate::health::to_wire(peer.health).into(),
        is_reachable: peer.is_reachable,
        rumour: peer.rumour.to_owned(),
        missed_deadlines: peer.missed_deadlines,
        anti_entropy_rounds: peer.anti_entropy_rounds,
        boot: peer.boot.into(),
    }
}

fn cluster_id_bytes(id: ClusterId) -> Bytes {
    Bytes::copy_from_slice(&id.0.to_be_bytes())
}

fn member_to_wire(member: &Member) -> v1::Member {
    v1::Member {
        incarnation: member.incarnation.0,
        name: member.name.clone(),
        zone: member.zone.clone(),
        capacity: member.capacity,
        client_address: member.client_address.clone(),
        peer_address: member.peer_address.clone(),
        admin_address: member.admin_address.clone(),
    }
}

fn member_from_wire(member: v1::Member) -> Member {
    Member {
        incarnation: Incarnation(member.incarnation),
        name: member.name,
        zone: member.zone,
        capacity: member.capacity,
        client_address: member.client_address,
        peer_address: member.peer_address,
        admin_address: member.admin_address,
    }
}

fn shared_pops((bucket, count): (&Bytes, &u64)) -> v1::SharedPops {
    v1::SharedPops { bucket: String::from_utf8_lossy(bucket).into_owned(), count: *count }
}

fn large_key(LargeKey { key, limit, used, max }: &LargeKey) -> v1::LargeKey {
    let (bucket, limit) = (String::from_utf8_lossy(&key.bucket_name()).into_owned(), (*limit).to_owned());
    v1::LargeKey { bucket, key: key.key().clone(), is_redis: key.is_redis(), limit, used: *used, max: *max }
}

fn quota_usage(QuotaUsage { name, is_user, quota, keys, bytes }: QuotaUsage) -> v1::QuotaUsage {
    v1::QuotaUsage { name, is_user, keys, bytes, keys_max: quota.keys_max, bytes_max: quota.bytes_max }
}

fn copy_age(last: Mark, floor: Mark) -> v1::CopyAge {
    v1::CopyAge {
        last_version: last.version,
        last_number: last.op,
        floor_version: floor.version,
        floor_number: floor.op,
    }
}
