//! Damages the files in ways that no crash can, which also fuzzes the recovery.

use super::*;
use crate::Disk;
use crate::anchor::Anchor;
use crate::disk::{ANCHOR, SUMMARIES};
use crate::format::{FRAME_HEADER, Frame, Salt};

/// Damages one file, and returns which, and the first byte that it may have changed.
fn damage(state: &mut State, older: &State, rng: &mut SmallRng) -> (u32, usize) {
    let ids: Vec<u32> = state.files.keys().copied().collect();
    let id = if rng.random() { head(state) } else { ids[rng.random_range(0..ids.len())] };
    let other = Arc::clone(&state.files[&ids[rng.random_range(0..ids.len())]].content);
    let content = Arc::make_mut(&mut state.files.get_mut(&id).unwrap().content);
    let at = rng.random_range(0..content.len());
    let sector = at / 512 * 512..at / 512 * 512 + 512;
    let stale = older.files.get(&id).and_then(|file| file.content.get(sector.clone()));
    let sector = sector.start..sector.end.min(content.len());
    match rng.random_range(0..8) {
        7 => drop(state.files.get_mut(&id).unwrap().unreadable.insert(at / 4_096 * 4_096)),
        0 => content.truncate(at),
        1 => drop(state.files.remove(&id)),
        2 => content[sector.clone()].fill(0),
        3 => content[sector.clone()].copy_from_slice(stale.unwrap_or(&[1; 512])),
        4 => content[sector.clone()].copy_from_slice(&other[rng.random_range(0..other.len() / 512) * 512..][..512]),
        5 => rng.fill(&mut content[at..sector.end]),
        _ => content[at] ^= 1 << rng.random_range(0..8),
    }
    (id, sector.start)
}

/// Removes the summary of `file`, or damages one of its sectors. Returns whether there was one.
fn harm_summary(state: &mut State, file: u32, rng: &mut SmallRng) -> bool {
    let Some(summary) = state.files.get_mut(&(SUMMARIES + file)) else { return false };
    if rng.random() {
        let at = rng.random_range(0..summary.content.len());
        Arc::make_mut(&mut summary.content)[at] ^= 1;
    } else {
        state.files.remove(&(SUMMARIES + file));
    }
    true
}

pub(super) fn head(state: &State) -> u32 {
    let sequence = |content: &[u8]| content.get(8..16).map(|bytes| u64::from_le_bytes(bytes.try_into().unwrap()));
    *state.files.range(1..SUMMARIES).max_by_key(|(_, file)| sequence(&file.content)).unwrap().0
}

/// Compares a log that may have damage with `expected`, and returns how many keys it has lost. It may lose a key
/// only in the way that its group allows, and never shows another value.
fn count_losses(log: &Log, expected: &Map) -> Result<u64, String> {
    let mut losses = 0;
    for ((keyspace, key), value) in expected {
        let id = log.id(*keyspace, key);
        match (
            log.get(*keyspace, key).map_err(|error| error.to_string())?,
            (KEYSPACES[usize::from(*keyspace)].on_damage)(id.group),
        ) {
            (Found::Whole(found), _) if found == value => {}
            (Found::Damaged(entry), OnDamage::Report) if entry.tag == value.len() as u64 => losses += 1,
            (Found::Absent, OnDamage::Forget) => losses += 1,
            (_, on_damage) => return Err(format!("a key with {on_damage:?} is absent or has another value")),
        }
    }
    let ids: Vec<Id> = expected.keys().map(|(keyspace, key)| log.id(*keyspace, key)).collect();
    let entries = log.entries(Id::default(), Id::last_of(1), usize::MAX);
    ensure(entries.iter().all(|entry| ids.contains(&entry.id)), || "a deleted key is back".to_owned())?;
    Ok(losses)
}

/// Scrubs and compacts until a pass finds nothing.
fn repair(log: &Log, writer: &mut Writer) -> Finding {
    let mut work = || {
        for _ in 0..4 {
            let before = log.reader().stats();
            while !writer.scrub()? {}
            writer.review()?;
            while writer.compact(0)? {}
            let after = log.reader().stats();
            if (after.damaged_metadata, after.compacted_segments)
                == (before.damaged_metadata, before.compacted_segments)
            {
                return Ok(true);
            }
        }
        Ok(false)
    };
    ensure(work().map_err(|error: Error| error.to_string())?, || "the damage stays".to_owned())
}

/// `DAMAGE_TRIALS` asks for another number. Fewer trials need not reach all ends.
pub(super) fn trial() -> Finding {
    const TRIALS: u64 = 30;
    let (mut refused, mut whole, mut lossy, mut shorter) = (0, 0, 0, 0);
    let trials = setting("DAMAGE_TRIALS", TRIALS);
    for seed in 0..trials {
        let mut rng = seeded(seed);
        let (disk, mut log, mut writer, mut history) = worked(60, &mut rng)?;
        let older = disk.state().clone();
        (0..rng.random_range(20..40)).try_for_each(|_| history.round(&mut log, &mut writer, &mut rng)).unwrap();
        let before_newest = history.synced;
        history.commit(&mut log, &mut rng);
        let (newest, is_closed) = (writer.sync().unwrap(), rng.random_ratio(1, 3));
        if is_closed {
            writer.close().unwrap();
        }
        for _ in 0..100 {
            let mut state = disk.state().clone();
            let (file, at) = damage(&mut state, &older, &mut rng);
            // Without its summary, the same damage must be refused or do no harm.
            let has_summary = rng.random_ratio(3, 5) || !harm_summary(&mut state, file, &mut rng);
            let is_cut =
                state.files.get(&file).map(|file| file.content.len()) != Some(disk.state().files[&file].content.len());
            let is_open = file == head(&disk.state()) && !is_closed;
            let place = |why| format!("seed {seed}, file {file}, byte {at}: {why}");
            let damaged = Simulated::with(state);
            let calls = damaged.state().calls;
            let (log, mut writer) = match open(&damaged) {
                Ok(opened) => opened,
                Err(error) => {
                    ensure(is_open || is_cut || !has_summary, || place(error.to_string()))?;
                    ensure(damaged.state().calls == calls, || place("a refused log was changed".to_owned()))?;
                    refused += 1;
                    continue;
                }
            };
            let last = log.last_commit();
            ensure(last == newest || (is_open && last == before_newest), || place("commits are missing".to_owned()))?;
            repair(&log, &mut writer).map_err(place)?;
            let losses = count_losses(&log, &history.maps[&last]).map_err(place)?;
            writer.close().unwrap();
            let (log, mut writer) = open(&damaged).map_err(|error| place(error.to_string()))?;
            ensure(count_losses(&log, &history.maps[&last]).map_err(place)? == losses, || {
                place("losses differ".to_owned())
            })?;
            repair(&log, &mut writer).map_err(place)?;
            let stats = log.reader().stats();
            let found = stats.damaged_live + stats.damaged_dead + stats.damaged_metadata;
            ensure(found == 0, || place(format!("damage is left: {stats:?}")))?;
            *(if last < newest {
                &mut shorter
            } else if losses > 0 {
                &mut lossy
            } else {
                &mut whole
            }) += 1;
        }
    }
    println!("{refused} refused, {whole} whole, {lossy} with lost records, {shorter} without the newest commit");
    let has_all_ends = refused > 0 && whole > 0 && lossy > 0 && shorter > 0;
    ensure(has_all_ends || trials < TRIALS, || "the damage must reach all ends".to_owned())
}

#[test]
fn damage_costs_only_its_records_unless_the_log_cannot_tell_which() {
    trial().unwrap();
}

/// Erases each sealed segment in turn.
pub(super) fn erased_segment_trial() -> Finding {
    for seed in 0..10 {
        let (disk, _, _, history) = worked(80, &mut seeded(seed))?;
        let whole = disk.state().clone();
        for file in whole.files.range(1..SUMMARIES).map(|(file, _)| *file).filter(|file| *file != head(&whole)) {
            let mut state = whole.clone();
            Arc::make_mut(&mut state.files.get_mut(&file).unwrap().content).fill(0);
            let place = |why| format!("seed {seed}, file {file}: {why}");
            let (log, mut writer) = open(&Simulated::with(state)).map_err(|error| place(error.to_string()))?;
            repair(&log, &mut writer).and_then(|()| count_losses(&log, &history.newest())).map_err(place)?;
        }
    }
    Ok(())
}

#[test]
fn what_is_stored_twice_outlives_a_whole_sealed_segment() {
    erased_segment_trial().unwrap();
}

#[test]
fn a_salvage_shows_an_older_value_only_if_it_names_a_gap_and_changes_nothing() {
    let mut rng = seeded(0);
    let (disk, _, writer, history) = worked(80, &mut rng).unwrap();
    writer.close().unwrap();
    let (whole, mut with_gaps) = (disk.state().clone(), 0);
    for _ in 0..500 {
        let mut state = whole.clone();
        let (file, at) = damage(&mut state, &whole, &mut rng);
        if rng.random() {
            state.files.remove(&(SUMMARIES + file));
        }
        let damaged = Simulated::with(state);
        let (log, gaps, _) = crate::salvage(damaged.clone(), OPTIONS).unwrap();
        let only_reported = |map: Map| map.into_iter().filter(|((keyspace, _), _)| *keyspace == 0).collect::<Map>();
        let is_right = |((keyspace, key), value): (&(u8, Bytes), &Bytes)| match log.get(*keyspace, key).unwrap() {
            Found::Whole(found) => found == value,
            found => found != Found::Absent,
        };
        assert!(!gaps.is_empty() || only_reported(history.newest()).iter().all(is_right), "file {file}, byte {at}");
        assert_eq!(damaged.state().calls, whole.calls);
        with_gaps += u32::from(!gaps.is_empty());
    }
    assert!((1..400).contains(&with_gaps), "{with_gaps}");
}

#[test]
fn a_salvage_reads_a_head_without_headers_and_says_if_the_newest_segment_is_unknown() {
    for seed in 0..10 {
        let (disk, _, _, history) = worked(80, &mut seeded(seed)).unwrap();
        let mut state = disk.state().clone();
        let file = head(&state);
        Arc::make_mut(&mut state.files.get_mut(&file).unwrap().content)[..8_192].fill(0);
        let (log, gaps, _) = crate::salvage(Simulated::with(state.clone()), OPTIONS).unwrap();
        assert!(content(&log).unwrap() == history.newest() && !gaps.is_empty(), "seed {seed}");
        state.files.retain(|other, _| ![0, file].contains(other));
        assert_ne!(crate::salvage(Simulated::with(state), OPTIONS).unwrap().1, [], "seed {seed}");
    }
}

#[test]
fn a_head_that_grew_for_a_torn_frame_loses_no_later_commit_to_a_cut() {
    let mut rng = seeded(0);
    let (disk, mut log, mut writer, _) = worked(0, &mut rng).unwrap();
    let mut put = |log: &mut Log, writer: &mut Writer, bytes| {
        set(log, 0, key(rng.random_range(0..1_000)), Some(value(&mut rng, bytes)));
        log.commit();
        writer.sync().unwrap()
    };
    put(&mut log, &mut writer, 100);
    let mut torn = disk.state().clone();
    put(&mut log, &mut writer, 2 * SEGMENT as usize);
    let (file, grown) = (head(&torn), disk.state().files[&head(&torn)].content.len());
    assert!(grown > 2 * SEGMENT as usize);
    Arc::make_mut(&mut torn.files.get_mut(&file).unwrap().content).resize(grown, 0);

    let disk = Simulated::with(torn);
    let (mut log, mut writer) = open(&disk).unwrap();
    let newest = (0..24).map(|_| put(&mut log, &mut writer, 500)).max().unwrap();
    for end in (SEGMENT as usize..grown).step_by(512) {
        let mut cut = disk.state().clone();
        Arc::make_mut(&mut cut.files.get_mut(&file).unwrap().content).truncate(end);
        match open(&Simulated::with(cut)) {
            Ok((log, _)) => assert!(log.last_commit() + 1 >= newest, "a cut at {end}"),
            Err(error) => assert!(matches!(error, Error::Damaged { .. }), "{error}"),
        }
    }
}

/// Flips each hundredth byte of a value in a log that is open.
pub(super) fn running_trial() -> Finding {
    for at in (0..1_000).step_by(100) {
        let mut rng = seeded(at as u64);
        let (disk, mut log, mut writer, mut history) = worked(30, &mut rng)?;
        let (key, value) = (key(1_000), value(&mut rng, 1_000));
        log.put(0, key.clone(), value.clone());
        history.commit(&mut log, &mut rng);
        writer.sync().unwrap();
        history.commit(&mut log, &mut rng);
        writer.sync().unwrap();
        for file in disk.state().files.values_mut() {
            if let Some(start) = file.content.windows(value.len()).position(|bytes| bytes == value) {
                Arc::make_mut(&mut file.content)[start + at] ^= 4;
            }
        }
        if at % 200 == 0 {
            ensure(matches!(log.get(0, &key), Ok(Found::Damaged(_))), || "damage was served".to_owned())?;
        }
        repair(&log, &mut writer)?;
        for log in [log, open(&disk).map_err(|error| error.to_string())?.0] {
            let ids: Vec<Id> = log.damaged(Id::default(), 9).iter().map(|entry| entry.id).collect();
            ensure(ids == [log.id(0, &key)], || "the damage is not known".to_owned())?;
            ensure(log.reader().damaged_key(ids[0]).unwrap() == Some(key.clone()), || "its key is gone".to_owned())?;
        }
    }
    Ok(())
}

#[test]
fn damage_to_an_open_log_is_never_served_and_stays_known_after_compaction_and_a_restart() {
    running_trial().unwrap();
}

/// A log with several sealed segments of small records, and what it holds.
fn with_small_records() -> (Arc<Simulated>, Log, Writer, Map) {
    let (disk, mut rng) = (Simulated::with(State::default()), seeded(0));
    let (mut log, mut writer) = open(&disk).unwrap();
    for number in 0..2_000 {
        log.put(0, key(number), value(&mut rng, 40));
        if number % 200 == 199 {
            log.commit();
            writer.sync().unwrap();
        }
    }
    let map = content(&log).unwrap();
    (disk, log, writer, map)
}

#[test]
fn a_disk_that_reads_nothing_for_a_while_costs_no_record() {
    let (disk, log, mut writer, map) = with_small_records();
    // This writes the anchor, and the simulated disk can read again what is written.
    writer.review().unwrap();
    for file in disk.state().files.values_mut() {
        file.unreadable = (0..file.content.len()).step_by(4_096).collect();
    }
    assert!(matches!(log.get(0, &key(0)), Ok(Found::Damaged(_))));
    let outcome = writer.compact(TIGHT);
    disk.state().files.values_mut().for_each(|file| file.unreadable.clear());
    assert_eq!(count_losses(&open(&disk).unwrap().0, &map), Ok(0));
    assert!(matches!(outcome, Err(Error::Io { .. })), "{outcome:?}");
}

#[test]
fn a_segment_is_not_missing_because_its_folder_has_moved() {
    let directory = tempfile::tempdir().unwrap();
    let [here, there] = ["here", "there"].map(|name| directory.path().join(name));
    std::fs::create_dir(&here).unwrap();
    let disk: &dyn Disk = &crate::Folder::new(&here);
    [ANCHOR, 1].into_iter().for_each(|file| disk.allocate(file, 8_192).unwrap());
    // This keeps the anchor open. The segment is not, as in a log with many of them.
    disk.read_vec(ANCHOR, 0, 1).unwrap();
    std::fs::rename(&here, &there).unwrap();
    assert!(matches!(disk.read_unless_outage(1, 0, 4_096), Err(Error::Io { .. })));
    std::fs::rename(&there, &here).unwrap();
    disk.remove(1).unwrap();
    assert!(disk.read_unless_outage(1, 0, 4_096).unwrap().is_empty());
}

#[test]
fn a_copy_that_takes_the_path_of_the_folder_is_neither_read_nor_changed() {
    let directory = tempfile::tempdir().unwrap();
    let [here, there] = ["here", "there"].map(|name| directory.path().join(name));
    std::fs::create_dir(&here).unwrap();
    let disk: &dyn Disk = &crate::Folder::new(&here).pinned().unwrap();
    disk.allocate(1, 8_192).unwrap();
    std::fs::rename(&here, &there).unwrap();
    std::fs::create_dir(&here).unwrap();
    std::fs::write(disk.path(1), "of the copy").unwrap();
    assert!(disk.read_around_damage(1, 0, 4_096).is_err() && disk.is_named(1).is_err());
    assert!(disk.write(1, 0, b"new").is_err() && disk.allocate(1, 8_192).is_err() && disk.remove(1).is_err());
    assert_eq!(std::fs::read_to_string(disk.path(1)).unwrap(), "of the copy");
    std::fs::remove_dir_all(&here).unwrap();
    std::fs::rename(&there, &here).unwrap();
    disk.write(1, 0, b"new").unwrap();
}

#[test]
fn a_bad_sector_is_not_read_again_for_each_of_its_records() {
    let (disk, log, mut writer, map) = with_small_records();
    let sealed = disk.state().files.range(SUMMARIES..).next().unwrap().0 - SUMMARIES;
    disk.state().files.get_mut(&sealed).unwrap().unreadable.insert(3 * 4_096);
    repair(&log, &mut writer).unwrap();
    let (losses, failed_reads) = (count_losses(&log, &map).unwrap(), disk.state().failed_reads);
    assert!(losses > 30 && failed_reads < 12, "{losses} records are lost, and {failed_reads} reads have failed");
}

/// Nobody without the secret can write such frames, but a bug could.
#[test]
fn nonsense_with_right_checksums_causes_no_panic() {
    let mut rng = seeded(0);
    let (disk, ..) = worked(0, &mut rng).unwrap();
    let (mut log, mut writer) = open(&disk).unwrap();
    set(&mut log, 0, key(0), None);
    log.commit();
    writer.sync().unwrap();
    let (file, mut opened) = (head(&disk.state()), 0);
    let anchor = Anchor::load(&*disk).unwrap().unwrap();
    let (salt, at) = (Salt::new(anchor.secret, anchor.sequence), 3 * 4_096);
    for _ in 0..3_000 {
        let mut frame = vec![0; FRAME_HEADER as usize];
        for _ in 0..rng.random_range(0..3) {
            let (key_bytes, value_bytes): (u8, u8) = (rng.random_range(0..20), 8 * rng.random_range(0..6));
            frame.extend(
                [[0; 8], [rng.random_range(0..7), rng.random_range(0..4), key_bytes, 0, value_bytes, 0, 0, 0]].concat(),
            );
            frame.extend((0..(key_bytes + value_bytes).next_multiple_of(8)).map(|_| rng.random::<u8>()));
        }
        frame.truncate(frame.len().min(rng.random_range(32..300)));
        Frame::seal(salt, at, &mut frame, rng.random_range(0..4), rng.random_range(0..4));
        let disk = Simulated::with(disk.state().clone());
        disk.write(file, at, &frame).unwrap();
        opened += u32::from(open(&disk).and_then(|(log, _)| content(&log)).is_ok());
    }
    assert!(opened > 0);
}

#[test]
fn a_newer_format_is_refused_as_such() {
    let (disk, ..) = worked(1, &mut seeded(0)).unwrap();
    let mut anchor = [b"driftkv\n\x05".as_slice(), &[0; 495]].concat();
    anchor.extend(twox_hash::XxHash3_64::oneshot(&anchor).to_le_bytes());
    disk.write(ANCHOR, 0, &anchor).unwrap();
    assert!(matches!(open(&disk), Err(Error::Newer(5))));
}

#[test]
fn a_pass_ends_although_segments_are_written_faster_than_it_reads() {
    let mut rng = seeded(0);
    let (_, mut log, mut writer, mut history) = worked(30, &mut rng).unwrap();
    assert!((0..40).any(|_| {
        (0..30).try_for_each(|_| history.round(&mut log, &mut writer, &mut rng)).unwrap();
        writer.scrub().unwrap()
    }));
}
