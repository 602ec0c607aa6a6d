//! The metrics of the log: its bytes, compaction, scrubbing and the damage that it has found.
//! They do not pass through the engine, so a page has them also while that does not answer.
//! Not here: damaged keys and their healing, which core knows (`scrape`, `metrics`).

use std::time::{SystemTime, UNIX_EPOCH};

use driftkv_log::Stats;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::{Registry, Unit};

use super::values::{counters, family, gauge};
use crate::store::disk::Forgotten;
use crate::store::monitor::Monitor;

/// The log at the time of one page.
#[derive(Debug)]
pub struct Figures {
    /// What the log counts.
    pub stats: Stats,
    /// When scrubbing last finished a pass.
    pub last_scrub: Option<SystemTime>,
    /// The size of all folders that were moved aside.
    pub aside_bytes: u64,
}

impl Figures {
    pub(super) fn of(monitor: &Monitor) -> Figures {
        let aside_bytes = monitor.aside().iter().map(|(_, bytes)| bytes).sum();
        Figures { stats: monitor.stats(), last_scrub: monitor.last_scrub(), aside_bytes }
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        let stats = &self.stats;
        let sizes = [("live", stats.live_bytes), ("garbage", stats.garbage_bytes), ("spare", stats.spare_bytes)];
        let sizes = family("state", sizes.map(|(state, bytes)| (state.to_owned(), bytes)));
        registry.register_with_unit("log", "What the files of the log hold", Unit::Bytes, sizes);
        registry.register("log_segments", "Segments of the log", gauge(stats.segments));
        registry.register_with_unit("aside", "Old data that was moved aside", Unit::Bytes, gauge(self.aside_bytes));

        let help = "Live records that compaction has copied";
        registry.register_with_unit("compacted", help, Unit::Bytes, ConstCounter::new(stats.compacted_bytes));
        let help = "Segments that compaction has freed";
        registry.register("compacted_segments", help, ConstCounter::new(stats.compacted_segments));

        let help = "What scrubbing has checked";
        registry.register_with_unit("scrubbed", help, Unit::Bytes, ConstCounter::new(stats.scrubbed_bytes));
        registry.register("scrub_passes", "Passes that scrubbing has finished", ConstCounter::new(stats.scrub_passes));
        let ended = self.last_scrub.and_then(|at| at.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
        let help = "When scrubbing last finished a pass; 0: not since the start";
        registry.register_with_unit("last_scrub_timestamp", help, Unit::Seconds, gauge(ended.as_secs()));

        let found = [("live", stats.damaged_live), ("dead", stats.damaged_dead), ("metadata", stats.damaged_metadata)];
        registry.register("damage_found", "Damaged places of the log", counters("kind", &found));
        let Forgotten { hints, dedup_records, pending_keys } = Forgotten::of(stats);
        let lost = [("hint", hints), ("deduplication", dedup_records), ("backlog", pending_keys)];
        registry.register("lost_records", "Damaged records that no other node has", counters("kind", &lost));
    }
}
