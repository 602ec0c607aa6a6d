//! The commands of `driftkv` for a cluster and its data, with their flags and help texts.
//! Not here: what the commands do, and where nodes are found when no flag names them (`endpoints`).

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args as ClapArgs, Parser, Subcommand, ValueEnum};

pub mod backup;
pub mod cache;
mod delete;
mod kv;
pub mod layout;
mod look;
pub mod maps;
pub mod mistakes;
pub mod region;
mod secure;
mod store;
pub mod transfer;
mod up;

pub use delete::{DeleteArgs, DeleteIntent};
pub use kv::{CONTEXT_FILE_ID, CONTEXT_ID, GetArgs, KeyArgs, Mode, PutArgs, PutIntent, WatchArgs, WriteArgs};
pub use layout::LayoutCommand;
pub use look::{DashboardArgs, InspectArgs};
pub use secure::SecureArgs;
pub use store::{BucketsArgs, DamageArgs, DamageCommand, GiveUpArgs};
pub use up::UpArgs;

/// The end of `--help`. It lists the code of each `Exit` in `error.rs`.
pub const EXIT_CODES: &str = "Exit codes:
  0  done
  1  failed for another reason
  2  wrong usage or bad input: flags, manifest, experiment, context, a value too large
  3  not found: the key has no live value, or no such counter, members or fields
  4  unavailable: no node answers, or too few for the quorum or the deadline
  5  conflict: the key already exists, has too many siblings, or has several and `get` writes to a pipe
  6  refused: the credentials are missing or wrong, or give no right to this
`lab run`, `lab check`: 0 holds, 1 violated, 2 unknown or inconclusive, 64 bad input or wrong usage

Environment:
  DRIFTKV_ENDPOINTS    client addresses of nodes, separated by commas; the default for --endpoint
  DRIFTKV_CREDENTIALS  a folder with ca.crt and token; the default for --credentials
  NO_COLOR             no colour, as with TERM=dumb and when the output is not a terminal";

#[derive(Debug, Parser)]
pub enum Command {
    /// Run a KVCluster manifest as processes on this machine, until Ctrl-C
    ///
    /// Node i listens on four ports of 127.0.0.1, from BASE+10*i on: client, peer, admin and
    /// metrics. If the manifest has `redis`, the Redis API takes the client port + 5.
    /// A node that dies is restarted on its data. If you start again with the same data
    /// directory, the cluster resumes. With another number of replicas, it grows or shrinks while it
    /// serves. If the manifest has `security`, the keys are kept in the data directory, and follow
    /// changes of the file without a restart. The command also serves the dashboard, and prints its
    /// address.
    ///
    /// With one or two replicas, the defaults of replicationFactor and the quorums shrink to fit. Such
    /// a cluster keeps its number of copies when it grows.
    ///
    /// A file with one manifest for each region starts all of them, linked. Each gets the folder
    /// DIR/REGION, and ports that begin 100 above those of the region before it.
    Up(UpArgs),
    /// Join running, empty nodes into one cluster
    ///
    /// Waits until all nodes answer, gives them their layout, and waits until all of them serve.
    /// Each node keeps the name, zone, addresses and numbers that it was started with. If a
    /// bootstrap was interrupted, run the command again to finish it. If nodes of a cluster have
    /// moved, it tells the others where they are.
    Bootstrap(BootstrapArgs),
    /// Make, renew and replace the credentials of a secured cluster without Kubernetes
    ///
    /// Each run asks the nodes, takes one step towards `security` in the manifest, and says what to
    /// copy and what to do next. Repeat it until it says `done`, and then monthly.
    Secure(SecureArgs),
    /// Read a key
    ///
    /// Into a pipe, a single value is written as it is, without a newline. `-o json` prints all
    /// siblings and the context for the next put, also for a key that was never written. A value
    /// that is not text appears there as `valueBase64` instead of `value`.
    Get {
        #[command(flatten)]
        args: GetArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Print a key now and after each change, until Ctrl-C
    ///
    /// Each state is what `get` prints, followed by a newline. So a pipe gets an empty line if the key
    /// has no value. `-o json` prints each state on one line. States that last only a moment may be
    /// skipped. --timeout limits each read and the wait for the first state. After that, the command
    /// outlasts nodes that are away.
    Watch {
        #[command(flatten)]
        args: WatchArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Write a key
    ///
    /// A put replaces only what its --context has seen. Without a context it replaces nothing, and
    /// the new value becomes a sibling of any value that is already there. --intent changes this.
    /// In a bucket where the last write wins, a put replaces the value.
    /// In a cluster with a leader, a put without a context replaces the value, and one with a context
    /// fails if the key has changed since.
    /// Into a pipe, only the context of the write is written.
    Put {
        #[command(flatten)]
        args: PutArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Delete a key, the keys with a prefix, or all keys of a bucket
    ///
    /// With --context, the command deletes what that context has seen. Without one, it deletes
    /// everything that a read finds. --prefix and --all-keys delete counters, sets and maps too.
    Delete {
        #[command(flatten)]
        args: DeleteArgs,
        #[command(flatten)]
        connection: Connection,
    },
    #[command(flatten)]
    Maps(maps::MapsCommand<Connection>),
    /// List the keys of a bucket, in the order of the ring
    Keys {
        #[command(flatten)]
        args: transfer::KeysArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Write all keys with their values and maps as JSON lines
    Export {
        #[command(flatten)]
        args: transfer::ExportArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Check a file that `export` wrote, and add its keys to the cluster
    Import {
        #[command(flatten)]
        args: transfer::ImportArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show every node, whether the replicas agree, hints owed, faults
    ///
    /// PARTITIONS counts the partitions whose hash tree is built, out of those that the node owns.
    /// To see whether the replicas agree, the command compares the digests of all owners. A write
    /// in progress looks like a difference.
    Status(StatusArgs),
    /// Draw which nodes own which partitions. With KEY, show its partition and its preference list
    Ring {
        #[command(flatten)]
        args: RingArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show what each node holds of a key: values with their dots, version vector, tombstones, hints
    ///
    /// Unlike a read, this merges and repairs nothing, so it shows replicas that differ. The cluster
    /// must allow faults (allowFaults: true).
    Inspect {
        #[command(flatten)]
        args: InspectArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show the keys and bytes of each bucket
    ///
    /// The figures are those of one copy. The command adds up what the members store, and divides it by
    /// the replication factor. It marks them as an estimate if a member does not answer or partitions
    /// move. No record is read.
    Buckets {
        #[command(flatten)]
        args: BucketsArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Let a bucket evict its oldest Redis keys, or end that
    ///
    /// This is for nodes that you start yourself. Under `driftkv up` and on Kubernetes, `evictAbove` in
    /// the manifest decides. `driftkv status` shows the caches.
    #[command(subcommand)]
    Cache(cache::CacheCommand),
    /// List the keys whose record is damaged on some node, or give up those that cannot heal
    ///
    /// A node heals a damaged record from the other owners by itself, so the list is usually empty. A
    /// key is lost if all owners have answered, and no good copy is known. If its name is damaged too,
    /// only its position on the ring is shown.
    // Flags before `give-up` would be ignored, and the command would reach another cluster.
    #[command(args_conflicts_with_subcommands = true)]
    Damage(DamageArgs<Connection>),
    /// Serve a web page that shows the cluster and lets you experiment on it, until Ctrl-C
    ///
    /// The page is for a browser on this machine. The address that the command prints has a secret,
    /// which is new at each start. Anyone on this machine who knows it can do what the page offers,
    /// with your credentials.
    Dashboard {
        #[command(flatten)]
        args: DashboardArgs,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show or change the members: add, remove, drain and replace them, set addresses and zones
    #[command(subcommand)]
    Layout(LayoutCommand<Connection>),
    /// Show, add, wait for and give up the other regions, with which buckets are shared
    #[command(subcommand)]
    Region(region::RegionCommand),
    /// Hold a cluster while you take snapshots of its disks
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Make a cluster of nodes that were started with --restore on such snapshots
    ///
    /// Name all of them. For a copy of a data directory of `driftkv up`, use `driftkv up --restore`.
    Restore(backup::RestoreArgs),
    /// Inject faults into a cluster that allows them
    #[command(subcommand)]
    Chaos(ChaosCommand),
}

/// The flags that name the nodes of a cluster.
#[derive(Clone, Debug, Default, ClapArgs)]
pub struct Connection {
    /// Client addresses of nodes, separated by commas; repeatable [default: DRIFTKV_ENDPOINTS, else
    /// the host and port in --credentials, else the nodes of --data]
    #[arg(long, value_name = "HOST[:PORT]", help_heading = "Which cluster")]
    pub endpoint: Vec<String>,
    /// Admin addresses of nodes, separated by commas; repeatable [default: the client port + 2]
    #[arg(long, value_name = "HOST[:PORT]", help_heading = "Which cluster")]
    pub admin: Vec<String>,
    /// Data directory of a `driftkv up` on this machine [default: .driftkv, except for `lab check`]
    #[arg(long, value_name = "DIR", help_heading = "Which cluster", conflicts_with = "endpoint")]
    pub data: Option<PathBuf>,
    /// File whose first line is the token for the admin ports [default: the token in
    /// DRIFTKV_ADMIN_TOKEN, if any]
    #[arg(long, value_name = "FILE", help_heading = "Which cluster")]
    pub admin_token_file: Option<PathBuf>,
    /// Folder with ca.crt and token, for a secured cluster [default: DRIFTKV_CREDENTIALS, else the
    /// administrator's folder in --data]
    #[arg(long, value_name = "DIR", help_heading = "Which cluster")]
    pub credentials: Option<PathBuf>,
}

/// The format of results on stdout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Text for people.
    #[default]
    Text,
    /// One JSON value, for programs.
    Json,
    /// The same as YAML, for programs.
    Yaml,
}

#[derive(Debug, ClapArgs)]
pub struct BootstrapArgs {
    /// How long to wait until all nodes answer, such as 500ms or 2m
    #[arg(long, value_name = "TIME", value_parser = parse_time, default_value = "60s")]
    pub timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, ClapArgs)]
pub struct StatusArgs {
    /// Refresh the status at this interval until Ctrl-C: in place on a terminal, as one line each
    /// time with json [default interval: 1s]
    #[arg(short = 'W', long, value_name = "INTERVAL", value_parser = parse_time, num_args = 0..=1, require_equals = true,
          default_missing_value = "1s")]
    pub watch: Option<Duration>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
    #[command(flatten)]
    pub connection: Connection,
}

#[derive(Debug, ClapArgs)]
pub struct RingArgs {
    /// Show where this key lives
    #[arg(allow_negative_numbers = true)]
    pub key: Option<OsString>,
    /// KEY is in base64, like `keyBase64` in the output of `get -o json`
    #[arg(long, requires = "key")]
    pub key_base64: bool,
    /// Show where the counter, set or map of KEY lives. That is another place than that of its value
    #[arg(long, requires = "key")]
    pub map: bool,
    /// Show where KEY of the Redis API lives. That is a third place
    #[arg(long, requires = "key", conflicts_with = "map")]
    pub redis: bool,
    /// The key's bucket
    #[arg(short, long, default_value = driftkv_proto::BUCKET_DEFAULT)]
    pub bucket: OsString,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

#[derive(Debug, Subcommand)]
pub enum ChaosCommand {
    /// Start an experiment on every node; it ends by itself
    Apply {
        /// The experiment as YAML, or `-` for stdin
        #[arg(short, long, value_name = "FILE")]
        file: PathBuf,
        /// Run the experiment under this id instead of its own. A node starts an id only once until
        /// it restarts
        #[arg(long, value_name = "ID")]
        id: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show which faults are injected and what they did
    Status {
        /// Show ended experiments node by node too, instead of one line for each
        #[arg(long)]
        all: bool,
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
        #[command(flatten)]
        connection: Connection,
    },
    /// End one experiment, or all of them
    Clear {
        /// Id of the experiment [default: all]
        id: Option<String>,
        #[command(flatten)]
        connection: Connection,
    },
}

/// Reads a duration such as `500ms`, `1m30s` or `8h`, but not 0.
pub fn parse_time(text: &str) -> Result<Duration, String> {
    match parse_time_or_zero(text)? {
        Duration::ZERO => Err("a time is at least 1ms".to_owned()),
        time => Ok(time),
    }
}

/// Reads a duration that may be 0, which means not to wait.
pub fn parse_time_or_zero(text: &str) -> Result<Duration, String> {
    // Requests carry their time as a number of milliseconds with 32 bits.
    driftkv_user_io::duration::ms_up_to(text, u32::MAX.into()).map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{Command, parse_time, parse_time_or_zero};
    use clap::Parser;
    use std::time::Duration;

    #[test]
    fn a_put_takes_its_value_from_one_place() {
        let put = |words: &[&str]| Command::try_parse_from(["driftkv", "put", "k"].iter().chain(words));
        assert!(put(&[]).is_err());
        assert!(put(&["v", "-f", "file"]).is_err());
        for words in
            [&["v", "-w=2"][..], &["-", "-w=1"], &["--", "-5"], &["-f", "file"], &["-100"], &["-0.5", "-w", "2"]]
        {
            assert!(matches!(put(words).unwrap(), Command::Put { .. }), "{words:?}");
        }
    }

    #[test]
    fn times_carry_their_unit() {
        for (text, ms) in
            [("500ms", 500), ("2m", 120_000), ("1.5s", 1_500), ("1m30s", 90_000), ("8h", 28_800_000), ("007s", 7_000)]
        {
            assert_eq!(parse_time(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for wrong in ["", "5", "ms", "0s", "-1s", "99999999999999s", "5000000000ms"] {
            assert!(parse_time(wrong).is_err(), "{wrong}");
        }
        assert_eq!(parse_time_or_zero("0s"), Ok(Duration::ZERO));
    }
}
