//! What reads return, and what they cost.

use std::sync::mpsc;

use super::*;
use crate::{Disk, Folder};

/// Compares a random get, tag and scan with the map.
fn compare(log: &Log, map: &Map, rng: &mut SmallRng) -> Finding {
    let (keyspace, from, limit) = (rng.random_range(0..2), key(rng.random_range(0..60)), rng.random_range(0..12));
    let expected = map.get(&(keyspace, from.clone()));
    ensure(get(log, keyspace, &from).as_ref() == expected, || "a get differs".to_owned())?;
    let described = log.entry(log.id(keyspace, &from)).map(|entry| (entry.tag, entry.flags));
    ensure(described == expected.map(|value| describe(&from, value)), || "a tag differs".to_owned())?;
    let from = from.slice(..rng.random_range(0..=from.len()));
    let to = rng.random_ratio(2, 3).then(|| key(rng.random_range(0..60)).slice(..rng.random_range(0..=17)));
    let range = map
        .range((keyspace, from.clone())..(keyspace + 1, Bytes::new()))
        .map(|((_, key), value)| (key.clone(), value.clone()));
    let expected: Vec<_> = range.take_while(|(key, _)| to.as_ref().is_none_or(|to| key < to)).take(limit).collect();
    ensure(log.scan(keyspace, &from, to.as_deref(), limit).unwrap() == expected, || "a scan differs".to_owned())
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
fn reads_agree_with_a_map_while_another_thread_syncs_and_compacts_real_files() {
    let (home, mut rng, mut history) = (tempfile::tempdir().unwrap(), seeded(0), History::default());
    let open = || crate::open(Arc::new(Folder::new(home.path())), OPTIONS, &|_, _| {}).unwrap();
    let ((mut log, mut writer), (wake, woken)) = (open(), mpsc::sync_channel(4));
    let thread = std::thread::spawn(move || {
        while woken.recv().is_ok() {
            writer.sync().unwrap();
            writer.compact(TIGHT).unwrap();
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
    assert!(Folder::new(home.path()).list().unwrap().len() < 40, "files are used again");
}

#[test]
fn a_get_costs_one_read_and_a_tag_or_an_absent_key_none_also_after_a_restart() {
    let (disk, _, _, history) = worked(100, &mut seeded(0)).unwrap();
    let (log, _) = open(&disk).unwrap();
    let (map, before) = (history.newest(), disk.state().reads);
    assert!(
        map.keys().all(|(keyspace, key)| log.entry(log.id(*keyspace, key)).is_some()) && get(&log, 0, b"no").is_none()
    );
    assert_eq!(disk.state().reads, before);
    assert!(map.keys().all(|(keyspace, key)| get(&log, *keyspace, key).is_some()));
    assert_eq!(disk.state().reads, before + map.len() as u64);
}

#[test]
fn a_value_that_is_larger_than_a_place_can_say_exactly_reads_back() {
    let mut rng = seeded(0);
    let (disk, mut log, mut writer, _) = worked(0, &mut rng).unwrap();
    let large = value(&mut rng, (1 << 20) + 3);
    for _ in 0..3 {
        set(&mut log, 0, key(0), Some(large.clone()));
        log.commit();
        writer.sync().unwrap();
        writer.review().unwrap();
        while writer.compact(TIGHT).unwrap() {}
    }
    let sizes = disk.list().unwrap();
    assert!(disk.state().bytes() < 3 << 19, "the overwritten ones are still there: {sizes:?}");
    assert_eq!(get(&open(&disk).unwrap().0, 0, &key(0)), Some(large));
}

#[test]
fn a_start_reads_at_most_a_twentieth_of_a_log_with_values_of_a_kibibyte() {
    let (disk, options) = (Simulated::with(State::default()), Options { segment_bytes: 16 * SEGMENT, ..OPTIONS });
    let (mut log, mut writer) = crate::open(disk.clone(), options, &|_, _| {}).unwrap();
    for number in 0..10_000 {
        log.put(0, key(number), vec![1; 1_024].into());
        if number % 50 == 49 {
            log.commit();
            writer.sync().unwrap();
        }
    }
    writer.close().unwrap();
    disk.state().read_bytes = 0;
    assert_eq!(open(&disk).unwrap().0.keys(), 10_000);
    assert!(disk.state().read_bytes <= 10_000 * 1_024 / 20);
}

#[test]
fn what_another_thread_has_fetched_is_not_read_again() {
    let (disk, _, _, history) = worked(50, &mut seeded(0)).unwrap();
    let (mut log, _) = open(&disk).unwrap();
    let wanted: Vec<_> =
        history.newest().keys().map(|(keyspace, key)| (log.id(*keyspace, key), Extent::Whole)).collect();
    disk.state().is_cold = true;
    assert!(wanted.iter().all(|(id, extent)| !log.fetch_cached(*id, *extent)));
    log.keep(log.reader().fetch(&wanted));
    let reads = disk.state().reads;
    assert!(wanted.iter().all(|(id, extent)| log.fetch_cached(*id, *extent)));
    assert_eq!((content(&log).unwrap(), disk.state().reads), (history.newest(), reads));
}
