//! Sends the outcome of a request to its client, or to the node that has forwarded it.

use super::Shared;
use crate::placement::layout::Leader;
use crate::shared::effect::{Answerer, Failure, Origin, Reply};
use crate::shared::forwarded::encode_outcome;
use crate::shared::message::Message;
use crate::shared::outbox::Release;

impl Shared {
    /// Answers a request. In a cluster with a leader, a reply says who gave it.
    pub(crate) fn respond(&mut self, origin: Origin, release: Release, outcome: Result<Reply, Failure>) {
        let outcome = outcome.map(|mut reply| {
            self.pace.ended();
            // What a leader has confirmed is as new as can be.
            reply.by().is_none().then(|| *reply.by() = self.signature(Some(0)));
            reply
        });
        match origin {
            Origin::Own => {}
            Origin::Region { call, index } => self.links.merged.push((call, index, outcome.map(drop))),
            Origin::Client(token) => self.outbox.reply(release, token, outcome),
            Origin::Forwarded { from, op } => {
                let outcome = encode_outcome(&outcome);
                self.outbox.send(release, from, Message::ForwardReply { op, outcome, at: self.now() });
            }
        }
    }

    /// Signs an answer of this node, if the cluster has a leader.
    pub(crate) fn signature(&self, age_ms: Option<u64>) -> Option<Box<Answerer>> {
        let Leader { incarnation, term, is_unsafe, .. } = self.leader()?;
        let node = self.layout.as_ref()?.member(self.me())?.name.clone();
        Some(Box::new(Answerer { node, term, is_leader: incarnation == self.me(), is_unsafe, age_ms }))
    }
}
