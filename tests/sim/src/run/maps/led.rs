//! Under a leader, the history of each map must be linearizable, and the counts in replies exact.
//! An entry that has a time to live may go at any moment, because clocks jump. But it goes whole, and only once.
//!
//! Each update of unknown outcome doubles the search. So answers count even if their client has given up, and updates
//! that no disk ever had are left out. Both only make the check stricter.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use bytes::Bytes;
use driftkv_core::effect::{Reply, Request};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::{Content, Entry};
use driftkv_core::time::Time;

use crate::invariants::Invariant;
use crate::invariants::values::{Act, NAMES, acts_of, amount};
use crate::world::World;
use crate::world::buckets::Terms;

/// The search gives up after so many states, and the run fails.
const STATES_MAX: usize = 1 << 20;

/// A map as one client would see it alone. Each field and each counter says whether it expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Model {
    fields: [Option<(Bytes, bool)>; NAMES.len()],
    counts: [Option<(i64, bool)>; NAMES.len()],
}

impl Model {
    fn of(entries: &[Entry]) -> Model {
        let mut model = Model::default();
        for entry in entries {
            let name = NAMES.iter().position(|name| entry.name == name).expect("a name that was sent");
            match &entry.content {
                Content::Value(value) => model.fields[name] = Some((value.clone(), entry.expires_ms.is_some())),
                Content::Count(count) => model.counts[name] = Some((*count, entry.expires_ms.is_some())),
            }
        }
        model
    }

    fn after(mut self, acts: &[(usize, Act)], is_mortal: bool) -> Model {
        for (name, act) in acts {
            match act {
                Act::Put(value) => self.fields[*name] = Some((value.clone(), is_mortal)),
                Act::Add(digit) => self.counts[*name].get_or_insert((0, is_mortal)).0 += amount(*name, *digit),
                Act::Remove => (self.fields[*name], self.counts[*name]) = (None, None),
            }
        }
        self
    }

    /// This map, and then those in which more and more entries have expired.
    fn with_all_decays(&self) -> Vec<Model> {
        let (mut all, mut done) = (vec![self.clone()], 0);
        while let Some(model) = all.get(done) {
            let new: Vec<Model> = model.decays().filter(|decayed| !all.contains(decayed)).collect();
            all.extend(new);
            done += 1;
        }
        all
    }

    /// The maps in which one more entry has expired.
    fn decays(&self) -> impl Iterator<Item = Model> {
        (0..NAMES.len()).flat_map(|name| {
            let (mut without_field, mut without_count) = (self.clone(), self.clone());
            let field = without_field.fields[name].take_if(|(_, is_mortal)| *is_mortal).map(|_| without_field);
            let count = without_count.counts[name].take_if(|(_, is_mortal)| *is_mortal).map(|_| without_count);
            field.into_iter().chain(count)
        })
    }
}

#[derive(Debug)]
struct Operation {
    start: Time,
    /// `None`: the outcome is unknown.
    end: Option<Time>,
    request: Option<RequestId>,
    acts: Vec<(usize, Act)>,
    /// Whether what it writes expires. The nodes that a retried update was sent to may differ in that.
    is_mortal: BTreeSet<bool>,
    /// What the map holds after it, as far as the reply says.
    reply: Model,
    /// The names whose counts the reply has; `None` if it shows everything.
    counted: Option<Vec<usize>>,
}

impl Operation {
    fn fits(&self, model: &Model) -> bool {
        match &self.counted {
            None => *model == self.reply,
            Some(names) => names.iter().all(|name| model.counts[*name] == self.reply.counts[*name]),
        }
    }

    fn adds(&self) -> impl Iterator<Item = (usize, u32)> {
        self.acts.iter().filter_map(|(name, act)| if let Act::Add(digit) = act { Some((*name, *digit)) } else { None })
    }
}

/// The operations on each map.
#[derive(Debug, Default)]
pub struct History {
    operations: BTreeMap<Key, Vec<Operation>>,
    /// For each token, its operation and when it was sent.
    asked: BTreeMap<u64, (Key, usize, Time)>,
}

impl History {
    /// Records a request. All attempts of an update are one operation.
    pub fn asked(&mut self, token: u64, request: &Request, terms: Terms, now: Time) {
        let (key, id, acts) = match request {
            Request::Get(get) => (&get.key, None, Vec::new()),
            Request::Put(put) => (&put.key, Some(put.request), acts_of(put)),
        };
        let operations = self.operations.entry(key.clone()).or_default();
        let at = operations.iter().position(|other| id.is_some() && other.request == id).unwrap_or_else(|| {
            let (is_mortal, reply, counted) = (BTreeSet::new(), Model::default(), Some(Vec::new()));
            operations.push(Operation { start: now, end: None, request: id, acts, is_mortal, reply, counted });
            operations.len() - 1
        });
        operations[at].is_mortal.insert(terms.ttl_ms > 0);
        self.asked.insert(token, (key.clone(), at, now));
    }

    /// Records a success. A recognised retry returns the present counts, so it is a read of them as well.
    pub fn heard(&mut self, token: u64, reply: &Reply, now: Time) {
        let (Some((key, at, start)), Reply::Map { entries, was_applied, .. }) = (self.asked.remove(&token), reply)
        else {
            return;
        };
        let operations = self.operations.entry(key).or_default();
        let (operation, reply) = (&mut operations[at], Model::of(entries));
        let counted = operation.request.map(|_| operation.adds().map(|(name, _)| name).collect());
        operation.end.get_or_insert(now);
        if *was_applied {
            let (acts, is_mortal) = (Vec::new(), BTreeSet::from([false]));
            operations.push(Operation { start, end: Some(now), request: None, acts, is_mortal, reply, counted });
        } else {
            (operation.reply, operation.counted) = (reply, counted);
        }
    }

    /// Reports each map whose history has no order. Returns how many operations were answered.
    pub fn judge(&self, world: &mut World) -> usize {
        for (key, all) in &self.operations {
            let mut history: Vec<&Operation> = all
                .iter()
                .filter(|operation| {
                    operation.end.is_some() || operation.request.is_some_and(|id| world.judge.has_written(id))
                })
                .collect();
            // A leader answers in the order in which it works, so the search tries that order first.
            history.sort_by_key(|operation| (operation.end.is_none(), operation.end));
            let mut seen = HashSet::new();
            let is_found = |width| {
                seen.clear();
                has_order(&history, width, 0, &Model::default(), &mut seen)
            };
            if ![2, 4, 8, usize::MAX].into_iter().any(is_found) {
                let verdict = if seen.len() < STATES_MAX { "is not linearizable" } else { "is too hard to judge" };
                let lines: Vec<String> = history.iter().map(|operation| format!("\n  {operation:?}")).collect();
                let what = format!("{:?} {verdict}:{}", key.key(), lines.concat());
                world.judge.breach(Invariant::Linearizable, what);
            }
        }
        self.operations.values().flatten().filter(|operation| operation.end.is_some()).count()
    }
}

/// Whether the operations that are not in `done` have an order from this map on. Of those that were answered, only the
/// first `width` may come next. A narrow search is quick, and mostly enough.
fn has_order(
    history: &[&Operation],
    width: usize,
    done: u128,
    model: &Model,
    seen: &mut HashSet<(u128, Model)>,
) -> bool {
    let left = || history.iter().enumerate().filter(|(i, _)| done >> i & 1 == 0);
    let Some(first_end) = left().filter_map(|(_, operation)| operation.end).min() else { return true };
    if seen.len() >= STATES_MAX || !seen.insert((done, model.clone())) {
        return false;
    }
    let ready = || left().filter(|(_, operation)| operation.start <= first_end);
    // A read changes nothing, so no order is lost if it comes as early as it can.
    if let Some((i, _)) = ready().find(|(_, operation)| operation.acts.is_empty() && operation.fits(model)) {
        return has_order(history, width, done | 1 << i, model, seen);
    }
    let befores = model.with_all_decays();
    let near = ready().enumerate().filter(|(place, (_, operation))| *place < width || operation.end.is_none());
    near.map(|(_, next)| next).any(|(i, operation)| {
        befores.iter().any(|before| {
            operation.is_mortal.iter().any(|is_mortal| {
                let next = before.clone().after(&operation.acts, *is_mortal);
                let is_useful = operation.end.is_some() || next != *before;
                is_useful && operation.fits(&next) && has_order(history, width, done | 1 << i, &next, seen)
            })
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An increment with this digit, or else a read. Both see `count` in the first counter.
    fn operation(start: u64, digit: Option<u32>, count: i64, is_mortal: bool) -> Operation {
        let mut reply = Model::default();
        reply.counts[0] = (count > 0).then_some((count, is_mortal));
        let acts = digit.map(|digit| (0, Act::Add(digit))).into_iter().collect();
        let (is_mortal, counted) = (BTreeSet::from([is_mortal]), digit.map(|_| vec![0]));
        Operation { start: Time(start), end: Some(Time(start + 1)), request: None, acts, is_mortal, reply, counted }
    }

    fn is_linearizable(history: &[Operation]) -> bool {
        has_order(&history.iter().collect::<Vec<_>>(), usize::MAX, 0, &Model::default(), &mut HashSet::new())
    }

    #[test]
    fn counts_must_be_exact() {
        let after = |count| [operation(1, Some(0), 1, false), operation(3, Some(1), count, false)];
        assert!(is_linearizable(&after(5)));
        assert!(!is_linearizable(&after(4)) && !is_linearizable(&after(6)));
    }

    #[test]
    fn only_a_counter_with_a_time_to_live_goes_and_it_never_returns() {
        let gone = |is_mortal| vec![operation(1, Some(0), 1, is_mortal), operation(3, None, 0, is_mortal)];
        assert!(is_linearizable(&gone(true)) && !is_linearizable(&gone(false)));
        let mut back = gone(true);
        back.push(operation(5, None, 1, true));
        assert!(!is_linearizable(&back));
    }
}
