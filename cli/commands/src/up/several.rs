//! Runs a file with one manifest for each region. Each region is a cluster as `up` runs it alone, in a folder of the
//! data directory that has its name, and on ports of its own.
//!
//! Invariants: all regions are checked before one starts. If one cannot start, all stop. A region calls the others of
//! the file on this machine, whatever addresses its manifest has for them.
//! Not here: ordering the regions (`regions`), and passing their tokens on (`secured`).

use std::cell::Cell;
use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::Poll;

use tokio::sync::watch;

use super::manifest_file::{self, Source};
use super::plan::{Plan, suggest};
use super::{BASE_PORT_DEFAULT, Start, data_dir, regions};
use crate::args::UpArgs;
use crate::cluster_file::ClusterFile;
use crate::endpoints;
use crate::error::Failure;
use crate::style::{self, shell};

/// The distance between the first ports of two regions. It leaves room for ten nodes.
const PORTS_STRIDE: u16 = 100;

/// What the regions of one `up` know of each other while they run.
pub struct Company {
    has_failed: watch::Sender<bool>,
    starting: Cell<usize>,
    next_steps: String,
}

/// Runs the regions in `sources` until a signal comes.
pub async fn run(args: &UpArgs, sources: &[Source]) -> Result<(), Failure> {
    let data = endpoints::data_dir(args.data.as_deref());
    let manifests = sources.iter().map(|source| manifest_file::read_source(source, None).map(|(manifest, _)| manifest));
    let manifests = manifests.collect::<Result<Vec<_>, _>>()?;
    let names: Vec<String> = manifests.iter().filter_map(|manifest| manifest.spec.region.clone()).collect();
    check_names(sources, &names)?;
    let own = ClusterFile::read(&data)?;
    if let Some((source, name)) = sources.iter().zip(&names).find(|(_, name)| is_of(own.as_ref(), name)) {
        return run_one(args, source, name, &data).await;
    }
    check_directory(args, &data, &names, own.is_some())?;
    let (mut starts, first_port) = (Vec::new(), first_port(args, &data, &names)?);
    for ((source, name), index) in sources.iter().zip(&names).zip(0..) {
        starts.push(Start::new(args_of(args, &data.join(name), first_port, index)?, Some(source))?);
    }
    let mut plans = starts.iter().map(Start::plan).collect::<Result<Vec<_>, _>>()?;
    check_apart(&plans)?;
    regions::introduce(&mut plans);
    for (start, plan) in starts.iter_mut().zip(&plans) {
        start.manifest.spec.regions.clone_from(&plan.spec.regions);
        start.siblings = names.iter().map(|name| (name.clone(), data.join(name))).collect();
        start.check(plan)?;
    }
    if args.dry_run {
        for start in &starts {
            style::print_text(&start.preview().await?)?;
        }
        return style::print_text(super::DRY_RUN);
    }
    let company = Company::new(&plans);
    let run = async |start: &Start| start.run(Some(&company)).await.inspect_err(|_| company.fail());
    all(starts.iter().map(|start| Box::pin(run(start))).collect()).await
}

/// Runs the one region whose own folder the flags name. The others may run in another `up`.
async fn run_one(args: &UpArgs, source: &Source, name: &str, data: &Path) -> Result<(), Failure> {
    style::note(&style::one_line(&format!("{} is the folder of {name}, so only that region runs", data.display())));
    let mut start = Start::new(args.clone(), Some(source))?;
    for entry in &mut start.manifest.spec.regions {
        let beside = data.join("..").join(&entry.name);
        let Some(file) = ClusterFile::read(&beside)?.filter(|file| is_of(Some(file), &entry.name)) else { continue };
        entry.address = file.nodes.first().map_or_else(|| entry.address.clone(), |node| node.client.clone());
        start.siblings.push((entry.name.clone(), beside));
    }
    start.run_alone().await
}

fn is_of(file: Option<&ClusterFile>, region: &str) -> bool {
    file.is_some_and(|file| file.region.as_deref() == Some(region))
}

fn check_names(sources: &[Source], names: &[String]) -> Result<(), Failure> {
    let twice = names.iter().enumerate().find(|(index, name)| names.iter().take(*index).any(|other| other == *name));
    let why = match twice {
        _ if names.len() < sources.len() => "not all of them have `spec.region`".to_owned(),
        Some((_, name)) => format!("two of them are the region {name}"),
        None => return Ok(()),
    };
    let file = sources.first().map_or("", |source| &source.file);
    Err(Failure::usage(format!("{file}: has {} KVClusters, and {why}", sources.len()))
        .hint("A file has one KVCluster, or one for each region. Nothing was started."))
}

/// The regions may stand beside a cluster that `up` has run there, but not among other things.
fn check_directory(args: &UpArgs, data: &Path, names: &[String], has_cluster: bool) -> Result<(), Failure> {
    if args.restore {
        let example = data.join(names.first().map_or("", String::as_str));
        return Err(Failure::usage("a restore ends all sharing, so only one region can be restored").hint(format!(
            "Name its folder, as in --data {}. New regions can then fill from it. Nothing was started.",
            shell(example.as_os_str().as_encoded_bytes())
        )));
    }
    let has_region = names.iter().any(|name| data.join(name).join(crate::lock::NAME).exists());
    if has_cluster || has_region || !data_dir::regions_in(data).is_empty() {
        Ok(())
    } else {
        data_dir::check_ours(data)
    }
}

/// Where the ports of the file begin. Without the flag, a new region takes its place beside one that has run before.
fn first_port(args: &UpArgs, data: &Path, names: &[String]) -> Result<u16, Failure> {
    let mut first = args.base_port;
    for (name, index) in names.iter().zip(0..) {
        let remembered =
            ClusterFile::read(&data.join(name))?.and_then(|it| it.base_port.checked_sub(PORTS_STRIDE * index));
        first = first.or(remembered.filter(|port| *port > 0));
    }
    Ok(first.unwrap_or(BASE_PORT_DEFAULT))
}

/// The flags for the region with this `index` in the file.
fn args_of(args: &UpArgs, data: &Path, first_port: u16, index: u16) -> Result<UpArgs, Failure> {
    let shifted = |port: u16, by: u16| {
        let hint = "Choose a lower one. Nothing was started.";
        port.checked_add(by).ok_or_else(|| Failure::usage(format!("the regions need ports above {port}")).hint(hint))
    };
    let base_port = match (args.base_port, ClusterFile::read(data)?) {
        (None, Some(before)) => before.base_port,
        _ => shifted(first_port, PORTS_STRIDE * index)?,
    };
    let dashboard_port = args.dashboard_port.map(|port| if port == 0 { Ok(0) } else { shifted(port, index) });
    let (data, dashboard_port) = (Some(PathBuf::from(data)), dashboard_port.transpose()?);
    Ok(UpArgs { data, base_port: Some(base_port), dashboard_port, ..args.clone() })
}

fn check_apart(plans: &[Plan]) -> Result<(), Failure> {
    for (index, one) in plans.iter().enumerate() {
        for other in plans.iter().take(index) {
            let mut ports = one.nodes.iter().flat_map(|node| node.ports);
            if let Some(port) = ports.find(|port| other.nodes.iter().any(|node| node.ports.contains(port))) {
                let message = format!("{} and {} would both take port {port}", other.name, one.name);
                return Err(Failure::usage(message).hint(
                    "A region in such a file has room for ten nodes. --base-port gives all regions their ports anew.\n\
                     Nothing was started.",
                ));
            }
        }
    }
    Ok(())
}

/// Waits for all `runs`, and returns the first failure.
async fn all(mut runs: Vec<Pin<Box<impl Future<Output = Result<(), Failure>>>>>) -> Result<(), Failure> {
    let mut failure = None;
    poll_fn(|context| {
        runs.retain_mut(|run| match run.as_mut().poll(context) {
            Poll::Ready(outcome) => {
                failure = failure.take().or(outcome.err());
                false
            }
            Poll::Pending => true,
        });
        if runs.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    failure.map_or(Ok(()), Err)
}

impl Company {
    fn new(plans: &[Plan]) -> Company {
        let commands = example(plans).unwrap_or_default().into_iter();
        let commands = commands.chain(plans.first().map(|plan| plan.command("region status")));
        let next_steps = suggest(commands);
        Company { has_failed: watch::Sender::new(false), starting: Cell::new(plans.len()), next_steps }
    }

    /// Notes that the region of `plan` serves. Returns how to address it, and after the last region what to try.
    pub fn serves(&self, plan: &Plan) -> String {
        self.starting.set(self.starting.get().saturating_sub(1));
        let next_steps = if self.starting.get() == 0 { self.next_steps.as_str() } else { "" };
        let redis = plan.redis_addresses().unwrap_or_default();
        format!("{redis}commands reach {} as in `{}`\n\n{next_steps}", plan.name, plan.command("status"))
    }

    /// Waits until some region has failed to start.
    pub async fn failure(&self) {
        let _ = self.has_failed.subscribe().wait_for(|has_failed| *has_failed).await;
    }

    fn fail(&self) {
        self.has_failed.send_replace(true);
    }
}

/// A put in the first region, and a get in one that shares its bucket.
fn example(plans: &[Plan]) -> Option<Vec<String>> {
    let first = plans.first()?;
    let bucket = first.spec.buckets.iter().find(|bucket| !bucket.regions.is_empty() && bucket.evict_above.is_none())?;
    let name = bucket.regions.first()?;
    let other = plans.iter().find(|plan| plan.spec.region.as_ref() == Some(name))?;
    let key = crate::key::Key { bucket: bucket.name.clone(), bytes: "greeting".into() }.words();
    Some(vec![first.command(&format!("put {key} hello --wait-for {name}")), other.command(&format!("get {key}"))])
}
