//! The invariants that must hold in every run. Each has a file of its own, which names its source.
//! The judge shows them everything that happens.
//! `make planted` proves that each invariant can fail.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::causality::State;
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{AdminReply, Event, Failure, Input, RegionEffect, Reply, Request};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::layout::Layout;
use driftkv_core::message::{Envelope, Message};
use driftkv_core::store::Space;

use crate::facts::{Facts, layout_in, state_of};
use crate::world::buckets::Terms;
use crate::world::disk::Write;

mod acknowledged_writes_stay;
pub mod backups_are_whole;
mod contexts_stay_valid;
mod copies_are_kept;
mod copies_go_by_their_row;
mod crossings_are_synced;
pub mod damage_heals;
mod deleted_values_stay_away;
mod forwarded_once;
mod hints_go_home;
mod honest_quorums;
mod layouts_are_agreed;
mod members_keep_the_rules;
mod monotonic_reads;
mod names;
mod nothing_is_revived;
mod nothing_unsynced_shows;
mod one_dot_one_value;
mod one_request_one_write;
pub mod patches_equal_merges;
mod reaping_keeps_the_rules;
mod records_stay_small;
pub mod redis;
mod refusals_are_true;
pub mod regions;
mod retries_are_recognised;
mod states_only_grow;
mod unseen_siblings_stay;
pub mod values;
pub mod watches;
pub use names::Invariant;
use redis::RedisKeys;
use values::{Broken, Values};

/// A violation of an invariant.
#[derive(Clone, Debug)]
pub struct Breach {
    /// The invariant.
    pub invariant: Invariant,
    /// What was seen.
    pub what: String,
}

impl std::fmt::Display for Breach {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}: {}", self.invariant, self.what)
    }
}

/// Watches one cluster and checks the invariants.
pub struct Judge {
    /// Everything that was seen.
    pub facts: Facts,
    /// All violations so far.
    pub breaches: Vec<Breach>,
    only: Option<Invariant>,
    /// Whether the rules for puts with contexts apply. Under a leader and with maps, clients may expect other things.
    judges_puts: bool,
    /// Whether a state may lose a value only by a write or by reaping.
    judges_states: bool,
    /// The oracle for maps and for last write wins, if the run has them and no leader.
    pub values: Option<Values>,
    /// The same for Redis keys.
    pub redis: Option<RedisKeys>,
    /// Whether owners have begun to change. `CopiesAreKept` then takes the place of `HonestQuorums`.
    pub has_moves: bool,
    /// Whether keys are reaped at once. Retries may then run again, and values go without a delete.
    pub is_reaping: bool,
    /// What was reaped.
    pub reaps: nothing_is_revived::Reaps,
    /// What was damaged.
    pub damage: damage_heals::Damage,
    contexts: contexts_stay_valid::Contexts,
    crossings: crossings_are_synced::Crossings,
    grants: reaping_keeps_the_rules::Grants,
    forwards: forwarded_once::Forwards,
    layouts: layouts_are_agreed::Layouts,
    questions: copies_go_by_their_row::Questions,
    quorums: honest_quorums::Quorums,
    reads: monotonic_reads::Reads,
    refusals: refusals_are_true::Refusals,
    retries: retries_are_recognised::Retries,
    shown: nothing_unsynced_shows::Shown,
}

impl Judge {
    /// Checks all invariants, or only one if `only` names it.
    pub fn new(layout: Layout, config: ClusterConfig, only: Option<Invariant>) -> Judge {
        Judge {
            judges_puts: layout.leader.is_none(),
            judges_states: true,
            values: None,
            redis: None,
            has_moves: false,
            is_reaping: false,
            contexts: Default::default(),
            crossings: Default::default(),
            reaps: Default::default(),
            damage: Default::default(),
            grants: Default::default(),
            facts: Facts::new(layout, config),
            breaches: Vec::new(),
            only,
            forwards: Default::default(),
            layouts: Default::default(),
            questions: Default::default(),
            quorums: Default::default(),
            reads: Default::default(),
            refusals: Default::default(),
            retries: Default::default(),
            shown: Default::default(),
        }
    }

    /// Records a violation.
    pub fn breach(&mut self, invariant: Invariant, what: String) {
        let applies = match invariant {
            // A disk that serves although it was rolled back shows less than before, and forgets retries.
            Invariant::MonotonicReads
            | Invariant::PromisesAreKept
            | Invariant::RetriesAreRecognised
            | Invariant::OneRequestOneWrite
            | Invariant::CopiesAreKept
                if self.facts.set_back.is_some() =>
            {
                false
            }
            Invariant::StatesOnlyGrow | Invariant::NothingIsRevived | Invariant::ReapingKeepsTheRules => {
                self.judges_states
            }
            // A read that begins again under a new row cannot be told from another one.
            Invariant::HonestQuorums => !self.has_moves && self.facts.layout.renewed == 0,
            Invariant::PromisesAreKept => !self.is_reaping,
            _ => true,
        };
        if applies && self.only.is_none_or(|only| only == invariant) {
            self.breaches.push(Breach { invariant, what });
        }
    }

    fn all(&mut self, invariant: Invariant, whats: impl IntoIterator<Item = String>) {
        whats.into_iter().for_each(|what| self.breach(invariant, what));
    }

    /// The run has maps, and reaps them after so many milliseconds.
    pub fn watch_values(&mut self, reap_after_ms: u64) {
        (self.values, self.judges_puts) = (Some(Values::new(reap_after_ms)), false);
    }

    /// The run evicts or reclaims.
    pub fn ignore_states(&mut self) {
        (self.judges_states, self.judges_puts) = (false, false);
    }

    /// The run has Redis keys.
    pub fn watch_redis(&mut self) {
        (self.redis, self.judges_puts) = (Some(RedisKeys::default()), false);
    }

    fn with_redis(&mut self, check: impl FnOnce(&mut RedisKeys, &Facts) -> Option<Broken>) {
        if let Some((invariant, what)) = self.redis.as_mut().and_then(|redis| check(redis, &self.facts)) {
            self.breach(invariant, what);
        }
    }

    fn with_values(&mut self, check: impl FnOnce(&mut Values, &Facts) -> Option<Broken>) {
        if let Some((invariant, what)) = self.values.as_mut().and_then(|values| check(values, &self.facts)) {
            self.breach(invariant, what);
        }
    }

    /// A client sends a request to `node`, whose settings lead to these terms.
    pub fn asked(&mut self, node: usize, token: u64, request: &Request, terms: Terms) {
        if let Some(values) = &mut self.values {
            values.asked(node, token, request, terms, &self.facts);
        }
        self.redis.iter_mut().for_each(|redis| redis.asked(token, request, terms));
        self.refusals.asked(token, request);
        if !self.judges_puts {
            return;
        }
        if let Request::Put(put) = request {
            self.presented(node, token, &put.key, put.write.context());
        }
        self.facts.ask(node, token, request);
        self.forwards.asked(node, request);
        self.reads.asked(token, request);
        self.reaps.asked(token, self.facts.clocks[node]);
        if !self.is_reaping {
            self.retries.asked(token, request, &self.facts);
        }
    }

    /// A request has this context or bookmark.
    pub fn presented(&mut self, node: usize, token: u64, key: &Key, context: &Bytes) {
        self.contexts.presented(node, token, (key, context), &self.facts);
    }

    /// A call or an answer leaves `node` for another region.
    pub fn sends_afar(&mut self, node: usize, effect: &RegionEffect) {
        if let Some((invariant, what)) = self.crossings.sends(node, effect, &self.facts) {
            self.breach(invariant, what);
        }
    }

    /// A node is about to step these inputs.
    pub fn steps(&mut self, node: usize, inputs: &[Input]) {
        if !self.judges_puts {
            return;
        }
        self.crossings.steps(inputs);
        self.quorums.steps(node, inputs, &mut self.facts);
        self.retries.steps(node, inputs, &self.facts);
    }

    /// The step is over, and the effects that may leave at once have left.
    pub fn stepped(&mut self) {
        self.quorums.stepped();
    }

    /// A message leaves `from`.
    pub fn sends(&mut self, from: usize, to: usize, envelope: &Envelope) {
        let message = &envelope.message;
        self.all(Invariant::MembersKeepTheRules, members_keep_the_rules::sends(from, to, envelope, &self.facts));
        let broken = self.questions.sends(from, to, envelope, &self.facts);
        self.all(Invariant::MembersKeepTheRules, broken);
        let broken = self.grants.sends(from, envelope, &self.facts);
        self.all(Invariant::ReapingKeepsTheRules, broken);
        let broken = self.damage.sends(from, message, &self.facts);
        self.all(Invariant::DamageHeals, broken);
        let broken = self.layouts.sends(from, envelope);
        self.all(Invariant::VotesAreOnDisk, broken);
        self.with_values(|values, facts| values.sends(message, facts));
        if !self.judges_puts {
            return;
        }
        self.quorums.sends(from, to, message);
        let broken = self.forwards.sends(from, to, message);
        self.all(Invariant::ForwardedOnce, broken);
        if let Message::Replicate(replicate) = message {
            self.state_seen(
                &replicate.key,
                &State::decode(replicate.state.clone()).expect("a node sends whole states"),
            );
        }
        let broken = self.retries.sends(from, to, message, &self.facts);
        self.all(Invariant::RetriesAreRecognised, broken);
        let broken = self.shown.sends(from, to, message, &self.facts);
        self.all(Invariant::NothingUnsyncedShows, broken);
        let broken = self.quorums.forward_reply(from, to, message, &self.facts, &self.forwards);
        self.all(Invariant::HonestQuorums, broken);
    }

    fn state_seen(&mut self, key: &Key, state: &State) {
        let broken = one_dot_one_value::check(key, state, &self.facts);
        self.all(Invariant::OneDotOneValue, broken);
        // One update of a map or a Redis key may write several dots.
        if !key.has_items() {
            self.all(Invariant::OneRequestOneWrite, one_request_one_write::minted(key, state, &self.facts));
        }
        self.facts.note_state(key, state);
    }

    /// Shows the oracles for maps and Redis keys the writes that a node has committed.
    pub fn wrote_values(&mut self, node: usize, writes: &[Write]) {
        // The facts learn of a layout only after the whole batch, but it holds for the writes that follow it.
        let mut adopted = None;
        for write in writes.iter().filter(|write| !is_discard(write)) {
            adopted = layout_in(write).or(adopted);
            self.with_values(|values, facts| values.wrote(node, write, facts));
            self.with_redis(|redis, facts| redis.wrote(node, write, adopted.as_ref().or(facts.layout_of(node)), facts));
        }
    }

    /// All readers of a key that an oracle follows have come to rest with this state.
    pub fn value_ended(&mut self, key: &Key, state: &State) {
        self.with_values(|values, facts| values.ended(key, state, facts));
        self.with_redis(|redis, _| redis.ended(key, state));
    }

    /// A node has committed these writes. They are not synced yet.
    pub fn wrote(&mut self, node: usize, writes: &[Write]) {
        for write in writes {
            if self.facts.note_adopted(node, write) {
                self.all(Invariant::MembersKeepTheRules, members_keep_the_rules::chosen(&self.facts));
                self.count_copies();
            }
            self.all(Invariant::MembersKeepTheRules, members_keep_the_rules::wrote(node, write, &self.facts));
            if self.is_reaping
                && !is_discard(write)
                && let Some((key, old, dropped)) = self.reaps.wrote(node, write, &mut self.facts)
            {
                self.all(Invariant::ReapingKeepsTheRules, self.grants.reaped(node, &key, &old, &dropped, &self.facts));
            } else {
                self.all(Invariant::StatesOnlyGrow, states_only_grow::check(node, write));
                self.all(Invariant::NothingIsRevived, nothing_is_revived::check(node, write, &self.facts));
            }
            let broken = self.refusals.wrote(write);
            self.all(Invariant::RefusalsAreTrue, broken);
            if !self.judges_puts {
                continue;
            }
            self.all(Invariant::RecordsStaySmall, records_stay_small::check(node, write, &self.facts));
            self.retries.wrote(node, write, &self.facts);
            if let Some((key, state)) = state_of(write.space, &write.key, write.new.as_ref()) {
                self.state_seen(&key, &state);
            }
            let broken = hints_go_home::check(node, write, &self.facts);
            self.all(Invariant::HintsGoHome, broken);
        }
        self.all(Invariant::DamageHeals, self.damage.wrote(node, writes, &self.facts));
    }

    fn count_copies(&mut self) {
        let broken = self.facts.sent.keys().find_map(|request| copies_are_kept::check(*request, &self.facts));
        self.all(Invariant::CopiesAreKept, broken);
    }

    /// These writes of a node now survive every crash.
    pub fn synced(&mut self, node: usize, writes: &[Write]) {
        self.facts.note_synced(node, writes);
        self.damage.synced(node, writes);
        if let Some(redis) = &mut self.redis {
            writes.iter().for_each(|write| redis.synced(node, write));
        }
        if self.has_moves && writes.iter().any(|write| write.space == Space::Data && write.new.is_none()) {
            self.count_copies();
        }
        self.layouts.synced(node, writes);
        self.grants.synced(node, writes);
        let broken = self.layouts.doubles();
        self.all(Invariant::OneLayoutAVersion, broken);
    }

    /// A node reports an event.
    pub fn observes(&mut self, node: usize, event: Event) {
        self.values.iter_mut().for_each(|values| values.observes(event));
        self.damage.observes(event);
        self.all(Invariant::MembersKeepTheRules, members_keep_the_rules::observes(node, event, &self.facts));
        let broken = self.layouts.unread(event);
        self.all(Invariant::EveryMemberReadsIt, broken);
        let broken = self.layouts.observes(node, event);
        self.all(Invariant::VotesAreOnDisk, broken);
    }

    /// An operator receives an answer.
    pub fn admin_replied(&mut self, reply: &AdminReply) {
        if let AdminReply::Proposed { version, .. } = reply {
            let broken = self.layouts.done(*version);
            self.all(Invariant::VotesAreOnDisk, broken);
        }
    }

    /// A node starts, perhaps with a release that cannot change the layout.
    pub fn booted(&mut self, node: usize, is_old: bool) {
        self.facts.note_boot(node);
        self.layouts.booted(node, is_old);
    }

    /// A client receives an answer from `node`.
    pub fn replies(&mut self, node: usize, token: u64, outcome: &Result<Reply, Failure>) {
        let broken = self.refusals.replies(token, outcome);
        self.all(Invariant::RefusalsAreTrue, broken);
        self.with_values(|values, facts| values.replies(node, token, outcome, facts));
        self.with_redis(|redis, facts| redis.replies(node, token, outcome, facts));
        if !self.judges_puts {
            return;
        }
        let broken = self.shown.replies(node, token, outcome, &self.facts, &self.forwards);
        self.all(Invariant::NothingUnsyncedShows, broken);
        let broken = self.quorums.replies(node, token, outcome, &self.facts, &self.forwards);
        self.all(Invariant::HonestQuorums, broken);
        self.all(Invariant::NothingIsRevived, self.reaps.replies(node, token, outcome, &self.facts));
        let broken = self.reads.replies(token, outcome, &self.facts);
        self.all(Invariant::MonotonicReads, broken);
        let broken = one_request_one_write::shown(token, outcome, &self.facts);
        self.all(Invariant::OneRequestOneWrite, broken);
        let broken = self.retries.replies(token, outcome, &self.facts);
        self.all(Invariant::RetriesAreRecognised, broken);
        self.all(Invariant::ContextsStayValid, self.contexts.replies(node, token, outcome, &self.facts));
        self.note_outcome(token, outcome);
    }

    fn note_outcome(&mut self, token: u64, outcome: &Result<Reply, Failure>) {
        let Some(request) = self.facts.put_of(token).map(|put| put.request) else { return };
        let Some(sent) = self.facts.sent.get_mut(&request) else { return };
        match outcome {
            Ok(reply) => {
                sent.is_acknowledged = true;
                sent.primaries = sent.primaries.max(reply.achieved().primaries);
                self.all(Invariant::CopiesAreKept, copies_are_kept::check(request, &self.facts));
            }
            // A put that succeeded may be repeated, and these attempts are not counted.
            Err(failure) => sent.refusals += u32::from(!failure.maybe_applied() && !sent.is_acknowledged),
        }
    }

    /// Whether any disk has had a write of this request.
    pub fn has_written(&self, request: RequestId) -> bool {
        self.refusals.has_written(request)
    }

    /// How many changes of the layout reached a disk.
    pub fn layouts_changed(&self) -> usize {
        self.layouts.changes()
    }

    /// The run is over. `finals` holds the merged state of all owners for each key.
    pub fn ended(&mut self, finals: &BTreeMap<Key, State>) {
        for (key, state) in finals {
            self.all(Invariant::AcknowledgedWritesStay, acknowledged_writes_stay::check(key, state, &self.facts));
            self.all(Invariant::UnseenSiblingsStay, unseen_siblings_stay::check(key, state, &self.facts));
            let (broken, returned) = deleted_values_stay_away::check(key, state, &self.facts);
            self.facts.returned_by_retry += returned;
            self.all(Invariant::DeletedValuesStayAway, broken);
            self.all(Invariant::OneRequestOneWrite, one_request_one_write::check(key, state, &self.facts));
        }
    }
}

/// Whether a write removes a damaged record. That is no reaping, and `damage_heals` judges what follows.
fn is_discard(write: &Write) -> bool {
    write.was_damaged && write.new.is_none()
}
