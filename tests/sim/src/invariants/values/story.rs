//! The story of one key: the writes that clients sent, and the attempts in which coordinators carried them out.
//!
//! States travel whole. So a state that knows the dot of an attempt has merged everything that this attempt saw, and
//! the context of a state is enough to say which attempts it has merged. When reaping forgets a writer, the writers
//! that stay take over that knowledge.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::causality::{Actor, Context, Dot, Payload, State};
use driftkv_core::effect::{Achieved, Put, Write};
use driftkv_core::id::RequestId;
use driftkv_core::map::{Edit, Update};
use driftkv_core::time::Time;

use super::Broken;
use crate::facts::Facts;
use crate::invariants::Invariant;
use crate::world::MACHINES_MAX;
use crate::world::buckets::Terms;

/// The names that updates use. The value of a plain key stands under the first one.
pub const NAMES: [&str; 3] = ["", "a", "b"];
/// The most writes of a key, and how often each may be sent. Their attempts then fit into `Attempts`.
pub const WRITES_MAX: usize = 40;
/// See [`WRITES_MAX`].
pub const SENDS_MAX: u32 = 3;
/// The most increments of a counter. Their sum stays within 2^53.
pub const ADDS_MAX: u32 = 26;

/// A set of attempts, with one bit for each.
pub type Attempts = u128;

/// What increment number `digit` of a counter adds. The digits of a count in base 4 then say how often each
/// increment counts. The last counter counts down.
pub fn amount(name: usize, digit: u32) -> i64 {
    (if name == NAMES.len() - 1 { -1 } else { 1 }) << (2 * digit)
}

/// What a write does to one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Writes a value that no other write has.
    Put(Bytes),
    /// Adds the [`amount`] with this digit.
    Add(u32),
    /// Removes the field and the counter, or deletes a plain value.
    Remove,
}

/// What a request asks for, by the place of each name in [`NAMES`]. A plain put may do nothing to a map.
pub fn acts_of(put: &Put) -> Vec<(usize, Act)> {
    if !put.key.is_map() {
        return vec![(0, put.write.bytes().cloned().map_or(Act::Remove, Act::Put))];
    }
    let Write::Update(update) = &put.write else { return Vec::new() };
    let Update::Changes(changes) = update.decode().expect("clients send whole updates") else {
        return (0..NAMES.len()).map(|name| (name, Act::Remove)).collect();
    };
    let act = |edit| match edit {
        Edit::Put(value) => Act::Put(value),
        Edit::Add(amount) => Act::Add(i64::trailing_zeros(amount) / 2),
        Edit::Remove => Act::Remove,
        Edit::Import { .. } => unreachable!("the scripts with imports judge them without this oracle"),
    };
    changes.into_iter().filter_map(|change| Some((place_of(&change.name)?, act(change.edit)))).collect()
}

pub(super) fn place_of(name: &[u8]) -> Option<usize> {
    NAMES.iter().position(|known| known.as_bytes() == name)
}

/// A put or an update that a client has sent, once or several times.
#[derive(Debug)]
pub(super) struct Written {
    pub request: RequestId,
    pub acts: Vec<(usize, Act)>,
    /// The terms of each node that was asked.
    pub terms: Vec<Terms>,
    /// The clocks of all nodes when it was first sent.
    pub began: Vec<Time>,
    pub attempts: Attempts,
    /// The most primaries that an acknowledgement named; `None` if there was none.
    pub primaries: Option<u32>,
    /// Whether an attempt came later than the time after which keys are reaped.
    pub is_late: bool,
}

impl Written {
    pub fn number(&self) -> u128 {
        self.request.0 >> 64
    }

    pub fn digit(&self, name: usize) -> Option<u32> {
        self.acts
            .iter()
            .find_map(|(of, act)| if let (true, Act::Add(digit)) = (*of == name, act) { Some(*digit) } else { None })
    }

    pub fn value(&self, name: usize) -> Option<&Bytes> {
        self.acts
            .iter()
            .find_map(|(of, act)| if let (true, Act::Put(value)) = (*of == name, act) { Some(value) } else { None })
    }

    pub fn removes(&self, name: usize) -> bool {
        self.acts.contains(&(name, Act::Remove))
    }
}

/// One time that a coordinator has carried out a write.
#[derive(Debug)]
pub(super) struct Attempt {
    pub write: usize,
    /// Its newest dot.
    pub dot: Dot,
    /// The clock of its node.
    pub clock: Time,
    /// The attempts that its state had merged, and those of them that it may have replaced or removed.
    pub saw: Attempts,
    pub covers: Attempts,
    /// For each name, the values that certainly lived until this attempt replaced them.
    pub found: [Attempts; NAMES.len()],
    /// For each name, the values that were shown while this one certainly lived.
    pub lost_to: [Attempts; NAMES.len()],
    /// For each name, when what it wrote expires.
    pub expires_ms: [u64; NAMES.len()],
    pub is_retry: bool,
    /// Whether its values have a time.
    pub is_timed: bool,
    /// Whether it was a retry, and its writer has later moved its amount into a per-actor count.
    pub has_joined: bool,
    /// Whether it came after the hold of a backup that was restored. The copy of its node may then lack it.
    pub is_after_hold: bool,
}

/// All that has happened to one key.
#[derive(Debug)]
pub(super) struct Story {
    pub is_map: bool,
    pub writes: Vec<Written>,
    pub attempts: Vec<Attempt>,
    /// What a state has merged if it knows this dot. Not every dot has an entry.
    pub merged: BTreeMap<Dot, Attempts>,
    pub payloads: BTreeMap<Dot, Payload>,
    /// The attempts of the records that were reaped whole.
    pub after_expiry: Attempts,
    /// The attempts that each node has ever stored.
    pub held: [Attempts; MACHINES_MAX],
}

impl Story {
    pub fn new(is_map: bool) -> Story {
        let (merged, payloads) = (BTreeMap::new(), BTreeMap::new());
        Story {
            is_map,
            writes: Vec::new(),
            attempts: Vec::new(),
            merged,
            payloads,
            after_expiry: 0,
            held: [0; MACHINES_MAX],
        }
    }

    /// Records that a client sends `put`. Returns the place of its write.
    pub fn sent(&mut self, put: &Put, terms: Terms, facts: &Facts) -> usize {
        let at = self.writes.iter().position(|write| write.request == put.request).unwrap_or_else(|| {
            let (request, acts, began) = (put.request, acts_of(put), facts.clocks.clone());
            let terms = Vec::new();
            self.writes.push(Written { request, acts, terms, began, attempts: 0, primaries: None, is_late: false });
            self.writes.len() - 1
        });
        self.writes[at].terms.push(terms);
        at
    }

    /// These attempts, each with its bit.
    pub fn each(&self, set: Attempts) -> impl Iterator<Item = (Attempts, &Attempt)> {
        let rests = std::iter::successors(Some(set), |rest| Some(rest & rest.wrapping_sub(1)));
        rests.map_while(|rest| Some((rest & rest.wrapping_neg(), self.attempts.get(rest.trailing_zeros() as usize)?)))
    }

    /// Those of these attempts that pass a test.
    pub fn which(&self, set: Attempts, passes: impl Fn(&Attempt) -> bool) -> Attempts {
        self.each(set).filter(|(_, attempt)| passes(attempt)).fold(0, |set, (bit, _)| set | bit)
    }

    /// The newest dot of `actor` up to `counter` that has an entry.
    pub fn entry(&self, actor: Actor, counter: u64) -> Option<(&Dot, &Attempts)> {
        self.merged.range(Dot { actor, counter: 0 }..=Dot { actor, counter }).next_back()
    }

    /// The attempts that a state with this context has merged.
    pub fn seen_by(&self, context: &Context) -> Attempts {
        context.0.iter().filter_map(|(actor, top)| self.entry(*actor, *top)).fold(0, |seen, (_, more)| seen | more)
    }

    /// What a state has merged if it has any attempt of this write.
    pub fn common_to(&self, write: usize) -> Attempts {
        self.each(self.writes[write].attempts).map(|(bit, attempt)| attempt.saw | bit).reduce(|a, b| a & b).unwrap_or(0)
    }

    pub fn has_expiry(&self) -> bool {
        self.attempts.iter().any(|attempt| attempt.expires_ms != [u64::MAX; NAMES.len()])
    }

    /// A record changes from `old` to `new`. If it forgets a writer, all members have agreed that no older state is
    /// left. So each state that knows one of the other writers stems from `old`.
    pub fn bequeath(&mut self, old: &State, new: &State) {
        let context = old.context();
        if context.0.keys().all(|actor| new.top(*actor) > 0) {
            return;
        }
        let seen = self.seen_by(&context);
        for (actor, counter) in context.0 {
            self.merged.insert(Dot { actor, counter }, seen);
        }
    }

    /// A reader removes its record. Returns what that had merged.
    pub fn expire(&mut self, old: &State) -> Attempts {
        let seen = self.seen_by(&old.context());
        self.after_expiry |= seen;
        seen
    }

    /// A client hears that its write is done. `owed`: the earlier writes that its read must have found.
    pub fn acknowledged(&mut self, at: usize, achieved: &Achieved, owed: &[usize]) -> Option<Broken> {
        let write = &mut self.writes[at];
        write.primaries = write.primaries.max(Some(achieved.primaries));
        let write = &self.writes[at];
        let holders = self.held.iter().filter(|held| **held & write.attempts != 0).count() as u32;
        if holders < achieved.primaries.max(1) {
            let what =
                format!("write {} is acknowledged with {achieved:?}, and {holders} nodes had it", write.number());
            return Some((Invariant::ChangesStay, what));
        }
        let (_, attempt) = self.each(write.attempts).next().filter(|_| write.terms.len() == 1)?;
        let (invariant, found) = match self.is_map {
            true => (Invariant::RemovedForGood, attempt.saw),
            false if attempt.is_timed => (Invariant::LastWriteWins, attempt.covers),
            false => return None,
        };
        let (_, what) = self.lacks(found, owed)?;
        Some((invariant, format!("the read of write {} {what}", write.number())))
    }

    /// Which of these writes a state lacks that has merged `seen`, if any.
    pub fn lacks(&self, seen: Attempts, owed: &[usize]) -> Option<Broken> {
        let write =
            owed.iter().map(|at| &self.writes[*at]).find(|write| write.attempts & (seen | self.after_expiry) == 0)?;
        Some((Invariant::ChangesStay, format!("misses write {}, which was acknowledged", write.number())))
    }

    /// The same for all writes that were ever acknowledged.
    pub fn missing(&self, seen: Attempts) -> Option<Broken> {
        let all = (0..self.writes.len()).filter(|at| self.writes[*at].primaries.is_some());
        self.lacks(seen, &all.collect::<Vec<_>>())
    }
}
