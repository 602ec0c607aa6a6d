//! `driftkv backup hold` and `release`: the time in which copies of all disks make a backup.
//! Invariant: `hold` succeeds only if every member holds. Otherwise it releases those that do.
//! Not here: copying the disks, which is the job of the storage, and using the copies (`restore`).

pub mod restore;

use std::collections::BTreeSet;
use std::time::Duration;

use driftkv_admin::view::View;
use driftkv_admin::{self as admin, AdminEndpoint};
use driftkv_proto::v1::HoldRequest;

use crate::args::backup::BackupCommand;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::layout::names;
use crate::program;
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
    let nodes: Vec<AdminEndpoint> = view.members().map(|(at, _)| at.clone()).collect();
    let held = async {
        ask(&nodes, HoldRequest { id, for_ms }).await?;
        // A member may have joined meanwhile.
        match unheld(&View::look(&view.asked).await?, id) {
            Some(names) => {
                Err(Failure::unavailable(format!("a backup needs all members, but there is no hold at {names}")))
            }
            None => Ok(()),
        }
    };
    if let Err(failure) = held.await {
        let _ = ask(&nodes, HoldRequest { id, for_ms: 0 }).await;
        return Err(failure.hint(format!("Make no copies. `{}` shows members and holds.", program::command("status"))));
    }
    let (members, release) =
        (count(nodes.len() as u64, "member"), program::command(&format!("backup release {id:016x}")));
    style::note(&format!(
        "holding {members} for {}; take a snapshot of each disk, then run:\n  {release}",
        duration(for_ms)
    ));
    style::print(format!("{id:016x}\n"))
}

async fn release(view: &View, meant: Option<u64>) -> Result<(), Failure> {
    let ids = view.nodes.iter().filter_map(|(_, status)| Some(status.hold?.id));
    let ids: BTreeSet<u64> = meant.map_or_else(|| ids.collect(), |id| [id].into());
    if ids.is_empty() {
        return Err(Failure::failed("no node that answers has a hold")
            .hint("Copies that were made after the end of a hold are no backup."));
    }
    for &id in &ids {
        let holders = view.nodes.iter().filter(|(_, status)| status.hold.is_some_and(|hold| hold.id == id));
        ask(&holders.map(|(at, _)| at.clone()).collect::<Vec<_>>(), HoldRequest { id, for_ms: 0 }).await?;
    }
    for &id in &ids {
        if let Some(names) = unheld(view, id) {
            return Err(Failure::failed(format!("hold {id:016x} was not found at {names}")).hint(
                "It has ended there, or the node does not answer. Copies that were made after its end are no backup.",
            ));
        }
        style::print(format!("hold {id:016x} is released; it lasted at all members\n"))?;
    }
    Ok(())
}

/// The names of the members that do not show this hold, if there are any.
fn unheld(view: &View, id: u64) -> Option<String> {
    let holds = |node| view.node(node).and_then(|(_, status)| status.hold).is_some_and(|hold| hold.id == id);
    let others: Vec<u64> = view.layout.members.iter().map(|m| m.incarnation).filter(|node| !holds(*node)).collect();
    (!others.is_empty()).then(|| names(&view.layout, &others))
}

async fn ask(nodes: &[AdminEndpoint], request: HoldRequest) -> Result<(), Failure> {
    let answers = admin::ask_all(nodes, move |mut client| async move { client.hold(request).await }).await;
    Ok(answers.into_iter().try_for_each(|(_, answer)| answer.map(drop))?)
}
