//! The flags of `get`, `watch` and `put`, and those that other commands for one key share with them.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args as ClapArgs, ValueEnum};
use driftkv_proto::v1::ReadMode;

use super::region::WaitFor;
use super::{Output, parse_time};

/// The flags of every command that is about one key.
#[derive(Clone, Debug, ClapArgs)]
pub struct KeyArgs {
    /// The key, which may have any bytes
    // Only `delete` has flags that stand in for it.
    #[arg(allow_negative_numbers = true, required = true)]
    pub key: Option<OsString>,
    /// KEY is in base64, like `keyBase64` in the output of `-o json`. This is for keys that cannot
    /// be typed
    #[arg(long)]
    pub key_base64: bool,
    /// The key's bucket
    #[arg(short, long, default_value = driftkv_proto::BUCKET_DEFAULT)]
    pub bucket: OsString,
    /// Trace this request through the nodes, and print its trace id on stderr. The nodes need
    /// --otlp-endpoint
    #[arg(long)]
    pub trace: bool,
    /// Time limit for all attempts, also those at other nodes, such as 500ms or 2m [default: 5s]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub timeout: Option<Duration>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

/// The id of the flag that takes a causal context. `driftkv` calls the flag `--context`. The plugin
/// calls it by this id.
pub const CONTEXT_ID: &str = "causal-context";
/// The same for the flag that names a file with the context.
pub const CONTEXT_FILE_ID: &str = "causal-context-file";

/// The flags that all writes share.
#[derive(Clone, Debug, ClapArgs)]
pub struct WriteArgs {
    /// Replicas that must have the write on disk [default: the W of the bucket or the cluster]
    #[arg(short, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub w: Option<u32>,
    /// Replicas to read before writing, with an --intent that reads first, such as overwrite-all
    /// [default: the R of the bucket or the cluster]
    #[arg(short, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub r: Option<u32>,
    /// Context that an earlier `get` or `put` of this key printed, or `-` to read it from stdin. The
    /// write replaces what that context has seen. The whole output of `get -o json` works, too
    // The flag needs an id because the plugin renames it. There, --context belongs to kubectl.
    #[arg(id = CONTEXT_ID, long = "context", value_name = "TOKEN",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub context: Option<String>,
    /// File with that context, or with the whole output of `get -o json` or `-o yaml`. This is for
    /// contexts that are too long for a command line
    #[arg(id = CONTEXT_FILE_ID, long = "context-file", value_name = "FILE", conflicts_with = CONTEXT_ID)]
    pub context_file: Option<PathBuf>,
    /// Repeat the write with this id, which a failed command printed. If it was applied, it is not
    /// applied again
    #[arg(long, value_name = "HEX")]
    pub request_id: Option<String>,
    #[command(flatten)]
    pub regions: WaitFor,
}

#[derive(Debug, ClapArgs)]
pub struct GetArgs {
    #[command(flatten)]
    pub key: KeyArgs,
    /// Replicas that must answer [default: the R of the bucket or the cluster]
    #[arg(short, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
    pub r: Option<u32>,
    /// What the read promises
    #[arg(long, value_enum, default_value_t)]
    pub mode: Mode,
    /// How old the answer of an eventual get may be, in a cluster with a leader [default: any age]
    #[arg(long, value_name = "DURATION", value_parser = parse_time)]
    pub max_age: Option<Duration>,
}

#[derive(Debug, ClapArgs)]
pub struct WatchArgs {
    #[command(flatten)]
    pub read: GetArgs,
    /// Watch the counter, set or map of KEY instead of its value, and print it as `map get` does
    #[arg(long)]
    pub map: bool,
    /// End after this many states, of which the present one is the first [default: no end]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    pub count: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub enum Mode {
    /// Answers as soon as R replicas have answered, and repairs afterwards
    #[default]
    Eventual,
    /// Never returns older data than an earlier monotonic get. Asks a majority and repairs before
    /// it answers
    Monotonic,
    /// Returns the newest value. Only clusters with a leader can promise that
    Linearizable,
}

impl From<Mode> for ReadMode {
    fn from(mode: Mode) -> Self {
        match mode {
            Mode::Eventual => Self::Eventual,
            Mode::Monotonic => Self::Monotonic,
            Mode::Linearizable => Self::Linearizable,
        }
    }
}

#[derive(Debug, ClapArgs)]
pub struct PutArgs {
    #[command(flatten)]
    pub key: KeyArgs,
    /// The value, or `-` to read it from stdin. Put `--` before a value that starts with a hyphen
    /// and is not a number
    #[arg(required_unless_present = "file", conflicts_with = "file", allow_negative_numbers = true)]
    pub value: Option<OsString>,
    /// Read the value from a file
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    #[command(flatten)]
    pub write: WriteArgs,
    /// What to do with values that are already there
    #[arg(long, value_enum, default_value_t)]
    pub intent: PutIntent,
    /// How long the value lives, such as 30s, 1h or 7d, or `never` [default: `defaultTtl` of the bucket or the cluster]
    #[arg(long, value_name = "DURATION", value_parser = parse_ttl)]
    pub ttl: Option<Duration>,
}

/// Zero is refused, because people disagree on whether it means at once or never.
pub(super) fn parse_ttl(text: &str) -> Result<Duration, String> {
    match driftkv_user_io::duration::ms_up_to(text, driftkv_proto::TTL_MS_MAX) {
        _ if text.trim().eq_ignore_ascii_case("never") => Ok(Duration::ZERO),
        Ok(0) => Err("a value lives for at least 1ms; write `never` for one that does not expire".to_owned()),
        read => read.map(Duration::from_millis),
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum PutIntent {
    /// Replaces what the context has seen
    #[default]
    WithContext,
    /// Replaces nothing. Clusters with a leader refuse this
    AddSibling,
    /// Reads R replicas and refuses if they show a value. Two such puts at the same time may both
    /// succeed, unless the cluster has a leader
    CreateOnly,
    /// Reads R replicas and replaces everything that they show
    OverwriteAll,
}
