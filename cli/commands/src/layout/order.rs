//! `layout remove`, `drain` and `limit`, and what all changes share: a dry run, or a vote and the wait.
//! Invariant: a command that is repeated changes nothing more, and waits for the same end.

use driftkv_admin::NodeState;
use driftkv_admin::membership::duty;
use driftkv_admin::view::{View, has};
use driftkv_proto::v1::{Duty, EditLayoutReply, EditLayoutRequest, Member, Mode};

use super::{advice, history, member, names, preview, progress};
use crate::args::layout::{DrainArgs, MoveArgs, RemoveArgs};
use crate::error::{Exit, Failure};
use crate::program;
use crate::style::{self, Paint, one_line, shell};

/// `layout remove`.
pub async fn remove(args: &RemoveArgs, view: &View) -> Result<(), Failure> {
    if !args.lost {
        refuse_on_kubernetes()?;
    }
    let mut nodes = Vec::new();
    for name in &args.nodes {
        nodes.push(match history::departed(view, name).await {
            Some(departed) => departed.incarnation,
            None => member(&view.layout, name)?.incarnation,
        });
    }
    let serving: Vec<u64> =
        nodes.iter().copied().filter(|node| has(&view.layout, *node) && view.serves(*node)).collect();
    if args.lost && !serving.is_empty() {
        return Err(Failure::usage(format!("not lost, but serving: {}", names(&view.layout, &serving)))
            .hint("Without --lost, a node hands over its data before it goes. Nothing was changed."));
    }
    // A member that has never arrived has nothing to hand over, and could not report that.
    let is_empty = |node: u64| view.node(node).is_some_and(|(_, status)| status.state() == NodeState::Empty);
    let (lost, leavers): (Vec<u64>, Vec<u64>) = nodes.iter().partition(|node| args.lost || is_empty(**node));
    let request = EditLayoutRequest { lost, accept_loss: args.accept_loss, ..duties(&leavers, Duty::Leave) };
    let preview = propose(view, EditLayoutRequest { dry_run: true, ..request.clone() }).await;
    preview.map_err(|failure| with_advice(failure, view, &nodes))?;
    for absent in view.layout.members.iter().filter(|m| leavers.contains(&m.incarnation) && !view.serves(m.incarnation))
    {
        let (name, lost) = (&absent.name, program::command(&format!("layout remove {} --lost", shell(&absent.name))));
        style::note(&one_line(&format!("{name} must run to hand over its data. If that is gone, use `{lost}`")));
    }
    let Some(end) = carry_out(view, request, args.moves).await? else { return Ok(()) };
    if nodes.iter().any(|node| has(&end.layout, *node)) {
        return Err(Failure::conflict(format!("another change has kept {}", names(&end.layout, &nodes))));
    }
    args.nodes.iter().try_for_each(|name| style::print_text(&format!("{name} has left, and may be switched off\n")))
}

/// Adds advice to the refusal of a removal, if the cluster cannot be smaller than it is.
fn with_advice(failure: Failure, view: &View, nodes: &[u64]) -> Failure {
    let layout = &view.layout;
    let (going, staying): (Vec<_>, Vec<_>) = layout.members.iter().partition(|m| nodes.contains(&m.incarnation));
    if !failure.hint.is_empty() || staying.len() >= layout.replication_factor as usize || program::is_plugin() {
        return failure;
    }
    match going.into_iter().find(|member| !view.serves(member.incarnation)) {
        Some(absent) => failure.hint(advice::replacement(&absent.name, "HOST:PORT")),
        None if layout.mode() == Mode::Leaderless => failure.hint("Add another node first. Nothing was changed."),
        None => failure,
    }
}

/// `layout drain`.
pub async fn drain(args: &DrainArgs, view: &View) -> Result<(), Failure> {
    let nodes = args.nodes.iter().map(|name| member(&view.layout, name).map(|member| member.incarnation));
    let nodes: Vec<u64> = nodes.collect::<Result<_, _>>()?;
    let request = duties(&nodes, if args.undo { Duty::Own } else { Duty::Drain });
    let Some(end) = carry_out(view, request, args.moves).await? else { return Ok(()) };
    if !args.undo && nodes.iter().any(|node| preview::Share::of(&end.layout, *node).has > 0) {
        return Err(Failure::conflict("another change has undone the drain"));
    }
    print_shares(&end, &args.nodes)
}

/// `layout limit`.
pub async fn limit(bytes_per_second: u64, view: &View) -> Result<(), Failure> {
    let request = EditLayoutRequest { move_bytes_per_second: Some(bytes_per_second), ..Default::default() };
    print_version(&propose(view, request).await?)
}

/// Has the members agree on a change, or preview it. If they fail for want of a majority, says how to get one.
pub async fn propose(view: &View, request: EditLayoutRequest) -> Result<EditLayoutReply, Failure> {
    view.propose(request).await.map_err(|error| match Failure::from(error) {
        failure if view.has_majority() || !matches!(failure.exit, Exit::Failed | Exit::Unavailable) => failure,
        failure => failure.hint(advice::no_majority(view)),
    })
}

/// Makes a change, or shows what it would move. Returns the cluster at its end, if the flags ask to wait.
pub async fn carry_out(view: &View, request: EditLayoutRequest, how: MoveArgs) -> Result<Option<View>, Failure> {
    warn_of_stale_reads(view, &request.lost);
    let reply = propose(view, EditLayoutRequest { dry_run: how.dry_run, ..request.clone() }).await?;
    if let Some(next) = &reply.preview {
        return style::print(preview::text(Paint::stdout(), view, next)).map(|()| None);
    }
    print_version(&reply)?;
    if how.no_wait {
        return Ok(None);
    }
    let joiners: Vec<u64> = request.newcomers.iter().map(|member| member.incarnation).collect();
    let leavers = request.edits.iter().filter(|edit| edit.duty() == Duty::Leave);
    let leavers: Vec<u64> = leavers.map(|edit| edit.incarnation).collect();
    let warning = goes_on(view, &request);
    progress::follow(&view.asked, reply.version, [&joiners, &leavers], how.timeout, &warning).await.map(Some)
}

/// A member that is only cut off does not hear that it was declared lost.
fn warn_of_stale_reads(view: &View, lost: &[u64]) {
    let silent: Vec<u64> =
        lost.iter().copied().filter(|node| has(&view.layout, *node) && view.node(*node).is_none()).collect();
    if !silent.is_empty() {
        style::note(&one_line(&format!(
            "warning: if the old {} still runs somewhere, switch it off; until then, even strict reads can miss acknowledged writes",
            names(&view.layout, &silent)
        )));
    }
}

/// Says that Ctrl-C does not undo a change, and what does if members give up their partitions. A signal needs
/// no handler then, and still ends a script that runs the command in a loop.
fn goes_on(view: &View, request: &EditLayoutRequest) -> String {
    let gives_up = |member: &&Member| {
        let mut edits = request.edits.iter().filter(|edit| edit.incarnation == member.incarnation);
        edits.any(|edit| matches!(edit.duty(), Duty::Leave | Duty::Drain))
    };
    let givers: Vec<String> = view.layout.members.iter().filter(gives_up).map(|member| shell(&member.name)).collect();
    let message = "waiting; the change goes on even if this command is stopped";
    if givers.is_empty() {
        return message.to_owned();
    }
    format!("{message}, and `{}` undoes it", program::command(&format!("layout drain {} --undo", givers.join(" "))))
}

/// Prints how many partitions these members own.
pub fn print_shares(view: &View, names: &[String]) -> Result<(), Failure> {
    names.iter().try_for_each(|name| {
        let share = preview::Share::of(&view.layout, member(&view.layout, name)?.incarnation);
        style::print_text(&format!("{name} owns {}\n", style::count(share.has, "partition")))
    })
}

/// Refuses what the operator would undo.
pub fn refuse_on_kubernetes() -> Result<(), Failure> {
    if !program::is_plugin() {
        return Ok(());
    }
    Err(Failure::usage("on Kubernetes, `spec.replicas` says which nodes are members")
        .hint("Use `kubectl scale kvcluster NAME --replicas COUNT`. Nothing was changed."))
}

fn duties(nodes: &[u64], new: Duty) -> EditLayoutRequest {
    EditLayoutRequest { edits: nodes.iter().map(|node| duty(*node, new)).collect(), ..Default::default() }
}

fn print_version(done: &EditLayoutReply) -> Result<(), Failure> {
    style::print(match done.is_new {
        true => format!("the layout has version {} now\n", done.version),
        false => format!("nothing to change (layout version {})\n", done.version),
    })
}
