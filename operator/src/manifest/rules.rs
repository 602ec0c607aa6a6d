//! The rules of a manifest beyond its types. They are those of the CRD, so that a manifest for
//! `driftkv up` is also one for Kubernetes. Tests compare both.
//! Not here: rules that compare a change with the object before it.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_config::buckets::Buckets;
use driftkv_config::cluster::{ClusterConfig, ConfigError, DISK_BYTES_RESERVED_CEILING, Field};
use driftkv_config::redis::Databases;

use super::patterns::{
    is_bucket, is_class, is_domain, is_duration, is_endpoint, is_host, is_image, is_key, is_label, is_pattern,
    is_schedule, is_share, is_size, is_value,
};
use super::{Metadata, NAME_BYTES_MAX};
use crate::amount::billionths;
use crate::spec::{
    BackupsSpec, BucketSpec, Conflicts, DatabaseSpec, Effect, EvictAbove, KVClusterSpec, Matching, MaxBytes, Mode,
    NEVER, PodsSpec, Resources, SecuritySpec, Toleration, TracingSpec, UserSpec, advice_for_few_nodes, quota,
};

mod regions;

/// How a manifest says what `--ttl never` says.
pub(super) const NO_TTL: &str = "leave the field out if values should never expire";

/// The longest name that Kubernetes gives to objects.
const NAME_MAX: usize = 253;
/// The most entries of each list and map for the pods.
const ENTRIES_MAX: usize = 16;
const ZONES_MAX: usize = 1024;
const USERS_MAX: usize = 64;
const DATABASES_MAX: usize = 64;
/// The most names of a certificate, and the most buckets in each list of a user.
const TEXTS_MAX: usize = 32;
const QUOTA_KEYS_MAX: u64 = 10u64.pow(15);
const TOKENS_MAX: usize = 4;
const BUCKET_ALLOWED: &str = "a whole name of 1 to 128 characters, without spaces or any of * , ; =";

/// One sentence for each broken rule, which starts with the field.
pub(super) fn problems(metadata: &Metadata, spec: &KVClusterSpec) -> Vec<String> {
    let mut problems = Problems::default();
    problems.metadata(metadata);
    if let Err(errors) = ClusterConfig::from(spec).validate() {
        problems.0.extend(errors.iter().map(|error| describe(error, spec.replicas)));
    }
    let may_be_unsafe = spec.mode == Mode::Leader && spec.allow_faults;
    problems.check(!spec.unsafe_leadership || may_be_unsafe, || {
        "spec.unsafeLeadership is true; it needs mode: Leader and allowFaults: true, because such a cluster can lose writes"
            .to_owned()
    });
    let duration = allowed_duration(spec.default_ttl.as_deref());
    problems.text("spec.defaultTtl", spec.default_ttl.as_deref(), 24, is_duration, &format!("{duration}; {NO_TTL}"));
    problems.text(
        "spec.reapAfter",
        spec.reap_after.as_deref(),
        24,
        is_duration,
        allowed_duration(spec.reap_after.as_deref()),
    );
    problems.buckets(spec);
    problems.redis(spec);
    problems.regions(spec);
    problems.storage(spec);
    problems.backups(spec.backups.as_ref());
    problems.security(spec.security.as_ref());
    problems.hosts("spec.httpHosts", &spec.http_hosts);
    problems.reserved(spec.limits.disk_bytes_reserved);
    problems.zones(&spec.zones);
    let image = "a reference such as registry.example/driftkv:1.2.3, without spaces, 1 to 1024 characters";
    problems.text("spec.image", spec.image.as_deref(), 1024, is_image, image);
    problems.resources(spec.resources.as_ref());
    problems.pods(&spec.pods);
    problems.tracing(spec.tracing.as_ref());
    problems.0
}

/// The sentence for a broken rule. Fewer copies need smaller quorums too, so that refusal names all three fields.
fn describe(error: &ConfigError, replicas: u32) -> String {
    let sentence = format!("spec.{}", error.describe(Field::manifest_name));
    match error {
        ConfigError::Exceeds { field: Field::ReplicationFactor, .. } if replicas > 0 => {
            format!("{sentence}. {}", advice_for_few_nodes(replicas))
        }
        _ => sentence,
    }
}

#[derive(Default)]
struct Problems(Vec<String>);

impl Problems {
    fn check(&mut self, holds: bool, sentence: impl FnOnce() -> String) {
        if !holds {
            self.0.push(sentence());
        }
    }

    /// Checks a text that may be absent. It has 1 to `max` characters.
    fn text(&mut self, field: &str, text: Option<&str>, max: usize, fits: fn(&str) -> bool, allowed: &str) {
        let Some(text) = text else { return };
        let holds = !text.is_empty() && text.chars().count() <= max && fits(text);
        self.check(holds, || format!("{field} is {text:?}; allowed is {allowed}"));
    }

    fn count(&mut self, field: &str, count: usize, max: usize) {
        self.check(count <= max, || format!("{field} has {count} entries; allowed are {max}"));
    }

    fn metadata(&mut self, Metadata { name, namespace, labels, annotations }: &Metadata) {
        // Services are named after the cluster, and their names must start with a letter.
        let holds =
            is_label(name) && name.len() <= NAME_BYTES_MAX && name.starts_with(|c: char| c.is_ascii_lowercase());
        self.check(holds, || {
            format!(
                "metadata.name is {name:?}; allowed are a-z, 0-9 and -, with a letter first and no - last, 1 to {NAME_BYTES_MAX} characters"
            )
        });
        let allowed = "a name of a-z, 0-9 and -, with no - first or last, 1 to 63 characters";
        self.text("metadata.namespace", namespace.as_deref(), 63, is_label, allowed);
        if let Some(labels) = labels {
            self.labels("metadata.labels", labels);
        }
        for key in annotations.iter().flat_map(BTreeMap::keys) {
            // Kubernetes allows capitals in the domain of an annotation, but not in that of a label.
            self.check(is_key(&key.to_lowercase()), || {
                format!("metadata.annotations has {key:?}; allowed is NAME or DOMAIN/NAME")
            });
        }
    }

    fn buckets(&mut self, spec: &KVClusterSpec) {
        for (index, bucket) in spec.buckets.iter().enumerate() {
            let field = |name: &str| format!("spec.buckets[{index}].{name}");
            // Core reports an empty name.
            let name = Some(bucket.name.as_str()).filter(|name| !name.is_empty());
            self.text(&field("name"), name, 128, is_bucket, BUCKET_ALLOWED);
            let is_ttl = |text: &str| text == NEVER || is_duration(text);
            let allowed = format!("never, or {}", allowed_duration(bucket.default_ttl.as_deref()));
            self.text(&field("defaultTtl"), bucket.default_ttl.as_deref(), 24, is_ttl, &allowed);
            self.quota(field, bucket.max_keys, bucket.max_bytes.as_ref());
            if let Some(EvictAbove { keys, bytes, .. }) = &bucket.evict_above {
                let name = field("evictAbove");
                self.quota(
                    |limit| format!("{name}.{}", limit.trim_start_matches("max").to_lowercase()),
                    *keys,
                    bytes.as_ref(),
                );
                self.check(keys.is_some() || bytes.is_some(), || {
                    format!("{name} has no limit; give it keys, bytes or both")
                });
                self.check(spec.mode != Mode::Leader, || format!("{name} needs a cluster without a leader"));
            }
            self.check(spec.mode != Mode::Leader || bucket.conflicts != Some(Conflicts::Siblings), || {
                format!("{} is Siblings; with a leader there are none, so leave the field out", field("conflicts"))
            });
        }
        let buckets = Buckets::new(spec.buckets.iter().map(BucketSpec::for_rules).collect(), &spec.into());
        self.0.extend(buckets.err().into_iter().flatten().map(|error| format!("spec.{error}")));
    }

    fn redis(&mut self, spec: &KVClusterSpec) {
        let databases = spec.databases();
        self.check(spec.redis.is_none() || !databases.is_empty(), || {
            "spec.redis.databases is empty; declare a database, or leave out spec.redis".to_owned()
        });
        self.count("spec.redis.databases", databases.len(), DATABASES_MAX);
        for (index, database) in databases.iter().enumerate() {
            // The rules of the nodes report an empty name.
            let bucket = Some(database.bucket.as_str()).filter(|bucket| !bucket.is_empty());
            self.text(&format!("spec.redis.databases[{index}].bucket"), bucket, 128, is_bucket, BUCKET_ALLOWED);
            self.count(&format!("spec.redis.databases[{index}].allow"), database.allow.len(), TEXTS_MAX);
            let (field, expiry) =
                (format!("spec.redis.databases[{index}].defaultExpiry"), database.default_expiry.as_deref());
            self.text(&field, expiry, 24, is_duration, allowed_duration(expiry));
        }
        let checked = Databases::new(databases.iter().map(DatabaseSpec::for_rules).collect(), &spec.into());
        self.0.extend(checked.err().into_iter().flatten().map(|error| format!("spec.{error}")));
    }

    fn quota(&mut self, field: impl Fn(&str) -> String, keys: Option<u64>, bytes: Option<&MaxBytes>) {
        if let Some(keys) = keys.filter(|keys| !(1..=QUOTA_KEYS_MAX).contains(keys)) {
            self.0.push(format!(
                "{} is {keys}; allowed is 1 to 10^15, and without it there is no limit",
                field("maxKeys")
            ));
        }
        if let Some(bytes) = bytes.filter(|bytes| bytes.bytes().is_none()) {
            self.0.push(format!(
                "{} is {}; allowed is {}",
                field("maxBytes"),
                serde_json::json!(bytes),
                quota::ALLOWED
            ));
        }
    }

    fn storage(&mut self, spec: &KVClusterSpec) {
        let size = &spec.storage.size;
        let is_small = billionths(size) < billionths("1Mi");
        self.check(is_size(size), || {
            format!("spec.storage.size is {size:?}; allowed is a whole number with a unit, such as 10Gi")
        });
        self.check(!(is_size(size) && is_small), || {
            format!("spec.storage.size is {size:?}; allowed is 1Mi or more, with a unit, such as 10Gi")
        });
        let allowed = "the name of a StorageClass (a-z and 0-9, with - and . only in between)";
        self.text("spec.storage.className", spec.storage.class_name.as_deref(), NAME_MAX, is_class, allowed);
        let allowed = "the name of a VolumeSnapshotClass (a-z and 0-9, with - and . only in between)";
        let class = spec.storage.snapshot_class_name.as_deref();
        self.text("spec.storage.snapshotClassName", class, NAME_MAX, is_class, allowed);
        let allowed = "the name of a backup (a-z and 0-9, with - only in between)";
        self.text("spec.restoreFrom", spec.restore_from.as_deref(), 63, is_label, allowed);
    }

    fn backups(&mut self, backups: Option<&BackupsSpec>) {
        let Some(BackupsSpec { schedule, time_zone, keep }) = backups else { return };
        let allowed = "a time in the five fields of cron, such as '30 2 * * *', or a word such as @daily";
        self.text("spec.backups.schedule", Some(schedule), 200, is_schedule, allowed);
        self.text("spec.backups.timeZone", time_zone.as_deref(), 64, |_| true, "a name such as Europe/Berlin");
        self.check((1..=1_000).contains(keep), || format!("spec.backups.keep is {keep}; allowed is 1 to 1000"));
    }

    fn security(&mut self, security: Option<&SecuritySpec>) {
        let Some(SecuritySpec { mode: _, users, names, ca_generation, external_secret }) = security else { return };
        self.count("spec.security.users", users.len(), USERS_MAX);
        let mut seen = BTreeSet::new();
        for user in users {
            self.check(seen.insert(&user.name), || format!("spec.security.users has {:?} twice", user.name));
            self.user(user);
        }
        self.hosts("spec.security.names", names);
        self.check(*ca_generation > 0, || "spec.security.caGeneration is 0; allowed is 1 or more".to_owned());
        let allowed = "the name of a Secret (a-z and 0-9, with - and . only in between)";
        self.text("spec.security.externalSecret", external_secret.as_deref(), NAME_MAX, is_domain, allowed);
    }

    fn hosts(&mut self, field: &str, names: &[String]) {
        self.count(field, names.len(), TEXTS_MAX);
        let allowed = "a host name in small letters, such as kv.example.com or *.example.com, or an IP address";
        names.iter().for_each(|name| self.text(field, Some(name), NAME_MAX, is_host, allowed));
    }

    fn user(&mut self, UserSpec { name, read, write, tokens, max_keys, max_bytes }: &UserSpec) {
        self.quota(|field| format!("spec.security.users[{name:?}].{field}"), *max_keys, max_bytes.as_ref());
        let allowed = "a name of a-z and 0-9, with - only in between, 1 to 63 characters";
        self.text("spec.security.users.name", Some(name), 63, is_label, allowed);
        let field = |field: &str| format!("spec.security.users[{}].{field}", name.escape_debug());
        for (field, buckets) in [(field("read"), read), (field("write"), write)] {
            self.count(&field, buckets.len(), TEXTS_MAX);
            let allowed = "a bucket of 1 to 128 characters, with * only at its end, as in orders-*";
            buckets.iter().for_each(|bucket| self.text(&field, Some(bucket), 128, is_pattern, allowed));
        }
        let numbers: BTreeSet<&u32> = tokens.iter().filter(|number| **number > 0).collect();
        self.check((1..=TOKENS_MAX).contains(&tokens.len()) && numbers.len() == tokens.len(), || {
            let field = field("tokens");
            format!("{field} is {tokens:?}; allowed are 1 to {TOKENS_MAX} different numbers above 0, such as [1, 2]")
        });
    }

    fn reserved(&mut self, bytes: Option<u64>) {
        let bytes = bytes.unwrap_or(1);
        self.check((1..=DISK_BYTES_RESERVED_CEILING).contains(&bytes), || {
            format!("spec.limits.diskBytesReserved is {bytes}; allowed is 1 to {DISK_BYTES_RESERVED_CEILING}")
        });
    }

    fn zones(&mut self, zones: &[String]) {
        self.count("spec.zones", zones.len(), ZONES_MAX);
        let mut seen = BTreeSet::new();
        for zone in zones {
            let is_fit = (1..=63).contains(&zone.chars().count());
            self.check(is_fit, || format!("spec.zones has {zone:?}; allowed are 1 to 63 characters"));
            self.check(seen.insert(zone), || {
                format!("spec.zones has {zone:?} twice; list it once, because nodes take zones in turn")
            });
        }
    }

    fn resources(&mut self, resources: Option<&Resources>) {
        let Some(Resources { claims, limits, requests }) = resources else { return };
        let has_claims = claims.as_ref().is_some_and(|claims| !claims.is_empty());
        self.check(!has_claims, || {
            "spec.resources.claims has entries; allowed are none, because the pods have no resource claims".to_owned()
        });
        let none = BTreeMap::new();
        let (limits, requests) = (limits.as_ref().unwrap_or(&none), requests.as_ref().unwrap_or(&none));
        self.amounts("spec.resources.limits", limits);
        self.amounts("spec.resources.requests", requests);
        for (name, request) in requests {
            let Some((limit, most)) = limits.get(name).and_then(|limit| Some((limit, billionths(limit)?))) else {
                continue;
            };
            self.check(billionths(request).is_none_or(|amount| amount <= most), || {
                format!("spec.resources.requests.{name} is {request:?}; allowed is at most the limit, which is {limit}")
            });
        }
    }

    fn amounts(&mut self, field: &str, amounts: &BTreeMap<String, String>) {
        self.count(field, amounts.len(), ENTRIES_MAX);
        for (name, amount) in amounts {
            let is_known = ["cpu", "memory", "ephemeral-storage"].contains(&name.as_str());
            self.check(is_known || name.starts_with("hugepages-") || name.contains('/'), || {
                format!(
                    "{field} has {name:?}; allowed are cpu, memory, ephemeral-storage, hugepages-SIZE and DOMAIN/NAME"
                )
            });
            let is_amount = |text: &str| billionths(text).is_some() && !text.starts_with('-');
            let allowed = "an amount of 0 or more, such as 2, 500m or 1Gi";
            self.text(&format!("{field}.{name}"), Some(amount), 32, is_amount, allowed);
        }
    }

    fn pods(&mut self, pods: &PodsSpec) {
        let PodsSpec { image_pull_secrets, node_selector, tolerations, priority_class_name } = pods;
        let allowed = "a name of a-z and 0-9, with - and . only in between, 1 to 253 characters";
        self.text("spec.pods.priorityClassName", priority_class_name.as_deref(), NAME_MAX, is_domain, allowed);
        self.count("spec.pods.imagePullSecrets", image_pull_secrets.len(), ENTRIES_MAX);
        let mut seen = BTreeSet::new();
        for secret in image_pull_secrets {
            self.text("spec.pods.imagePullSecrets", Some(&secret.name), NAME_MAX, is_domain, allowed);
            let is_new = seen.insert(&secret.name);
            self.check(is_new, || format!("spec.pods.imagePullSecrets has {:?} twice", secret.name));
        }
        self.count("spec.pods.nodeSelector", node_selector.len(), ENTRIES_MAX);
        self.labels("spec.pods.nodeSelector", node_selector);
        self.count("spec.pods.tolerations", tolerations.len(), ENTRIES_MAX);
        tolerations.iter().for_each(|toleration| self.toleration(toleration));
    }

    /// Checks the keys and values of labels.
    fn labels(&mut self, field: &str, labels: &BTreeMap<String, String>) {
        for (key, value) in labels {
            self.check(is_key(key), || format!("{field} has {key:?}; allowed is NAME or DOMAIN/NAME"));
            self.check(is_value(value), || {
                format!("{field} has {value:?}; allowed are letters and digits, with - _ . only in between")
            });
        }
    }

    fn toleration(&mut self, Toleration { key, operator, value, effect, toleration_seconds }: &Toleration) {
        let (key, value) = (key.as_deref().unwrap_or_default(), value.as_deref().unwrap_or_default());
        let is_equal = *operator == Matching::Equal;
        let is_timed = toleration_seconds.is_some();
        let wrong = [
            (!key.is_empty() && !is_key(key), "has a key that no taint can have: write NAME or DOMAIN/NAME"),
            (
                !is_value(value),
                "has a value that no taint can have: write letters and digits, with - _ . only in between",
            ),
            (key.is_empty() && is_equal, "without a key tolerates everything and needs `operator: Exists`"),
            (!value.is_empty() && !is_equal, "with `operator: Exists` must not have a value"),
            (is_timed && *effect != Some(Effect::NoExecute), "with tolerationSeconds needs `effect: NoExecute`"),
        ];
        for (_, why) in wrong.iter().filter(|(is_wrong, _)| *is_wrong) {
            self.0.push(format!("spec.pods.tolerations: a toleration {why}"));
        }
    }

    fn tracing(&mut self, tracing: Option<&TracingSpec>) {
        let Some(TracingSpec { otlp_endpoint, otlp_sample }) = tracing else { return };
        let allowed = "http://HOST:PORT, such as http://collector.monitoring:4317";
        self.text("spec.tracing.otlpEndpoint", Some(otlp_endpoint), 300, is_endpoint, allowed);
        self.text("spec.tracing.otlpSample", Some(otlp_sample), 8, is_share, "a share from 0% to 100%, such as 1%");
    }
}

/// What to say is allowed in place of `text`. Only a long number needs the limits.
fn allowed_duration(text: Option<&str>) -> &'static str {
    match text.unwrap_or_default().split(|c: char| !c.is_ascii_digit()).any(|number| number.len() > 4) {
        true => "a duration such as 90s, 1h30m or 7d, whose parts are at most 9999d, 9999h, 99999m and 9999999s",
        false => "a duration of at least 1s, such as 90s, 1h30m or 7d",
    }
}
