//! What a member says when it is asked whether keys may be reaped.
//!
//! Invariant: it judges once for a mark, in the commit that takes the mark. If it judged later, it could have
//! handed an old state on under the new stamp in between.

use std::collections::BTreeSet;

use super::pause::PAUSE_MS;
use super::stamps::{is_of_this_ring, may_take};
use super::{Reaping, is_leaderless_map};
use crate::base::feature::Feature;
use crate::base::id::{Incarnation, Key, PartitionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::data::applied;
use crate::data::map::checkpoint;
use crate::data::record::Record;
use crate::repair::hints::Hints;
use crate::serve::replica::{Replica, load, stored};
use crate::shared::Shared;
use crate::shared::message::{Candidate, Mark, Message, PauseReport, Reap};
use crate::shared::outbox::Release;

/// Where this node holds states besides its records. A key that is in use is not granted.
pub(crate) struct InUse<'a> {
    pub(crate) hints: &'a Hints,
    /// Looks through all operations, so it is called only when a key is judged.
    pub(crate) busy: &'a dyn Fn() -> Busy,
}

/// The keys of which operations hold a state or a put.
#[derive(Debug, Default)]
pub(crate) struct Busy {
    pub(crate) positions: BTreeSet<u128>,
    /// Operations on these may hold any of their keys.
    pub(crate) partitions: BTreeSet<PartitionId>,
}

impl Busy {
    fn has(&self, key: &Key, partition: PartitionId) -> bool {
        (self.positions.contains(&key.position()) || self.partitions.contains(&partition))
            && !planted(Bug::GrantsWithOperations)
    }
}

impl Reaping {
    pub(super) fn on_ask(
        &mut self,
        replica: &mut Replica,
        in_use: &InUse,
        from: Incarnation,
        mark: Mark,
        keys: &[Candidate],
    ) -> Result<(), StoreError> {
        // The question comes again, and the layout is on its way.
        if !may_take(replica.shared, mark) {
            return Ok(());
        }
        let granted = self.grant(replica, in_use, mark, keys)?;
        let release = if planted(Bug::FreeBeforeSync) { Release::Now } else { Release::AfterSync };
        replica.shared.outbox.send(release, from, Message::Reap(Reap::Free { mark, granted }));
        Ok(())
    }

    /// Takes the mark, and says for each key whether this node holds no other state of it.
    pub(super) fn grant(
        &mut self,
        replica: &mut Replica,
        in_use: &InUse,
        mark: Mark,
        keys: &[Candidate],
    ) -> Result<Vec<bool>, StoreError> {
        if mark < replica.shared.outbox.mark {
            return Ok(Vec::new());
        }
        let (is_taken, has_judged) = (mark == replica.shared.outbox.mark, !self.granted.is_empty());
        // A question that is repeated gets the same answer.
        if is_taken && has_judged && !planted(Bug::JudgedTwice) {
            return Ok(self.granted.clone());
        }
        // The mark came from a refusal or from an earlier boot, so the moment to judge is over.
        if is_taken && !has_judged && !planted(Bug::GrantsAfterLearnedMark) {
            return Ok(Vec::new());
        }
        self.take_mark(replica.store, replica.shared, mark);
        self.granted = self.judge_keys(replica, in_use, mark, keys)?;
        Ok(self.granted.clone())
    }

    fn judge_keys(
        &mut self,
        replica: &mut Replica,
        in_use: &InUse,
        mark: Mark,
        keys: &[Candidate],
    ) -> Result<Vec<bool>, StoreError> {
        if !may_grant(replica.shared, mark) {
            return Ok(Vec::new());
        }
        let (busy, mut granted) = ((in_use.busy)(), Vec::with_capacity(keys.len()));
        for candidate in keys {
            let (key, partition) = (&candidate.key, replica.shared.partition_of(&candidate.key));
            if is_leaderless_map(replica.shared, key) {
                self.settle_stored(replica, key)?;
            }
            let differs = differs(replica.store, replica.shared, candidate)?;
            if differs {
                replica.mark_dirty(partition);
            }
            let holds_other = differs || busy.has(key, partition) || has_hint(replica.store, in_use, key)?;
            let awaits_state = self.grants.is_paused(key, replica.shared.now());
            let is_due = is_over(replica.shared, candidate) && is_partition_stable(replica.shared, key);
            let is_granted = !holds_other
                && !awaits_state
                && is_due
                && is_reaped_alike(replica.store, replica.shared, key)?
                && record_retries(replica, candidate)?;
            if is_granted {
                self.grants.note(key, mark);
            }
            if is_granted && is_leaderless_map(replica.shared, key) {
                self.end_epochs(replica, key)?;
            }
            granted.push(is_granted);
        }
        Ok(granted)
    }

    /// Pauses a busy map for `from`, unless this node would not grant it.
    pub(super) fn pause(
        &mut self,
        replica: &mut Replica,
        in_use: &InUse,
        from: Incarnation,
        op: u64,
        key: &Key,
    ) -> Result<PauseReport, StoreError> {
        let may_grant = self.may_reap(replica.shared, replica.admission)
            && is_partition_stable(replica.shared, key)
            && !self.grants.is_paused(key, replica.shared.now())
            && !has_hint(replica.store, in_use, key)?;
        if !may_grant || !self.pauses.begin(replica.shared, from, op, key) {
            self.pauses.end(from, op);
            return Ok(PauseReport::Refused);
        }
        if replica.shared.is_shared(key) {
            // A state that crossed meanwhile would defeat the round there, or give the forgotten writers back.
            let (now, position) = (replica.shared.now(), (key.position() >> 64) as u64);
            let until = replica.shared.links.paused.entry(position).or_default();
            *until = if *until > now { *until } else { now.plus(PAUSE_MS) };
        }
        if (in_use.busy)().has(key, replica.shared.partition_of(key)) {
            return Ok(PauseReport::Draining);
        }
        let entry = replica.store.entry(replica.store.id_of(&key.storage_key()));
        Ok(PauseReport::Idle(entry.map_or(0, |entry| entry.description.item_hash)))
    }

    /// Ends this node's per-actor counts in a map that it grants. If it continued one that was
    /// combined, that would count twice.
    fn end_epochs(&mut self, replica: &mut Replica, key: &Key) -> Result<(), StoreError> {
        if !planted(Bug::GrantKeepsFallbackEpoch) {
            replica.minting.fallback.end(key);
        }
        let Ok(Some(stored)) = stored(replica.store, key)? else { return Ok(()) };
        if stored.own_epoch.is_some() && !planted(Bug::GrantKeepsEpoch) {
            self.save(replica, key, stored.hash, &Record { own_epoch: None, ..stored.record()? });
        }
        Ok(())
    }
}

/// Records the retries that the round makes final, and returns whether it could. Without them, a member that does
/// not store the map would take their first attempts for new increments when it is cut off.
fn record_retries(replica: &mut Replica, Candidate { key, retries, .. }: &Candidate) -> Result<bool, StoreError> {
    let is_reader = replica.shared.is_primary(replica.shared.partition_of(key), replica.shared.me());
    if retries.is_empty() || is_reader || planted(Bug::FinalRetriesUnrecorded) {
        return Ok(true);
    }
    // A dedup record is less than twice as large as its form in a message.
    let bytes = 2 * retries.len();
    let (Ok(puts), Ok(())) = (applied::decode_all(retries), replica.admission.log.admit(key, bytes)) else {
        return Ok(false);
    };
    replica.admission.log.wrote(key, bytes);
    for put in &puts {
        // Rounds that fail again and again must not push the records of other requests out.
        if !replica.covered.has_retry(replica.store, key, put.request.inverted())? {
            replica.covered.keep(replica.store, key, put);
        }
    }
    Ok(true)
}

/// Whether all readers would make the same of `key`. One that has gone back to release 0.3.0 ignores checkpoints.
fn is_reaped_alike(store: &dyn Store, shared: &Shared, key: &Key) -> Result<bool, StoreError> {
    if !is_leaderless_map(shared, key) || shared.all_members_have(Feature::MapCompaction) {
        return Ok(true);
    }
    Ok(checkpoint::read(&load(store, key)?.unwrap_or_default().record.state).is_none())
}

/// Whether this node may grant any key for the mark.
fn may_grant(shared: &Shared, mark: Mark) -> bool {
    // The stamps of such a member are not checked, and the first member may have heard from it since.
    let hears_unstamped = shared.other_members().into_iter().any(|member| shared.peer_lacks(member, Feature::Reaping));

    shared.hold.is_none() && !hears_unstamped && (is_of_this_ring(shared, mark) || planted(Bug::OtherVersionGrants))
}

/// Whether this node reads the key, and stores another state of it than the one that was offered.
fn differs(store: &dyn Store, shared: &Shared, Candidate { key, hash, .. }: &Candidate) -> Result<bool, StoreError> {
    if !shared.is_primary(shared.partition_of(key), shared.me()) || planted(Bug::ReaderNotCompared) {
        return Ok(false);
    }
    // Healing may bring back another state than the damaged one, so even an equal hash in the index is not enough.
    let Ok(stored) = stored(store, key)? else { return Ok(!planted(Bug::GrantsWhileDamaged)) };
    Ok(stored.is_none_or(|stored| stored.hash != *hash))
}

fn has_hint(store: &dyn Store, in_use: &InUse, key: &Key) -> Result<bool, StoreError> {
    Ok(in_use.hints.has(store, key)? && !planted(Bug::GrantsWithHints))
}

/// Whether the values that are to go have expired by this node's clock too.
fn is_over(shared: &Shared, candidate: &Candidate) -> bool {
    candidate.expires_ms <= shared.wall_ms() || planted(Bug::GrantsBeforeExpiry)
}

/// Whether no slot of the key's partition moves. A joiner or an old reader holds states that nobody compares.
pub(super) fn is_partition_stable(shared: &Shared, key: &Key) -> bool {
    shared.moving(shared.partition_of(key)).is_empty() || planted(Bug::ReapedWhileMoving)
}
