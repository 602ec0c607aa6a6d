//! The metrics of the links to other regions. A cluster without regions has none.

use std::sync::atomic::AtomicU64;

use driftkv_core::effect::RegionStatus;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

use super::values::{counters, family};

pub(super) fn register(registry: &mut Registry, regions: &[RegionStatus]) {
    if regions.is_empty() {
        return;
    }
    let gauges = |of: fn(&RegionStatus) -> u64| family("region", regions.iter().map(|it| (it.name.clone(), of(it))));
    let totals = |of: fn(&RegionStatus) -> u64| {
        counters("region", &regions.iter().map(|it| (it.name.as_str(), of(it))).collect::<Vec<_>>())
    };
    registry.register("region_reachable", "1 while the region answers this node", gauges(|it| it.is_reachable.into()));
    registry.register("region_linked", "1 if a bucket is exchanged with it", gauges(|it| it.is_linked.into()));
    registry.register(
        "region_refused",
        "1 while it answers, but nothing may be exchanged",
        gauges(|it| it.is_refused.into()),
    );
    registry.register(
        "region_pending_keys",
        "Keys of this node that it may lack",
        gauges(|it| it.sending.keys_pending),
    );
    let syncing = gauges(|it| it.sending.partitions_syncing.into());
    registry.register("region_syncing_partitions", "Partitions whose full sync is not over", syncing);
    registry.register("region_sent_states", "States that this node has sent there", totals(|it| it.states_sent));
    registry.register_with_unit(
        "region_sent",
        "These states with their keys",
        Unit::Bytes,
        totals(|it| it.state_bytes_sent),
    );
    let lags = Family::<[(&str, String); 1], Gauge<f64, AtomicU64>>::default();
    for region in regions {
        lags.get_or_create(&[("region", region.name.clone())]).set(region.sending.lag_ms as f64 / 1_000.0);
    }
    registry.register_with_unit(
        "region_lag",
        "The age of the oldest key that this node has to send there",
        Unit::Seconds,
        lags,
    );
}
