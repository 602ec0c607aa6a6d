//! What a member says when it is asked whether keys may be reaped.
//!
//! Invariant: it judges once for a mark, in the commit that takes the mark. If it judged later, it could have
//! handed an old state on under the new stamp in between.

use std::collections::BTreeSet;

use strum::VariantArray;

use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::data::applied;
use crate::data::map::checkpoint;
use crate::node::Node;
use crate::serve::replica::{load, replica, stored};
use crate::shared::message::{Candidate, Mark, Message, PauseReport, Reap};
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

/// The keys of which operations hold a state or a put.
#[derive(Debug, Default)]
struct Busy {
    positions: BTreeSet<u128>,
    /// Operations on these may hold any of their keys.
    partitions: BTreeSet<PartitionId>,
}

impl Busy {
    fn has(&self, key: &Key, partition: PartitionId) -> bool {
        (self.positions.contains(&key.position()) || self.partitions.contains(&partition))
            && !planted(Bug::GrantsWithOperations)
    }
}

impl Node {
    pub(super) fn on_reap_ask(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        mark: Mark,
        keys: &[Candidate],
    ) -> Result<(), StoreError> {
        // The question comes again, and the layout is on its way.
        if !self.may_take(mark) {
            return Ok(());
        }
        let granted = self.grant(store, mark, keys)?;
        let hold = if planted(Bug::FreeBeforeSync) { Hold::Now } else { Hold::Batch };
        self.shared.outbox.send(hold, from, Message::Reap(Reap::Free { mark, granted }));
        Ok(())
    }

    /// Takes the mark, and says for each key whether this node holds no other state of it.
    pub(super) fn grant(
        &mut self,
        store: &mut dyn Store,
        mark: Mark,
        keys: &[Candidate],
    ) -> Result<Vec<bool>, StoreError> {
        if mark < self.shared.outbox.mark {
            return Ok(Vec::new());
        }
        let (is_taken, has_judged) = (mark == self.shared.outbox.mark, !self.reaping.granted.is_empty());
        // A question that is repeated gets the same answer.
        if is_taken && has_judged && !planted(Bug::JudgedTwice) {
            return Ok(self.reaping.granted.clone());
        }
        // The mark came from a refusal or from an earlier boot, so the moment to judge is over.
        if is_taken && !has_judged && !planted(Bug::GrantsAfterLearnedMark) {
            return Ok(Vec::new());
        }
        self.take_mark(store, mark);
        self.reaping.granted = self.judge_keys(store, mark, keys)?;
        Ok(self.reaping.granted.clone())
    }

    fn judge_keys(&mut self, store: &mut dyn Store, mark: Mark, keys: &[Candidate]) -> Result<Vec<bool>, StoreError> {
        if !self.may_grant(mark) {
            return Ok(Vec::new());
        }
        let (busy, mut granted) = (self.busy(), Vec::with_capacity(keys.len()));
        for candidate in keys {
            let (key, partition) = (&candidate.key, self.shared.partition_of(&candidate.key));
            if self.combines(key) {
                self.settle_stored(store, key)?;
            }
            let differs = self.differs(store, candidate)?;
            if differs {
                replica!(self, store).mark_dirty(partition);
            }
            let holds_other = differs || busy.has(key, partition) || self.has_hint(store, key)?;
            let awaits_state = self.reaping.grants.is_paused(key, self.shared.now());
            let is_due = self.is_over(candidate) && self.is_still(key);
            let is_granted = !holds_other
                && !awaits_state
                && is_due
                && self.is_reaped_alike(store, key)?
                && self.note_retries(store, candidate);
            if is_granted {
                self.reaping.grants.note(key, mark);
            }
            if is_granted && self.combines(key) {
                self.end_epochs(store, key)?;
            }
            granted.push(is_granted);
        }
        Ok(granted)
    }

    /// Notes the retries that the round makes final, and returns whether it could. Without them, a member that does
    /// not store the map would take their first attempts for new increments when it is cut off.
    fn note_retries(&mut self, store: &mut dyn Store, Candidate { key, retries, .. }: &Candidate) -> bool {
        let is_reader = self.shared.is_primary(self.shared.partition_of(key), self.shared.me());
        if retries.is_empty() || is_reader || planted(Bug::FinalRetriesUnnoted) {
            return true;
        }
        // A note is less than twice as large as its form in a message.
        let bytes = 2 * retries.len();
        let (Ok(puts), Ok(())) = (applied::decode(retries.clone()), self.room.log.admit(key, bytes)) else {
            return false;
        };
        self.room.log.wrote(key, bytes);
        puts.iter().for_each(|put| self.covered.keep(store, key, put));
        true
    }

    /// Whether all readers would make the same of `key`. One that has gone back to release 0.3.0 ignores checkpoints.
    fn is_reaped_alike(&self, store: &dyn Store, key: &Key) -> Result<bool, StoreError> {
        if !self.combines(key) || self.shared.is_upgraded() {
            return Ok(true);
        }
        Ok(checkpoint::read(&load(store, key)?.unwrap_or_default().record.state).is_none())
    }

    /// Pauses a busy map for `from`, unless this node would not grant it.
    pub(super) fn pause(
        &mut self,
        store: &dyn Store,
        from: Incarnation,
        op: u64,
        key: &Key,
    ) -> Result<PauseReport, StoreError> {
        let may_grant = self.may_reap()
            && self.is_still(key)
            && !self.reaping.grants.is_paused(key, self.shared.now())
            && !self.has_hint(store, key)?;
        if !may_grant || !self.reaping.pauses.begin(&self.shared, from, op, key) {
            self.reaping.pauses.end(from, op);
            return Ok(PauseReport::Refused);
        }
        if self.busy().has(key, self.shared.partition_of(key)) {
            return Ok(PauseReport::Draining);
        }
        let entry = store.entry(store.id_of(&key.storage_key()));
        Ok(PauseReport::Idle(entry.map_or(0, |entry| entry.description.item_hash)))
    }

    /// Ends this node's tallies in a map that it grants. If it continued one that was combined, that would count twice.
    fn end_epochs(&mut self, store: &mut dyn Store, key: &Key) -> Result<(), StoreError> {
        if !planted(Bug::GrantKeepsFallbackEpoch) {
            self.minting.fallback.end(key);
        }
        let Ok(mut local) = load(store, key)? else { return Ok(()) };
        if local.record.own_epoch.take().is_some() && !planted(Bug::GrantKeepsEpoch) {
            replica!(self, store).save(key, local.hash, &local.record);
        }
        Ok(())
    }

    /// Whether this node may grant any key for the mark.
    fn may_grant(&self, mark: Mark) -> bool {
        // The stamps of such a member are not checked, and the first member may have newer news of it.
        let hears_unstamped =
            self.shared.other_members().into_iter().any(|member| self.shared.runs_old_release(member));
        let is_same_version = self.shared.layout.as_ref().is_some_and(|layout| layout.version == mark.version);
        self.shared.hold.is_none() && !hears_unstamped && (is_same_version || planted(Bug::OtherVersionGrants))
    }

    /// Whether this node reads the key, and stores another state of it than the one that was offered.
    fn differs(&self, store: &dyn Store, Candidate { key, hash, .. }: &Candidate) -> Result<bool, StoreError> {
        if !self.shared.is_primary(self.shared.partition_of(key), self.shared.me()) || planted(Bug::ReaderNotCompared) {
            return Ok(false);
        }
        // Healing may bring back another state than the damaged one, so even an equal hash in the index is not enough.
        let Ok(stored) = stored(store, key)? else { return Ok(!planted(Bug::GrantsWhileDamaged)) };
        Ok(stored.is_none_or(|stored| stored.hash != *hash))
    }

    fn has_hint(&self, store: &dyn Store, key: &Key) -> Result<bool, StoreError> {
        Ok(self.hints.has(store, key)? && !planted(Bug::GrantsWithHints))
    }

    /// Whether the values that are to go have expired by this node's clock too.
    fn is_over(&self, candidate: &Candidate) -> bool {
        candidate.expires_ms <= self.shared.wall_ms() || planted(Bug::GrantsBeforeExpiry)
    }

    /// Whether no slot of the key's partition moves. A joiner or an old reader holds states that nobody compares.
    pub(super) fn is_still(&self, key: &Key) -> bool {
        self.shared.moving(self.shared.partition_of(key)).is_empty() || planted(Bug::ReapedWhileMoving)
    }

    /// What the operations under way hold in memory.
    fn busy(&self) -> Busy {
        // Neither this pattern nor the `match` may have a wildcard. So a new field of `Node` and a new owner do not
        // compile before somebody has decided here whether they can hold a state or a put.
        #[rustfmt::skip]
        let Node {
            puts, fetches, forwards, lead, listings,
            // What these send is read from the disk and stamped in one step (`stamps`).
            hints: _, antientropy: _, moves: _, held: _,
            // This holds states only of keys that are damaged, and so are not granted.
            healing: _,
            // The requests of a paused map have not begun.
            reaping: _,
            // These hold no state of a key.
            shared: _, fence: _, minting: _, covered: _, chain: _, quotas: _,
            forwarded_here: _, answered: _, hedge: _, room: _, local_acks: _,
        } = self;
        let mut busy = Busy::default();
        for owner in Owner::VARIANTS {
            match owner {
                Owner::Put => busy.positions.extend(puts.values().map(|op| op.key.position())),
                Owner::Fetch => busy.positions.extend(fetches.values().map(|op| op.key.position())),
                Owner::Forward => busy.positions.extend(forwards.keys().map(Key::position)),
                Owner::Lead => busy.positions.extend(lead.keys().map(Key::position)),
                Owner::List => busy.partitions.extend(listings.partitions()),
                // A key is not granted while it has a hint, while its partition moves, or while it is damaged.
                Owner::Handoff | Owner::Copy | Owner::Healing => {}
                // These hold no state of a key.
                Owner::Comparison | Owner::Round | Owner::Change | Owner::Progress => {}
            }
        }
        busy
    }
}
