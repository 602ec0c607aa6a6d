//! What the quorums of a run promise to readers, answer by answer (docs/verdicts.md, What is
//! promised).
//!
//! Quorums overlap if R + W > N. A read waits for R owners and an acknowledged write is on W of
//! them, so they share an owner. The read then returns every write that was acknowledged before it
//! began, or what replaced it. A `monotonic` read waits for a majority, and leaves its result on a
//! majority.
//!
//! Without a leader, three properties are never promised:
//! - Monotonic writes and writes follow reads: a read may ask one owner before the earlier write
//!   arrives, and another after the later one.
//! - Linearizability: two concurrent overwrites may both stay, and two concurrent reads may each
//!   see a write that the other misses.
//!
//! A leader promises all three to strict reads, as long as each of its writes waits for a majority. With
//! less than that, it cannot know whether it still leads, and promises nothing.
//!
//! Invariants: an answer of a sloppy quorum promises nothing, and takes no promise from the others.
//! If the load client did not know N, R or W, the promise is unknown (`None`).

use std::collections::BTreeMap;

use super::Property;
use crate::judges::promise::Promise;

/// The quorum of each request, by its source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quorums {
    /// One byte for each source, because a history may be long.
    sizes: Vec<u8>,
    has_sloppy: bool,
    /// For how many owners each write waited that replaced everything, before it wrote.
    overwrites: Option<u32>,
    /// Whether the history does not say this of some of them.
    has_unrecorded_overwrites: bool,
    /// Whether those writes are removes of maps. Their answers say if their read was sloppy.
    has_removes: bool,
    /// Whether a leader gave an answer.
    has_leader: bool,
}

/// Marks a write.
const WRITE: u8 = 0x80;
/// There is no request, or its quorum was sloppy.
const NONE: u8 = 0;
/// A quorum of unknown size.
const UNRECORDED: u8 = 0x7F;

impl Quorums {
    /// Notes for how many owners the request `source` waited. `None`: nobody knows.
    pub fn note(&mut self, source: u64, is_write: bool, waited_for: Option<u32>, is_sloppy: bool) {
        let place = usize::try_from(source).unwrap_or_default();
        if self.sizes.len() <= place {
            self.sizes.resize(place + 1, NONE);
        }
        self.has_sloppy |= is_sloppy;
        let size = waited_for.map_or(UNRECORDED, |size| u8::try_from(size).unwrap_or(UNRECORDED).clamp(1, UNRECORDED));
        let size = if is_sloppy { NONE } else { size };
        self.sizes.get_mut(place).into_iter().for_each(|noted| *noted = size | if is_write { WRITE } else { 0 });
    }

    /// Notes for how many owners a write waited before it replaced everything that they showed.
    /// `None`: the history does not say, so it was the cluster's R.
    pub fn note_overwrite(&mut self, read_from: Option<u32>) {
        self.has_unrecorded_overwrites |= read_from.is_none();
        self.overwrites = self.overwrites.into_iter().chain(read_from).min();
    }

    /// The same for a remove, which takes what its coordinator reads.
    pub fn note_remove(&mut self, read_from: Option<u32>) {
        self.has_removes = true;
        self.note_overwrite(read_from);
    }

    /// Notes that a leader gave an answer.
    pub fn note_leader(&mut self) {
        self.has_leader = true;
    }

    /// Says what these quorums promise if a key has `n` replicas.
    pub fn promises(self, n: Option<u32>, is_monotonic: bool) -> Promises {
        let n = n.map(|n| u8::try_from(n).unwrap_or(u8::MAX));
        let read_min = n.filter(|_| is_monotonic).map_or(1, |n| n / 2 + 1);
        let majority = n.map_or(1, |n| n / 2 + 1);
        let (mut reads, mut writes) = (Counts::new(), Counts::new());
        for noted in self.sizes.iter().filter(|noted| !matches!(*noted & !WRITE, NONE | UNRECORDED)) {
            match noted & WRITE {
                0 => *reads.entry((*noted).max(read_min)).or_default() += 1,
                _ => *writes.entry(noted & !WRITE).or_default() += 1,
            }
        }
        let is_recorded = !reads.is_empty() && !writes.is_empty();
        let widest = n.filter(|_| is_recorded).map(|n| widest(n, &reads, &writes));
        let overlap = widest.map(|least| least.is_some());
        // While nobody knows what was promised, every strict answer may count.
        let least = widest.unwrap_or(Some((1, 1)));
        // Eventual reads reveal the cluster's R. Monotonic ones may have waited for more.
        let as_reads = reads.keys().next().filter(|_| !is_monotonic).map_or(0, |r| u32::from(*r));
        let read_from = self.overwrites.into_iter().chain(self.has_unrecorded_overwrites.then_some(as_reads)).min();
        let overwrites_overlap = match (n, least, read_from) {
            (Some(n), Some((_, w)), Some(r)) => r.saturating_add(w.into()) > n.into(),
            _ => true,
        };
        // A sloppy overwrite may miss writes, and its answer does not say so if it wrote to owners.
        let finds_everything = overwrites_overlap && (self.has_removes || !self.has_sloppy);
        let has_majorities = writes.keys().next().is_none_or(|least| *least >= majority);
        Promises { quorums: self, is_monotonic, read_min, overlap, least, finds_everything, has_majorities }
    }
}

/// How many requests waited for how many owners.
type Counts = BTreeMap<u8, u64>;

/// The smallest R and W so that R + W > N and that most requests have at least as many. `None` if no
/// read shares an owner with a write.
fn widest(n: u8, reads: &Counts, writes: &Counts) -> Option<(u8, u8)> {
    let from = |counts: &Counts, least: u8| counts.range(least..).map(|(_, count)| count).sum::<u64>();
    let pairs = reads.keys().flat_map(|r| writes.keys().map(|w| (*r, *w)));
    let overlapping = pairs.filter(|(r, w)| u16::from(*r) + u16::from(*w) > u16::from(n));
    overlapping.max_by_key(|(r, w)| from(reads, *r).saturating_mul(from(writes, *w)))
}

/// What a run promised.
#[derive(Clone, Debug)]
pub struct Promises {
    quorums: Quorums,
    is_monotonic: bool,
    /// For how many owners each read waited at least.
    read_min: u8,
    /// Whether reads share an owner with writes. `None`: nobody knows.
    overlap: Option<bool>,
    /// The smallest quorums of reads and writes that share an owner.
    least: Option<(u8, u8)>,
    /// Whether a write that replaced everything had found each of these writes.
    finds_everything: bool,
    /// Whether every write waited for a majority, as far as the history tells.
    has_majorities: bool,
}

impl Promises {
    /// Whether `property` is promised; `None` if the history does not say.
    pub fn of(&self, property: Property) -> Option<bool> {
        match property {
            Property::Written | Property::Once => Some(true),
            Property::Revived => self.overlap.map(|overlap| overlap && self.finds_everything),
            // A store that names terms promises what they are for.
            Property::OneLeader => Some(self.has_majorities),
            Property::Fresh | Property::ReadYourWrites => self.overlap,
            Property::MonotonicReads | Property::MonotonicForAll => {
                let is_fenced = !self.quorums.has_leader || self.has_majorities;
                Some(self.is_monotonic && self.has_reads_by_owners() && is_fenced)
            }
            Property::MonotonicWrites | Property::WritesFollowReads | Property::Linearizable => {
                Some(self.quorums.has_leader && self.has_majorities && self.is_monotonic && self.has_reads_by_owners())
            }
        }
    }

    /// Whether a leader gave an answer.
    pub(super) fn has_leader(&self) -> bool {
        self.quorums.has_leader
    }

    fn has_reads_by_owners(&self) -> bool {
        self.quorums.sizes.iter().any(|noted| *noted != NONE && noted & WRITE == 0)
    }

    fn noted(&self, source: u64) -> u8 {
        usize::try_from(source).ok().and_then(|source| self.quorums.sizes.get(source)).copied().unwrap_or(NONE)
    }
}

impl Promise for Promises {
    fn overlaps(&self, source: u64) -> bool {
        let noted = self.noted(source);
        let (size, Some((r, w))) = (noted & !WRITE, self.least) else { return false };
        match size {
            NONE => false,
            // Such a request counts only while nobody knows more of the others.
            UNRECORDED => self.overlap.is_none(),
            _ if noted & WRITE != 0 => size >= w,
            _ => size.max(self.read_min) >= r,
        }
    }

    fn is_by_owners(&self, source: u64) -> bool {
        self.noted(source) & !WRITE != NONE
    }

    fn is_monotonic(&self, source: u64) -> bool {
        self.is_monotonic && self.is_by_owners(source)
    }

    fn finds_everything(&self) -> bool {
        self.finds_everything
    }
}

#[cfg(test)]
mod tests {
    use super::{Promise, Promises, Property, Quorums};

    /// Reads have even sources and writes odd ones. 0 is a sloppy quorum.
    fn promises(sizes: &[u32], is_monotonic: bool) -> Promises {
        let mut quorums = Quorums::default();
        for (source, size) in (0..).zip(sizes) {
            quorums.note(source, source % 2 == 1, Some(*size), *size == 0);
        }
        quorums.promises(Some(3), is_monotonic)
    }

    fn overlapping(sizes: &[u32]) -> Vec<u64> {
        let promises = promises(sizes, false);
        (0..sizes.len() as u64).filter(|source| promises.overlaps(*source)).collect()
    }

    #[test]
    fn one_weak_answer_takes_no_promise_from_the_others() {
        assert_eq!(overlapping(&[2, 2, 2, 2]), [0, 1, 2, 3]);
        assert_eq!(overlapping(&[2, 2, 0, 0]), [0, 1], "sloppy");
        assert_eq!(overlapping(&[2, 2, 1, 1, 2]), [0, 1, 4], "R + W = 3");
        assert_eq!(overlapping(&[1, 3, 1, 2]), [0, 1, 2], "R=1 finds what W=3 wrote");
        assert_eq!(overlapping(&[1, 1, 1, 2]), [0_u64; 0]);
    }

    #[test]
    fn an_overwrite_has_found_everything_only_if_its_own_read_overlaps() {
        let finds = |read_from: u32, is_sloppy: bool| {
            let mut quorums = Quorums::default();
            quorums.note(0, false, Some(1), false);
            quorums.note(1, true, Some(2), false);
            quorums.note(2, false, Some(1), is_sloppy);
            quorums.note_overwrite(Some(read_from));
            quorums.promises(Some(3), true).finds_everything()
        };
        assert!(finds(2, false) && !finds(1, false) && !finds(2, true));
    }

    /// The load client knows R only from the answers to its reads if it has nothing but endpoints.
    #[test]
    fn an_overwrite_of_unrecorded_quorum_has_read_like_an_eventual_read() {
        let finds = |reads: &[u32], is_monotonic: bool| {
            let mut quorums = Quorums::default();
            (0..).zip(reads).for_each(|(source, size)| quorums.note(source, false, Some(*size), false));
            quorums.note(9, true, Some(2), false);
            quorums.note_overwrite(None);
            quorums.promises(Some(3), is_monotonic).finds_everything()
        };
        assert!(finds(&[2], false) && !finds(&[2, 1], false));
        assert!(!finds(&[2], true), "a monotonic read waits for a majority, whatever R is");
    }

    #[test]
    fn a_leader_promises_an_order_if_a_majority_has_each_write() {
        let promised = |sizes: &[u32], is_monotonic| {
            let mut quorums = Quorums::default();
            quorums.note_leader();
            (0..).zip(sizes).for_each(|(source, size)| quorums.note(source, source % 2 == 1, Some(*size), false));
            let promises = quorums.promises(Some(3), is_monotonic);
            [Property::Linearizable, Property::OneLeader].map(|property| promises.of(property))
        };
        assert_eq!(promised(&[2, 2], true), [Some(true), Some(true)]);
        assert_eq!(promised(&[1, 2], false), [Some(false), Some(true)], "eventual reads");
        assert_eq!(promised(&[1, 1], true), [Some(false), Some(false)], "nobody votes");
    }

    #[test]
    fn promises_follow_from_the_quorums_and_the_mode() {
        let promised = |sizes: &[u32], is_monotonic| {
            let promises = promises(sizes, is_monotonic);
            [Property::Fresh, Property::MonotonicForAll, Property::Linearizable].map(|property| promises.of(property))
        };
        assert_eq!(promised(&[2, 2], false), [Some(true), Some(false), Some(false)]);
        assert_eq!(promised(&[1, 2], false), [Some(false), Some(false), Some(false)]);
        assert_eq!(promised(&[1, 2], true), [Some(true), Some(true), Some(false)], "a majority answers");
        assert_eq!(promised(&[0, 2], true), [None, Some(false), Some(false)], "the only read was sloppy");
    }
}
