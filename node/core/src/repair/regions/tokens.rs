//! Confirms the fencing tokens that gateways hand out. A node uses one only after a majority of its own region has
//! said that it is still a member.
//!
//! A node that was declared lost may live on and still reach the other region. It took no part in the later rounds of
//! reaping, so with a new token it could bring back what they have reaped.

use std::collections::BTreeSet;

use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::message::{FencingToken, Message, Relay, RelayKind};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// The question that is under way, if any.
#[derive(Debug, Default)]
pub(super) struct Tokens {
    open: Option<Question>,
}

#[derive(Debug)]
struct Question {
    op: u64,
    /// The tokens that had arrived before it, by region.
    tokens: Vec<(String, FencingToken)>,
    confirmed: BTreeSet<Incarnation>,
    again_at: Time,
}

impl Tokens {
    pub(super) fn wake(&self, shared: &Shared) -> Option<Time> {
        match &self.open {
            Some(question) => Some(question.again_at),
            None => unconfirmed(shared).next().map(|_| shared.now()),
        }
    }

    pub(super) fn tick(&mut self, shared: &mut Shared) {
        if self.wake(shared).is_none_or(|at| shared.now() < at) {
            return;
        }
        // A question that is repeated keeps its number, so a late answer counts.
        let question = self.open.get_or_insert_with(|| Question {
            tokens: unconfirmed(shared).map(|(name, token)| (name.clone(), token)).collect(),
            op: shared.outbox.new_op(Owner::Region).number,
            confirmed: BTreeSet::new(),
            again_at: Time(0),
        });
        question.again_at = shared.now().plus(shared.settings.replica_timeout_ms);
        let relay = Relay { op: question.op, region: Default::default(), kind: RelayKind::Confirm };
        for member in shared.other_members().into_iter().filter(|member| !question.confirmed.contains(member)) {
            shared.outbox.send(Release::Now, member, Message::Relay(relay.clone()));
        }
        self.on_confirmed(shared, shared.me(), relay.op);
    }

    pub(super) fn on_confirmed(&mut self, shared: &mut Shared, from: Incarnation, op: u64) {
        let is_decided = |question: &mut Question| {
            question.confirmed.extend((question.op == op).then_some(from));
            question.confirmed.len() >= shared.majority_of_members() || planted(Bug::TokenUnconfirmed)
        };
        for (name, token) in self.open.take_if(is_decided).into_iter().flat_map(|question| question.tokens) {
            if let Some(link) = shared.links.of.get_mut(&name).filter(|link| link.offered.is_some()) {
                link.token = Some(token);
            }
        }
    }
}

fn unconfirmed(shared: &Shared) -> impl Iterator<Item = (&String, FencingToken)> {
    let links = shared.links.of.iter().filter(|(_, link)| link.offered != link.token);
    links.filter_map(|(name, link)| Some((name, link.offered?)))
}
