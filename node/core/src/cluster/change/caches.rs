//! Refuses the orders about caches that look like slips, because eviction deletes data.
//! This node takes its own partitions for a sample of the bucket. A few keys may all lie elsewhere, so the command and
//! the operator have each member preview a target first.

use crate::base::buckets::TARGET_REFUSED;
use crate::base::feature::Feature;
use crate::base::id::{Key, PartitionId};
use crate::base::store::{Found, Store};
use crate::data::index::{positions, walk};
use crate::data::tree::partition_range;
use crate::placement::layout::{CacheOrder, Layout, Order};
use crate::shared::Shared;

/// The longest name of a cache.
const NAME_BYTES_MAX: usize = 255;
/// So many records of a bucket are enough for an estimate of its size.
const SAMPLE_RECORDS: u64 = 10_000;
/// The index does not say of which kind a record is, so this many are read.
const SAMPLE_READS: usize = 32;

/// The records of a bucket in the whole cluster. As for eviction, tombstones count.
struct Size {
    keys: u64,
    bytes: u64,
    has_values: bool,
    has_other_kinds: bool,
}

/// Errors: a sentence for the operator.
pub(super) fn check(store: &dyn Store, shared: &Shared, layout: &Layout, order: &Order) -> Result<(), String> {
    for (bucket, &CacheOrder { target, includes_existing }) in &order.caches {
        let old = layout.caches.get(bucket).map(|cache| cache.target).unwrap_or_default();
        if !target.is_set() || target == old {
            continue;
        }
        let name_bytes_max = NAME_BYTES_MAX.min(shared.settings.cluster.limits.key_bytes_max as usize);
        if !(1..=name_bytes_max).contains(&bucket.len()) {
            return Err(format!("the name of a bucket that evicts must have 1 to {name_bytes_max} bytes"));
        }
        if let Some(why) = shared.holder_without(Feature::Eviction, bucket.as_bytes()) {
            return Err(format!("the bucket {bucket} cannot evict yet: {why}"));
        }
        let unknown = "this node owns no partitions, so it cannot measure the bucket; ask another member";
        let size = measure(store, shared, bucket).ok_or(unknown)?;
        let is_unconfirmed = !old.is_set() && size.has_values && !includes_existing;
        let why = if !old.is_set() && size.has_other_kinds {
            "it holds values or maps, and only Redis keys are evicted. Use a new bucket".to_owned()
        } else if is_unconfirmed && layout.caches.contains_key(bucket) {
            "it has stopped evicting and holds keys. Use a new bucket, empty this one first, or run `driftkv cache set` \
             with --include-existing".to_owned()
        } else if is_unconfirmed {
            "it holds keys, which eviction would delete. Use a new bucket, or allow that with includeExisting: true or \
             --include-existing"
                .to_owned()
        } else if size.has_values && target.fill(size.keys, size.bytes) > old.fill(size.keys, size.bytes).max(2.0) {
            format!(
                "more than half of its {} records and {} bytes would go at once. Check the unit, or lower the target in \
                 steps, first to at least {} keys or {} bytes",
                size.keys,
                size.bytes,
                next_step(size.keys),
                next_step(size.bytes)
            )
        } else {
            continue;
        };
        return Err(format!("{TARGET_REFUSED} for the bucket {bucket}: {why}"));
    }
    Ok(())
}

/// This is above half, because the members estimate different sizes, and the bucket may grow meanwhile.
fn next_step(size: u64) -> u64 {
    size - size / 3
}

fn measure(store: &dyn Store, shared: &Shared, bucket: &str) -> Option<Size> {
    let labels = Vec::from_iter(Key::stored_buckets(bucket.as_bytes()).map(|stored| store.label(&stored)));
    let (q, mut with_values) = (shared.settings.cluster.partitions, Vec::new());
    let (mut keys, mut bytes, mut partitions) = (0, 0, 0);
    for partition in (0..q).map(PartitionId).filter(|partition| shared.is_primary(*partition, shared.me())) {
        for entry in walk(store, positions(partition_range(partition, q))).filter(|it| labels.contains(&it.id.label)) {
            with_values.extend((entry.description.has_value && with_values.len() < SAMPLE_READS).then_some(entry.id));
            (keys, bytes) = (keys + 1, bytes + u64::from(entry.bytes));
        }
        partitions += 1;
        if keys >= SAMPLE_RECORDS && !with_values.is_empty() {
            break;
        }
    }
    let has_other_kinds = with_values.iter().any(|id| match store.head(*id) {
        Ok(Found::Whole(head)) => Key::from_storage_key(&head.key).is_some_and(|key| !key.is_redis()),
        _ => false,
    });
    let whole = |part: u64| part.saturating_mul(q.into()).checked_div(partitions);
    Some(Size { keys: whole(keys)?, bytes: whole(bytes)?, has_values: !with_values.is_empty(), has_other_kinds })
}
