//! The command line of `kubectl driftkv`. Its flags choose a cluster as kubectl does. The commands
//! for data and nodes have the flags of `driftkv`.
//! Not here: what the commands do.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args as ClapArgs, Parser, Subcommand, ValueEnum};
use driftkv_commands::args::maps::MapsCommand;
use driftkv_commands::args::region::{SyncArgs, WaitArgs};
use driftkv_commands::args::transfer::{ExportArgs, ImportArgs, KeysArgs};
use driftkv_commands::args::{
    BucketsArgs, CONTEXT_FILE_ID, CONTEXT_ID, DamageArgs, DashboardArgs, DeleteArgs, GetArgs, InspectArgs,
    LayoutCommand, Output, PutArgs, RingArgs, WatchArgs, parse_time,
};
use driftkv_commands::style::shell;

/// The end of `--help`.
pub const EXIT_CODES: &str = "Exit codes:
  0  done
  1  failed for another reason: no permission in Kubernetes, or a backup, restore or experiment that did not succeed
  2  wrong usage or bad input: flags, kubeconfig, context, an unreadable experiment, a value too large
  3  not found: no such KVCluster or backup, or the key has no live value, counter, members or fields
  4  unavailable: the API server or the nodes do not answer, or too few for the quorum or the deadline
  5  conflict: the key already exists, has too many siblings, or has several and `get` writes to a pipe;
     or another experiment is running, or this one ran before; or the name of a backup or cluster is taken
  6  refused by the nodes: the token is missing or wrong, or gives no right to this

Environment:
  KUBECONFIG  kubeconfig files, as for kubectl
  NO_COLOR    no colour, as when the output is not a terminal";

/// Inspect driftkv clusters on Kubernetes, and read and write their data.
#[derive(Debug, Parser)]
#[command(name = "kubectl-driftkv", bin_name = "kubectl driftkv", version, after_help = EXIT_CODES, arg_required_else_help = true)]
pub struct Args {
    #[command(flatten)]
    pub which: Which,
    #[command(subcommand)]
    pub command: Command,
}

/// The flags that choose a KVCluster.
#[derive(Clone, Debug, Default, ClapArgs)]
pub struct Which {
    /// The namespace [default: the context's]
    #[arg(short, long, global = true, value_name = "NAMESPACE", help_heading = "Which cluster",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub namespace: Option<String>,
    /// The KVCluster [default: the only one in the namespace]
    #[arg(short, long, global = true, value_name = "NAME", help_heading = "Which cluster",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub cluster: Option<String>,
    /// Context of the kubeconfig [default: the current one]
    #[arg(long, global = true, value_name = "CONTEXT", help_heading = "Which cluster",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub context: Option<String>,
    /// The kubeconfig [default: KUBECONFIG, else ~/.kube/config]
    #[arg(long, global = true, value_name = "FILE", help_heading = "Which cluster")]
    pub kubeconfig: Option<PathBuf>,
    /// On a secured cluster, call the nodes as this user, with the Secret CLUSTER-user-NAME [default: as the
    /// administrator, with CLUSTER-admin]
    #[arg(long, global = true, value_name = "NAME", help_heading = "Which cluster",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub as_user: Option<String>,
    /// How to reach the API server, where the kubeconfig says otherwise.
    #[command(flatten)]
    pub access: Access,
}

/// The flags of kubectl that replace parts of the kubeconfig.
#[derive(Clone, Debug, Default, ClapArgs)]
pub struct Access {
    /// Address of the API server [default: the context's]
    #[arg(short, long, global = true, value_name = "URL", help_heading = "API server",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub server: Option<String>,
    /// User of the kubeconfig [default: the context's]
    #[arg(long, global = true, value_name = "NAME", help_heading = "API server",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub user: Option<String>,
    /// Bearer token, instead of the user's way to log in
    #[arg(long, global = true, value_name = "TOKEN", help_heading = "API server",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub token: Option<String>,
    /// Act as this user or service account
    #[arg(long = "as", global = true, value_name = "NAME", help_heading = "API server",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub impersonate: Option<String>,
    /// Act as a member of this group; repeatable. Needs --as
    #[arg(long = "as-group", global = true, value_name = "GROUP", help_heading = "API server",
          value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub impersonate_groups: Vec<String>,
    /// How long one request may take, such as 30s; 0 for any time [default: 10s]
    #[arg(long, global = true, value_name = "TIME", help_heading = "API server", value_parser = parse_request_time)]
    pub request_timeout: Option<Duration>,
}

/// Reads a time as kubectl does: a number without a unit counts seconds, and 0 sets no limit.
fn parse_request_time(text: &str) -> Result<Duration, String> {
    match text.parse() {
        Ok(0) => Ok(REQUEST_MAX),
        Ok(seconds) => Ok(Duration::from_secs(seconds).min(REQUEST_MAX)),
        Err(_) if text == "0s" => Ok(REQUEST_MAX),
        Err(_) => parse_time(text),
    }
}

/// Longer than anybody waits.
const REQUEST_MAX: Duration = Duration::from_secs(365 * 24 * 3_600);

impl Which {
    /// How a command line for the same cluster begins. A token is not repeated.
    pub fn words(&self) -> String {
        let (file, access) = (self.kubeconfig.as_ref().map(|file| file.display().to_string()), &self.access);
        let groups = access.impersonate_groups.iter().map(|group| ("--as-group", Some(group)));
        let flags = [
            ("--kubeconfig", file.as_ref()),
            ("--context", self.context.as_ref()),
            ("--server", access.server.as_ref()),
            ("--user", access.user.as_ref()),
            ("--as", access.impersonate.as_ref()),
        ];
        let last =
            [("-n", self.namespace.as_ref()), ("-c", self.cluster.as_ref()), ("--as-user", self.as_user.as_ref())];
        let flags = flags.into_iter().chain(groups).chain(last);
        let given = flags.filter_map(|(flag, value)| Some(format!(" {flag} {}", shell(value?))));
        given.fold("kubectl driftkv".to_owned(), |words, flag| words + &flag)
    }
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show a cluster: conditions, zones, nodes, hints, chaos
    ///
    /// The command shows the KVCluster's status and its pods. It also asks the nodes themselves,
    /// through port-forwards.
    Status(StatusArgs),
    /// Draw which nodes own which partitions. With KEY, show its partition and its preference list
    Ring(RingArgs),
    /// Show what each node holds of a key: values with their dots, version vector, tombstones, hints
    ///
    /// Unlike a read, this merges and repairs nothing, so it shows replicas that differ. The cluster
    /// must allow faults (allowFaults: true).
    Inspect(InspectArgs),
    /// Show the keys and bytes of each bucket
    ///
    /// The figures are those of one copy. The command adds up what the members store, and divides it by
    /// the replication factor. It marks them as an estimate if a member does not answer or partitions
    /// move. No record is read.
    Buckets(BucketsArgs),
    /// List the keys whose record is damaged on some node, or give up those that cannot heal
    ///
    /// A node heals a damaged record from the other owners by itself, so the list is usually empty. A
    /// key is lost if all owners have answered, and no good copy is known. If its name is damaged too,
    /// only its position on the ring is shown.
    Damage(DamageArgs<()>),
    /// Serve a web page that shows the cluster and lets you experiment on it, until Ctrl-C
    ///
    /// The page is for a browser on this machine, and reaches the nodes through port-forwards. Its
    /// faults go through the annotation, and need the opt-ins of `chaos`. The address that the command
    /// prints has a secret, which is new at each start. Anyone on this machine who knows it can do what
    /// the page offers, with your rights.
    Dashboard(DashboardArgs),
    /// Show or change the members: drain and replace them, set zones and capacities
    #[command(subcommand)]
    Layout(LayoutCommand<()>),
    /// Show the other regions, wait for one, or print the Secret that one needs
    ///
    /// Regions are added and given up in `spec.regions` of the KVCluster.
    #[command(subcommand)]
    Region(RegionCommand),
    /// Inject faults into a cluster for a limited time, and follow them
    ///
    /// The command asks the operator for an experiment, by the annotation
    /// chaos.driftkv.io/experiment of the KVCluster. Three opt-ins are needed: the operator's
    /// (chart: chaos.enabled=true), the namespace's (label chaos.driftkv.io/allowed=true) and the
    /// KVCluster's (allowFaults: true).
    #[command(subcommand)]
    Chaos(ChaosCommand),
    /// Back a cluster up, and wait until the backup can be restored
    ///
    /// The command creates a KVBackup. Ctrl-C stops waiting, not the backup. `kubectl get kvbackups`
    /// lists all backups.
    Backup(BackupArgs),
    /// Create a cluster from a backup, and wait until it serves
    ///
    /// The new KVCluster gets the spec that the snapshots carry, and the name that --cluster gives
    /// or else that of the original. A cluster that exists is never overwritten. If the command is
    /// interrupted, repeat it.
    Restore(RestoreArgs),
    /// Show the logs of all nodes, ordered by time
    ///
    /// As text, each line shows its time, the node and the message. `-o json` keeps each line as it
    /// was written.
    Logs(LogsArgs),
    /// Write a support bundle: objects, events, logs, metrics and answers of the nodes, in one
    /// archive
    ///
    /// The bundle never contains Secrets, tokens, private keys, or keys and values of the store. Values
    /// whose names say that they are secret are left out. Its README.txt lists what is in it and
    /// what could not be read.
    Report(ReportArgs),
    /// Read a key
    Get {
        #[command(flatten)]
        args: GetArgs,
        #[command(flatten)]
        via: Via,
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
        via: Via,
    },
    /// Write a key
    ///
    /// A put replaces only what its --causal-context has seen. Without a context it replaces
    /// nothing, and the new value becomes a sibling of any value that is already there. --intent
    /// changes this. In a bucket where the last write wins, a put replaces the value.
    #[command(mut_arg(CONTEXT_ID, |arg| arg.long(CONTEXT_ID)))]
    #[command(mut_arg(CONTEXT_FILE_ID, |arg| arg.long(CONTEXT_FILE_ID)))]
    Put {
        #[command(flatten)]
        args: PutArgs,
        #[command(flatten)]
        via: Via,
    },
    /// Delete a key, the keys with a prefix, or all keys of a bucket
    ///
    /// With --causal-context, the command deletes what that context has seen. Without one, it
    /// deletes everything that a read finds. --prefix and --all-keys delete counters, sets and maps too.
    #[command(mut_arg(CONTEXT_ID, |arg| arg.long(CONTEXT_ID)))]
    #[command(mut_arg(CONTEXT_FILE_ID, |arg| arg.long(CONTEXT_FILE_ID)))]
    Delete {
        #[command(flatten)]
        args: DeleteArgs,
        #[command(flatten)]
        via: Via,
    },
    #[command(flatten)]
    Maps(MapsCommand<Via>),
    /// List the keys of a bucket, in the order of the ring
    Keys(KeysArgs),
    /// Write all keys with their values and maps as JSON lines
    Export(ExportArgs),
    /// Check a file that `export` wrote, and add its keys to the cluster
    Import(ImportArgs),
    /// Print a completion script for `kubectl-driftkv` or `kubectl driftkv`
    ///
    /// For `kubectl driftkv`, kubectl runs a program `kubectl_complete-driftkv` on the PATH. To
    /// make it, run `kubectl driftkv completion kubectl > ~/.local/bin/kubectl_complete-driftkv`
    /// and make the file executable.
    Completion {
        /// The shell, or kubectl itself
        shell: Shell,
    },
    /// Write manual pages for this plugin and all its subcommands
    Man {
        /// Directory for the pages, created if absent. Older pages of the same names are replaced
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Print what may come next on a command line, in the form that kubectl reads
    #[command(name = "__complete", hide = true)]
    Complete {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<std::ffi::OsString>,
    },
}

/// The shells that can be completed, and kubectl itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    Bash,
    Zsh,
    Fish,
    /// The program that kubectl runs to complete `kubectl driftkv`
    Kubectl,
}

#[derive(Debug, ClapArgs)]
pub struct Via {
    /// Send the request only to this node, such as one on a certain side of a cut [default: any that is ready]
    #[arg(long, value_name = "POD", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub via: Option<String>,
}

#[derive(Debug, ClapArgs)]
pub struct StatusArgs {
    /// The KVCluster, like --cluster
    pub name: Option<String>,
    /// Refresh the status at this interval until Ctrl-C: in place on a terminal, as one line each
    /// time with json [default interval: 2s]
    #[arg(short = 'W', long, value_name = "INTERVAL", value_parser = parse_time, num_args = 0..=1, require_equals = true,
          default_missing_value = "2s")]
    pub watch: Option<Duration>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

#[derive(Debug, ClapArgs)]
pub struct BackupArgs {
    /// The name of the backup, which must be new in the namespace [default: the cluster's name and the time]
    pub name: Option<String>,
    #[command(flatten)]
    pub waiting: Waiting,
}

#[derive(Debug, ClapArgs)]
pub struct RestoreArgs {
    /// The name of the backup
    pub backup: String,
    /// The namespace that has or had the backup, if that is another one
    #[arg(long, value_name = "NAMESPACE")]
    pub from_namespace: Option<String>,
    /// Which retained backup to take, if several had this name. The command lists them
    #[arg(long)]
    pub id: Option<String>,
    /// Whose users the cluster gets, if its kept keys have others than the backup
    #[arg(long, value_enum, value_name = "SOURCE")]
    pub users_from: Option<UsersFrom>,
    /// Go on although snapshots are missing. Acknowledged writes may be lost
    #[arg(long)]
    pub accept_loss: bool,
    /// Print the KVCluster instead of creating it, so that you can change it first. --from-namespace still
    /// imports the snapshots
    #[arg(long, conflicts_with = "no_wait")]
    pub print: bool,
    #[command(flatten)]
    pub waiting: Waiting,
}

/// Where the users of a restored cluster come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum UsersFrom {
    /// The Secret CLUSTER-keys
    Keys,
    /// The spec that the backup has recorded
    Backup,
}

/// How long a command waits for the operator.
#[derive(Debug, ClapArgs)]
pub struct Waiting {
    /// Return as soon as the operator has been asked
    #[arg(long)]
    pub no_wait: bool,
    /// Stop waiting after this time. The operator goes on
    #[arg(long, value_name = "TIME", value_parser = parse_time, default_value = "1h")]
    pub timeout: Duration,
}

#[derive(Debug, Subcommand)]
pub enum RegionCommand {
    /// Show each other region: its state, and the lag and backlog in both directions
    Status {
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
    },
    /// Wait until another region has all that this one has acknowledged so far
    ///
    /// All members must run. Writes that come later are not waited for. If either
    /// region has lost a node, this also waits until the other has refilled it.
    Wait(WaitArgs),
    /// Start a full sync with another region, in both directions
    ///
    /// The regions compare all shared keys, and send only those that differ.
    Sync(SyncArgs),
    /// Print the Secret with which another region calls this one: the CA, and that region's token
    ///
    /// Apply it in the namespace of the other KVCluster, whose entry for this region names it in `secret`:
    /// `kubectl driftkv region secret us --context eu | kubectl apply --context us -f -`. The token gives
    /// access to the shared buckets, so keep the output secret.
    Secret(RegionSecretArgs),
}

#[derive(Debug, ClapArgs)]
pub struct RegionSecretArgs {
    /// The region that gets the Secret
    pub region: String,
    /// The name of the Secret [default: CLUSTER-from-REGION, with the names of this cluster and its region]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum ChaosCommand {
    /// Start an experiment, and follow it until it is over. Ctrl-C stops following, not the
    /// experiment
    Apply(ApplyArgs),
    /// Show the last experiment and what came of it
    Status {
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
    },
    /// End the running experiment, and wait until every node has confirmed it
    Clear,
}

#[derive(Debug, ClapArgs)]
pub struct ApplyArgs {
    /// The experiment as YAML (docs/faults.md), or `-` for stdin
    #[arg(short, long, value_name = "FILE")]
    pub file: PathBuf,
    /// Run the experiment under this id instead of its own. An id can be used only once
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// Ask for the experiment, and return at once
    #[arg(long)]
    pub no_follow: bool,
    /// Output format of the result. With json and yaml, progress goes to stderr
    #[arg(short, long, value_enum, default_value_t, conflicts_with = "no_follow")]
    pub output: Output,
}

/// How many lines of each node are shown by default.
pub const TAIL_DEFAULT: i64 = 100;

#[derive(Debug, ClapArgs)]
pub struct LogsArgs {
    /// Show only these nodes [default: all]
    pub nodes: Vec<String>,
    /// Keep showing new lines until Ctrl-C, also after restarts
    #[arg(short, long, conflicts_with = "previous")]
    pub follow: bool,
    /// Number of last lines of each node [default: 100, or all with --since]
    #[arg(long, value_name = "LINES", value_parser = clap::value_parser!(i64).range(0..))]
    pub tail: Option<i64>,
    /// Show only lines newer than this, such as 90s or 10m
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub since: Option<Duration>,
    /// Show the containers before their last restart
    #[arg(short, long)]
    pub previous: bool,
    /// Output format. `json` prints one object per line, with node, time and the original line;
    /// `yaml` prints the same as documents
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

#[derive(Debug, ClapArgs)]
pub struct ReportArgs {
    /// The archive, which must not exist yet [default: driftkv-NAMESPACE-CLUSTER-TIME.tar.gz here]
    #[arg(short, long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Namespace of the operator [default: any. If you may not list all namespaces: driftkv-system
    /// and the cluster's]
    #[arg(long, value_name = "NAMESPACE")]
    pub operator_namespace: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    pub output: Output,
}

#[cfg(test)]
mod tests;
