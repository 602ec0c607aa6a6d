//! Under a leader, the history of each map must be linearizable, and the counts in replies exact.
//! An entry that has a time to live may go at any moment, because clocks jump. But it goes whole, and only once.
//!
//! Each update of unknown outcome doubles the search. So answers count even if their client has given up, and updates
//! that no disk ever had are left out. Both only make the check stricter.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use driftkv_core::effect::{Reply, Request};
use driftkv_core::id::{Key, RequestId};
use driftkv_core::map::{Content, Entry};
use driftkv_core::time::Time;

use crate::invariants::Invariant;
use crate::invariants::values::{Act, NAMES, acts_of, amount};
use crate::run::linearizable::{self, Linearizable};
use crate::world::World;
use crate::world::buckets::Terms;

/// A map as one client would see it alone. Each field and each counter says whether it expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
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
            let history: Vec<&Operation> = all
                .iter()
                .filter(|operation| {
                    operation.end.is_some() || operation.request.is_some_and(|id| world.judge().has_written(id))
                })
                .collect();
            if let Err(verdict) = linearizable::check(history.iter().copied()) {
                let lines: Vec<String> = history.iter().map(|operation| format!("\n  {operation:?}")).collect();
                let what = format!("{:?} {verdict}:{}", key.key(), lines.concat());
                world.breach(Invariant::Linearizable, what);
            }
        }
        self.operations.values().flatten().filter(|operation| operation.end.is_some()).count()
    }
}

impl Linearizable for Operation {
    type State = Model;
    type Id = Model;

    fn id_of(model: &Model) -> Model {
        model.clone()
    }

    fn span(&self) -> (Time, Option<Time>) {
        (self.start, self.end)
    }

    fn only_reads(&self, model: &Model) -> bool {
        self.acts.is_empty() && self.fits(model)
    }

    fn successors(&self, model: &Model) -> Vec<Model> {
        let mut all = Vec::new();
        for before in model.with_all_decays() {
            let afters = self.is_mortal.iter().map(|is_mortal| before.clone().after(&self.acts, *is_mortal));
            all.extend(afters.filter(|next| (self.end.is_some() || *next != before) && self.fits(next)));
        }
        all
    }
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
        linearizable::check(history).is_ok()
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
