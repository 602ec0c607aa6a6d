//! Keeps `up` from moving a copy of a data directory to other ports while its original runs.
//! The nodes would refuse that too, but only after `up` has noted the new ports.

use std::fs;

use driftkv_admin::{self as admin, AdminEndpoint, GRACE};
use driftkv_proto::v1::StatusReply;

use super::plan::Plan;
use crate::cluster_file::{ClusterFile, NodeEntry};
use crate::error::Failure;

/// Refuses if a node of this directory answers at the ports that it had `before`.
pub async fn check_absent(plan: &Plan, before: &ClusterFile) -> Result<(), Failure> {
    let has_moved = |old: &&NodeEntry| plan.nodes.iter().all(|node| node.name != old.name || node.admin() != old.admin);
    let endpoint = |old: &NodeEntry| AdminEndpoint::new(&plan.connector, &old.name, old.admin.clone());
    let old: Vec<AdminEndpoint> = before.nodes.iter().filter(has_moved).map(endpoint).collect();
    let answers = admin::statuses_soon(&old, GRACE).await;
    let found = answers.iter().find(|(_, answer)| answer.as_ref().is_ok_and(|status| has_data_of(plan, status)));
    let Some((original, _)) = found else { return Ok(()) };
    let message = format!("this data directory is a copy: its node {} runs at {}", original.name, original.address);
    Err(Failure::failed(message).hint(
        "Nothing was started. To run the copy beside its original, add --restore.\n\
         To move the cluster to other ports, stop the original first.",
    ))
}

fn has_data_of(plan: &Plan, node: &StatusReply) -> bool {
    let stored = plan.nodes.iter().filter_map(|ours| fs::read_to_string(ours.data.join("incarnation")).ok());
    stored.into_iter().any(|digits| u64::from_str_radix(digits.trim(), 16) == Ok(node.incarnation))
}
