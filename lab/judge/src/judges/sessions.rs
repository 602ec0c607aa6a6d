//! The four session guarantees (Terry et al. 1994), based on what each write had seen (`causal`).
//! They are judged key by key, and the last two also from one key to another (`across`).
//! - Read your writes: a read sees the acknowledged writes that its session made before.
//! - Monotonic reads: a read sees every version that an earlier read of its session returned. A
//!   stronger guarantee is judged too: that of any session (`monotonic_for_all`).
//! - Monotonic writes: a read that sees a write also sees the acknowledged writes that the writer's
//!   session made before it.
//! - Writes follow reads: a read that sees a write also sees what the writer's session had read
//!   before it.
//!
//! A read sees a write that is in its `causal_past`, so it is excused in the same way as in `causal`. A
//! write of unknown outcome is required only after a read showed it. What a write that replaced
//! everything may have seen can excuse a read, but is never required. "Before" is in real time, so
//! overlapping operations require nothing.
//!
//! The first guarantees can be promised. Violations of a promise are also counted as `broken`, and
//! come first among the examples.

use std::collections::BTreeMap;

use serde::Serialize;

use super::account::{CheckedHistory, Key};
use super::bits::Bits;
use super::causal::{Causes, Read, Write};
use super::parallel::in_parts;
use super::promise::Promise;
use super::staleness::{SHOWN_MAX, show};

mod across;
mod own;

use across::{Across, Numbers};

/// One guarantee, over all sessions and keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Guarantee {
    /// How often the guarantee could have been broken.
    pub opportunities: u64,
    /// How often it was violated.
    pub violations: u64,
    /// The violations that the quorums of both operations forbid.
    pub broken: u64,
    /// Those among them in which a read returned a value again that was gone.
    #[serde(skip)]
    pub back: u64,
    /// The longest time from the acknowledgement of a missed write to the start of the read that
    /// misses it.
    pub worst_age: i64,
    /// Some of the violations.
    pub shown: Vec<Violation>,
}

/// A read that misses a write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The name of the key.
    pub key: String,
    /// The place of the read among the key's operations.
    pub read: usize,
    /// The place of the write that it misses, or whose value is back.
    pub missed: usize,
    /// Whether the read returned a value that an earlier read had found replaced.
    pub is_back: bool,
    /// The write that the read does show and that requires the missed one. Only the last two
    /// guarantees have it.
    pub seen: Option<usize>,
    /// The same, if that write is of another key: the key's name, and the write's place there.
    pub beside: Option<(String, usize)>,
}

impl Violation {
    fn new(key: &Key, read: &Read, write: &Write) -> Self {
        let (read, missed) = (read.place, write.place);
        Self { key: key.name.clone(), read, missed, is_back: false, seen: None, beside: None }
    }
}

/// The verdict on each session guarantee.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Sessions {
    /// A session sees its own writes.
    pub read_your_writes: Guarantee,
    /// A session sees again what it saw before.
    pub monotonic_reads: Guarantee,
    /// A session sees again what anyone saw before.
    pub monotonic_for_all: Guarantee,
    /// The writes of a session are seen in their order.
    pub monotonic_writes: Guarantee,
    /// A write is seen together with what its writer had read.
    pub writes_follow_reads: Guarantee,
    /// Keys with too many writes to be judged.
    pub undecided_keys: u64,
    /// Keys that were not compared with others, because all keys together are too large.
    pub undecided_across: u64,
}

impl Guarantee {
    /// Violations in a million opportunities; `None` without an opportunity.
    pub fn per_million(&self) -> Option<f64> {
        (self.opportunities > 0).then(|| self.violations as f64 * 1e6 / self.opportunities as f64)
    }

    /// Adds what was found later. The examples that break a promise stay in front.
    fn extend(&mut self, more: Self) {
        let of_broken = |guarantee: &Self| usize::try_from(guarantee.broken).unwrap_or(usize::MAX);
        let (mine, theirs) = (of_broken(self).min(self.shown.len()), of_broken(&more).min(more.shown.len()));
        let (mut broken, mut others) = (more.shown, self.shown.split_off(mine));
        others.extend(broken.split_off(theirs));
        self.shown.extend(broken.into_iter().chain(others));
        self.shown.truncate(SHOWN_MAX);
        self.opportunities += more.opportunities;
        self.violations += more.violations;
        self.broken += more.broken;
        self.back += more.back;
        self.worst_age = self.worst_age.max(more.worst_age);
    }

    fn violated(
        &mut self,
        key: &Key,
        causes: &Causes,
        read: &Read,
        (missed, seen): (usize, Option<usize>),
        is_promised: bool,
    ) {
        let Some(write) = causes.writes.get(missed) else { return };
        let seen = seen.and_then(|seen| causes.writes.get(seen)).map(|seen| seen.place);
        let violation = Violation { seen, ..Violation::new(key, read, write) };
        self.add(violation, write, read, is_promised);
    }

    fn add(&mut self, violation: Violation, missed: &Write, read: &Read, is_promised: bool) {
        self.violations += 1;
        if missed.is_acknowledged() {
            self.worst_age = self.worst_age.max(read.start.saturating_sub(missed.end));
        }
        show(&mut self.shown, self.broken, is_promised, || violation);
        self.broken += u64::from(is_promised);
    }
}

/// Judges all keys.
pub fn check(account: &CheckedHistory, promise: &dyn Promise) -> Sessions {
    let numbers = Numbers::new(&account.keys);
    let parts = in_parts(&account.keys, |keys| {
        let (mut sessions, mut across) = (Sessions::default(), Across::new(&numbers));
        for key in keys {
            let Some(causes) = Causes::new(key) else {
                sessions.undecided_keys += 1;
                continue;
            };
            let reads = causes.reads(key);
            let by_process = by_process(&causes, &reads);
            sessions.judge(key, &causes, (&reads, &by_process), promise);
            let had = across.had(&causes, &by_process);
            across.add(key, causes, reads, had);
        }
        (sessions, across)
    });
    let (mut sessions, mut across) = (Sessions::default(), Across::new(&numbers));
    for (more, keys) in parts {
        sessions.extend(more);
        across.extend(keys);
    }
    sessions.undecided_across = across.judge(&mut sessions, account.keys.len() as u64);
    sessions
}

impl Sessions {
    /// Adds what was found later in the history.
    fn extend(&mut self, more: Self) {
        self.read_your_writes.extend(more.read_your_writes);
        self.monotonic_reads.extend(more.monotonic_reads);
        self.monotonic_for_all.extend(more.monotonic_for_all);
        self.monotonic_writes.extend(more.monotonic_writes);
        self.writes_follow_reads.extend(more.writes_follow_reads);
        self.undecided_keys += more.undecided_keys;
    }

    fn judge(
        &mut self,
        key: &Key,
        causes: &Causes,
        (reads, by_process): (&[Read], &ByProcess<'_>),
        promise: &dyn Promise,
    ) {
        self.own(key, causes, (reads, by_process), promise);
        let needs = Needs::new(causes, by_process);
        for read in reads {
            needs.written.judge(&mut self.monotonic_writes, key, causes, read);
            needs.read.judge(&mut self.writes_follow_reads, key, causes, read);
        }
    }
}

/// What one session did to a key.
#[derive(Default)]
struct Session<'a> {
    /// The numbers of its writes, in the order of their starts.
    writes: Vec<usize>,
    reads: Vec<&'a Read>,
}

impl<'a> Session<'a> {
    /// Its acknowledged writes, with their ends.
    fn written(&self, causes: &Causes) -> Vec<(i64, Writes<'a>)> {
        let ended = |number: &usize| {
            Some((causes.writes.get(*number).filter(|write| write.is_acknowledged())?.end, Writes::One(*number)))
        };
        self.writes.iter().filter_map(ended).collect()
    }

    /// What its reads returned, with their ends.
    fn read(&self) -> Vec<(i64, Writes<'a>)> {
        self.reads.iter().map(|read| (read.end, Writes::All(&read.shown))).collect()
    }
}

/// What each session did to a key, by its process.
type ByProcess<'a> = BTreeMap<u32, Session<'a>>;

fn by_process<'a>(causes: &Causes, reads: &'a [Read]) -> ByProcess<'a> {
    let mut sessions = ByProcess::new();
    for (number, write) in causes.writes.iter().enumerate() {
        sessions.entry(write.process).or_default().writes.push(number);
    }
    for read in reads {
        sessions.entry(read.process).or_default().reads.push(read);
    }
    sessions
}

/// Some writes of a key, by their numbers.
#[derive(Clone, Copy)]
enum Writes<'a> {
    One(usize),
    All(&'a Bits),
}

/// Collects what had ended before a time. The time may only grow.
struct Seen<'a> {
    /// What has not been collected yet; the first to end is at the back.
    left: Vec<(i64, Writes<'a>)>,
    sum: Bits,
}

impl<'a> Seen<'a> {
    fn new(causes: &Causes, mut ended: Vec<(i64, Writes<'a>)>) -> Self {
        ended.sort_by_key(|(end, _)| std::cmp::Reverse(*end));
        Self { left: ended, sum: causes.none() }
    }

    fn before(&mut self, time: i64) -> &Bits {
        while let Some((_, writes)) = self.left.pop_if(|(end, _)| *end < time) {
            match writes {
                Writes::One(number) => self.sum.insert(number),
                Writes::All(writes) => self.sum.insert_all(writes),
            }
        }
        &self.sum
    }
}

/// What a read must see if it sees a certain write.
struct Need {
    /// The writes that require anything.
    some: Bits,
    /// The writes that require more than they had seen themselves, each with what it requires.
    open: Vec<(usize, Bits)>,
}

struct Needs {
    written: Need,
    read: Need,
}

impl Needs {
    fn new(causes: &Causes, by_process: &ByProcess<'_>) -> Self {
        let new = || Need { some: causes.none(), open: Vec::new() };
        let mut needs = Self { written: new(), read: new() };
        for session in by_process.values() {
            let mut written = Seen::new(causes, session.written(causes));
            let mut read = Seen::new(causes, session.read());
            for number in &session.writes {
                let Some(start) = causes.writes.get(*number).map(|write| write.start) else { continue };
                needs.written.add(causes, *number, written.before(start));
                needs.read.add(causes, *number, read.before(start));
            }
        }
        needs
    }
}

impl Need {
    fn add(&mut self, causes: &Causes, number: usize, need: &Bits) {
        if !need.is_empty() {
            self.some.insert(number);
        }
        if causes.causal_past(number).is_some_and(|causal_past| need.first_outside(causal_past).is_some()) {
            self.open.push((number, need.clone()));
        }
    }

    fn judge(&self, guarantee: &mut Guarantee, key: &Key, causes: &Causes, read: &Read) {
        // Only what the read returned, and what those writes had certainly seen, requires anything.
        let mut seen = causes.none();
        for number in read.shown.outside(&causes.none()) {
            causes.certain(number).into_iter().for_each(|certain| seen.insert_all(certain));
        }
        guarantee.opportunities += self.some.shared(&seen);
        for (number, need) in self.open.iter().filter(|(number, _)| seen.contains(*number)) {
            if let Some(missed) = need.first_outside(&read.causal_past).filter(|_| !read.is_excusable) {
                guarantee.violated(key, causes, read, (missed, Some(*number)), false);
            }
        }
    }
}
