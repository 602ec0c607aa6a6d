//! Brings up a data directory that has run before, although some of its nodes may have lost their data.
//! Invariant: nothing here gives up a member, because its directory may yet be put back. A person decides
//! that, with `driftkv layout replace`.
//! Not here: nodes that join or leave (`resize`).

use std::collections::BTreeMap;

use driftkv_admin::NodeState;
use driftkv_admin::settle::{self, Candidate, LIVE_MAX};
use driftkv_admin::view::{View, has};
use driftkv_proto::v1::{Layout, StatusReply};

use super::group::{Group, STOP_MAX};
use super::plan::{NodePlan, Plan};
use super::process::{CANNOT_CONVERT, last_line};
use super::{opening, resize};
use crate::backup::restore;
use crate::bootstrap::sentence;
use crate::error::Failure;
use crate::layout;
use crate::style::hex;

/// The nodes that have ended while starting, by name, and why.
type Dead = BTreeMap<String, Failure>;

/// How the nodes came up.
pub struct Resumed {
    /// What to tell the person, in one line or more.
    pub message: String,
    /// Whether the layout has yet to follow the manifest.
    pub needs_resize: bool,
}

/// Waits until all members serve that can. Fails if a node of a new cluster dies, or all with data do.
/// `restore`: the nodes run on copies, and whether writes may be missing from them.
pub async fn resume(plan: &Plan, group: &mut Group, restore: Option<bool>) -> Result<Resumed, Failure> {
    among_survivors(plan, group, async |dead| attempt(plan, dead, restore).await).await
}

/// Runs `work`, and begins it again whenever a node dies. A disk that was rolled back is found out only after
/// its node has answered.
async fn among_survivors<T>(
    plan: &Plan,
    group: &mut Group,
    work: impl AsyncFn(&Dead) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut dead = Dead::new();
    loop {
        let outcome = async {
            let outcome = work(&dead).await;
            if outcome.is_err() {
                // A node closes its ports before it ends, so a question can fail before its death is known.
                settle::gather(&survivors(plan, &dead), STOP_MAX, |status| status.state() != NodeState::Halted).await;
            }
            outcome
        };
        let (name, failure) = tokio::select! {
            biased;
            death = group.next_death(plan, |name| !dead.contains_key(name)) => death,
            outcome = outcome => return outcome,
        };
        dead.insert(name, failure);
    }
}

fn survivors(plan: &Plan, dead: &Dead) -> Vec<NodePlan> {
    plan.nodes.iter().filter(|node| !dead.contains_key(&node.name)).cloned().collect()
}

async fn attempt(plan: &Plan, dead: &Dead, restore: Option<bool>) -> Result<Resumed, Failure> {
    let live = survivors(plan, dead);
    // Data that was not converted is whole, so the advice for a cluster that has lost its majority would do harm.
    let unconverted = dead.values().find(|failure| failure.message.contains(CANNOT_CONVERT));
    if let Some(failure) = unconverted.filter(|_| live.len() <= dead.len()) {
        return Err(failure.clone());
    }
    let mut statuses = opening::wait(&live).await?;
    let is_new = settle::common_cluster(&live, &statuses)?.is_none();
    if let Some(failure) = dead.values().next().filter(|_| is_new || restore.is_some()) {
        return Err(failure.clone());
    }
    let mut message = String::new();
    if let Some(accepts_loss) = restore {
        message = restore::restore(&live, &statuses, accepts_loss).await? + "\n";
        statuses = settle::wait_for(&live, LIVE_MAX, "answers", |_| true).await?;
    } else if is_new {
        let settled = settle::settle(plan.wanted(), plan.fixed()).await?;
        return Ok(Resumed { message: sentence(&settled, "nodes"), needs_resize: !plan.surplus().is_empty() });
    }
    let layout = View::look(&live.iter().map(NodePlan::admin_endpoint).collect::<Vec<_>>()).await?.layout;
    let (members, statuses): (Vec<NodePlan>, Vec<StatusReply>) =
        live.into_iter().zip(statuses).filter(|(_, status)| has(&layout, status.incarnation)).unzip();
    let mut needs_resize = resize::is_needed(plan, &layout);
    if members.len() == layout.members.len() {
        let settled = settle::settle(&members, plan.fixed()).await?;
        message += &sentence(&settled, if members.len() == plan.nodes.len() { "nodes" } else { "members" });
    } else {
        let serves = members.len() * 2 > layout.members.len() && settle::reunite(&members, &statuses).await?;
        needs_resize |= !settle::edits(&members, &statuses, &layout).is_empty();
        message += &losses(plan, &layout, &members, dead, serves);
    }
    Ok(Resumed { message, needs_resize })
}

/// Which members are missing, and what to do about it.
fn losses(plan: &Plan, layout: &Layout, intact: &[NodePlan], dead: &Dead, serves: bool) -> String {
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Failure, Group, Plan, among_survivors};
    use crate::up::plan::example;

    #[tokio::test]
    async fn a_question_that_fails_before_the_death_of_its_node_is_known_does_not_end_the_start() {
        let data = tempfile::tempdir().unwrap();
        let plan = Plan::at_free_ports(&example().unwrap(), data.path()).unwrap();
        let mut group = Group::start(&plan, "false".as_ref());
        let outcome = among_survivors(&plan, &mut group, async |dead| match dead.is_empty() {
            true => Err(Failure::unavailable("no answer")),
            false => Ok(()),
        });
        assert_eq!(outcome.await.map_err(|failure| failure.message), Ok(()));
    }
}
