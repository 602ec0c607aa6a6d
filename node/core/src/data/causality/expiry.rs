//! What lives of a state at a time of the wall clock. A *dead writer* is an actor of which no value lives: it
//! has only covered events, tombstones and expired values.
//!
//! Invariant: an expired value is never dropped alone. Its record may be all that covers an older value.

use super::{Actor, Context, Payload, State};
use crate::base::planted::{Bug, planted};

impl Payload {
    /// Whether this is a value that has expired at `wall_ms`.
    pub fn is_expired(&self, wall_ms: u64) -> bool {
        self.expires_ms.is_some_and(|at| at <= wall_ms)
    }

    /// Whether reads show it at `wall_ms`.
    pub fn lives(&self, wall_ms: u64) -> bool {
        self.lives_until() > wall_ms
    }

    /// From when on reads do not show it.
    pub(crate) fn lives_until(&self) -> u64 {
        if self.value.is_some() { self.expires_ms.unwrap_or(u64::MAX) } else { 0 }
    }
}

impl State {
    /// The siblings that live at `wall_ms`. Dots with the same request id and the same value are one sibling,
    /// because a retry may have written the value twice. The later expiry counts then. Of the values
    /// that have a time, only the newest shows. The others always do, because their writers were promised siblings.
    pub fn live(&self, wall_ms: u64) -> Vec<Payload> {
        self.siblings(wall_ms).into_iter().cloned().collect()
    }

    /// How many they are.
    pub fn live_count(&self, wall_ms: u64) -> usize {
        self.siblings(wall_ms).len()
    }

    /// Whether it has a value, a field or a count, even an expired one.
    pub fn has_value(&self) -> bool {
        self.dots().any(|(_, payload)| payload.value.is_some())
    }

    fn siblings(&self, wall_ms: u64) -> Vec<&Payload> {
        let mut live: Vec<&Payload> = self.dots().map(|(_, p)| p).filter(|p| p.lives(wall_ms)).collect();
        // Dots come in their order, so the later one wins a tie.
        if let Some(newest) = live.iter().copied().filter(|p| p.time().is_some()).max_by_key(|p| p.time()) {
            live.retain(|p| std::ptr::eq(*p, newest) || (p.time().is_none() && !planted(Bug::TimedHidesPlain)));
        }
        live.sort_unstable_by_key(|&p| (p.request, &p.value, u64::MAX - p.lives_until()));
        live.dedup_by(|a, b| (a.request, &a.value) == (b.request, &b.value));
        live
    }

    /// The context that covers what has expired at `wall_ms`. A context cannot pass a value that lives, so it
    /// leaves out what the same actor wrote after one.
    pub(crate) fn expired(&self, wall_ms: u64) -> Context {
        let tops = self.actors.iter().filter_map(|(actor, entry)| {
            let dead = entry.by_counter().take_while(|dots| !dots.iter().any(|(_, p)| p.lives(wall_ms)));
            let (top, _) = dead.flatten().filter(|(_, p)| p.is_expired(wall_ms)).last()?;
            Some((*actor, *top))
        });
        Context(tops.collect())
    }

    /// Each writer, with the time from which on it is dead. That is 0 if it has no value, and `u64::MAX` if
    /// one of them never expires.
    pub(crate) fn writers(&self) -> impl Iterator<Item = (Actor, u64)> {
        self.actors
            .iter()
            .map(|(actor, entry)| (*actor, entry.dots.iter().map(|(_, p)| p.lives_until()).max().unwrap_or(0)))
    }

    /// Forgets a writer. What it has covered comes back if anybody still holds it.
    pub(crate) fn forget(&mut self, writer: Actor) {
        self.actors.remove(&writer);
    }
}
