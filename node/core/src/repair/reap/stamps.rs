//! Keeps states that are on the network from bringing back what was reaped. Each message with a state or a put
//! has a *stamp*: the mark that its sender had when it made it. A node refuses stamps below its own mark.
//!
//! The sender makes its message anew once the question with that mark has reached it. If none comes, it takes
//! the mark from the refusal, and so can grant nothing for it.
//!
//! On a slow link, a hint, a repair or a cure may take longer than a round, each time that it is sent. So a node takes
//! those despite their stamps if it has not granted their key since. No round can then have reaped the key.
//! If it has refused one, it stops granting that key for a while, so that the next attempt gets through.
//!
//! Invariants: the mark only rises, and is on disk before a stamp shows it. No other message teaches a mark.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Reaping;
use crate::base::codec::{Malformed, Reader};
use crate::base::feature::Feature;
use crate::base::flow::STRETCH_MAX;
use crate::base::id::{CommitNo, Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Found, Space, Store, StoreError};
use crate::base::time::Time;
use crate::data::index::walk;
use crate::repair::healing::Healing;
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Class, Envelope, Mark, Message, Move, Reap};
use crate::shared::outbox::Release;

const MARK: &[u8] = b"reap_mark";
const FLOOR: &[u8] = b"restore_floor";
/// How long a node that was refused waits for the question.
const QUESTION_TIMEOUT_MS: u64 = 50;
/// How long it waits before it asks again for an answer that it has refused.
const AGAIN_MS: u64 = 3;
/// How many requests may wait to be repeated. Others are treated like lost ones.
const REPEATS_MAX: usize = 16_384;

/// What has to be sent again.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// The highest mark that a refusal has named and this node lacks, and when it takes that.
    awaited: Option<(Mark, Time)>,
    /// By operation and peer: when the request is repeated at the earliest.
    repeats: BTreeMap<(u64, Incarnation), Time>,
}

/// When this node has last granted each key. Keys whose positions begin with the same 16 bits share an entry.
#[derive(Debug, Default)]
pub(super) struct Grants {
    /// The mark at the start. Nothing is known of the grants up to it.
    since: Mark,
    last: BTreeMap<u16, Mark>,
    /// The keys of which a hint or repair was refused, and which are therefore not granted for a while.
    paused: BTreeMap<u16, Pause>,
}

#[derive(Debug)]
struct Pause {
    since: Time,
    for_ms: u64,
    /// The key that has caused it.
    position: u128,
    /// Whether that was a state of another region, which needs only this node to take it.
    is_foreign: bool,
}

impl Grants {
    pub(super) fn note(&mut self, key: &Key, mark: Mark) {
        self.last.insert(entry_of(key), mark);
    }

    /// Whether `key` must not be granted, because a hint or repair of it is expected.
    pub(super) fn is_paused(&self, key: &Key, now: Time) -> bool {
        self.paused.get(&entry_of(key)).is_some_and(|pause| pause.since.until(now) < pause.for_ms)
    }

    /// A hint or repair of `key` was refused. While refusals go on, each pause is twice as long as the last. One
    /// that gets through ends no pause, because a hint may need several nodes to take the same attempt.
    pub(super) fn pause(&mut self, key: &Key, now: Time, least_ms: u64, is_foreign: bool) {
        if self.is_paused(key, now) {
            return;
        }
        let most_ms = least_ms.saturating_mul(STRETCH_MAX);
        let last = self.paused.get(&entry_of(key)).filter(|last| last.since.plus(last.for_ms).until(now) < most_ms);
        let for_ms = last.map_or(least_ms, |last| last.for_ms).saturating_mul(2).min(most_ms);
        self.paused.insert(entry_of(key), Pause { since: now, for_ms, position: key.position(), is_foreign });
    }

    /// All members have granted `key`, so no hint or repair of it is expected, and its next pause may be short again.
    /// Otherwise the repairs that cross each drop would keep the key from being reaped for longer and longer.
    pub(super) fn end_pauses(&mut self, key: &Key, now: Time) {
        let is_own = self.paused.get(&entry_of(key)).is_some_and(|pause| pause.position == key.position());
        if is_own && !self.is_paused(key, now) && !planted(Bug::PausesGrowAcrossRounds) {
            self.paused.remove(&entry_of(key));
        }
    }

    /// A foreign state of `key` has got through. If its pause went on, the growing pauses of several gateways could
    /// leave no moment at which all members grant the key.
    pub(super) fn end_foreign_pause(&mut self, key: &Key) {
        if self.paused.get(&entry_of(key)).is_some_and(|pause| pause.is_foreign && pause.position == key.position()) {
            self.paused.remove(&entry_of(key));
        }
    }

    /// The oldest stamp that is safe for `key`.
    pub(super) fn oldest_stamp(&self, key: &Key) -> Mark {
        self.oldest_stamp_at(entry_of(key))
    }

    fn oldest_stamp_at(&self, entry: u16) -> Mark {
        self.last.get(&entry).copied().unwrap_or(self.since)
    }
}

fn entry_of(key: &Key) -> u16 {
    (key.position() >> 112) as u16
}

fn read_mark(store: &dyn Store, place: &[u8]) -> Result<Option<Mark>, StoreError> {
    let read = |mut r: Reader| Ok::<_, Malformed>(Mark { version: r.u64()?, op: r.u64()? });
    let mark = store.get(Space::Meta, place)?.map(Reader::new).map(read).transpose();
    mark.map_err(|_| StoreError("damaged mark of reaping".to_owned()))
}

fn write_mark(store: &mut dyn Store, place: &'static [u8], mark: Mark) {
    store.put(Space::Meta, Bytes::from_static(place), [mark.version, mark.op].map(u64::to_be_bytes).concat().into());
}

impl Reaping {
    pub(crate) fn load_mark(&mut self, store: &dyn Store, shared: &mut Shared) -> Result<(), StoreError> {
        shared.outbox.mark = read_mark(store, MARK)?.filter(|_| !planted(Bug::MarkForgotten)).unwrap_or_default();
        // Earlier releases kept no floor, so any of their rounds may have forgotten writers.
        self.restore_floor = read_mark(store, FLOOR)?.unwrap_or(shared.outbox.mark);
        self.grants.since = shared.outbox.mark;
        Ok(())
    }

    /// The floor may be a guess. A copy without maps needs none, because it has no counter that could count twice.
    pub(crate) fn check_restore_floor(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        if self.restore_floor == Mark::default() {
            return Ok(());
        }
        for entry in walk(store, 0..=u64::MAX) {
            if let Found::Whole(head) = store.head(entry.id)?
                && Key::from_storage_key(&head.key).is_some_and(|key| key.has_items())
            {
                return Ok(());
            }
        }
        self.restore_floor = Mark::default();
        Ok(())
    }

    /// A restored cluster begins without a mark, because no message of the old one can reach it.
    pub(crate) fn forget_mark(&mut self, store: &mut dyn Store, shared: &mut Shared) {
        store.delete(Space::Meta, Bytes::from_static(MARK));
        store.delete(Space::Meta, Bytes::from_static(FLOOR));
        (shared.outbox.mark, self.restore_floor) = Default::default();
        self.grants = Grants::default();
    }

    pub(super) fn take_mark(&mut self, store: &mut dyn Store, shared: &mut Shared, mark: Mark) {
        // A new member does not know what the rounds before it have forgotten.
        if shared.outbox.mark == Mark::default() && mark.version > 1 {
            self.restore_floor = Mark { op: 0, ..mark };
        }
        if shared.outbox.mark == self.grants.since {
            write_mark(store, FLOOR, self.restore_floor);
        }
        write_mark(store, MARK, mark);
        (shared.outbox.mark, shared.outbox.mark_commit) = (mark, CommitNo(store.last_commit().0 + 1));
        self.granted.clear();
        self.refusals.awaited.take_if(|(awaited, _)| *awaited <= mark);
    }

    /// This node forgets writers of the map `key`. A copy of a disk from before that round may have
    /// their per-actor counts.
    pub(super) fn raise_restore_floor(&mut self, store: &mut dyn Store, key: &Key) {
        let granted = self.grants.oldest_stamp(key);
        if granted > self.restore_floor {
            self.restore_floor = granted;
            write_mark(store, FLOOR, granted);
        }
    }

    /// Whether a message must not be used because it could bring back what was reaped. Tells its sender if so.
    pub(crate) fn refuses_stamp(
        &mut self,
        shared: &mut Shared,
        healing: &Healing,
        from: Incarnation,
        envelope: &Envelope,
    ) -> bool {
        let is_refused = self.refuses_old_stamp(shared, healing, from, envelope);
        if let Message::Replicate(copy) = &envelope.message
            && is_refused
            && envelope.message.class() == Class::Background
            && shared.is_member(from)
        {
            self.grants.pause(&copy.key, shared.now(), shared.settings.hint_interval_ms, false);
        }
        is_refused
    }

    fn refuses_old_stamp(
        &mut self,
        shared: &mut Shared,
        healing: &Healing,
        from: Incarnation,
        envelope: &Envelope,
    ) -> bool {
        let mark = shared.outbox.mark;
        if mark == Mark::default() || !envelope.message.is_stamped() {
            return false;
        }
        // Nobody has asked such a node. It may have left so long ago that the layout no longer names it.
        if !shared.is_member(from) && envelope.layout_version <= shared.outbox.layout_version {
            return true;
        }
        // A node that went back to an old release cannot stamp. It has started after the last round that ended.
        if envelope.stamp >= mark || shared.peer_lacks(from, Feature::Reaping) || planted(Bug::OldStampsTaken) {
            return false;
        }
        if let Message::Replicate(copy) = &envelope.message
            && envelope.message.class() == Class::Background
            && envelope.stamp >= self.grants.oldest_stamp(&copy.key)
        {
            return false;
        }
        // A damaged key is not granted, so the rounds for it go on, and its healing must not wait for their end.
        if let Message::Move(Move::HealGive { op, .. } | Move::CopyGive { op, .. }) = &envelope.message
            && let Some(position) = healing.position_of(*op)
            && envelope.stamp >= self.grants.oldest_stamp_at((position >> 48) as u16)
        {
            return false;
        }
        if planted(Bug::OnlyReadersRefuse)
            && matches!(&envelope.message, Message::Replicate(copy) if copy.hint_for.is_some())
        {
            return false;
        }
        let (theirs, ours) = match &envelope.message {
            Message::Replicate(copy) => (copy.op, 0),
            Message::Forward { op, .. } => (*op, 0),
            Message::FetchReply(reply) => (0, reply.op),
            Message::Move(Move::CopyGive { op, .. } | Move::ListGive { op, .. } | Move::HealGive { op, .. }) => {
                (0, *op)
            }
            _ => (0, 0),
        };
        self.repeat(ours, from, shared.now().plus(AGAIN_MS));
        shared.outbox.observe(Event::OldMark(from));
        // Order: the questions of the first member wait for its sync, and no refusal may overtake them.
        let release = if shared.outbox.synced < shared.outbox.mark_commit { Release::AfterSync } else { Release::Now };
        shared.outbox.send(release, from, Message::Reap(Reap::OldMark { op: theirs, mark }));
        true
    }

    pub(super) fn on_old_mark(&mut self, shared: &Shared, from: Incarnation, op: u64, mark: Mark) {
        if mark > shared.outbox.mark {
            let at = shared.now().plus(QUESTION_TIMEOUT_MS);
            let (awaited, _) = self.refusals.awaited.get_or_insert((mark, at));
            *awaited = mark.max(*awaited);
        }
        self.repeat(op, from, shared.now());
    }

    fn repeat(&mut self, op: u64, to: Incarnation, at: Time) {
        if op != 0 && self.refusals.repeats.len() < REPEATS_MAX {
            self.refusals.repeats.insert((op, to), at);
        }
    }

    pub(super) fn stamps_wake(&self) -> Option<Time> {
        let Refusals { awaited, repeats } = &self.refusals;
        awaited.map(|(_, at)| at).or_else(|| repeats.values().min().copied())
    }

    /// Takes the mark of a refusal if it is time. Returns the requests to repeat, by operation and peer.
    pub(crate) fn tick_stamps(&mut self, store: &mut dyn Store, shared: &mut Shared) -> Vec<(u64, Incarnation)> {
        let now = shared.now();
        if let Some((mark, _)) = self.refusals.awaited.take_if(|(_, at)| *at <= now)
            && may_take(shared, mark)
        {
            self.take_mark(store, shared, mark);
        }
        if self.refusals.awaited.is_some() {
            return Vec::new();
        }
        self.refusals.repeats.extract_if(.., |_, at| *at <= now).map(|(request, _)| request).collect()
    }
}

/// Whether this node has the layout of a mark. One damaged message must not make all later marks too low.
pub(super) fn may_take(shared: &Shared, mark: Mark) -> bool {
    mark.version <= shared.outbox.layout_version
}

/// Whether the layout of a mark has the members, owners and regions of this node's. Horizons may differ, because a
/// cache can get one more often than a round ends.
pub(super) fn is_of_this_ring(shared: &Shared, mark: Mark) -> bool {
    let newest = shared.layout.as_ref().map_or(0, |layout| layout.version);
    let oldest = if planted(Bug::HorizonEndsRound) { newest } else { shared.ring_version };
    (oldest..=newest).contains(&mark.version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_foreign_state_that_gets_through_ends_its_own_pause_and_not_that_of_a_hint() {
        let key = Key::new("b", "k");
        for is_foreign in [false, true] {
            let mut grants = Grants::default();
            grants.pause(&key, Time(0), 100, is_foreign);
            grants.end_foreign_pause(&key);
            assert_eq!(grants.is_paused(&key, Time(1)), !is_foreign);
        }
    }
}
