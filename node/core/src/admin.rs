//! Answers operators.
//! Not here: what each answer rests on.

use crate::base::id::Key;
use crate::base::store::{Entry, Store, StoreError};
use crate::cluster::backup;
use crate::cluster::change::{self, Ask};
use crate::data::causality::State;
use crate::data::held::Held;
use crate::data::index::{positions, walk};
use crate::data::redis::without_evicted;
use crate::data::tree::partition_range;
use crate::node::Node;
use crate::repair::eviction;
use crate::repair::regions::refill;
use crate::serve::replica::{Loaded, load};
use crate::shared::effect::{
    AdminReply, AdminRequest, Effect, Health, Inspected, NodeState, PartitionDigest, Peeked, Status,
};
use crate::shared::outbox::Release;

/// From how many entries the size of a record is estimated.
const SAMPLE_ENTRIES: usize = 1_024;

impl Node {
    pub(crate) fn on_admin(
        &mut self,
        store: &mut dyn Store,
        token: u64,
        request: AdminRequest,
    ) -> Result<(), StoreError> {
        let reply = match request {
            AdminRequest::Bootstrap(layout) => self.bootstrap(store, layout)?,
            AdminRequest::GetLayout => AdminReply::Layout(self.shared.layout.clone().map(Box::new)),
            AdminRequest::GetLayouts => AdminReply::Layouts(self.layouts(store)?),
            AdminRequest::Propose { expected_version, order, at_ms } => {
                let ask = Ask::new(token, expected_version, order, at_ms, self.shared.now());
                // Without an answer, the members have to decide first.
                let Some(reply) = self.changes.propose(store, &mut self.shared, ask) else { return Ok(()) };
                reply
            }
            AdminRequest::Preview(order) => {
                let next = |layout| change::next_layout(store, &self.shared, layout, &order, self.shared.wall_ms());
                let proposal = self.shared.layout.as_ref().map(next);
                proposal.transpose().map_or_else(AdminReply::Refused, |it| AdminReply::Layout(it.map(Box::new)))
            }
            AdminRequest::Lead { .. } if self.shared.leader().is_none() => {
                AdminReply::Refused("this cluster has no leader".to_owned())
            }
            AdminRequest::Lead { .. } if self.shared.leader().is_some_and(|leader| leader.is_unsafe) => {
                AdminReply::Refused(
                    "the nodes of this cluster do not vote; each follows the first one that it reaches".to_owned(),
                )
            }
            AdminRequest::Lead { expected_version } => {
                let ask = Ask::to_lead(Some(token), expected_version, self.shared.now());
                let Some(reply) = self.changes.propose(store, &mut self.shared, ask) else { return Ok(()) };
                reply
            }
            AdminRequest::Hold { id, for_ms } => backup::on_hold(store, &mut self.shared, id, for_ms),
            AdminRequest::Restore { nodes, accepts_loss } => self.on_restore(store, &nodes, accepts_loss)?,
            AdminRequest::List(list) => return self.listings.start(store, &mut self.shared, token, list),
            AdminRequest::WaitForRegions(wait) => {
                self.regions.wait(&mut self.shared, token, &wait);
                return Ok(());
            }
            // A status may show only what is synced, so it would never leave.
            AdminRequest::Status if self.shared.health() == Health::Stalled => {
                self.shared.outbox.push(Release::Now, Effect::AdminReply { token, reply: AdminReply::Stalled });
                return Ok(());
            }
            AdminRequest::SyncRegion(name) => refill::on_request(&mut self.shared, &name),
            AdminRequest::Status => {
                let mut status = Box::new(self.status());
                status.moves.bytes_stored = self.bytes_stored(store);
                status.keys_damaged = store.damaged_count();
                AdminReply::Status(status)
            }
            AdminRequest::Digest(partition) => self.antientropy.trees.digest(partition),
            AdminRequest::Digests => AdminReply::Digests(self.digests().collect()),
            AdminRequest::Peek(keys) => self.peek(store, &keys)?.map_or_else(damaged, AdminReply::Peeked),
            AdminRequest::Inspect(key) => {
                self.inspect(store, &key)?.map(Box::new).map_or_else(damaged, AdminReply::Inspected)
            }
            AdminRequest::Damage => self.healing.list(store, &self.shared, &|id| self.regions.shares(id.label))?,
            AdminRequest::GiveUp(positions) => match self.healing.give_up(store, &self.shared, token, &positions) {
                Ok(()) => return Ok(()),
                Err(why) => AdminReply::Refused(why),
            },
        };
        self.shared.outbox.push(Release::AfterSync, Effect::AdminReply { token, reply });
        Ok(())
    }

    /// What this node stores under the keys that it owns. Asks no other node, and repairs nothing.
    pub(crate) fn peek(&self, store: &dyn Store, keys: &[Key]) -> Loaded<Vec<Peeked>> {
        let mut peeked = Vec::new();
        for key in keys {
            if !self.is_owner(key) {
                peeked.push(Peeked::default());
                continue;
            }
            let local = match load(store, key)? {
                Ok(local) => local,
                Err(entry) => return Ok(Err(entry)),
            };
            let values = local.record.state.live(self.shared.wall_ms()).into_iter().filter_map(|put| put.value);
            peeked.push(Peeked { is_owned: true, is_known: local.is_present, values: values.collect() });
        }
        Ok(Ok(peeked))
    }

    /// All that this node holds of `key`. Asks no other node, and repairs nothing.
    pub(crate) fn inspect(&self, store: &dyn Store, key: &Key) -> Loaded<Inspected> {
        let (horizon, is_led) = (self.shared.horizon_of(key), self.shared.leader().is_some());
        let held =
            |state: &State| Held::of(key, &without_evicted(state, horizon), is_led, self.shared.wall_ms_for(key));
        let local = match load(store, key)? {
            Ok(local) => local,
            Err(entry) => return Ok(Err(entry)),
        };
        Ok(Ok(Inspected {
            is_owner: self.is_owner(key),
            record: local.is_present.then(|| held(&local.record.state)),
            hints: self.hints.each(store, key)?.iter().map(|(target, state)| (*target, held(state))).collect(),
        }))
    }

    /// What this node reports about itself, without the figures that need the store.
    pub fn status(&self) -> Status {
        let owned = self.shared.ring.as_ref().map_or(0, |ring| ring.owned_by(self.shared.me()).len() as u32);
        let state = match (&self.shared.layout, self.shared.not_ready()) {
            _ if self.shared.halted.is_some() => NodeState::Halted,
            (None, _) => NodeState::Empty,
            _ if self.shared.is_stopping => NodeState::Stopping,
            _ if self.shared.restoring().is_some() => NodeState::Restoring,
            _ if self.rebalancing.is_retired() => NodeState::Retired,
            _ if self.shared.is_former() => NodeState::Retiring,
            (_, Some(_)) if self.shared.is_displaced => NodeState::Displaced,
            (_, Some(_)) => NodeState::Fencing,
            (_, None) => NodeState::Serving,
        };
        Status {
            boot: self.minting.boot,
            synced: self.shared.outbox.synced,
            cluster: self.shared.layout.as_ref().map(|l| l.cluster_id),
            layout_version: self.shared.outbox.layout_version,
            zone: self.shared.layout.as_ref().and_then(|layout| Some(layout.member(self.shared.me())?.zone.clone())),
            leader: self.shared.leader(),
            leads: self.lead.leads(&self.shared),
            age_ms: self.lead.age_ms(&self.shared),
            state,
            health: self.shared.health(),
            peers: self.shared.peers.statuses(
                self.shared.layout.as_ref(),
                &self.shared.monitor,
                self.antientropy.completed(),
            ),
            hints: self.hints.iter().collect(),
            partitions_owned: owned,
            partitions_built: self.digests().filter(|digest| digest.is_built).count() as u32,
            moves: self.rebalancing.status(&self.shared, &self.hints),
            reaping: self.reaping.status(&self.shared),
            region: self.shared.regions().map(|regions| regions.name.clone()).unwrap_or_default(),
            regions: self.regions.status(&self.shared, &self.hints),
            survey: self.surveys.status(&self.shared),
            index: self.admission.index.status(),
            shared_pops: self.shared.shared_pops.clone(),
            large_cache_bytes: self.shared.paged.size() as u64,
            large_keys: self.shared.large_keys(),
            quotas: self.quotas.usage(&self.shared),
            caches: eviction::status(&self.shared, &self.quotas),
            mark: self.shared.outbox.mark,
            restore_floor: self.reaping.restore_floor(),
            hold: self.shared.hold,
            restoring: self.shared.restoring(),
            partitions_dirty: self.antientropy.count_dirty(),
            keys: self.antientropy.trees.keys(),
            keys_damaged: 0,
            keys_lost: self.healing.lost().count() as u64,
            in_flight: self.in_flight() as u64,
            counters: self.shared.outbox.counters.iter().map(|(name, count)| (*name, *count)).collect(),
        }
    }

    /// Estimates the size of all records from the first entries of one partition. Keys lie in random order.
    fn bytes_stored(&self, store: &dyn Store) -> u64 {
        let Some(digest) = self.digests().max_by_key(|digest| digest.keys) else { return 0 };
        let range = positions(partition_range(digest.partition, self.shared.settings.cluster.partitions));
        let sizes: Vec<u64> = walk(store, range).take(SAMPLE_ENTRIES).map(|entry| entry.bytes.into()).collect();
        sizes.iter().sum::<u64>() / sizes.len().max(1) as u64 * self.antientropy.trees.keys()
    }

    /// The digests of the partitions that this node reads. A copy that is under way differs from all others.
    fn digests(&self) -> impl Iterator<Item = PartitionDigest> {
        self.antientropy.trees.digests().filter(|digest| self.shared.is_primary(digest.partition, self.shared.me()))
    }
}

fn damaged(_: Entry) -> AdminReply {
    AdminReply::Refused("this node's record of the key is damaged; `driftkv damage` shows its state".to_owned())
}
