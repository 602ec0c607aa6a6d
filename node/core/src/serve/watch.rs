//! Watches: gets that wait until their key shows something else. See `docs/design.md`, Watching.
//!
//! - The node that was asked reads the key with an ordinary get, and compares (`bookmark`).
//! - That get asks all owners. Each notes the interest as it answers, and sends a notification when it next saves
//!   the key (`interests`). So no write falls between reading and waiting.
//! - The watches of one key share their reads (`group`). These get tokens that no client has, and their replies are
//!   taken out of the effects that leave the node. So they wait for syncs, leaders and pauses like any get.
//!
//! Invariants: a watch is answered only with a read that began after it arrived. A waiting watch is no operation and
//! holds no state of its key, so it delays neither reaping nor a stop.

mod bookmark;
mod group;
mod interests;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::Key;
use crate::base::store::Store;
use crate::base::time::Time;
use crate::data::causality::State;
use crate::serve::replica::{Observer, Written};
use crate::shared::Shared;
use crate::shared::effect::{Effect, Failure, Get, Reply, Watch};
use crate::shared::message::Wanted;
use crate::shared::outbox::Release;
use bookmark::{Found, Since};
use group::Group;
use interests::Interests;

/// How many watches a node holds.
pub const WATCHES_MAX: usize = 10_000;
/// The longest wait. A longer one is cut.
const WAIT_MS_MAX: u32 = 300_000;
/// The tokens of reads have this bit. Drivers count theirs from zero.
const READ_TOKEN: u64 = 1 << 63;
/// How many reads begin in one batch, so that other requests get their turn.
const READS_PER_BATCH_MAX: usize = 64;
/// No further read begins while those under way are expected to hold so many bytes.
const READ_BYTES_MAX: usize = 32 << 20;
/// What is expected of a key that only other nodes own, until it has been read.
const READ_BYTES_GUESS: usize = 1 << 20;

/// Whether the get with this token reads for watches.
pub(crate) fn is_read(token: u64) -> bool {
    token & READ_TOKEN != 0
}

/// The watches of this node's clients, and the interests of other nodes in its records.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    pub(crate) interests: Interests,
    /// The groups of each key, each with its get and its number.
    by_key: BTreeMap<Key, Vec<(Get, u64)>>,
    groups: BTreeMap<u64, Group>,
    /// The group of each watch, by its token.
    watches: BTreeMap<u64, u64>,
    /// The reads under way by their tokens, and their expected bytes.
    reads: BTreeMap<u64, Read>,
    read_bytes: usize,
    /// When each group that is not reading needs attention.
    due: BTreeSet<(Time, u64)>,
    /// The last number that a group or a read has got.
    last_number: u64,
}

#[derive(Debug)]
struct Read {
    group: u64,
    bytes: usize,
    found: Found,
}

impl Watches {
    /// A client begins to watch at `at`.
    pub(crate) fn add(&mut self, shared: &mut Shared, token: u64, at: Time, watch: Watch) {
        let since = match self.check(shared, &watch) {
            Ok(since) => since,
            Err(failure) => return shared.outbox.push(Release::Now, Effect::Watched { token, outcome: Err(failure) }),
        };
        let (wait_ms, number) = (watch.wait_ms.min(WAIT_MS_MAX).into(), self.group_for(watch.get));
        self.watches.insert(token, number);
        self.change(number, shared.now(), |group| group.add(token, since, at, wait_ms));
    }

    fn check(&self, shared: &Shared, watch: &Watch) -> Result<Since, Failure> {
        if shared.is_stopping {
            return Err(Failure::ShuttingDown { maybe_applied: false });
        }
        if let Some(why) = shared.not_ready() {
            return Err(Failure::NotReady(why.to_owned()));
        }
        if self.watches.len() >= WATCHES_MAX {
            return Err(Failure::OverShare(format!("this node holds {WATCHES_MAX} watches; try another one")));
        }
        let (key, has_leader) = (&watch.get.key, shared.leader().is_some());
        let since = shared.read_token(key, |cluster| Since::read(&watch.since, cluster, key, has_leader));
        since.map_err(|malformed| Failure::BadContext(format!("since: {}", malformed.0)))
    }

    fn group_for(&mut self, get: Get) -> u64 {
        // Some clients send the time that they have left, so timeouts within a factor of two count as equal.
        let terms = |get: &Get| (get.mode, get.r, get.max_age_ms, get.timeout_ms.checked_ilog2());
        let known = self.by_key.entry(get.key.clone()).or_default();
        if let Some((_, number)) = known.iter().find(|(other, _)| terms(other) == terms(&get)) {
            return *number;
        }
        self.last_number += 1;
        known.push((get.clone(), self.last_number));
        self.groups.insert(self.last_number, Group::new(get));
        self.last_number
    }

    /// Forgets a watch whose client has gone.
    pub(crate) fn cancel(&mut self, now: Time, token: u64) {
        if let Some(number) = self.watches.remove(&token) {
            self.change(number, now, |group| group.remove(token));
        }
    }

    /// Ends all watches, because the node stops.
    pub(crate) fn end_all(&mut self, shared: &mut Shared) {
        while let Some((&token, _)) = self.watches.first_key_value() {
            self.cancel(shared.now(), token);
            let outcome = Err(Failure::ShuttingDown { maybe_applied: false });
            shared.outbox.push(Release::Now, Effect::Watched { token, outcome });
        }
    }

    /// An owner has saved `key`.
    pub(crate) fn on_notification(&mut self, now: Time, key: &Key) {
        let numbers: Vec<u64> = self.by_key.get(key).into_iter().flatten().map(|(_, number)| *number).collect();
        numbers.into_iter().for_each(|number| self.change(number, now, Group::invalidate));
    }

    /// Reads the chosen keys again, because a notification may have been lost or their owners have changed.
    pub(crate) fn read_again(&mut self, now: Time, is_chosen: impl Fn(&Key) -> bool) {
        let keys: Vec<Key> = self.by_key.keys().filter(|key| is_chosen(key)).cloned().collect();
        keys.iter().for_each(|key| self.on_notification(now, key));
    }

    /// Returns the gets that must begin now, each with its token.
    pub(crate) fn take_due(&mut self, shared: &Shared, store: &dyn Store) -> Vec<(u64, Get)> {
        let (now, mut gets) = (shared.now(), Vec::new());
        for _ in 0..READS_PER_BATCH_MAX {
            let Some(&(_, number)) = self.due.first().filter(|(at, _)| *at <= now && self.may_read(shared)) else {
                break;
            };
            let Some(group) = self.groups.get(&number) else { break };
            let (get, record) = (group.get.clone(), store.id_of(&group.get.key.storage_key()));
            // The watch of a blocking pop does not read a large key.
            let entry = store.entry(record).filter(|_| get.wanted != Wanted::Nothing || !store.is_paged(record));
            if group.is_empty() {
                self.remove_group(number);
            } else if !group.is_postponed && entry.is_some_and(|it| !it.is_damaged) && !store.prefetch(&[record]) {
                self.change(number, now, |group| group.postpone(now));
            } else {
                self.last_number += 1;
                let token = READ_TOKEN | self.last_number;
                let stored = entry.map_or(0, |entry| entry.bytes as usize);
                let bytes = if shared.is_owner(&get.key) { stored } else { group.bytes.unwrap_or(READ_BYTES_GUESS) };
                self.read_bytes += bytes;
                self.reads.insert(token, Read { group: number, bytes, found: Found::default() });
                self.change(number, now, |group| group.begin_read(now));
                gets.push((token, get));
            }
        }
        gets
    }

    /// Most places in flight stay free for the requests that clients send.
    fn may_read(&self, shared: &Shared) -> bool {
        self.reads.len() <= shared.settings.in_flight_max as usize / 4 && self.read_bytes < READ_BYTES_MAX
    }

    fn remove_group(&mut self, number: u64) {
        let Some(group) = self.groups.remove(&number) else { return };
        group.due.iter().for_each(|at| _ = self.due.remove(&(*at, number)));
        let others = self.by_key.remove(&group.get.key).into_iter().flatten().filter(|(_, other)| *other != number);
        let others: Vec<(Get, u64)> = others.collect();
        if !others.is_empty() {
            self.by_key.insert(group.get.key, others);
        }
    }

    /// The get with this token answers with what lives of `fold` at `wall_ms`.
    pub(crate) fn on_fold(&mut self, token: u64, fold: &State, wall_ms: u64) {
        if let Some(Read { found, .. }) = self.reads.get_mut(&token) {
            let has_expired = fold.dots().any(|(_, payload)| payload.is_expired(wall_ms));
            let expires_ms = fold.dots().filter_map(|(_, it)| it.expires_ms).filter(|at_ms| *at_ms > wall_ms).min();
            *found = Found { context: fold.context(), has_expired, expires_ms };
        }
    }

    /// Replaces the replies to reads among the effects that leave by the answers to their watches.
    pub(crate) fn answer(&mut self, shared: &Shared, leaving: &mut Vec<Effect>) {
        if self.reads.is_empty() {
            return;
        }
        let is_reply = |effect: &mut Effect| matches!(effect, Effect::Reply { token, .. } if is_read(*token));
        for effect in leaving.extract_if(.., is_reply).collect::<Vec<_>>() {
            if let Effect::Reply { token, outcome } = effect {
                self.end_read(shared, token, outcome, leaving);
            }
        }
    }

    fn end_read(&mut self, shared: &Shared, token: u64, outcome: Result<Reply, Failure>, leaving: &mut Vec<Effect>) {
        let Some(Read { group: number, bytes, found }) = self.reads.remove(&token) else { return };
        self.read_bytes -= bytes;
        let (mut answers, group_count) = (Vec::new(), self.groups.len());
        self.change(number, shared.now(), |group| {
            answers = match outcome {
                Ok(reply) => group.on_read(shared, reply, found, group_count),
                Err(failure) => group.on_failure(shared.now(), &failure),
            };
        });
        for (token, outcome) in answers {
            self.watches.remove(&token);
            leaving.push(Effect::Watched { token, outcome });
        }
    }

    /// When the next read is due.
    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        self.due.first().map(|(at, _)| *at).filter(|_| self.may_read(shared))
    }

    /// Changes a group, and moves it to its new place among those that are due.
    fn change(&mut self, number: u64, now: Time, change: impl FnOnce(&mut Group)) {
        let Some(group) = self.groups.get_mut(&number) else { return };
        group.due.iter().for_each(|at| _ = self.due.remove(&(*at, number)));
        change(group);
        group.plan(now);
        self.due.extend(group.due.map(|at| (at, number)));
    }
}

impl Observer for Watches {
    fn on_write(&mut self, shared: &Shared, written: &Written) {
        if written.hash != written.old_hash {
            self.interests.on_write(shared.now(), written.key);
            self.on_notification(shared.now(), written.key);
        }
    }
}
