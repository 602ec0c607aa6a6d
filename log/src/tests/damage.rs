//! Damages the files in ways that no crash can, which also fuzzes the recovery.

use super::*;
use crate::Disk;
use crate::anchor::ANCHOR;
use crate::format::{FRAME_HEADER, Frame, Header, Salt};

/// Damages one file, and returns which, and the first byte that it may have changed.
fn damage(state: &mut State, older: &State, rng: &mut SmallRng) -> (u32, usize) {
    let ids: Vec<u32> = state.files.keys().copied().collect();
    let id = if rng.random() { head(state) } else { ids[rng.random_range(0..ids.len())] };
    let other = Arc::clone(&state.files[&ids[rng.random_range(0..ids.len())]].content);
    let content = Arc::make_mut(&mut state.files.get_mut(&id).unwrap().content);
    let at = rng.random_range(0..content.len());
    let sector = at / 512 * 512..at / 512 * 512 + 512;
    let stale = older.files.get(&id).and_then(|file| file.content.get(sector.clone()));
    match rng.random_range(0..7) {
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

fn head(state: &State) -> u32 {
    let segments = state.files.iter().filter(|(id, _)| **id != ANCHOR);
    *segments.max_by_key(|(_, file)| Header::claims(&file.content)).unwrap().0
}

/// `DAMAGE_TRIALS` asks for more.
pub(super) fn trial() -> Finding {
    let (mut refused, mut whole, mut shorter) = (0, 0, 0);
    for seed in 0..setting("DAMAGE_TRIALS", 110) {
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
        history.synced = if is_closed { newest } else { before_newest };
        for _ in 0..100 {
            let mut state = disk.state().clone();
            let (file, at) = damage(&mut state, &older, &mut rng);
            let place = |why| format!("seed {seed}, file {file}, byte {at}: {why}");
            let damaged = Simulated::with(state);
            let calls = damaged.state().calls;
            match open(&damaged) {
                Err(error) => {
                    ensure(matches!(error, Error::Damaged { .. }), || place(error.to_string()))?;
                    ensure(damaged.state().calls == calls, || place("a refused log was changed".to_owned()))?;
                    refused += 1;
                }
                Ok((log, _)) => {
                    history.clone().judge(&log).map_err(place)?;
                    *(if log.last_commit() == newest { &mut whole } else { &mut shorter }) += 1;
                }
            }
        }
    }
    println!("{refused} refused, {whole} whole, {shorter} without the newest commit");
    ensure(refused > 0 && whole > 0 && shorter > 0, || "the damage must reach all ends".to_owned())
}

#[test]
fn a_damaged_log_is_refused_unless_it_lacks_at_most_its_newest_commit() {
    trial().unwrap();
}

#[test]
fn a_head_that_grew_for_a_torn_frame_loses_no_later_commit_to_a_cut() {
    let mut rng = seeded(0);
    let (disk, mut log, mut writer, _) = worked(0, &mut rng).unwrap();
    let mut put = |log: &mut Log, writer: &mut Writer, bytes| {
        log.set(0, key(rng.random_range(0..1_000)), Some(value(&mut rng, bytes)));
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
        log.set(0, key.clone(), Some(value.clone()));
        log.commit();
        writer.sync().unwrap();
        history.commit(&mut log, &mut rng);
        writer.sync().unwrap();
        while !writer.scrub().unwrap() {}
        for file in disk.state().files.values_mut() {
            if let Some(start) = file.content.windows(value.len()).position(|bytes| bytes == value) {
                Arc::make_mut(&mut file.content)[start + at] ^= 4;
            }
        }
        ensure(log.get(0, &key).is_err() && content(&log).is_err(), || "damage was served".to_owned())?;
        let noticed = std::iter::repeat_with(|| writer.scrub()).find(|step| !matches!(step, Ok(false)));
        ensure(matches!(noticed, Some(Err(Error::Damaged { .. }))), || "a pass has missed damage".to_owned())?;
    }
    Ok(())
}

#[test]
fn damage_to_an_open_log_is_never_served_and_the_next_pass_finds_it() {
    running_trial().unwrap();
}

/// Nobody without the secret can write such frames, but a bug could.
#[test]
fn nonsense_with_right_checksums_causes_no_panic() {
    let mut rng = seeded(0);
    let (disk, ..) = worked(0, &mut rng).unwrap();
    let (mut log, mut writer) = open(&disk).unwrap();
    log.set(0, key(0), None);
    log.commit();
    writer.sync().unwrap();
    let (file, mut opened) = (head(&disk.state()), 0);
    for _ in 0..3_000 {
        let mut frame = vec![0; FRAME_HEADER as usize];
        for _ in 0..rng.random_range(0..3) {
            let (key_bytes, value_bytes): (u8, u8) = (rng.random_range(0..20), 8 * rng.random_range(0..3));
            frame.extend(
                [[0; 8], [rng.random_range(0..4), rng.random_range(0..4), key_bytes, 0, value_bytes, 0, 0, 0]].concat(),
            );
            frame.extend((0..(key_bytes + value_bytes).next_multiple_of(8)).map(|_| rng.random::<u8>()));
        }
        frame.truncate(frame.len().min(rng.random_range(32..300)));
        Frame::seal(Salt::new(OPTIONS.secret, 1), 1_024, &mut frame, rng.random_range(0..4), rng.random_range(0..4));
        let disk = Simulated::with(disk.state().clone());
        disk.write(file, 1_024, &frame).unwrap();
        opened += u32::from(open(&disk).and_then(|(log, _)| content(&log)).is_ok());
    }
    assert!(opened > 0);
}

#[test]
fn a_newer_format_is_refused_as_such() {
    let (disk, ..) = worked(1, &mut seeded(0)).unwrap();
    let mut anchor = [b"driftkv\n\x04".as_slice(), &[0; 495]].concat();
    anchor.extend(twox_hash::XxHash3_64::oneshot(&anchor).to_le_bytes());
    disk.write(ANCHOR, 0, &anchor).unwrap();
    assert!(matches!(open(&disk), Err(Error::Newer(4))));
}

#[test]
fn a_pass_ends_although_segments_are_written_faster_than_it_reads() {
    let mut rng = seeded(0);
    let (_, mut log, mut writer, mut history) = worked(30, &mut rng).unwrap();
    assert!((0..20).any(|_| {
        (0..30).try_for_each(|_| history.round(&mut log, &mut writer, &mut rng)).unwrap();
        writer.scrub().unwrap()
    }));
}
