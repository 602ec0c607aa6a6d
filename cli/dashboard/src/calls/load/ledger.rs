//! Counts the stale reads of a load, by the definition "stale in real time" of `docs/verdicts.md`.
//!
//! The writes of a key are numbered, and one begins only when the last has ended. So no clock is needed.
//! Invariant: a read counts as stale only if that is certain. A write that has failed may take effect at any later
//! time, so a read that returns it is not stale.

use std::collections::BTreeSet;

/// With few keys, reads often follow writes closely.
pub const KEYS: usize = 16;

#[derive(Debug, Default)]
pub struct Ledger {
    keys: [Writes; KEYS],
    pub writes: u64,
    pub reads: u64,
    pub stale_reads: u64,
    pub errors: u64,
    pub last_error: Option<String>,
}

/// The writes of one key, which are numbered from 1.
#[derive(Debug, Default)]
struct Writes {
    begun: u64,
    is_under_way: bool,
    acknowledged: Option<u64>,
    failed: BTreeSet<u64>,
}

impl Ledger {
    /// The number of the next write of a key. `None`: another is under way.
    pub fn begin_write(&mut self, index: usize) -> Option<u64> {
        let key = self.keys.get_mut(index).filter(|key| !key.is_under_way)?;
        (key.begun, key.is_under_way) = (key.begun + 1, true);
        Some(key.begun)
    }

    pub fn end_write(&mut self, index: usize, is_acknowledged: bool) {
        let Some(key) = self.keys.get_mut(index) else { return };
        key.is_under_way = false;
        if is_acknowledged {
            key.acknowledged = Some(key.begun);
            self.writes += 1;
        } else {
            key.failed.insert(key.begun);
        }
    }

    /// The newest write of a key that was acknowledged.
    pub fn newest(&self, index: usize) -> Option<u64> {
        self.keys.get(index)?.acknowledged
    }

    /// Counts a read that has `returned` these writes, and before which `newest` was acknowledged.
    pub fn judge(&mut self, index: usize, newest: Option<u64>, returned: &[u64]) {
        let Some((key, newest)) = self.keys.get(index).zip(newest) else { return };
        self.reads += 1;
        self.stale_reads += u64::from(returned.iter().all(|number| *number < newest && !key.failed.contains(number)));
    }
}

#[cfg(test)]
mod tests {
    use super::Ledger;

    /// A ledger whose key 0 had writes with these outcomes.
    fn after(outcomes: &[bool]) -> Ledger {
        let mut ledger = Ledger::default();
        for is_acknowledged in outcomes {
            ledger.begin_write(0).unwrap();
            assert_eq!(ledger.begin_write(0), None, "writes of one key never overlap");
            ledger.end_write(0, *is_acknowledged);
        }
        ledger
    }

    /// The reads and the stale reads after one read that returns these writes.
    fn read(outcomes: &[bool], returned: &[u64]) -> (u64, u64) {
        let mut ledger = after(outcomes);
        ledger.judge(0, ledger.newest(0), returned);
        (ledger.reads, ledger.stale_reads)
    }

    #[test]
    fn a_read_is_stale_if_all_its_siblings_are_older_than_an_acknowledged_write() {
        assert_eq!(read(&[true, true], &[1]), (1, 1));
        assert_eq!(read(&[true], &[]), (1, 1));
        assert_eq!(read(&[true, true], &[1, 2]), (1, 0));
    }

    #[test]
    fn a_failed_write_makes_no_read_stale() {
        assert_eq!(read(&[true, false], &[1]), (1, 0), "it may never have been applied");
        assert_eq!(read(&[false, true], &[1]), (1, 0), "it may have been applied last");
        assert_eq!(read(&[false], &[]), (0, 0), "this read could not have been stale");
    }

    #[test]
    fn a_write_that_ends_during_a_read_does_not_count_against_it() {
        let mut ledger = after(&[true]);
        ledger.begin_write(0);
        let newest = ledger.newest(0);
        ledger.end_write(0, true);
        ledger.judge(0, newest, &[1]);
        assert_eq!((ledger.writes, ledger.reads, ledger.stale_reads), (2, 1, 0));
    }
}
