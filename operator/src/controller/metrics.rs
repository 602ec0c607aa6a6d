//! The operator's own metrics, as OpenMetrics text. docs/operator.md lists their names.
//! Invariant: a cluster disappears from the page when it is deleted, or has had no report for [`FORGET_AFTER`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::jiff::Timestamp;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};

use super::names::Names;
use crate::crd::KVClusterStatus;

/// Ten times the longest pause between two passes over a settled cluster.
pub const FORGET_AFTER: Duration = Duration::from_secs(300);

type Labels = Vec<(&'static str, String)>;

/// What the metrics say about the backups of one cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BackupFigures {
    /// When the newest completed KVBackup began.
    pub last_good: Option<Timestamp>,
    /// Whether the last backup failed, or the schedule cannot be followed.
    pub has_failed: bool,
    /// When the schedule wants, or wanted, the next good backup.
    pub due: Option<Timestamp>,
}

/// All metrics of the operator. Clones share them.
#[derive(Clone)]
pub struct Metrics {
    registry: Arc<Registry>,
    passes: Counter,
    failures: Family<Labels, Counter>,
    seconds: Histogram,
    leader: Gauge,
    nodes: Family<Labels, Gauge>,
    conditions: Family<Labels, Gauge>,
    reasons: Family<Labels, Gauge>,
    /// For each series of `conditions`, its one series of `reasons`.
    shown_reasons: Arc<Mutex<BTreeMap<Labels, Labels>>>,
    success: Family<Labels, Gauge<f64, AtomicU64>>,
    backup_success: Family<Labels, Gauge>,
    backup_failed: Family<Labels, Gauge>,
    backup_due: Family<Labels, Gauge>,
    seen: Arc<Mutex<BTreeMap<Names, Instant>>>,
}

impl Default for Metrics {
    fn default() -> Metrics {
        let mut registry = Registry::with_prefix("driftkv_operator");
        let seconds = Histogram::new(exponential_buckets(0.005, 2.0, 13));
        let metrics = Metrics {
            passes: Counter::default(),
            failures: Family::default(),
            leader: Gauge::default(),
            nodes: Family::default(),
            conditions: Family::default(),
            reasons: Family::default(),
            shown_reasons: Arc::default(),
            success: Family::default(),
            backup_success: Family::default(),
            backup_failed: Family::default(),
            backup_due: Family::default(),
            seen: Arc::default(),
            seconds: seconds.clone(),
            registry: Arc::default(),
        };
        registry.register("passes", "Passes over a KVCluster", metrics.passes.clone());
        registry.register("failures", "Passes that failed, by kind of error", metrics.failures.clone());
        registry.register_with_unit("pass", "How long passes take", Unit::Seconds, seconds);
        registry.register("leader", "1 if this process holds the lease", metrics.leader.clone());
        registry.register("cluster_nodes", "Nodes: desired, ready, updated", metrics.nodes.clone());
        registry.register("cluster_condition", "1 if the condition is True", metrics.conditions.clone());
        registry.register("cluster_reason", "1 for the reason that a condition has", metrics.reasons.clone());
        let success = metrics.success.clone();
        registry.register_with_unit("last_success_timestamp", "When a pass last succeeded", Unit::Seconds, success);
        let (success, due) = (metrics.backup_success.clone(), metrics.backup_due.clone());
        registry.register_with_unit(
            "backup_last_success_timestamp",
            "When the last good backup began",
            Unit::Seconds,
            success,
        );
        registry.register_with_unit(
            "backup_due_timestamp",
            "When the next good backup is or was due",
            Unit::Seconds,
            due,
        );
        registry.register("backup_failed", "1 if the last backup failed", metrics.backup_failed.clone());
        Metrics { registry: Arc::new(registry), ..metrics }
    }
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Metrics")
    }
}

impl Metrics {
    /// Counts a pass that has ended. `failure` is the label of its error.
    pub fn passed(&self, took: Duration, failure: Option<&'static str>) {
        self.passes.inc();
        self.seconds.observe(took.as_secs_f64());
        if let Some(kind) = failure {
            self.failures.get_or_create(&vec![("kind", kind.to_owned())]).inc();
        }
    }

    /// Updates the metrics of one cluster from its status.
    pub fn report(&self, names: &Names, replicas: u32, status: &KVClusterStatus, succeeded: bool) {
        let counts = [("desired", replicas), ("ready", status.ready_replicas), ("updated", status.updated_replicas)];
        for (state, count) in counts {
            self.nodes.get_or_create(&labels(names, Some(("state", state)))).set(i64::from(count));
        }
        for condition in &status.conditions {
            let series = labels(names, Some(("type", &condition.type_)));
            self.conditions.get_or_create(&series).set(i64::from(condition.status == "True"));
            self.report_reason(series, &condition.reason);
        }
        if succeeded {
            // A failed pass also lacks the conditions that it could not judge, and their alerts must go on.
            let has_ended = |kind: &&str| status.conditions.iter().all(|condition| condition.type_ != *kind);
            for kind in KVClusterStatus::CONDITIONS.into_iter().filter(has_ended) {
                self.forget_condition(names, kind);
            }
            self.success.get_or_create(&labels(names, None)).set(Timestamp::now().as_second() as f64);
        }
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).insert(names.clone(), Instant::now());
    }

    /// Updates the metrics of one cluster's backups.
    pub fn report_backups(&self, names: &Names, figures: BackupFigures) {
        let labels = labels(names, None);
        for (family, time) in [(&self.backup_success, figures.last_good), (&self.backup_due, figures.due)] {
            match time {
                Some(time) => drop(family.get_or_create(&labels).set(time.as_second())),
                None => drop(family.remove(&labels)),
            }
        }
        self.backup_failed.get_or_create(&labels).set(i64::from(figures.has_failed));
    }

    /// Records whether this process holds the lease.
    pub fn lead(&self, leads: bool) {
        self.leader.set(i64::from(leads));
    }

    /// The page of all metrics.
    pub fn page(&self) -> Result<String, fmt::Error> {
        self.forget_outdated(Instant::now());
        let mut page = String::new();
        encode(&mut page, &self.registry)?;
        Ok(page)
    }

    /// Removes all series of a cluster.
    pub fn forget(&self, names: &Names) {
        for state in ["desired", "ready", "updated"] {
            self.nodes.remove(&labels(names, Some(("state", state))));
        }
        for kind in KVClusterStatus::CONDITIONS {
            self.forget_condition(names, kind);
        }
        self.success.remove(&labels(names, None));
        for family in [&self.backup_success, &self.backup_failed, &self.backup_due] {
            family.remove(&labels(names, None));
        }
    }

    /// Order: the new series comes before the old one goes. A scrape that finds neither would reset an alert.
    fn report_reason(&self, condition: Labels, reason: &str) {
        let mut series = condition.clone();
        series.push(("reason", reason.to_owned()));
        let mut shown = self.shown_reasons.lock().unwrap_or_else(PoisonError::into_inner);
        self.reasons.get_or_create(&series).set(1);
        if let Some(old) = shown.insert(condition, series.clone()).filter(|old| *old != series) {
            self.reasons.remove(&old);
        }
    }

    fn forget_condition(&self, names: &Names, kind: &str) {
        let condition = labels(names, Some(("type", kind)));
        self.conditions.remove(&condition);
        if let Some(series) = self.shown_reasons.lock().unwrap_or_else(PoisonError::into_inner).remove(&condition) {
            self.reasons.remove(&series);
        }
    }

    fn forget_outdated(&self, now: Instant) {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).retain(|names, at| {
            let is_kept = now.saturating_duration_since(*at) < FORGET_AFTER;
            if !is_kept {
                self.forget(names);
            }
            is_kept
        });
    }
}

fn labels(names: &Names, more: Option<(&'static str, &str)>) -> Labels {
    let all = [("namespace", names.namespace.as_str()), ("cluster", &names.cluster)].into_iter().chain(more);
    all.map(|(key, value)| (key, value.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::time::{Duration, Instant};

    use super::{FORGET_AFTER, Metrics, Names};
    use crate::controller::plan::{SHARED, condition};
    use crate::controller::reason::Reason;
    use crate::crd::KVClusterStatus;

    #[test]
    fn a_page_reports_passes_and_clusters_and_forgets_those_that_are_gone() {
        let metrics = Metrics::default();
        let names = Names { cluster: "demo".to_owned(), namespace: "db".to_owned() };
        metrics.passed(Duration::from_millis(20), Some("deadline"));
        metrics.report(&names, 3, &KVClusterStatus { ready_replicas: 2, ..KVClusterStatus::default() }, true);
        let page = metrics.page().unwrap();
        for line in [
            "driftkv_operator_passes_total 1",
            "driftkv_operator_failures_total{kind=\"deadline\"} 1",
            "driftkv_operator_cluster_nodes{namespace=\"db\",cluster=\"demo\",state=\"ready\"} 2",
            "driftkv_operator_pass_seconds_count 1",
        ] {
            assert!(page.contains(line), "{line}\n{page}");
        }
        metrics.forget_outdated(Instant::now() + FORGET_AFTER);
        assert!(!metrics.page().unwrap().contains("demo"));
    }

    #[test]
    fn a_condition_has_only_its_latest_reason() {
        let (metrics, names) = (Metrics::default(), Names { cluster: "demo".to_owned(), namespace: "db".to_owned() });
        for reason in [Reason::RegionLinking, Reason::RegionBehind, Reason::RegionBehind] {
            let conditions = vec![condition(&[], None, SHARED, "False", reason, String::new(), Default::default())];
            metrics.report(&names, 3, &KVClusterStatus { conditions, ..KVClusterStatus::default() }, true);
        }
        let page = metrics.page().unwrap();
        assert!(page.contains("reason=\"RegionBehind\"} 1") && !page.contains("RegionLinking"), "{page}");
    }

    #[test]
    fn a_series_ends_with_its_condition_or_its_cluster() {
        let (metrics, names) = (Metrics::default(), Names { cluster: "demo".to_owned(), namespace: "db".to_owned() });
        let shared = condition(&[], None, SHARED, "False", Reason::RegionLinking, String::new(), Default::default());
        let linking = KVClusterStatus { conditions: vec![shared], ..KVClusterStatus::default() };
        metrics.report(&names, 3, &linking, true);
        for has_succeeded in [false, true] {
            metrics.report(&names, 3, &KVClusterStatus::default(), has_succeeded);
            assert_eq!(metrics.page().unwrap().contains(SHARED), !has_succeeded);
        }
        metrics.report(&names, 3, &linking, true);
        metrics.forget(&names);
        assert!(!metrics.page().unwrap().contains("demo"));
    }
}
