//! The first member asks all members about the keys that were offered, one round at a time. It keeps nothing on
//! disk, because the keys of a round that fails are offered again.
//!
//! Invariant: a key is reaped only if every member of one version of the layout has granted it for one mark.

use std::collections::{BTreeMap, BTreeSet};

use super::regions::Plan;
use super::stamps::is_of_this_ring;
use super::{InUse, Reaping, reap_coordinator};
use crate::base::feature::Feature;
use crate::base::flow::transit_ms;
use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::StoreError;
use crate::base::time::Time;
use crate::serve::replica::Replica;
use crate::shared::Shared;
use crate::shared::message::{Candidate, Mark, Message, Reap};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// The most keys of a round, and about how many bytes they may have.
const KEYS_MAX: usize = 4_096;
const BYTES_MAX: usize = 512 << 10;
/// A member counts as silent when it has been asked so often.
const QUESTIONS_SILENT: u32 = 10;

/// The running round, and the keys for the next one.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    offered: BTreeMap<Key, Candidate>,
    bytes: usize,
    open: Option<Round>,
}

#[derive(Debug)]
struct Round {
    mark: Mark,
    keys: Vec<Candidate>,
    /// For each key, whether all who have answered have granted it.
    granted: Vec<bool>,
    /// What the other regions had granted of the shared keys when it began.
    plans: BTreeMap<Key, Plan>,
    awaited: BTreeSet<Incarnation>,
    /// Whether all members knew checkpoints when it began. Only then can a map with a checkpoint be granted.
    could_all_compact: bool,
    questions: u32,
    ask_at: Time,
}

impl Rounds {
    pub(super) fn take_offer(&mut self, keys: Vec<Candidate>) {
        for candidate in keys {
            if self.offered.len() < KEYS_MAX && self.bytes < BYTES_MAX {
                self.bytes += candidate.size();
                self.offered.insert(candidate.key.clone(), candidate);
            }
        }
    }

    pub(super) fn has_offers(&self) -> bool {
        !self.offered.is_empty()
    }

    /// Whether the running round has waited long for this member.
    pub(super) fn is_silent(&self, member: Incarnation) -> bool {
        self.open.as_ref().is_some_and(|round| round.questions > QUESTIONS_SILENT && round.awaited.contains(&member))
    }
}

impl Reaping {
    pub(crate) fn tick_round(&mut self, replica: &mut Replica, in_use: &InUse) -> Result<(), StoreError> {
        let (now, version) = (replica.shared.now(), replica.shared.layout.as_ref().map_or(0, |layout| layout.version));
        self.rounds.open.take_if(|round| !is_of_this_ring(replica.shared, round.mark));
        if self.rounds.open.is_none() {
            self.begin_round(replica, in_use, version)?;
        }
        let Some(round) = self.rounds.open.as_mut().filter(|round| now >= round.ask_at) else { return Ok(()) };
        let bytes = round.keys.iter().map(Candidate::size).sum();
        round.questions = round.questions.saturating_add(1);
        round.ask_at = now.plus(replica.shared.settings.replica_timeout_ms + transit_ms(bytes));
        for member in round.awaited.iter().filter(|member| replica.shared.peers.is_reachable(**member)) {
            // Order: the question leaves with the sync of this node's own answer.
            replica.shared.outbox.send(
                Release::AfterSync,
                *member,
                Message::Reap(Reap::Ask { mark: round.mark, keys: round.keys.clone() }),
            );
        }
        self.end_round(replica)
    }

    fn begin_round(&mut self, replica: &mut Replica, in_use: &InUse, version: u64) -> Result<(), StoreError> {
        let entries =
            self.rounds.offered.keys().filter_map(|key| replica.store.entry(replica.store.id_of(&key.storage_key())));
        if !super::prefetch(replica.store, entries) {
            self.is_prefetching = true;
            return Ok(());
        }
        let mut offered: Vec<Candidate> = std::mem::take(&mut self.rounds).offered.into_values().collect();
        self.fit_to_links(replica.shared, &mut offered);
        let is_first = reap_coordinator(replica.shared) == Some(replica.shared.me())
            && version == replica.shared.outbox.layout_version;
        if offered.is_empty() || !is_first || !self.may_reap(replica.shared, replica.admission) {
            return Ok(());
        }
        // The round goes on even without keys, because the others must learn the mark that this node has now.
        let mark = Mark { version, op: replica.shared.outbox.new_op(Owner::Round).number };
        let granted = self.grant(replica, in_use, mark, &offered)?;
        let plans = self.agreements.plan(replica.shared, &offered);
        let keys = only(offered, granted);
        let is_asked = |member: &Incarnation| {
            !planted(Bug::OnlyReadersAsked) || !read_by(replica.shared, *member, &keys).is_empty()
        };
        let asks = !(planted(Bug::ExpiredDroppedAlone) && keys.iter().all(|key| key.expires_ms > 0));
        let awaited = replica.shared.other_members().into_iter().filter(is_asked).filter(|_| asks).collect();
        self.rounds.open = Some(Round {
            mark,
            granted: vec![true; keys.len()],
            keys,
            plans,
            awaited,
            could_all_compact: replica.shared.all_members_have(Feature::MapCompaction),
            questions: 0,
            ask_at: replica.shared.now(),
        });
        Ok(())
    }

    pub(super) fn on_free(
        &mut self,
        replica: &mut Replica,
        from: Incarnation,
        mark: Mark,
        granted: &[bool],
    ) -> Result<(), StoreError> {
        if let Some(round) = &mut self.rounds.open
            && round.mark == mark
            && round.awaited.remove(&from)
        {
            round.granted.truncate(granted.len());
            round.granted.iter_mut().zip(granted).for_each(|(by_all, by_one)| *by_all &= by_one);
        }
        self.end_round(replica)
    }

    /// Once all members have answered, has the readers drop what all have granted.
    fn end_round(&mut self, replica: &mut Replica) -> Result<(), StoreError> {
        let Some(round) = self.rounds.open.take_if(|round| round.awaited.is_empty()) else { return Ok(()) };
        // A reader that has gone back to release 0.3.0 since its grant would make something else of a checkpoint.
        if round.could_all_compact
            && !replica.shared.all_members_have(Feature::MapCompaction)
            && !planted(Bug::DropReachesOldRelease)
        {
            return Ok(());
        }
        let keys = self.agreements.conclude(replica.shared, round.plans, only(round.keys, round.granted));
        for member in replica.shared.other_members() {
            let theirs = read_by(replica.shared, member, &keys);
            if !theirs.is_empty() {
                replica.shared.outbox.send(Release::Now, member, Message::Reap(Reap::Drop(theirs)));
            }
        }
        self.drop_dead_writers(replica, read_by(replica.shared, replica.shared.me(), &keys))
    }
}

fn read_by(shared: &Shared, member: Incarnation, keys: &[Candidate]) -> Vec<Candidate> {
    keys.iter().filter(|candidate| shared.is_primary(shared.partition_of(&candidate.key), member)).cloned().collect()
}

fn only(keys: Vec<Candidate>, granted: Vec<bool>) -> Vec<Candidate> {
    keys.into_iter().zip(granted).filter_map(|(key, is_granted)| is_granted.then_some(key)).collect()
}
