//! How a member votes on the proposals of others, as an acceptor of Paxos.
//!
//! Invariant: a promise or a vote leaves only when it is on disk.
//! Not here: the rules of the votes (`chain`).

use bytes::Bytes;

use super::{LayoutChanges, is_next, next_version};
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::Store;
use crate::placement::chain::Ballot;
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::Message;
use crate::shared::outbox::Release;

impl LayoutChanges {
    pub(crate) fn on_prepare(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        version: u64,
        ballot: Ballot,
    ) {
        if !may_vote(shared, from, version) {
            return;
        }
        let promise = self.acceptor.prepare(ballot);
        let promise = promise.map(|accepted| Message::Promise { version, ballot, accepted });
        self.send_vote(store, shared, from, version, ballot, promise);
    }

    pub(crate) fn on_accept(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        from: Incarnation,
        version: u64,
        ballot: Ballot,
        layout: Bytes,
    ) {
        if !is_next(shared, &layout) {
            shared.outbox.observe(Event::MalformedMessage(from));
        } else if may_vote(shared, from, version) {
            let vote = self.acceptor.accept(ballot, layout).map(|()| Message::Accepted { version, ballot });
            self.send_vote(store, shared, from, version, ballot, vote);
        }
    }

    /// Sends what this member has promised or accepted once it is on disk, or says that somebody else was
    /// promised more.
    fn send_vote(
        &self,
        store: &mut dyn Store,
        shared: &mut Shared,
        to: Incarnation,
        version: u64,
        ballot: Ballot,
        vote: Result<Message, Ballot>,
    ) {
        if vote.is_ok() {
            self.save(store, shared);
        }
        let answer = vote.unwrap_or_else(|promised| Message::Outvoted { version, ballot, promised });
        shared.outbox.send(if planted(Bug::VoteBeforeSync) { Release::Now } else { Release::AfterSync }, to, answer);
    }
}

/// Whether this member may vote on `version`. If not, tells `from` or asks it what is newer.
fn may_vote(shared: &mut Shared, from: Incarnation, version: u64) -> bool {
    let next = next_version(shared);
    if version < next && next > 0 {
        shared.give_layout(from);
    } else if version > next {
        shared.outbox.send(Release::Now, from, Message::LayoutAsk);
    }
    let is_member = shared.layout.as_ref().is_some_and(|layout| layout.member(from).is_some());
    let is_ready = shared.not_ready().is_none() || planted(Bug::VoteBeforeFence);
    is_ready && is_member && (version == next || planted(Bug::VoteForOtherVersion))
}
