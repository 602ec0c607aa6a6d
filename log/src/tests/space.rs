//! How much space the log takes, how much it writes, and what it does on a full disk.

use super::*;
use crate::stored_bytes;

const VALUE: usize = 200;

fn write(
    log: &mut Log,
    writer: &mut Writer,
    numbers: impl Iterator<Item = u64>,
    bytes: Option<usize>,
) -> Result<(), Error> {
    numbers.for_each(|number| log.set(0, key(number), bytes.map(|bytes| vec![1; bytes].into())));
    log.commit();
    writer.sync().map(drop)
}

fn rest(writer: &mut Writer, is_tight: bool) {
    writer.review().unwrap();
    assert!((0..10_000).any(|_| !writer.clean(is_tight).unwrap()), "cleaning never ends");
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
        writer.clean(false).unwrap();
        let bytes = disk.state().bytes();
        assert!(bytes <= 2 * KEYS * record_bytes() + 8 * options.segment_bytes, "{bytes} bytes in round {round}");
    }
    let times = disk.state().written_bytes as f64 / (800 * 100 * record_bytes()) as f64;
    assert!(times < 2.0, "{times}");
}

#[test]
fn graves_do_not_pile_up_behind_a_segment_that_stays_full() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    write(&mut log, &mut writer, 0..200, Some(VALUE)).unwrap();
    for first in (1_000..60_000).step_by(20) {
        write(&mut log, &mut writer, first..first + 20, Some(8)).unwrap();
        write(&mut log, &mut writer, first..first + 20, None).unwrap();
        writer.clean(false).unwrap();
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
    rest(&mut writer, false);
    assert!(disk.state().bytes() <= 8 * SEGMENT, "{} bytes", disk.state().bytes());
    assert_eq!((log.index_bytes(), open(&disk).unwrap().0.keys()), (0, 0));
}

/// Another program takes all that is left of the disk. Then deletes arrive, with restarts in between.
pub(super) fn full_trial() -> Finding {
    for (keys, stride) in [(400, 1), (2_000, 1), (2_000, 3), (8_000, 4)] {
        let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0))?;
        (0..keys).step_by(8).for_each(|first| write(&mut log, &mut writer, first..first + 8, Some(VALUE)).unwrap());
        let full = disk.state().bytes();
        disk.state().capacity = Some(full);
        let doomed: Vec<u64> = (0..keys).step_by(stride).collect();
        for (round, some) in doomed.chunks(4).enumerate() {
            let failed = |error| format!("{keys} keys, round {round}: {error}");
            write(&mut log, &mut writer, some.iter().copied(), None).map_err(failed)?;
            if round % 97 == 96 {
                (log, writer) = open(&disk).map_err(failed)?;
            }
        }
        rest(&mut writer, true);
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

#[test]
fn a_commit_for_which_there_is_no_room_fails_and_loses_nothing() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    disk.state().capacity = Some(10 * SEGMENT);
    let mut outcomes = (0..).map(|round| write(&mut log, &mut writer, 8 * round..8 * round + 8, Some(VALUE)));
    let rounds = outcomes.position(|outcome| outcome.is_err_and(|error| error.to_string().contains("No space left")));
    assert_eq!(open(&disk).unwrap().0.keys(), 8 * rounds.unwrap() as u64);
}

#[test]
fn a_log_that_has_shrunk_gives_back_its_large_spares() {
    let (disk, options) = (Simulated::with(State::default()), Options { segment_bytes: 16 * SEGMENT, ..OPTIONS });
    let (mut log, mut writer) = crate::open(disk.clone(), options, &|_, _| {}).unwrap();
    for bytes in [Some(VALUE), None] {
        (0..30_000).step_by(8).for_each(|first| write(&mut log, &mut writer, first..first + 8, bytes).unwrap());
    }
    (0..5).for_each(|_| rest(&mut writer, false));
    assert!(disk.state().bytes() <= 2 * options.segment_bytes, "{} bytes", disk.state().bytes());
}

#[test]
fn deleting_some_keys_makes_room_for_as_many_in_the_index() {
    let (_, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    write(&mut log, &mut writer, 0..5_000, Some(8)).unwrap();
    write(&mut log, &mut writer, (0..5_000).step_by(3), None).unwrap();
    assert!((1..=log.keys() * crate::BYTES_PER_KEY).contains(&log.index_bytes()));
}
