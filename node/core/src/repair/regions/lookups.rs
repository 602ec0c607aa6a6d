//! Answers the offers of other regions. The gateway asks the owners which of the hashes they have, which costs no read.
//!
//! Invariant: only an undamaged record on the synced disk of a slot that does not move counts as a copy, or a state that
//! was just reaped there. A joiner may have passed a record before its source got it.

use std::collections::BTreeMap;

use super::Post;
use super::gateway::{Asker, by_reader};
use super::partner::Partner;
use crate::base::id::{Incarnation, RegionId};
use crate::base::store::{Entry, Store};
use crate::base::time::Time;
use crate::data::index::walk;
use crate::repair::healing::partition_at;
use crate::repair::reap::Dropped;
use crate::shared::Shared;
use crate::shared::message::{Delivery, Fingerprint, RegionAnswer, Relay, RelayKind};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// How many offers may wait for owners, and how many hashes of each count. Others are answered as missing.
const OPEN_MAX: usize = 1_024;
const HASHES_MAX: usize = 4_096;
/// How many timeouts of a replica an offer waits. Each answer that it misses makes values cross again.
const TIMEOUTS: u64 = 4;

/// The offers that wait for owners.
#[derive(Debug, Default)]
pub(super) struct Lookups {
    open: BTreeMap<u64, Lookup>,
}

#[derive(Debug)]
struct Lookup {
    asker: Asker,
    /// For each hash, how many more owners must have it.
    lacking: Vec<u32>,
    /// The owners that have not answered, each with the places of the hashes that it was asked for.
    awaited: BTreeMap<Incarnation, Vec<usize>>,
    until: Time,
}

impl Lookups {
    pub(super) fn begin(
        &mut self,
        shared: &mut Shared,
        post: &mut Post,
        asker: Asker,
        region: RegionId,
        mut records: Vec<Fingerprint>,
    ) {
        records.truncate(if self.open.len() < OPEN_MAX { HASHES_MAX } else { 0 });
        let (op, awaited) =
            (shared.outbox.new_op(Owner::Region).number, by_reader(shared, records.iter().map(|it| it.position)));
        for (reader, places) in &awaited {
            let kind = RelayKind::Has(places.iter().filter_map(|place| records.get(*place).copied()).collect());
            post.send(shared, Release::Now, *reader, Relay { op, region, kind });
        }
        let until =
            shared.now().plus(if awaited.is_empty() { 0 } else { TIMEOUTS * shared.settings.replica_timeout_ms });
        self.open.insert(op, Lookup { asker, lacking: vec![write_quorum(shared); records.len()], awaited, until });
    }

    pub(super) fn on_answer(&mut self, shared: &mut Shared, from: Incarnation, op: u64, has: &[bool]) {
        let Some(lookup) = self.open.get_mut(&op) else { return };
        let places = lookup.awaited.remove(&from).unwrap_or_default().into_iter().zip(has);
        for (place, _) in places.filter(|(_, has)| **has) {
            lookup.lacking.get_mut(place).into_iter().for_each(|lacking| *lacking = lacking.saturating_sub(1));
        }
        if lookup.awaited.is_empty() || lookup.lacking.iter().all(|lacking| *lacking == 0) {
            self.open.remove(&op).into_iter().for_each(|lookup| lookup.answer(shared));
        }
    }

    pub(super) fn wake(&self) -> Option<Time> {
        self.open.values().map(|lookup| lookup.until).min()
    }

    pub(super) fn tick(&mut self, shared: &mut Shared) {
        let now = shared.now();
        self.open.extract_if(.., |_, lookup| lookup.until <= now).for_each(|(_, lookup)| lookup.answer(shared));
    }
}

impl Lookup {
    fn answer(self, shared: &mut Shared) {
        let outcomes =
            self.lacking.iter().map(|lacking| if *lacking == 0 { Delivery::Stored } else { Delivery::Missing });
        // Order: this node may have counted its own record, which must be synced first.
        self.asker.answer(shared, Release::AfterSync, RegionAnswer::Outcomes(outcomes.collect(), String::new()));
    }
}

/// The highest W of any shared bucket, because a hash does not say whose it is.
fn write_quorum(shared: &Shared) -> u32 {
    let buckets = shared.regions().into_iter().flat_map(|regions| regions.buckets.keys());
    let own = buckets.filter_map(|bucket| shared.settings.buckets.get(bucket.as_bytes())?.write_quorum);
    own.fold(shared.settings.cluster.write_quorum, u32::max)
}

/// Which of these records count as copies here. Stored ones count only in the buckets that the region shares.
pub(super) fn have(
    partner: Option<&Partner>,
    dropped: &Dropped,
    store: &dyn Store,
    shared: &Shared,
    records: &[Fingerprint],
) -> Vec<bool> {
    let has = |&Fingerprint { position, item_hash }: &Fingerprint| {
        let (partition, me) = (partition_at(shared, position), shared.me());
        let is_shared = |entry: &Entry| partner.is_some_and(|partner| partner.labels.contains(&entry.id.label));
        let whole = || walk(store, position..=position).filter(|entry| is_shared(entry) && !entry.is_damaged);
        shared.is_primary(partition, me)
            && !shared.moving(partition).iter().any(|slot| slot.names(me))
            && (whole().any(|entry| entry.description.item_hash == item_hash)
                || dropped.covers(shared.now(), item_hash, || whole().next().is_some()))
    };
    records.iter().map(has).collect()
}
