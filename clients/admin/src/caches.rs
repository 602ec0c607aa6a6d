//! What the members and their layout say about the buckets that evict.

use driftkv_proto::v1::{CacheStatus, Layout, StatusReply};

/// The last version that did more than evict. A cache can make a new version each second, so waits must go by this one.
pub fn ring_version(layout: &Layout) -> u64 {
    if layout.ring_version == 0 { layout.version } else { layout.ring_version }
}

/// One report for each cache.
///
/// The counts are those of the whole cluster since the starts of these nodes. All else is from the node with the median
/// size, because one that has just returned or joined has too much or too little.
pub fn summarize(layout: &Layout, nodes: &[&StatusReply]) -> Vec<CacheStatus> {
    let one = |bucket: &str| {
        let of = |node: &&StatusReply| {
            Some((node.partitions_owned, node.caches.iter().find(|it| it.bucket == bucket)?.clone()))
        };
        let (owned, mut all): (Vec<u32>, Vec<CacheStatus>) = nodes.iter().filter_map(of).unzip();
        all.sort_by_key(|cache| cache.keys);
        let sum = |count: fn(&CacheStatus) -> u64| all.iter().map(count).sum::<u64>();
        let evicted =
            sum(|it| it.evicted).saturating_mul(layout.partitions.into()) / u64::from(owned.iter().sum::<u32>().max(1));
        Some(CacheStatus {
            evicted,
            hits: sum(|it| it.hits),
            misses: sum(|it| it.misses),
            ..all.get(all.len() / 2)?.clone()
        })
    };
    layout.caches.iter().filter(|cache| cache.target.is_some()).filter_map(|cache| one(&cache.bucket)).collect()
}
