//! The load client: sends a plan to a cluster and measures the answers.
//! An operation of an open loop keeps the time at which it was due, and all of its waiting time
//! counts.
//! Invariants: a request is sent again only if the plan allows retries (`retry`). An operation
//! without an answer never makes a latency look better (`latency`). Without retries, a worker stays
//! with the node that its plan names, however slow that node is.
//! Not here: choosing the operations (`plan`) and judging the answers (`driftkv_judge`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use driftkv_client::Connector;
use driftkv_judge::history;
use driftkv_proto::error::KvError;
use tokio::sync::oneshot;

use crate::plan::{Filler, Pace, Plan, PlanError, Routing};
use crate::run_dir::{FileError, HdrLogs, RunDir, Writer, Written};

mod closed;
mod failure;
mod freshness;
mod health;
mod latency;
mod link;
mod maps;
mod meter;
mod open;
mod perform;
mod record;
mod redis;
mod retry;
mod routing;
mod sessions;
mod summary;
#[cfg(test)]
mod tests;

pub use health::Health;
pub use latency::{Latency, Reading};
pub use meter::{Errors, OpStats, Stats};
pub use sessions::Sessions;
pub use summary::{LoadSummary, OnProgress, Progress};

use freshness::Freshness;
pub use link::Link;
pub use maps::{entries, union};
use meter::Meter;
use redis::Pool;
use routing::Router;

/// How long to wait for the first connection to any node.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// The options of a run that do not change its operations or requests.
#[derive(Default)]
pub struct Options {
    /// How the nodes are reached.
    pub connector: Connector,
    /// Names the run in its values. Each run against the same data needs a different number.
    pub run: u64,
    /// The quorums of the cluster, for the history.
    pub cluster: Quorums,
    /// The folder for the plan, the history and the histograms. `None` keeps no files.
    pub out: Option<RunDir>,
    /// The contexts of an earlier run to continue with. With `None`, the sessions have seen
    /// nothing.
    pub sessions: Option<Sessions>,
    /// Ends the run early when it is set.
    pub stop: Arc<AtomicBool>,
    /// Called every second. If it is set, the run also estimates stale reads.
    pub on_progress: Option<OnProgress>,
    /// Receives the moment at which the run begins. All times of the run count from it.
    pub on_start: Option<oneshot::Sender<Instant>>,
}

/// The quorums of a cluster. 0 stands for an unknown number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quorums {
    /// The number of replicas of a key.
    pub n: u32,
    /// The number of replicas to read, unless a request names another.
    pub r: u32,
    /// The number of replicas to write, unless a request names another.
    pub w: u32,
}

/// Why a run did not take place, or was given up.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The plan cannot be run. Nothing was sent.
    #[error(transparent)]
    Plan(#[from] PlanError),
    /// There is no endpoint, or an option is out of range. Nothing was sent.
    #[error("{0}")]
    Options(String),
    /// No node accepted a connection in time. Nothing was sent.
    #[error("none of {endpoints} accepted a connection: {last}")]
    Unreachable {
        /// The endpoints that were tried.
        endpoints: String,
        /// The last error.
        last: KvError,
    },
    /// A file of the run cannot be written. The run was stopped.
    #[error(transparent)]
    Out(#[from] FileError),
    /// A task of the load client panicked. The results of the run are worthless.
    #[error("the load client failed: {0}")]
    Broken(String),
}

/// The state that all parts of a run share.
struct Run {
    plan: Plan,
    options: RunOptions,
    started: Instant,
    targets: Vec<String>,
    /// Empty if the plan uses the Redis API.
    links: Vec<Link>,
    /// Empty unless it does.
    pools: Vec<Pool>,
    /// `None` unless the plan routes by the ring.
    router: Option<Router>,
    history: Option<Writer>,
    sessions: Sessions,
    filler: Filler,
    meter: Meter,
    /// `None` if nobody watches the progress.
    freshness: Option<Freshness>,
    stop: Arc<AtomicBool>,
}

/// The part of [`Options`] that every operation needs.
struct RunOptions {
    run: u64,
    cluster: Quorums,
    targets: usize,
}

/// Runs `plan` against the nodes at `endpoints` and returns a summary. These are their client ports,
/// or the ports of their Redis API if the plan says so.
///
/// Needs a multi-threaded tokio runtime with time and I/O.
/// Errors: the run cannot begin, a file cannot be written, or the load client itself breaks.
/// Failures of the store are part of the summary.
pub async fn run(plan: &Plan, endpoints: &[String], mut options: Options) -> Result<LoadSummary, LoadError> {
    plan.check()?;
    let mut run = Run::new(plan, endpoints, &mut options)?;
    run.wait_for_a_link(endpoints).await?;
    if plan.workload.routing == Routing::Ring {
        let router = run.router.insert(Router::start(&options.connector, endpoints).await);
        if !router.has_ring() {
            let why = "no node has sent its ring; the routing `ring` needs a formed cluster of this release";
            return Err(LoadError::Options(why.to_owned()));
        }
    }
    let last_write_wins =
        plan.request.redis || (options.out.is_some() && last_write_wins(&options.connector, endpoints, plan).await);
    let logs = options.out.as_ref().map(|out| run.keep(out, last_write_wins)).transpose()?;
    run.started = Instant::now();
    // The receiver may be gone, and then nobody needs the time.
    let _ = options.on_start.take().map(|on_start| on_start.send(run.started));
    let run = Arc::new(run);
    let (finished, report) = tokio::sync::watch::channel(false);
    let ticker = tokio::spawn(meter::tick(Arc::clone(&run), logs, options.on_progress.take(), report));
    let offered = match &plan.pace {
        Pace::Closed { until } => closed::drive(&run, *until).await.map(|()| None)?,
        Pace::Open { arrivals, duration, in_flight } => {
            let times = arrivals.times(plan.seed, *duration);
            Some(open::drive(&run, times, *duration, *in_flight).await?)
        }
    };
    let elapsed = run.started.elapsed();
    let _ = finished.send(true);
    let stats = ticker.await.map_err(|error| LoadError::Broken(error.to_string()))??;
    let health = offered.map(|offered| offered.health(&stats)).transpose()?;
    Ok(LoadSummary {
        elapsed,
        stats,
        is_open: health.is_some(),
        health,
        run: run.options.run,
        history: run.end_history(options.out.as_ref()).await?,
        is_stopped: run.is_stopped(),
        sessions: run.sessions.clone(),
    })
}

impl Run {
    fn new(plan: &Plan, endpoints: &[String], options: &mut Options) -> Result<Self, LoadError> {
        let in_flight = match &plan.pace {
            Pace::Closed { .. } => plan.workload.workers as usize,
            Pace::Open { in_flight, .. } => *in_flight,
        };
        if endpoints.is_empty() {
            return Err(LoadError::Options("there must be one endpoint or more".to_owned()));
        }
        let request = &plan.request;
        let sessions = options.sessions.take().unwrap_or_else(|| Sessions::new(plan.workload.sessions));
        if sessions.count() != plan.workload.sessions as usize {
            let (given, planned) = (sessions.count(), plan.workload.sessions);
            return Err(LoadError::Options(format!(
                "an earlier run left {given} sessions, but the plan has {planned}"
            )));
        }
        if request.redis && options.connector.credentials().is_some() {
            let why = "the load speaks RESP only without TLS and tokens, so it needs an unsecured cluster";
            return Err(LoadError::Options(why.to_owned()));
        }
        let (resp, grpc): (&[String], &[String]) = if request.redis { (endpoints, &[]) } else { (&[], endpoints) };
        let links = grpc.iter().flat_map(|endpoint| std::iter::repeat_n(endpoint, request.connections));
        let longest = match &plan.pace {
            Pace::Closed { .. } => request.timeout * 2 + request.retry * 2,
            Pace::Open { duration, .. } => *duration + request.timeout * 3 + request.retry * 2,
        };
        Ok(Self {
            plan: plan.clone(),
            started: Instant::now(),
            targets: endpoints.to_vec(),
            history: None,
            router: None,
            links: links.map(|endpoint| Link::open(options.connector.clone(), endpoint.clone(), in_flight)).collect(),
            pools: resp.iter().map(|endpoint| Pool::new(endpoint)).collect(),
            sessions,
            filler: Filler::new(options.run, plan.seed, plan.workload.value_bytes),
            meter: Meter::new(longest),
            freshness: options.on_progress.is_some().then(Freshness::new),
            stop: Arc::clone(&options.stop),
            options: RunOptions { run: options.run, cluster: options.cluster, targets: endpoints.len() },
        })
    }

    /// Waits for the first connection. One is enough, because the run may be meant to measure a
    /// cluster with a node down.
    async fn wait_for_a_link(&self, endpoints: &[String]) -> Result<(), LoadError> {
        let deadline = tokio::time::Instant::now() + CONNECT_MAX;
        let mut last = None;
        for link in &self.links {
            match link.session(deadline).await {
                Ok(_) => return Ok(()),
                Err(error) => last = Some(error),
            }
        }
        for pool in &self.pools {
            match pool.connection(CONNECT_MAX).await {
                Ok(_) => return Ok(()),
                Err(error) => last = Some(error),
            }
        }
        let last = last.unwrap_or_else(|| KvError::invalid_argument("no endpoint was given"));
        Err(LoadError::Unreachable { endpoints: endpoints.join(", "), last })
    }

    /// Creates the files of the run in `out`.
    fn keep(&mut self, out: &RunDir, last_write_wins: bool) -> Result<HdrLogs, FileError> {
        out.write_plan(&self.plan)?;
        let now = SystemTime::now();
        let since_epoch = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let header = history::Header {
            driftkv_history: history::VERSION,
            run: format!("{:016x}", self.options.run),
            started_unix_ms: millis(since_epoch),
            plan: serde_json::to_value(&self.plan).map_err(|error| FileError::at(&out.history())(error.into()))?,
            targets: self.targets.clone(),
            read_mode: self.plan.request.read_mode.to_string(),
            timeout_ms: millis(self.plan.request.timeout),
            last_write_wins,
        };
        let path = out.history();
        let writer = Writer::create(&path, &header, Arc::clone(&self.stop));
        self.history = Some(writer.map_err(FileError::at(&path))?);
        HdrLogs::create(out, &self.plan, now)
    }

    async fn end_history(&self, out: Option<&RunDir>) -> Result<Option<Written>, FileError> {
        match (&self.history, out) {
            (Some(history), Some(out)) => {
                let written = history.end().await.map_err(FileError::at(&out.history()))?;
                // Order: this comes after the last line is on disk. Otherwise a history with holes
                // would pass for a complete one.
                out.write_json(history::END, &written)?;
                Ok(Some(written))
            }
            _ => Ok(None),
        }
    }

    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    fn halt(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

/// Whether a node says that the last write wins in the bucket. Those before release 0.4.0 never do.
async fn last_write_wins(connector: &Connector, endpoints: &[String], plan: &Plan) -> bool {
    let Ok(client) = connector.client(endpoints.to_vec()) else { return false };
    client.ring(CONNECT_MAX).await.is_ok_and(|ring| ring.last_write_wins.contains(&plan.workload.bucket))
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
