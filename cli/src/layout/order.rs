//! `layout set`, `remove`, `drain` and `limit`, and what all changes share: a dry run, or a vote and the wait.
//! Invariant: a command that is repeated changes nothing more, and waits for the same end.

use driftkv_admin::view::{View, has};
use driftkv_proto::v1::{Duty, EditLayoutReply, EditLayoutRequest, MemberEdit};

use super::{member, named, names, preview, progress};
use crate::args::layout::{DrainArgs, MoveArgs, RemoveArgs, SetArgs};
use crate::error::Failure;
use crate::program;
use crate::style::{self, Paint};

/// `layout set`.
pub async fn set(args: &SetArgs, view: &View) -> Result<(), Failure> {
    let edit = MemberEdit {
        incarnation: member(&view.layout, &args.node)?.incarnation,
        zone: args.zone.clone(),
        capacity: args.capacity,
        duty: None,
        client_address: args.client_address.clone(),
        peer_address: args.peer_address.clone(),
        admin_address: args.admin_address.clone(),
    };
    let expected_version = args.expected_version.unwrap_or_default();
    let request = EditLayoutRequest { expected_version, edits: vec![edit], ..EditLayoutRequest::default() };
    let moves_nothing = args.zone.is_none() && args.capacity.is_none();
    carry_out(view, request, MoveArgs { no_wait: args.moves.no_wait || moves_nothing, ..args.moves }).await.map(drop)
}

/// `layout remove`.
pub async fn remove(args: &RemoveArgs, view: &View) -> Result<(), Failure> {
    if !args.lost {
        refuse_on_kubernetes()?;
    }
    let find = |name: &String| {
        let has_left = |incarnation| view.layout.former.iter().any(|former| former.incarnation == incarnation);
        match view.outsiders().find(|(_, status)| status.name == *name && has_left(status.incarnation)) {
            Some((_, status)) if named(&view.layout, name).is_none() => Ok(status.incarnation),
            _ => member(&view.layout, name).map(|member| member.incarnation),
        }
    };
    let nodes: Vec<u64> = args.nodes.iter().map(find).collect::<Result<_, _>>()?;
    let serving: Vec<u64> = nodes.iter().copied().filter(|node| view.serves(*node)).collect();
    if args.lost && !serving.is_empty() {
        return Err(Failure::usage(format!("not lost, but serving: {}", names(&view.layout, &serving)))
            .hint("Without --lost, a node hands over its data before it goes. Nothing was changed."));
    }
    let request = match args.lost {
        true => EditLayoutRequest { lost: nodes.clone(), accept_loss: args.accept_loss, ..Default::default() },
        false => duties(&nodes, Duty::Leave),
    };
    let Some(end) = carry_out(view, request, args.moves).await? else { return Ok(()) };
    if nodes.iter().any(|node| has(&end.layout, *node)) {
        return Err(Failure::conflict(format!("another change has kept {}", names(&end.layout, &nodes))));
    }
    args.nodes.iter().try_for_each(|name| style::print_text(&format!("{name} has left, and may be switched off\n")))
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
    print_version(&view.propose(request).await?)
}

/// Makes a change, or shows what it would move. Returns the cluster at its end, if the flags ask to wait.
pub async fn carry_out(view: &View, request: EditLayoutRequest, how: MoveArgs) -> Result<Option<View>, Failure> {
    let reply = view.propose(EditLayoutRequest { dry_run: how.dry_run, ..request.clone() }).await?;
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
    progress::follow(&view.asked, reply.version, [&joiners, &leavers], how.timeout).await.map(Some)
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

/// The edit that gives a member this duty.
pub fn duty(incarnation: u64, duty: Duty) -> MemberEdit {
    MemberEdit { incarnation, duty: Some(duty.into()), ..MemberEdit::default() }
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
