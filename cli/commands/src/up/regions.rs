//! Makes the regions in the layout those of the manifest, while the nodes of `up` serve.
//!
//! Invariant: a region that still answers is given up only after both backlogs have drained. If it falls silent
//! meanwhile, a restart of `up` does not make it count as lost sooner.
//! Not here: several regions in one `up` (`several`), and their tokens (`secured`).

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use driftkv_admin::regions::{self, Arrival, Declaration, GiveUp, State};
use driftkv_admin::view::View;
use driftkv_operator::spec::RegionSpec;
use driftkv_proto::v1::{EditLayoutRequest, Layout, Region};
use driftkv_user_io::file;
use tokio::time::{Instant, sleep, timeout};

use super::plan::Plan;
use super::say;
use crate::error::{Exit, Failure};
use crate::layout::progress::{POLL, Ticker};
use crate::region::{self, status};
use crate::style::{self, hex};

/// How long to wait after an order has failed for another reason than a change that came first.
const PAUSE: Duration = Duration::from_secs(1);
/// The nodes may need so long to reach each other after their start, which is not worth a line.
const QUIET: Duration = Duration::from_secs(2);
/// How long a manifest without `region` waits for the layout. It is less than `up` waits for an order.
const LOOK_MAX: Duration = Duration::from_secs(4);
/// The file in the data directory with the cluster ids of the regions that were alive during their drains.
const DRAINING: &str = "draining";

/// What is left of an order after one turn.
enum Turn {
    /// The layout follows the manifest, except for what these lines say.
    Done(String),
    /// This line says what it waits for.
    Wait(String),
}

/// The drains of the regions that the manifest gives up.
struct Drains {
    began: Instant,
    each: Vec<(RegionSpec, Arrival)>,
    file: PathBuf,
    /// What that file holds.
    noted: String,
}

/// Orders the regions of the manifest, and tries again until that is done. Returns what it has left out, in lines.
pub async fn order(plan: &Plan) -> String {
    let mut drains = Drains::new(plan);
    let remarks = match plan.spec.declaration() {
        Some(declared) => take_turns(plan, &declared, &mut drains).await,
        None => look_for_locks(plan).await,
    };
    drains.note(String::new());
    style::lines(&remarks)
}

/// A manifest without `region` orders nothing. But it may be from before the bucket of a Redis database was shared.
async fn look_for_locks(plan: &Plan) -> String {
    if plan.spec.databases().is_empty() {
        return String::new();
    }
    let Ok(Ok(view)) = timeout(LOOK_MAX, View::look(&plan.admin_endpoints())).await else { return String::new() };
    warn_of_locks(plan, &view.layout, &[])
}

async fn take_turns(plan: &Plan, declared: &Declaration, drains: &mut Drains) -> String {
    let mut ticker = Ticker::default();
    loop {
        let (line, pause) = match turn(plan, declared, drains).await {
            Ok(Turn::Done(remarks)) => return remarks,
            Ok(Turn::Wait(line)) => (line, POLL),
            Err(failure) if failure.exit == Exit::Conflict => ("the layout is changing".to_owned(), POLL),
            Err(failure) => (failure.message, PAUSE),
        };
        if drains.began.elapsed() >= QUIET && ticker.admits(&line) {
            say(&style::lines(&format!("the regions of {} wait: {line}\n", plan.name)));
        }
        sleep(pause).await;
    }
}

/// Gives each of the `plans` the addresses of the others, for the regions that its manifest names.
pub fn introduce(plans: &mut [Plan]) {
    let address = |plan: &Plan| Some((plan.spec.region.clone()?, plan.nodes.first()?.client()));
    let addresses: Vec<(String, String)> = plans.iter().filter_map(address).collect();
    for entry in plans.iter_mut().flat_map(|plan| &mut plan.spec.regions) {
        if let Some((_, address)) = addresses.iter().find(|(name, _)| *name == entry.name) {
            entry.address.clone_from(address);
        }
    }
}

/// Links unsecured regions that serve already, and waits until each finds all others current. The addresses in their
/// manifests do not matter.
///
/// Errors: that has not happened within `limit`.
pub async fn link(plans: &[Plan], limit: Duration) -> Result<(), Failure> {
    let mut plans = plans.to_vec();
    introduce(&mut plans);
    let mut open = String::new();
    let work = async {
        while let Some(line) = next_obstacle(&plans).await {
            open = line;
            sleep(POLL).await;
        }
    };
    let outcome = timeout(limit, work).await;
    outcome.map_err(|_| Failure::unavailable(format!("the regions are not linked after {} s: {open}", limit.as_secs())))
}

/// Takes a turn in each region. Returns what keeps one of them from being current.
async fn next_obstacle(plans: &[Plan]) -> Option<String> {
    let mut obstacle = None;
    for plan in plans {
        let Some(declared) = plan.spec.declaration() else { continue };
        let line = match turn(plan, &declared, &mut Drains::new(plan)).await {
            Ok(Turn::Done(_)) => match View::look(&plan.admin_endpoints()).await {
                Ok(view) => not_current(&view, &declared),
                Err(error) => Some(error.to_string()),
            },
            Ok(Turn::Wait(line)) => Some(line),
            Err(failure) => Some(failure.message),
        };
        obstacle = obstacle.or(line.map(|line| format!("at {}, {line}", plan.name)));
    }
    obstacle
}

fn not_current(view: &View, declared: &Declaration) -> Option<String> {
    let summaries = region::summaries(view);
    declared.addresses.keys().find_map(|name| match summaries.iter().find(|summary| summary.name == *name) {
        Some(summary) if summary.state != State::Current => Some(status::sentence(summary)),
        Some(_) if regions::buckets_with(&view.layout, name).iter().all(|(_, is_linked)| *is_linked) => None,
        _ => Some(format!("not all buckets are linked with {name}")),
    })
}

async fn turn(plan: &Plan, declared: &Declaration, drains: &mut Drains) -> Result<Turn, Failure> {
    let asked_at = drains.began.elapsed();
    let view = View::look(&plan.admin_endpoints()).await?;
    if let Some(remark) = refuse_new_name(declared, &view.layout) {
        return Ok(Turn::Done(remark));
    }
    let (declared, remarks) = without_gone(plan, declared, &view.layout);
    let regions_gone = match drains.look(&view, asked_at) {
        Ok(ids) => ids,
        // Order: a new bucket is declared during the drain, which must include it. But the entry of a region that leaves
        // may have the address of its successor already.
        Err(line) => {
            let mut meanwhile = declared;
            for held in plan.spec.regions_gone().iter().filter_map(|id| regions::with_id(&view.layout, id)) {
                meanwhile.addresses.entry(held.name.clone()).and_modify(|address| address.clone_from(&held.address));
            }
            if regions::needs_order(&meanwhile, &view.layout) {
                let regions = Some(regions::to_wire(&meanwhile));
                region::propose(&view, EditLayoutRequest { regions, ..EditLayoutRequest::default() }).await?;
            }
            return Ok(Turn::Wait(line));
        }
    };
    if !regions_gone.is_empty() || regions::needs_order(&declared, &view.layout) {
        let regions = Some(regions::to_wire(&declared));
        let request = EditLayoutRequest { regions, regions_gone: regions_gone.clone(), ..EditLayoutRequest::default() };
        region::propose(&view, request).await?;
    }
    let remarks =
        if regions_gone.is_empty() { remarks } else { remarks + &crate::cache::inherited_targets(&view).await };
    let given_up = regions_gone.iter().filter_map(|id| regions::with_id(&view.layout, id));
    let given_up =
        given_up.map(|gone| format!("region {}, cluster {}, is given up\n", gone.name, hex(&gone.cluster_id)));
    Ok(Turn::Done(given_up.collect::<String>() + &remarks + &warn_of_locks(plan, &view.layout, &regions_gone)))
}

/// What to say if a Redis database lacks `PerRegion` in a bucket that stays shared after the `gone` regions have left.
fn warn_of_locks(plan: &Plan, layout: &Layout, gone: &[Bytes]) -> String {
    let mut shared = regions::linked_buckets(layout);
    for region in gone.iter().filter_map(|id| regions::with_id(layout, id)) {
        shared.buckets.values_mut().for_each(|regions| regions.retain(|name| *name != region.name));
    }
    let advice = "A bucket stays shared until its regions are given up. Correct the manifest, and start again";
    plan.spec.lacks_per_region(&shared).map(|error| format!("warning: {error}. {advice}\n")).unwrap_or_default()
}

/// What to say if the manifest renames a region that others know.
fn refuse_new_name(declared: &Declaration, layout: &Layout) -> Option<String> {
    let held = layout.regions.as_ref().filter(|held| held.name != declared.name)?;
    held.regions.iter().any(|region| !region.cluster_id.is_empty()).then(|| {
        format!(
            "warning: this is the region {}, and the manifest calls it {}. Its regions stay as they are\n",
            held.name, declared.name
        )
    })
}

/// The declaration without what old entries say about clusters that are gone, and a line for each entry in doubt.
fn without_gone(plan: &Plan, declared: &Declaration, layout: &Layout) -> (Declaration, String) {
    let (mut declared, mut remarks) = (declared.clone(), String::new());
    for entry in &plan.spec.regions {
        let (name, held) = (&entry.name, regions::named(layout, &entry.name));
        let mut former = layout.regions_gone.iter().filter(|gone| gone.name == *name);
        let is_named = |region: &Region| entry.gone_id().is_some_and(|id| id == *region.cluster_id);
        if former.clone().chain(held).any(is_named) {
            continue;
        }
        if let Some(id) = &entry.gone {
            remarks += &format!("warning: {name} has never had the cluster id {id}, so `gone` gives nothing up\n");
        }
        if let Some(remark) = regions::ignore_outdated(&mut declared, layout, name, entry.gone_id()) {
            remarks += &format!("region {remark}\n");
        } else if former.next().is_some() && held.is_some_and(|held| held.cluster_id.is_empty()) {
            remarks += &format!("region {name} was given up, so only a new cluster can take its place\n");
        }
    }
    (declared, remarks)
}

impl Drains {
    fn new(plan: &Plan) -> Drains {
        let file = plan.data().join(DRAINING);
        let noted = fs::read_to_string(&file).unwrap_or_default();
        let drain = |entry: &RegionSpec| {
            let (id, mut arrival) = (entry.gone.as_ref()?, Arrival::new(&entry.name));
            if noted.lines().any(|line| line == id) {
                arrival.presume_alive(Duration::ZERO);
            }
            Some((entry.clone(), arrival))
        };
        Drains { began: Instant::now(), each: plan.spec.regions.iter().filter_map(drain).collect(), file, noted }
    }

    /// Keeps these lines for the next start. A full disk must not stop a drain, so the next call tries again.
    fn note(&mut self, ids: String) {
        let write = || if ids.is_empty() { fs::remove_file(&self.file) } else { file::replace(&self.file, &ids) };
        if ids != self.noted && write().is_ok() {
            self.noted = ids;
        }
    }

    /// The cluster ids to give up now.
    ///
    /// Errors: what a drain waits for.
    fn look(&mut self, view: &View, asked_at: Duration) -> Result<Vec<Bytes>, String> {
        let (layout, answered_at, mut ids) = (&view.layout, self.began.elapsed(), Vec::new());
        let mut waiting = Vec::new();
        for (entry, arrival) in &mut self.each {
            let held = regions::named(layout, &entry.name);
            let Some(held) = held.filter(|held| entry.gone_id().is_some_and(|id| id == *held.cluster_id)) else {
                continue;
            };
            match arrival.look_to_give_up(layout, &region::members(view), asked_at, answered_at) {
                GiveUp::AtOnce | GiveUp::Received | GiveUp::Drained | GiveUp::Unrefilled => {
                    ids.push(held.cluster_id.clone())
                }
                GiveUp::Wait(obstacle) => {
                    waiting.push(format!("{} is given up when it has drained: {obstacle}", held.name))
                }
            }
        }
        let alive = self.each.iter().filter(|(_, arrival)| arrival.was_alive());
        self.note(alive.filter_map(|(entry, _)| Some(format!("{}\n", entry.gone.as_ref()?))).collect());
        if waiting.is_empty() { Ok(ids) } else { Err(waiting.join("; ")) }
    }
}
