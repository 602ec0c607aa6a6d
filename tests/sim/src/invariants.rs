//! The invariants that must hold in every run. Each has a file of its own, which names its source.
//! The judge shows them everything that happens.
//! `make planted` proves that each invariant can fail.

use std::collections::BTreeMap;

use driftkv_core::causality::State;
use driftkv_core::config::ClusterConfig;
use driftkv_core::effect::{AdminReply, Event, Failure, Input, Reply, Request};
use driftkv_core::id::Key;
use driftkv_core::layout::Layout;
use driftkv_core::message::{Envelope, Message};
use driftkv_core::store::Space;

use crate::facts::{Facts, state_of};
use crate::run::FORGED;
use crate::world::disk::Write;

mod acknowledged_writes_stay;
pub mod backups_are_whole;
mod copies_are_kept;
mod copies_go_by_their_row;
mod deleted_values_stay_away;
mod forwarded_once;
mod hints_go_home;
mod honest_quorums;
mod layouts_are_agreed;
mod members_keep_the_rules;
mod monotonic_reads;
mod nothing_is_revived;
mod nothing_unsynced_shows;
mod one_dot_one_value;
mod one_request_one_write;
mod reaping_keeps_the_rules;
mod records_stay_small;
mod refusals_are_true;
mod retries_are_recognised;
mod states_only_grow;
mod unseen_siblings_stay;

/// The name of each invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// No acknowledged write is lost (`acknowledged_writes_stay.rs`).
    AcknowledgedWritesStay,
    /// No deleted value returns (`deleted_values_stay_away.rs`).
    DeletedValuesStayAway,
    /// No sibling disappears that no client has seen (`unseen_siblings_stay.rs`).
    UnseenSiblingsStay,
    /// A dot never names two values (`one_dot_one_value.rs`).
    OneDotOneValue,
    /// All dots of one request id are one write (`one_request_one_write.rs`).
    OneRequestOneWrite,
    /// All owners of a key store the same state once the faults have ended (`run/converge.rs`).
    ReplicasConverge,
    /// Every hint reaches its owner and is not deleted before (`hints_go_home.rs`,
    /// `run/converge.rs`).
    HintsGoHome,
    /// A monotonic read returns at least what earlier ones returned (`monotonic_reads.rs`).
    MonotonicReads,
    /// The counts of replicas in replies are true (`honest_quorums.rs`).
    HonestQuorums,
    /// A forwarded put is never forwarded again (`forwarded_once.rs`).
    ForwardedOnce,
    /// A node shows nothing before it is synced (`nothing_unsynced_shows.rs`).
    NothingUnsyncedShows,
    /// The state that a node stores for a key only grows (`states_only_grow.rs`).
    StatesOnlyGrow,
    /// Every request is answered, or given up at its deadline. No node keeps one forever
    /// (`run/converge.rs`).
    EveryRequestEnds,
    /// A node never halts as rolled back if its disk lost only unsynced data (docs/design.md,
    /// Identity and the rollback fence).
    NoFalseFence,
    /// Clients see what their quorums promise. The judges of real runs decide this
    /// (`run/history.rs`).
    PromisesAreKept,
    /// A retry of an applied put writes nothing, and another put with its request id is refused
    /// (`retries_are_recognised.rs`).
    RetriesAreRecognised,
    /// A context that the store has returned is never refused (docs/design.md, Causality).
    ContextsStayValid,
    /// No version names two layouts (`layouts_are_agreed.rs`).
    OneLayoutAVersion,
    /// What a member says about a version is on its disk, and a majority has accepted what is adopted
    /// (`layouts_are_agreed.rs`).
    VotesAreOnDisk,
    /// The layout changes only once all members run a release that can read it
    /// (`layouts_are_agreed.rs`).
    EveryMemberReadsIt,
    /// Under a leader, each key is a linearizable register with compare-and-set (`run/led.rs`).
    Linearizable,
    /// An eventual read of a follower misses nothing that is older than the answer admits (`run/led.rs`).
    AgesAreTrue,
    /// A write stays on as many readers as its client was told, however partitions move (`copies_are_kept.rs`).
    CopiesAreKept,
    /// Members that join, leave or are lost do only what they may (`members_keep_the_rules.rs`).
    MembersKeepTheRules,
    /// No member stores or shows again what reaped writers had covered (`nothing_is_revived.rs`).
    NothingIsRevived,
    /// Members grant and stamp only what they may (`reaping_keeps_the_rules.rs`).
    ReapingKeepsTheRules,
    /// All moves end and all lost nodes are removed once the faults have ended, also over slow links
    /// (`run/converge.rs`).
    MovesEnd,
    /// A put that was refused for certain has not written, and never does (`refusals_are_true.rs`).
    RefusalsAreTrue,
    /// Invented writers cannot make a record grow without limit (`records_stay_small.rs`).
    RecordsStaySmall,
}

impl Invariant {
    /// All invariants, in order.
    pub const ALL: [Invariant; 29] = [
        Invariant::AcknowledgedWritesStay,
        Invariant::DeletedValuesStayAway,
        Invariant::UnseenSiblingsStay,
        Invariant::OneDotOneValue,
        Invariant::OneRequestOneWrite,
        Invariant::ReplicasConverge,
        Invariant::HintsGoHome,
        Invariant::MonotonicReads,
        Invariant::HonestQuorums,
        Invariant::ForwardedOnce,
        Invariant::NothingUnsyncedShows,
        Invariant::StatesOnlyGrow,
        Invariant::EveryRequestEnds,
        Invariant::NoFalseFence,
        Invariant::PromisesAreKept,
        Invariant::RetriesAreRecognised,
        Invariant::ContextsStayValid,
        Invariant::OneLayoutAVersion,
        Invariant::VotesAreOnDisk,
        Invariant::EveryMemberReadsIt,
        Invariant::Linearizable,
        Invariant::AgesAreTrue,
        Invariant::CopiesAreKept,
        Invariant::MembersKeepTheRules,
        Invariant::NothingIsRevived,
        Invariant::ReapingKeepsTheRules,
        Invariant::MovesEnd,
        Invariant::RefusalsAreTrue,
        Invariant::RecordsStaySmall,
    ];
}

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

/// Watches one run and checks the invariants.
pub struct Judge {
    /// Everything that was seen.
    pub facts: Facts,
    /// All violations so far.
    pub breaches: Vec<Breach>,
    only: Option<Invariant>,
    /// Whether the cluster has a leader. What clients may expect is then judged elsewhere.
    is_led: bool,
    /// Whether owners have begun to change. `CopiesAreKept` then takes the place of `HonestQuorums`.
    pub has_moves: bool,
    /// Whether keys are reaped at once. Retries may then run again, and values go without a delete.
    pub is_reaping: bool,
    /// What was reaped.
    pub reaps: nothing_is_revived::Reaps,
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
            is_led: layout.leader.is_some(),
            has_moves: false,
            is_reaping: false,
            reaps: Default::default(),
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
            Invariant::HonestQuorums => !self.has_moves,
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

    /// A client sends a request to `node`.
    pub fn asked(&mut self, node: usize, token: u64, request: &Request) {
        self.refusals.asked(token, request);
        if self.is_led {
            return;
        }
        self.facts.ask(node, token, request);
        self.forwards.asked(node, request);
        self.reads.asked(token, request);
        self.reaps.asked(token, self.facts.clocks[node]);
        if !self.is_reaping {
            self.retries.asked(token, request, &self.facts);
        }
    }

    /// A node is about to step these inputs.
    pub fn steps(&mut self, node: usize, inputs: &[Input]) {
        if self.is_led {
            return;
        }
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
        let broken = self.layouts.sends(from, envelope);
        self.all(Invariant::VotesAreOnDisk, broken);
        if self.is_led {
            return;
        }
        self.quorums.sends(from, message);
        let broken = self.forwards.sends(from, to, message);
        self.all(Invariant::ForwardedOnce, broken);
        if let Message::Replicate(replicate) = message {
            self.state_seen(
                &replicate.key,
                &State::decode(replicate.state.clone()).expect("a node sends whole states"),
            );
        }
        let broken = self.retries.sends(from, to, message);
        self.all(Invariant::RetriesAreRecognised, broken);
        let broken = self.shown.sends(from, to, message, &self.facts);
        self.all(Invariant::NothingUnsyncedShows, broken);
        let broken = self.quorums.forward_reply(from, to, message, &self.facts, &self.forwards);
        self.all(Invariant::HonestQuorums, broken);
    }

    fn state_seen(&mut self, key: &Key, state: &State) {
        let broken = one_dot_one_value::check(key, state, &self.facts);
        self.all(Invariant::OneDotOneValue, broken);
        let broken = one_request_one_write::minted(key, state, &self.facts);
        self.all(Invariant::OneRequestOneWrite, broken);
        self.facts.note_state(key, state);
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
                && let Some((key, old, dropped)) = self.reaps.wrote(node, write, &mut self.facts)
            {
                self.all(Invariant::ReapingKeepsTheRules, self.grants.reaped(node, &key, &old, &dropped, &self.facts));
            } else {
                self.all(Invariant::StatesOnlyGrow, states_only_grow::check(node, write));
                self.all(Invariant::NothingIsRevived, nothing_is_revived::check(node, write, &self.facts));
            }
            let broken = self.refusals.wrote(write);
            self.all(Invariant::RefusalsAreTrue, broken);
            if self.is_led {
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
    }

    fn count_copies(&mut self) {
        let broken = self.facts.sent.keys().find_map(|request| copies_are_kept::check(*request, &self.facts));
        self.all(Invariant::CopiesAreKept, broken);
    }

    /// These writes of a node now survive every crash.
    pub fn synced(&mut self, node: usize, writes: &[Write]) {
        self.facts.note_synced(node, writes);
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
        self.all(Invariant::MembersKeepTheRules, members_keep_the_rules::observes(node, event, &self.facts));
        let broken = self.layouts.unread(event);
        self.all(Invariant::EveryMemberReadsIt, broken);
        let broken = self.layouts.observes(node, event);
        self.all(Invariant::VotesAreOnDisk, broken);
    }

    /// An operator receives an answer.
    pub fn told(&mut self, reply: &AdminReply) {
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
        if self.is_led {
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
        if let Err(Failure::BadContext(why)) = outcome.as_ref().map_err(Failure::cause)
            && token < FORGED
        {
            self.breach(Invariant::ContextsStayValid, format!("n{node} refuses a context: {why}"));
        }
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
