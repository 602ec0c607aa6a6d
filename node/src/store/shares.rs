//! Divides a volume between the parts of the storage engine, so that it can go on when the disk is
//! almost full. It writes a new table before it deletes the old ones, and it ends if that fails.
//! Invariant: what it writes at a time fits into the space that stays free by default (`volume`).
//! On large volumes these are the engine's own defaults.

use std::path::Path;

use super::volume;

/// The engine keeps a journal until it has 64 MB, however small the volume.
pub(super) const JOURNAL_BYTES: u64 = 64 << 20;
/// The engine's own limit for all journals.
const JOURNALS_BYTES_MAX: u64 = 512 << 20;
/// The engine's own size of a table.
const TABLE_BYTES_MAX: u64 = 64 << 20;
/// How many tables a small volume holds at least. The engine usually merges eight at a time, and three
/// nodes may share the volume.
const TABLES: u64 = 256;

/// The sizes that suit a volume, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shares {
    /// How large all older journals may be together. The engine accepts no less than 64 MiB.
    pub(super) journals: u64,
    /// How large the newest writes of a space may be in memory before they become a table.
    pub(super) memtable: u64,
    /// How large a table may be.
    pub(super) table: u64,
}

impl Shares {
    /// The sizes for the volume with `path`. `memtable`: the size that was asked for.
    pub(super) fn of(path: &Path, memtable: u64) -> Shares {
        // Without an answer, nothing is known that speaks against the defaults.
        Shares::of_size(volume::size(path).map_or(u64::MAX, |(total, _)| total), memtable)
    }

    fn of_size(total: u64, memtable: u64) -> Shares {
        let part = (total / TABLES).max(1 << 20);
        // The engine could not delete the journal of a smaller volume, so a table would only be a
        // second copy of it.
        let is_tiny = total < 2 * JOURNAL_BYTES;
        Shares {
            journals: (total / 16).clamp(JOURNAL_BYTES, JOURNALS_BYTES_MAX),
            memtable: if is_tiny { total.max(memtable) } else { memtable.min(part) },
            table: part.min(TABLE_BYTES_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Shares;

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_large_volume_changes_nothing() {
        for total in [16 << 30, 1 << 40, u64::MAX] {
            let expected = Shares { journals: 512 * MIB, memtable: 64 * MIB, table: 64 * MIB };
            assert_eq!(Shares::of_size(total, 64 * MIB), expected);
        }
    }

    #[test]
    fn what_is_merged_at_a_time_fits_into_the_tenth_that_stays_free() {
        for total in [128 * MIB, 260 * MIB, 1 << 30, 10 << 30] {
            let shares = Shares::of_size(total, 64 * MIB);
            assert!(shares.memtable <= shares.table && 8 * shares.table <= total / 10, "{total}: {shares:?}");
        }
    }

    #[test]
    fn a_size_that_was_asked_for_is_kept_if_it_suits_the_volume() {
        assert_eq!(Shares::of_size(1 << 40, 1 << 30).memtable, 1 << 30);
        assert_eq!(Shares::of_size(1 << 30, MIB).memtable, MIB);
    }

    #[test]
    fn a_tiny_volume_has_one_journal_and_no_tables() {
        for total in [24 * MIB, 127 * MIB] {
            assert!(Shares::of_size(total, 64 * MIB).memtable >= total);
        }
    }
}
