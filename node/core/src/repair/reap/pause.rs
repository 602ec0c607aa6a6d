//! Lets the requests for a busy map wait at the node that their client asked, while the map is compacted.
//!
//! No promise rests on a pause. To the protocols it looks like a slow link from the client.
//! Invariants: a request waits once, and for no more than [`PAUSE_MS`] or a third of its time. A pause refuses nothing.

use std::collections::BTreeMap;

use crate::base::id::{CommitNo, Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::effect::Request;
use crate::shared::pace::ROUND_TRIPS_OF_UPDATE;

/// The longest pause.
pub(super) const PAUSE_MS: u64 = 800;
/// A request keeps the time of so many syncs, and of its round trips, for its own work.
const SYNCS_RESERVED: u64 = 6;
/// A pause ends before its requests have this size, which the driver limits too.
const WAITING_BYTES_MAX: usize = 16 << 20;

/// A request, with its token and its time of arrival.
pub(crate) type Waiting = (u64, Time, Request);

/// The maps whose requests wait here.
#[derive(Debug, Default)]
pub(super) struct Pauses {
    running: BTreeMap<Key, Pause>,
    /// The newest pause that each member has asked for. A late message must not begin it again.
    newest: BTreeMap<Incarnation, u64>,
    /// The commit whose sync is being timed, and about how long the slowest recent one took.
    timed: Option<(CommitNo, Time)>,
    sync_ms: u64,
}

#[derive(Debug)]
struct Pause {
    from: Incarnation,
    op: u64,
    until: Time,
    waiting: Vec<Waiting>,
    bytes: usize,
}

impl Pauses {
    /// Begins the pause if it is new. Returns whether it runs.
    pub(super) fn begin(&mut self, shared: &Shared, from: Incarnation, op: u64, key: &Key) -> bool {
        if self.newest.insert(from, op) != Some(op) {
            let until = shared.now().plus(if planted(Bug::PauseNeverExpires) { 10 * PAUSE_MS } else { PAUSE_MS });
            self.running.entry(key.clone()).or_insert(Pause { from, op, until, waiting: Vec::new(), bytes: 0 });
            self.newest.retain(|member, _| shared.is_member(*member));
        }
        self.running.get(key).is_some_and(|pause| (pause.from, pause.op) == (from, op) && pause.until > shared.now())
    }

    pub(super) fn end(&mut self, from: Incarnation, op: u64) {
        self.newest.insert(from, op);
        let named = self.running.values_mut().filter(|pause| (pause.from, pause.op) == (from, op));
        named.for_each(|pause| pause.until = Time(0));
    }

    pub(super) fn has(&self, key: &Key) -> bool {
        self.running.contains_key(key)
    }

    /// Keeps the request if its map is paused, and otherwise returns it.
    pub(super) fn keep(&mut self, shared: &Shared, (token, at, request): Waiting) -> Option<Waiting> {
        let is_crowded = self.waiting_count() >= shared.settings.in_flight_max as usize / 4;
        let Some(pause) = self.running.get_mut(request.key()) else { return Some((token, at, request)) };
        let timeout_ms = at.until(shared.deadline(at, request.timeout_ms()));
        let round_trip_ms = if planted(Bug::PauseIgnoresRoundTrips) { 0 } else { shared.pace.round_trip_ms() };
        let work_ms = SYNCS_RESERVED * self.sync_ms + ROUND_TRIPS_OF_UPDATE * round_trip_ms;
        let wait_ms = (timeout_ms / 3).min(timeout_ms.saturating_sub(work_ms));
        if let Request::Put(put) = &request {
            pause.bytes += put.write.bytes_added().unwrap_or(0);
        }
        let is_full = is_crowded || pause.bytes > WAITING_BYTES_MAX;
        pause.until = if is_full { Time(0) } else { pause.until.min(at.plus(wait_ms)) };
        pause.waiting.push((token, at, request));
        None
    }

    /// A batch has ended with `commit`.
    pub(super) fn time_syncs(&mut self, shared: &Shared, commit: CommitNo) {
        if let Some((_, since)) = self.timed.take_if(|(timed, _)| *timed <= shared.outbox.synced) {
            self.sync_ms = since.until(shared.now()).max(self.sync_ms * 3 / 4);
        }
        if commit > shared.outbox.synced {
            self.timed.get_or_insert((commit, shared.now()));
        }
    }

    /// Takes out the requests whose pause is over.
    pub(super) fn take_resumed(&mut self, now: Time) -> Vec<Waiting> {
        self.running.extract_if(.., |_, pause| pause.until <= now).flat_map(|(_, pause)| pause.waiting).collect()
    }

    pub(super) fn waiting_count(&self) -> usize {
        self.running.values().map(|pause| pause.waiting.len()).sum()
    }

    /// When the next pause ends.
    pub(super) fn wake(&self) -> Option<Time> {
        self.running.values().map(|pause| pause.until).min()
    }
}
