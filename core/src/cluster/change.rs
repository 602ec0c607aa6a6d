//! How a node takes part in a change of the layout: it votes, and it proposes what an operator asks for.
//! See `docs/design.md`, Changing the layout.
//!
//! - Every answer waits for the sync of what it says. The votes of the proposer itself are answers too.
//! - A member votes only on the version after its own layout, and only once it has passed the rollback
//!   fence. Whoever is older or newer gets the newest layout.
//!
//! Invariant: one change at a time is under way at a node, and its operator has an answer after
//! `CHANGE_MS`.
//! Not here: the rules of the votes (`chain`), how all members get the layout that was chosen
//! (`change/spread`), and what a new layout does (`bootstrap`).

mod consent;
mod spread;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;

use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::base::time::Time;
use crate::node::Node;
use crate::placement::chain::{Acceptor, Ballot, LAYOUT_LEVEL, Proposer, Vote};
use crate::placement::layout::{Layout, Order};
use crate::shared::effect::{AdminReply, Effect, Event};
use crate::shared::message::Message;
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

const RECORD: &[u8] = b"chain";
/// How long a change may take until its operator is told that nobody knows the outcome.
const CHANGE_MS: u64 = 3_500;
/// How long the members may take to answer in one round.
const ROUND_MS: u64 = 500;
/// How long a proposer that was outvoted waits at least before it tries again, and how much longer at
/// most. Two that wait equally long could outvote each other for ever.
const PAUSE_MS: (u64, u64) = (50, 450);
/// How many operators may wait until the changes of others are over.
const WAITING_MAX: usize = 16;
/// How often the chosen layout is sent to members that do not have it yet.
const SPREAD_MS: u64 = 250;

/// What this node has promised, and the changes that it proposes.
#[derive(Debug, Default)]
pub(crate) struct Chain {
    acceptor: Acceptor,
    /// The highest round that this boot has used or heard of.
    last_round: u64,
    change: Option<Change>,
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
    Order(Order, u64),
    /// To lead.
    Lead,
}

impl Ask {
    pub(crate) fn new(token: u64, expected_version: u64, order: Order, at_ms: u64, now: Time) -> Ask {
        Ask { token: Some(token), expected_version, wants: Wants::Order(order, at_ms), until: now.plus(CHANGE_MS) }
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
    wish: Layout,
    /// What is asked again if a step of a move takes the version.
    again: Option<Ask>,
    /// Whether the wish differs from the layout that this node had.
    is_new: bool,
    until: Time,
    /// When the next step is due, whatever happens.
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

impl Chain {
    /// Whether this node neither proposes a change nor has one waiting.
    pub(crate) fn is_idle(&self) -> bool {
        self.change.is_none() && self.waiting.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn promised(&self) -> Ballot {
        self.acceptor.promised()
    }
}

impl Node {
    /// Reads what this member has promised. That is void if the layout has changed since.
    pub(crate) fn load_chain(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        if let Some(bytes) = store.get(Space::Meta, RECORD)? {
            let (version, acceptor) =
                Acceptor::decode(bytes).map_err(|e| StoreError(format!("damaged record of the chain: {}", e.0)))?;
            if version == self.next_version() {
                self.chain.acceptor = acceptor;
            }
        }
        Ok(())
    }

    fn next_version(&self) -> u64 {
        self.shared.layout.as_ref().map_or(0, |layout| layout.version.saturating_add(1))
    }

    fn save_chain(&self, store: &mut dyn Store) {
        store.put(Space::Meta, Bytes::from_static(RECORD), self.chain.acceptor.encode(self.next_version()));
    }

    /// Begins a change of the layout. Returns the answer if it is known at once.
    pub(crate) fn propose(&mut self, store: &mut dyn Store, ask: Ask) -> Option<AdminReply> {
        let refused = |why: &str| Some(AdminReply::Refused(why.to_owned()));
        if let Some(why) = self.shared.not_ready() {
            return refused(&format!("this node cannot propose a layout: {why}"));
        }
        if self.chain.change.is_some() {
            if self.chain.waiting.len() >= WAITING_MAX {
                return refused("this node is busy with other changes of the layout; try again");
            }
            self.chain.waiting.push_back(ask);
            return None;
        }
        let layout = self.shared.layout.as_ref()?;
        let wish = match &ask.wants {
            Wants::Order(order, at_ms) => self.wish(layout, order, *at_ms),
            Wants::Lead => self
                .may_lead()
                .and_then(|()| layout.led_by(self.shared.me(), self.shared.wall_ms()).map_err(|e| e.to_string())),
        };
        let wish = match wish {
            Ok(wish) => wish,
            Err(why) => return refused(&why),
        };
        // Order: a change can be repeated after it was made, although the version is another one by then.
        let is_new = !wish.decides_like(layout);
        if is_new && !(layout.decided..=layout.version).contains(&ask.expected_version) {
            return Some(AdminReply::Outrun { version: layout.version });
        }
        if is_new && let Some(why) = self.who_cannot_follow(&wish) {
            return refused(&why);
        }
        let now = self.shared.now();
        // Without a change, the layout may still be missing on most disks.
        let (wish, step) = match is_new {
            true => (wish, Step::Pausing),
            false => (layout.clone(), Step::Spreading(BTreeSet::new())),
        };
        self.chain.change =
            Some(Change { token: ask.token, wish, is_new, until: ask.until, at: now, step, again: Some(ask) });
        match is_new {
            true => self.begin_round(store),
            false if self.chain.adopting.is_none() => self.layout_is_durable(),
            false => {}
        }
        None
    }

    /// Proposes this node as the leader. Nobody waits for the outcome.
    pub(crate) fn propose_to_lead(&mut self, store: &mut dyn Store) {
        let version = self.shared.layout.as_ref().map_or(0, |layout| layout.version);
        let _ = self.propose(store, Ask::to_lead(None, version, self.shared.now()));
    }

    /// Proposes the next steps of moves. Nobody waits for the outcome.
    pub(crate) fn propose_steps(&mut self, store: &mut dyn Store, wish: Layout) {
        let (at, until) = (self.shared.now(), self.shared.now().plus(CHANGE_MS));
        self.chain.change =
            Some(Change { token: None, wish, again: None, is_new: true, until, at, step: Step::Pausing });
        self.begin_round(store);
    }

    /// Names the members that keep the layout from changing. From version 2 on, a node that cannot change
    /// the layout cannot read it either.
    fn who_cannot_follow(&self, wish: &Layout) -> Option<String> {
        let layout =
            self.shared.layout.as_ref().filter(|layout| layout.version == 1 && !planted(Bug::OldMembersIgnored))?;
        // No old release can have joined a cluster with a leader.
        if layout.leader.is_some() {
            return None;
        }
        let stays = |node| node != self.shared.me() && wish.member(node).is_some();
        let others = || layout.members.iter().filter(|member| stays(member.incarnation));
        let named = |is_it: &dyn Fn(Option<u32>) -> bool| {
            let names = others().filter(|member| is_it(self.shared.peers.level(member.incarnation)));
            names.map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ")
        };
        let old = named(&|level| level.is_some_and(|level| level < LAYOUT_LEVEL));
        let absent = named(&|level| level.is_none());
        match (old.is_empty(), absent.is_empty()) {
            (true, true) => None,
            (false, _) => Some(format!(
                "the layout can change once no node runs an older release; upgrade {old}, and repeat this"
            )),
            (true, false) => Some(format!(
                "the first change of a layout needs all nodes; start {absent}, and repeat this once they are connected"
            )),
        }
    }

    /// Asks all members to promise a new ballot, this node included.
    fn begin_round(&mut self, store: &mut dyn Store) {
        let (me, version, now) = (self.shared.me(), self.next_version(), self.shared.now());
        let Some(layout) = &self.shared.layout else { return };
        let voters: BTreeSet<Incarnation> = layout.members.iter().map(|member| member.incarnation).collect();
        let round = self.chain.acceptor.promised().round.max(self.chain.last_round).saturating_add(1);
        self.chain.last_round = round;
        let ballot = Ballot { round, nonce: self.shared.settings.seed, proposer: me };
        let Some(wish) = self.chain.change.as_ref().map(|change| change.wish.encode()) else { return };
        let Ok(accepted) = self.chain.acceptor.prepare(ballot) else { return };
        self.save_chain(store);
        let own = self.own_answer(false, accepted);
        voters.iter().filter(|to| **to != me).for_each(|to| {
            self.shared.outbox.send(Hold::Now, *to, Message::Prepare { version, ballot });
        });
        if let Some(change) = &mut self.chain.change {
            change.step = Step::Voting { proposer: Proposer::new(ballot, wish, voters), own };
            change.at = now.plus(ROUND_MS);
        }
    }

    fn own_answer(&mut self, is_vote: bool, accepted: Option<Vote>) -> OwnAnswer {
        let op = self.shared.outbox.new_op(Owner::Change);
        self.shared.opened_in_batch(op);
        OwnAnswer { op: op.number, is_synced: false, is_vote, accepted }
    }

    /// Whether this member may vote on `version`. If not, tells `from` or asks it what is newer.
    fn may_vote(&mut self, from: Incarnation, version: u64) -> bool {
        let next = self.next_version();
        if version < next && next > 0 {
            self.shared.give_layout(from);
        } else if version > next {
            self.shared.outbox.send(Hold::Now, from, Message::LayoutAsk);
        }
        let is_member = self.shared.layout.as_ref().is_some_and(|layout| layout.member(from).is_some());
        let is_ready = self.shared.not_ready().is_none() || planted(Bug::VoteBeforeFence);
        is_ready && is_member && (version == next || planted(Bug::VoteForOtherVersion))
    }

    pub(crate) fn on_prepare(&mut self, store: &mut dyn Store, from: Incarnation, version: u64, ballot: Ballot) {
        if !self.may_vote(from, version) {
            return;
        }
        let promise = self.chain.acceptor.prepare(ballot);
        let promise = promise.map(|accepted| Message::Promise { version, ballot, accepted });
        self.send_vote(store, from, version, ballot, promise);
    }

    pub(crate) fn on_accept(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        version: u64,
        ballot: Ballot,
        layout: Bytes,
    ) {
        if !self.is_next(&layout) {
            self.shared.outbox.observe(Event::MalformedMessage(from));
        } else if self.may_vote(from, version) {
            let vote = self.chain.acceptor.accept(ballot, layout).map(|()| Message::Accepted { version, ballot });
            self.send_vote(store, from, version, ballot, vote);
        }
    }

    /// Sends what this member has promised or accepted once it is on disk, or says that somebody else was
    /// promised more.
    fn send_vote(
        &mut self,
        store: &mut dyn Store,
        to: Incarnation,
        version: u64,
        ballot: Ballot,
        vote: Result<Message, Ballot>,
    ) {
        if vote.is_ok() {
            self.save_chain(store);
        }
        let answer = vote.unwrap_or_else(|promised| Message::Outvoted { version, ballot, promised });
        self.shared.outbox.send(if planted(Bug::VoteBeforeSync) { Hold::Now } else { Hold::Batch }, to, answer);
    }

    /// Whether these bytes are a layout of this cluster. What is chosen must be one for every member.
    fn is_next(&self, layout: &Bytes) -> bool {
        let decoded = Layout::decode(layout.clone());
        decoded.is_ok_and(|layout| layout.cluster_id == self.shared.cluster_id() && self.shared.fits_settings(&layout))
    }

    pub(crate) fn on_promise(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        version: u64,
        ballot: Ballot,
        accepted: Option<Vote>,
    ) {
        if version != self.next_version() {
            return;
        }
        if accepted.as_ref().is_some_and(|(_, layout)| !self.is_next(layout)) {
            self.shared.outbox.observe(Event::MalformedMessage(from));
            return;
        }
        let Some(Change { step: Step::Voting { proposer, .. }, .. }) = &mut self.chain.change else { return };
        let Some(layout) = proposer.promised(from, ballot, accepted) else { return };
        let own = match self.chain.acceptor.accept(ballot, layout.clone()) {
            Ok(()) => {
                self.save_chain(store);
                Some(self.own_answer(true, None))
            }
            // Somebody else was promised more in the meantime.
            Err(_) => None,
        };
        if let Some(Change { step: Step::Voting { own: place, .. }, .. }) = &mut self.chain.change {
            own.into_iter().for_each(|own| *place = own);
        }
        for to in self.shared.other_members() {
            self.shared.outbox.send(Hold::Now, to, Message::Accept { version, ballot, layout: layout.clone() });
        }
    }

    pub(crate) fn on_accepted(
        &mut self,
        store: &mut dyn Store,
        from: Incarnation,
        version: u64,
        ballot: Ballot,
    ) -> Result<(), StoreError> {
        if version != self.next_version() {
            return Ok(());
        }
        let Some(Change { step: Step::Voting { proposer, .. }, .. }) = &mut self.chain.change else { return Ok(()) };
        let Some(chosen) = proposer.accepted(from, ballot) else { return Ok(()) };
        let chosen =
            Layout::decode(chosen).map_err(|e| StoreError(format!("a layout was chosen that is none: {}", e.0)))?;
        self.adopt(store, chosen)
    }

    pub(crate) fn on_outvoted(&mut self, version: u64, ballot: Ballot, promised: Ballot) {
        self.chain.last_round = self.chain.last_round.max(promised.round);
        let is_ours = |proposer: &Proposer| proposer.ballot() == ballot;
        let at = self.shared.now().plus(self.pause_ms());
        if version == self.next_version()
            && let Some(change) = &mut self.chain.change
            && matches!(&change.step, Step::Voting { proposer, .. } if is_ours(proposer))
        {
            (change.step, change.at) = (Step::Pausing, at);
        }
    }

    /// A random time that differs from node to node and from round to round.
    fn pause_ms(&self) -> u64 {
        PAUSE_MS.0 + self.shared.mixed(self.chain.last_round) % PAUSE_MS.1
    }

    /// The commit of `op` is on disk. It may have held this node's own answer, or a new layout.
    pub(crate) fn on_chain_synced(&mut self, op: u64) {
        if self.chain.adopting == Some(op) {
            self.chain.adopting = None;
            self.layout_is_durable();
        }
        if let Some(Change { step: Step::Voting { own, .. }, .. }) = &mut self.chain.change
            && own.op == op
        {
            own.is_synced = true;
        }
    }

    /// Takes the next step of a change if one is due.
    pub(crate) fn tick_chain(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        self.count_own_answer(store)?;
        let now = self.shared.now();
        if self.chain.change.is_none()
            && let Some(ask) = self.chain.waiting.pop_front()
        {
            let token = ask.token;
            let is_late = now >= ask.until;
            let busy = || AdminReply::Refused("other changes of the layout took too long; try again".to_owned());
            let reply = if is_late { Some(busy()) } else { self.propose(store, ask) };
            for (token, reply) in token.into_iter().zip(reply) {
                self.shared.outbox.push(Hold::Batch, Effect::AdminReply { token, reply });
            }
        }
        let Some(change) = self.chain.change.as_ref().filter(|change| now >= change.at.min(change.until)) else {
            return Ok(());
        };
        if now >= change.until {
            let why = "too few members answered in time. The change may still happen: look at the layout before you repeat it";
            self.end_change(AdminReply::Unknown(why.to_owned()));
            return Ok(());
        }
        match change.step {
            Step::Spreading(_) => self.spread(),
            Step::Pausing | Step::Voting { .. } => self.begin_round(store),
        }
        Ok(())
    }

    /// When the next step of a change is due, if one is under way.
    pub(crate) fn chain_wake(&self) -> Option<Time> {
        let Some(change) = &self.chain.change else { return self.chain.waiting.front().map(|_| self.shared.now()) };
        let is_synced = matches!(&change.step, Step::Voting { own, .. } if own.is_synced);
        Some(if is_synced { self.shared.now() } else { change.at.min(change.until) })
    }

    fn count_own_answer(&mut self, store: &mut dyn Store) -> Result<(), StoreError> {
        let Some(Change { step: Step::Voting { proposer, own }, .. }) = &mut self.chain.change else { return Ok(()) };
        if !std::mem::take(&mut own.is_synced) && !planted(Bug::OwnVoteUnsynced) {
            return Ok(());
        }
        let (ballot, accepted, is_vote) = (proposer.ballot(), own.accepted.take(), own.is_vote);
        let (me, version) = (self.shared.me(), self.next_version());
        if is_vote {
            return self.on_accepted(store, me, version, ballot);
        }
        self.on_promise(store, me, version, ballot, accepted);
        Ok(())
    }

    fn end_change(&mut self, reply: AdminReply) {
        if let Some(token) = self.chain.change.take().and_then(|change| change.token) {
            self.shared.outbox.push(Hold::Batch, Effect::AdminReply { token, reply });
        }
    }
}
