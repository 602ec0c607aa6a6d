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
use crate::run::linearizable::{self, Linearizable};
use crate::trace;
use crate::world::World;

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
            return matches!(outcome, Some(Outcome::Read(read)) if Self::id_of(&read.value) == Self::id_of(before))
                .then(|| before.clone());
        };
        if wish.watched.as_ref().is_some_and(|read| Self::id_of(&read.value) != Self::id_of(before)) {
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
        let is_refusal = |reply: &Frame| {
            matches!(reply, Frame::Nil | Frame::Error(_) | Frame::Integer(0)) || *reply == Frame::Array(Vec::new())
        };
        match &self.end {
            Some((_, Outcome::Ran(replies))) => replies.iter().all(is_refusal),
            _ => self.wish.transaction.is_none(),
        }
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
                operation.fastest_ms = world.facts().clocks.iter().max().map_or(0, |clock| clock.0);
            }
            Err(failure) if !failure.maybe_applied() => drop(self.0.remove(&token)),
            _ => {}
        }
    }

    /// Reports a write whose outcome is unknown, if there is one.
    pub fn require_outcomes(&self, world: &mut World) {
        if let Some((token, _)) = self.0.iter().find(|(_, operation)| operation.end.is_none()) {
            let what = format!("client {token} does not learn the outcome of its write");
            world.breach(Invariant::RepliesAreExact, what);
        }
    }

    /// Reports each key whose history has no order. Returns how many operations were answered.
    pub fn judge(&self, world: &mut World, invariant: Invariant) -> usize {
        for key in self.0.values().map(|operation| operation.wish.key).collect::<BTreeSet<_>>() {
            let counts = |it: &&Operation| it.wish.key == key && (it.end.is_some() || world.judge().has_written(it.id));
            let history: Vec<&Operation> = self.0.values().filter(counts).collect();
            if let Err(verdict) = linearizable::check(history.iter().copied()) {
                let lines: Vec<String> = history.iter().map(|operation| line(operation)).collect();
                world.breach(invariant, format!("key {key} {verdict}:{}", lines.concat()));
            }
        }
        self.0.values().filter(|operation| operation.end.is_some()).count()
    }
}

fn line(Operation { id, wish, start, end, .. }: &Operation) -> String {
    let what = wish.transaction.as_ref().map_or_else(|| "read".to_owned(), trace::transaction);
    format!("\n  p{} from {}: {what}, until {end:?}", id.0 >> 64, start.0)
}

impl Linearizable for Operation {
    type State = Option<Value>;
    type Id = Option<(Type, Vec<(Bytes, Bytes)>, Option<u64>)>;

    /// The names in a list are private to whoever has pushed.
    fn id_of(value: &Option<Value>) -> Self::Id {
        let Value { kind, fields, expires_ms } = value.as_ref()?;
        let name = |name: &Bytes| if *kind == Type::List { Bytes::new() } else { name.clone() };
        Some((*kind, fields.iter().map(|(it, field)| (name(it), field.clone())).collect(), *expires_ms))
    }

    fn span(&self) -> (Time, Option<Time>) {
        (self.start, self.end.as_ref().map(|(at, _)| *at))
    }

    fn only_reads(&self, value: &Option<Value>) -> bool {
        self.is_like_a_read() && self.after(value).as_ref() == Some(value)
    }

    fn successors(&self, value: &Option<Value>) -> Vec<Option<Value>> {
        let expires_ms = value.as_ref().and_then(|value| value.expires_ms);
        let expired = expires_ms.is_some_and(|at_ms| at_ms <= self.fastest_ms).then_some(&None);
        [value].into_iter().chain(expired).filter_map(|before| self.after(before)).collect()
    }
}
