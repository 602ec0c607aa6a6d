//! The configuration of a node, made of flags, the environment and a file, and checked as a whole.
//! A flag wins over the environment, the environment over the file, and the file over the default.
//! Invariants: a setting that is not known is refused, whichever source it comes from. All broken
//! rules are reported at once, each with the flag to change. Variables of other software are never
//! an error.
//! Not here: the rules for a cluster's settings. `driftkv_core::config` has them, because the
//! command and the operator share them.

mod bucket;
mod environment;
mod file;
mod flags;
mod memory;
mod mode;
mod ratio;
mod redis;
mod rules;
mod salvage;
mod size;
mod span;
#[cfg(test)]
mod tests;
mod traces;

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches};
use driftkv_config::redis::Databases;
use driftkv_core::buckets::Buckets;
use driftkv_core::config::ClusterConfig;
use driftkv_core::id::Incarnation;
use driftkv_core::node::Settings;

use crate::telemetry::LogFormat;
pub use bucket::written as written_bucket;
use flags::Flags;
pub use redis::written as written_database;
pub use salvage::Salvage;
pub use traces::Traces;

/// The exit code for a configuration that cannot be used.
pub const EXIT_USAGE: i32 = 2;

/// The flags of `driftkv-node`, from which their reference is written.
pub fn command_line() -> clap::Command {
    Flags::command().subcommand(Salvage::command()).args_conflicts_with_subcommands(true).disable_help_subcommand(true)
}

/// Everything that a node is configured with. Times are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The node's name, unique in its cluster.
    pub name: String,
    /// The zone in which nodes may fail together. `None` leaves it to the bootstrap.
    pub zone: Option<String>,
    /// Its share of the partitions, relative to the other nodes. `None` leaves it to the bootstrap.
    pub capacity: Option<u32>,
    /// The directory with its data.
    pub data: PathBuf,
    /// Whether data that cannot serve is put aside.
    pub start_anew: bool,
    /// The name of a restore, if the directory is a copy from a backup.
    pub restore: Option<String>,
    /// Whether that copy may have damaged records.
    pub restore_damaged: bool,
    /// How many bytes must stay free on the volume of that directory. With `None`, that depends on
    /// the volume's size.
    pub disk_bytes_reserved: Option<u64>,
    /// Where it listens for clients.
    pub listen_client: SocketAddr,
    /// Where it listens for the other nodes.
    pub listen_peer: SocketAddr,
    /// Where it listens for operators.
    pub listen_admin: SocketAddr,
    /// Where it listens for scrapers of metrics and for health probes over HTTP.
    pub listen_metrics: SocketAddr,
    /// Where it listens for Redis clients, if `redis` has a database.
    pub listen_redis: SocketAddr,
    /// The `host:port` under which clients reach it. `None` leaves it to the bootstrap.
    pub advertise_client: Option<String>,
    /// The `host:port` under which the other nodes reach it. `None` leaves it to the bootstrap.
    pub advertise_peer: Option<String>,
    /// The `host:port` under which operators reach it. `None` leaves it to the bootstrap.
    pub advertise_admin: Option<String>,
    /// More names by which callers without a token may send HTTP requests.
    pub http_hosts: Vec<String>,
    /// A file with one token a line. A caller of the admin port must send one of them. With `None`,
    /// anyone may call.
    pub admin_token_file: Option<PathBuf>,
    /// The folder with certificates and rights. With `None`, the node is unsecured.
    pub security_dir: Option<PathBuf>,
    /// The settings that all nodes of the cluster share. They have passed their own checks.
    pub cluster: ClusterConfig,
    /// The buckets with settings of their own.
    pub buckets: Buckets,
    /// The databases of the Redis API.
    pub redis: Databases,
    /// Whether the errors that Valkey would not have given begin with other words than `ERR`.
    pub redis_error_codes: bool,
    /// The timeout of a request that sets none.
    pub request_timeout_ms: u32,
    /// The longest timeout that a request may set.
    pub request_timeout_ms_max: u32,
    /// How long a replica may be silent before it is suspected and a fallback is asked instead.
    pub replica_timeout_ms: u64,
    /// How long a member that leaves drains before it is removed.
    pub drain_delay_ms: u64,
    /// Whether every get asks all N owners at once.
    pub gets_ask_all: bool,
    /// How long a value lives if its put does not say; 0 is for ever.
    pub default_ttl_ms: u64,
    /// How long a key without a live value is kept.
    pub reap_after_ms: u64,
    /// How many client requests may be in flight at a time.
    pub in_flight_max: u32,
    /// How many connections the client port takes.
    pub connections_max: u32,
    /// How much memory the index of the store may take.
    pub index_bytes_max: u64,
    /// How much the large keys may take that are in use; `None` if the size of the memory is unknown.
    pub large_cache_bytes: Option<u64>,
    /// The flags that were given, but have no effect.
    pub ignored: Vec<&'static str>,
    /// Whether faults may be injected.
    pub allow_faults: bool,
    /// How long all that goes to other regions is held back.
    pub region_delay_ms: u64,
    /// How many keys may be pending for one region.
    pub pending_keys_max: u32,
    /// Where traces go, and which requests start one.
    pub traces: Traces,
    /// The format of log lines.
    pub log_format: LogFormat,
    /// Which lines are logged, in the syntax of `tracing` filters.
    pub log_level: String,
}

/// Why there is no configuration. Nothing was started, and the settings must be corrected.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A flag or a variable of the environment cannot be read, or the help was asked for.
    #[error(transparent)]
    Flags(#[from] clap::Error),
    /// The file cannot be read or has a wrong entry. The text is `FILE:LINE:COLUMN: reason`.
    #[error("{0}")]
    File(String),
    /// Rules are broken. Each sentence begins with the flag to change.
    #[error("{}", .0.join("\n       "))]
    Rules(Vec<String>),
}

impl LoadError {
    /// Ends the process. The exit code is 0 after help or version, and [`EXIT_USAGE`] with the
    /// reason on stderr otherwise.
    pub fn exit(self) -> ! {
        if let LoadError::Flags(error) = self {
            error.exit();
        }
        eprintln!("error: {self}\n\nFor all settings, try 'driftkv-node --help'. Nothing was started.");
        std::process::exit(EXIT_USAGE);
    }
}

/// The wall clock, in milliseconds since 1970.
pub fn unix_ms() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or_default()
}

impl Config {
    /// Reads this process's arguments and environment, and the file that they name.
    pub fn load() -> Result<Config, LoadError> {
        Config::from_args(std::env::args_os())
    }

    /// Reads these arguments, of which the first is the program's name, the environment, and the
    /// file that they name.
    pub fn from_args(args: impl IntoIterator<Item = OsString>) -> Result<Config, LoadError> {
        let command = command_line();
        let known: Vec<String> =
            command.get_arguments().filter_map(|flag| Some(flag.get_env()?.to_str()?.to_owned())).collect();
        let matches = command.mut_args(environment::without_empty_variable).try_get_matches_from(args)?;
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let misspelt = environment::misspelt(names, &known);
        if !misspelt.is_empty() {
            return Err(LoadError::Rules(misspelt));
        }
        let mut flags = Flags::from_arg_matches(&matches)?;
        if let Some(path) = flags.config.take() {
            let is_unset = |id: &str| matches!(matches.value_source(id), None | Some(ValueSource::DefaultValue));
            file::read(&path)?.fill(&mut flags, is_unset);
        }
        let traces = Traces::decide(flags.otlp_endpoint.as_deref(), flags.otlp_sample, |name| std::env::var(name).ok());
        rules::check(flags, traces).map_err(LoadError::Rules)
    }

    /// The settings that core needs.
    pub fn settings(&self, incarnation: Incarnation) -> Settings {
        let usual = Settings::new(incarnation, self.cluster);
        Settings {
            timeout_ms: self.request_timeout_ms,
            timeout_ms_max: self.request_timeout_ms_max,
            replica_timeout_ms: self.replica_timeout_ms,
            drain_delay_ms: self.drain_delay_ms,
            gets_ask_all: self.gets_ask_all,
            in_flight_max: self.in_flight_max,
            has_shares: self.security_dir.is_some(),
            default_ttl_ms: self.default_ttl_ms,
            buckets: self.buckets.clone(),
            serves_redis: !self.redis.is_empty(),
            interpreter: Some(crate::api::redis::lua::interpret),
            reap_after_ms: self.reap_after_ms,
            pending_keys_max: self.pending_keys_max as usize,
            large_cache_bytes: self.large_cache_bytes.map_or(usual.large_cache_bytes, |bytes| bytes as usize),
            is_traced: self.traces.collector.is_some(),

            seed: rand::random(),
            ..usual
        }
    }
}
