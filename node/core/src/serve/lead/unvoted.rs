//! A leader that nobody has voted for. Each node takes the first member that it reaches for the leader, and
//! that one acknowledges writes which only its own disk has. So a partition of the network makes two
//! leaders, and what one of them has acknowledged is lost when they meet again.
//!
//! People choose this when they create a cluster, to see what the votes and the terms are for.

use super::Lead;
use crate::base::id::Incarnation;
use crate::data::causality::State;
use crate::data::minting::Minting;
use crate::placement::layout::{Layout, Leader};
use crate::serve::coordinator::Forwards;
use crate::shared::Shared;

impl Lead {
    /// Looks for the first of the healthiest members that this node hears. A later one follows only after a while, because no
    /// node hears any other when it has just started. `is_lost`: the present leader is away for good.
    pub(super) fn choose_unvoted(
        &mut self,
        shared: &mut Shared,
        minting: &mut Minting,
        forwards: &mut Forwards,
        is_lost: bool,
    ) {
        let (me, seen) = (shared.me(), minting.seen_term);
        let Some(leader) = shared.leader() else { return };
        let members = shared.layout.as_ref().map(Layout::in_order).unwrap_or_default();
        let is_there = |node: &Incarnation| *node == me || self.hears(shared, *node);
        let place = |node: Incarnation| members.iter().position(|member| *member == node);
        let Some(first) = members.iter().copied().filter(is_there).min_by_key(|node| shared.health_of(*node)) else {
            return;
        };
        let is_overtaken = first == me && seen > leader.term;
        let is_later =
            (shared.health_of(first), place(first)) > (shared.health_of(leader.incarnation), place(leader.incarnation));
        if (first != leader.incarnation && (!is_later || is_lost)) || is_overtaken {
            let term = seen.max(leader.term) + u64::from(first == me);
            let leader = Leader { incarnation: first, term, since_ms: shared.wall_ms(), is_unsafe: true };
            let before = shared.leader();
            shared.unvoted = Some(leader);
            self.begin_term(shared, minting, forwards, before);
        }
    }
}

/// Whether nobody votes for leaders in this cluster.
fn is_unvoted(shared: &Shared) -> bool {
    shared.leader().is_some_and(|leader| leader.is_unsafe)
}

/// Takes a newer term if `state` has a write of one. Otherwise what this leader writes next would lose
/// against it.
pub(super) fn outdo(shared: &mut Shared, minting: &mut Minting, state: &State) {
    if is_unvoted(shared) {
        minting.see_term(state);
        let seen = minting.seen_term;
        if let Some(leader) = shared.leader().filter(|leader| seen > leader.term) {
            shared.unvoted = Some(Leader { term: seen + 1, ..leader });
            minting.begin_term(seen + 1);
        }
    }
}
