//! Compares the registered metrics with `docs/metrics.md` in both directions, and checks the
//! conventions for names.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use driftkv_core::effect::{
    Achieved, Event, Failure, IndexStatus, NodeState, PeerStatus, RegionStatus, Reply, Status, SurveyStatus,
};
use driftkv_core::id::{CommitNo, Incarnation};
use driftkv_core::layout::Leader;
use driftkv_log::Stats;

use super::scrape::Snapshot;
use super::store::Figures;
use super::{Metrics, Operation, Stage};
use crate::store::disk::Written;
use crate::store::volume::Space;

const DOCS: &str = include_str!("../../../docs/metrics.md");
const PEER: Incarnation = Incarnation(2);

/// The type and the labels of each family.
type Families = BTreeMap<String, (String, BTreeSet<String>)>;

fn status() -> Status {
    let peer = PeerStatus {
        incarnation: PEER,
        name: "demo-1".to_owned(),
        is_connected: true,
        is_reachable: true,
        rumour: "alive",
        health: Default::default(),
        missed_deadlines: 0,
        anti_entropy_rounds: 0,
        boot: 3,
    };
    Status {
        reaping: Default::default(),
        region: "eu".to_owned(),
        survey: SurveyStatus { clock_offsets_ms: vec![("demo-1".to_owned(), -1_500)], ..SurveyStatus::default() },
        regions: vec![RegionStatus { name: "us".to_owned(), clock_offset_ms: Some(0), ..RegionStatus::default() }],
        index: IndexStatus { bytes: 95, bytes_max: 100, is_full: true },
        leader: Some(Leader { incarnation: PEER, term: 1, since_ms: 0, is_unsafe: false }),
        leads: false,
        moves: Default::default(),
        hold: None,
        caches: Vec::new(),
        quotas: Vec::new(),
        large_keys: Vec::new(),
        large_cache_bytes: 0,
        shared_pops: Default::default(),
        mark: Default::default(),
        restore_floor: Default::default(),
        restoring: None,
        age_ms: Some(200),
        boot: 3,
        synced: CommitNo(9),
        cluster: None,
        layout_version: 1,
        zone: None,
        state: NodeState::Serving,
        health: Default::default(),
        peers: vec![peer],
        hints: vec![(PEER, 4, 400)],
        partitions_owned: 8,
        partitions_built: 7,
        partitions_dirty: 0,
        keys: 100,
        keys_damaged: 5,
        keys_lost: 2,
        in_flight: 1,
        counters: Vec::new(),
    }
}

fn snapshot(status: Option<Status>) -> Snapshot {
    let space = Space { total: 1_000, free: 60, limit: 100, needed: 112, is_full: true };
    let disk = Some(("/data".to_owned(), space));
    let stats =
        Stats { live_bytes: 70, garbage_bytes: 30, damaged_dead: 2, forgotten: [6, 0, 0, 7], ..Stats::default() };
    Snapshot {
        health: Default::default(),
        store: Figures { stats, last_scrub: Some(UNIX_EPOCH + Duration::from_secs(9)), aside_bytes: 0 },
        is_ready: true,
        disk,
        status: status.map(Box::new),
        faults: vec![("pause", 2)],
        queued: 5,
        largest_record_bytes: 0,
        clients: Default::default(),
        security: Some((Default::default(), vec![("no_token", 1)])),
    }
}

/// Metrics in which everything has been recorded at least once.
fn used() -> Metrics {
    let metrics = Metrics::default();
    metrics.stage(Stage::Queue, Duration::from_micros(70));
    let achieved = Achieved { primaries: 2, fallbacks: 0, is_strict: true, nodes: Vec::new() };
    let reply = Reply::Put { context: bytes::Bytes::new(), siblings: 1, achieved, was_applied: false, by: None };
    metrics.answered(Operation::Put, Duration::from_millis(2), &Ok(reply));
    metrics.refused(Operation::Get, &Failure::Overloaded { in_flight: 1 });
    metrics.replicated(Duration::from_millis(1));
    for event in [Event::FreshEpoch, Event::StaleRead, Event::ReadRepair(PEER), Event::HintDelivered(PEER)] {
        metrics.event(&event);
    }
    metrics.event(&Event::RecordMerged(7));
    metrics.synced(Written { records: 3, bytes: 300 }, Duration::from_millis(1));
    metrics.synced(Written::default(), Duration::from_millis(1));
    metrics.redis_errors().record(driftkv_proto::v1::RedisErrorReason::Limit, "namesMax", 0, "");
    metrics.redis().refused(0, driftkv_core::redis::Allowance::Counters);
    metrics
}

fn page() -> String {
    used().page(&snapshot(Some(status()))).unwrap()
}

/// The families of a page, under the names of their samples.
fn families(page: &str) -> Families {
    let mut found = Families::new();
    for line in page.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        let (name, kind) = line.split_once(' ').unwrap();
        let suffix = match kind {
            "counter" => "_total",
            "info" => "_info",
            _ => "",
        };
        let sample = format!("{name}{suffix}");
        let labels = page.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
            let rest = line.strip_prefix(&sample)?;
            let rest = rest.strip_prefix("_bucket").unwrap_or(rest);
            rest.strip_prefix('{')?.split_once('}').map(|(labels, _)| labels.to_owned())
        });
        let labels: String = labels.collect::<Vec<_>>().join(",");
        let keys = labels.split(',').filter_map(|label| label.split_once('=')).map(|(key, _)| key.to_owned());
        found.insert(sample, (kind.to_owned(), keys.filter(|key| key != "le").collect()));
    }
    found
}

/// The rows of the table in the docs: name, type, labels.
fn documented() -> Families {
    let rows = DOCS.lines().filter(|line| line.starts_with("| `driftkv_"));
    let row = |line: &str| {
        let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
        let code = |text: &str| text.split('`').skip(1).step_by(2).map(str::to_owned).collect::<Vec<_>>();
        let labels = code(cells[2]).into_iter().collect();
        assert!(cells.len() == 4 && cells[3].len() > 10, "{line}");
        (code(cells[0]).remove(0), (cells[1].to_owned(), labels))
    };
    let families: Vec<_> = rows.map(row).collect();
    let count = families.len();
    let families = Families::from_iter(families);
    assert_eq!(families.len(), count, "a metric has two rows");
    families
}

#[test]
fn the_table_in_the_docs_has_each_metric_with_its_type_and_labels_and_no_other() {
    assert_eq!(documented(), families(&page()));
}

/// A family without a sample would be missing on the page, and so in every comparison.
#[test]
fn whatever_is_registered_is_on_the_page_that_the_table_is_compared_with() {
    let sources = [
        include_str!("../metrics.rs"),
        include_str!("scrape.rs"),
        include_str!("store.rs"),
        include_str!("regions.rs"),
        include_str!("pubsub.rs"),
    ];
    let registered: usize = sources.iter().map(|source| source.matches("registry.register").count()).sum();
    assert_eq!(families(&page()).len(), registered);
}

#[test]
fn names_follow_the_conventions_of_prometheus() {
    let is_snake = |text: &str| text.bytes().all(|b| b.is_ascii_lowercase() || b == b'_');
    for (name, (kind, labels)) in families(&page()) {
        assert!(name.starts_with("driftkv_") && is_snake(&name) && !name.contains("__"), "{name}");
        assert_eq!(name.ends_with("_total"), kind == "counter", "{name}");
        assert!(labels.iter().all(|label| is_snake(label)), "{name}");
        for unit in ["_ms", "_millis", "_micros", "_us", "_minutes", "_kib", "_mb", "_percent", "_count", "_gauge"] {
            assert!(!name.trim_end_matches("_total").ends_with(unit), "{name} has no base unit");
        }
        let is_time = ["_age_", "duration", "lag", "offset", "timestamp"].iter().any(|word| name.contains(word));
        assert_eq!(is_time, name.ends_with("_seconds"), "{name}");
    }
}

#[test]
fn a_page_says_what_was_recorded() {
    let page = page();
    for line in [
        "driftkv_operations_total{operation=\"put\",quorum=\"strict\",result=\"ok\"} 1",
        "driftkv_operations_total{operation=\"put\",quorum=\"sloppy\",result=\"ok\"} 0",
        "driftkv_operations_total{operation=\"get\",quorum=\"none\",result=\"overloaded\"} 1",
        "driftkv_operation_duration_seconds_bucket{le=\"0.001\",operation=\"put\"} 0",
        "driftkv_operation_duration_seconds_bucket{le=\"0.0025\",operation=\"put\"} 1",
        "driftkv_stage_duration_seconds_count{stage=\"queue\"} 1",
        "driftkv_stage_duration_seconds_count{stage=\"sync\"} 1",
        "driftkv_repairs_total{kind=\"read_repair\"} 1",
        "driftkv_repairs_total{kind=\"anti_entropy\"} 0",
        "driftkv_stale_reads_repaired_total 1",
        "driftkv_hints_total{result=\"delivered\"} 1",
        "driftkv_hints_owed{target=\"demo-1\"} 4",
        "driftkv_hints_owed_bytes{target=\"demo-1\"} 400",
        "driftkv_syncs_total 1",
        "driftkv_synced_bytes_total 300",
        "driftkv_sync_batch_records_sum 3.0",
        "driftkv_faults_active{kind=\"pause\"} 2",
        "driftkv_faults_active{kind=\"clock-skew\"} 0",
        "driftkv_ready 1",
        "driftkv_disk_full{path=\"/data\"} 1",
        "driftkv_disk_bytes{state=\"free\"} 60",
        "driftkv_disk_bytes{state=\"reserved\"} 112",
        "driftkv_index_full 1",
        "driftkv_index_bytes{state=\"used\"} 95",
        "driftkv_index_bytes{state=\"limit\"} 100",
        "driftkv_jobs_queued 5",
        "driftkv_log_bytes{state=\"live\"} 70",
        "driftkv_log_bytes{state=\"garbage\"} 30",
        "driftkv_last_scrub_timestamp_seconds 9",
        "driftkv_damage_found_total{kind=\"dead\"} 2",
        "driftkv_damage_found_total{kind=\"live\"} 0",
        "driftkv_lost_records_total{kind=\"deduplication\"} 6",
        "driftkv_lost_records_total{kind=\"backlog\"} 7",
        "driftkv_damage_resolved_total{result=\"merged\"} 1",
        "driftkv_damaged_keys{state=\"healing\"} 3",
        "driftkv_damaged_keys{state=\"lost\"} 2",
    ] {
        assert!(page.lines().any(|found| found == line), "{line} is not in\n{page}");
    }
    assert!(page.ends_with("# EOF\n"));
}

#[test]
fn what_the_engine_does_not_answer_is_left_out() {
    let page = used().page(&snapshot(None)).unwrap();
    assert!(page.contains("driftkv_syncs_total 1") && !page.contains("driftkv_hints_owed"), "{page}");
}

#[test]
fn a_path_cannot_end_its_label() {
    let mut now = snapshot(None);
    now.disk = now.disk.map(|(_, space)| ("a\"b\\c\nd".to_owned(), space));
    let page = used().page(&now).unwrap();
    assert!(page.contains("\ndriftkv_disk_full{path=\"a\\\"b\\\\c\\nd\"} 1\n"), "{page}");
}
