//! A leader that nobody has voted for. Each node takes the first member that it reaches for the leader, and
//! that one acknowledges writes which only its own disk has. So a partition of the network makes two
//! leaders, and what one of them has acknowledged is lost when they meet again.
//!
//! People choose this when they create a cluster, to see what the votes and the terms are for.

use crate::base::id::Incarnation;
use crate::data::causality::State;
use crate::node::Node;
use crate::placement::layout::{Layout, Leader};

impl Node {
    /// Whether nobody votes for leaders in this cluster.
    fn is_unvoted(&self) -> bool {
        self.shared.leader().is_some_and(|leader| leader.is_unsafe)
    }

    /// Looks for the first member that this node hears. A later one follows only after a while, because no
    /// node hears any other when it has just started. `is_lost`: the present leader is away for good.
    pub(super) fn choose_unvoted(&mut self, is_lost: bool) {
        let (me, seen) = (self.shared.me(), self.minting.seen_term);
        let Some(leader) = self.shared.leader() else { return };
        let members = self.shared.layout.as_ref().map(Layout::in_order).unwrap_or_default();
        let is_there = |node: &Incarnation| *node == me || self.hears(*node);
        let place = |node: Incarnation| members.iter().position(|member| *member == node);
        let Some(first) = members.iter().copied().find(is_there) else { return };
        let is_overtaken = first == me && seen > leader.term;
        let is_later = place(first) > place(leader.incarnation);
        if (first != leader.incarnation && (!is_later || is_lost)) || is_overtaken {
            let term = seen.max(leader.term) + u64::from(first == me);
            let leader = Leader { incarnation: first, term, since_ms: self.shared.wall_ms(), is_unsafe: true };
            let before = self.shared.leader();
            self.shared.unvoted = Some(leader);
            self.begin_term(before);
        }
    }

    /// Takes a newer term if `state` has a write of one. Otherwise what this leader writes next would lose
    /// against it.
    pub(super) fn outdo(&mut self, state: &State) {
        if self.is_unvoted() {
            self.minting.see_term(state);
            let seen = self.minting.seen_term;
            if let Some(leader) = self.shared.leader().filter(|leader| seen > leader.term) {
                self.shared.unvoted = Some(Leader { term: seen + 1, ..leader });
                self.minting.begin_term(seen + 1);
            }
        }
    }
}
