//! The plan of a run: operations, keys, value ids, sessions, targets and arrival times. A seed
//! decides all of them before the run begins.
//! The distributions follow YCSB (SoCC 2010), and the schedule of arrivals follows wrk2.
//! Invariants: the same plan gives the same operations, byte for byte. A value id (worker, counter)
//! names one write of a run.
//! Each worker has a stream of its own, so no worker waits for another. Operation `seq` is number
//! `seq / workers` of worker `seq % workers`, in a closed loop and in an open one.
//! Not here: sending the operations (`client`).

use std::path::Path;
use std::time::Duration;

use driftkv_judge::history::{Header, ReadError};
use serde::{Deserialize, Serialize};

mod arrivals;
mod keys;
mod mix;
mod names;
mod print;
mod random;
mod request;
mod stream;
mod syntax;
mod value;
mod zipf;

pub use arrivals::Arrivals;
pub use keys::Distribution;
pub use mix::{Action, Mix};
pub use names::{Change, Name};
pub(crate) use print::in_order;
pub use print::{Fingerprint, lines};
pub use random::Random;
pub use request::{Reads, Request};
pub use stream::{PlannedOp, Stream};
pub use syntax::Shape;
pub use value::{Filler, ValueId};
pub use zipf::Zipf;

/// Upper limits. A plan beyond them is a mistake, or an attack on the machine that runs it.
const KEYS_MAX: u64 = 1_000_000_000_000;
const WORKERS_MAX: u64 = 100_000;
const SESSIONS_MAX: u64 = 1_000_000;
const IN_FLIGHT_MAX: usize = 1_000_000;
const VALUE_BYTES_MAX: u64 = 64 * 1024 * 1024;
const DURATION_MAX: Duration = Duration::from_secs(366 * 24 * 3600);

/// The complete plan of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The seed of everything random in the plan.
    pub seed: u64,
    /// Which operations are sent.
    pub workload: Workload,
    /// When they are sent.
    pub pace: Pace,
    /// How each request is made. A plan without this part uses the defaults.
    #[serde(default)]
    pub request: Request,
}

/// Which operations a run sends.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Workload {
    /// The bucket that holds the keys.
    pub bucket: String,
    /// The number of keys. Key i is `key_prefix` followed by i in ten digits.
    pub keys: u64,
    /// The beginning of every key.
    pub key_prefix: String,
    /// How often each key is used.
    pub distribution: Distribution,
    /// Moves each operation to the nearest key that belongs to its worker alone. Key k belongs to
    /// worker `k mod workers`.
    pub own_keys: bool,
    /// The shares of the kinds of operations.
    pub mix: Mix,
    /// How a put treats the values that are already there.
    pub writes: Writes,
    /// The size of a value. It is at least 56 bytes, because the head that names the write may need
    /// them.
    pub value_bytes: usize,
    /// The number of independent streams of operations. Workers act as clients that do not know
    /// each other.
    pub workers: u32,
    /// The number of client sessions, which carry contexts. Session s belongs to worker
    /// `s mod workers`. With fewer sessions than workers, several workers share a session.
    pub sessions: u32,
    /// How an operation gets its node.
    pub routing: Routing,
}

/// How a put treats the values that are already there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Writes {
    /// Replaces the values that its session has seen. If the session has seen nothing of the key,
    /// the put replaces every value that a read finds.
    #[default]
    Context,
    /// Always replaces every value that a read finds.
    Overwrite,
    /// Replaces nothing, so every put adds a sibling.
    Blind,
    /// Keeps the members of `add` and `remove` in a plain value instead of a map. Each of them reads the
    /// value, takes the union of its siblings, and replaces them.
    Union,
}

/// How an operation gets its node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Routing {
    /// Each worker uses one node. The workers are spread over all nodes.
    #[default]
    Sticky,
    /// Each operation goes to a random node.
    Random,
    /// Each operation goes to an owner of its key, or to the leader. While none answers, it is as `Sticky`.
    Ring,
}

/// When operations are sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Pace {
    /// Each worker sends its next operation when the last one has ended. This measures throughput,
    /// but says nothing about waiting times.
    Closed {
        /// When the run stops.
        until: Until,
    },
    /// Each operation is sent when it is due, whether or not the store keeps up.
    Open {
        /// The schedule.
        arrivals: Arrivals,
        /// The length of the schedule.
        #[serde(rename = "duration_ms", with = "whole_ms")]
        duration: Duration,
        /// The maximum number of operations in flight. Further operations wait, and their waiting
        /// time counts.
        in_flight: usize,
    },
}

/// When a closed loop stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Until {
    /// After this many operations of all workers together.
    Ops(u64),
    /// After this time.
    #[serde(rename = "after_ms", with = "whole_ms")]
    After(Duration),
}

/// Why a plan cannot be run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {why}")]
pub struct PlanError {
    /// The field of the plan that is wrong.
    pub field: &'static str,
    /// What is wrong with it, and what would be right.
    pub why: String,
}

impl PlanError {
    pub(crate) fn new(field: &'static str, why: impl Into<String>) -> Self {
        Self { field, why: why.into() }
    }
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            bucket: "lab".to_owned(),
            keys: 100_000,
            key_prefix: "key-".to_owned(),
            distribution: Distribution::Uniform,
            own_keys: false,
            mix: Mix::gets_and_puts(1, 1),
            writes: Writes::Context,
            value_bytes: 1024,
            workers: 64,
            sessions: 64,
            routing: Routing::Sticky,
        }
    }
}

impl Plan {
    /// Reads the plan from the header of the history at `path`.
    ///
    /// Errors: a later version wrote the plan, or it is damaged.
    pub fn of_history(header: &Header, path: &Path) -> Result<Self, ReadError> {
        Self::deserialize(&header.plan).map_err(|error| {
            let why = format!("the plan in the header cannot be read: {error}");
            ReadError::Line { path: path.to_owned(), line: 1, why }
        })
    }

    /// Checks whether the plan can be run. The error names the first problem.
    pub fn check(&self) -> Result<(), PlanError> {
        self.workload.check()?;
        self.request.check()?;
        self.check_redis()?;
        match &self.pace {
            Pace::Closed { until: Until::Ops(0) } => Err(PlanError::new("until", "there must be 1 operation or more")),
            Pace::Closed { until: Until::After(Duration::ZERO) } | Pace::Open { duration: Duration::ZERO, .. } => {
                Err(PlanError::new("duration", "it must be longer than 0"))
            }
            Pace::Closed { until: Until::After(duration) } | Pace::Open { duration, .. }
                if *duration > DURATION_MAX =>
            {
                Err(PlanError::new("duration", "it must be a year or less"))
            }
            Pace::Open { in_flight: 0 | IN_FLIGHT_MAX.., .. } => {
                Err(PlanError::new("in_flight", format!("it must be 1 or more, and less than {IN_FLIGHT_MAX}")))
            }
            Pace::Open { arrivals, duration, .. } => arrivals.check(*duration),
            Pace::Closed { .. } => Ok(()),
        }
    }

    /// Refuses what a plan for the Redis API asks for in vain.
    fn check_redis(&self) -> Result<(), PlanError> {
        let (workload, request, usual) = (&self.workload, &self.request, Request::default());
        let by_cluster = "over the Redis API, the database and the cluster decide this, so leave it out";
        let conflicts = [
            ("mix", workload.mix.has_maps(), "over the Redis API, it takes only get, put, delete and rmw"),
            ("writes", workload.writes == Writes::Blind, "the Redis API has no siblings, so choose overwrite"),
            ("routing", workload.routing == Routing::Ring, "the Redis API shows no ring, so choose sticky or random"),
            ("connections", request.connections != 1, "over the Redis API, each request in flight has its own"),
            ("read_mode", request.read_mode != usual.read_mode, by_cluster),
            ("r", request.r != usual.r, by_cluster),
            ("w", request.w != usual.w, by_cluster),
        ];
        let conflict = conflicts.into_iter().find(|(_, is_asked, _)| request.redis && *is_asked);
        conflict.map_or(Ok(()), |(field, _, why)| Err(PlanError::new(field, why)))
    }

    /// The endless stream of operations of one worker. `targets` is the number of nodes to spread
    /// them over.
    pub fn stream(&self, worker: u32, targets: usize) -> Stream {
        Stream::new(self.seed, &self.workload, worker, targets)
    }

    /// The planned duration, or `None` if the number of operations decides.
    pub fn duration(&self) -> Option<Duration> {
        match self.pace {
            Pace::Closed { until: Until::Ops(_) } => None,
            Pace::Closed { until: Until::After(duration) } | Pace::Open { duration, .. } => Some(duration),
        }
    }

    /// The planned number of operations, or `None` if time decides.
    pub fn ops(&self) -> Option<u64> {
        match &self.pace {
            Pace::Closed { until: Until::Ops(ops) } => Some(*ops),
            Pace::Closed { until: Until::After(_) } => None,
            Pace::Open { arrivals, duration, .. } => Some(arrivals.times(self.seed, *duration).count() as u64),
        }
    }
}

impl Workload {
    fn check(&self) -> Result<(), PlanError> {
        let at_least = |field, value: u64, least: u64| match value >= least {
            true => Ok(()),
            false => Err(PlanError::new(field, format!("{value} is too few; {least} or more"))),
        };
        let at_most = |field, value: u64, most: u64| match value <= most {
            true => Ok(()),
            false => Err(PlanError::new(field, format!("{value} is too many; at most {most}"))),
        };
        at_most("keys", self.keys, KEYS_MAX)?;
        at_most("workers", u64::from(self.workers), WORKERS_MAX)?;
        at_most("sessions", u64::from(self.sessions), SESSIONS_MAX)?;
        at_most("value_bytes", self.value_bytes as u64, VALUE_BYTES_MAX)?;
        at_least("value_bytes", self.value_bytes as u64, value::HEAD_BYTES_MAX as u64)?;
        at_least("keys", self.keys, 1)?;
        at_least("workers", u64::from(self.workers), 1)?;
        at_least("sessions", u64::from(self.sessions), 1)?;
        if self.own_keys {
            at_least("keys", self.keys, u64::from(self.workers))?;
        }
        if self.bucket.is_empty() {
            return Err(PlanError::new("bucket", "it needs a name"));
        }
        self.mix.check()?;
        if self.writes == Writes::Union && (!self.mix.has_maps() || self.mix.count > 0) {
            return Err(PlanError::new("writes", "a union has only members, so its mix is like get=2,add=2,remove=1"));
        }
        self.distribution.check(self.keys)
    }

    /// The name of the key with this index.
    pub fn key(&self, index: u64) -> String {
        format!("{}{index:010}", self.key_prefix)
    }

    /// The key with this index in the store. Each run has maps of its own, because nobody could tell
    /// the increments of two runs apart.
    pub fn key_of_run(&self, run: u64, index: u64) -> String {
        if self.mix.has_maps() { format!("{run:016x}/{}", self.key(index)) } else { self.key(index) }
    }
}

/// Stores durations as whole milliseconds, so that a plan on disk is easy to read.
mod whole_ms {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(duration: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_millis)
    }
}

#[cfg(test)]
mod tests;
