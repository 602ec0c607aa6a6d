//! Searches for an order in which one server would have given all the answers that clients have heard.
//! Registers, maps and Redis keys each bring their own operations.

use std::collections::BTreeSet;

use driftkv_core::time::Time;

/// The search gives up after so many states, and the run fails.
const STATES_MAX: usize = 1 << 20;

/// An operation on one key, with its answer.
pub trait Linearizable {
    /// What the key holds. The default is what it holds at first.
    type State: Default;
    /// What tells two states apart.
    type Id: Ord;

    fn id_of(state: &Self::State) -> Self::Id;
    /// When it began, and when it was answered. An operation without an answer may run at any later time, or never.
    fn span(&self) -> (Time, Option<Time>);
    /// Whether its answer fits `state` and says that it has changed nothing.
    fn only_reads(&self, state: &Self::State) -> bool;
    /// The states that it may leave, or none if it cannot have run on `before`.
    fn successors(&self, before: &Self::State) -> Vec<Self::State>;
}

/// Judges at most 128 operations. The error is the verdict, as the end of a sentence.
pub fn check<'a, O: Linearizable + 'a>(history: impl IntoIterator<Item = &'a O>) -> Result<(), &'static str> {
    let mut history: Vec<&O> = history.into_iter().collect();
    // Nodes mostly answer in the order in which they work, so the search tries that order first.
    history.sort_by_key(|operation| operation.span().1.unwrap_or(Time(u64::MAX)));
    let mut seen = BTreeSet::new();
    for width in [1, 2, 4, 8, usize::MAX] {
        seen.clear();
        if has_order(&history, width, 0, &O::State::default(), &mut seen) {
            return Ok(());
        }
    }
    Err(if seen.len() < STATES_MAX { "is not linearizable" } else { "is too hard to judge" })
}

/// Whether the operations that are not in `done` have an order from this state on. Of those that were answered, only
/// the first `width` may come next. A narrow search is quick, and mostly enough.
fn has_order<O: Linearizable>(
    history: &[&O],
    width: usize,
    done: u128,
    state: &O::State,
    seen: &mut BTreeSet<(u128, O::Id)>,
) -> bool {
    let left = || history.iter().enumerate().filter(|(i, _)| done >> i & 1 == 0);
    let Some(first_end) = left().filter_map(|(_, operation)| operation.span().1).min() else { return true };
    if seen.len() >= STATES_MAX || !seen.insert((done, O::id_of(state))) {
        return false;
    }
    let ready = || left().filter(|(_, operation)| operation.span().0 <= first_end);
    // A read changes nothing, so no order is lost if it comes as early as it can.
    if let Some((i, _)) = ready().find(|(_, operation)| operation.only_reads(state)) {
        return has_order(history, width, done | 1 << i, state, seen);
    }
    let mut near = ready().enumerate().filter(|(place, (_, operation))| *place < width || operation.span().1.is_none());
    near.any(|(_, (i, operation))| {
        operation.successors(state).iter().any(|next| has_order(history, width, done | 1 << i, next, seen))
    })
}
