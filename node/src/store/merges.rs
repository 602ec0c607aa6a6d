//! How much space the storage engine needs for its next merge of tables. It deletes the old tables
//! only after it has written the new ones.
//! The engine chooses the tables by a rule of its own, which is followed here: `choose` of the
//! leveled strategy of `lsm-tree`.

/// How many new tables the engine collects before it merges them. The first level of merged tables
/// has room for as many.
pub(super) const TABLES_UNMERGED: u64 = 4;
/// How many times larger than the level above it a level may be.
pub(super) const GROWTH: u64 = 10;
/// A merge below the first level takes at most 50 times the size of a table from the next one. This is a little less.
pub(super) const TABLES_MERGED: u64 = 48;

/// The bytes that the next merge writes. `levels`: the size of each level, the new tables first.
/// `table`: the size of a table.
///
/// The engine merges all new tables with the first level of merged ones. If all these levels are full,
/// it begins another one above them.
pub(super) fn next(levels: &[u64], table: u64) -> u64 {
    let Some((new, merged)) = levels.split_first() else { return 0 };
    let unused = merged.iter().take_while(|size| **size == 0).count();
    let used = merged.get(unused..).unwrap_or_default();
    let room = |level: usize| {
        let times = GROWTH.saturating_pow(u32::try_from(level).unwrap_or(u32::MAX));
        table.saturating_mul(TABLES_UNMERGED).saturating_mul(times)
    };
    let are_full = used.iter().enumerate().all(|(level, size)| *size == 0 || *size > room(level));
    let first = used.first().copied().unwrap_or_default();
    if unused > 0 && are_full { *new } else { new.saturating_add(first) }
}

#[cfg(test)]
mod tests {
    use super::next;

    #[test]
    fn new_tables_are_merged_with_the_first_level_unless_all_levels_are_full() {
        for (levels, expected) in [
            ([0, 0, 0, 0], 0),
            ([12, 0, 0, 0], 12),
            ([12, 0, 0, 15], 27),
            // Keys that are written in order never need a merge, so all of them may lie in one level.
            ([12, 0, 0, 5_000], 12),
            ([12, 0, 60, 100], 72),
            ([12, 0, 60, 700], 12),
            ([12, 60, 700, 9_000], 72),
        ] {
            assert_eq!(next(&levels, 4), expected, "{levels:?}");
        }
        assert_eq!(next(&[], 4), 0);
    }
}
