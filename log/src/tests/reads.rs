//! What reads return, and what they cost.

use std::sync::mpsc;

use super::*;
use crate::{Disk, Folder};

/// Compares a random get, tag and scan with the map.
fn compare(log: &Log, map: &Map, rng: &mut SmallRng) -> Finding {
    let (shelf, from, limit) = (rng.random_range(0..2), key(rng.random_range(0..60)), rng.random_range(0..12));
    let expected = map.get(&(shelf, from.clone()));
    ensure(log.get(shelf, &from).unwrap().as_ref() == expected, || "a get differs".to_owned())?;
    ensure(log.tag(shelf, &from) == expected.map(|value| tag(value)), || "a tag differs".to_owned())?;
    let from = from.slice(..rng.random_range(0..=from.len()));
    let to = rng.random_ratio(2, 3).then(|| key(rng.random_range(0..60)).slice(..rng.random_range(0..=17)));
    let range = map
        .range((shelf, from.clone())..(shelf + 1, Bytes::new()))
        .map(|((_, key), value)| (key.clone(), value.clone()));
    let expected: Vec<_> = range.take_while(|(key, _)| to.as_ref().is_none_or(|to| key < to)).take(limit).collect();
    ensure(log.scan(shelf, &from, to.as_deref(), limit).unwrap() == expected, || "a scan differs".to_owned())
}

pub(super) fn trial() -> Finding {
    let mut rng = seeded(0);
    let (_, mut log, mut writer, mut history) = worked(0, &mut rng)?;
    for _ in 0..1_000 {
        history.round(&mut log, &mut writer, &mut rng).map_err(|error| error.to_string())?;
        (0..rng.random_range(0..4)).for_each(|_| history.commit(&mut log, &mut rng));
        let map = history.newest();
        (0..5).try_for_each(|_| compare(&log, &map, &mut rng))?;
    }
    Ok(())
}

#[test]
fn reads_agree_with_a_map_also_for_keys_that_begin_alike() {
    trial().unwrap();
}

#[test]
fn reads_agree_with_a_map_while_another_thread_syncs_and_cleans_real_files() {
    let (home, mut rng, mut history) = (tempfile::tempdir().unwrap(), seeded(0), History::default());
    let open = || crate::open(Arc::new(Folder::new(home.path())), OPTIONS, &|_, _| {}).unwrap();
    let ((mut log, mut writer), (wake, woken)) = (open(), mpsc::sync_channel(4));
    let thread = std::thread::spawn(move || {
        while woken.recv().is_ok() {
            writer.sync().unwrap();
            writer.clean(true).unwrap();
            writer.scrub().unwrap();
        }
    });
    for _ in 0..1_000 {
        history.commit(&mut log, &mut rng);
        wake.send(()).unwrap();
        let map = history.newest();
        (0..5).for_each(|_| compare(&log, &map, &mut rng).unwrap());
    }
    drop(wake);
    thread.join().unwrap();
    history.synced = log.last_commit();
    history.judge(&open().0).unwrap();
    assert!(Folder::new(home.path()).list().unwrap().len() < 20, "files are used again");
}

#[test]
fn a_get_costs_one_read_and_a_tag_or_an_absent_key_none_also_after_a_restart() {
    let (disk, _, _, history) = worked(100, &mut seeded(0)).unwrap();
    let (log, _) = open(&disk).unwrap();
    let (map, before) = (history.newest(), disk.state().reads);
    assert!(map.keys().all(|(shelf, key)| log.tag(*shelf, key).is_some()) && log.get(0, b"no").unwrap().is_none());
    assert_eq!(disk.state().reads, before);
    assert!(map.keys().all(|(shelf, key)| log.get(*shelf, key).unwrap().is_some()));
    assert_eq!(disk.state().reads, before + map.len() as u64);
}

#[test]
fn the_reads_of_a_batch_or_a_scan_are_announced_only_to_a_cold_disk() {
    let (disk, _, _, history) = worked(100, &mut seeded(0)).unwrap();
    let (log, _) = open(&disk).unwrap();
    let keys: Vec<Bytes> = history.newest().into_keys().filter(|(shelf, _)| *shelf == 0).map(|(_, key)| key).collect();
    for (is_cold, expected) in [(false, 0), (true, 2 * keys.len() as u64)] {
        disk.state().is_cold = is_cold;
        disk.state().announced = 0;
        log.announce(0, keys.iter().cloned());
        log.scan(0, b"", None, usize::MAX).unwrap();
        assert_eq!(disk.state().announced, expected);
    }
}

#[test]
fn long_scans_of_a_cold_disk_read_ahead_and_announce_each_key_once() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    let key = |number: u64| Bytes::copy_from_slice(&number.to_be_bytes());
    for number in 0..2_000 {
        log.set(0, key(number), Some(Bytes::new()));
        log.commit();
        writer.sync().unwrap();
    }
    disk.state().is_cold = true;
    disk.state().announced = 0;
    for first in (0..1_500).step_by(100) {
        assert_eq!(log.scan(0, &key(first), Some(&key(1_499)), 100).unwrap()[0].0, key(first));
        assert_eq!(disk.state().announced, (first + 100 + 512).min(1_500));
    }
}

#[test]
fn a_value_that_is_larger_than_a_place_can_say_exactly_reads_back() {
    let mut rng = seeded(0);
    let (disk, mut log, mut writer, _) = worked(0, &mut rng).unwrap();
    let large = value(&mut rng, (1 << 20) + 3);
    for _ in 0..3 {
        log.set(0, key(0), Some(large.clone()));
        log.commit();
        writer.sync().unwrap();
        while writer.clean(true).unwrap() {}
    }
    assert_eq!(open(&disk).unwrap().0.get(0, &key(0)).unwrap(), Some(large));
    assert!(disk.state().bytes() < 3 << 19, "the overwritten ones are gone");
}
