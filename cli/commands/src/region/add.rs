//! `region add`: adds a region, its address and buckets to what the layout declares.
//! It does not wait for the link, because that needs the same command in the other region.

use driftkv_admin::regions::{self, Declaration};
use driftkv_proto::CLIENT_PORT;
use driftkv_proto::v1::{EditLayoutRequest, Layout};

use crate::args::region::AddArgs;
use crate::endpoints::{self, Endpoints};
use crate::error::Failure;
use crate::program;
use crate::style::{self, shell};

const UNCHANGED: &str = "Nothing was changed.";

/// Runs the command.
pub async fn run(args: &AddArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let address = endpoints::parse(&args.address, CLIENT_PORT)?;
    let request = |layout: &Layout| {
        let regions = Some(regions::to_wire(&extended(args, &address, layout)?));
        Ok(EditLayoutRequest { regions, ..EditLayoutRequest::default() })
    };
    let reply = super::order(endpoints, request).await?;
    let (name, layout) = (&args.region, endpoints.view().await?.layout);
    let is = if reply.is_new { "is declared now" } else { "was declared already" };
    style::print_text(&format!("{name} {is}, at {address}\n"))?;
    let unlinked = regions::buckets_with(&layout, name).into_iter().filter(|(_, is_linked)| !is_linked);
    let flags: String = unlinked.map(|(bucket, _)| format!(" --bucket={}", shell(bucket))).collect();
    if let Some(own) = layout.regions.as_ref().filter(|_| !flags.is_empty()) {
        style::print_text(&format!(
            "sharing needs the same in {name}. Unless that is done already, run there:\n    \
             driftkv region add {} HOST:PORT --as {name}{flags}\n`{}` waits until it has all data\n",
            own.name,
            program::command(&format!("region wait {name}"))
        ))?;
    }
    Ok(())
}

/// The declaration of `layout` with what `args` add.
fn extended(args: &AddArgs, address: &str, layout: &Layout) -> Result<Declaration, Failure> {
    let (name, mut declared) = (&args.region, layout.regions.as_ref().map(regions::from_wire).unwrap_or_default());
    declared.name = args.own_name.clone().unwrap_or(declared.name);
    if declared.name.is_empty() {
        let hint = format!("Add --as NAME, with the name that {name} will use for it. {UNCHANGED}");
        return Err(Failure::usage("this region has no name yet").hint(hint));
    }
    if declared.name == *name {
        let hint = format!("REGION is the other region, and --as names this one. {UNCHANGED}");
        return Err(Failure::usage(format!("{name} is the name of this region")).hint(hint));
    }
    if let Some(member) = layout.members.iter().find(|member| member.client_address == address) {
        let hint = format!("Give the address of {name}, or run this against the other cluster. {UNCHANGED}");
        return Err(Failure::usage(format!("{address} is {}, a node of this cluster", member.name)).hint(hint));
    }
    if declared.addresses.insert(name.clone(), address.to_owned()).is_none() && args.bucket.is_empty() {
        let hint = format!("Name each with --bucket. {UNCHANGED}");
        return Err(Failure::usage(format!("no bucket is named to share with {name}")).hint(hint));
    }
    for bucket in &args.bucket {
        declared.buckets.entry(bucket.clone()).or_default().insert(name.clone());
    }
    Ok(declared)
}
