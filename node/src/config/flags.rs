//! Every flag with its variable in the environment, its default and its text in `--help`.
//! Not here: the rules that several settings must keep together (`rules`).

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{ArgAction, Parser};
use driftkv_core::config::{ClusterConfig, Limits};
use driftkv_proto::listen::every_address;
use driftkv_proto::{ADMIN_PORT, CLIENT_PORT, METRICS_PORT, PEER_PORT, REDIS_PORT};

use super::bucket::Declared;
use super::mode::Mode;
use super::ratio::Ratio;
use super::redis::DeclaredDatabase;
use super::size;
use super::span::Span;
use crate::telemetry::LogFormat;

const NODE: &str = "This node";
const ADDRESSES: &str = "Addresses (IP:PORT to listen on, HOST:PORT to be reached under; [::] is every address)";
const CLUSTER: &str = "The cluster (the same on every node)";
const LIMITS: &str = "Limits (the same on every node; sizes in bytes, or with a unit: 64KiB, 1MB)";
const WORK: &str = "Time and memory (durations with a unit: 250ms, 5s, 1m)";
const FAULTS: &str = "Faults";
const TRACES: &str = "Traces";
const LOGS: &str = "Logs (to stderr)";

/// The end of `--help`: where settings come from, the exit codes, and examples.
const AFTER: &str = "\
A setting can be a flag, a variable of the environment, or a key in the --config file. The key is the flag without its \
dashes. A flag wins over the variable, and the variable wins over the file.

SIGTERM and SIGINT stop the node cleanly. It finishes the requests in flight and refuses new ones.
Exit codes: 0 stopped cleanly, 1 failed, 2 wrong configuration, 3 the disk was rolled back and must not serve,
4 the data of an earlier release cannot be converted, as with too little disk or memory.

Example: the first of three nodes on this machine, each with its own name and ports
  driftkv-node --name demo-0 --zone a --data ./demo-0 --replicas 3 --log-level info \\
    --listen-client 127.0.0.1:7400 --listen-peer 127.0.0.1:7401 --listen-admin 127.0.0.1:7402 \\
    --listen-metrics 127.0.0.1:7403
With a file, node.yaml, and the environment:
  name: demo-0
  data: ./demo-0
  read-quorum: 1
  request-timeout: 2s
and
  DRIFTKV_ZONE=a driftkv-node --config node.yaml
Nodes start empty and wait. A bootstrap through the admin port makes them one cluster. `driftkv up` does all of this.";

fn cluster() -> ClusterConfig {
    ClusterConfig::default()
}

fn limits() -> Limits {
    Limits::default()
}

/// One node of a driftkv cluster. It stores its share of the keys, answers clients and talks to the
/// other nodes.
#[derive(Debug, Parser)]
#[command(name = "driftkv-node", version, after_help = AFTER, max_term_width = 120)]
pub struct Flags {
    /// YAML file with any of the settings below
    #[arg(long, env = "DRIFTKV_CONFIG", value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Name of this node, unique in the cluster: a-z, A-Z, 0-9, `-`, `_` and `.`. Required
    #[arg(long, env = "DRIFTKV_NAME", help_heading = NODE)]
    pub name: Option<String>,
    /// Zone of this node. Nodes of one zone may fail together. A bootstrap that names another zone
    /// is refused
    #[arg(long, env = "DRIFTKV_ZONE", help_heading = NODE)]
    pub zone: Option<String>,
    /// Share of the partitions, relative to the other nodes. A bootstrap that names another share
    /// is refused
    #[arg(long, env = "DRIFTKV_CAPACITY", help_heading = NODE, value_name = "N")]
    pub capacity: Option<u32>,
    /// Directory for the data. It is created if absent, and only one process can use it at a time.
    /// Required
    #[arg(long, env = "DRIFTKV_DATA", help_heading = NODE, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// If the data is damaged, was rolled back or has left its cluster, move it aside and start empty.
    /// `driftkv layout replace` then makes the node a member again. Errors of the system, such as too many
    /// open files, do not count
    #[arg(long, env = "DRIFTKV_START_ANEW", help_heading = NODE, action = ArgAction::Set,
          value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false)]
    pub start_anew: bool,
    /// The directory is a copy from a backup: wait for `driftkv restore`. This happens once for each name,
    /// so the flag may stay, and the next restore needs another name. Until the restore is done, a start
    /// without the flag takes it back
    #[arg(long, env = "DRIFTKV_RESTORE", help_heading = NODE, value_name = "NAME")]
    pub restore: Option<String>,
    /// With --restore, accept a copy that has damaged records. They heal from the other copies afterwards
    #[arg(long, env = "DRIFTKV_RESTORE_DAMAGED", help_heading = NODE, action = ArgAction::Set,
          value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false)]
    pub restore_damaged: bool,
    /// Free space below which this node refuses puts. By default it is a tenth of the volume, and at
    /// most 1 GiB
    #[arg(long, env = "DRIFTKV_DISK_BYTES_RESERVED", help_heading = NODE, value_name = "BYTES",
          value_parser = size::parse::<u64>)]
    pub disk_bytes_reserved: Option<u64>,

    /// Address for clients: Kv, health, reflection, and plain HTTP
    #[arg(long, env = "DRIFTKV_LISTEN_CLIENT", help_heading = ADDRESSES, value_name = "IP:PORT",
          default_value_t = every_address(CLIENT_PORT))]
    pub listen_client: SocketAddr,
    /// Address for the other nodes
    #[arg(long, env = "DRIFTKV_LISTEN_PEER", help_heading = ADDRESSES, value_name = "IP:PORT",
          default_value_t = every_address(PEER_PORT))]
    pub listen_peer: SocketAddr,
    /// Address for operators: Admin, health, reflection. Faults are injected here, so let only
    /// operators reach it
    #[arg(long, env = "DRIFTKV_LISTEN_ADMIN", help_heading = ADDRESSES, value_name = "IP:PORT",
          default_value_t = every_address(ADMIN_PORT))]
    pub listen_admin: SocketAddr,
    /// Address for scrapers and probes: /metrics, /livez, /readyz over HTTP/1
    #[arg(long, env = "DRIFTKV_LISTEN_METRICS", help_heading = ADDRESSES, value_name = "IP:PORT",
          default_value_t = every_address(METRICS_PORT))]
    pub listen_metrics: SocketAddr,
    /// Address for Redis clients. It is used only with --redis-database
    #[arg(long, env = "DRIFTKV_LISTEN_REDIS", help_heading = ADDRESSES, value_name = "IP:PORT",
          default_value_t = every_address(REDIS_PORT))]
    pub listen_redis: SocketAddr,
    /// Address under which clients reach this node. A bootstrap that names another one is refused
    #[arg(long, env = "DRIFTKV_ADVERTISE_CLIENT", help_heading = ADDRESSES,
          value_name = "HOST:PORT")]
    pub advertise_client: Option<String>,
    /// Address under which the other nodes reach this node. A bootstrap that names another one is
    /// refused
    #[arg(long, env = "DRIFTKV_ADVERTISE_PEER", help_heading = ADDRESSES,
          value_name = "HOST:PORT")]
    pub advertise_peer: Option<String>,
    /// Address under which operators reach this node. A bootstrap that names another one is refused
    #[arg(long, env = "DRIFTKV_ADVERTISE_ADMIN", help_heading = ADDRESSES,
          value_name = "HOST:PORT")]
    pub advertise_admin: Option<String>,
    /// More host names by which callers without a token may send HTTP requests, such as kv.example.com or
    /// *.example.com, separated by commas. IP addresses, names without dots and the addresses of the members
    /// always work. Other names are refused, because foreign web pages use them
    #[arg(long, env = "DRIFTKV_HTTP_HOSTS", help_heading = ADDRESSES, value_name = "NAMES", value_delimiter = ',')]
    pub http_hosts: Vec<String>,
    /// File with one token a line. Admin then answers only callers that send one of them
    /// (`authorization: Bearer TOKEN`). The file is read again when it changes. Without this
    /// setting, anyone who reaches the admin port may use it
    #[arg(long, env = "DRIFTKV_ADMIN_TOKEN_FILE", help_heading = ADDRESSES, value_name = "FILE")]
    pub admin_token_file: Option<PathBuf>,
    /// Folder with ca.crt, tls.crt, tls.key and access.yaml, as `driftkv secure` writes it. The node then
    /// speaks TLS and holds users to their rights. The folder is read again every second. It needs
    /// --admin-token-file. Without this setting, the node is unsecured
    #[arg(long, env = "DRIFTKV_SECURITY_DIR", help_heading = ADDRESSES, value_name = "DIR")]
    pub security_dir: Option<PathBuf>,

    /// Who orders the writes. It is fixed for the cluster's life. With a leader, every node must own every
    /// key
    #[arg(long, env = "DRIFTKV_MODE", help_heading = CLUSTER, value_enum, default_value_t = Mode::default())]
    pub mode: Mode,
    /// Number of nodes in the cluster
    #[arg(long, env = "DRIFTKV_REPLICAS", help_heading = CLUSTER, value_name = "NODES",
          default_value_t = cluster().replicas)]
    pub replicas: u32,
    /// Number of slices of the ring, a power of two. It is fixed for the cluster's life
    #[arg(long, env = "DRIFTKV_PARTITIONS", help_heading = CLUSTER, value_name = "Q",
          default_value_t = cluster().partitions)]
    pub partitions: u32,
    /// Number of nodes that own each key. It is fixed for the cluster's life
    #[arg(long, env = "DRIFTKV_REPLICATION_FACTOR", help_heading = CLUSTER, value_name = "N",
          default_value_t = cluster().replication_factor)]
    pub replication_factor: u32,
    /// Number of replicas that must answer a get, unless the request sets another
    #[arg(long, env = "DRIFTKV_READ_QUORUM", help_heading = CLUSTER, value_name = "R",
          default_value_t = cluster().read_quorum)]
    pub read_quorum: u32,
    /// Number of replicas that must have a put on disk before it is answered, unless the request
    /// sets another
    #[arg(long, env = "DRIFTKV_WRITE_QUORUM", help_heading = CLUSTER, value_name = "W",
          default_value_t = cluster().write_quorum)]
    pub write_quorum: u32,
    /// Whether fallback nodes count toward a quorum while owners are unreachable
    #[arg(long, env = "DRIFTKV_SLOPPY", help_heading = CLUSTER, action = ArgAction::Set,
          value_name = "BOOL", default_value_t = cluster().sloppy)]
    pub sloppy: bool,
    /// Let every get ask all N owners at once, as in the Dynamo paper. By default most gets ask only R,
    /// which costs less
    #[arg(long, env = "DRIFTKV_GETS_ASK_ALL", help_heading = CLUSTER, action = ArgAction::Set,
          value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false)]
    pub gets_ask_all: bool,

    /// Longest key, and longest bucket name
    #[arg(long, env = "DRIFTKV_KEY_BYTES_MAX", help_heading = LIMITS, value_name = "BYTES",
          value_parser = size::parse::<u32>, default_value_t = limits().key_bytes_max)]
    pub key_bytes_max: u32,
    /// Longest value
    #[arg(long, env = "DRIFTKV_VALUE_BYTES_MAX", help_heading = LIMITS, value_name = "BYTES",
          value_parser = size::parse::<u32>, default_value_t = limits().value_bytes_max)]
    pub value_bytes_max: u32,
    /// Most siblings of one key. A put that would add one more and replaces none is refused
    #[arg(long, env = "DRIFTKV_SIBLINGS_MAX", help_heading = LIMITS, value_name = "SIBLINGS",
          default_value_t = limits().siblings_max)]
    pub siblings_max: u32,
    /// Most names in one map, and most members of a Redis key. By default that is 250000, and 1000 with a leader. With
    /// a leader, more than 10000 have no effect
    #[arg(long, env = "DRIFTKV_NAMES_MAX", help_heading = LIMITS, value_name = "NAMES")]
    pub names_max: Option<u32>,
    /// Most bytes that one map or Redis key takes on a node, with about 70 for each name besides its own
    #[arg(long, env = "DRIFTKV_STATE_BYTES_MAX", help_heading = LIMITS, value_name = "BYTES",
          value_parser = size::parse::<u32>, default_value_t = limits().state_bytes_max)]
    pub state_bytes_max: u32,
    /// Most hints that this node keeps for each other node
    #[arg(long, env = "DRIFTKV_HINT_BYTES_MAX", help_heading = LIMITS, value_name = "BYTES",
          value_parser = size::parse::<u64>, default_value_t = limits().hint_bytes_max)]
    pub hint_bytes_max: u64,

    /// Timeout of a request that sets none
    #[arg(long, env = "DRIFTKV_REQUEST_TIMEOUT", help_heading = WORK, value_name = "DURATION",
          default_value_t = Span(5_000))]
    pub request_timeout: Span,
    /// Longest timeout of a request. A longer one is cut to this
    #[arg(long, env = "DRIFTKV_REQUEST_TIMEOUT_MAX", help_heading = WORK,
          value_name = "DURATION", default_value_t = Span(60_000))]
    pub request_timeout_max: Span,
    /// How long a value lives if its put does not say. By default it never expires
    #[arg(long, env = "DRIFTKV_DEFAULT_TTL", help_heading = CLUSTER, value_name = "DURATION")]
    pub default_ttl: Option<Span>,
    /// A bucket with settings of its own, such as `sessions,conflicts=last-write-wins,default-ttl=1h`. It can
    /// also have `read-quorum`, `write-quorum`, `max-keys` and `max-bytes`, and `default-ttl` can be `never`.
    /// Repeat the flag for more buckets, or separate them by `;`. The file has a list `buckets`, each with `name`
    /// and these settings
    #[arg(long = "bucket", env = "DRIFTKV_BUCKET", help_heading = CLUSTER, value_name = "NAME,SETTING=VALUE",
          value_delimiter = ';')]
    pub buckets: Vec<Declared>,
    /// A database of the Redis API, such as `0,bucket=sessions,allow=Conditions+Counters`. It can also allow
    /// `Scripts`, `ManyKeys` and `PerRegion`, or `none`. Repeat the flag for more databases, or separate them by `;`. The file
    /// has a list `redis-databases`, each with `number`, `bucket` and a list `allow`. With `default-expiry=1d`, new keys
    /// that get no expiry have that one
    #[arg(long = "redis-database", env = "DRIFTKV_REDIS_DATABASE", help_heading = CLUSTER,
          value_name = "NUMBER,SETTING=VALUE", value_delimiter = ';')]
    pub redis_databases: Vec<DeclaredDatabase>,
    /// Begin the Redis errors for outages, limits and refusals with codes such as `UNAVAILABLE`. Otherwise they begin
    /// with `ERR`, which PHP takes for a missing key
    #[arg(long, env = "DRIFTKV_REDIS_ERROR_CODES", help_heading = CLUSTER, action = ArgAction::Set,
          value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false)]
    pub redis_error_codes: bool,
    /// How long a deleted or expired key is kept, so that retries of its puts are recognised. By default it
    /// is twice --request-timeout-max
    #[arg(long, env = "DRIFTKV_REAP_AFTER", help_heading = CLUSTER, value_name = "DURATION")]
    pub reap_after: Option<Span>,
    /// How many changed keys may wait for one other region. Further changes are found by comparing hashes
    #[arg(long, env = "DRIFTKV_PENDING_KEYS_MAX", help_heading = WORK, value_name = "COUNT",
          default_value_t = 1 << 20)]
    pub pending_keys_max: u32,
    /// Time after which a silent replica is suspected and a fallback is asked instead
    #[arg(long, env = "DRIFTKV_REPLICA_TIMEOUT", help_heading = WORK, value_name = "DURATION",
          default_value_t = Span(500))]
    pub replica_timeout: Span,
    /// How long a node that leaves its cluster is not ready but still serves, so that balancers can notice. The
    /// default is 12s in a pod of Kubernetes, and 0s elsewhere
    #[arg(long, env = "DRIFTKV_DRAIN_DELAY", help_heading = WORK, value_name = "DURATION")]
    pub drain_delay: Option<Span>,
    /// Client requests in flight at a time. More are refused at once
    #[arg(long, env = "DRIFTKV_IN_FLIGHT_MAX", help_heading = WORK, value_name = "REQUESTS",
          default_value_t = 4_096)]
    pub in_flight_max: u32,
    /// Connections to the client port, unless the limit on open files allows fewer
    #[arg(long, env = "DRIFTKV_CONNECTIONS_MAX", help_heading = WORK, value_name = "COUNT", default_value_t = 16_384)]
    pub connections_max: u32,
    /// Memory that the index of the keys may take. New keys are refused from nine tenths of it on. By
    /// default it is half of the memory limit of the process, or else of the machine
    #[arg(long, env = "DRIFTKV_INDEX_BYTES_MAX", help_heading = WORK, value_name = "BYTES",
          value_parser = size::parse::<u64>)]
    pub index_bytes_max: Option<u64>,
    /// Most memory for the large maps and Redis keys that are in use. Others are read from the disk again. By default
    /// it is an eighth of the memory limit of the process, or else of the machine
    #[arg(long, env = "DRIFTKV_LARGE_CACHE_BYTES", help_heading = WORK, value_name = "BYTES",
          value_parser = size::parse::<u64>)]
    pub large_cache_bytes: Option<u64>,
    /// Has no effect. It is accepted so that older configurations keep working
    #[arg(long, env = "DRIFTKV_MEMTABLE_BYTES", help_heading = WORK, value_name = "BYTES",
          value_parser = size::parse::<u64>)]
    pub memtable_bytes: Option<u64>,
    /// Has no effect, because the system caches the records. It is accepted so that older
    /// configurations keep working
    #[arg(long, env = "DRIFTKV_CACHE_BYTES", help_heading = WORK, value_name = "BYTES",
          value_parser = size::parse::<u64>)]
    pub cache_bytes: Option<u64>,

    /// Let operators inject faults: lose and delay messages, pause, crash
    #[arg(long, env = "DRIFTKV_ALLOW_FAULTS", help_heading = FAULTS, action = ArgAction::Set,
          value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          default_value_t = false)]
    pub allow_faults: bool,
    /// Hold back all that goes to other regions by this time, to try distant regions on one machine
    #[arg(long, env = "DRIFTKV_REGION_DELAY", help_heading = FAULTS, value_name = "DURATION")]
    pub region_delay: Option<Span>,

    /// OpenTelemetry collector that receives traces by OTLP over gRPC. Without one, no traces are
    /// recorded
    /// [env: also OTEL_EXPORTER_OTLP_ENDPOINT]
    #[arg(long, env = "DRIFTKV_OTLP_ENDPOINT", help_heading = TRACES, value_name = "http://HOST:PORT")]
    pub otlp_endpoint: Option<String>,
    /// Share of the requests without a trace that start one, such as 0.05 or 5%. The default is 1%
    /// [env: also OTEL_TRACES_SAMPLER]
    #[arg(long, env = "DRIFTKV_OTLP_SAMPLE", help_heading = TRACES, value_name = "SHARE")]
    pub otlp_sample: Option<Ratio>,

    /// Format of the lines: for people (text), or JSON objects (json)
    #[arg(long, env = "DRIFTKV_LOG_FORMAT", help_heading = LOGS, value_enum, hide_possible_values = true,
          value_name = "FORMAT", default_value_t = LogFormat::default())]
    pub log_format: LogFormat,
    /// Lines to log: error, warn, info, debug, trace, or a filter such as driftkv_node=debug,info
    #[arg(long, env = "DRIFTKV_LOG_LEVEL", help_heading = LOGS, value_name = "FILTER",
          default_value = "info")]
    pub log_level: String,
}
