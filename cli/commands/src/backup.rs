//! `driftkv backup hold` and `release`: the time in which copies of all disks make a backup.
//! Invariant: `hold` succeeds only if every member holds. Otherwise, and if it is interrupted, it
//! releases those that do, and names those at which it could not.
//! Not here: copying the disks, which is the job of the storage, and using the copies (`restore`).

pub mod restore;

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use driftkv_admin::view::View;
use driftkv_admin::{self as admin, AdminEndpoint, Answer};
use driftkv_proto::v1::{BackupHold, HoldRequest};
use tonic::Code;

use crate::args::backup::BackupCommand;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::layout::names;
use crate::program;
use crate::signals::Signals;
use crate::style::{self, count, duration};

/// Runs the command.
pub async fn run(command: &BackupCommand) -> Result<(), Failure> {
    let (BackupCommand::Hold { connection, .. } | BackupCommand::Release { connection, .. }) = command;
    let view = Endpoints::find(connection)?.view().await?;
    match command {
        BackupCommand::Hold { time, .. } => hold(&view, *time).await,
        BackupCommand::Release { id, .. } => release(&view, *id).await,
    }
}

async fn hold(view: &View, time: Duration) -> Result<(), Failure> {
    let (id, for_ms) = (rand::random_range(1..=u64::MAX), time.as_millis() as u64);
    if let Some(names) = silent(view) {
        return Err(Failure::unavailable(format!("a backup needs all members, but there is no answer from {names}"))
            .hint(format!("Nothing is held. Make no copies. `{}` shows the members.", program::command("status"))));
    }
    let nodes: Vec<AdminEndpoint> = view.members().map(|(at, _)| at.clone()).collect();
    let mut signals = Signals::new()?;
    let mut asking = pin!(ask(&nodes, HoldRequest { id, for_ms }));
    let interrupted = || Err(Failure::failed("interrupted before all members held"));
    let (answers, outcome) = tokio::select! {
        answers = &mut asking => {
            let outcome = tokio::select! {
                outcome = confirm(view, &answers, id) => outcome,
                () = signals.next() => interrupted(),
            };
            (answers, outcome)
        }
        // Order: a release must not overtake its hold. The answers take a few seconds at most.
        () = signals.next() => {
            style::note(&format!("interrupted; releasing hold {id:016x}"));
            (asking.await, interrupted())
        }
    };
    if let Err(failure) = outcome.and_then(|()| style::print(format!("{id:016x}\n"))) {
        return Err(failure.hint(take_back(&answers, id, for_ms).await));
    }
    let (members, time) = (count(nodes.len() as u64, "member"), duration(for_ms));
    style::note(&format!(
        "holding {members} for {time}; take a snapshot of each disk, then run:\n  {}",
        to_release(id)
    ));
    Ok(())
}

/// Succeeds if all members hold. One may have joined meanwhile.
async fn confirm(view: &View, answers: &[Answer<BackupHold>], id: u64) -> Result<(), Failure> {
    answers.iter().try_for_each(|(_, answer)| answer.as_ref().map(drop))?;
    match unheld(&View::look(&view.asked).await?, id) {
        Some(names) => Err(Failure::unavailable(format!("a backup needs all members, but {names} did not confirm it"))),
        None => Ok(()),
    }
}

/// Releases a hold that has failed, wherever these `answers` do not rule it out. Returns what is left, in words.
async fn take_back(answers: &[Answer<BackupHold>], id: u64, for_ms: u64) -> String {
    let is_refusal = |error: &admin::Error| {
        let refusals = [Code::FailedPrecondition, Code::Unauthenticated, Code::Unimplemented];
        matches!(error, admin::Error::Call { status, .. } if refusals.contains(&status.code()))
    };
    let holders = answers.iter().filter(|(_, answer)| !answer.as_ref().is_err_and(is_refusal));
    match end(&holders.map(|(at, _)| at.clone()).collect::<Vec<_>>(), id).await {
        None => format!(
            "Make no copies. Nothing of this hold is left. `{}` shows members and holds.",
            program::command("status")
        ),
        Some(names) => format!(
            "Make no copies. The hold may be left at {names} for {}, and keep the cluster from changing and reaping.\n\
             When they answer again, run:\n  {}",
            duration(for_ms),
            to_release(id)
        ),
    }
}

async fn release(view: &View, meant: Option<u64>) -> Result<(), Failure> {
    let ids = view.nodes.iter().filter_map(|(_, status)| Some(status.hold?.id));
    let ids: BTreeSet<u64> = meant.map_or_else(|| ids.collect(), |id| [id].into());
    let repeat = |names| format!("\nA hold may be left at {names}. Repeat this when they answer again.");
    let no_backup = |unreached: Option<String>| {
        format!(
            "Copies that were made after the end of a hold are no backup.{}",
            unreached.map(repeat).unwrap_or_default()
        )
    };
    if ids.is_empty() {
        return Err(Failure::failed("no node that answers has a hold").hint(no_backup(silent(view))));
    }
    let mut outcome = Ok(());
    for id in ids {
        let holders = view.nodes.iter().filter(|(_, status)| status.hold.is_some_and(|hold| hold.id == id));
        let holders: Vec<AdminEndpoint> = holders.map(|(at, _)| at.clone()).collect();
        if let Some(names) = end(&holders, id).await {
            let failure = Failure::unavailable(format!("hold {id:016x} could not be released at {names}"));
            outcome = Err(failure.hint(format!("When they answer again, run:\n  {}", to_release(id))));
        } else if unheld(view, id).is_some() {
            let lacks = |node| view.node(node).is_some_and(|(_, status)| status.hold.is_none_or(|hold| hold.id != id));
            let missing = members_without(view, |node| !lacks(node)).map(|names| format!("was not found at {names}"));
            let unknown = silent(view).map(|names| format!("is not confirmed by {names}, which did not answer"));
            let what = missing.into_iter().chain(unknown).collect::<Vec<_>>().join(", and ");
            let released =
                if holders.is_empty() { String::new() } else { format!(" is released at {}, but", listed(&holders)) };
            let failure = Failure::failed(format!("hold {id:016x}{released} {what}"));
            outcome = outcome.and(Err(failure.hint(no_backup(silent(view)))));
        } else {
            style::print(format!("hold {id:016x} is released; it lasted at all members\n"))?;
        }
    }
    outcome
}

fn to_release(id: u64) -> String {
    program::command(&format!("backup release {id:016x}"))
}

/// Ends the hold at these nodes. Returns the names of those at which that failed, if there are any.
async fn end(nodes: &[AdminEndpoint], id: u64) -> Option<String> {
    let answers = ask(nodes, HoldRequest { id, for_ms: 0 }).await;
    let failed: Vec<AdminEndpoint> =
        answers.into_iter().filter(|(_, answer)| answer.is_err()).map(|(at, _)| at).collect();
    (!failed.is_empty()).then(|| listed(&failed))
}

fn listed(nodes: &[AdminEndpoint]) -> String {
    nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ")
}

/// The names of the members that have not answered, if there are any.
fn silent(view: &View) -> Option<String> {
    members_without(view, |node| view.node(node).is_some())
}

/// The names of the members that do not show this hold, if there are any.
fn unheld(view: &View, id: u64) -> Option<String> {
    members_without(view, |node| view.node(node).and_then(|(_, status)| status.hold).is_some_and(|hold| hold.id == id))
}

fn members_without(view: &View, has: impl Fn(u64) -> bool) -> Option<String> {
    let others: Vec<u64> = view.layout.members.iter().map(|m| m.incarnation).filter(|node| !has(*node)).collect();
    (!others.is_empty()).then(|| names(&view.layout, &others))
}

async fn ask(nodes: &[AdminEndpoint], request: HoldRequest) -> Vec<Answer<BackupHold>> {
    admin::ask_all(nodes, move |mut client| async move { client.hold(request).await }).await
}
