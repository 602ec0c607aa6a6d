//! Brings up a data directory that has run before, although some of its nodes may have lost their data.
//! Invariant: nothing here gives up a member, because its directory may yet be put back. A person decides
//! that, with `driftkv layout replace`.
//! Not here: nodes that join or leave (`resize`).

use std::collections::BTreeMap;

use driftkv_proto::v1::{Layout, StatusReply};

use super::group::Group;
use super::plan::{NodePlan, Plan};
use super::process::last_line;
use super::resize;
use super::settle::{self, Candidate, LIVE_MAX};
use crate::backup::restore;
use crate::error::Failure;
use crate::layout::{self, view::View};
use crate::style::hex;

/// How the nodes came up.
pub struct Resumed {
    /// What to tell the person, in one line or more.
    pub words: String,
    /// Whether the layout has yet to follow the manifest.
    pub needs_resize: bool,
}

/// Waits until all members serve that can. Fails if a node of a new cluster dies, or all with data do.
/// `restore`: the nodes run on copies, and whether writes may be missing from them.
pub async fn resume(plan: &Plan, group: &mut Group, restore: Option<bool>) -> Result<Resumed, Failure> {
    let mut dead: BTreeMap<String, Failure> = BTreeMap::new();
    loop {
        // A disk that was rolled back is found out only after its node has answered.
        let (name, failure) = tokio::select! {
            resumed = attempt(plan, &dead, restore) => return resumed,
            death = group.next_death(plan, |name| !dead.contains_key(name)) => death,
        };
        dead.insert(name, failure);
    }
}

async fn attempt(plan: &Plan, dead: &BTreeMap<String, Failure>, restore: Option<bool>) -> Result<Resumed, Failure> {
    let live: Vec<NodePlan> = plan.nodes.iter().filter(|node| !dead.contains_key(&node.name)).cloned().collect();
    let mut statuses = settle::wait_for(&live, LIVE_MAX, "answers", |_| true).await?;
    let is_new = settle::common_cluster(&live, &statuses)?.is_none();
    if let Some(failure) = dead.values().next().filter(|_| is_new || restore.is_some()) {
        return Err(failure.clone());
    }
    let mut words = String::new();
    if let Some(accepts_loss) = restore {
        words = restore::restore(&live, &statuses, accepts_loss).await? + "\n";
        statuses = settle::wait_for(&live, LIVE_MAX, "answers", |_| true).await?;
    } else if is_new {
        let settled = settle::settle(plan.wanted(), (&plan.spec).into()).await?;
        return Ok(Resumed { words: settled.sentence(), needs_resize: !plan.surplus().is_empty() });
    }
    let layout = View::look(&live.iter().map(NodePlan::admin_endpoint).collect::<Vec<_>>()).await?.layout;
    let (members, statuses): (Vec<NodePlan>, Vec<StatusReply>) =
        live.into_iter().zip(statuses).filter(|(_, status)| layout::has(&layout, status.incarnation)).unzip();
    let mut needs_resize = resize::is_needed(plan, &layout);
    if members.len() == layout.members.len() {
        let settled = settle::settle(&members, (&plan.spec).into()).await?;
        words += &settled.sentence_about(if members.len() == plan.nodes.len() { "nodes" } else { "members" });
    } else {
        let serves = members.len() * 2 > layout.members.len() && settle::reunite(&members, &statuses).await?;
        needs_resize |= !settle::edits(&members, &statuses, &layout).is_empty();
        words += &losses(plan, &layout, &members, dead, serves);
    }
    Ok(Resumed { words, needs_resize })
}

/// Which members are missing, and what to do about it.
fn losses(plan: &Plan, layout: &Layout, intact: &[NodePlan], dead: &BTreeMap<String, Failure>, serves: bool) -> String {
    let (some, all, id) = (intact.len(), layout.members.len(), hex(&layout.cluster_id));
    let verb = if serves { "serve" } else { "run with their data" };
    let mut lines = vec![format!("{some} of {all} members {verb} here; cluster {id}")];
    let is_lost = |node: &&NodePlan| layout::named(layout, &node.name).is_some() && !intact.contains(node);
    let lost: Vec<&NodePlan> = plan.nodes.iter().filter(is_lost).collect();
    lines.extend(lost.iter().map(|node| match dead.contains_key(&node.name) {
        true => format!("{} cannot run on its data: {}", node.name, last_line(&node.log)),
        false => {
            format!("{} has lost its data: {} is not the directory that the cluster knows", node.name, node.place())
        }
    }));
    let names = lost.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(" ");
    if serves && !lost.is_empty() {
        let replace = plan.command(&format!("layout replace {names}"));
        lines.push(format!("if the data cannot be put back, copy it from the others:\n  {replace}"));
    } else if !lost.is_empty() {
        let export = plan.command("export --node NODE -f FILE");
        lines.push(format!(
            "the cluster cannot serve. Put the data back, or save what is left:\n  {export}\n\
             to go on with what is left, empty the lost directories and start with --restore --accept-loss"
        ));
    }
    lines.join("\n")
}
