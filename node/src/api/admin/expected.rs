//! Compares a bootstrap with this node's settings, because a layout cannot be corrected once it is
//! adopted.
//! Invariant: all contradictions are reported at once, each with its flag.
//! If a node was started without a zone, a capacity or an address, the bootstrap decides it.

use std::collections::BTreeMap;

use driftkv_core::config::Mode;
use driftkv_core::id::Incarnation;
use driftkv_core::layout::{Layout, Member};

use driftkv_proto::v1::StartedWith;
use driftkv_user_io::duration;

use crate::config::{Config, written_bucket, written_database};

/// The longest text about the buckets or the databases in a status.
const LIST_BYTES_MAX: usize = 400;

/// The settings of this node that a bootstrap must not contradict.
#[derive(Clone, Debug)]
pub struct Expected {
    incarnation: Incarnation,
    mode: Mode,
    partitions: u32,
    replication_factor: u32,
    name: String,
    zone: Option<String>,
    capacity: Option<u32>,
    client_address: Option<String>,
    peer_address: Option<String>,
    admin_address: Option<String>,
}

impl Expected {
    /// Takes the settings with which this node was started.
    pub fn new(config: &Config, incarnation: Incarnation) -> Expected {
        Expected {
            incarnation,
            mode: config.cluster.mode,
            partitions: config.cluster.partitions,
            replication_factor: config.cluster.replication_factor,
            name: config.name.clone(),
            zone: config.zone.clone(),
            capacity: config.capacity,
            client_address: config.advertise_client.clone(),
            peer_address: config.advertise_peer.clone(),
            admin_address: config.advertise_admin.clone(),
        }
    }

    /// Compares `layout` with the settings. Core refuses a layout that does not have this node.
    ///
    /// Errors: one text with every contradiction.
    pub fn check(&self, layout: &Layout) -> Result<(), String> {
        let mut wrong = Vec::new();
        compare(&mut wrong, "--mode", &self.mode.name(), &layout.mode().name());
        let mut number = |flag, ours: u32, theirs: u32| compare(&mut wrong, flag, &ours, &theirs);
        number("--partitions", self.partitions, layout.partitions);
        number("--replication-factor", self.replication_factor, layout.replication_factor);
        if let Some(member) = layout.member(self.incarnation) {
            self.check_member(member, &mut wrong);
        }
        if wrong.is_empty() {
            return Ok(());
        }
        Err(format!("the bootstrap contradicts what this node was started with: {}", wrong.join("; ")))
    }

    fn check_member(&self, member: &Member, wrong: &mut Vec<String>) {
        compare(wrong, "--name", &self.name, &member.name);
        if let Some(capacity) = self.capacity {
            compare(wrong, "--capacity", &capacity, &member.capacity);
        }
        for (flag, ours, theirs) in [
            ("--zone", &self.zone, &member.zone),
            ("--advertise-client", &self.client_address, &member.client_address),
            ("--advertise-peer", &self.peer_address, &member.peer_address),
            ("--advertise-admin", &self.admin_address, &member.admin_address),
        ] {
            if let Some(ours) = ours {
                compare(wrong, flag, ours, theirs);
            }
        }
    }
}

/// The same settings for the program that will bootstrap this node.
pub fn started_with(config: &Config) -> StartedWith {
    let address = |advertised: &Option<String>, listens: &std::net::SocketAddr| {
        advertised.clone().unwrap_or_else(|| listens.to_string())
    };
    StartedWith {
        replicas: config.cluster.replicas,
        partitions: config.cluster.partitions,
        replication_factor: config.cluster.replication_factor,
        mode: driftkv_wire::admin::mode(config.cluster.mode).into(),
        capacity: config.capacity.unwrap_or(0),
        client_address: address(&config.advertise_client, &config.listen_client),
        peer_address: address(&config.advertise_peer, &config.listen_peer),
        admin_address: address(&config.advertise_admin, &config.listen_admin),
        metrics_address: config.listen_metrics.to_string(),
    }
}

/// The settings that should be equal on all nodes although the layout does not have them, by their flags.
pub fn shared_settings(config: &Config) -> BTreeMap<String, String> {
    let (cluster, limits) = (&config.cluster, &config.cluster.limits);
    let default_ttl = Some(config.default_ttl_ms).filter(|ms| *ms > 0).map(duration::written);
    let mut settings = vec![
        ("--key-bytes-max", limits.key_bytes_max.to_string()),
        ("--value-bytes-max", limits.value_bytes_max.to_string()),
        ("--siblings-max", limits.siblings_max.to_string()),
        // Earlier releases report their default, which must not look like a difference.
        ("--names-max", limits.given_names_max().unwrap_or(limits.names_max).to_string()),
        ("--state-bytes-max", limits.state_bytes_max.to_string()),
        ("--bucket", list(config.buckets.iter().map(written_bucket).collect())),
        ("--redis-database", list(config.redis.iter().map(written_database).collect())),
        ("--hint-bytes-max", limits.hint_bytes_max.to_string()),
        ("--default-ttl", default_ttl.unwrap_or_default()),
        ("--reap-after", duration::written(config.reap_after_ms)),
    ];
    if !config.redis.is_empty() {
        settings.push(("--redis-error-codes", config.redis_error_codes.to_string()));
    }
    // A leader asks a majority, whatever these say.
    if cluster.mode == Mode::Leaderless {
        settings.extend([
            ("--read-quorum", cluster.read_quorum.to_string()),
            ("--write-quorum", cluster.write_quorum.to_string()),
            ("--sloppy", cluster.sloppy.to_string()),
        ]);
    }
    settings.into_iter().map(|(flag, value)| (flag.to_owned(), value)).collect()
}

/// The values of a flag that can be repeated, in any order alike. Of many, there is only a hash.
fn list(mut all: Vec<String>) -> String {
    all.sort();
    match all.join(";") {
        text if text.len() <= LIST_BYTES_MAX => text,
        text => {
            format!("a list of {} with the hash {:016x}", all.len(), twox_hash::XxHash3_64::oneshot(text.as_bytes()))
        }
    }
}

fn compare<T: PartialEq + std::fmt::Display>(wrong: &mut Vec<String>, flag: &str, ours: &T, theirs: &T) {
    if ours != theirs {
        wrong.push(format!("{flag} is {ours}, the bootstrap says {theirs}"));
    }
}
