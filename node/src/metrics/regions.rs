//! The metrics of the links to other regions. A cluster without regions has none.

use driftkv_core::effect::{RegionStatus, Status};
use prometheus_client::registry::{Registry, Unit};

use super::values::{counters, family, seconds};

pub(super) fn register(registry: &mut Registry, Status { regions, reaping, .. }: &Status) {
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
    registry.register("region_protocol_level", "The lowest of its nodes; 0: not known", gauges(|it| it.level.into()));
    let keys_for = |name: &String| reaping.regions.iter().find(|it| it.name == *name).map_or(0, |it| it.keys);
    let waiting = family("region", regions.iter().map(|it| (it.name.clone(), keys_for(&it.name))));
    registry.register("region_reap_waiting_keys", "Deleted or expired keys that wait for it", waiting);
    let offsets = seconds("region", regions.iter().filter_map(|it| Some((&it.name, it.clock_offset_ms? as f64))));
    registry.register_with_unit(
        "region_clock_offset",
        "How far its clock is ahead of this node's",
        Unit::Seconds,
        offsets,
    );
    let lags = seconds("region", regions.iter().map(|it| (&it.name, it.sending.lag_ms as f64)));
    registry.register_with_unit(
        "region_lag",
        "The age of the oldest key that this node has to send there",
        Unit::Seconds,
        lags,
    );
}
