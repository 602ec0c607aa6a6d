//! The flags of `driftkv lab`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, ValueEnum};
use driftkv_load::plan::{Distribution, Mix, Shape};

mod history;

use driftkv_commands::args::{Connection, Mode, Output, parse_time, parse_time_or_zero};

pub use history::{HistoryArgs, HistoryFormat, HistoryModel, JudgeArgs};

#[derive(Debug, Parser)]
pub enum LabCommand {
    /// Send a planned load and measure the results
    ///
    /// The same seed, flags and number of nodes give the same operations.
    ///
    /// Without --rate the loop is closed: each worker sends its next operation when the last one
    /// has ended. This measures the throughput but hides waiting times. With --rate the loop is
    /// open: operations leave when they are due, whether or not the cluster keeps up, and their
    /// waiting time counts. docs/load.md explains the numbers.
    Load(Box<LoadArgs>),
    /// Run an experiment file, and write a folder with verdicts and a report
    ///
    /// docs/experiments.md describes the file, and `lab explain` says in words what it would do.
    /// The nodes are processes on this machine, or pods with --kubernetes. At the end the command
    /// stops the nodes that it started and deletes their data.
    ///
    /// Exit codes: 0 if everything that was expected and promised holds, 1 if something does not, 2
    /// if the result is inconclusive, for example because a fault had no visible effect, 64 for bad
    /// input.
    Run(Box<RunArgs>),
    /// Say in words what an experiment file would do, and how long it would take
    Explain(ExplainArgs),
    /// Draw the report of a folder again, from its report.json
    Report(ReportArgs),
    /// Compare two results of an experiment, with statistical significance
    ///
    /// The command compares eight measurements, or those that --metric names, and what was expected
    /// and promised. It tests shares by their counts and everything else by the ranks of the runs,
    /// with Holm's correction over all tests. docs/experiments.md says which differences count.
    ///
    /// Exit codes: 0 if the comparison was made, 2 if no measurement matches --metric, 64 for bad
    /// input. With --fail-on regression also 1 if something became worse, and 2 if that is unknown.
    Compare(CompareArgs),
    /// Stop the nodes that a killed `lab run` left behind
    #[command(hide = true)]
    Guard(GuardArgs),
    /// Do one run of an experiment inside its pod on Kubernetes
    #[cfg(feature = "kubectl")]
    #[command(hide = true)]
    Job(JobArgs),
    /// Write a directory to standard output, as a compressed archive
    #[cfg(feature = "kubectl")]
    #[command(hide = true)]
    Pack(PackArgs),
    /// Judge recorded runs, or check a cluster for lost writes
    ///
    /// Without a cluster, the command judges each run by its history alone: whether reads were
    /// stale, whether sessions kept their guarantees, and whether the history is linearizable. What
    /// must hold follows from the run's quorums and read mode, or from --expect.
    ///
    /// With a cluster (--endpoint, --data or DRIFTKV_ENDPOINTS), the command reads every key of the
    /// runs and looks for lost writes. An acknowledged write may be absent only if a delete, or a
    /// write that had seen it, replaced it.
    ///
    /// With --format, the command judges whether a history of another tool is linearizable.
    /// docs/histories.md describes the formats.
    ///
    /// Exit codes: 0 if everything holds, 1 if something is violated or lost, 2 if that is unknown,
    /// 64 for bad input. docs/verdicts.md explains the verdicts.
    Check(Box<CheckArgs>),
}

#[derive(Debug, Args)]
pub struct RunArgs {
    /// The experiment file, such as examples/experiments/partition.yaml
    #[arg(required_unless_present = "resume", conflicts_with = "resume")]
    pub file: Option<PathBuf>,
    /// A new directory for the report and everything behind it [default: lab-runs/NAME-TIME]
    #[arg(short = 'o', long, value_name = "DIR", conflicts_with = "resume")]
    pub out: Option<PathBuf>,
    /// Continue the interrupted experiment in this folder, without the runs that are over
    #[arg(long, value_name = "DIR")]
    pub resume: Option<PathBuf>,
    /// Run the short form that the file describes under `quick`
    #[arg(long, conflicts_with = "resume")]
    pub quick: bool,
    /// Number of runs of each cell, instead of the file's
    #[arg(long, value_name = "COUNT", conflicts_with = "resume", value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub repetitions: Option<u32>,
    /// Seed for everything random, instead of the file's
    #[arg(long, conflicts_with = "resume")]
    pub seed: Option<u64>,
    /// The administrator's folder, if the file names the `endpoints` of a secured cluster [default:
    /// DRIFTKV_CREDENTIALS]
    #[arg(long, value_name = "DIR", conflicts_with = "kubernetes")]
    pub credentials: Option<PathBuf>,
    #[command(flatten)]
    pub place: PlaceArgs,
}

/// Where the cluster is. The file decides whatever no flag says.
#[derive(Debug, Args)]
#[command(next_help_heading = "On Kubernetes")]
pub struct PlaceArgs {
    /// Run on the Kubernetes of the kubeconfig, with a new KVCluster unless --cluster names one
    #[arg(long, conflicts_with = "resume")]
    pub kubernetes: bool,
    /// Use this existing KVCluster instead of a new one
    #[arg(long, value_name = "NAME", requires = "kubernetes")]
    pub cluster: Option<String>,
    /// Namespace of the cluster and the Jobs [default: the context's]
    #[arg(short, long, value_name = "NAMESPACE", requires = "kubernetes")]
    pub namespace: Option<String>,
    /// Context of the kubeconfig [default: the current one]
    #[arg(long, value_name = "CONTEXT", requires = "kubernetes")]
    pub context: Option<String>,
}

/// The run that a pod does, and where its files go.
#[cfg(feature = "kubectl")]
#[derive(Debug, Args)]
pub struct JobArgs {
    /// The resolved experiment file
    #[arg(long)]
    pub spec: PathBuf,
    /// Name of the cell
    #[arg(long)]
    pub cell: String,
    /// Seed of the run's plan and its faults
    #[arg(long)]
    pub seed: u64,
    /// Number that identifies the run
    #[arg(long)]
    pub run: u64,
    /// The KVCluster, in the pod's namespace
    #[arg(long)]
    pub cluster: String,
    /// Directory for the run's files
    #[arg(long)]
    pub out: PathBuf,
}

/// The directory that `lab pack` sends.
#[cfg(feature = "kubectl")]
#[derive(Debug, Args)]
pub struct PackArgs {
    /// The directory to send
    pub directory: PathBuf,
}

#[derive(Debug, Args)]
pub struct GuardArgs {
    /// Directory that holds the nodes' data
    pub directory: PathBuf,
}

#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// The experiment file
    pub file: PathBuf,
    /// Explain its short form
    #[arg(long)]
    pub quick: bool,
}

#[derive(Debug, Args)]
pub struct ReportArgs {
    /// A folder that `lab run` made
    pub folder: PathBuf,
}

#[derive(Debug, Args)]
pub struct CompareArgs {
    /// The baseline: a folder of `lab run`, or its results.json
    pub before: PathBuf,
    /// What to compare with the baseline: a folder of `lab run`, or its results.json
    pub after: PathBuf,
    /// Compare the measurements whose names begin with this, instead of the usual eight;
    /// repeatable. The fewer you compare, the fewer runs are needed to decide
    #[arg(long, value_name = "NAME")]
    pub metric: Vec<String>,
    /// Fail if the comparison finds this
    #[arg(long, value_enum)]
    pub fail_on: Option<FailOn>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

/// When `lab compare` fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    /// Something became worse.
    Regression,
}

#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Directories of runs, from `lab load --out` or `lab run`. With --format, one file, or `-` for
    /// stdin
    #[arg(required = true, value_name = "RUN")]
    pub runs: Vec<PathBuf>,
    /// Replicas that must answer each read [default: the cluster's R]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub r: Option<u32>,
    /// Time limit for reading one key, all attempts together [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub timeout: Option<Duration>,
    /// How long to wait for missing writes before they count as lost. With 0s, each key is read
    /// once [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = parse_time_or_zero)]
    pub settle: Option<Duration>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
    #[command(flatten)]
    pub history: HistoryArgs,
    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, Args)]
pub struct LoadArgs {
    #[command(flatten)]
    pub ask: AskArgs,
    #[command(flatten)]
    pub pace: PaceArgs,
    /// Run a saved plan, such as plan.json of an earlier run, instead of one from flags
    #[arg(long, value_name = "FILE", help_heading = "Workload", conflicts_with_all = ["AskArgs", "PaceArgs"])]
    pub plan: Option<PathBuf>,
    /// Print the operations, one JSON object per line, and send nothing. Without a cluster, the
    /// plan is for 3 nodes
    #[arg(long, help_heading = "Workload")]
    pub print_plan: bool,
    #[command(flatten)]
    pub request: RequestArgs,
    /// Start this experiment on every node during the run. It ends with the run at the latest
    #[arg(long, value_name = "FILE", help_heading = "Faults")]
    pub chaos: Option<PathBuf>,
    /// How long after the start of the run the experiment begins
    #[arg(long, value_name = "TIME", value_parser = parse_time, requires = "chaos", default_value = "5s")]
    #[arg(help_heading = "Faults")]
    pub chaos_at: Duration,
    /// Keep the plan, history, histograms and results in this new directory
    #[arg(long, value_name = "DIR", help_heading = "Results")]
    pub out: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t, help_heading = "Results")]
    pub output: Output,
    #[command(flatten)]
    pub connection: Connection,
}

/// The workload of a plan.
#[derive(Debug, Args)]
#[group(id = "AskArgs", multiple = true)]
#[command(next_help_heading = "Workload")]
pub struct AskArgs {
    /// Seed for everything random [default: a random one, which is printed]
    #[arg(long)]
    pub seed: Option<u64>,
    /// The bucket of all keys [default: lab]
    #[arg(short, long)]
    pub bucket: Option<String>,
    /// Number of keys [default: 100000]
    #[arg(long, value_name = "COUNT", value_parser = driftkv_user_io::count::count)]
    pub keys: Option<u64>,
    // No doc comment: rustdoc would take the brackets for links.
    #[arg(
        long,
        value_name = "LAW",
        help = "Choice of keys: uniform, zipf[:THETA], zipf-clustered[:THETA], hotspot[:KEYS:OPS], latest[:THETA], \
                recency[:DEPTH:THETA:REUSE], clustered[:SPAN:RUN], spread or sequential [default: uniform]"
    )]
    pub distribution: Option<Distribution>,
    /// Shares of get, put, delete and rmw (read-modify-write), or one of YCSB's workloads a, b, c,
    /// d, f. With shares of count, add or remove, the keys are maps [default: get=50,put=50]
    #[arg(long, value_name = "SHARES")]
    pub mix: Option<Mix>,
    /// Size of a value, such as 100 or 4KiB. It is at least 56 bytes, because each value names its
    /// write [default: 1024]
    #[arg(long, value_name = "SIZE", value_parser = parse_value_size)]
    pub value_bytes: Option<u32>,
    /// What puts replace [default: context]
    #[arg(long, value_enum)]
    pub writes: Option<Writes>,
    /// Give every key to one worker, so that no two workers write the same key
    #[arg(long)]
    pub own_keys: bool,
    /// Independent streams of operations. In a closed loop, each has one operation in flight
    /// [default: 64]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub workers: Option<u32>,
    /// Client sessions, which carry contexts [default: one per worker]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub sessions: Option<u32>,
    /// Which node an operation goes to [default: sticky]
    #[arg(long, value_enum)]
    pub routing: Option<Routing>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Writes {
    /// Replace what the session has seen of the key. If it has seen nothing, replace everything
    /// that a read finds
    Context,
    /// Replace everything that a read finds
    Overwrite,
    /// Replace nothing, so that every put adds a sibling
    Blind,
    /// Keep the members of add and remove in a plain value instead of a map, and replace its
    /// siblings by their union
    Union,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Routing {
    /// Each worker stays with one node
    Sticky,
    /// The plan draws a node for each operation
    Random,
    /// Each operation goes to an owner of its key, or to the leader
    Ring,
}

/// The pace of a plan.
#[derive(Debug, Args)]
#[group(id = "PaceArgs", multiple = true)]
#[command(next_help_heading = "Pace")]
pub struct PaceArgs {
    /// Operations per second, whether or not the cluster keeps up. This makes the loop open
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    pub rate: Option<f64>,
    /// How operations arrive. With --rate: constant, poisson or burst:SIZE. Without it:
    /// ramp:FROM:TO or step:FROM:TO:STEPS, in operations per second [default: constant]
    #[arg(long, value_name = "SHAPE")]
    pub arrivals: Option<Shape>,
    /// How long the load lasts [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub duration: Option<Duration>,
    /// Number of operations, in a closed loop
    #[arg(long, value_name = "COUNT", value_parser = driftkv_user_io::count::count,
          conflicts_with_all = ["rate", "arrivals", "duration", "in_flight"])]
    pub ops: Option<u64>,
    /// Most operations in flight in an open loop. Others wait, and their waiting time counts
    /// [default: 1000]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..1_000_000))]
    pub in_flight: Option<u32>,
}

/// How each request is made. Absent flags keep the values of a saved plan, if there is one.
#[derive(Debug, Args)]
#[command(next_help_heading = "Requests")]
pub struct RequestArgs {
    /// What reads promise [default: eventual]
    #[arg(long, value_enum)]
    pub read_mode: Option<Mode>,
    /// Replicas that must answer a get [default: the cluster's R]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub r: Option<u32>,
    /// Replicas that must have a write on disk [default: the cluster's W]
    #[arg(short, long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub w: Option<u32>,
    /// Time limit for an operation, from the moment it is sent [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub timeout: Option<Duration>,
    /// Retry a failed operation at the next node with the same id, until this long after it was
    /// first sent [default: never]
    ///
    /// --timeout is then the limit for each attempt. The results count first attempts that failed.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub retry: Option<Duration>,
    /// Streams to each node [default: 1]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub connections: Option<u32>,
    /// Send GET, SET and DEL to database 0 of the Redis API at these addresses, without TLS
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = parse_address, conflicts_with = "bucket")]
    pub redis: Vec<String>,
}

fn parse_address(text: &str) -> Result<String, String> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok() => {
            Ok(text.to_owned())
        }
        _ => Err("it must be a host and a port, such as 127.0.0.1:6379".to_owned()),
    }
}

/// Reads the size of a value. No cluster takes larger ones than 16 MiB.
fn parse_value_size(text: &str) -> Result<u32, String> {
    match driftkv_user_io::size::bytes(text)? {
        bytes @ 0..=0x100_0000 => Ok(bytes as u32),
        bytes => Err(format!("{bytes} bytes are more than a value may have in any cluster, which is 16 MiB")),
    }
}

/// Reads a rate, which may be a fraction or in thousands.
fn parse_rate(text: &str) -> Result<f64, String> {
    text.parse().or_else(|_| driftkv_user_io::count::count(text).map(|count| count as f64))
}

#[cfg(test)]
mod tests {
    use super::{parse_address, parse_rate, parse_value_size};

    #[test]
    fn an_address_has_a_host_and_a_port() {
        assert!(parse_address("[::1]:6379").is_ok() && parse_address("cache:6379").is_ok());
        for wrong in ["cache", ":6379", "cache:x", "redis://cache:6379"] {
            assert!(parse_address(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_rate_may_be_a_fraction_or_in_thousands() {
        assert_eq!([parse_rate("0.5"), parse_rate("1e3"), parse_rate("2k")], [Ok(0.5), Ok(1_000.0), Ok(2_000.0)]);
        assert!(parse_rate("fast").is_err_and(|why| why.contains("`fast` is not a number")));
    }

    #[test]
    fn the_size_of_a_value_may_have_a_unit() {
        for (text, bytes) in [("100", 100), ("1KB", 1_000), ("4KiB", 4_096), ("16Mi", 16 << 20)] {
            assert_eq!(parse_value_size(text), Ok(bytes), "{text}");
        }
        for wrong in ["", "-1", "17MiB", "99999999999", "1 apple"] {
            assert!(parse_value_size(wrong).is_err(), "{wrong}");
        }
    }
}
