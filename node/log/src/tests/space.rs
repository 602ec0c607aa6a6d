//! How much space the log takes, how much it writes, and what it does on a full disk.

use super::*;
use crate::disk::simulated::WhenFull;
use crate::{Headroom, stored_bytes};

const VALUE: usize = 200;

fn write(
    log: &mut Log,
    writer: &mut Writer,
    numbers: impl Iterator<Item = u64>,
    bytes: Option<usize>,
) -> Result<(), Error> {
    numbers.for_each(|number| set(log, 0, key(number), bytes.map(|bytes| vec![1; bytes].into())));
    log.commit();
    writer.sync().map(drop)
}

fn rest(writer: &mut Writer, limit: u64) {
    writer.review().unwrap();
    assert!((0..10_000).any(|_| !writer.compact(limit).unwrap()), "compaction never ends");
}

fn record_bytes() -> u64 {
    stored_bytes(key(0).len(), VALUE)
}

#[test]
fn under_steady_overwrites_the_log_stays_below_twice_its_records_and_writes_each_less_than_twice() {
    const KEYS: u64 = 20_000;
    let (disk, mut rng) = (Simulated::with(State::default()), seeded(0));
    let options = Options { segment_bytes: 256 << 10, ..OPTIONS };
    let (mut log, mut writer) = crate::open(disk.clone(), options, &|_, _| {}).unwrap();
    for first in (0..KEYS).step_by(100) {
        write(&mut log, &mut writer, first..first + 100, Some(VALUE)).unwrap();
    }
    for round in 0..1_600 {
        if round == 800 {
            disk.state().written_bytes = 0;
        }
        write(&mut log, &mut writer, (0..100).map(|_| rng.random_range(0..KEYS)), Some(VALUE)).unwrap();
        writer.compact(0).unwrap();
        let bytes = disk.state().bytes();
        assert!(bytes <= 2 * KEYS * record_bytes() + 8 * options.segment_bytes, "{bytes} bytes in round {round}");
    }
    let times = disk.state().written_bytes as f64 / (800 * 100 * record_bytes()) as f64;
    assert!(times < 2.0, "{times}");
}

#[test]
fn deletion_markers_do_not_pile_up_behind_a_segment_that_stays_full() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    write(&mut log, &mut writer, 0..200, Some(VALUE)).unwrap();
    for first in (1_000..60_000).step_by(20) {
        write(&mut log, &mut writer, first..first + 20, Some(8)).unwrap();
        write(&mut log, &mut writer, first..first + 20, None).unwrap();
        writer.compact(0).unwrap();
    }
    assert!(disk.state().bytes() <= 2 * 200 * record_bytes() + 8 * SEGMENT, "{} bytes", disk.state().bytes());
    assert_eq!(open(&disk).unwrap().0.keys(), 200);
}

#[test]
fn the_files_of_deleted_keys_go_back_to_the_file_system() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    for bytes in [Some(VALUE), None] {
        (0..5_000).step_by(8).for_each(|first| write(&mut log, &mut writer, first..first + 8, bytes).unwrap());
    }
    rest(&mut writer, 0);
    assert!(disk.state().bytes() <= 8 * SEGMENT, "{} bytes", disk.state().bytes());
    assert_eq!((log.index_bytes(), open(&disk).unwrap().0.keys()), (0, 0));
}

/// Another program takes all that is left of the disk. Then deletes arrive, with restarts in between.
pub(super) fn full_trial() -> Finding {
    let cases = [(400, 1), (2_000, 1), (2_000, 3), (8_000, 4)].into_iter();
    for ((keys, stride), when_full) in cases.flat_map(|case| [(case, WhenFull::Growth), (case, WhenFull::Allocations)])
    {
        let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0))?;
        (0..keys).step_by(50).for_each(|first| write(&mut log, &mut writer, first..first + 50, Some(VALUE)).unwrap());
        let full = disk.state().bytes();
        disk.state().capacity = Some(full);
        disk.state().when_full = when_full;
        let doomed: Vec<u64> = (0..keys).step_by(stride).collect();
        for (round, some) in doomed.chunks(4).enumerate() {
            let failed = |error| format!("{keys} keys, round {round}: {error}");
            write(&mut log, &mut writer, some.iter().copied(), None).map_err(failed)?;
            // The other program also takes what the log gives back.
            let held = disk.state().bytes();
            disk.state().capacity = Some(held);
            if round % 97 == 96 {
                (log, writer) = open(&disk).map_err(failed)?;
            }
        }
        rest(&mut writer, TIGHT);
        let (freed, deleted) = (full.saturating_sub(disk.state().bytes()), doomed.len() as u64 * record_bytes());
        ensure(freed + 3 * SEGMENT >= deleted / 2, || format!("{keys} keys: {freed} of {deleted} bytes are free"))?;
        ensure(open(&disk).unwrap().0.keys() == keys - doomed.len() as u64, || "keys are wrong".to_owned())?;
    }
    Ok(())
}

#[test]
fn deletes_go_on_and_free_space_on_a_disk_without_a_free_byte() {
    full_trial().unwrap();
}

/// A full XFS refuses even the space that a file has, and another program takes at once whatever is given back.
pub(super) fn spares_trial() -> Finding {
    let (disk, _, mut writer, _) = worked(100, &mut seeded(0))?;
    rest(&mut writer, 0);
    disk.state().capacity = Some(0);
    disk.state().when_full = WhenFull::Allocations;
    for number in 0..3 {
        let (mut log, mut writer) = open(&disk).map_err(|error| error.to_string())?;
        ensure(log.headroom_for(0) == Headroom::Reserved, || "the spares are gone".to_owned())?;
        write(&mut log, &mut writer, number..number + 1, None).map_err(|error| error.to_string())?;
        writer.close().map_err(|error| error.to_string())?;
    }
    Ok(())
}

#[test]
fn a_start_on_a_full_disk_keeps_its_spares() {
    spares_trial().unwrap();
}

#[test]
fn writes_that_exceed_the_reserved_space_get_it_from_the_next_sync_or_learn_that_there_is_none() {
    let (disk, log, mut writer, _) = worked(10, &mut seeded(0)).unwrap();
    assert!(matches!(log.headroom_for(5 * SEGMENT), Headroom::Wanted { reserved } if reserved < 5 * SEGMENT));
    writer.sync().unwrap();
    assert_eq!(log.headroom_for(5 * SEGMENT), Headroom::Reserved);
    disk.state().capacity = Some(0);
    assert!(matches!(log.headroom_for(9 * SEGMENT), Headroom::Wanted { .. }));
    writer.sync().unwrap();
    assert!(matches!(log.headroom_for(9 * SEGMENT), Headroom::Short { reserved, free: 0 } if reserved >= 5 * SEGMENT));
}

#[test]
fn a_commit_for_which_there_is_no_space_waits_and_loses_nothing() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    disk.state().capacity = Some(10 * SEGMENT);
    let mut outcomes = (0..).map(|round| write(&mut log, &mut writer, 8 * round..8 * round + 8, Some(VALUE)));
    let rounds = outcomes.position(|outcome| outcome.is_err_and(|error| error.to_string().contains("No space left")));
    let rounds = rounds.unwrap() as u64;
    assert_eq!(open(&Simulated::with(disk.state().clone())).unwrap().0.keys(), 8 * rounds);
    assert!(matches!(log.headroom_for(0), Headroom::Short { .. }));
    disk.state().capacity = None;
    assert_eq!(writer.sync().unwrap(), log.last_commit());
    assert_eq!(open(&disk).unwrap().0.keys(), 8 * rounds + 8);
}

#[test]
fn a_log_that_has_shrunk_gives_back_its_large_spares() {
    let (disk, options) = (Simulated::with(State::default()), Options { segment_bytes: 16 * SEGMENT, ..OPTIONS });
    let (mut log, mut writer) = crate::open(disk.clone(), options, &|_, _| {}).unwrap();
    for bytes in [Some(VALUE), None] {
        (0..30_000).step_by(8).for_each(|first| write(&mut log, &mut writer, first..first + 8, bytes).unwrap());
    }
    (0..5).for_each(|_| rest(&mut writer, 0));
    assert!(disk.state().bytes() <= 2 * options.segment_bytes, "{} bytes", disk.state().bytes());
}

#[test]
fn deleting_some_keys_makes_space_for_as_many_in_the_index() {
    let (_, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    write(&mut log, &mut writer, 0..5_000, Some(8)).unwrap();
    write(&mut log, &mut writer, (0..5_000).step_by(3), None).unwrap();
    assert!((1..=log.keys() * crate::BYTES_PER_KEY).contains(&log.index_bytes()));
}

/// On a disk that copies on write, reserved space is worth nothing.
pub(super) fn ballast_trial() -> Finding {
    let (disk, _, mut writer, mut history) = worked(100, &mut seeded(0))?;
    rest(&mut writer, 0);
    let full = disk.state().bytes();
    disk.state().capacity = Some(full);
    disk.state().when_full = WhenFull::Writes;
    let (mut log, mut writer) = open(&disk).map_err(|error| error.to_string())?;
    history.judge(&log)?;
    write(&mut log, &mut writer, 0..1, None).map_err(|error| error.to_string())?;
    ensure(matches!(log.headroom_for(0), Headroom::Short { .. }), || "it promises room".to_owned())
}

#[test]
fn a_full_disk_that_copies_on_write_does_not_prevent_a_start() {
    ballast_trial().unwrap();
}

#[test]
fn a_log_without_ballast_whose_head_is_full_starts_again_and_again_on_a_disk_that_copies_on_write() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    write(&mut log, &mut writer, 0..1, Some(SEGMENT as usize)).unwrap();
    disk.state().when_full = WhenFull::Writes;
    for start in 1..4 {
        let full = disk.state().bytes();
        disk.state().capacity = Some(full);
        (log, writer) = open(&disk).unwrap();
        write(&mut log, &mut writer, start..start + 1, Some(VALUE)).unwrap();
        assert_eq!(log.keys(), start + 1);
    }
}

#[test]
fn compaction_begins_before_the_disk_is_full() {
    const KEYS: u64 = 5_000;
    const LARGE: usize = 4_000;
    let (disk, mut rng) = (Simulated::with(State::default()), seeded(0));
    let options = Options { segment_bytes: 4 * SEGMENT, ..OPTIONS };
    let (mut log, mut writer) = crate::open(disk.clone(), options, &|_, _| {}).unwrap();
    let capacity = KEYS * stored_bytes(key(0).len(), LARGE) * 100 / 62;
    disk.state().capacity = Some(capacity);
    (0..KEYS).step_by(20).for_each(|first| write(&mut log, &mut writer, first..first + 20, Some(LARGE)).unwrap());
    for round in 0..500 {
        write(&mut log, &mut writer, (0..20).map(|_| rng.random_range(0..KEYS)), Some(LARGE)).unwrap();
        rest(&mut writer, capacity / 10);
        assert!(disk.state().bytes() < capacity / 10 * 9, "round {round}");
    }
}

#[test]
fn commits_go_on_while_compaction_and_scrubbing_wait_for_the_disk() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    (0..10_000).step_by(100).for_each(|first| write(&mut log, &mut writer, first..first + 100, Some(VALUE)).unwrap());
    disk.state().is_cold = true;
    let reads = disk.state().reads;
    for _ in 0..50 {
        write(&mut log, &mut writer, 1..100, Some(VALUE)).unwrap();
        rest(&mut writer, 0);
        assert!(!writer.scrub().unwrap());
    }
    assert!(writer.is_prefetching() && disk.state().reads == reads);
    for _ in 0..500 {
        write(&mut log, &mut writer, 1..100, Some(VALUE)).unwrap();
        writer.compact(0).unwrap();
        writer.review().unwrap();
        let stats = log.reader().stats();
        assert!(stats.garbage_bytes < stats.live_bytes + 6 * SEGMENT, "compaction has fallen behind");
    }

    let compacted = log.reader().stats().compacted_segments;
    disk.state().is_cold = false;
    disk.state().prefetches.clear();
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
    while writer.compact(0).unwrap() || writer.is_prefetching() || !writer.scrub().unwrap() {
        assert!(std::time::Instant::now() < deadline, "they never go on");
    }
    assert!(log.reader().stats().compacted_segments > compacted + 5);
}
