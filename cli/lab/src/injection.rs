//! An experiment during a load: it begins at its time, ends with the run at the latest, and leaves
//! a record of both.
//! Invariants: an experiment that did not begin is not ended. It is reported once, and the command
//! fails.
//! Not here: reaching the nodes (`target`), the format of the records (`driftkv_load::faults`).

use std::path::Path;
use std::pin::pin;
use std::time::{Duration, Instant};

use driftkv_commands::chaos;
use driftkv_commands::endpoints::Endpoints;
use driftkv_commands::error::Failure;
use driftkv_commands::program;
use driftkv_commands::style::count;
use driftkv_load::client::{LoadError, LoadSummary};
use driftkv_load::faults::FaultRecord;
use driftkv_load::run_dir::{FileError, RunDir};
use driftkv_load::target::{Target, heal, inject};
use driftkv_proto::faults::Experiment;
use tokio::sync::oneshot;

use super::progress::Display;
use super::target::KnownCluster;

/// An experiment that waits for its time.
#[derive(Debug)]
pub struct Chaos {
    text: String,
    experiment: Experiment,
    at: Duration,
}

impl Chaos {
    /// Reads the experiment in `file`.
    ///
    /// Errors: the file is no experiment, the cluster would not survive it, or its id was used
    /// before.
    pub async fn read(file: &Path, at: Duration, from: &Endpoints, cluster: &KnownCluster) -> Result<Self, Failure> {
        let (text, experiment) = chaos::load(file, None)?;
        chaos::check(&experiment, from, &cluster.admin(), file)?;
        if chaos::is_begun(&cluster.admin(), &experiment).await? {
            let clear = program::command(&chaos::clear_words(&experiment.id));
            return Err(Failure::usage(format!("experiment {} is active already", experiment.id))
                .hint(format!("Give the run an experiment with a new id, and end this one with:\n  {clear}")));
        }
        Ok(Self { text, experiment, at })
    }
}

/// What became of an experiment.
#[derive(Debug, Default)]
pub struct Injection {
    /// What happened, in order, as in `faults.jsonl`.
    pub records: Vec<FaultRecord>,
    /// Why the experiment did not begin.
    pub failure: Option<Failure>,
    /// Why a record could not be kept.
    pub damage: Option<FileError>,
    out: Option<RunDir>,
}

/// Runs `load`, and `chaos` at its time. An experiment that is still active when the load ends is
/// ended.
///
/// `started` receives the time when the load begins. Records are kept in `out`.
pub async fn alongside(
    load: impl Future<Output = Result<LoadSummary, LoadError>>,
    chaos: Option<Chaos>,
    started: oneshot::Receiver<Instant>,
    out: Option<RunDir>,
    target: &impl Target<Error = Failure>,
    display: &Display,
) -> (Result<LoadSummary, LoadError>, Injection) {
    let mut injection = Injection { out, ..Injection::default() };
    let Some(chaos) = chaos else {
        return (load.await, injection);
    };
    let mut load = pin!(load);
    let started = tokio::select! {
        outcome = &mut load => {
            injection.missed(&chaos, &outcome);
            return (outcome, injection);
        }
        started = chaos.moment(started) => started,
    };
    // Order: wait for both. A load that ends meanwhile must not interrupt the calls that bring the
    // experiment to the nodes.
    let (outcome, ()) = tokio::join!(load, injection.begin(&chaos, started, target, display));
    if injection.failure.is_none() {
        let id = &chaos.experiment.id;
        let on_unknown = |node: &str, why: &str| {
            display.say(&format!("experiment {id} may go on at {node} until it ends by itself: {why}"));
        };
        let record = heal(target, &chaos.experiment, &injection.records, started, on_unknown).await;
        injection.add(record);
    }
    (outcome, injection)
}

impl Chaos {
    /// Waits until the experiment is due, and returns when the run began.
    async fn moment(&self, started: oneshot::Receiver<Instant>) -> Instant {
        let Ok(started) = started.await else {
            // A run that ends before it begins reports that itself.
            return std::future::pending().await;
        };
        tokio::time::sleep_until((started + self.at).into()).await;
        started
    }
}

impl Injection {
    fn add(&mut self, record: FaultRecord) {
        if let Some(Err(error)) = self.out.as_ref().map(|out| out.add_fault(&record)) {
            self.damage.get_or_insert(error);
        }
        self.records.push(record);
    }

    /// Records that the run was over before the experiment was due. A failed run reports that
    /// itself. For a run that somebody stopped, this is no failure.
    fn missed(&mut self, chaos: &Chaos, outcome: &Result<LoadSummary, LoadError>) {
        let Ok(outcome) = outcome else { return };
        let (id, after) = (chaos.experiment.id.clone(), outcome.elapsed.as_secs_f64());
        let why = match outcome.is_stopped {
            true => format!("the run was stopped after {after:.1} s"),
            false => format!("the run was over after {after:.1} s"),
        };
        let failure = || {
            Failure::failed(format!("experiment {id} did not begin: {why}"))
                .hint("A smaller --chaos-at begins the experiment earlier. More --ops make the run longer.")
        };
        self.failure = (!outcome.is_stopped).then(failure);
        self.add(FaultRecord::Refused { id, requested_ns: None, why });
    }

    async fn begin(
        &mut self,
        chaos: &Chaos,
        started: Instant,
        target: &impl Target<Error = Failure>,
        display: &Display,
    ) {
        let id = &chaos.experiment.id;
        let (record, refusal) = inject(target, &chaos.experiment, &chaos.text, started).await;
        match refusal {
            None => display.say(&format!("experiment {id} began on {}", count(target.nodes().len() as u64, "node"))),
            Some(failure) => {
                display.say(&format!("experiment {id} did not begin: {failure}"));
                let why = format!("the load ran without the experiment: {id} did not begin, for the reason above");
                self.failure = Some(Failure::new(failure.exit, why).hint(failure.hint));
            }
        }
        self.add(record);
    }
}
