//! Runs an experiment on Kubernetes, on an existing KVCluster or on a new one that is deleted
//! afterwards. Each run is a Job beside the cluster.
//! Invariant: an existing KVCluster is not changed, except for its annotation for experiments.
//!
//! Reading order:
//! - `job`: one run, as seen from here
//! - `in_pod`: the same run, as seen from its pod
//! - `lines`: what the pod reports
//! - `objects`: the objects of a run
//! - `ephemeral`: a KVCluster that the laboratory makes
//! - `volumes`: what a KVCluster leaves behind

mod ephemeral;
mod job;
mod lines;
mod objects;
mod volumes;

pub mod in_pod;

use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::style;
use driftkv_kubectl::Which;
use driftkv_kubectl::chaos::steer;
use driftkv_kubectl::cluster::{self, Cluster};
use driftkv_kubectl::logs::CONTAINER;
use driftkv_kubectl::site::Site;
use driftkv_lab::experiment::record::RunRecord;
use driftkv_lab::experiment::{Cell, Experiment, Spec, schedule};
use driftkv_load::client::OnProgress;
use driftkv_load::run_dir::RunDir;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Map, Value};

use super::folder::Folder;
use super::place::{NAME, Place, differs};
use ephemeral::Ephemeral;
use job::Started;
use lines::PodEvent;
use objects::Run;

/// Time for healing, judging and fetching files, in addition to what the experiment asks for.
const BESIDE: Duration = Duration::from_secs(15 * 60);

/// A KVCluster on which runs are done.
pub struct Running {
    site: Site,
    name: String,
    image: Option<String>,
    /// The KVCluster if it was made here.
    made: Option<Ephemeral>,
    /// The current run: the name of its Job, and its number.
    under_way: Mutex<Option<(String, u64)>>,
}

/// The fields of the KVCluster that `place` names, as the API server reports them.
pub async fn fields(place: &Value) -> Result<Map<String, Value>, Failure> {
    let of = Map::from_iter([(super::place::KUBERNETES.to_owned(), place.clone())]);
    let place = Place::from_fields(&of).map_err(|why| Failure::new(Exit::BadInput, why))?.unwrap_or_default();
    let cluster = Cluster::find(&open(&place).await?, place.cluster.as_deref()).await?;
    let mut fields = cluster.object.pointer("/spec").and_then(Value::as_object).cloned().unwrap_or_default();
    fields.insert(NAME.to_owned(), cluster.name.into());
    Ok(fields)
}

/// Checks that the KVCluster that the experiment names is as its cells ask, or that the new ones
/// have their names to themselves.
///
/// Errors: it is not so. Nothing was started.
pub async fn check(experiment: &Experiment) -> Result<(), Failure> {
    let mut checked = Vec::new();
    for cell in &experiment.grid.cells {
        let asked = &cell.spec.cluster;
        let place = Place::from_fields(asked).map_err(|why| Failure::new(Exit::BadInput, why))?;
        match &place {
            None => {}
            // All cells ask for the same cluster (`place::check_same`).
            Some(Place { cluster: Some(name), .. }) => return is_as_asked(asked, name).await,
            Some(new) => {
                let name = asked.get(NAME).and_then(Value::as_str).unwrap_or(schedule::CLUSTER_NAME).to_owned();
                let is_checked = checked.contains(&(new.clone(), name.clone()));
                if !is_checked {
                    ephemeral::check_free(&open(new).await?, &name).await.map_err(before_start)?;
                    checked.push((new.clone(), name));
                }
            }
        }
    }
    Ok(())
}

fn before_start(failure: Failure) -> Failure {
    match failure.exit {
        Exit::Conflict => Failure { exit: Exit::BadInput, ..failure },
        _ => failure,
    }
}

async fn is_as_asked(asked: &Map<String, Value>, name: &str) -> Result<(), Failure> {
    let there = fields(asked.get(super::place::KUBERNETES).unwrap_or(&Value::Null)).await?;
    match differs(asked, &there.into()) {
        None => Ok(()),
        Some(why) => Err(other(name, &why)),
    }
}

fn other(name: &str, why: &str) -> Failure {
    Failure::new(Exit::BadInput, format!("cluster: {why}")).hint(format!(
        "The laboratory does not change the KVCluster {name}. Without kubernetes.cluster, it makes a new one."
    ))
}

async fn open(place: &Place) -> Result<Site, Failure> {
    let (namespace, context) = (place.namespace.clone(), place.context.clone());
    Site::open(&Which { namespace, context, ..Which::default() }).await
}

impl Running {
    /// The KVCluster of `place`. If `place` names one, it must be Ready and have the `fields`.
    /// Otherwise a new one is made from `manifest`, and is not Ready yet.
    pub async fn start(place: &Place, fields: &Map<String, Value>, manifest: &Value) -> Result<Self, Failure> {
        let (site, image) = (open(place).await?, place.image.clone());
        let Some(name) = &place.cluster else {
            let made = Ephemeral::new(&site, manifest).await?;
            let name = made.name.clone();
            return Ok(Self { site, name, image, made: Some(made), under_way: Mutex::default() });
        };
        let cluster = Cluster::find(&site, Some(name)).await?;
        let spec = cluster.object.pointer("/spec").cloned().unwrap_or_default();
        if let Some(why) = differs(fields, &spec) {
            return Err(other(name, &why));
        }
        if !ephemeral::is_ready(&cluster) {
            return Err(Failure::unavailable(format!("the KVCluster {name} is not Ready"))
                .hint(format!("`kubectl driftkv status {name} -n {}` shows why.", site.namespace)));
        }
        Ok(Self { site, name: name.clone(), image, made: None, under_way: Mutex::default() })
    }

    /// Does one run of `cell`, and puts its files into `dir`. Returns `None` if the run was
    /// stopped.
    pub async fn run(&self, asked: RunRequest<'_>) -> Result<Option<RunRecord>, Failure> {
        let RunRequest { cell, seed, folder, dir, stop, say, mut on_progress } = asked;
        if let Some(made) = &self.made
            && !made.ready(&self.site, stop).await?
        {
            return Ok(None);
        }
        let cluster = Cluster::find(&self.site, Some(&self.name)).await?;
        let pods = cluster::ready(&self.name, &cluster.pods(&self.site).await?)?;
        let Some(like) = pods.first() else { return Err(Failure::unavailable("no pod of the cluster is ready")) };
        let image = self.image.clone().or_else(|| image(like));
        let number: u64 = rand::random();
        let run = Run {
            name: &format!("driftkv-lab-{number:016x}"),
            run: number,
            cluster: &self.name,
            image: &image.ok_or_else(|| Failure::failed("the pods of the cluster name no image"))?,
            cell: &cell.name,
            seed,
            spec: &folder.spec()?,
            longest_s: longest(&cell.spec).as_secs(),
            like,
            has_keys: cluster.has_keys(),
        };
        *self.under_way() = Some((run.name.to_owned(), number));
        let started = Started::new(&self.site, &run).await?;
        let on_event = |event: &PodEvent| match event {
            PodEvent::Say(sentence) => say(sentence),
            PodEvent::Progress(progress) => on_progress(progress),
            PodEvent::Over | PodEvent::Failed { .. } => {}
        };
        let is_over = match started.follow(dir.path(), stop, on_event).await {
            Ok(is_over) => is_over,
            Err(failure) => {
                // The Job of a pod that has ended stays for a while, because its log says more. A
                // Job that goes on would load and disturb the cluster. `stop` ends it, whatever the
                // API server says now.
                if started.has_ended().await {
                    self.heal(number, say).await;
                    *self.under_way() = None;
                }
                return Err(failure);
            }
        };
        started.delete().await?;
        if is_over {
            *self.under_way() = None;
            return folder.finished(&cell.name, seed);
        }
        self.heal(number, say).await;
        *self.under_way() = None;
        Ok(None)
    }

    /// Ends the faults that run `number` injected. Usually its pod does that, unless it died, or
    /// its Job was deleted and took the pod's permissions away too early.
    async fn heal(&self, number: u64, say: &(dyn Fn(&str) + Sync)) {
        let is_ours = |id: &str| id.ends_with(&format!("-{number:016x}"));
        if let Err(failure) = steer::end(&self.site, &self.name, is_ours).await {
            say(&format!("a fault of the run may go on until it ends by itself: {failure}"));
        }
    }

    fn under_way(&self) -> MutexGuard<'_, Option<(String, u64)>> {
        self.under_way.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Deletes the KVCluster if it was made here, and ends a run that a second Ctrl-C cut short.
    pub async fn stop(self) -> Result<(), Failure> {
        let given_up = self.under_way().take();
        let mut deleted = Ok(());
        if let Some((job, number)) = given_up {
            deleted = Started::existing(&self.site, &job).delete().await;
            self.heal(number, &style::note).await;
        }
        if let Some(made) = &self.made {
            made.remove(&self.site).await?;
        }
        deleted
    }
}

/// What one run needs.
pub struct RunRequest<'a> {
    /// The cell to run.
    pub cell: &'a Cell,
    /// Seed of the run's plan and its faults.
    pub seed: u64,
    /// The folder of the experiment.
    pub folder: &'a Folder,
    /// Where the run's files go.
    pub dir: &'a RunDir,
    /// Ends the run early when it is set.
    pub stop: &'a AtomicBool,
    /// Gets a sentence for everything that happens besides the load.
    pub say: &'a (dyn Fn(&str) + Sync),
    /// Is called every second of the load.
    pub on_progress: OnProgress,
}

fn image(pod: &Pod) -> Option<String> {
    let containers = &pod.spec.as_ref()?.containers;
    containers.iter().find(|container| container.name == CONTAINER)?.image.clone()
}

fn longest(spec: &Spec) -> Duration {
    let convergence = spec.measure.convergence.as_ref().map_or(Duration::ZERO, |wanted| wanted.deadline);
    schedule::length(spec) + convergence + spec.measure.lost_writes.unwrap_or_default() + BESIDE
}
