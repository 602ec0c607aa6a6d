//! The guarantees about what a client has written or seen itself, and about what anyone has seen.
//! They can be promised, so each violation is also judged by the quorums of both operations.

use super::{ByProcess, Guarantee, Seen, Session, Sessions, Violation, Writes};
use crate::judges::account::Key;
use crate::judges::bits::Bits;
use crate::judges::causal::{Causes, Read};
use crate::judges::indeterminate::{Miss, unexplained};
use crate::judges::promise::Promise;

/// An operation that obliges later reads.
struct Obligation<'a> {
    end: i64,
    /// What these reads must see.
    writes: Writes<'a>,
    /// Whether its quorum promises that.
    is_promised: bool,
}

impl Sessions {
    /// Judges one key.
    pub(super) fn own(
        &mut self,
        key: &Key,
        causes: &Causes,
        (reads, by_process): (&[Read], &ByProcess<'_>),
        promise: &dyn Promise,
    ) {
        let overlaps = |read: &Read| promise.overlaps(read.source);
        let is_by_owners = |read: &Read| promise.is_by_owners(read.source);
        let (mut written, mut seen) = (Vec::new(), Vec::new());
        for session in by_process.values() {
            let owed = session.written(causes).into_iter().zip(session.promises(causes, promise));
            let owed = owed.map(|((end, writes), is_promised)| Obligation { end, writes, is_promised }).collect();
            written.extend(self.read_your_writes.misses(causes, owed, &session.reads, overlaps));
            let owed = read_before(&session.reads, promise);
            let misses = self.monotonic_reads.misses(causes, owed, &session.reads, is_by_owners);
            self.monotonic_reads.back(key, causes, &session.reads, &misses, promise);
            seen.extend(misses);
        }
        let everyone: Vec<&Read> = reads.iter().collect();
        let owed = read_before(&everyone, promise);
        let by_all = self.monotonic_for_all.misses(causes, owed, &everyone, is_by_owners);
        self.monotonic_for_all.back(key, causes, &everyone, &by_all, promise);
        self.read_your_writes.add_unexplained(key, causes, written);
        self.monotonic_reads.add_unexplained(key, causes, seen);
        self.monotonic_for_all.add_unexplained(key, causes, by_all);
    }
}

impl Session<'_> {
    /// Whether each of its acknowledged writes promises to be seen.
    fn promises(&self, causes: &Causes, promise: &dyn Promise) -> Vec<bool> {
        let writes = self.writes.iter().filter_map(|number| causes.writes.get(*number));
        writes.filter(|write| write.is_acknowledged()).map(|write| promise.overlaps(write.source)).collect()
    }
}

/// What `reads` returned.
fn read_before<'a>(reads: &[&'a Read], promise: &dyn Promise) -> Vec<Obligation<'a>> {
    let owed = |read: &&'a Read| {
        let is_promised = promise.is_by_owners(read.source);
        Obligation { end: read.end, writes: Writes::All(&read.shown), is_promised }
    };
    reads.iter().map(owed).collect()
}

/// A read that misses a write, by its number.
type Missed<'a> = Miss<(&'a Read, usize)>;

impl Guarantee {
    /// Returns the reads that miss what they should see.
    fn misses<'a>(
        &mut self,
        causes: &Causes,
        owed: Vec<Obligation<'_>>,
        reads: &[&'a Read],
        is_promised: impl Fn(&Read) -> bool,
    ) -> Vec<Missed<'a>> {
        // Mostly, all operations promise the same.
        let has_others = owed.iter().any(|owed| !owed.is_promised);
        let sure = owed.iter().filter(|owed| owed.is_promised).map(|owed| (owed.end, owed.writes));
        let mut sure = has_others.then(|| Seen::new(causes, sure.collect()));
        let mut all = Seen::new(causes, owed.into_iter().map(|owed| (owed.end, owed.writes)).collect());
        let mut misses = Vec::new();
        for read in reads {
            let due = all.before(read.start);
            self.opportunities += u64::from(!due.is_empty());
            let due_for_sure = sure.as_mut().map_or(due, |sure| sure.before(read.start));
            // The write that began last has replaced the others, or stands beside them.
            let last = |due: &Bits| due.outside(&read.causal_past).last();
            let broken = last(due_for_sure).filter(|_| is_promised(read));
            let Some(missed) = broken.or_else(|| last(due)) else { continue };
            let since = causes.writes.get(missed).map_or(read.start, |write| write.start);
            misses.push(Miss { since, until: read.end, is_promised: broken.is_some(), what: (*read, missed) });
        }
        misses
    }

    /// Finds monotonic reads that return a value which an earlier one had found replaced. That one
    /// did not return the value, though it was there before, or though it returned a write that had
    /// seen it. A read in `misses` is already judged.
    fn back(&mut self, key: &Key, causes: &Causes, reads: &[&Read], misses: &[Missed<'_>], promise: &dyn Promise) {
        let reads: Vec<&Read> = reads.iter().copied().filter(|read| promise.is_monotonic(read.source)).collect();
        if reads.is_empty() {
            return;
        }
        let shown = reads.iter().map(|read| (read.end, Writes::All(&read.shown)));
        let mut there = Seen::new(causes, shown.collect());
        let replaced = |read: &&Read| {
            let mut gone = there.before(read.start).clone();
            read.shown.numbers().filter_map(|number| causes.certain(number)).for_each(|seen| gone.insert_all(seen));
            gone.remove_all(&read.shown);
            (read.end, gone)
        };
        let replaced: Vec<(i64, Bits)> = reads.iter().map(replaced).collect();
        let replaced = replaced.iter().map(|(end, gone)| (*end, Writes::All(gone)));
        let mut gone = Seen::new(causes, replaced.collect());
        let is_judged = |read: &Read| misses.iter().any(|miss| miss.what.0.place == read.place);
        for read in reads {
            let is_sent_once = |number: &usize| causes.writes.get(*number).is_some_and(|write| !write.is_repeated);
            let Some(back) = read.shown.common(gone.before(read.start)).find(is_sent_once) else { continue };
            let Some(write) = causes.writes.get(back).filter(|_| !is_judged(read)) else { continue };
            let violation = Violation { is_back: true, ..Violation::new(key, read, write) };
            self.add(violation, write, read, true);
            self.back += 1;
        }
    }

    fn add_unexplained(&mut self, key: &Key, causes: &Causes, misses: Vec<Missed<'_>>) {
        for Miss { is_promised, what: (read, missed), .. } in unexplained(misses, &causes.indeterminate_deletes) {
            self.violated(key, causes, read, (missed, None), is_promised);
        }
    }
}
