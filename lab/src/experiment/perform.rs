//! Runs one cell once against a running cluster. Load and faults run side by side.
//! Order: the load goes through all phases, each with its faults. Then all faults are healed, the
//! replicas are watched until they agree, and finally every key is read. Watching comes after the
//! load because replicas differ as long as anyone writes. Two regions are watched all the time.
//! Invariants: everything that happened is on disk before it is judged. A run that is stopped early
//! keeps what it has recorded.
//! Not here: starting clusters (the command does that) and measuring the result (`measure`).

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use driftkv_client::Connector;
use driftkv_judge::history;
use driftkv_load::client::{self, LoadError, LoadSummary, OnProgress, Options, Progress};
use driftkv_load::faults::{FaultRecord, nanos};
use driftkv_load::plan::Plan;
use driftkv_load::run_dir::{FileError, RunDir};
use driftkv_load::target::Target;
use tokio::sync::oneshot;

use super::regions::has_two;
use super::schedule;
use super::spec::Spec;
use crate::check::{self, CheckError, Reading};
use crate::convergence::{Convergence, Live};
use crate::lag::Lag;
use crate::visibility::{ProbeError, Visibility};

mod inject;
mod leaders;
mod live;
mod recovery;
mod regions;
mod visible;

/// Time limit for reading one key at the end, over all attempts.
const READ_MAX: Duration = Duration::from_secs(10);

/// What one run needs besides its spec: where to write, its seed, and how to stop it.
pub struct Setting<'a> {
    /// The folder for the files of the run.
    pub dir: &'a RunDir,
    /// The seed of its operations and faults.
    pub seed: u64,
    /// The number of the run, which is part of its values and of its fault ids.
    pub run: u64,
    /// Set this to end the run early.
    pub stop: Arc<AtomicBool>,
    /// Called every second while the load runs.
    pub on_progress: Option<OnProgress>,
    /// Called with a sentence whenever something happens besides the load.
    pub say: &'a (dyn Fn(&str) + Sync),
}

/// The results of a run that are not only in its files.
#[derive(Debug)]
pub struct Performed {
    /// The planned operations.
    pub plan: Plan,
    /// Counts and latencies of the load.
    pub outcome: LoadSummary,
    /// The same records as in `faults.jsonl`.
    pub faults: Vec<FaultRecord>,
    /// Whether every acknowledged write is there, if the file asks for it.
    pub written: Option<check::WriteAudit>,
    /// How the replicas came to agree after the load, if the file asks for it.
    pub convergence: Option<Convergence>,
    /// How the replicas came to hold, while clients went on, what was acknowledged before the heal.
    pub live: Option<Live>,
    /// The probes of freshness, if the file asks for them.
    pub probed: Option<Visibility>,
    /// The backlogs over time, if there are two regions.
    pub lag: Option<Lag>,
    /// The keys that two regions held differently at the end, if they were read.
    pub differing: Option<Vec<String>>,
    /// What could not be done or observed. Any entry makes the run inconclusive.
    pub trouble: Vec<String>,
}

/// Why a run did not take place.
#[derive(Debug, thiserror::Error)]
pub enum PerformError {
    /// The load could not start, or its records cannot be kept.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// A file cannot be written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The settings cannot be run.
    #[error("{0}")]
    Settings(String),
    /// The probes of freshness could not be sent.
    #[error(transparent)]
    Visibility(#[from] ProbeError),
}

/// The client ports that take the load, and how they are reached.
#[derive(Clone)]
struct Clients {
    connector: Connector,
    endpoints: Vec<String>,
}

/// Runs `spec` on `target`. An error means that the run did not take place. Failures of the store
/// are part of the outcome.
pub async fn perform<T: Target>(spec: &Spec, target: &T, mut setting: Setting<'_>) -> Result<Performed, PerformError> {
    let name = format!("{:016x}", setting.run);
    let plan = plan_of_run(spec, setting.seed, &name);
    let windows =
        schedule::windows(spec, setting.seed, &name).map_err(|refused| PerformError::Settings(refused.why))?;
    let endpoints = target.nodes().iter().filter_map(|node| node.client.clone()).collect();
    let clients = Clients { connector: target.connector(), endpoints };
    let probing = match &spec.measure.visibility {
        Some(wanted) => {
            (setting.say)("measuring how long messages and disks take without faults");
            let calibrated = visible::calibrate(spec, &clients, setting.seed, setting.run, &setting.stop).await?;
            Some((wanted, calibrated))
        }
        None => None,
    };
    leaders::begin(target).await.map_err(PerformError::Settings)?;
    let open = inject::Open::default();
    let (on_start, started) = oneshot::channel();
    let options = Options {
        connector: clients.connector.clone(),
        run: setting.run,
        cluster: schedule::quorums(spec),
        out: Some(setting.dir.clone()),
        stop: Arc::clone(&setting.stop),
        on_start: Some(on_start),
        on_progress: setting.on_progress.take().map(|on_progress| with_faults(on_progress, open.clone())),
        ..Options::default()
    };
    let shared = inject::Shared { dir: setting.dir, say: setting.say, stop: &setting.stop, open: &open };
    let (outcome, ((injected, live), led, lag), probed) = {
        let load = client::run(&plan, &clients.endpoints, options);
        let beside = async {
            let nothing = || (((inject::Injected::default(), None), Vec::new(), None), None);
            let Ok(started) = started.await else { return nothing() };
            let probes = async {
                let (wanted, calibrated) = probing?;
                Some(visible::during(spec, wanted, calibrated, &windows, &clients, &setting, started).await)
            };
            let faults = async {
                let injected = inject::all(target, started, &windows, &shared).await;
                (injected, watch_live(spec, target, &plan, &setting, started).await)
            };
            let length = schedule::length(spec);
            let is_over = || started.elapsed() >= length || setting.stop.load(Ordering::Relaxed);
            let led = leaders::watch(target, started, is_over);
            let lag = regions::watch(spec, target, started, is_over);
            let (faults, led, lag, probes) = tokio::join!(faults, led, lag, probes);
            ((faults, led, lag), probes)
        };
        let (mut load, mut beside) = (pin!(load), pin!(beside));
        tokio::select! {
            // A load that fails to start never sends its start time, so there is nothing else to
            // wait for.
            outcome = &mut load => { let outcome = outcome?; let (injected, probed) = beside.await; (outcome, injected, probed) }
            (injected, probed) = &mut beside => (load.await?, injected, probed),
        }
    };
    let mut performed = Performed {
        plan,
        outcome,
        faults: injected.records,
        written: None,
        convergence: None,
        live: None,
        probed: probed.transpose()?,
        lag,
        differing: None,
        trouble: injected.trouble,
    };
    if let (Some(probed), Some(wanted)) = (&mut performed.probed, &spec.measure.visibility) {
        let id = format!("{}-{name}", wanted.phase);
        visible::count_messages(probed, &id, &performed.faults);
        probed.write(setting.dir.path())?;
    }
    performed.keep_live(live, &setting)?;
    leaders::write(setting.dir, &name, &led)?;
    let is_stopped = performed.outcome.is_stopped;
    if !is_stopped {
        afterwards(spec, target, &clients, &setting, &mut performed).await?;
    }
    Ok(performed)
}

/// Cells share clusters, so each run needs a bucket of its own, or keys of its own. Maps always are.
fn plan_of_run(spec: &Spec, seed: u64, name: &str) -> Plan {
    let mut plan = schedule::plan(spec, seed);
    match spec.workload.bucket {
        None => plan.workload.bucket = format!("lab-{name}"),
        Some(_) if plan.workload.mix.has_maps() => {}
        Some(_) => plan.workload.key_prefix.insert_str(0, &format!("{name}/")),
    }
    plan
}

/// Watches replicas while clients go on. Returns `None` if the file does not ask for it.
async fn watch_live<T: Target>(
    spec: &Spec,
    target: &T,
    plan: &Plan,
    setting: &Setting<'_>,
    started: Instant,
) -> Option<Result<Live, String>> {
    let wanted = spec.measure.live_convergence.as_ref()?;
    let watched = live::Watched {
        plan,
        run: setting.run,
        replicas: schedule::quorums(spec).n as usize,
        deadline: wanted.deadline,
        started,
        length: schedule::length(spec),
        stop: &setting.stop,
    };
    Some(live::watch(target, &watched).await)
}

impl Performed {
    fn keep_live(&mut self, live: Option<Result<Live, String>>, setting: &Setting<'_>) -> Result<(), FileError> {
        match live {
            Some(Ok(live)) => {
                live.write(setting.dir.path())?;
                self.live = Some(live);
            }
            Some(Err(why)) => self.trouble.push(why),
            None => {}
        }
        Ok(())
    }
}

/// Adds the open faults to what `on_progress` receives.
fn with_faults(mut on_progress: OnProgress, open: inject::Open) -> OnProgress {
    Box::new(move |progress| on_progress(&Progress { faults: open.now(), ..progress.clone() }))
}

/// Waits for the heal, then measures what needs a cluster without writes.
async fn afterwards<T: Target>(
    spec: &Spec,
    target: &T,
    clients: &Clients,
    setting: &Setting<'_>,
    performed: &mut Performed,
) -> Result<(), FileError> {
    let (measure, replicas) = (&spec.measure, schedule::quorums(spec).n);
    // The load has just ended, so its start is `elapsed` ago. That is close enough to put both on
    // one time axis.
    let started = Instant::now() - performed.outcome.elapsed;
    performed.trouble.extend(recovery::wait_until_healed(target).await);
    if let Some(lag) = &mut performed.lag {
        (setting.say)("the load is over: waiting until both regions are current");
        performed.trouble.extend(regions::drain(target, started, lag).await);
        lag.write(setting.dir.path())?;
    }
    let (healed, before) = (Instant::now(), recovery::counters(target).await);
    if let Some(wanted) = &measure.convergence {
        (setting.say)("the load is over: watching the replicas agree");
        if wanted.read_all {
            performed.trouble.extend(recovery::read_all(&performed.plan, setting.run, clients, replicas).await);
        }
        let polls = recovery::watch(target, replicas as usize, started, healed, wanted.deadline).await;
        let reported = polls.iter().flat_map(|poll| &poll.per_replica_digest).flat_map(|(_, digests)| digests);
        let convergence = Convergence {
            heal_ns: nanos(healed - started),
            deadline_ns: nanos(wanted.deadline),
            replicas: replicas as usize,
            partitions: reported.map(|digest| digest.partition + 1).max().unwrap_or_default(),
            polls,
            before,
            after: recovery::counters(target).await,
        };
        convergence.write(setting.dir.path())?;
        performed.convergence = Some(convergence);
    }
    if let Some(settle) = measure.lost_writes {
        let Clients { connector, endpoints } = clients.clone();
        let reading = Reading { connector, endpoints, r: 0, timeout: READ_MAX, settle };
        let runs = [setting.dir.path().to_owned()];
        let audited = match has_two(spec) {
            true => regions::audit(target, &runs, &reading).await.map(|audits| {
                performed.differing = Some(audits.differing);
                audits.worse
            }),
            false => check::acknowledged(&runs, &reading).await,
        };
        match audited {
            Ok(verdict) => {
                setting.dir.write_json("written.json", &verdict)?;
                if performed.plan.workload.mix.has_maps() {
                    setting.dir.write_json(history::FINAL, &verdict.maps)?;
                }
                performed.written = Some(verdict);
            }
            Err(CheckError::Unreadable { key, error }) => {
                performed
                    .trouble
                    .push(format!("key {key} cannot be read at the end, so nothing is known about it: {error}"));
            }
            Err(error) => performed.trouble.push(format!("the written keys were not read at the end: {error}")),
        }
    }
    Ok(())
}
