//! Ends the process or the power at every call, during commits, compaction, recovery and conversions, also on full disks.

use super::*;
use crate::disk::ANCHOR;
use crate::disk::simulated::WhenFull;
use crate::{Disk, Pass, convert};

const CALLS_MAX: u64 = 3_000;

/// Opens the log, compares it and works on it, until a call fails or the rounds are over.
fn live(disk: &Arc<Simulated>, history: &mut History, rounds: u64, rng: &mut SmallRng) -> Finding {
    let outcome = match open(disk) {
        Ok((mut log, mut writer)) => {
            history.judge(&log)?;
            let worked = (0..rounds).try_for_each(|_| match history.round(&mut log, &mut writer, rng) {
                // The commit waits, and somebody may free space.
                Err(Error::Full { .. }) if disk.state().capacity.is_some() => {
                    disk.state().capacity.take_if(|_| rng.random());
                    Ok(())
                }
                outcome => outcome,
            });
            worked.and_then(|()| if rng.random() { writer.close() } else { Ok(()) })
        }
        Err(error) => Err(error),
    };
    match outcome {
        Err(Error::Io { error, .. }) if error.to_string() == "simulated" => Ok(()),
        // A full disk has no space for a copy of that frame. The node ends, and its next start goes on without it.
        Err(Error::Io { error, .. }) if error.to_string().contains("the next start drops it") => {
            live(disk, history, rounds, rng)
        }
        outcome => outcome.map_err(|error| error.to_string()),
    }
}

/// A disk on which the `call`th call from now on fails, and all later ones.
fn failing(state: &State, call: u64) -> Arc<Simulated> {
    let disk = Simulated::with(state.clone());
    disk.state().fails_at = Some(state.calls + call);
    disk
}

/// What the next start finds, after a power failure or after the end of the process alone.
fn crashed(disk: &Simulated, rng: &mut SmallRng) -> State {
    let mut state = disk.state().clone();
    state.fails_at = None;
    if rng.random_ratio(2, 3) {
        state.lose_power(rng);
    }
    state
}

/// Crashes one life at each of its calls, crashes the next life at an early call, and judges the third. Then it goes
/// on from one of these ends. Returns how many first crashes there were.
fn crash_everywhere((mut state, mut history): (State, History), seed: u64, points: u64) -> Result<u64, String> {
    let (mut rng, mut count) = (seeded(seed), 0);
    for life in 0..12 {
        let (work, mut ends) = (rng.random(), Vec::new());
        let is_full = state.files.contains_key(&ANCHOR) && rng.random_ratio(1, 4);
        state.capacity = is_full.then(|| state.bytes() + rng.random_range(0..2) * rng.random_range(0..2 * SEGMENT));
        state.when_full = [WhenFull::Growth, WhenFull::Allocations, WhenFull::Writes][rng.random_range(0..3)];
        // A life that never ends would otherwise be crashed at each of its calls.
        let whole = failing(&state, CALLS_MAX);
        let place = |why| format!("seed {seed}, life {life}: {why}");
        live(&whole, &mut history.clone(), 16, &mut SmallRng::seed_from_u64(work)).map_err(place)?;
        ensure(whole.state().calls < state.calls + CALLS_MAX, || place("it writes for ever".to_owned()))?;
        for call in 1.. {
            let (disk, mut history) = (failing(&state, call), history.clone());
            let place = |why| format!("seed {seed}, life {life}, call {call}: {why}");
            live(&disk, &mut history, 16, &mut SmallRng::seed_from_u64(work)).map_err(place)?;
            let is_whole = disk.state().calls < state.calls + call;
            let disk = failing(&crashed(&disk, &mut rng), rng.random_range(1..16));
            live(&disk, &mut history, 2, &mut rng).map_err(place)?;
            let end = crashed(&disk, &mut rng);
            live(&Simulated::with(end.clone()), &mut history.clone(), 0, &mut rng).map_err(place)?;
            ends.push((end, history));
            count += 1;
            if is_whole {
                break;
            }
        }
        if count >= points {
            break;
        }
        (state, history) = ends.swap_remove(rng.random_range(ends.len() / 2..ends.len()));
    }
    Ok(count)
}

pub(super) fn trial(points: u64) -> Finding {
    let (mut count, mut seed) = (0, 0);
    while count < points {
        (count, seed) = (count + crash_everywhere(Default::default(), seed, points - count)?, seed + 1);
    }
    println!("{count} crash points, each with a second crash soon after it");
    Ok(())
}

/// `CRASH_POINTS` asks for more.
#[test]
fn after_a_crash_at_any_call_the_log_has_a_commit_from_the_last_synced_one_on() {
    trial(setting("CRASH_POINTS", 5_000)).unwrap();
}

#[test]
fn a_start_that_is_interrupted_loses_no_head_of_which_a_torn_anchor_knows_nothing() {
    let mut rng = seeded(0);
    let (disk, mut log, mut writer, mut history) = worked(0, &mut rng).unwrap();
    for _ in 0..30 {
        history.commit(&mut log, &mut rng);
        history.synced = writer.sync().unwrap();
    }
    for torn_at in [0, 4_096] {
        let mut state = disk.state().clone();
        Arc::make_mut(&mut state.files.get_mut(&ANCHOR).unwrap().content)[torn_at] ^= 1;
        for call in (1..16).cycle().take(600) {
            let disk = failing(&state, call);
            drop(open(&disk));
            live(&Simulated::with(crashed(&disk, &mut rng)), &mut history.clone(), 0, &mut rng).unwrap();
        }
    }
}

#[test]
fn a_frame_for_which_the_head_grew_is_torn_also_if_only_its_padding_is_missing() {
    let (disk, mut log, mut writer, _) = worked(0, &mut seeded(0)).unwrap();
    for bytes in [100, SEGMENT as usize] {
        log.put(0, key(0), vec![1; bytes].into());
        log.commit();
        writer.sync().unwrap();
    }
    let mut state = disk.state().clone();
    Arc::make_mut(&mut state.files.get_mut(&damage::head(&disk.state())).unwrap().content).pop();
    assert_eq!(open(&Simulated::with(state)).unwrap().0.last_commit(), 1);
}

#[test]
fn a_segment_that_is_begun_twice_on_a_full_disk_never_counts_without_its_first_frame() {
    let mut rng = seeded(0);
    let (disk, mut log, mut writer, mut history) = worked(0, &mut rng).unwrap();
    log.put(0, key(0), key(0));
    history.maps.insert(log.commit(), Arc::new(content(&log).unwrap()));
    history.synced = writer.sync().unwrap();
    writer.review().unwrap();
    let mut state = disk.state().clone();
    // That is enough for the copy of the last frame, but not for the two headers.
    (state.capacity, state.when_full) = (Some(state.bytes() + 6_000), WhenFull::Writes);
    for call in (1..41).cycle().take(600) {
        // The count decides how much a failed write has written.
        state.calls += 1;
        let disk = failing(&state, call);
        drop(open(&disk));
        live(&Simulated::with(crashed(&disk, &mut rng)), &mut history.clone(), 0, &mut rng).unwrap();
    }
}

/// The log of a node of release 0.3.0, and what it holds.
fn of_format_3(node: u64) -> (State, History) {
    let (folder, disk) = (tempfile::tempdir().unwrap(), Simulated::with(State::default()));
    let archive = include_bytes!("../../../../tests/fixtures/merged-0.3.0.tar.gz");
    tar::Archive::new(flate2::read::GzDecoder::new(&archive[..])).unpack(&folder).unwrap();
    let real: &dyn Disk = &crate::Folder::read_only(&folder.path().join(format!("n{node}/log")));
    for (file, bytes) in real.list().unwrap() {
        disk.allocate(file, bytes).and_then(|()| disk.write(file, 0, &real.read_vec(file, 0, bytes).unwrap())).unwrap();
        disk.sync(file).and_then(|()| disk.sync_names()).unwrap();
    }
    let state = disk.state().clone();
    let (log, _) = open(&disk).unwrap();
    assert!(log.keys() > 100);
    let synced = log.last_commit();
    (state, History { maps: BTreeMap::from([(synced, Arc::new(content(&log).unwrap()))]), synced })
}

#[test]
fn a_log_of_format_3_is_taken_over_whole_after_a_crash_at_any_call() {
    for seed in 0..setting("CRASH_POINTS", 5_000).div_ceil(2_000).min(30) {
        crash_everywhere(of_format_3(seed % 3), seed, 200).unwrap();
    }
}

#[test]
fn a_log_of_format_3_is_taken_over_on_a_disk_without_a_free_byte() {
    for when_full in [WhenFull::Growth, WhenFull::Allocations, WhenFull::Writes] {
        let (state, mut history) = of_format_3(0);
        let (disk, head) = (Simulated::with(state.clone()), damage::head(&state));
        let full = disk.state().bytes();
        disk.state().capacity = Some(full);
        disk.state().when_full = when_full;
        let (mut log, mut writer) = open(&disk).unwrap();
        history.commit(&mut log, &mut seeded(0));
        history.synced = writer.sync().unwrap_or_else(|error| panic!("{when_full:?}: {error}"));
        assert!(disk.state().files[&head].content == state.files[&head].content, "a page of old frames was written");
        history.judge(&open(&disk).unwrap().0).unwrap();
    }
}

/// Converts `copied`, compares it with `compared`, and puts it in force.
fn converted(disk: &Arc<Simulated>, copied: &Map, compared: &Map) -> Result<(), Error> {
    let disk: Arc<dyn Disk> = disk.clone();
    let options = Options { secret: copied.len() as u128 + u128::from(disk.list().unwrap().len() as u64), ..OPTIONS };
    let converted = convert(&disk, options, 99, &mut |pass, visit| {
        let map = if pass == Pass::Copy { copied } else { compared };
        map.iter().try_for_each(|((keyspace, key), value)| visit(*keyspace, key.clone(), value.clone()))
    });
    converted?.finish()
}

/// Converts unless that is done, as a node does when it starts.
fn start(disk: &Arc<Simulated>, map: &Map) -> Result<Log, Error> {
    if !crate::is_in_force(&**disk)? {
        converted(disk, map, map)?;
    }
    Ok(open(disk)?.0)
}

#[test]
fn after_a_crash_at_any_call_of_a_conversion_there_is_no_log_or_the_whole_one() {
    let mut rng = seeded(0);
    let map = worked(100, &mut rng).unwrap().3.newest();
    let whole = Simulated::with(State::default());
    start(&whole, &map).unwrap();
    let calls = whole.state().calls;
    assert!(calls > 30, "{calls}");
    for call in (1..=calls).cycle().take(10 * calls as usize) {
        let mut state = State::default();
        for call in [call, rng.random_range(1..=calls)] {
            let disk = failing(&state, call);
            drop(start(&disk, &map));
            state = crashed(&disk, &mut rng);
        }
        let log = start(&Simulated::with(state), &map).unwrap_or_else(|error| panic!("call {call}: {error}"));
        assert!(log.is_as_converted() && log.last_commit() == 99 && content(&log).unwrap() == map, "call {call}");
    }
}

pub(super) fn comparison_trial() -> Finding {
    let map = worked(20, &mut seeded(0))?.3.newest();
    let (mut changed, mut shorter) = (map.clone(), map.clone());
    changed.first_entry().unwrap().insert(Bytes::from_static(b"other"));
    shorter.pop_last();
    for (copied, compared) in [(&changed, &map), (&shorter, &map), (&map, &shorter)] {
        let disk = Simulated::with(State::default());
        ensure(matches!(converted(&disk, copied, compared), Err(Error::Conversion(_))), || "it passed".to_owned())?;
        ensure(matches!(open(&disk), Err(Error::Unfinished)), || "it is in force".to_owned())?;
    }
    Ok(())
}

#[test]
fn a_copy_that_differs_from_its_source_is_never_put_in_force() {
    comparison_trial().unwrap();
}

#[test]
fn a_conversion_never_replaces_a_log() {
    let (disk, _, _, mut history) = worked(5, &mut seeded(0)).unwrap();
    assert!(converted(&disk, &Map::new(), &Map::new()).is_err());
    history.judge(&open(&disk).unwrap().0).unwrap();
}
