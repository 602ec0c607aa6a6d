//! Applies the rules to all reads of a run, and to its final read.
//! Invariants: a read counts once for each kind of finding, however many names show it. A key is
//! undecided if an uncertain finding would break a promise, or if the time did not suffice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::rules::{FINAL_LINE, Finding, Gaps, Rules, Wrong};
use super::{Map, Maps, Name, Read, Request, Witness, counts_of, summed};
use crate::history::{Entries, FinalRead, Status};
use crate::judges::account::NEVER;
use crate::judges::promise::Promise;

/// How many witnesses of each kind are kept of the reads.
const WITNESSES_MAX: usize = 3;

const FINAL: Request = Request {
    line: FINAL_LINE,
    session: 0,
    start: NEVER - 1,
    end: NEVER - 1,
    status: Status::Ok,
    attempts: 1,
    is_by_leader: false,
};

/// What the reads of a run showed.
#[derive(Debug, Default)]
pub struct Found {
    /// Reads that were judged.
    pub reads: u64,
    /// Keys that could not be judged, or only in part.
    pub undecided_keys: u64,
    /// Increments that were sent more than once, and not refused.
    pub retried: u64,
    /// For each increment that a read counted twice, the nanoseconds from the start of the first such
    /// read to the end of the last one.
    pub twice_for: Vec<u64>,
    /// When each read began that counted an increment twice.
    pub twice_at: Vec<i64>,
    /// Some findings of each kind, by whether they break a promise.
    pub witnesses: BTreeMap<(Wrong, bool), Vec<Witness>>,
    counts: BTreeMap<Wrong, [u64; 2]>,
}

/// What the final read showed.
#[derive(Debug, Default)]
pub struct Ending {
    /// The members and counters that are there.
    pub entries: u64,
    /// The increments that were judged.
    pub increments: u64,
    /// Keys that were not read, or that could be judged only in part.
    pub undecided_keys: u64,
    /// Every finding, and whether it breaks a promise.
    pub findings: Vec<(Wrong, bool, Witness)>,
}

impl Maps {
    /// Judges the reads of all keys until `deadline`.
    pub fn judge_reads(&self, promise: &dyn Promise, gaps: Gaps, deadline: Instant) -> Found {
        let counters = self.names().filter(|name| name.is_counter);
        let sent = counters.flat_map(|name| &name.changes).map(|change| &change.request);
        let retried = sent.filter(|sent| sent.attempts > 1 && sent.status != Status::Fail).count() as u64;
        let mut found = Found { retried, ..Found::default() };
        for (key, map) in &self.keys {
            let is_decided = !map.is_ambiguous && found.add(key, map, &map.rules(promise, gaps), deadline);
            found.undecided_keys += u64::from(!is_decided);
        }
        found
    }

    /// Judges what the keys held at the end.
    pub fn judge_end(&self, promise: &dyn Promise, gaps: Gaps, read: &FinalRead) -> Ending {
        let mut ending = Ending::default();
        for (key, map) in &self.keys {
            let entries = read.get(key).filter(|_| !map.is_ambiguous);
            let is_decided = entries.is_some_and(|entries| ending.add(key, map, entries, promise, gaps));
            ending.undecided_keys += u64::from(!is_decided);
        }
        ending
    }
}

impl Map {
    fn rules<'a>(&'a self, promise: &'a dyn Promise, gaps: Gaps) -> Vec<Rules<'a>> {
        self.names.iter().map(|name| Rules::new(name, promise, gaps)).collect()
    }
}

impl Found {
    /// How many reads were wrong in this way, and how many of them against a promise.
    pub fn count(&self, wrong: Wrong) -> [u64; 2] {
        self.counts.get(&wrong).copied().unwrap_or_default()
    }

    /// Judges one key. Returns whether it could decide everything.
    fn add(&mut self, key: &str, map: &Map, rules: &[Rules<'_>], deadline: Instant) -> bool {
        let (mut is_decided, mut twice) = (true, BTreeMap::new());
        for read in &map.reads {
            if Instant::now() >= deadline {
                is_decided = false;
                break;
            }
            let mut kinds = BTreeSet::new();
            let mut report = |finding: Finding<'_>| {
                // What a read may do anyway leaves nothing open, even if it is uncertain.
                is_decided &= finding.is_certain || !finding.is_broken || finding.wrong == Wrong::Twice;
                if let (Wrong::Twice, Some(change)) = (finding.wrong, finding.change) {
                    let Request { start, end, .. } = read.request;
                    let (from, to) = twice.entry(change.request.line).or_insert((start, end));
                    (*from, *to) = (start.min(*from), end.max(*to));
                    kinds.insert((Wrong::Twice, false));
                } else if finding.is_certain && kinds.insert((finding.wrong, finding.is_broken)) {
                    let some = self.witnesses.entry((finding.wrong, finding.is_broken)).or_default();
                    some.extend((some.len() < WITNESSES_MAX).then(|| finding.witness(key)));
                }
            };
            for (place, rules) in rules.iter().enumerate() {
                rules.judge(read.request, read.count(place), &mut report);
            }
            self.note(read, &kinds);
        }
        self.twice_for.extend(twice.into_values().map(|(from, to)| to.abs_diff(from)));
        is_decided
    }

    fn note(&mut self, read: &Read, kinds: &BTreeSet<(Wrong, bool)>) {
        self.reads += 1;
        self.twice_at.extend(kinds.contains(&(Wrong::Twice, false)).then_some(read.request.start));
        for wrong in kinds.iter().map(|(wrong, _)| *wrong).collect::<BTreeSet<_>>() {
            let [all, broken] = self.counts.entry(wrong).or_default();
            *all += 1;
            *broken += u64::from(kinds.contains(&(wrong, true)));
        }
    }
}

impl Ending {
    /// How many changes are wrong in this way, and how many of them against a promise.
    pub fn count(&self, wrong: Wrong) -> [u64; 2] {
        let some = || self.findings.iter().filter(|(other, ..)| *other == wrong);
        [some().count() as u64, some().filter(|(_, is_broken, _)| *is_broken).count() as u64]
    }

    /// Judges one key. Returns whether it could decide everything.
    fn add(&mut self, key: &str, map: &Map, entries: &Entries, promise: &dyn Promise, gaps: Gaps) -> bool {
        let mut is_decided = true;
        let mut report = |finding: Finding<'_>| match finding.is_certain {
            true => self.findings.push((finding.wrong, finding.is_broken, finding.witness(key))),
            false => is_decided = false,
        };
        let mut shown = Vec::new();
        for (text, count) in counts_of(entries) {
            match map.places.get(text) {
                Some(place) => shown.push((*place, count)),
                None => {
                    let unknown_name = Name { text: text.to_owned(), ..Name::default() };
                    Rules::new(&unknown_name, promise, gaps).judge(FINAL, count, &mut report);
                }
            }
        }
        let read = Read { request: FINAL, shown: summed(shown) };
        for (place, rules) in map.rules(promise, gaps).iter().enumerate() {
            rules.judge(FINAL, read.count(place), &mut report);
        }
        self.entries += counts_of(entries).count() as u64;
        self.increments +=
            map.names.iter().filter(|name| name.is_counter).map(|name| name.changes.len() as u64).sum::<u64>();
        is_decided
    }
}
