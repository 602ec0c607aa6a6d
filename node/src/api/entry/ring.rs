//! The part of the layout that clients need to find the owners of a key.

use driftkv_core::layout::Layout;
use driftkv_proto::v1;
use driftkv_wire::admin;

/// The ring of `layout`, as the node `answered_by` sends it. It leaves out the addresses of peers and administrators.
pub fn ring(layout: &Layout, answered_by: &str, is_cut_off: bool, last_write_wins: Vec<String>) -> v1::RingReply {
    let v1::Layout { version, cluster_id, partitions, replication_factor, members, owners, leader, .. } =
        admin::layout(Some(layout));
    let leader = members.iter().find(|member| member.incarnation == leader).map(|member| member.name.clone());
    let node =
        |member: v1::Member| v1::RingNode { name: member.name, zone: member.zone, address: member.client_address };
    v1::RingReply {
        version,
        cluster_id,
        partitions,
        replication_factor,
        nodes: members.into_iter().map(node).collect(),
        owners,
        leader: leader.unwrap_or_default(),
        answered_by: answered_by.to_owned(),
        is_cut_off,
        last_write_wins,
    }
}
