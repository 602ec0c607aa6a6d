//! Finds new attempts in the states that nodes store and send, and checks what each of them wrote: its expiry, whether
//! its value has a time, and which provisional increments it has moved into a per-actor count.
//! Source: docs/values.md.

use driftkv_core::causality::{Dot, Kind, Part, Payload, State};
use driftkv_core::time::Time;

use super::story::{Attempt, Attempts, NAMES, Story, amount, place_of};
use super::{Broken, ValueCounts};
use crate::facts::Facts;
use crate::invariants::Invariant;
use crate::trace;
use crate::world::{index, is_node};

impl Story {
    /// Records the dots that no state has shown before. `clock`: the time at which they were minted, if that is known.
    pub fn learn(
        &mut self,
        state: &State,
        clock: Option<Time>,
        reap_after_ms: u64,
        facts: &Facts,
        counts: &mut ValueCounts,
    ) -> Option<Broken> {
        let mut new: Vec<(Dot, &Payload)> = Vec::new();
        for (dot, payload) in state.dots() {
            match self.payloads.get(&dot) {
                Some(known) if known == payload => {}
                Some(_) => return Some((Invariant::OneDotOneValue, format!("{} names two items", trace::dot(dot)))),
                None => new.push((dot, payload)),
            }
        }
        let (last, payload) = *new.last()?;
        self.payloads.extend(new.iter().map(|(dot, payload)| (*dot, (*payload).clone())));
        let saw = self.seen_by(&state.context());
        if !is_node(last.actor.incarnation) {
            counts.checkpoints += usize::from(payload.value.is_none());
            // Reaping has combined counts or written a checkpoint, which is no attempt of any write.
            self.merged.insert(Dot { counter: 0, ..last }, saw);
            return None;
        }
        let ids = [payload.request, payload.request.inverted()];
        let Some(write) = self.writes.iter().position(|write| ids.contains(&write.request)) else {
            return Some((Invariant::CountedOnce, format!("nobody has sent {}", trace::dot(last))));
        };
        let Some(bit) = (1 as Attempts).checked_shl(self.attempts.len() as u32) else {
            return Some((Invariant::CountedOnce, "writes are carried out more often than they were sent".to_owned()));
        };
        let attempt = self.attempt(write, &new, state, saw, facts);
        let broken = self.check_time(&attempt, payload).or_else(|| self.check_expiries(&attempt, clock?, facts));
        let broken = broken.or_else(|| self.note_joined(&attempt, &new, reap_after_ms, counts));
        let written = &mut self.writes[write];
        let passed_ms = written.began.iter().zip(&facts.clocks).map(|(then, now)| then.until(*now)).max();
        written.is_late |= (attempt.is_retry || written.attempts & self.after_expiry != 0)
            && written.attempts != 0
            && passed_ms >= Some(reap_after_ms);
        written.attempts |= bit;
        self.merged.insert(last, saw | bit);
        self.attempts.push(attempt);
        broken
    }

    /// The attempt that has minted the `new` dots of `state`.
    fn attempt(&self, write: usize, new: &[(Dot, &Payload)], state: &State, saw: Attempts, facts: &Facts) -> Attempt {
        let (dot, payload) = new[new.len() - 1];
        let mut expires_ms = [u64::MAX; NAMES.len()];
        for (_, payload) in new {
            let name = match payload.item() {
                Some(item) if matches!(item.part, Part::Baseline(_) | Part::Receipt) => None,
                Some(item) => place_of(&item.name),
                None => Some(0),
            };
            name.into_iter().for_each(|name| expires_ms[name] = payload.expires_ms.unwrap_or(u64::MAX));
        }
        let is_timed = self.is_map || matches!(payload.kind, Kind::Timed(_));
        // A plain put covers what its read has found. Its own replica may have got more since.
        let covers = match self.is_map {
            true => saw,
            false if is_timed || payload.value.is_none() => self.which(saw, |other| !state.shows(other.dot)),
            false => 0,
        };
        let found = std::array::from_fn(|name| self.certain_values(name, saw, fastest(facts)) & covers);
        Attempt {
            write,
            dot,
            clock: facts.clocks[index(dot.actor.incarnation)],
            saw,
            covers,
            found,
            lost_to: [0; NAMES.len()],
            expires_ms,
            is_retry: payload.request != self.writes[write].request,
            is_timed,
            has_joined: false,
            is_after_hold: false,
        }
    }

    /// A plain value has a time exactly if the node that its client asked says that the last write wins.
    fn check_time(&self, attempt: &Attempt, payload: &Payload) -> Option<Broken> {
        let write = &self.writes[attempt.write];
        let is_asked_for = write.terms.iter().any(|terms| terms.is_timed == attempt.is_timed);
        (!self.is_map && payload.value.is_some() && !is_asked_for).then(|| {
            (Invariant::LastWriteWins, format!("write {} is {:?}, against its settings", write.number(), payload.kind))
        })
    }

    /// A value lives as long as its request or its settings say. An increment takes the expiry of its counter, if
    /// that lives.
    fn check_expiries(&self, attempt: &Attempt, clock: Time, facts: &Facts) -> Option<Broken> {
        let write = &self.writes[attempt.write];
        let is_right = |name: usize| {
            let expires_ms = attempt.expires_ms[name];
            let at = |ttl_ms: u64| if ttl_ms == 0 { u64::MAX } else { clock.0 + ttl_ms };
            let is_own = write.terms.iter().any(|terms| at(terms.ttl_ms) == expires_ms);
            if write.digit(name).is_none() || write.removes(name) {
                return is_own || write.value(name).is_none();
            }
            let earlier = self.which(attempt.saw, |other| self.writes[other.write].digit(name).is_some());
            let is_taken =
                expires_ms > clock.0 && self.which(earlier, |other| other.expires_ms[name] == expires_ms) != 0;
            let maybe_gone = self.removed(name, attempt.saw) | self.expired(name, earlier, fastest(facts));
            let lives = self.each(earlier).any(|(_, other)| self.writes[other.write].attempts & maybe_gone == 0);
            is_taken || (is_own && !lives)
        };
        let name = (0..NAMES.len()).find(|name| !is_right(*name))?;
        let what = format!("write {} at {} expires at {}", write.number(), clock.0, attempt.expires_ms[name]);
        Some((Invariant::ExpiriesAreKept, what))
    }

    /// Notes the retries of the same writer whose amounts are now in its per-actor count. They must be old enough.
    fn note_joined(
        &mut self,
        attempt: &Attempt,
        new: &[(Dot, &Payload)],
        reap_after_ms: u64,
        counts: &mut ValueCounts,
    ) -> Option<Broken> {
        for item in new.iter().filter_map(|(_, payload)| payload.item()) {
            let (Part::ActorCount(sum), Some(name)) = (&item.part, place_of(&item.name)) else { continue };
            for other in self.attempts.iter_mut().filter(|other| other.is_retry && other.dot.actor == attempt.dot.actor)
            {
                let write = &self.writes[other.write];
                let is_in_actor_count = write.digit(name).is_some_and(|digit| sum.total / amount(name, digit) % 4 > 0);
                if is_in_actor_count && !std::mem::replace(&mut other.has_joined, true) {
                    counts.joined += 1;
                    if other.clock.until(attempt.clock) < reap_after_ms {
                        return Some((Invariant::CountedOnce, format!("write {} joins a tally early", write.number())));
                    }
                }
            }
        }
        None
    }
}

/// What the fastest clock shows.
pub(super) fn fastest(facts: &Facts) -> u64 {
    facts.clocks.iter().max().map_or(0, |clock| clock.0)
}
