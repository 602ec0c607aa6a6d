//! Reads the `--config` file, a YAML mapping in which each key is a flag without its dashes.
//! Invariant: an unknown key, a repeated key and a value of the wrong kind are errors with their
//! line and column.

use std::io::Read;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use driftkv_user_io::{copied, documents, text};
use serde::Deserialize;

use super::LoadError;
use super::bucket::Declared;
use super::flags::Flags;
use super::mode::Mode;
use super::ratio::Ratio;
use super::redis::DeclaredDatabase;
use super::size::Size;
use super::span::Span;
use crate::telemetry::LogFormat;

/// The most bytes that a file may have. No sensible file comes near it, and reading so much does no
/// harm.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Declares the keys of a file, and how they fill the flags that nobody set.
macro_rules! settings {
    ($($(#[$note:meta])* $field:ident: $kind:ty),* $(,)?) => {
        /// The settings in a file. `None` means that the file does not have the key.
        #[derive(Debug, Default, Deserialize)]
        #[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
        pub struct File {
            $($(#[$note])* $field: Option<$kind>,)*
        }

        impl File {
            /// Sets each flag for which `is_unset` says that neither the command line nor the
            /// environment has a value.
            pub fn fill(self, flags: &mut Flags, is_unset: impl Fn(&str) -> bool) {
                $(if let Some(value) = self.$field && is_unset(stringify!($field)) {
                    flags.$field = value.into();
                })*
            }
        }
    };
}

settings! {
    name: String,
    zone: String,
    capacity: u32,
    data: PathBuf,
    start_anew: bool,
    restore: String,
    restore_damaged: bool,
    disk_bytes_reserved: Size<u64>,
    listen_client: SocketAddr,
    listen_peer: SocketAddr,
    listen_admin: SocketAddr,
    listen_metrics: SocketAddr,
    listen_redis: SocketAddr,
    advertise_client: String,
    advertise_peer: String,
    advertise_admin: String,
    http_hosts: Vec<String>,
    admin_token_file: PathBuf,
    security_dir: PathBuf,
    mode: Mode,
    replicas: u32,
    partitions: u32,
    replication_factor: u32,
    read_quorum: u32,
    write_quorum: u32,
    sloppy: bool,
    gets_ask_all: bool,
    key_bytes_max: Size<u32>,
    value_bytes_max: Size<u32>,
    siblings_max: u32,
    names_max: u32,
    state_bytes_max: Size<u32>,
    hint_bytes_max: Size<u64>,
    request_timeout: Span,
    request_timeout_max: Span,
    default_ttl: Span,
    #[serde(alias = "bucket")]
    buckets: Vec<Declared>,
    #[serde(alias = "redis-database")]
    redis_databases: Vec<DeclaredDatabase>,
    redis_error_codes: bool,
    reap_after: Span,
    pending_keys_max: u32,
    replica_timeout: Span,
    drain_delay: Span,
    in_flight_max: u32,
    connections_max: u32,
    index_bytes_max: Size<u64>,
    large_cache_bytes: Size<u64>,
    memtable_bytes: Size<u64>,
    cache_bytes: Size<u64>,
    allow_faults: bool,
    region_delay: Span,
    otlp_endpoint: String,
    otlp_sample: Ratio,
    log_format: LogFormat,
    log_level: String,
}

/// Reads the settings from the file at `path`.
///
/// Errors: the file cannot be read, or it has a wrong entry.
pub fn read(path: &Path) -> Result<File, LoadError> {
    let unreadable = |error: std::io::Error| LoadError::File(format!("--config {}: {error}", path.display()));
    let mut bytes = Vec::new();
    // Order: the limit must hold while reading, because a device or a pipe has no size and may have
    // no end.
    let mut file = std::fs::File::open(path).map_err(unreadable)?.take(FILE_BYTES_MAX + 1);
    file.read_to_end(&mut bytes).map_err(unreadable)?;
    if file.limit() == 0 {
        let path = path.display();
        return Err(LoadError::File(format!(
            "--config {path}: it has more bytes than the {FILE_BYTES_MAX} that are allowed"
        )));
    }
    let file = path.display().to_string();
    let text = text::decode(bytes).map_err(|error| LoadError::File(format!("--config {file}: {error}")))?;
    parse(&text, &file)
}

/// Reads the settings from `text`. `file` is the file's name for errors.
fn parse(text: &str, file: &str) -> Result<File, LoadError> {
    let document = documents::only(text)
        .map_err(|line| LoadError::File(format!("{file}:{line}:1: a second document begins here; only one is read")))?;
    let options = serde_saphyr::options! { strict_booleans: true, with_snippet: false };
    let parsed = serde_saphyr::from_str_with_options::<Option<File>>(&document, options);
    parsed.map(Option::unwrap_or_default).map_err(|error| {
        let message = error.to_string();
        let Some(at) = error.location() else { return LoadError::File(format!("{file}: {message}")) };
        let (line, column) = (at.line(), at.column());
        // The parser puts the place at the end. We put it first, where people and editors look for
        // it.
        let message = message.strip_suffix(&format!(" at line {line}, column {column}")).unwrap_or(&message);
        // This part is advice to programmers. It does not help the user.
        let message = message.replace(", set DuplicateKeyPolicy in Options if acceptable", "");
        LoadError::File(format!("{file}:{line}:{column}: {}", copied::explained(message, text)))
    })
}
