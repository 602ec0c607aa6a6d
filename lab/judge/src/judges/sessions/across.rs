//! Monotonic writes and writes follow reads from one key to another. A session that has seen a
//! write must not later miss what the writer's session had written, or read, of other keys before
//! it.
//! A session has seen what a read returned, and what those writes had certainly seen of their own
//! key. "Later" and "before" are in real time. A read counts at most once for each guarantee,
//! however much it misses.
//! Not transitive: what the writer knew only through a third key is not required.
//! Limit: all keys are in memory at once. If they would take more than `BITS_MAX` together, nothing
//! is judged across keys.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use foldhash::{HashMap, HashMapExt};

use super::{ByProcess, Sessions, Violation};
use crate::judges::account::Key;
use crate::judges::bits::Bits;
use crate::judges::causal::{Causes, Read};
use crate::judges::parallel::in_parts;

/// The most bits that the sets of all keys may take together: 512 MiB.
const BITS_MAX: usize = 1 << 32;

/// A key with what its reads returned.
pub(super) struct Judged<'a> {
    key: &'a Key,
    causes: Causes,
    reads: Vec<Read>,
    had: HadAll,
}

/// What the sessions had of a key, in the order of their processes.
pub(super) struct HadAll {
    written: Had,
    read: Had,
}

/// The writes that the sessions had, each with the time from which its session had it. An
/// acknowledged write of its own, a session had when it ended. Any other, when the first read ended
/// that returned it.
#[derive(Default)]
struct Had {
    /// In the order of the sessions and of these times.
    writes: Vec<(i64, usize)>,
    sessions: Vec<HadBySession>,
}

struct HadBySession {
    /// The number of the session.
    session: usize,
    /// The first time in `writes`.
    first: i64,
    /// Where its `writes` are.
    places: Range<usize>,
}

/// The keys that are judged together.
pub(super) struct Across<'a> {
    numbers: &'a Numbers,
    keys: Vec<Judged<'a>>,
}

/// The sessions of a history.
pub(super) struct Numbers {
    /// Their numbers, by their processes.
    sessions: HashMap<u32, usize>,
    /// How many bits the sets of all keys take.
    bits: AtomicUsize,
}

impl Numbers {
    pub(super) fn new(keys: &[Key]) -> Self {
        let mut sessions = HashMap::new();
        for operation in keys.iter().flat_map(|key| &key.operations) {
            let fresh = sessions.len();
            sessions.entry(operation.process).or_insert(fresh);
        }
        Self { sessions, bits: AtomicUsize::new(0) }
    }

    /// Whether all keys together are too large to be judged.
    fn are_too_many(&self) -> bool {
        self.bits.load(Ordering::Relaxed) > BITS_MAX
    }
}

/// A write that a session has seen.
#[derive(Clone, Copy)]
struct SeenWrite {
    start: i64,
    key: usize,
    number: usize,
}

/// Among the writes of one session that another one has seen: the last to start, and the last to
/// start of any other key.
#[derive(Clone, Copy)]
struct Latest {
    first: SeenWrite,
    other: Option<SeenWrite>,
}

impl Had {
    fn add(&mut self, session: usize, writes: Vec<(i64, usize)>) {
        let Some((first, _)) = writes.first().copied() else { return };
        let begin = self.writes.len();
        self.writes.extend(writes);
        self.sessions.push(HadBySession { session, first, places: begin..self.writes.len() });
    }
}

impl<'a> Across<'a> {
    pub(super) fn new(numbers: &'a Numbers) -> Self {
        Self { numbers, keys: Vec::new() }
    }

    /// Collects what the sessions had of a key. Then the key can be added.
    pub(super) fn had(&self, causes: &Causes, by_process: &ByProcess<'_>) -> HadAll {
        let mut had = HadAll { written: Had::default(), read: Had::default() };
        for (process, session) in by_process {
            let Some(number) = self.numbers.sessions.get(process) else { continue };
            let ended = |number: &usize| {
                let write = causes.writes.get(*number).filter(|write| write.is_acknowledged())?;
                Some((write.end, *number))
            };
            had.written.add(*number, sorted(session.writes.iter().filter_map(ended).collect()));
            had.read.add(*number, first_reads(causes, &session.reads));
        }
        had
    }

    pub(super) fn add(&mut self, key: &'a Key, causes: Causes, reads: Vec<Read>, had: HadAll) {
        let more = causes.writes.len().saturating_mul(2 * (causes.writes.len() + reads.len()));
        self.numbers.bits.fetch_add(more, Ordering::Relaxed);
        if self.numbers.are_too_many() {
            self.keys.clear();
        } else {
            self.keys.push(Judged { key, causes, reads, had });
        }
    }

    pub(super) fn extend(&mut self, others: Self) {
        self.keys.extend(others.keys);
    }

    /// Judges all keys together. Returns how many could not be judged because they are too large.
    pub(super) fn judge(self, sessions: &mut Sessions, key_count: u64) -> u64 {
        if self.numbers.are_too_many() {
            return key_count;
        }
        let mut reads: BTreeMap<u32, Vec<(usize, &Read)>> = BTreeMap::new();
        for (place, judged) in self.keys.iter().enumerate() {
            for read in &judged.reads {
                reads.entry(read.process).or_default().push((place, read));
            }
        }
        let readers: Vec<_> = reads.into_values().collect();
        let judged = in_parts(&readers, |readers| {
            let mut sessions = Sessions::default();
            for reads in readers {
                let latest = vec![None; self.numbers.sessions.len()];
                let reader = Reader { numbers: self.numbers, latest, of_keys: HashMap::new() };
                reader.judge(&self.keys, reads, &mut sessions);
            }
            sessions
        });
        judged.into_iter().for_each(|more| sessions.extend(more));
        0
    }
}

fn sorted(mut ended: Vec<(i64, usize)>) -> Vec<(i64, usize)> {
    ended.sort_unstable();
    ended
}

fn first_reads(causes: &Causes, reads: &[&Read]) -> Vec<(i64, usize)> {
    let (mut known, mut first) = (causes.none(), Vec::new());
    let mut by_end: Vec<&&Read> = reads.iter().collect();
    by_end.sort_by_key(|read| read.end);
    for read in by_end {
        first.extend(read.shown.outside(&known).map(|number| (read.end, number)));
        known.insert_all(&read.shown);
    }
    first
}

/// A session that reads, and what it has seen.
struct Reader<'a> {
    numbers: &'a Numbers,
    /// The latest writes that it has seen of each session, by the number of that session.
    latest: Vec<Option<Latest>>,
    of_keys: HashMap<usize, OfKey>,
}

/// What a reading session has seen of a key, and must see.
struct OfKey {
    known: Bits,
    written: Due,
    read: Due,
}

/// What a read of a key must see by now.
struct Due {
    bits: Bits,
    /// For each session that had any writes, how many are included.
    taken: Vec<usize>,
}

impl OfKey {
    fn new(judged: &Judged<'_>) -> Self {
        let due = |had: &Had| Due { bits: judged.causes.none(), taken: vec![0; had.sessions.len()] };
        Self { known: judged.causes.none(), written: due(&judged.had.written), read: due(&judged.had.read) }
    }
}

impl Reader<'_> {
    fn judge(mut self, keys: &[Judged<'_>], reads: &[(usize, &Read)], sessions: &mut Sessions) {
        let mut reads = reads.to_vec();
        let mut by_end = reads.clone();
        by_end.sort_by_key(|(_, read)| std::cmp::Reverse(read.end));
        reads.sort_by_key(|(_, read)| read.start);
        for (place, read) in reads {
            while let Some((place, seen)) = by_end.pop_if(|(_, seen)| seen.end < read.start) {
                self.learn(keys, place, seen);
            }
            let Some(judged) = keys.get(place) else { continue };
            let OfKey { written, read: had_read, .. } = self.of_keys.entry(place).or_insert_with(|| OfKey::new(judged));
            let missed = written.missed(place, &judged.had.written, &self.latest, read);
            note(&mut sessions.monotonic_writes, keys, judged, read, missed);
            let missed = had_read.missed(place, &judged.had.read, &self.latest, read);
            note(&mut sessions.writes_follow_reads, keys, judged, read, missed);
        }
    }

    fn learn(&mut self, keys: &[Judged<'_>], place: usize, read: &Read) {
        let Some(judged) = keys.get(place) else { return };
        let causes = &judged.causes;
        let known = &mut self.of_keys.entry(place).or_insert_with(|| OfKey::new(judged)).known;
        let mut seen = causes.none();
        for number in read.shown.outside(&causes.none()) {
            causes.certain(number).into_iter().for_each(|certain| seen.insert_all(certain));
        }
        for number in seen.outside(known) {
            let Some(write) = causes.writes.get(number) else { continue };
            let seen = SeenWrite { start: write.start, key: place, number };
            let number = self.numbers.sessions.get(&write.process);
            let Some(latest) = number.and_then(|number| self.latest.get_mut(*number)) else { continue };
            latest.get_or_insert(Latest { first: seen, other: None }).add(seen);
        }
        known.insert_all(&seen);
    }
}

impl Latest {
    fn add(&mut self, seen: SeenWrite) {
        if seen.key == self.first.key {
            self.first = if seen.start > self.first.start { seen } else { self.first };
        } else if seen.start > self.first.start {
            (self.first, self.other) = (seen, Some(self.first));
        } else if self.other.is_none_or(|other| seen.start > other.start) {
            self.other = Some(seen);
        }
    }

    fn outside(&self, key: usize) -> Option<SeenWrite> {
        if self.first.key == key { self.other } else { Some(self.first) }
    }
}

/// `None` if nothing is required. Otherwise the first required write that a read misses, if any,
/// and the write that requires it.
type Missed = Option<Option<(usize, SeenWrite)>>;

impl Due {
    fn missed(&mut self, place: usize, had: &Had, latest: &[Option<Latest>], read: &Read) -> Missed {
        let seen = |of: &HadBySession| latest.get(of.session)?.as_ref()?.outside(place);
        for (of, taken) in had.sessions.iter().zip(&mut self.taken) {
            let Some(seen) = seen(of).filter(|seen| of.first < seen.start) else { continue };
            let left = had.writes.get(of.places.start + *taken..of.places.end).unwrap_or_default();
            for (_, number) in left.iter().take_while(|(end, _)| *end < seen.start) {
                self.bits.insert(*number);
                *taken += 1;
            }
        }
        if self.bits.is_empty() {
            return None;
        }
        let missed = self.bits.first_outside(&read.causal_past).filter(|_| !read.is_excusable);
        Some(missed.and_then(|missed| {
            let makes_due = |of: &HadBySession| {
                let seen = seen(of)?;
                let is_due = |(end, number): &(i64, usize)| *number == missed && *end < seen.start;
                had.writes.get(of.places.clone())?.iter().any(is_due).then_some((missed, seen))
            };
            had.sessions.iter().find_map(makes_due)
        }))
    }
}

fn note(guarantee: &mut super::Guarantee, keys: &[Judged<'_>], judged: &Judged<'_>, read: &Read, missed: Missed) {
    let Some(missed) = missed else { return };
    guarantee.opportunities += 1;
    let Some((missed, seen)) = missed else { return };
    let other = keys.get(seen.key).and_then(|other| Some((other.key, other.causes.writes.get(seen.number)?)));
    let beside = other.map(|(key, write)| (key.name.clone(), write.place));
    let Some(write) = judged.causes.writes.get(missed) else { return };
    let violation = Violation { beside, ..Violation::new(judged.key, read, write) };
    guarantee.add(violation, write, read, false);
}
