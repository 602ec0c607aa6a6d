//! Sends the pending keys that are this node's to send: first their hashes, or at once their states.
//!
//! Invariants: a state is read after its token was confirmed, and leaves after its sync. A damaged record is never
//! sent. A key that the region refuses holds up no other.

use std::collections::BTreeMap;

use super::backlog::{Form, clock};
use super::greetings::note_answer;
use super::partner::{Partner, sender_at};
use super::patches::{Outgoing, Patches};
use super::redial;
use crate::base::flow::{Flow, Pace};
use crate::base::id::Key;
use crate::base::planted::{Bug, planted};
use crate::base::store::{RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::data::tree::item_hash;
use crate::shared::Shared;
use crate::shared::message::{Delivery, FencingToken, Fingerprint, RegionRequest};
use crate::shared::outbox::Release;

/// The most keys of one step, and about how many bytes their states may have.
const BATCH_KEYS: usize = 256;
const BATCH_BYTES: u64 = 256 << 10;
/// What a key counts in the window besides its state.
const KEY_BYTES: u64 = 64;
/// How many keys may be unanswered.
const KEYS_IN_FLIGHT_MAX: usize = 4_096;
/// Keys are gathered for this part of an interval, because a call costs more than a key.
const GATHER_SHARE: u64 = 50;
/// If a call has so many refused states or bytes, the region has a general problem, and gets a rest.
const REFUSED_KEYS: usize = 32;
/// The wait of a key that is refused again and again doubles so often.
const DOUBLINGS_MAX: u8 = 5;
/// So many intervals does a key rest for whose bucket the region is too old.
const TOO_OLD_RESTS: u8 = 7;

/// The calls to one region that carry keys.
#[derive(Debug, Default)]
pub(super) struct Calls {
    open: BTreeMap<u64, Call>,
    /// The keys and bytes of those.
    in_flight: (usize, u64),
    flow: Flow,
    pace: Pace,
    send_at: Time,
    /// When one was last seen open.
    open_at: Option<Time>,
    /// The keys whose states are being fetched from the disk.
    unread: Vec<RecordId>,
    patches: Patches,
    /// Why the region last refused a state, and until when that stands without another refusal.
    problem: Option<(String, Time)>,
    pub(super) states_sent: u64,
    pub(super) state_bytes_sent: u64,
    pub(super) hashes_sent: u64,
}

#[derive(Debug)]
struct Call {
    sent_at: Time,
    /// The same by the clock of the backlog.
    read_at: Time,
    /// The records with their item hashes.
    keys: Vec<(RecordId, u64)>,
    bytes: u64,
    /// `None` if it has only hashes.
    token: Option<FencingToken>,
}

impl Calls {
    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether one is open, or was so lately that the next stream may not have had its first answer.
    pub(super) fn is_crossing(&self, shared: &Shared) -> bool {
        self.open_at.is_some_and(|at| at.until(shared.now()) < shared.region_timeout_ms())
    }

    /// Why the region refuses states, if it does.
    pub(super) fn problem(&self, now: Time) -> Option<&String> {
        self.problem.as_ref().filter(|(_, until)| now < *until).map(|(why, _)| why)
    }

    /// A client waits, so the next keys are not gathered.
    pub(super) fn hurry(&mut self) {
        self.send_at = Time(0);
    }

    fn has_room(&self) -> bool {
        self.in_flight.0 < KEYS_IN_FLIGHT_MAX && self.in_flight.1 < self.flow.window()
    }
}

impl Partner {
    /// When keys can be sent next, if there are any. A tick follows the reads from the disk anyway.
    pub(super) fn next_send(&self, shared: &Shared) -> Option<Time> {
        let may_send = self.backlog.has_ready() && self.calls.unread.is_empty() && self.calls.has_room();
        may_send.then_some(self.calls.send_at).filter(|_| self.token(shared).is_some())
    }

    /// Whether keys wait only for their turn. Those that are refused or damaged do not, and may stay for ever.
    pub(super) fn is_catching_up(&self, now: Time) -> bool {
        (self.backlog.has_ready() || !self.calls.is_idle()) && self.calls.problem(now).is_none()
    }

    pub(super) fn token(&self, shared: &Shared) -> Option<FencingToken> {
        shared.live_link(self.id)?.token
    }

    pub(super) fn send(&mut self, store: &dyn Store, shared: &mut Shared) -> Result<(), StoreError> {
        let now = shared.now();
        if !self.calls.is_idle() {
            self.calls.open_at = Some(now);
        }
        if let Some(call) = self.calls.open.values().next()
            && let crossed_at = call.sent_at.plus(self.calls.pace.transit_ms(call.bytes))
            && self.calls.flow.is_late(crossed_at, now, shared.region_timeout_ms())
        {
            self.calls.pace.on_late(call.bytes);
            self.calls.flow.on_late(call.sent_at, now);
            self.fail_calls();
            redial::give_up(shared, &self.name);
        }
        let Some(token) = self.token(shared) else { return Ok(()) };
        if self.next_send(shared).is_some_and(|at| at <= now) {
            let (hashes, is_full) = self.next_batch(store, shared);
            self.calls.send_at = now.plus(if is_full { 0 } else { shared.settings.region_interval_ms / GATHER_SHARE });
            self.send_hashes(shared, hashes);
        }
        let whole = || Vec::from_iter(self.calls.unread.iter().copied().filter(|id| !self.calls.patches.has_base(*id)));
        if !self.calls.unread.is_empty() && store.prefetch(&whole()) {
            self.send_states(store, shared, token)?;
        }
        Ok(())
    }

    /// Takes the next keys. Returns those to offer, and whether more would have been ready. The others become unread.
    fn next_batch(&mut self, store: &dyn Store, shared: &Shared) -> (Vec<(RecordId, u64)>, bool) {
        let (mut hashes, mut bytes) = (Vec::new(), 0);
        for _ in 0..BATCH_KEYS {
            let Some((id, pending)) = self.backlog.take_ready() else { return (hashes, false) };
            let Some(entry) = store.entry(id) else {
                self.backlog.end(id);
                continue;
            };
            if !self.is_sendable(shared, id, entry.is_damaged) {
                continue;
            }
            let is_young = pending.since.until(clock(shared)) < shared.region_timeout_ms();
            let wants_state = pending.form == Form::State || (pending.form == Form::Fresh && is_young);
            if wants_state && self.calls.patches.is_too_soon(shared, id) {
                self.postpone(shared, id);
            } else if wants_state {
                self.calls.unread.push(id);
                bytes += u64::from(entry.bytes);
            } else {
                hashes.push((id, entry.description.item_hash));
            }
            if bytes >= BATCH_BYTES.min(self.calls.flow.window() / 2) {
                break;
            }
        }
        (hashes, true)
    }

    /// Whether a taken key can be sent now. Otherwise it is put back or ended.
    fn is_sendable(&mut self, shared: &Shared, id: RecordId, is_damaged: bool) -> bool {
        let Some((sender, pending)) = sender_at(shared, id).zip(self.backlog.get(id)) else {
            self.backlog.end(id);
            return false;
        };
        let is_own = sender == shared.me() || pending.is_taken_over;
        let is_paused = shared.links.paused.get(&id.position).is_some_and(|until| *until > shared.now());
        if is_own && !is_paused && !is_damaged {
            return true;
        }
        self.backlog.change(id, |pending| pending.class.is_own = is_own);
        self.postpone(shared, id);
        false
    }

    fn send_hashes(&mut self, shared: &mut Shared, keys: Vec<(RecordId, u64)>) {
        let records = keys.iter().map(|(id, item_hash)| Fingerprint { position: id.position, item_hash: *item_hash });
        self.calls.hashes_sent += keys.len() as u64;
        self.call(shared, RegionRequest::Offer(records.collect()), keys, 0, None);
    }

    fn send_states(&mut self, store: &dyn Store, shared: &mut Shared, token: FencingToken) -> Result<(), StoreError> {
        let (mut keys, mut states, mut bytes) = (Vec::new(), Vec::new(), 0);
        for id in std::mem::take(&mut self.calls.unread) {
            // The layout may have changed while the disk was read.
            if !self.is_sendable(shared, id, false) {
                continue;
            }
            let Some(Outgoing { place, hash, bytes: state }) = self.calls.patches.read(store, shared, id)? else {
                self.postpone(shared, id);
                continue;
            };
            // Another bucket may have the same label.
            let Some(key) = Key::from_storage_key(&place).filter(|key| shared.is_shared_with(key, self.id)) else {
                self.backlog.end(id);
                continue;
            };
            if shared.withholds(&key, self.id) {
                self.backlog.change(id, |pending| pending.rests = TOO_OLD_RESTS);
                self.postpone(shared, id);
                continue;
            }
            bytes += (key.bucket().len() + key.key().len() + state.len()) as u64;
            keys.push((id, item_hash(&place, hash)));
            states.push((key, state));
        }
        self.calls.states_sent += keys.len() as u64;
        self.calls.state_bytes_sent += bytes;
        self.call(shared, RegionRequest::States { token, states, note: None }, keys, bytes, Some(token));
        Ok(())
    }

    fn call(
        &mut self,
        shared: &mut Shared,
        request: RegionRequest,
        keys: Vec<(RecordId, u64)>,
        bytes: u64,
        token: Option<FencingToken>,
    ) {
        if keys.is_empty() {
            return;
        }
        let release = if planted(Bug::CrossesBeforeSync) { Release::Now } else { Release::AfterSync };
        let (op, bytes) = (shared.call_region(release, self.id, request), bytes + KEY_BYTES * keys.len() as u64);
        self.calls.in_flight = (self.calls.in_flight.0 + keys.len(), self.calls.in_flight.1 + bytes);
        self.calls.open.insert(op, Call { sent_at: shared.now(), read_at: clock(shared), keys, bytes, token });
    }

    pub(super) fn on_outcomes(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        op: u64,
        outcomes: &[Delivery],
        problem: String,
    ) {
        note_answer(shared, &self.name, op);
        let Some(call) = self.calls.open.remove(&op) else { return };
        let (now, mut refused, mut newly_refused, mut rests) = (shared.now(), 0, 0, 0);
        self.calls.in_flight = (self.calls.in_flight.0 - call.keys.len(), self.calls.in_flight.1 - call.bytes);
        self.calls.flow.on_answer(call.sent_at.until(now), call.bytes, shared.region_timeout_ms());
        self.calls.pace.on_answer(call.sent_at.until(now), call.bytes, shared.region_timeout_ms());
        self.syncs.resume(now);
        let outcomes = outcomes.iter().copied().chain(std::iter::repeat(Delivery::Missing));
        for (&(id, item_hash), outcome) in call.keys.iter().zip(outcomes) {
            match (outcome, call.token) {
                (Delivery::Stored, token) => {
                    token.iter().for_each(|_| self.calls.patches.confirm(id));
                    self.confirmed.insert(item_hash);
                    self.confirm(store, shared, (id, item_hash), call.read_at);
                }
                (Delivery::Missing, Some(_)) if self.calls.patches.refuse(id) => {
                    self.backlog.change(id, |pending| pending.form = Form::Hash);
                    self.backlog.send(id, true);
                }
                (Delivery::Missing, Some(_)) => {
                    refused += 1;
                    self.backlog.change(id, |pending| {
                        (pending.form, pending.rests) = (Form::Hash, (1 << pending.refusals) - 1);
                        newly_refused += usize::from(pending.refusals < DOUBLINGS_MAX);
                        pending.refusals = DOUBLINGS_MAX.min(pending.refusals + 1);
                        rests = pending.rests.max(rests);
                    });
                    self.postpone(shared, id);
                }
                (Delivery::Missing | Delivery::StaleToken, stale) => {
                    if let Some(link) = shared.links.of.get_mut(&self.name) {
                        link.token.take_if(|token| Some(*token) == stale);
                    }
                    // A token goes stale by a grant, after which the region may have reaped this very state.
                    let form = if stale.is_some() { Form::Hash } else { Form::State };
                    self.backlog.change(id, |pending| pending.form = form);
                    self.backlog.send(id, true);
                }
            }
        }
        if refused > 0 {
            let until = now.plus(u64::from(rests) * shared.settings.region_interval_ms + shared.region_timeout_ms());
            let earlier = self.calls.problem.as_ref().map_or(until, |(_, earlier)| *earlier);
            self.calls.problem = Some((problem, until.max(earlier)));
        } else if self.backlog.len() == 0 {
            self.calls.problem = None;
        }
        // A gateway may not know that it is sick, and one of release 0.4.0 does not say so.
        if newly_refused * 2 > call.keys.len() && !planted(Bug::RefusingGatewayKept) {
            redial::on_refusals(shared, &self.name);
        }
        if refused >= REFUSED_KEYS || (refused == call.keys.len() && call.bytes >= BATCH_BYTES) {
            self.calls.send_at = now.plus(shared.settings.region_interval_ms / 2);
        }
    }

    /// No open call will be answered. The region may have stored its keys all the same.
    pub(super) fn fail_calls(&mut self) {
        self.calls.in_flight = (0, 0);
        for (id, _) in std::mem::take(&mut self.calls.open).into_values().flat_map(|call| call.keys).rev() {
            self.backlog.change(id, |pending| pending.form = Form::Hash);
            self.backlog.send(id, true);
        }
    }
}
