//! Keeps buckets and users within their quotas. See `docs/design.md`, Quotas.
//!
//! A node counts the records of the partitions that it reads, and takes them for a sample of the ring. Writes keep the
//! counts current. A walk through the index makes them anew when the quotas or the layout change, and now and then.
//! Invariants: only the coordinator of a client's put refuses, and only what adds a key or bytes. Without a quota
//! or a cache, nothing is counted.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::admission::Basis;
use crate::base::buckets::Buckets;
use crate::base::id::{Key, PartitionId};
use crate::base::quota::{Quota, QuotaUsage, UserQuota};
use crate::base::store::{Entry, Found, Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::{Payload, State};
use crate::data::index::visit;
use crate::shared::Shared;
use crate::shared::effect::{Failure, Put};

/// The time between two steps of a walk, and how many entries a step passes.
const STEP_MS: u64 = 10;
const STEP_ENTRIES: usize = 8 << 10;
/// The index knows a bucket only by its label. A step reads so many names, and a walk remembers so many.
const STEP_LABELS: usize = 32;
const LABELS_MAX: usize = 65_536;

/// About what a record takes besides its key and values.
const RECORD_OVERHEAD_BYTES: usize = 150;
/// The same for a further sibling, and at most for an item besides its name and value.
const SIBLING_OVERHEAD_BYTES: usize = 64;
const ITEM_OVERHEAD_BYTES: usize = 96;

/// The quotas, and how much of them this node holds.
#[derive(Debug)]
pub(crate) struct Quotas {
    accounts: Vec<Account>,
    /// How many partitions the counts stand for.
    partitions: u64,
    walk: Option<Walk>,
    /// The version of the layout under which the last walk began, and when the next step or walk is due.
    version: u64,
    due_at: Time,
}

#[derive(Debug)]
struct Account {
    name: String,
    /// The buckets of a user; `None` if `name` is that of a bucket.
    patterns: Option<Vec<String>>,
    quota: Quota,
    /// Whether it only measures a cache. It then counts tombstones too.
    is_cache: bool,
    used: Size,
    /// What lies before the cursor of the walk.
    walked: Size,
}

#[derive(Clone, Copy, Debug, Default)]
struct Size {
    keys: u64,
    bytes: u64,
}

/// What a put adds.
#[derive(Clone, Copy)]
pub(super) struct Growth {
    /// Whether its key has no value yet.
    is_new: bool,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Walk {
    cursor: u64,
    has_prefetched: bool,
    /// The accounts for which each label counts.
    labels: BTreeMap<u32, Vec<usize>>,
}

impl Quotas {
    pub(crate) fn new(buckets: &Buckets) -> Quotas {
        let limited = buckets.iter().filter(|bucket| bucket.quota != Quota::default());
        let accounts = limited.map(|bucket| Account::new(&bucket.name, None, bucket.quota)).collect();
        Quotas { accounts, partitions: 0, walk: None, version: 0, due_at: Time(0) }
    }

    /// Replaces the quotas of users. Their old counts hold until a walk has made new ones.
    pub(crate) fn set_users(&mut self, users: &[UserQuota]) {
        let old: Vec<Account> = self.accounts.extract_if(.., |account| account.patterns.is_some()).collect();
        for UserQuota { name, patterns, quota } in users {
            let used = old.iter().find(|old| old.name == *name).map(|old| old.used).unwrap_or_default();
            self.accounts.push(Account { used, ..Account::new(name, Some(patterns.clone()), *quota) });
        }
        (self.walk, self.due_at) = (None, Time(0));
    }

    /// The records of a cache in the whole cluster, and their bytes. They are too low until its first walk has ended.
    pub(crate) fn size_of_cache(&self, shared: &Shared, bucket: &str) -> (u64, u64) {
        let account = self.accounts.iter().find(|account| account.is_cache && account.name == bucket);
        let size = self.extrapolate(shared, account.map(|account| account.used).unwrap_or_default());
        (size.keys, size.bytes)
    }

    /// Counts these caches from now on.
    pub(crate) fn add_caches<'a>(&mut self, buckets: impl Iterator<Item = &'a String>) {
        for bucket in buckets {
            if !self.accounts.iter().any(|account| account.is_cache && account.name == *bucket) {
                self.accounts.push(Account { is_cache: true, ..Account::new(bucket, None, Quota::default()) });
                (self.walk, self.due_at) = (None, Time(0));
            }
        }
    }

    /// Whether three quarters of a quota are used: of one that `key` counts for, or of any.
    pub(crate) fn is_nearly_used(&self, shared: &Shared, key: Option<&Key>) -> bool {
        let is_near = |used: u64, max: Option<u64>| max.is_some_and(|max| used >= max - max / 4);
        self.accounts.iter().filter(|account| key.is_none_or(|key| account.covers(key))).any(|account| {
            let used = self.extrapolate(shared, account.used);
            is_near(used.keys, account.quota.keys_max) || is_near(used.bytes, account.quota.bytes_max)
        })
    }

    /// Calls `growth` unless no quota could refuse `put`, because measuring walks through whole states.
    pub(super) fn measure(&self, put: &Put, growth: impl FnOnce() -> Growth) -> Option<Growth> {
        (self.accounts.iter().any(|account| !account.is_cache) && put.write.bytes_added().is_some()).then(growth)
    }

    /// Refuses a client's put whose growth would exceed a quota.
    pub(super) fn check(&self, shared: &Shared, put: &Put, Growth { is_new, bytes }: Growth) -> Result<(), Failure> {
        // A fallback cannot tell a new key from an overwrite.
        if !shared.is_primary(shared.partition_of(&put.key), shared.me()) {
            return Ok(());
        }
        let bucket = put.key.bucket_name();
        let overhead = if is_new { bucket.len() + put.key.key().len() + RECORD_OVERHEAD_BYTES } else { 0 };
        let growth = (bytes + overhead) as u64;
        let binds = |account: &&Account| account.patterns.is_none() || account.name.as_bytes() == put.user;
        for account in self.accounts.iter().filter(binds).filter(|account| account.covers(&put.key)) {
            let used = self.extrapolate(shared, account.used);
            let limit = match account.quota {
                Quota { keys_max: Some(max), .. } if is_new && used.keys >= max => {
                    format!("{max} {} (maxKeys)", if max == 1 { "key" } else { "keys" })
                }
                Quota { bytes_max: Some(max), .. } if growth > 0 && used.bytes + growth > max => {
                    format!("{max} bytes (maxBytes)")
                }
                _ => continue,
            };
            let kind = if account.patterns.is_some() { "user" } else { "bucket" };
            return Err(Failure::QuotaExceeded(format!("the {kind} {} may have {limit}", account.name)));
        }
        Ok(())
    }

    /// Counts the record of `key` as it is now. `sign` is -1 before it is written, and 1 afterwards.
    pub(crate) fn count(&mut self, store: &dyn Store, shared: &Shared, key: &Key, sign: i64) {
        if self.accounts.is_empty() {
            return;
        }
        let mut accounts = self.accounts.iter_mut().filter(|account| account.covers(key)).peekable();
        let entry = accounts.peek().and_then(|_| store.entry(store.id_of(&key.storage_key())));
        let Some(entry) = entry.filter(|entry| is_owned(shared, entry)) else { return };
        for account in accounts.filter(|account| account.counts(&entry)) {
            account.used.add(&entry, sign);
            if self.walk.as_ref().is_some_and(|walk| entry.id.position < walk.cursor) {
                account.walked.add(&entry, sign);
            }
        }
    }

    pub(crate) fn usage(&self, shared: &Shared) -> Vec<QuotaUsage> {
        let usage = |Account { name, patterns, quota, used, .. }: &Account| {
            let Size { keys, bytes } = self.extrapolate(shared, *used);
            QuotaUsage { name: name.clone(), is_user: patterns.is_some(), quota: *quota, keys, bytes }
        };
        self.accounts.iter().filter(|account| !account.is_cache).map(usage).collect()
    }

    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        (!self.accounts.is_empty() && shared.not_ready().is_none()).then_some(self.due_at)
    }

    /// Begins a walk or takes a step, if it is time.
    pub(crate) fn tick(&mut self, store: &dyn Store, shared: &Shared) -> Result<(), StoreError> {
        let version = shared.outbox.layout_version.min(shared.ring_version);
        let is_outdated = self.walk.is_none() && self.version != version;
        if self.accounts.is_empty() || (shared.now() < self.due_at && !is_outdated) {
            return Ok(());
        }
        let mut walk = self.walk.take().unwrap_or_else(|| {
            self.accounts.iter_mut().for_each(|account| account.walked = Size::default());
            self.version = version;
            Walk::default()
        });
        if let Some(cursor) = walk.step(store, shared, &mut self.accounts)? {
            (self.walk, self.due_at) = (Some(Walk { cursor, ..walk }), shared.now().plus(STEP_MS));
            return Ok(());
        }
        self.accounts.iter_mut().for_each(|account| account.used = account.walked);
        self.partitions = sample_size(shared);
        self.due_at = shared.now().plus(shared.settings.verify_interval_ms);
        Ok(())
    }

    fn extrapolate(&self, shared: &Shared, Size { keys, bytes }: Size) -> Size {
        let all = u64::from(shared.settings.cluster.partitions);
        let whole = |part: u64| part.saturating_mul(all).checked_div(self.partitions).unwrap_or(part);
        Size { keys: whole(keys), bytes: whole(bytes) }
    }
}

impl Growth {
    /// What the value in `put` adds.
    pub(super) fn of_value(shared: &Shared, put: &Put, basis: Basis) -> Growth {
        let values = || basis.held.dots().chain(basis.seen.dots()).filter(|(_, payload)| payload.value.is_some());
        let is_replaced = |dot| basis.is_replaced(shared, put, dot);
        let is_sibling = values().next().is_some() && !values().any(|(dot, _)| is_replaced(dot));
        let added = put.write.bytes().map_or(0, Bytes::len) + if is_sibling { SIBLING_OVERHEAD_BYTES } else { 0 };
        let replaced = basis.held.value_bytes(is_replaced).max(basis.seen.value_bytes(is_replaced));
        Growth { is_new: values().next().is_none(), bytes: added.saturating_sub(replaced) }
    }

    /// What a put adds that turns the items `before` into `after`.
    pub(super) fn of_items(before: &State, after: &State) -> Growth {
        let had = item_bytes(before);
        Growth { is_new: had == 0, bytes: item_bytes(after).saturating_sub(had) }
    }

    /// What a leader adds that writes the one value `whole` over `held`.
    pub(super) fn of_whole(held: &State, whole: &Payload) -> Growth {
        let had = held.value_bytes(|_| true);
        Growth { is_new: had == 0, bytes: whole.value.as_ref().map_or(0, Bytes::len).saturating_sub(had) }
    }
}

impl Walk {
    /// Counts the next entries. Returns where the walk goes on, unless it has ended.
    fn step(
        &mut self,
        store: &dyn Store,
        shared: &Shared,
        accounts: &mut [Account],
    ) -> Result<Option<u64>, StoreError> {
        if self.labels.len() >= LABELS_MAX {
            self.labels.clear();
        }
        let (mut entries, mut unnamed, mut passed) = (Vec::new(), BTreeMap::new(), 0);
        let next = visit(store, self.cursor..=u64::MAX, |entry| {
            if is_owned(shared, &entry) && !entry.is_damaged {
                entries.push(entry);
                unnamed.extend((!self.labels.contains_key(&entry.id.label)).then_some((entry.id.label, entry.id)));
            }
            passed += 1;
            passed < STEP_ENTRIES && unnamed.len() < STEP_LABELS
        });
        // After one request the records are in the system's cache, even if this batch does not have them.
        self.has_prefetched = !self.has_prefetched && !store.prefetch(&Vec::from_iter(unnamed.values().copied()));
        if self.has_prefetched {
            return Ok(Some(self.cursor));
        }
        for (label, id) in unnamed {
            let Found::Whole(head) = store.head(id)? else { continue };
            let Some(key) = Key::from_storage_key(&head.key) else { continue };
            let covering = accounts.iter().enumerate().filter(|(_, account)| account.covers(&key));
            self.labels.insert(label, covering.map(|(index, _)| index).collect());
        }
        for entry in entries {
            for index in self.labels.get(&entry.id.label).into_iter().flatten() {
                let account = accounts.get_mut(*index).filter(|account| account.counts(&entry));
                account.into_iter().for_each(|account| account.walked.add(&entry, 1));
            }
        }
        Ok(next)
    }
}

impl Account {
    fn new(name: &str, patterns: Option<Vec<String>>, quota: Quota) -> Account {
        Account {
            name: name.to_owned(),
            patterns,
            quota,
            is_cache: false,
            used: Size::default(),
            walked: Size::default(),
        }
    }

    fn counts(&self, entry: &Entry) -> bool {
        self.is_cache || entry.description.has_value
    }

    fn covers(&self, key: &Key) -> bool {
        let bucket = key.bucket_name();
        let Some(patterns) = &self.patterns else { return bucket == self.name };
        patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
            Some(beginning) => bucket.starts_with(beginning.as_bytes()),
            None => bucket == pattern.as_bytes(),
        })
    }
}

impl Size {
    fn add(&mut self, entry: &Entry, sign: i64) {
        self.keys = self.keys.saturating_add_signed(sign);
        self.bytes = self.bytes.saturating_add_signed(sign * i64::from(entry.bytes));
    }
}

/// The number of partitions that this node reads. One that joins or leaves has too few for a sample, and one large value
/// among them would pass for hundreds. So while partitions move, it is at least the average, and the estimate is low.
fn sample_size(shared: &Shared) -> u64 {
    let partitions = (0..shared.settings.cluster.partitions).map(PartitionId);
    let own = partitions.filter(|partition| shared.is_primary(*partition, shared.me())).count() as u64;
    let Some(layout) = shared.layout.as_ref().filter(|layout| !layout.is_settled()) else { return own };
    let copies = u64::from(layout.partitions) * u64::from(layout.replication_factor);
    own.max(copies.checked_div(layout.members.len() as u64).unwrap_or(0))
}

/// About what the fields and counts of `state` take. All other items are like tombstones.
fn item_bytes(state: &State) -> usize {
    let bytes = |payload: &Payload| Some(payload.item()?.name.len() + payload.value.as_ref()?.len());
    state.dots().filter_map(|(_, payload)| bytes(payload)).map(|bytes| bytes + ITEM_OVERHEAD_BYTES).sum()
}

/// Partitions that come or go do not count.
pub(crate) fn is_owned(shared: &Shared, entry: &Entry) -> bool {
    let partition = PartitionId::at((entry.id.position >> 32) as u32, shared.settings.cluster.partitions);
    shared.is_primary(partition, shared.me())
}
