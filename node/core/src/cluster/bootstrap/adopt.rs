//! Takes a node from one layout to the next. Each protocol hears of the change here, in a fixed order.
//!
//! Invariant: the layout and all that follows from it are in one commit.
//! Not here: how the layout was chosen (`change`).

use std::collections::BTreeSet;

use crate::base::id::{Incarnation, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::cluster::{backup, fence, rebalancing};
use crate::node::Node;
use crate::placement::layout::Layout;
use crate::shared::effect::Event;
use crate::shared::peers::Peers;

impl Node {
    /// Takes a layout that was chosen, in the open batch. Whoever gave it hears of it after the sync.
    pub(crate) fn adopt(&mut self, store: &mut dyn Store, layout: Layout) -> Result<(), StoreError> {
        self.changes.begin_adoption(store, &mut self.shared, layout.version);
        self.save_layout(store, &layout)?;
        self.shared.outbox.observe(Event::LayoutAdopted(layout.version));
        if self.shared.layout.is_none() && layout.version > 1 {
            self.fence.become_newcomer(store);
        }
        if self.shared.restoring().is_some() {
            backup::set_hold(store, &mut self.shared, None);
            self.reaping.forget_mark(store, &mut self.shared);
            fence::forget_halt(store, &mut self.shared);
        }
        let before = self.use_layout(layout);
        self.regions.follow_layout(store, &mut self.shared, before.as_ref());
        self.follow_layout(store, before.as_ref())?;
        self.changes.end_adoption(&mut self.shared);
        Ok(())
    }

    /// Does what follows from a new layout, in the batch that adopts it.
    fn follow_layout(&mut self, store: &mut dyn Store, before: Option<&Layout>) -> Result<(), StoreError> {
        self.rebalancing.begin_version(&self.shared, before);
        let (Some(before), Some(layout)) = (before, &self.shared.layout) else {
            self.plan_trees();
            return self.rebalancing.plan_copies(store, &self.shared);
        };
        let partitions = (0..layout.partitions).map(PartitionId);
        let renewed = (layout.renewed != before.renewed).then(|| partitions.clone().collect());
        let changed: BTreeSet<PartitionId> = partitions.filter(|p| layout.since(*p) != before.since(*p)).collect();
        let members = before.members.iter().map(|member| member.incarnation);
        let gone: Vec<Incarnation> = members.filter(|member| layout.member(*member).is_none()).collect();
        if gone.contains(&self.shared.me()) {
            return self.retire(store);
        }
        if !changed.is_empty() {
            if rebalancing::plan_cleanups(store, &mut self.shared, before, &changed) {
                self.healing.forget_superseded();
            }
            self.plan_trees();
            self.rebalancing.plan_copies(store, &self.shared)?;
        }
        if renewed.is_some() {
            // A node that had the new rows first has ignored these questions.
            self.listings.ask_again(&mut self.shared);
            self.shared.other_members().into_iter().for_each(|member| self.rebalancing.lose_source(member));
        }
        if let Some(stale) = renewed.or(Some(changed)).filter(|stale| !stale.is_empty()) {
            self.restart_requests(store, &stale)?;
        }
        for former in gone {
            Peers::forget(store, former);
            self.on_peer_lost(store, former)?;
        }
        Ok(())
    }

    /// Ends all work, because nobody answers any more. The data stays for whoever wants to look at it.
    fn retire(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        self.shared.peers.membership = None;
        self.plan_trees();
        self.rebalancing.plan_copies(store, &self.shared)?;
        let partitions = (0..self.shared.layout.as_ref().map_or(0, |layout| layout.partitions)).map(PartitionId);
        self.restart_requests(store, &partitions.collect())?;
        self.shared.other_members().into_iter().for_each(|member| self.fail_forwards_to(member));
        self.lead.refuse_parked(&mut self.shared);
        Ok(())
    }

    /// Begins the operations on these partitions again, under their new rows.
    fn restart_requests(&mut self, store: &mut dyn Store, changed: &BTreeSet<PartitionId>) -> Result<(), StoreError> {
        if !planted(Bug::HandoffOutlivesItsRow) {
            self.hints.give_up(changed);
        }
        self.watches.read_again(self.shared.now(), |key| changed.contains(&self.shared.partition_of(key)));
        self.restart_puts(store, changed)?;
        self.catch_ups.forget(&mut self.shared, changed);
        self.restart_fetches(store, changed)
    }

    /// Keeps a hash tree for each partition that this node stores. That of a joiner grows with its copy.
    pub(crate) fn plan_trees(&mut self) {
        let partitions = (0..self.shared.layout.as_ref().map_or(0, |layout| layout.partitions)).map(PartitionId);
        let stored: Vec<PartitionId> = partitions.filter(|partition| self.shared.stores(*partition)).collect();
        self.antientropy.set_partitions(&stored);
    }
}
