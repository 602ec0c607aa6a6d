//! Which value of a key counts in a cluster with a leader. There the dots of a key have an order, and the
//! newest one wins.
//! Not here: how the leader writes (`lead`).

use crate::data::causality::{Dot, Epoch, Payload, State};

/// In clusters with a leader, the upper 24 bits of an epoch's number hold the term, so that dots sort by term.
/// That is enough for 16 million changes of the layout.
pub(super) const TERM_SHIFT: u32 = 40;

/// The term in which the dots of `epoch` were minted; 0 in a leaderless cluster.
pub(crate) fn term_of(epoch: Epoch) -> u64 {
    epoch.number >> TERM_SHIFT
}

/// The newest event of a state, with what it wrote.
pub(crate) fn winner(state: &State) -> Option<(Dot, &Payload)> {
    let rank = |dot: &Dot| (term_of(dot.actor.epoch), dot.actor.epoch, dot.counter);
    state.dots().max_by_key(|(dot, _)| rank(dot))
}

/// What a read shows of a state: the winner, if it lives at `wall_ms`.
pub(crate) fn live(state: &State, wall_ms: u64) -> Vec<Payload> {
    winner(state).map(|(_, payload)| payload.clone()).filter(|payload| payload.lives(wall_ms)).into_iter().collect()
}
