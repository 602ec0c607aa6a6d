//! How a node takes part in a change of the layout: it votes, and it proposes what an operator asks for.
//! See `docs/design.md`, Changing the layout.
//!
//! 1. `driftkv layout`, `driftkv up` or the operator sends an order to the admin port of any member.
//! 2. That member makes the next layout (`layout/edit`), unless it would put data at risk (`change/safety`).
//! 3. The members vote on it by Paxos (`change/vote`).
//! 4. When a majority has accepted it, the proposer adopts it (`bootstrap/adopt`) and gives it to the others
//!    (`change/spread`). Each driver then dials the new addresses.
//!
//! Two rules hold for all votes:
//! - Every answer waits for the sync of what it says. The votes of the proposer itself are answers too.
//! - A member votes only on the version after its own layout, and only once it has passed the rollback
//!   fence. Whoever is older or newer gets the newest layout.
//!
//! Invariant: one change at a time is under way at a node, and its operator has an answer after
//! `CHANGE_MS`.
//! Not here: the rules of the votes without disk and time (`chain`), and their model check (`chain/model`).

mod caches;
mod latency;
mod safety;
mod spread;
mod vote;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;

use crate::base::feature::Feature;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::base::time::Time;
use crate::placement::chain::{Acceptor, Ballot, Proposer, Vote};
use crate::placement::layout::{Layout, Order};
use crate::shared::Shared;
use crate::shared::effect::{AdminReply, Effect, Event};
use crate::shared::message::Message;
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;
use latency::Latency;
use safety::may_lead;
pub(crate) use safety::next_layout;

const RECORD: &[u8] = b"chain";
/// How long a change may take until its operator is told that nobody knows the outcome.
const CHANGE_MS: u64 = 3_500;
/// How many operators may wait until the changes of others are over.
const WAITING_MAX: usize = 16;
/// How often the chosen layout is sent to members that do not have it yet.
const SPREAD_MS: u64 = 250;

/// What this node has promised, and the changes that it proposes.
#[derive(Debug, Default)]
pub(crate) struct LayoutChanges {
    acceptor: Acceptor,
    /// The highest round that this boot has used or heard of.
    last_round: u64,
    change: Option<Change>,
    latency: Latency,
    /// What other operators have asked this node for in the meantime, in order.
    waiting: VecDeque<Ask>,
    /// The operation whose commit brings the newest layout to the disk, while it is not synced.
    adopting: Option<u64>,
    /// Who gave that layout, and waits to hear that it is on this disk.
    givers: BTreeSet<Incarnation>,
}

/// What an operator asks for, or this node itself.
#[derive(Debug)]
pub(crate) struct Ask {
    /// `None`: nobody waits for the answer.
    token: Option<u64>,
    expected_version: u64,
    wants: Wants,
    /// When the answer must be there.
    until: Time,
}

#[derive(Debug)]
enum Wants {
    /// Changes of members, at this time in milliseconds since 1970.
    Order(Box<Order>, u64),
    /// To lead.
    Lead,
}

impl Ask {
    pub(crate) fn new(token: u64, expected_version: u64, order: Order, at_ms: u64, now: Time) -> Ask {
        Ask {
            token: Some(token),
            expected_version,
            wants: Wants::Order(Box::new(order), at_ms),
            until: now.plus(CHANGE_MS),
        }
    }

    /// This node wants to lead from the version after `expected_version` on.
    pub(crate) fn to_lead(token: Option<u64>, expected_version: u64, now: Time) -> Ask {
        Ask { token, expected_version, wants: Wants::Lead, until: now.plus(CHANGE_MS) }
    }
}

/// A change that is under way.
#[derive(Debug)]
struct Change {
    token: Option<u64>,
    proposal: Layout,
    /// What is asked again if a step of a move takes the version.
    again: Option<Ask>,
    /// Whether the proposal differs from the layout that this node had.
    is_new: bool,
    until: Time,
    /// When a pause ends, or the chosen layout is sent again.
    at: Time,
    step: Step,
}

#[derive(Debug)]
enum Step {
    /// Waits before the next round.
    Pausing,
    Voting {
        proposer: Proposer,
        own: OwnAnswer,
    },
    /// The layout is chosen. These members have it on disk.
    Spreading(BTreeSet<Incarnation>),
}

/// This node's answer to itself. It counts when the commit of `op` is synced.
#[derive(Debug)]
struct OwnAnswer {
    op: u64,
    is_synced: bool,
    /// Whether it is a vote, and not a promise.
    is_vote: bool,
    /// What had been accepted before the promise.
    accepted: Option<Vote>,
}

impl LayoutChanges {
    /// Whether this node neither proposes a change nor has one waiting.
    pub(crate) fn is_idle(&self) -> bool {
        self.change.is_none() && self.waiting.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn promised(&self) -> Ballot {
        self.acceptor.promised()
    }

    /// Reads what this member has promised. That is void if the layout has changed since.
    pub(crate) fn load(&mut self, store: &dyn Store, shared: &Shared) -> Result<(), StoreError> {
        if let Some(bytes) = store.get(Space::Meta, RECORD)? {
            let (version, acceptor) =
                Acceptor::decode(bytes).map_err(|e| StoreError(format!("damaged record of the chain: {}", e.0)))?;
            if version == next_version(shared) {
                self.acceptor = acceptor;
            }
        }
        Ok(())
    }

    fn save(&self, store: &mut dyn Store, shared: &Shared) {
        store.put(Space::Meta, Bytes::from_static(RECORD), self.acceptor.encode(next_version(shared)));
    }

    /// Begins a change of the layout. Returns the answer if it is known at once.
    pub(crate) fn propose(&mut self, store: &mut dyn Store, shared: &mut Shared, ask: Ask) -> Option<AdminReply> {
        let refused = |why: &str| Some(AdminReply::Refused(why.to_owned()));
        if let Some(why) = shared.not_ready() {
            return refused(&format!("this node cannot propose a layout: {why}"));
        }
        if self.change.is_some() {
            if self.waiting.len() >= WAITING_MAX {
                return refused("this node is busy with other changes of the layout; try again");
            }
            self.waiting.push_back(ask);
            return None;
        }
        let layout = shared.layout.as_ref()?;
        let proposal = match &ask.wants {
            Wants::Order(order, at_ms) => next_layout(store, shared, layout, order, *at_ms),
            Wants::Lead => {
                may_lead(shared).and_then(|()| layout.led_by(shared.me(), shared.wall_ms()).map_err(|e| e.to_string()))
            }
        };
        let proposal = match proposal {
            Ok(proposal) => proposal,
            Err(why) => return refused(&why),
        };
        // Order: a change can be repeated after it was made, although the version is another one by then.
        let is_new = !proposal.decides_like(layout);
        if is_new && !(layout.decided..=layout.version).contains(&ask.expected_version) {
            return Some(AdminReply::Outrun { version: layout.version });
        }
        if is_new && let Some(why) = who_cannot_follow(shared, &proposal) {
            return refused(&why);
        }
        let now = shared.now();
        // Without a change, the layout may still be missing on most disks.
        let (proposal, step) = match is_new {
            true => (proposal, Step::Pausing),
            false => (layout.clone(), Step::Spreading(BTreeSet::new())),
        };
        self.change =
            Some(Change { token: ask.token, proposal, is_new, until: ask.until, at: now, step, again: Some(ask) });
        match is_new {
            true => self.begin_round(store, shared),
            false if self.adopting.is_none() => self.layout_is_durable(shared),
            false => {}
        }
        None
    }

    /// Proposes this node as the leader, unless it is doing so. Nobody waits for the outcome.
    pub(crate) fn propose_to_lead(&mut self, store: &mut dyn Store, shared: &mut Shared) {
        if let Some(Change { again: Some(Ask { wants: Wants::Lead, .. }), step, .. }) = &self.change
            && !matches!(step, Step::Spreading(_))
        {
            return;
        }
        let version = shared.layout.as_ref().map_or(0, |layout| layout.version);
        let _ = self.propose(store, shared, Ask::to_lead(None, version, shared.now()));
    }

    /// Proposes the next steps of moves, of joining a region or of eviction. Nobody waits for the outcome.
    pub(crate) fn propose_steps(&mut self, store: &mut dyn Store, shared: &mut Shared, proposal: Layout) {
        let (at, until) = (shared.now(), shared.now().plus(CHANGE_MS));
        self.change = Some(Change { token: None, proposal, again: None, is_new: true, until, at, step: Step::Pausing });
        self.begin_round(store, shared);
    }

    /// Asks all members to promise a new ballot, this node included.
    fn begin_round(&mut self, store: &mut dyn Store, shared: &mut Shared) {
        let (me, version, now) = (shared.me(), next_version(shared), shared.now());
        let Some(layout) = &shared.layout else { return };
        let voters: BTreeSet<Incarnation> = layout.members.iter().map(|member| member.incarnation).collect();
        let round = self.acceptor.promised().round.max(self.last_round).saturating_add(1);
        self.last_round = round;
        let ballot = Ballot { round, nonce: shared.settings.seed, proposer: me };
        let Some(proposal) = self.change.as_ref().map(|change| change.proposal.encode()) else { return };
        let Ok(accepted) = self.acceptor.prepare(ballot) else { return };
        self.save(store, shared);
        let own = own_answer(shared, false, accepted);
        voters.iter().filter(|to| **to != me).for_each(|to| {
            shared.outbox.send(Release::Now, *to, Message::Prepare { version, ballot });
        });
        self.latency.begin_phase(ballot, own.op, now);
        if let Some(change) = &mut self.change {
            change.step = Step::Voting { proposer: Proposer::new(ballot, proposal, voters), own };
        }
    }

    pub(crate) fn on_promise(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        version: u64,
        ballot: Ballot,
        accepted: Option<Vote>,
    ) {
        if version != next_version(shared) {
            return;
        }
        if accepted.as_ref().is_some_and(|(_, layout)| !is_next(shared, layout)) {
            shared.outbox.observe(Event::MalformedMessage(from));
            return;
        }
        self.latency.on_answer(ballot, shared.now());
        let Some(Change { step: Step::Voting { proposer, .. }, .. }) = &mut self.change else { return };
        let Some(layout) = proposer.promised(from, ballot, accepted) else { return };
        let own = match self.acceptor.accept(ballot, layout.clone()) {
            Ok(()) => {
                self.save(store, shared);
                Some(own_answer(shared, true, None))
            }
            // Somebody else was promised more in the meantime.
            Err(_) => None,
        };
        if let Some(Change { step: Step::Voting { own: place, .. }, .. }) = &mut self.change {
            own.into_iter().for_each(|own| *place = own);
            self.latency.begin_phase(ballot, place.op, shared.now());
        }
        for to in shared.other_members() {
            shared.outbox.send(Release::Now, to, Message::Accept { version, ballot, layout: layout.clone() });
        }
    }

    /// Counts a vote. Returns the layout if it is now chosen, and the node must adopt it.
    pub(crate) fn on_accepted(
        &mut self,
        shared: &Shared,
        from: Incarnation,
        version: u64,
        ballot: Ballot,
    ) -> Result<Option<Layout>, StoreError> {
        if version != next_version(shared) {
            return Ok(None);
        }
        self.latency.on_answer(ballot, shared.now());
        let Some(Change { step: Step::Voting { proposer, .. }, .. }) = &mut self.change else { return Ok(None) };
        let Some(chosen) = proposer.accepted(from, ballot) else { return Ok(None) };
        let chosen =
            Layout::decode(chosen).map_err(|e| StoreError(format!("a layout was chosen that is none: {}", e.0)))?;
        Ok(Some(chosen))
    }

    pub(crate) fn on_outvoted(&mut self, shared: &Shared, version: u64, ballot: Ballot, promised: Ballot) {
        self.last_round = self.last_round.max(promised.round);
        let is_ours = |proposer: &Proposer| proposer.ballot() == ballot;
        self.latency.on_answer(ballot, shared.now());
        let at = shared.now().plus(self.latency.pause_ms(shared.mixed(self.last_round)));
        if version == next_version(shared)
            && let Some(change) = &mut self.change
            && matches!(&change.step, Step::Voting { proposer, .. } if is_ours(proposer))
        {
            (change.step, change.at) = (Step::Pausing, at);
        }
    }

    /// The commit of `op` is on disk. It may have held this node's own answer, or a new layout.
    pub(crate) fn on_synced(&mut self, shared: &mut Shared, op: u64) {
        self.latency.on_synced(op, shared.now());
        if self.adopting == Some(op) {
            self.adopting = None;
            self.layout_is_durable(shared);
        }
        if let Some(Change { step: Step::Voting { own, .. }, .. }) = &mut self.change
            && own.op == op
        {
            own.is_synced = true;
        }
    }

    /// When a change is given up. One that holds nobody up has the time for several slow rounds. A new one would
    /// begin without a pause, and outvote its rival.
    fn end_of(&self, change: &Change) -> Time {
        let is_awaited = change.token.is_some() || !self.waiting.is_empty();
        change.until.plus(if is_awaited { 0 } else { self.latency.grace_ms() })
    }

    /// When its next step is due, whatever happens.
    fn due_of(&self, change: &Change) -> Time {
        let is_voting = matches!(change.step, Step::Voting { .. });
        self.end_of(change).min(if is_voting { self.latency.phase_end() } else { change.at })
    }

    /// Takes the next step of a change if one is due.
    pub(crate) fn tick(&mut self, store: &mut dyn Store, shared: &mut Shared) {
        let now = shared.now();
        if self.change.is_none()
            && let Some(ask) = self.waiting.pop_front()
        {
            let token = ask.token;
            let is_late = now >= ask.until;
            let busy = || AdminReply::Refused("other changes of the layout took too long; try again".to_owned());
            let reply = if is_late { Some(busy()) } else { self.propose(store, shared, ask) };
            for (token, reply) in token.into_iter().zip(reply) {
                shared.outbox.push(Release::AfterSync, Effect::AdminReply { token, reply });
            }
        }
        let Some(change) = self.change.as_ref().filter(|change| now >= self.due_of(change)) else {
            return;
        };
        if now >= self.end_of(change) {
            let why = "too few members answered in time. The change may still happen: look at the layout before you repeat it";
            self.end_change(shared, AdminReply::Unknown(why.to_owned()));
            return;
        }
        match change.step {
            Step::Spreading(_) => self.spread(shared),
            Step::Pausing | Step::Voting { .. } => self.begin_round(store, shared),
        }
    }

    /// When the next step of a change is due, if one is under way.
    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        let Some(change) = &self.change else { return self.waiting.front().map(|_| shared.now()) };
        let is_synced = matches!(&change.step, Step::Voting { own, .. } if own.is_synced);
        Some(if is_synced { shared.now() } else { self.due_of(change) })
    }

    /// Counts this node's own answer once it is synced. Returns the layout if it is now chosen.
    pub(crate) fn count_own_answer(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
    ) -> Result<Option<Layout>, StoreError> {
        let Some(Change { step: Step::Voting { proposer, own }, .. }) = &mut self.change else { return Ok(None) };
        if !std::mem::take(&mut own.is_synced) && !planted(Bug::OwnVoteUnsynced) {
            return Ok(None);
        }
        let (ballot, accepted, is_vote) = (proposer.ballot(), own.accepted.take(), own.is_vote);
        let (me, version) = (shared.me(), next_version(shared));
        if is_vote {
            return self.on_accepted(shared, me, version, ballot);
        }
        self.on_promise(store, shared, me, version, ballot, accepted);
        Ok(None)
    }

    fn end_change(&mut self, shared: &mut Shared, reply: AdminReply) {
        if let Some(token) = self.change.take().and_then(|change| change.token) {
            shared.outbox.push(Release::AfterSync, Effect::AdminReply { token, reply });
        }
    }
}

fn next_version(shared: &Shared) -> u64 {
    shared.layout.as_ref().map_or(0, |layout| layout.version.saturating_add(1))
}

/// Names the members that keep the layout from changing. From version 2 on, a node that cannot change
/// the layout cannot read it either.
fn who_cannot_follow(shared: &Shared, proposal: &Layout) -> Option<String> {
    let layout = shared.layout.as_ref().filter(|layout| layout.version == 1 && !planted(Bug::OldMembersIgnored))?;
    // No old release can have joined a cluster with a leader.
    if layout.leader.is_some() {
        return None;
    }
    let stays = |node| node != shared.me() && proposal.member(node).is_some();
    let others = || layout.members.iter().filter(|member| stays(member.incarnation));
    let named = |answer: Option<bool>| {
        let names = others().filter(|member| shared.peer_has(member.incarnation, Feature::LayoutChanges) == answer);
        names.map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let old = named(Some(false));
    let absent = named(None);
    match (old.is_empty(), absent.is_empty()) {
        (true, true) => None,
        (false, _) => {
            Some(format!("the layout can change once no node runs an older release; upgrade {old}, and repeat this"))
        }
        (true, false) => Some(format!(
            "the first change of a layout needs all nodes; start {absent}, and repeat this once they are connected"
        )),
    }
}

fn own_answer(shared: &mut Shared, is_vote: bool, accepted: Option<Vote>) -> OwnAnswer {
    let op = shared.outbox.new_op(Owner::Change);
    shared.opened_in_batch(op);
    OwnAnswer { op: op.number, is_synced: false, is_vote, accepted }
}

/// Whether these bytes are a layout of this cluster. What is chosen must be one for every member.
fn is_next(shared: &Shared, layout: &Bytes) -> bool {
    let decoded = Layout::decode(layout.clone());
    decoded.is_ok_and(|layout| layout.cluster_id == shared.cluster_id() && shared.fits_settings(&layout))
}
