//! Connects reaping, eviction and reclaiming to the rest of the node. Reaping must know every place that holds a state
//! of a key, and the leader must know which keys have expired or were reaped.

use strum::VariantArray;

use super::Node;
use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::repair::reap::{Busy, InUse, Offer, Reaping};
use crate::serve::replica::{Observer, Replica, replica};
use crate::shared::message::Reap;
use crate::shared::operation::Owner;

impl Node {
    pub(super) fn on_reap(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        message: Reap,
    ) -> Result<(), StoreError> {
        self.step_reaping(store, |reaping, replica, in_use| reaping.on_message(replica, in_use, from, message))
    }

    pub(super) fn tick_reaping(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let Some(Offer { keys, expired }) = self.step_reaping(store, Reaping::tick)? else { return Ok(()) };
        for key in expired {
            if !self.is_overloaded() {
                self.lead.expire(&mut replica!(self, store), key)?;
            }
        }
        self.reaping.send_offer(&mut self.shared, keys);
        self.step_reaping(store, Reaping::tick_round)
    }

    /// Frees what needs no round of all members.
    pub(super) fn make_room(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        self.eviction.tick(&mut replica!(self, store), &mut self.hints)?;
        if self.changes.is_idle()
            && let Some(next) =
                self.shared.take_level_proposal().or_else(|| self.eviction.take_proposal(&self.shared, &self.quotas))
        {
            self.changes.propose_steps(store, &mut self.shared, next);
        }
        if !self.reclaiming.is_due(&self.shared) {
            return Ok(());
        }
        let (blocked, under_way) = (self.reaping.blocked(&self.shared), self.reclaims_under_way());
        let keys = self.reclaiming.step(&replica!(self, store), blocked, under_way)?;
        if self.reclaiming.is_needed() {
            self.surveys.hurry(&self.shared);
        }
        keys.into_iter().try_for_each(|(key, expired_ms)| match self.shared.leader() {
            // Half of the room for operations stays with the clients.
            _ if self.operations() >= self.shared.settings.in_flight_max as usize / 2 => Ok(()),
            Some(_) => self.lead.expire(&mut replica!(self, store), key),
            None => self.start_reclaim(store, key, expired_ms),
        })
    }

    /// Lends reaping what it needs for one step.
    fn step_reaping<T>(
        &mut self,
        store: &mut dyn Store,
        step: impl FnOnce(&mut Reaping, &mut Replica, &InUse) -> T,
    ) -> T {
        // Neither this pattern nor the `match` may have a wildcard. So a new field of `Node` and a new owner do not
        // compile before somebody has decided here whether they can hold a state or a put.
        #[rustfmt::skip]
        let Node {
            puts, fetches, read_batches, forwards, lead, listings,
            // What these send is read from the disk and stamped in one step (`reap/stamps`).
            hints, antientropy, rebalancing: _, held: _,
            // This holds states only of keys that are damaged, and so are not granted.
            healing,
            // The patches that wait here must not meet a record that was reaped meanwhile.
            catch_ups,
            // The requests of a paused map have not begun.
            reaping,
            // The foreign states that wait here have their tokens checked in the step that puts them.
            regions,
            // These hold no state of a key.
            shared, minting, covered, admission, quotas, surveys: _,
            watches: _, handover: _, fence: _, changes: _, forwarded_here: _, answered: _, hedge: _, local_acks: _,
            eviction: _, reclaiming: _,
        } = self;
        let busy = || {
            let mut busy = Busy::default();
            for owner in Owner::VARIANTS {
                match owner {
                    Owner::Put => busy.positions.extend(puts.values().map(|op| op.key.position())),
                    Owner::Fetch => busy.positions.extend(fetches.values().map(|op| op.key.position())),
                    Owner::ReadBatch if planted(Bug::BatchIsNotBusy) => {}
                    Owner::ReadBatch => busy.positions.extend(read_batches.reads().map(|read| read.key.position())),
                    Owner::Forward => busy.positions.extend(forwards.keys().map(Key::position)),
                    Owner::Lead => busy.positions.extend(lead.keys().map(Key::position)),
                    Owner::CatchUp => busy.positions.extend(catch_ups.keys().map(Key::position)),
                    Owner::List => busy.partitions.extend(listings.partitions()),
                    // A key is not granted while it has a hint, while its partition moves, or while it is damaged.
                    Owner::Handoff | Owner::Copy | Owner::Healing => {}
                    // These hold no state of a key.
                    Owner::Comparison | Owner::Round | Owner::Change | Owner::Progress | Owner::Region => {}
                }
            }
            busy
        };
        // Reaping notes its own writes by itself. Watches must not hear of them, because the repairs of their reads
        // would undo a drop that has not reached every owner.
        let mut observers: [&mut dyn Observer; 3] = [antientropy, healing, regions];
        let mut replica = Replica::new(store, shared, minting, covered, admission, quotas, &mut observers);
        let result = step(reaping, &mut replica, &InUse { hints, busy: &busy });
        reaping.take_reaped().iter().for_each(|key| lead.forget(key));
        result
    }
}
