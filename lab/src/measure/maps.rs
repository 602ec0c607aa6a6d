//! The findings about maps as metrics. Stale, revived and phantom reads have the same names as for
//! values. The time for which reads counted an increment twice is a lower bound of how long a read
//! could have, because only the reads of the load show it.

use driftkv_judge::run_verdict::{End, Spread, Twice};

use super::{Run, seconds};
use crate::metrics::{Metric, Metrics};

/// Adds the metrics of a run with maps. Others have none.
pub(super) fn metrics(run: &Run<'_>, metrics: &mut Metrics) {
    let Some(maps) = &run.verdict.maps else { return };
    let mut put = |name: &str, metric| metrics.insert(name.to_owned(), metric);
    if let Some(rate) = Metric::share(maps.stale, maps.reads) {
        put("staleness.rate", rate);
        put("staleness.reads", Metric::count(maps.reads));
        put("staleness.stale", Metric::count(maps.stale));
        put("values.phantom", Metric::count(maps.unwritten));
        put("values.revived", Metric::count(maps.revived));
    }
    if let Some(Twice { retried, increments, reads, for_ns, .. }) = &maps.twice {
        put("maps.retried.count", Metric::count(*retried));
        if maps.reads > 0 {
            put("maps.twice.count", Metric::count(*increments));
            put("maps.twice.reads", Metric::count(*reads));
            put("maps.twice.max_s", Metric::new(seconds(for_ns.map_or(0, |spread| spread.max))));
        }
        if let Some(Spread { p50, .. }) = for_ns {
            put("maps.twice.p50_s", Metric::new(seconds(*p50)));
        }
    }
    if let Some(End { back, twice, .. }) = maps.end {
        put("maps.final.back.count", Metric::count(back));
        if maps.twice.is_some() {
            put("maps.final.twice.count", Metric::count(twice));
        }
    }
}
