//! The fields of an experiment's file. An unknown field is an error that names it, with line and
//! column. Durations and sizes are written as everywhere in driftkv (`5s`, `1KB`). Distributions,
//! mixes and arrivals are written like the flags of `driftkv lab load`. docs/experiments.md describes
//! all fields.
//! Not here: reading the file (`read`) and what follows from the fields (`grid`, `schedule`).

use std::fmt;
use std::time::Duration;

use driftkv_judge::run_verdict::Property;
use driftkv_load::plan::{Distribution, Mix, Reads, Routing, Shape, Writes};
use serde::{Deserialize, Deserializer, de};
use serde_json::{Map, Value};

use super::expression::Expression;

/// The whole file.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Spec {
    /// Lower case letters, digits and `-`.
    pub name: String,
    /// The question of the experiment in words. The report begins with it.
    pub question: String,
    /// Determines everything random. Run i of a cell uses `seed` + i, from 0.
    #[serde(default = "one")]
    pub seed: u64,
    /// The number of runs of each cell.
    #[serde(default = "one_run")]
    pub repetitions: u32,
    /// The cluster under test: the fields of a KVCluster's `spec`, and `manifest`, a file that
    /// supplies missing ones. The nodes are local processes, or pods if there is a field
    /// `kubernetes`. Instead of all this, `endpoints` names nodes that run already. With
    /// `twoRegions`, the cluster runs twice.
    pub cluster: Map<String, Value>,
    /// Which operations the load consists of.
    #[serde(default, deserialize_with = "or_default")]
    pub workload: WorkloadSpec,
    /// When the operations are sent.
    #[serde(default, deserialize_with = "or_default")]
    pub load: LoadSpec,
    /// How each request is made.
    #[serde(default, deserialize_with = "or_default")]
    pub request: RequestSpec,
    /// The phases of a run, in order. The load goes through all of them.
    pub phases: Vec<PhaseSpec>,
    /// What to measure besides the load.
    #[serde(default, deserialize_with = "or_default")]
    pub measure: MeasureSpec,
    /// What must hold in every cell.
    #[serde(default, deserialize_with = "or_default")]
    pub expect: Vec<ExpectSpec>,
    /// The slices of the grid. Without any, the experiment has one cell.
    #[serde(default, deserialize_with = "or_default")]
    pub grid: Vec<SliceSpec>,
    /// What `--quick` changes.
    pub quick: Option<QuickSpec>,
    /// Which histories to keep.
    #[serde(default, deserialize_with = "or_default")]
    pub histories: Keep,
}

/// The field `twoRegions` of `cluster`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "fields, such as {delay: 80ms}")]
pub struct TwoRegionsSpec {
    /// How long messages between the regions take, in each direction.
    #[serde(deserialize_with = "time")]
    pub delay: Duration,
}

/// Which operations the load consists of.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct WorkloadSpec {
    /// A bucket that the cluster declares, for its settings. By default each run has a bucket of its own.
    pub bucket: Option<String>,
    /// Number of keys.
    pub keys: u64,
    /// How often each key is used.
    #[serde(deserialize_with = "word")]
    pub distribution: Distribution,
    /// The shares of get, put, delete and rmw (read-modify-write), or of get, count, add and remove.
    #[serde(deserialize_with = "word")]
    pub mix: Mix,
    /// Which existing values a put replaces.
    pub writes: Writes,
    /// The size of a value.
    #[serde(deserialize_with = "size")]
    pub value_bytes: usize,
    /// Whether each key belongs to one worker, which alone uses it.
    pub own_keys: bool,
    /// The number of independent streams of operations.
    pub workers: u32,
    /// The number of client sessions. The default is one for each worker.
    pub sessions: Option<u32>,
    /// Which node an operation is sent to.
    pub routing: Routing,
}

/// When operations are sent.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct LoadSpec {
    /// Operations per second in an open loop. Without it, each worker sends its next operation when
    /// the last one has ended.
    pub rate: Option<f64>,
    /// How the operations of an open loop are spread over time.
    #[serde(deserialize_with = "word")]
    pub arrivals: Shape,
    /// How many operations of an open loop may be in flight.
    pub in_flight: Option<usize>,
}

/// How each request is made.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RequestSpec {
    /// What a get promises.
    pub read_mode: Reads,
    /// The number of replicas that a get reads. The default is that of the cluster.
    pub r: Option<u32>,
    /// The number of replicas that must have a write on disk. The default is that of the cluster.
    pub w: Option<u32>,
    /// Time limit for each attempt.
    #[serde(deserialize_with = "time")]
    pub timeout: Duration,
    /// How long a failed request is tried again. The default is never.
    #[serde(deserialize_with = "some_time")]
    pub retry: Option<Duration>,
    /// The number of streams to each node.
    pub connections: usize,
}

/// One phase of a run.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PhaseSpec {
    /// Lower case letters, digits and `-`.
    pub name: String,
    /// How long the phase lasts.
    #[serde(rename = "for", deserialize_with = "time")]
    pub length: Duration,
    /// Everything that goes wrong in the phase, as docs/faults.md describes it.
    #[serde(default, deserialize_with = "or_default")]
    pub faults: Vec<Map<String, Value>>,
    /// Whether the faults may disturb more nodes than a quorum survives.
    #[serde(default, deserialize_with = "or_default")]
    pub allow_quorum_loss: bool,
}

/// What to measure besides the load.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct MeasureSpec {
    /// How long replicas take to agree after the load has stopped and all faults are healed.
    pub convergence: Option<ConvergenceSpec>,
    /// How long replicas take, after the last fault, to hold what was acknowledged before. Clients
    /// go on meanwhile.
    pub live_convergence: Option<LiveSpec>,
    /// How likely a read is fresh, by the time since the write.
    pub visibility: Option<VisibilitySpec>,
    /// How long an acknowledged write may take to appear at the end. Without it, lost writes are
    /// not counted.
    #[serde(deserialize_with = "some_time")]
    pub lost_writes: Option<Duration>,
    /// Properties that must hold, instead of those that the quorums promise. Reads must always
    /// return only what was written, so an empty list demands just that.
    pub promise: Option<Vec<Property>>,
    /// Time limit of a run for the search for an order of operations. Only keys that are not plain
    /// registers need this search.
    #[serde(deserialize_with = "some_time")]
    pub budget: Option<Duration>,
}

/// How convergence without writes is measured.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ConvergenceSpec {
    /// By when the replicas must agree, after the heal.
    #[serde(deserialize_with = "time")]
    pub deadline: Duration,
    /// Whether to read every key at R = N first, so that read repair can work.
    #[serde(default, deserialize_with = "or_default")]
    pub read_all: bool,
}

/// How convergence is measured while clients go on.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LiveSpec {
    /// By when the replicas must hold everything, after the heal. The load must go on without
    /// faults for at least this long.
    #[serde(deserialize_with = "time")]
    pub deadline: Duration,
}

/// Probes that measure how fresh reads are. Each writes a key and reads it once.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct VisibilitySpec {
    /// The phase in which the probes are sent.
    pub phase: String,
    /// The number of probes.
    pub samples: u64,
    /// Times between the end of the write and the start of its read.
    #[serde(deserialize_with = "times")]
    pub at: Vec<Duration>,
    /// The number of writers. Each has its own keys.
    #[serde(default = "writers")]
    pub writers: u32,
}

/// An expectation, optionally for some cells only.
#[derive(Clone, Debug)]
pub struct ExpectSpec {
    /// What must hold.
    pub that: Expression,
    /// A condition that selects the cells. The default is all cells.
    pub when: Option<Expression>,
}

/// A slice of the grid: all combinations of its axes.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SliceSpec {
    /// Lower case letters, digits and `-`.
    pub name: String,
    /// The title of its charts.
    pub title: String,
    /// Fields that are the same in all its cells, by dotted path.
    #[serde(default, deserialize_with = "or_default")]
    pub set: Map<String, Value>,
    /// One or two axes: x, then y.
    pub axes: Vec<AxisSpec>,
    /// Metrics to draw, each in its own chart. One axis gives lines, two give a heat map.
    pub charts: Vec<String>,
    /// Questions that the first page answers for each point of the only axis, side by side.
    #[serde(default, deserialize_with = "or_default")]
    pub table: Vec<RowSpec>,
    /// What must hold in its cells.
    #[serde(default, deserialize_with = "or_default")]
    pub expect: Vec<ExpectSpec>,
}

/// A row of a table that compares the points of an axis.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RowSpec {
    /// The question, in words.
    pub ask: String,
    /// The measurement that answers it.
    pub show: String,
    /// Whether the answers are also drawn as bars, above the table.
    #[serde(default, deserialize_with = "or_default")]
    pub draw: bool,
}

/// An axis of a slice.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AxisSpec {
    /// The name in charts and expectations.
    pub name: String,
    /// The field that the axis sets, as a dotted path.
    pub path: Option<String>,
    /// The values of this field.
    #[serde(default, deserialize_with = "or_default")]
    pub values: Vec<Value>,
    /// Points that each set several fields. They replace `path` and `values`.
    #[serde(default, deserialize_with = "or_default")]
    pub points: Vec<PointSpec>,
}

/// A point of an axis that sets several fields.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PointSpec {
    /// The label in charts. The axis is numeric if all labels are numbers.
    pub label: String,
    /// What it stands for, in words. Tables show it.
    #[serde(default)]
    pub about: String,
    /// The fields that it sets, by dotted path.
    pub set: Map<String, Value>,
}

/// What `--quick` changes.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct QuickSpec {
    /// The number of runs of each cell.
    pub repetitions: Option<u32>,
    /// The fields that it changes, by dotted path.
    #[serde(default, deserialize_with = "or_default")]
    pub set: Map<String, Value>,
}

/// Which histories are kept after they were judged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Keep {
    /// Every history.
    #[default]
    All,
    /// Histories of runs that broke a promise, or may have. Expectations do not count, because they
    /// are judged later and over all runs.
    Violated,
}

impl Default for WorkloadSpec {
    fn default() -> Self {
        Self {
            bucket: None,
            keys: 100,
            distribution: Distribution::Uniform,
            mix: Mix::gets_and_puts(1, 1),
            writes: Writes::Context,
            value_bytes: 100,
            own_keys: false,
            workers: 16,
            sessions: None,
            routing: Routing::Random,
        }
    }
}

impl Default for LoadSpec {
    fn default() -> Self {
        Self { rate: None, arrivals: Shape::Constant, in_flight: None }
    }
}

impl Default for RequestSpec {
    fn default() -> Self {
        let usual = driftkv_load::plan::Request::default();
        Self { read_mode: usual.read_mode, r: None, w: None, timeout: usual.timeout, retry: None, connections: 1 }
    }
}

impl<'de> Deserialize<'de> for ExpectSpec {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(ReadExpect)
    }
}

/// Reads an expectation from a text or from a mapping.
struct ReadExpect;

impl<'de> de::Visitor<'de> for ReadExpect {
    type Value = ExpectSpec;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("an expectation such as `staleness.rate < 0.001`, or {that: …, when: …}")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<ExpectSpec, E> {
        Ok(ExpectSpec { that: expression(text)?, when: None })
    }

    fn visit_map<A: de::MapAccess<'de>>(self, fields: A) -> Result<ExpectSpec, A::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Conditional {
            that: String,
            when: Option<String>,
        }
        let Conditional { that, when } = Conditional::deserialize(de::value::MapAccessDeserializer::new(fields))?;
        Ok(ExpectSpec { that: expression(&that)?, when: when.map(|when| expression(&when)).transpose()? })
    }
}

fn expression<E: de::Error>(text: &str) -> Result<Expression, E> {
    Expression::parse(text).map_err(|error| E::custom(format!("`{text}`: {error}")))
}

fn word<'de, D: Deserializer<'de>, T: std::str::FromStr<Err = String>>(from: D) -> Result<T, D::Error> {
    let text = String::deserialize(from)?;
    text.parse().map_err(|why| de::Error::custom(format!("`{text}`: {why}")))
}

/// Reads a field without a value like one that is missing. Often its lines are comments for now.
fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(from: D) -> Result<T, D::Error> {
    Option::<T>::deserialize(from).map(Option::unwrap_or_default)
}

fn time<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
    Time::deserialize(from).map(|Time(time)| time)
}

fn some_time<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    Ok(Option::<Time>::deserialize(from)?.map(|Time(time)| time))
}

fn times<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Duration>, D::Error> {
    Ok(Vec::<Time>::deserialize(from)?.into_iter().map(|Time(time)| time).collect())
}

/// A duration as people write it. YAML takes one without a unit, such as 0, for a number.
struct Time(Duration);

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(ReadTime)
    }
}

struct ReadTime;

impl de::Visitor<'_> for ReadTime {
    type Value = Time;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a duration such as 500ms, 5s or 1m30s")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Time, E> {
        driftkv_user_io::duration::ms(text).map(|ms| Time(Duration::from_millis(ms))).map_err(E::custom)
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Time, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Time, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Time, E> {
        self.visit_str(&number.to_string())
    }
}

fn size<'de, D: Deserializer<'de>>(from: D) -> Result<usize, D::Error> {
    from.deserialize_any(ReadSize)
}

/// Reads an amount of bytes from a number, or from a text with a unit.
struct ReadSize;

impl de::Visitor<'_> for ReadSize {
    type Value = usize;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a number of bytes, or a size such as 1KB")
    }

    fn visit_u64<E: de::Error>(self, bytes: u64) -> Result<usize, E> {
        usize::try_from(bytes).map_err(|_| E::custom(format!("{bytes} bytes are too many")))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<usize, E> {
        self.visit_u64(driftkv_user_io::size::bytes(text).map_err(E::custom)?)
    }
}

fn one() -> u64 {
    1
}

fn one_run() -> u32 {
    1
}

fn writers() -> u32 {
    16
}
