//! Searches for an order in which one Redis server would have given all the replies that the clients heard.
//!
//! A key may go at any moment once the fastest clock has reached its deadline, but it never returns. A watched
//! transaction runs only on the value that its client had read. Each write of unknown outcome doubles the search. So
//! answers count even if their client has given up, and writes that no disk ever had are left out.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::effect::{Failure, Reply};
use driftkv_core::id::RequestId;
use driftkv_core::redis::{Frame, Outcome, Type, Value};
use driftkv_core::time::Time;

use super::clients::Wish;
use crate::invariants::Invariant;
use crate::invariants::redis::model::Model;
use crate::trace;
use crate::world::World;

/// The search gives up after so many states, and the run fails.
const STATES_MAX: usize = 1 << 20;

/// The places that a search has been: the operations that are done, and the value.
type Seen = BTreeSet<(u128, Option<(Type, BTreeMap<Bytes, Bytes>, Option<u64>)>)>;

#[derive(Debug)]
struct Operation {
    id: RequestId,
    wish: Wish,
    start: Time,
    /// `None` while the outcome is unknown.
    end: Option<(Time, Outcome)>,
    /// What the fastest clock showed at the end.
    fastest_ms: u64,
}

impl Operation {
    /// The value after it, or `None` if it cannot have run on `before`.
    fn after(&self, before: &Option<Value>) -> Option<Option<Value>> {
        let (outcome, wish) = (self.end.as_ref().map(|(_, outcome)| outcome), &self.wish);
        let Some(transaction) = &wish.transaction else {
            return matches!(outcome, Some(Outcome::Read(read)) if read.value == *before).then(|| before.clone());
        };
        if wish.watched.as_ref().is_some_and(|read| read.value != *before) {
            return None;
        }
        // A deadline that has passed ends the key in the middle of its transaction, which only ever ends with one.
        let model = Model::run(before.clone(), &transaction.steps, 0);
        let fits = match outcome {
            Some(Outcome::Ran(replies)) => model.has_replies(replies),
            Some(outcome) => *outcome == Outcome::AppliedBefore,
            None => model.value != *before,
        };
        fits.then_some(model.value)
    }

    /// Whether its answer says that it has changed nothing, if it fits a value and leaves that as it is.
    fn is_like_a_read(&self) -> bool {
        let is_refusal = |reply: &Frame| matches!(reply, Frame::Nil | Frame::Error(_) | Frame::Integer(0));
        match &self.end {
            Some((_, Outcome::Ran(replies))) => replies.iter().all(is_refusal),
            _ => self.wish.transaction.is_none(),
        }
    }

    fn end(&self) -> Option<Time> {
        self.end.as_ref().map(|(at, _)| *at)
    }
}

/// The operations that may have had an effect or shown one, by their tokens.
#[derive(Debug, Default)]
pub struct History(BTreeMap<u64, Operation>);

impl History {
    /// Records a request.
    pub fn asked(&mut self, token: u64, id: RequestId, wish: Wish, now: Time) {
        self.0.insert(token, Operation { id, wish, start: now, end: None, fastest_ms: u64::MAX });
    }

    /// Records an answer.
    pub fn heard(&mut self, token: u64, outcome: &Result<Reply, Failure>, world: &World) {
        let Some(operation) = self.0.get_mut(&token) else { return };
        match outcome {
            // A write may change the version and leave the value, so only scenes can tell that an abort is wrong.
            Ok(Reply::Redis { outcome: Outcome::Aborted, .. }) if operation.wish.watched.is_some() => {
                self.0.remove(&token);
            }
            Ok(Reply::Redis { outcome, .. }) => {
                operation.end = Some((world.now, outcome.clone()));
                operation.fastest_ms = world.judge.facts.clocks.iter().max().map_or(0, |clock| clock.0);
            }
            Err(failure) if !failure.maybe_applied() => drop(self.0.remove(&token)),
            _ => {}
        }
    }

    /// Reports a write whose outcome is unknown, if there is one.
    pub fn require_outcomes(&self, world: &mut World) {
        if let Some((token, _)) = self.0.iter().find(|(_, operation)| operation.end.is_none()) {
            let what = format!("client {token} does not learn the outcome of its write");
            world.judge.breach(Invariant::RepliesAreExact, what);
        }
    }

    /// Reports each key whose history has no order. Returns how many operations were answered.
    pub fn judge(&self, world: &mut World, invariant: Invariant) -> usize {
        for key in self.0.values().map(|operation| operation.wish.key).collect::<BTreeSet<_>>() {
            let counts = |it: &&Operation| it.wish.key == key && (it.end.is_some() || world.judge.has_written(it.id));
            let mut history: Vec<&Operation> = self.0.values().filter(counts).collect();
            // Nodes mostly answer in the order in which they work, so the search tries that order first.
            history.sort_by_key(|operation| (operation.end.is_none(), operation.end()));
            let mut seen = Seen::new();
            let is_found = |width| {
                seen.clear();
                has_order(&history, width, 0, &None, &mut seen)
            };
            if ![1, 2, 4, 8, usize::MAX].into_iter().any(is_found) {
                let verdict = if seen.len() < STATES_MAX { "is not linearizable" } else { "is too hard to judge" };
                let lines: Vec<String> = history.iter().map(|operation| line(operation)).collect();
                world.judge.breach(invariant, format!("key {key} {verdict}:{}", lines.concat()));
            }
        }
        self.0.values().filter(|operation| operation.end.is_some()).count()
    }
}

fn line(Operation { id, wish, start, end, .. }: &Operation) -> String {
    let what = wish.transaction.as_ref().map_or_else(|| "read".to_owned(), trace::transaction);
    format!("\n  p{} from {}: {what}, until {end:?}", id.0 >> 64, start.0)
}

/// Whether the operations that are not in `done` have an order from this value on. Of those that were answered, only
/// the first `width` may come next. A narrow search is quick, and mostly enough.
fn has_order(history: &[&Operation], width: usize, done: u128, value: &Option<Value>, seen: &mut Seen) -> bool {
    let left = || history.iter().enumerate().filter(|(i, _)| done >> i & 1 == 0);
    let Some(first_end) = left().filter_map(|(_, operation)| operation.end()).min() else { return true };
    let place = (done, value.clone().map(|value| (value.kind, value.fields, value.expires_ms)));
    if seen.len() >= STATES_MAX || !seen.insert(place) {
        return false;
    }
    let ready = || left().filter(|(_, operation)| operation.start <= first_end);
    // A read changes nothing, so no order is lost if it comes as early as it can.
    if let Some((i, _)) = ready().find(|(_, it)| it.is_like_a_read() && it.after(value).as_ref() == Some(value)) {
        return has_order(history, width, done | 1 << i, value, seen);
    }
    let expires_ms = value.as_ref().and_then(|value| value.expires_ms);
    let near = ready().enumerate().filter(|(place, (_, operation))| *place < width || operation.end.is_none());
    near.map(|(_, next)| next).any(|(i, operation)| {
        let expired = expires_ms.is_some_and(|at_ms| at_ms <= operation.fastest_ms).then_some(&None);
        let mut afters = [value].into_iter().chain(expired).filter_map(|before| operation.after(before));
        afters.any(|after| has_order(history, width, done | 1 << i, &after, seen))
    })
}
