//! The clusters of an experiment: processes on this machine, nodes that already run (`endpoints`),
//! or a KVCluster on Kubernetes. Two regions of processes count as one cluster.
//! Invariants: at most one cluster of ours runs at a time. After it is stopped, its processes are
//! gone and its data is deleted, unless something failed. If this process is killed, `guard` does
//! both.
//! Not here: Kubernetes (`kubernetes`, `place`).

use std::path::{Path, PathBuf};
use std::time::Duration;

use driftkv_admin::settle;
use driftkv_lab::experiment::regions::{self, NAMES};
use driftkv_lab::experiment::{self, Experiment, Refused, Spec, schedule};
use driftkv_operator::manifest::{Manifest, ManifestError, TEXT_BYTES_MAX, parse_manifest};
use driftkv_operator::spec::{API_VERSION, KIND};
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::super::target::KnownCluster;
use super::exits::Exits;
#[cfg(feature = "kubectl")]
use super::kubernetes;
use super::place::{self, KUBERNETES, NAME, Place};
use super::regions::Regions;
use driftkv_commands::endpoints::Endpoints;
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::guard::{self, Guard};
use driftkv_commands::input;
use driftkv_commands::signals::Signals;
use driftkv_commands::style;
use driftkv_commands::up::group::{Event, Group};
use driftkv_commands::up::plan::Plan;
use driftkv_commands::up::process::find_program;
use driftkv_commands::up::regions::link;
use driftkv_commands::up::secured::Security;

/// The field of `cluster` that lists nodes that already run.
const ENDPOINTS: &str = "endpoints";
/// What the file must say about nodes that already run, because verdicts depend on it.
const QUORUMS: [&str; 3] = ["replicationFactor", "readQuorum", "writeQuorum"];
/// How long two regions may take to find each other current.
const LINK_MAX: Duration = Duration::from_secs(120);

/// The cluster that runs now, if any.
#[derive(Default)]
pub struct Clusters {
    program: Option<PathBuf>,
    /// What --credentials names, for nodes that already run.
    credentials: Option<PathBuf>,
    /// The exits of its nodes.
    pub exits: Exits,
    now: Option<(Map<String, Value>, Running)>,
}

enum Running {
    /// Nodes that already ran.
    Known(KnownCluster),
    /// Processes that we started.
    Own(KnownCluster, Own),
    /// Two regions that we started.
    Regions(Box<Regions>, Own),
    #[cfg(feature = "kubectl")]
    Kubernetes(kubernetes::Running),
}

/// The cluster for the next run, by who reaches it.
pub enum Reached<'a> {
    /// Nodes that this process reaches itself.
    Here(&'a KnownCluster),
    /// Two regions on this machine.
    Regions(&'a Regions),
    /// Pods, which only another pod reaches.
    #[cfg(feature = "kubectl")]
    Kubernetes(&'a kubernetes::Running),
}

/// What the fields of `cluster` ask for.
enum Wanted {
    Endpoints,
    Processes(Box<Manifest>),
    /// Two regions, and the delay between them.
    Regions(Box<[Manifest; 2]>, Duration),
    #[cfg_attr(not(feature = "kubectl"), allow(dead_code))]
    Kubernetes(Place, Value),
}

struct Own {
    /// For each region, how to stop its nodes, and the task that keeps them running.
    groups: Vec<(oneshot::Sender<()>, JoinHandle<Vec<String>>)>,
    directory: TempDir,
    guard: Guard,
}

/// The fields of the KVCluster in the file at `path`, and its name.
pub fn manifest_fields(path: &Path) -> Result<Map<String, Value>, String> {
    let text = input::text(path, TEXT_BYTES_MAX).map_err(|failure| failure.message)?;
    let cluster = parse_manifest(&text, &path.display().to_string()).map_err(|error| error.to_string())?;
    fields_of(&cluster).map_err(|error| error.to_string())
}

fn fields_of(cluster: &Manifest) -> serde_json::Result<Map<String, Value>> {
    let spec = serde_json::to_value(&cluster.spec)?;
    let mut fields = spec.as_object().cloned().unwrap_or_default();
    fields.insert(NAME.to_owned(), cluster.metadata.name.clone().into());
    Ok(fields)
}

/// Adds default values to `fields` if they describe a cluster that is made here. Otherwise returns
/// them unchanged.
pub fn all_fields(fields: &Map<String, Value>) -> Map<String, Value> {
    match wanted(fields) {
        Ok(Wanted::Processes(cluster)) => fields_of(&cluster).unwrap_or_else(|_| fields.clone()),
        _ => fields.clone(),
    }
}

/// Checks that the cluster of these fields can be made, or names one that exists.
pub fn check(fields: &Map<String, Value>) -> Result<(), Refused> {
    match wanted(fields)? {
        Wanted::Kubernetes(..) if cfg!(not(feature = "kubectl")) => {
            Err(Refused::at(KUBERNETES, "this driftkv has no Kubernetes client; build it with its default features"))
        }
        _ => Ok(()),
    }
}

/// Refuses an experiment whose cells ask for different fields of one existing KVCluster.
pub fn check_all(experiment: &Experiment) -> Result<(), Failure> {
    let refuse = |why: String| Failure::new(Exit::BadInput, format!("cluster: {why}")).hint("Nothing was started.");
    for cell in &experiment.grid.cells {
        if let Wanted::Kubernetes(place, _) = wanted(&cell.spec.cluster).map_err(|refused| refuse(refused.why))? {
            place::check_same(experiment, &place).map_err(refuse)?;
        }
    }
    Ok(())
}

fn wanted(fields: &Map<String, Value>) -> Result<Wanted, Refused> {
    let place = Place::from_fields(fields).map_err(|why| Refused::at(KUBERNETES, why))?;
    let mut spec = fields.clone();
    spec.remove(KUBERNETES);
    spec.remove(regions::FIELD);
    if let Some(endpoints) = spec.remove(ENDPOINTS) {
        let is_list = endpoints.as_array().is_some_and(|list| !list.is_empty() && list.iter().all(Value::is_string));
        let is_whole = spec.len() == QUORUMS.len() && QUORUMS.iter().all(|name| spec.contains_key(*name));
        let why = "endpoints is a list of HOST:PORT; it needs replicationFactor, readQuorum and writeQuorum of that cluster beside it, all three";
        return if is_list && is_whole && place.is_none() {
            Ok(Wanted::Endpoints)
        } else {
            Err(Refused::at(ENDPOINTS, why))
        };
    }
    let name = spec.remove(NAME).unwrap_or_else(|| schedule::CLUSTER_NAME.into());
    if place.as_ref().is_none_or(|place| place.cluster.is_none()) {
        spec.entry("allowFaults").or_insert(true.into());
        // The models of the laboratory assume that a get takes the fastest R of N answers.
        spec.entry("getsAskAll").or_insert(true.into());
    }
    if let Some(delay) = regions::delay(fields)? {
        let [first, second] = NAMES;
        let each = [region(&spec, first, second)?, region(&spec, second, first)?];
        return Ok(Wanted::Regions(Box::new(each), delay));
    }
    let (cluster, manifest) = manifest(&name, &spec)?;
    Ok(match place {
        None => Wanted::Processes(Box::new(cluster)),
        Some(place) => Wanted::Kubernetes(place, manifest),
    })
}

/// The manifest of the region `name`, which shares all buckets of `spec` with `other`.
fn region(spec: &Map<String, Value>, name: &str, other: &str) -> Result<Manifest, Refused> {
    let mut spec = spec.clone();
    spec.insert("region".to_owned(), name.into());
    // `link` puts in the real address.
    spec.insert("regions".to_owned(), json!([{ "name": other, "address": "127.0.0.1:1" }]));
    let buckets = spec.get_mut("buckets").and_then(Value::as_array_mut).into_iter().flatten();
    for bucket in buckets.filter_map(Value::as_object_mut) {
        bucket.insert("regions".to_owned(), json!([other]));
    }
    manifest(&name.into(), &spec).map(|(cluster, _)| cluster)
}

/// The KVCluster with this name and spec, checked and as plain values.
fn manifest(name: &Value, spec: &Map<String, Value>) -> Result<(Manifest, Value), Refused> {
    let manifest = json!({
        "apiVersion": API_VERSION,
        "kind": KIND,
        "metadata": { "name": name },
        "spec": spec,
    });
    let text = manifest.to_string();
    Ok((parse_manifest(&text, "").map_err(|error| refused(&text, error))?, manifest))
}

/// Finds the field of an error. Its line and column are those of `text`, which no person wrote.
fn refused(text: &str, error: ManifestError) -> Refused {
    let field = |path: Vec<String>| match path.split_first() {
        Some((first, field)) if first == "spec" => field.to_vec(),
        _ => Vec::new(),
    };
    match error {
        ManifestError::Syntax { line, column, message, .. } => {
            Refused { at: field(experiment::path_at(text, line, column)), why: message }
        }
        ManifestError::Invalid { problems, .. } => {
            let first = problems.first().and_then(|problem| problem.split([' ', ':']).next()).unwrap_or_default();
            Refused { at: field(Refused::at(first, "").at), why: problems.join("; ") }
        }
        ManifestError::Documents { .. } => Refused::at("", error.to_string()),
    }
}

impl Clusters {
    /// No cluster yet. Nodes that already run will be reached with `credentials`.
    pub fn new(credentials: Option<PathBuf>) -> Self {
        Self { credentials, ..Self::default() }
    }

    /// The cluster of `spec`: the running one if it is the same, otherwise a new one in its place.
    pub async fn reach(&mut self, spec: &Spec) -> Result<Reached<'_>, Failure> {
        let is_same = self.now.as_ref().is_some_and(|(fields, _)| *fields == spec.cluster);
        if !is_same {
            self.stop().await?;
            let running = self.start(&spec.cluster).await?;
            self.now = Some((spec.cluster.clone(), running));
        }
        match &self.now {
            Some((_, Running::Known(cluster) | Running::Own(cluster, _))) => Ok(Reached::Here(cluster)),
            Some((_, Running::Regions(regions, _))) => Ok(Reached::Regions(regions)),
            #[cfg(feature = "kubectl")]
            Some((_, Running::Kubernetes(running))) => Ok(Reached::Kubernetes(running)),
            None => Err(Failure::failed("no cluster runs")),
        }
    }

    /// Stops the running cluster if it is ours. Otherwise says which faults may be left in it.
    pub async fn stop(&mut self) -> Result<(), Failure> {
        let mut own = match self.now.take() {
            Some((_, Running::Own(_, own) | Running::Regions(_, own))) => own,
            #[cfg(feature = "kubectl")]
            Some((_, Running::Kubernetes(running))) => return running.stop().await,
            Some((_, Running::Known(cluster))) => {
                cluster.report_left(|words| cluster.command(words));
                return Ok(());
            }
            None => return Ok(()),
        };
        let killed = own.stop_nodes().await?;
        own.guard.disarm();
        if killed.is_empty() {
            let path = own.directory.path().to_owned();
            return own.directory.close().map_err(|error| Failure::io(&path, &error));
        }
        let kept = own.directory.keep();
        style::note(&style::one_line(&format!(
            "{} did not stop in time and was killed; data and logs are in {}",
            killed.join(", "),
            kept.display()
        )));
        Ok(())
    }

    async fn start(&mut self, fields: &Map<String, Value>) -> Result<Running, Failure> {
        let wrong = |why: String| Failure::new(Exit::BadInput, format!("cluster: {why}"));
        match wanted(fields).map_err(|refused| wrong(refused.why))? {
            Wanted::Endpoints => connect(fields, self.credentials.clone()).await,
            #[cfg(feature = "kubectl")]
            Wanted::Kubernetes(place, manifest) => {
                kubernetes::Running::start(&place, fields, &manifest).await.map(Running::Kubernetes)
            }
            // `check_all` has refused this before.
            #[cfg(not(feature = "kubectl"))]
            Wanted::Kubernetes(..) => Err(wrong("kubernetes: this driftkv has no Kubernetes client".to_owned())),
            Wanted::Processes(manifest) => start(&manifest, &self.program()?, &self.exits).await,
            Wanted::Regions(each, delay) => start_regions(&each, delay, &self.program()?, &self.exits).await,
        }
    }

    fn program(&mut self) -> Result<PathBuf, Failure> {
        if self.program.is_none() {
            self.program = Some(find_program()?);
        }
        Ok(self.program.clone().unwrap_or_default())
    }
}

/// Connects to nodes that already run.
async fn connect(fields: &Map<String, Value>, credentials: Option<PathBuf>) -> Result<Running, Failure> {
    let list = fields.get(ENDPOINTS).and_then(Value::as_array).cloned().unwrap_or_default();
    let words = list.iter().filter_map(Value::as_str).map(str::to_owned).collect();
    let endpoints = Endpoints::of_clients(words, credentials)?;
    let cluster = KnownCluster::find(&endpoints, true).await;
    cluster.warn_of_active().await;
    Ok(Running::Known(cluster))
}

async fn start(manifest: &Manifest, program: &Path, exits: &Exits) -> Result<Running, Failure> {
    let mut own = Own::new()?;
    match own.add(manifest, Duration::ZERO, program, exits).await {
        Ok(plan) => Ok(Running::Own(KnownCluster::from_plan(&plan), own)),
        Err(failure) => Err(own.abandon(failure).await),
    }
}

async fn start_regions(
    [first, second]: &[Manifest; 2],
    delay: Duration,
    program: &Path,
    exits: &Exits,
) -> Result<Running, Failure> {
    let mut own = Own::new()?;
    let linked = async {
        // Order: the second region looks for free ports when the first has taken its own.
        let plans = [own.add(first, delay, program, exits).await?, own.add(second, delay, program, exits).await?];
        link(&plans, LINK_MAX).await?;
        Ok(Regions::new(plans.each_ref().map(KnownCluster::from_plan)))
    };
    match linked.await {
        Ok(regions) => Ok(Running::Regions(Box::new(regions), own)),
        Err(failure) => Err(own.abandon(failure).await),
    }
}

impl Own {
    fn new() -> Result<Self, Failure> {
        let directory = TempDir::with_prefix(guard::LAB_PREFIX);
        let directory = directory.map_err(|error| Failure::failed(format!("no temporary directory: {error}")))?;
        let guard = Guard::start(["lab", "guard"], directory.path())?;
        Ok(Self { groups: Vec::new(), directory, guard })
    }

    /// Starts the nodes of `manifest`, and waits until they are a cluster. They hold back what they send to other
    /// regions for `delay`.
    async fn add(
        &mut self,
        manifest: &Manifest,
        delay: Duration,
        program: &Path,
        exits: &Exits,
    ) -> Result<Plan, Failure> {
        let mut data = self.directory.path().to_owned();
        data.extend(&manifest.spec.region);
        let mut plan = Plan::at_free_ports(manifest, &data)?;
        plan.make_dirs()?;
        Security::prepare(&plan)?.apply(&mut plan)?;
        plan.delay_regions(delay);
        plan.cluster_file().write(&data)?;
        let mut group = Group::start(&plan, program);
        let formed = async {
            settle::settle(&plan.nodes, plan.fixed()).await?;
            driftkv_commands::up::caches::order_or_fail(&plan).await
        };
        let settled = tokio::select! {
            settled = formed => settled,
            (_, failure) = group.next_death(&plan, |_| true) => Err(failure),
        };
        let (stop, stopped) = oneshot::channel();
        self.groups.push((stop, tokio::spawn(keep(group, exits.clone(), stopped))));
        settled.map(|()| plan)
    }

    /// Stops all nodes, and returns the names of those that had to be killed.
    async fn stop_nodes(&mut self) -> Result<Vec<String>, Failure> {
        let mut killed = Vec::new();
        for (stop, task) in self.groups.drain(..) {
            let _ = stop.send(());
            killed.extend(task.await.map_err(|error| Failure::failed(error.to_string()))?);
        }
        Ok(killed)
    }

    /// Stops what has begun before `failure`, and keeps its files.
    async fn abandon(mut self, failure: Failure) -> Failure {
        let has_files = !self.groups.is_empty();
        let _ = self.stop_nodes().await;
        self.guard.disarm();
        if !has_files {
            return failure;
        }
        let hint = format!("{}\nThe nodes' data and logs are in {}", failure.hint, self.directory.keep().display());
        failure.hint(hint.trim_start().to_owned())
    }
}

/// Keeps the nodes running until told to stop, and restarts those that die. Returns the names of
/// nodes that had to be killed.
async fn keep(mut group: Group, exits: Exits, mut stopped: oneshot::Receiver<()>) -> Vec<String> {
    loop {
        tokio::select! {
            _ = &mut stopped => break,
            event = group.next() => match event {
                Event::Started { .. } => {}
                Event::Ended { name, end, .. } => exits.add(name, end),
                Event::NotStarted { name, failure } => style::note(&format!("{name} cannot be started: {failure}")),
            },
        }
    }
    match Signals::new() {
        Ok(mut signals) => group.stop(&mut signals).await,
        // Dropping the handles kills the processes.
        Err(_) => Vec::new(),
    }
}
