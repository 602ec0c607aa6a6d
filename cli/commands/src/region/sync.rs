//! `region sync`: asks one member for a full sync, and that passes it on to all nodes of both regions.
//! Invariant: repeating it costs one more comparison, and changes no data.

use driftkv_admin::ask;
use driftkv_proto::v1::SyncRegionRequest;

use super::{entry, members, summary};
use crate::args::region::SyncArgs;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::program;
use crate::style::{self, one_line};

/// Runs the command.
pub async fn run(SyncArgs { region: name }: &SyncArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let view = endpoints.view().await?;
    entry(&view.layout, name)?;
    if let Some(old) = members(&view).into_iter().find(|member| member.survey.is_none()) {
        return Err(Failure::failed(one_line(&format!("{} runs a release without full syncs on demand", old.name)))
            .hint("Upgrade all nodes, and repeat this. Nothing was started."));
    }
    let best = view.serving().max_by_key(|(_, status)| status.peers.iter().filter(|peer| peer.is_reachable).count());
    let Some((node, _)) = best else {
        let hint = format!("`{}` says why. Nothing was started.", program::command("status"));
        return Err(Failure::unavailable("no member serves").hint(hint));
    };
    let request = SyncRegionRequest { region: name.clone() };
    let reply = ask(node, |mut client| async move { client.sync_region(request).await }).await?;
    if !reply.is_mutual {
        style::note(&format!("{name} runs an older release, so it offers its own keys only once it is upgraded"));
    }
    if summary(&view, name).is_some_and(|it| it.round_trip_ms.is_none()) {
        style::note(&format!("{name} does not answer now, so the full sync waits for it"));
    }
    let wait = program::command(&format!("region wait {name}"));
    style::print_text(&format!(
        "a full sync with {name} has begun\n`{wait}` ends when {name} has all keys of this region\n"
    ))
}
