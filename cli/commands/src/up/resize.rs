//! Makes the members of a running `up` those of its manifest. The nodes with the highest numbers join or leave.
//! Each turn decides from what the nodes say then, so the next `up` goes on after an interruption, also
//! towards another number.
//! Invariant: a node runs, and stays in `cluster.json`, until it is no member and nobody needs its vote.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use driftkv_admin::caches::ring_version;
use driftkv_admin::membership::Changes;
use driftkv_admin::settle::{self, Candidate};
use driftkv_admin::view::View;
use driftkv_admin::{AdminEndpoint, NodeState};
use driftkv_proto::v1::{EditLayoutRequest, Layout, MemberEdit, StatusReply};
use tokio::time::sleep;

use super::plan::{NodePlan, Plan};
use super::say;
use crate::cluster_file::ClusterFile;
use crate::error::Failure;
use crate::layout::preview::Pace;
use crate::layout::progress::{self, POLL, Ticker};
use crate::layout::{join, named};
use crate::style::count;

/// The limit of a cluster in which nobody has set one, as in the nodes.
const BYTES_PER_SECOND_DEFAULT: u64 = 32 << 20;

/// Whether nodes have to join or leave, or are doing so.
pub fn is_needed(plan: &Plan, layout: &Layout) -> bool {
    let lacks_one = !changes(plan, layout).missing.is_empty();
    lacks_one || !plan.surplus().is_empty() || !progress::is_settled(layout)
}

/// Returns when the members are those of the manifest and all partitions are in place. It reports what stands
/// in the way and tries again, because the cluster serves meanwhile. Returns the end in words.
pub async fn run(plan: &Plan) -> String {
    let mut ticker = Ticker::default();
    loop {
        let line = match turn(plan).await {
            Ok(None) => return outcome(plan).await,
            Ok(Some(open)) => open,
            Err(failure) => format!("waiting: {failure}"),
        };
        if ticker.admits(&line) {
            say(&format!("{line}\n"));
        }
        sleep(POLL).await;
    }
}

async fn outcome(plan: &Plan) -> String {
    let view = View::look(&plan.admin_endpoints()).await;
    let is_whole = view.is_ok_and(|view| view.members().count() >= plan.wanted().len());
    let how = if is_whole { "and all partitions are in place" } else { "but not all of them serve" };
    format!("{} has {} now, {how}\n", plan.name, count(plan.spec.replicas.into(), "node"))
}

/// Takes the next step. Returns what is still open.
async fn turn(plan: &Plan) -> Result<Option<String>, Failure> {
    let view = View::look(&plan.admin_endpoints()).await?;
    guide_former(plan, &view).await?;
    let changes = changes(plan, &view.layout);
    let edits = [changes.edits(), relocations(plan, &view.layout)].concat();
    let mut request = EditLayoutRequest { edits, ..EditLayoutRequest::default() };
    let absent: Vec<&NodePlan> =
        changes.missing.iter().filter_map(|ordinal| plan.nodes.get(*ordinal as usize)).collect();
    for node in absent.iter().take(view.room()) {
        if let Some(found) = view.outsiders().find(|(_, status)| status.name == node.name) {
            join::check(&view.layout, &found.1)?;
            request.newcomers.push(node.member(join::emptied(&view.layout, found).await?));
        }
    }
    if request != EditLayoutRequest::default() {
        let version = view.propose(request).await?.version;
        return Ok(Some(format!("changing to {}, with layout {version}", count(plan.spec.replicas.into(), "node"))));
    }
    if let Some(NodePlan { name, log, .. }) = absent.first() {
        return Ok(Some(format!("waiting: {name} must answer before it can join; see {}", log.display())));
    }
    let joiners: Vec<u64> = view.members().map(|(_, status)| status.incarnation).collect();
    let leavers: Vec<u64> = view.layout.former.iter().map(|former| former.incarnation).collect();
    let witnesses = view.members().filter(|(_, status)| status.layout_version >= ring_version(&view.layout)).count();
    let is_known = plan.surplus().is_empty() || witnesses * 2 > plan.wanted().len();
    let unknown = || (!is_known).then(|| "waiting: most members must have the newest layout".to_owned());
    Ok(progress::open(&view, &joiners, &leavers).or_else(unknown))
}

/// Who must join, who must leave, and who must stay after all.
fn changes<'a>(plan: &Plan, layout: &'a Layout) -> Changes<'a> {
    let ordinal = |name: &str| plan.nodes.iter().position(|node| node.name == name).map(|index| index as u32);
    let wanted: Vec<String> = plan.wanted().iter().map(|node| node.name.clone()).collect();
    Changes::plan(layout, &wanted, ordinal)
}

/// The edits for members that have another place than the layout says.
fn relocations(plan: &Plan, layout: &Layout) -> Vec<MemberEdit> {
    let mut edits = Vec::new();
    for node in &plan.nodes {
        let Some(member) = named(layout, &node.name) else { continue };
        let status = StatusReply { incarnation: member.incarnation, ..StatusReply::default() };
        edits.extend(settle::edits(std::slice::from_ref(node), &[status], layout));
    }
    edits
}

/// Tells former members where the others are. They must reach them to retire, and the ports may have changed.
async fn guide_former(plan: &Plan, view: &View) -> Result<(), Failure> {
    let is_former = |node: &&NodePlan| {
        view.outsiders()
            .any(|(_, s)| s.name == node.name && matches!(s.state(), NodeState::Fencing | NodeState::Retiring))
    };
    let former: Vec<NodePlan> = plan.nodes.iter().filter(is_former).cloned().collect();
    let places = view.layout.members.iter().map(|member| MemberEdit {
        incarnation: member.incarnation,
        peer_address: Some(member.peer_address.clone()),
        ..MemberEdit::default()
    });
    Ok(settle::meet(&former, &places.collect::<Vec<_>>()).await?)
}

/// What `up` would do to the cluster `before`, if all nodes have equal shares. Running nodes say how much data
/// they have. Otherwise the size of their files stands for it.
pub async fn preview(plan: &Plan, before: &ClusterFile) -> String {
    let (old, new) = (before.nodes.len(), plan.wanted().len());
    if old == new {
        return format!("{} would resume with its {}\n", plan.name, count(new as u64, "node"));
    }
    let (partitions, changed) = (u64::from(before.partitions), old.abs_diff(new) as u64);
    let copies = (partitions * u64::from(before.replication_factor)).max(1);
    let nodes = before.nodes.iter().map(|node| AdminEndpoint::new(&plan.connector, &node.name, &node.admin));
    let view = if plan.check_idle().is_ok() { None } else { View::look(&nodes.collect::<Vec<_>>()).await.ok() };
    let pace = view.as_ref().map(Pace::of).unwrap_or_else(|| {
        let bytes: u64 = plan
            .nodes
            .iter()
            .take(old)
            .map(|node| bytes_in(&node.data.join("log")) + bytes_in(&node.data.join("db")))
            .sum();
        Pace { partitions, partition_bytes: bytes / copies, bytes_per_second: BYTES_PER_SECOND_DEFAULT }
    });
    let moved = copies * changed / old.max(new) as u64;
    let (verb, receivers) = if new > old { ("join", changed) } else { ("leave", new as u64) };
    let names: Vec<&str> = plan.nodes.iter().skip(old.min(new)).map(|node| node.name.as_str()).collect();
    let guess = match view {
        Some(_) => "",
        None => "The nodes do not run, so this counts all their files and assumes the default limit.\n",
    };
    format!(
        "{} would {verb}\nabout {}\n{guess}",
        names.join(", "),
        pace.sentence(moved, moved.div_ceil(receivers.max(1)))
    )
}

/// The space that the files below `directory` take. The journals of earlier releases are longer than that.
fn bytes_in(directory: &Path) -> u64 {
    let size = |entry: fs::DirEntry| {
        let file = entry.metadata().ok()?;
        Some(if file.is_dir() { bytes_in(&entry.path()) } else { file.len().min(file.blocks() * 512) })
    };
    fs::read_dir(directory).into_iter().flatten().flatten().filter_map(size).sum()
}
