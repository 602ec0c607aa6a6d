//! `driftkv region`: shows the other regions, waits for them, syncs with them, adds them and gives them up.
//! Invariant: a command that is repeated changes nothing more, and never gives up another cluster than it names.
//! Not here: what the answers of the nodes mean (`driftkv_admin::regions`), and regions in a manifest (`up/regions.rs`).

mod add;
pub mod history;
mod remove;
pub mod status;
pub mod sync;
pub mod wait;

use driftkv_admin::regions::{self, Summary};
use driftkv_admin::view::View;
use driftkv_proto::v1::{EditLayoutReply, EditLayoutRequest, Layout, Region, StatusReply};
use tokio::time::sleep;

use crate::args::region::RegionCommand;
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::layout::progress::POLL;
use crate::{layout, program};

/// How often a change is made anew because another one came first. Nodes that link buckets change the layout too.
const ORDERS_MAX: usize = 20;

/// Runs the command.
pub async fn run(command: &RegionCommand, endpoints: &Endpoints) -> Result<(), Failure> {
    match command {
        RegionCommand::Status { output, .. } => status::run(*output, endpoints).await,
        RegionCommand::Wait { args, .. } => wait::run(args, endpoints).await,
        RegionCommand::Sync { args, .. } => sync::run(args, endpoints).await,
        RegionCommand::Add { args, .. } => add::run(args, endpoints).await,
        RegionCommand::Remove { args, .. } => remove::run(args, endpoints).await,
    }
}

/// What the members that have answered say.
pub fn members(view: &View) -> Vec<&StatusReply> {
    view.members().map(|(_, status)| status).collect()
}

/// How the other regions stand.
pub fn summaries(view: &View) -> Vec<Summary> {
    regions::summarize(&members(view), view.layout.replication_factor)
}

fn summary(view: &View, name: &str) -> Option<Summary> {
    summaries(view).into_iter().find(|summary| summary.name == name)
}

/// Orders what `change` makes of the newest layout. Returns the node's answer.
async fn order(
    endpoints: &Endpoints,
    change: impl Fn(&Layout) -> Result<EditLayoutRequest, Failure>,
) -> Result<EditLayoutReply, Failure> {
    let mut orders_left = ORDERS_MAX;
    loop {
        let view = endpoints.view().await?;
        match propose(&view, change(&view.layout)?).await {
            Err(failure) if failure.exit == Exit::Conflict && orders_left > 0 => orders_left -= 1,
            outcome => return outcome,
        }
        sleep(POLL).await;
    }
}

/// Orders `request`, unless the node that is asked would ignore its regions, as earlier releases do.
pub async fn propose(view: &View, request: EditLayoutRequest) -> Result<EditLayoutReply, Failure> {
    if view.layout.regions.is_none() {
        let preview = layout::order::propose(view, EditLayoutRequest { dry_run: true, ..request.clone() }).await?;
        if preview.preview.is_none_or(|layout| layout.regions.is_none()) {
            return Err(Failure::failed("the nodes run an older release, which does not know regions")
                .hint("Upgrade all of them, and repeat this. Nothing was changed."));
        }
    }
    layout::order::propose(view, request).await
}

fn entry<'a>(layout: &'a Layout, name: &str) -> Result<&'a Region, Failure> {
    regions::named(layout, name).ok_or_else(|| {
        let names: Vec<&str> = layout.regions.iter().flat_map(|it| &it.regions).map(|it| it.name.as_str()).collect();
        let hint = match names.as_slice() {
            _ if layout.regions.as_ref().is_some_and(|it| it.name == name) => {
                "That is the name of this region. Name the other one.".to_owned()
            }
            [] => format!("It has no other regions. `{}` shows what it is.", program::command("region status")),
            names => format!("Its other regions are {}.", names.join(", ")),
        };
        Failure::usage(format!("the cluster has no other region {name}")).hint(hint)
    })
}
