//! `driftkv restore`: makes a cluster of nodes that were started on copies of disks. `up --restore` does the same.
//! Invariant: only the nodes that were named are asked. The addresses in the copied layout belong to the
//! original cluster, which may still run.

use driftkv_admin::AdminEndpoint;
use driftkv_admin::settle::{self, Candidate, SERVING_MAX};
use driftkv_admin::view::has;
use driftkv_admin::{self as admin, NodeState};
use driftkv_proto::v1::{Layout, Member, RestoreRequest, RestoredMember, StatusReply};

use crate::args::backup::RestoreArgs;
use crate::bootstrap::Remote;
use crate::endpoints::{Endpoints, unless_refused};
use crate::error::{Exit, Failure};
use crate::layout::history;
use crate::layout::{join, named};
use crate::style::{self, count, hex};

const START: &str = "Start each node on its copy with --restore NAME, with a name that no earlier restore had.";
/// A restore raises the version of the layout by this much, so a lower version was never restored.
const VERSION_LEAP: u64 = 1_000;

/// Runs the command.
pub async fn run(args: &RestoreArgs) -> Result<(), Failure> {
    let endpoints = Endpoints::find(&args.connection)?.admin;
    let unknown: Vec<Remote> = endpoints.iter().cloned().map(Remote::unknown).collect();
    let statuses = unless_refused(&endpoints, settle::wait_for(&unknown, args.timeout, "answers", |_| true)).await??;
    let nodes = endpoints.iter().zip(&statuses).map(|(at, status)| Remote::of(at, status));
    let nodes: Vec<Remote> = nodes.collect::<Result<_, _>>()?;
    let is_untouched = statuses.iter().all(|status| matches!(status.state(), NodeState::Restoring | NodeState::Empty));
    let message = restore(&nodes, &statuses, args.accept_loss).await.map_err(|failure| {
        let left = match failure.exit {
            Exit::Unavailable => "The restore may be half done. Repeat this command to finish it.",
            _ if is_untouched => "Nothing was changed. A node that is no copy runs as before without --restore.",
            _ => "Nothing was changed.",
        };
        failure.and_hint(left)
    })?;
    style::print_text(&(message + "\n"))
}

/// Restores the cluster, or finishes that, and waits until its members serve. Returns what happened, in words.
pub async fn restore<N: Candidate>(
    nodes: &[N],
    statuses: &[StatusReply],
    accept_loss: bool,
) -> Result<String, Failure> {
    settle::common_cluster(nodes, statuses)?;
    let pairs = || nodes.iter().zip(statuses);
    let copies = pairs()
        .filter(|(_, status)| !matches!(status.state(), NodeState::Empty | NodeState::Retiring | NodeState::Retired));
    let Some((newest, _)) = copies.max_by_key(|(_, status)| status.layout_version) else {
        return Err(Failure::usage("no node has a copy of a member's disk").hint(START));
    };
    let at = [newest.admin_endpoint()];
    let mut layout = admin::layout(&at).await?;
    let waits = statuses.iter().any(|status| has(&layout, status.restored_from));
    if waits {
        let request = RestoreRequest { members: members(nodes, statuses, &layout)?, accept_loss };
        admin::ask(&at[0], |mut client| async move { client.restore(request).await }).await?;
        layout = admin::layout(&at).await?;
    } else if !was_restored(&layout, &at).await? {
        let id = hex(&layout.cluster_id);
        return Err(
            Failure::usage(format!("no node waits for a restore, and cluster {id} was never restored")).hint(START)
        );
    }
    let members = pairs().filter(|(_, status)| has(&layout, status.incarnation));
    let members: Vec<N> = members.map(|(node, _)| node.clone()).collect();
    settle::wait_for(&members, SERVING_MAX, "serves", |status| status.state() == NodeState::Serving).await?;
    let (id, size) = (hex(&layout.cluster_id), count(layout.members.len() as u64, "member"));
    Ok(match waits {
        true => format!("restored cluster {id} with {size}"),
        false => format!("nothing waits for a restore; cluster {id} has {size}"),
    })
}

/// A cache raises the version too, so then the history must show the restore. Only that and a bootstrap have no time.
async fn was_restored(layout: &Layout, at: &[AdminEndpoint]) -> Result<bool, Failure> {
    if layout.caches.is_empty() {
        return Ok(layout.version >= VERSION_LEAP);
    }
    Ok(history::read(at).await?.iter().any(|it| it.version >= VERSION_LEAP && it.proposed_at_ms == 0))
}

/// The nodes that have a place in `layout`: copies of its members, and empty nodes with the names of others.
fn members<N: Candidate>(
    nodes: &[N],
    statuses: &[StatusReply],
    layout: &Layout,
) -> Result<Vec<RestoredMember>, Failure> {
    let mut members = Vec::new();
    for (node, status) in nodes.iter().zip(statuses) {
        let StatusReply { ref name, restored_from, layout_version, .. } = *status;
        let old = match status.state() {
            NodeState::Restoring => layout.members.iter().find(|member| member.incarnation == restored_from),
            NodeState::Empty => {
                join::check(layout, status)?;
                named(layout, name).filter(|old| statuses.iter().all(|other| other.restored_from != old.incarnation))
            }
            NodeState::Retiring | NodeState::Retired => None,
            state => return Err(Failure::usage(format!("{name} is {state}, and waits for no restore")).hint(START)),
        };
        let Some(old) = old else {
            style::note(&style::one_line(&format!("{name} is left out, because it was no member at the backup")));
            continue;
        };
        if old.name != *name {
            style::note(&style::one_line(&format!(
                "warning: {name} has the copy of {}, and takes its place",
                old.name
            )));
        }
        // Other zones and capacities would move partitions. `layout set` can change them afterwards.
        let member = Some(Member { zone: old.zone.clone(), capacity: old.capacity, ..node.member(status.incarnation) });
        members.push(RestoredMember {
            member,
            restored_from,
            layout_version,
            hold: status.hold.unwrap_or_default().id,
            age: status.age,
        });
    }
    Ok(members)
}
