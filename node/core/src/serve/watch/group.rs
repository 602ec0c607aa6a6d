//! The watches that ask for the same get, and when they read next. They share each read.
//!
//! A group reads for a watch that has arrived or whose time is up, after a notification, when something that it showed
//! expires, and every few seconds in case a notification was lost.
//! Invariant: a group has one read at a time, and its reads begin at least [`READ_INTERVAL_MS`] apart, or
//! [`POP_INTERVAL_MS`].

use std::collections::BTreeMap;

use super::bookmark::{Expiry, Found, Seen, Since};
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::effect::{Failure, Get, Reply, Watched};

const READ_INTERVAL_MS: u64 = 50;
/// That of a Redis key. A blocking pop waits for it, and a job should not.
const POP_INTERVAL_MS: u64 = 10;
/// How long a group waits for a notification. On a node with over 1,000 groups it waits longer, so that their polls
/// leave the processor to other requests.
const POLL_MS: u64 = 5_000;
pub(super) const POLL_MS_MAX: u64 = 15_000;
const POLL_MS_PER_GROUP: u64 = 5;
/// Polls, and the ends of long waits, fall on multiples of this. The node then wakes once for the reads of many keys.
const SLOT_MS: u64 = 250;
/// How long it waits after a read has failed.
const RETRY_MS: u64 = 500;
/// How long it waits for its record to be fetched from the disk.
const PREFETCH_MS: u64 = 5;
/// How long a group without watches stays. Its clients are about to return, and then need no read.
const LINGER_MS: u64 = 250;

/// The token of a watch, and how it ends.
pub(super) type Answer = (u64, Result<Watched, Failure>);

#[derive(Debug)]
pub(super) struct Group {
    pub(super) get: Get,
    /// When it reads next, or is removed if it is empty. `None` while it reads.
    pub(super) due: Option<Time>,
    /// Whether the next read has waited for the disk already. It waits only once.
    pub(super) is_postponed: bool,
    /// The size of what the last read showed.
    pub(super) bytes: Option<usize>,
    waiters: BTreeMap<u64, Waiter>,
    /// How many reads have begun, and when the last one did.
    read_count: u64,
    read_at: Time,
    is_reading: bool,
    /// The hash of what the last read showed, unless the key may have changed since.
    shown: Option<u64>,
    /// Whether the key may have changed since the last read began.
    is_invalid: bool,
    /// When the next read is wanted, and how early it may begin.
    wanted_at: Time,
    not_before: Time,
    expiry: Option<Expiry>,
    empty_since: Option<Time>,
    failing_since: Option<Time>,
}

#[derive(Debug)]
struct Waiter {
    since: Since,
    until: Time,
    /// How many reads had begun when it arrived. Only later ones may answer it.
    reads_before: u64,
    /// Whether a read has found nothing to report to it.
    is_waiting: bool,
}

impl Group {
    pub(super) fn new(get: Get) -> Group {
        Group {
            get,
            due: None,
            is_postponed: false,
            waiters: BTreeMap::new(),
            read_count: 0,
            read_at: Time(0),
            is_reading: false,
            shown: None,
            is_invalid: false,
            wanted_at: Time(0),
            not_before: Time(0),
            bytes: None,
            expiry: None,
            empty_since: None,
            failing_since: None,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    pub(super) fn add(&mut self, token: u64, since: Since, at: Time, wait_ms: u64) {
        let until = Time(at.plus(wait_ms).0.next_multiple_of(if wait_ms < POLL_MS { 1 } else { SLOT_MS }));
        let is_waiting = self.shown.is_some_and(|shown| since.has_seen(shown));
        let reads_before = if planted(Bug::WatchTakesEarlierRead) { 0 } else { self.read_count };
        let waiter = Waiter { since, until, reads_before, is_waiting };
        self.wanted_at = self.wanted_at.min(waiter.wants_read_at());
        self.waiters.insert(token, waiter);
    }

    pub(super) fn remove(&mut self, token: u64) {
        self.waiters.remove(&token);
    }

    /// The key may have changed.
    pub(super) fn invalidate(&mut self) {
        (self.is_invalid, self.shown) = (true, None);
    }

    pub(super) fn postpone(&mut self, now: Time) {
        (self.is_postponed, self.not_before) = (true, now.plus(PREFETCH_MS));
    }

    pub(super) fn begin_read(&mut self, now: Time) {
        (self.read_count, self.read_at, self.is_postponed) = (self.read_count + 1, now, false);
        let interval_ms = if self.get.key.is_redis() { POP_INTERVAL_MS } else { READ_INTERVAL_MS };
        (self.is_reading, self.is_invalid, self.not_before) = (true, false, now.plus(interval_ms));
    }

    /// Returns the watches that this read ends.
    pub(super) fn on_read(&mut self, shared: &Shared, reply: Reply, found: Found, group_count: usize) -> Vec<Answer> {
        let seen = Seen::new(shared, &self.get, reply, found, self.expiry);
        (self.expiry, self.bytes, self.failing_since) = (seen.expiry, Some(seen.bytes), None);
        let (read_count, read_at, mut answers) = (self.read_count, self.read_at, Vec::new());
        self.waiters.retain(|token, waiter| {
            if waiter.reads_before >= read_count {
                waiter.is_waiting = waiter.since.has_seen(seen.hash);
                return true;
            }
            let answer = waiter.since.answer(&seen, read_at >= waiter.until);
            waiter.is_waiting = answer.is_none();
            answers.extend(answer.map(|answer| (*token, answer)));
            waiter.is_waiting
        });
        self.shown = (!self.is_invalid).then_some(seen.hash);
        let expires_at = seen.expires_ms.map(|at_ms| shared.now().plus(at_ms.saturating_sub(shared.wall_ms())));
        let poll_ms = (group_count as u64 * POLL_MS_PER_GROUP).clamp(POLL_MS, POLL_MS_MAX);
        self.end_read(expires_at.into_iter().fold(Time(read_at.plus(poll_ms).0 / SLOT_MS * SLOT_MS), Time::min));
        answers
    }

    /// Returns the watches whose first or last read this was. So "unchanged" is never a guess, and the others outlast
    /// a short outage. After a longer one, their clients should try another node.
    pub(super) fn on_failure(&mut self, now: Time, failure: &Failure) -> Vec<Answer> {
        let (read_count, read_at) = (self.read_count, self.read_at);
        let is_long = self.failing_since.get_or_insert(read_at).until(now) >= POLL_MS;
        let is_final = is_long || matches!(failure, Failure::NotReady(_) | Failure::ShuttingDown { .. });
        let ended = self.waiters.extract_if(.., |_, waiter| {
            is_final || (waiter.reads_before < read_count && waiter.wants_read_at() <= read_at)
        });
        let answers = ended.map(|(token, _)| (token, Err(failure.clone()))).collect();
        self.shown = None;
        self.end_read(now.plus(RETRY_MS));
        answers
    }

    fn end_read(&mut self, again_at: Time) {
        self.is_reading = false;
        self.wanted_at = self.waiters.values().map(Waiter::wants_read_at).fold(again_at, Time::min);
    }

    /// Works out `due`.
    pub(super) fn plan(&mut self, now: Time) {
        self.empty_since = self.is_empty().then(|| self.empty_since.unwrap_or(now));
        let read_at = if self.is_invalid { self.not_before } else { self.wanted_at.max(self.not_before) };
        // Reads that are overdue take their turns in the order in which they became due.
        let read_at = read_at.max(self.due.map_or(now, |due| due.min(now)));
        self.due = (!self.is_reading).then(|| self.empty_since.map_or(read_at, |since| since.plus(LINGER_MS)));
    }
}

impl Waiter {
    fn wants_read_at(&self) -> Time {
        if self.is_waiting { self.until } else { Time(0) }
    }
}
