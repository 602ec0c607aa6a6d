//! `region remove`: lets the backlogs drain, gives a region up, and takes it out of the declaration.
//! Invariants: only the cluster with the given id is given up. A drain that has begun never turns into a loss by itself.

use std::time::Duration;

use driftkv_admin::regions::{self, Arrival, Declaration, GiveUp, Obstacle};
use driftkv_proto::v1::{EditLayoutRequest, Layout};

use super::wait::{Look, Step, follow};
use super::{entry, members, order, status, summary};
use crate::args::region::RemoveArgs;
use crate::endpoints::Endpoints;
use crate::error::Failure;
use crate::program;
use crate::style::{self, hex, one_line};

const LOST: &str = "writes that it had not sent here are lost";
const UNCHANGED: &str = "Nothing was changed.";

/// Runs the command.
pub async fn run(args: &RemoveArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let (name, view) = (&args.region, endpoints.view().await?);
    if let Some(bucket) = &args.bucket {
        return withdraw_bucket(name, bucket, endpoints).await;
    }
    let Some(id) = args.cluster_id else {
        if let Some(known) = summary(&view, name).filter(|it| !it.cluster_id.is_empty()) {
            style::note(&one_line(&status::sentence(&known)));
        }
        return withdraw(name, endpoints).await;
    };
    if regions::is_gone(&view.layout, &id) {
        return style::print_text(&format!("cluster {} was given up already; nothing to change\n", hex(&id)));
    }
    check_id(&view.layout, name, &id)?;
    if let Some(warning) = regions::missed_refill(&members(&view), name) {
        style::note(&format!("warning: {warning}"));
    }
    let what = if args.accept_loss { LOST } else { drain(name, args.timeout, endpoints).await? };
    let request = |layout: &Layout| {
        // Somebody else may have been faster, and a successor may have the name by now.
        let regions = (!regions::is_gone(layout, &id)).then(|| regions::to_wire(&without(layout, name)));
        Ok(EditLayoutRequest { regions, regions_gone: vec![id.to_vec().into()], ..EditLayoutRequest::default() })
    };
    order(endpoints, request).await?;
    style::print_text(&format!(
        "{name} is given up, and {what}\nonly a new cluster can take its place; in a manifest, its entry needs `gone: {}`\n{}",
        hex(&id),
        crate::cache::inherited_targets(&view).await
    ))
}

fn check_id(layout: &Layout, name: &str, id: &[u8]) -> Result<(), Failure> {
    if *entry(layout, name)?.cluster_id == *id {
        return Ok(());
    }
    let whose = match regions::with_id(layout, id) {
        Some(other) => format!("that of {}", other.name),
        None if *layout.cluster_id == *id => "that of this region".to_owned(),
        None => "unknown here".to_owned(),
    };
    let hint = format!("`{}` shows the id of each region. {UNCHANGED}", program::command("region status"));
    Err(Failure::conflict(format!("{} is not the cluster id of {name}, but {whose}", hex(id))).hint(hint))
}

/// Waits until the region may be given up. Returns what has become of its writes.
async fn drain(name: &str, limit: Option<Duration>, endpoints: &Endpoints) -> Result<&'static str, Failure> {
    let mut arrival = Arrival::new(name);
    let step = |Look { view, asked_at, answered_at }: Look<'_>| {
        Ok(match arrival.look_to_give_up(&view.layout, &members(view), asked_at, answered_at) {
            GiveUp::Drained => Step::Done("both backlogs had drained"),
            GiveUp::Received => Step::Done("its backlog had drained"),
            GiveUp::Unrefilled => {
                Step::Done("it may have keys that this region has lost, so export it before you delete it")
            }
            GiveUp::AtOnce => Step::Done(LOST),
            GiveUp::Wait(Obstacle::Interrupted) => {
                return Err(Failure::unavailable(format!("the link to {name} broke before the backlogs drained")));
            }
            GiveUp::Wait(obstacle) => Step::Wait(format!("draining {name}: {obstacle}")),
        })
    };
    let advice = format!(
        "{UNCHANGED} Stop the clients of {name}, and have all nodes run. Repeat this only when `{}` shows that \
         {name} answers, because a silent region goes in 5 s, without its unsent writes. --accept-loss does not wait.",
        program::command("region status")
    );
    follow(endpoints, limit, step).await.map_err(|failure| failure.and_hint(&advice))
}

/// Takes back the declaration of a region for which no cluster was accepted.
async fn withdraw(name: &str, endpoints: &Endpoints) -> Result<(), Failure> {
    let request = |layout: &Layout| match &entry(layout, name)?.cluster_id {
        id if id.is_empty() => Ok(declaring(&without(layout, name))),
        id => {
            let command = program::command(&format!("region remove {name} --cluster-id {}", hex(id)));
            Err(Failure::usage(format!("giving {name} up cannot be undone, so it needs its cluster id"))
                .hint(format!("{UNCHANGED} If this is the cluster that you mean, run:\n  {command}")))
        }
    };
    order(endpoints, request).await?;
    style::print_text(&format!("{name} is no longer declared; nothing was shared with it\n"))
}

/// Takes back the declaration of one bucket. The nodes keep it if its sharing has begun.
async fn withdraw_bucket(name: &str, bucket: &str, endpoints: &Endpoints) -> Result<(), Failure> {
    let request = |layout: &Layout| {
        entry(layout, name)?;
        let mut declared = layout.regions.as_ref().map(regions::from_wire).unwrap_or_default();
        declared.buckets.entry(bucket.to_owned()).or_default().remove(name);
        Ok(declaring(&declared))
    };
    order(endpoints, request).await?;
    if regions::buckets_with(&endpoints.view().await?.layout, name).iter().any(|(kept, _)| *kept == bucket) {
        return Err(Failure::conflict(format!("the sharing of {bucket} with {name} has begun"))
            .hint(format!("It ends only when a region is given up. {UNCHANGED}")));
    }
    style::print_text(&format!("{bucket} is not shared with {name}\n"))
}

fn without(layout: &Layout, name: &str) -> Declaration {
    let mut declared = layout.regions.as_ref().map(regions::from_wire).unwrap_or_default();
    declared.addresses.remove(name);
    declared.buckets.values_mut().for_each(|regions| regions.retain(|region| region != name));
    declared
}

fn declaring(declared: &Declaration) -> EditLayoutRequest {
    EditLayoutRequest { regions: Some(regions::to_wire(declared)), ..EditLayoutRequest::default() }
}
