//! Checks the rules that the settings must keep, each by itself and together.
//! Invariant: every broken rule is reported, not just the first. Each sentence begins with the flag
//! to change.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use driftkv_config::redis::{Database, DatabaseError, Databases};
use driftkv_core::buckets::{Bucket, BucketError, Buckets};
use driftkv_core::config::{ClusterConfig, DISK_BYTES_RESERVED_CEILING, Field, Limits, Mode};
use driftkv_core::layout::MEMBER_TEXT_BYTES_MAX;
use driftkv_wire::admin::check_address;
use tonic::codegen::http;

use super::flags::Flags;
use super::span::Span;
use super::{Config, Traces, memory};

const HOUR_MS: u64 = 3_600_000;
const IN_FLIGHT_CEILING: u64 = 1 << 20;

/// The upper bound is larger than any volume.
const DISK_BYTES_RESERVED: RangeInclusive<u64> = 1..=DISK_BYTES_RESERVED_CEILING;

/// The configuration, or a sentence for every broken rule.
pub fn check(flags: Flags, traces: Traces) -> Result<Config, Vec<String>> {
    let mut problems = Problems(Vec::new());
    let cluster = cluster(&flags);
    problems.identity(&flags);
    problems.addresses(&flags);
    let broken = cluster.validate().err().unwrap_or_default();
    problems.0.extend(broken.iter().map(|error| error.describe(flag_name)));
    let buckets = problems.buckets(&flags, &cluster);
    let redis = problems.databases(&flags, &cluster);
    if cluster.mode == Mode::UnsafeLeader && !flags.allow_faults {
        problems.add("--mode is unsafe-leader, which can lose writes; allowed is that only with --allow-faults");
    }
    if flags.security_dir.is_some() && flags.admin_token_file.is_none() {
        problems.add("--security-dir needs --admin-token-file, such as the file admin/accepted of `driftkv secure`");
    }
    problems.times(&flags);
    problems.resources(&flags);
    problems.telemetry(&flags);
    if !problems.0.is_empty() {
        return Err(problems.0);
    }
    let ignored = [("--memtable-bytes", flags.memtable_bytes), ("--cache-bytes", flags.cache_bytes)];
    Ok(Config {
        name: flags.name.unwrap_or_default(),
        zone: flags.zone,
        capacity: flags.capacity,
        data: flags.data.unwrap_or_default(),
        disk_bytes_reserved: flags.disk_bytes_reserved,
        listen_client: flags.listen_client,
        listen_peer: flags.listen_peer,
        listen_admin: flags.listen_admin,
        listen_metrics: flags.listen_metrics,
        listen_redis: flags.listen_redis,
        advertise_client: flags.advertise_client,
        advertise_peer: flags.advertise_peer,
        advertise_admin: flags.advertise_admin,
        http_hosts: flags.http_hosts,
        admin_token_file: flags.admin_token_file,
        security_dir: flags.security_dir,
        cluster,
        buckets,
        redis,
        redis_error_codes: flags.redis_error_codes,
        request_timeout_ms: milliseconds(flags.request_timeout),
        request_timeout_ms_max: milliseconds(flags.request_timeout_max),
        replica_timeout_ms: milliseconds(flags.replica_timeout).into(),
        drain_delay_ms: flags.drain_delay.map_or_else(default_drain_delay_ms, |span| span.0),
        gets_ask_all: flags.gets_ask_all,
        default_ttl_ms: flags.default_ttl.map_or(0, |ttl| ttl.0),
        reap_after_ms: flags.reap_after.map_or(2 * flags.request_timeout_max.0, |span| span.0),
        in_flight_max: flags.in_flight_max,
        connections_max: flags.connections_max,
        index_bytes_max: flags.index_bytes_max.or_else(|| Some(memory::allowed()? / 2)).unwrap_or(u64::MAX),
        large_cache_bytes: flags.large_cache_bytes.or_else(|| Some(memory::allowed()? / 8)),
        ignored: ignored.into_iter().filter_map(|(flag, value)| value.map(|_| flag)).collect(),
        allow_faults: flags.allow_faults,
        region_delay_ms: flags.region_delay.map_or(0, |span| span.0),
        pending_keys_max: flags.pending_keys_max,
        start_anew: flags.start_anew,
        restore: flags.restore,
        restore_damaged: flags.restore_damaged,
        traces,
        log_format: flags.log_format,
        log_level: flags.log_level,
    })
}

/// The settings that all nodes of a cluster share.
fn cluster(flags: &Flags) -> ClusterConfig {
    ClusterConfig {
        mode: flags.mode.into(),
        replicas: flags.replicas,
        partitions: flags.partitions,
        replication_factor: flags.replication_factor,
        read_quorum: flags.read_quorum,
        write_quorum: flags.write_quorum,
        sloppy: flags.sloppy,
        limits: Limits {
            key_bytes_max: flags.key_bytes_max,
            value_bytes_max: flags.value_bytes_max,
            siblings_max: flags.siblings_max,
            hint_bytes_max: flags.hint_bytes_max,
            state_bytes_max: flags.state_bytes_max,
            ..Limits::default()
        }
        .with_names_max(flags.names_max),
    }
}

/// The milliseconds of a span that is known to be at most an hour.
fn milliseconds(span: Span) -> u32 {
    u32::try_from(span.0).unwrap_or(u32::MAX)
}

/// The flag for a setting of the cluster.
pub fn flag_name(field: Field) -> &'static str {
    match field {
        Field::Replicas => "--replicas",
        Field::Partitions => "--partitions",
        Field::ReplicationFactor => "--replication-factor",
        Field::ReadQuorum => "--read-quorum",
        Field::WriteQuorum => "--write-quorum",
        Field::KeyBytesMax => "--key-bytes-max",
        Field::ValueBytesMax => "--value-bytes-max",
        Field::SiblingsMax => "--siblings-max",
        Field::NamesMax => "--names-max",
        Field::StateBytesMax => "--state-bytes-max",
        Field::HintBytesMax => "--hint-bytes-max",
    }
}

struct Problems(Vec<String>);

impl Problems {
    fn add(&mut self, problem: impl Into<String>) {
        self.0.push(problem.into());
    }

    fn identity(&mut self, flags: &Flags) {
        self.name(flags.name.as_deref());
        if flags.data.as_ref().is_none_or(|path| path.as_os_str().is_empty()) {
            self.add("--data is missing: the directory where this node keeps its data, such as --data ./demo-0");
        }
        self.text("--zone", flags.zone.as_deref());
        if flags.capacity == Some(0) {
            self.add("--capacity is 0; allowed is 1 or more");
        }
    }

    fn addresses(&mut self, flags: &Flags) {
        let mut listeners = vec![
            ("--listen-client", flags.listen_client),
            ("--listen-peer", flags.listen_peer),
            ("--listen-admin", flags.listen_admin),
            ("--listen-metrics", flags.listen_metrics),
        ];
        if !flags.redis_databases.is_empty() {
            listeners.push(("--listen-redis", flags.listen_redis));
        }
        self.listen(&listeners);
        self.address("--advertise-client", flags.advertise_client.as_deref());
        self.address("--advertise-peer", flags.advertise_peer.as_deref());
        self.address("--advertise-admin", flags.advertise_admin.as_deref());
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        for host in &flags.http_hosts {
            if !host.strip_prefix("*.").unwrap_or(host).split('.').all(is_label) && host.parse::<IpAddr>().is_err() {
                self.add(format!(
                    "--http-hosts has {host:?}; allowed are names without a port, such as kv.example.com or *.example.com"
                ));
            }
        }
    }

    fn buckets(&mut self, flags: &Flags, cluster: &ClusterConfig) -> Buckets {
        let declared: Vec<Bucket> = flags.buckets.iter().map(Bucket::from).collect();
        Buckets::new(declared.clone(), cluster).unwrap_or_else(|errors| {
            for BucketError { index, field, problem } in errors {
                let name = declared.get(index).map(|bucket| bucket.name.as_str()).unwrap_or_default();
                let setting = field.replace("Quorum", "-quorum").replace("Ttl", "-ttl");
                self.add(format!("--bucket {name:?}: {setting} {problem}"));
            }
            Buckets::default()
        })
    }

    fn databases(&mut self, flags: &Flags, cluster: &ClusterConfig) -> Databases {
        let declared: Vec<Database> = flags.redis_databases.iter().map(Database::from).collect();
        Databases::new(declared.clone(), cluster).unwrap_or_else(|errors| {
            for DatabaseError { index, field, problem } in errors {
                let number = declared.get(index).map(|database| database.number).unwrap_or_default();
                self.add(format!("--redis-database {number}: {field} {problem}"));
            }
            Databases::default()
        })
    }

    fn times(&mut self, flags: &Flags) {
        let (request, request_max) = (flags.request_timeout, flags.request_timeout_max);
        self.span("--request-timeout", request);
        self.span("--request-timeout-max", request_max);
        self.span("--replica-timeout", flags.replica_timeout);
        if let Some(span) = flags.drain_delay.filter(|span| span.0 > 0) {
            self.span("--drain-delay", span);
        }
        if let Some(span) = flags.region_delay.filter(|span| span.0 > 2_000) {
            self.add(format!(
                "--region-delay is {span}; allowed is at most 2s, or the other region would count as silent"
            ));
        }
        if let Some(span) = flags.reap_after.filter(|span| span.0 < 1_000) {
            self.add(format!("--reap-after is {span}; allowed is 1s or more"));
        }
        self.at_most("--request-timeout", request, "--request-timeout-max", request_max);
        self.at_most("--replica-timeout", flags.replica_timeout, "--request-timeout", request);
    }

    fn resources(&mut self, flags: &Flags) {
        self.range("--in-flight-max", flags.in_flight_max.into(), 1..=IN_FLIGHT_CEILING);
        self.range("--pending-keys-max", flags.pending_keys_max.into(), 2..=1 << 26);
        self.range("--connections-max", flags.connections_max.into(), 16..=1 << 20);
        if flags.index_bytes_max == Some(0) {
            self.add("--index-bytes-max is 0; allowed is 1 or more");
        }
        if let Some(bytes) = flags.disk_bytes_reserved {
            self.range("--disk-bytes-reserved", bytes, DISK_BYTES_RESERVED);
        }
    }

    fn telemetry(&mut self, flags: &Flags) {
        self.collector("--otlp-endpoint", flags.otlp_endpoint.as_deref());
        if let Err(error) = tracing_subscriber::EnvFilter::try_new(&flags.log_level) {
            self.add(format!("--log-level is {:?}: {error}", flags.log_level));
        }
    }

    fn name(&mut self, name: Option<&str>) {
        let Some(name) = name else {
            return self.add("--name is missing: every node needs one, such as --name demo-0");
        };
        let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_' | b'.');
        if name.is_empty() || name.len() > MEMBER_TEXT_BYTES_MAX || !name.bytes().all(is_allowed) {
            self.add(format!(
                "--name is {name:?}; allowed are a-z, A-Z, 0-9, -, _ and ., 1 to {MEMBER_TEXT_BYTES_MAX} characters"
            ));
        }
    }

    fn text(&mut self, flag: &str, text: Option<&str>) {
        if let Some(text) = text.filter(|text| text.is_empty() || text.len() > MEMBER_TEXT_BYTES_MAX) {
            self.add(format!("{flag} has {} bytes; allowed is 1 to {MEMBER_TEXT_BYTES_MAX}", text.len()));
        }
    }

    fn address(&mut self, flag: &str, address: Option<&str>) {
        self.text(flag, address);
        if let Some(address) = address.filter(|address| check_address(flag, address).is_err()) {
            self.add(format!("{flag} is {address:?}; allowed is HOST:PORT, such as demo-0.demo:7401"));
        }
    }

    fn collector(&mut self, flag: &str, endpoint: Option<&str>) {
        let is_address = |text: &str| {
            let uri = text.parse::<http::Uri>().ok();
            uri.is_some_and(|uri| uri.scheme_str() == Some("http") && uri.port().is_some())
        };
        if let Some(endpoint) = endpoint.filter(|endpoint| !is_address(endpoint)) {
            self.add(format!("{flag} is {endpoint:?}; allowed is http://HOST:PORT, such as http://localhost:4317"));
        }
    }

    /// Refuses two listeners on one address. Port 0 is exempt, because the system picks a free port
    /// for each.
    fn listen(&mut self, listeners: &[(&str, SocketAddr)]) {
        for (index, (flag, address)) in listeners.iter().enumerate() {
            for (other_flag, other) in listeners.iter().take(index) {
                let is_same_host =
                    address.ip() == other.ip() || address.ip().is_unspecified() || other.ip().is_unspecified();
                if address.port() != 0 && address.port() == other.port() && is_same_host {
                    self.add(format!("{flag} is {address}, the port of {other_flag}; each needs its own"));
                }
            }
        }
    }

    fn span(&mut self, flag: &str, span: Span) {
        if !(1..=HOUR_MS).contains(&span.0) {
            self.add(format!("{flag} is {span}; allowed is 1ms to 1h"));
        }
    }

    fn at_most(&mut self, flag: &str, span: Span, bound_flag: &str, bound: Span) {
        if span > bound {
            self.add(format!("{flag} is {span}; allowed is at most {bound_flag}, which is {bound}"));
        }
    }

    fn range(&mut self, flag: &str, value: u64, allowed: RangeInclusive<u64>) {
        if !allowed.contains(&value) {
            self.add(format!("{flag} is {value}; allowed is {} to {}", allowed.start(), allowed.end()));
        }
    }
}

/// The operator cannot set this, because a new variable in its pods would restart them all.
fn default_drain_delay_ms() -> u64 {
    if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() { 12_000 } else { 0 }
}
