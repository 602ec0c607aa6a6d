//! Judges maps by what their reads show (docs/verdicts.md, Maps).
//! Each member is added once, and each increment has a digit of its counter to itself. So a read
//! shows how often each *change* counts, and a member is judged like a counter with one increment.
//! A key costs its reads times its changes.
//!
//! Reading order:
//! - this file: the requests of each map.
//! - `rules`: what one read may show.
//! - `found`: all reads of a run, and the final one.
//! - `counts`: whether the counts are linearizable.

use std::collections::BTreeMap;

use foldhash::HashMap;

use super::account::{NEVER, TIME_MAX};
use super::linearizable::Shown;
use crate::history::{Entries, Op, Record, Status};

mod counts;
mod found;
mod rules;

pub use counts::Ordered;
pub use found::{Ending, Found};
pub use rules::{Gaps, Wrong};

/// The maps of a run.
#[derive(Debug, Default)]
pub struct Maps {
    keys: BTreeMap<String, Map>,
}

/// A finding with the operations that prove it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witness {
    /// The key of the map.
    pub key: String,
    /// The counter or member.
    pub name: String,
    /// The finding in words.
    pub why: String,
    /// The operations. The final read has no line, so it is not among them.
    pub operations: Vec<Shown>,
}

#[derive(Debug, Default)]
struct Map {
    places: HashMap<String, usize>,
    names: Vec<Name>,
    reads: Vec<Read>,
    /// Whether two changes have one digit, so that no read tells them apart.
    is_ambiguous: bool,
}

/// A counter or a member, with everything that was sent for it.
#[derive(Debug, Default)]
struct Name {
    text: String,
    is_counter: bool,
    changes: Vec<Change>,
    removes: Vec<Request>,
}

/// An increment, or the addition of a member.
#[derive(Debug)]
struct Change {
    request: Request,
    digit: u32,
    /// The count in its answer.
    returned: Option<i64>,
}

#[derive(Debug)]
struct Read {
    request: Request,
    /// The places of the names that it showed, in ascending order, with their counts.
    shown: Vec<(usize, i64)>,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    line: u64,
    session: u32,
    start: i64,
    /// When it was answered, or `NEVER` if its outcome is unknown.
    end: i64,
    status: Status,
    attempts: u32,
    is_by_leader: bool,
}

impl Maps {
    /// Includes the record in `line`, if it is about a map.
    pub fn add(&mut self, line: u64, record: &Record) {
        if record.change.is_none() && record.entries.is_none() {
            return;
        }
        let (map, request) = (self.keys.entry(record.key.clone()).or_default(), Request::new(line, record));
        let Some(change) = &record.change else {
            let shown = record.entries.iter().flat_map(counts_of).map(|(name, count)| (map.place(name), count));
            let shown = summed(shown.collect());
            map.reads.push(Read { request, shown });
            return;
        };
        let place = map.place(&change.name);
        let Some(name) = map.names.get_mut(place) else { return };
        if record.op == Op::Remove {
            name.removes.extend((request.status != Status::Fail).then_some(request));
            return;
        }
        let digit = change.digit().unwrap_or(0);
        let returned = record.entries.as_ref().map(|entries| entries.counts.get(&change.name).copied().unwrap_or(0));
        map.is_ambiguous |= name.changes.iter().any(|other| other.digit == digit);
        name.is_counter |= record.op == Op::Count;
        name.changes.push(Change { request, digit, returned });
    }

    /// The keys, in ascending order.
    pub fn keys(&self) -> impl Iterator<Item = &String> {
        self.keys.keys()
    }

    /// How many changes and removes had this outcome. Refused removes are not kept.
    pub fn writes(&self, status: Status) -> u64 {
        let changes = self.names().flat_map(|name| &name.changes).map(|change| &change.request);
        let removes = self.names().flat_map(|name| &name.removes);
        changes.chain(removes).filter(|request| request.status == status).count() as u64
    }

    /// Whether any counter was incremented.
    pub fn has_counters(&self) -> bool {
        self.names().any(|name| name.is_counter)
    }

    fn names(&self) -> impl Iterator<Item = &Name> {
        self.keys.values().flat_map(|map| &map.names)
    }
}

impl Map {
    fn place(&mut self, name: &str) -> usize {
        if let Some(place) = self.places.get(name) {
            return *place;
        }
        self.places.insert(name.to_owned(), self.names.len());
        self.names.push(Name { text: name.to_owned(), ..Name::default() });
        self.names.len() - 1
    }
}

impl Name {
    /// The change as findings name it.
    fn describe(&self, change: &Change) -> String {
        match self.is_counter {
            true => format!("increment {} of {}", change.digit, self.text),
            false => format!("member {}", self.text),
        }
    }

    fn show_change(&self, change: &Change) -> Shown {
        let returned = change.returned.map_or_else(String::new, |count| format!(" -> {count}"));
        change.request.shown(match self.is_counter {
            true => format!("count {} + 4^{}{returned}", self.text, change.digit),
            false => format!("add {}", self.text),
        })
    }

    fn show_remove(&self, remove: &Request) -> Shown {
        remove.shown(format!("remove {}", self.text))
    }

    fn show_read(&self, read: &Request, count: i64) -> Shown {
        read.shown(match (self.is_counter, count) {
            (_, 0) => format!("get -> no {}", self.text),
            (false, 1) => format!("get -> {}", self.text),
            _ => format!("get -> {} = {count}", self.text),
        })
    }
}

impl Change {
    fn amount(&self) -> i64 {
        1 << (2 * self.digit)
    }

    /// How often it counts in `count`.
    fn times(&self, count: i64) -> i64 {
        (count >> (2 * self.digit)) & 3
    }
}

impl Read {
    fn count(&self, place: usize) -> i64 {
        let found = self.shown.binary_search_by_key(&place, |(place, _)| *place).ok();
        found.and_then(|at| self.shown.get(at)).map_or(0, |(_, count)| *count)
    }
}

impl Request {
    fn new(line: u64, record: &Record) -> Self {
        let time = |ns: u64| i64::try_from(ns).unwrap_or(TIME_MAX).min(TIME_MAX);
        Self {
            line,
            session: record.session,
            start: time(record.sent_ns.unwrap_or(record.recv_ns)),
            end: if record.status == Status::Info { NEVER } else { time(record.recv_ns) },
            status: record.status,
            attempts: record.attempts,
            is_by_leader: record.term.is_some(),
        }
    }

    fn shown(&self, what: String) -> Shown {
        let what = match (self.status, self.attempts) {
            (Status::Fail, _) => format!("{what}, refused"),
            (_, attempts @ 2..) => format!("{what}, {attempts} attempts"),
            _ => what,
        };
        let end = (self.end != NEVER).then_some(self.end);
        Shown { process: self.session, source: self.line, start: self.start, end, what, asked: None }
    }
}

/// The names in `entries` with their counts. A member counts 1.
fn counts_of(entries: &Entries) -> impl Iterator<Item = (&str, i64)> {
    let members = entries.members.iter().map(|name| (name.as_str(), 1));
    members.chain(entries.counts.iter().map(|(name, count)| (name.as_str(), *count)))
}

/// Sorts `shown`, and adds up the counts of a name that is there more than once.
fn summed(mut shown: Vec<(usize, i64)>) -> Vec<(usize, i64)> {
    shown.sort_unstable();
    shown.dedup_by(|(place, more), (kept, count)| {
        if place == kept {
            *count = count.saturating_add(*more);
        }
        place == kept
    });
    shown
}
