//! Compares the disk with the contract of `Store` and with the store in memory, and restarts it.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use bytes::Bytes;
use driftkv_core::id::CommitNo;
use driftkv_core::store::{MemStore, Space, Store, contract};
use driftkv_core::tree::item_hash;
use driftkv_log::{Disk, Writer};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::dir::{DataDir, DirError};
use super::disk::{self, DiskStore, Limits, OpenError, Syncer, Written};
use super::progress::Progress;

mod convert;
mod pages;

fn open(path: &TempDir) -> (DataDir, DiskStore, Syncer) {
    let dir = DataDir::open(path.path()).unwrap();
    let (store, syncer) = try_open(&dir).unwrap();
    (dir, store, syncer)
}

pub(super) fn try_open(dir: &DataDir) -> Result<(DiskStore, Syncer), OpenError> {
    disk::open(dir, Limits::default(), &Progress::default())
}

/// A store on any disk, with the options that suit the volume of `path`.
pub(crate) fn open_on(disk: Arc<dyn Disk>, path: &Path) -> (DiskStore, Writer) {
    let (log, writer) = driftkv_log::open(disk, disk::options(path), &|_, _| {}).unwrap();
    (DiskStore::new(log), writer)
}

/// Adds the files below `dir` that are not empty to `into`.
pub(super) fn files(dir: &Path, into: &mut Vec<PathBuf>) {
    let mut entries: Vec<PathBuf> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    for path in entries {
        if path.is_dir() {
            files(&path, into);
        } else if std::fs::metadata(&path).unwrap().len() > 0 {
            into.push(path);
        }
    }
}

pub(super) fn bytes(n: u64) -> Bytes {
    Bytes::from(n.to_be_bytes().to_vec())
}

#[test]
fn passes_the_contract() {
    let mut kept = Vec::new();
    contract::check(|| {
        let path = TempDir::new().unwrap();
        let (dir, store, syncer) = open(&path);
        kept.push((path, dir, syncer));
        store
    })
    .unwrap();
}

#[test]
fn what_was_synced_is_there_after_a_restart_and_the_rest_is_gone_whole() {
    let path = TempDir::new().unwrap();
    {
        let (_dir, mut store, mut syncer) = open(&path);
        for n in 1..=3u64 {
            store.put(Space::Data, bytes(n), bytes(n));
            store.put(Space::Hints, bytes(n), Bytes::new());
            assert_eq!(store.commit().unwrap(), CommitNo(n));
        }
        assert_eq!(syncer.sync().unwrap(), CommitNo(3));
        store.put(Space::Data, bytes(4), bytes(4));
        store.delete(Space::Data, bytes(1));
        store.commit().unwrap();
    }
    let (_dir, store, _syncer) = open(&path);
    assert_eq!(store.last_commit(), CommitNo(3));
    assert_eq!(store.scan(Space::Data, b"", None, 10).unwrap().len(), 3);
    assert_eq!(store.get(Space::Hints, &bytes(2)).unwrap(), Some(Bytes::new()));
    assert!(store.scan(Space::Meta, b"", None, 10).unwrap().is_empty(), "our own facts are hidden");
}

#[test]
fn reads_and_scans_agree_with_memory_while_another_thread_syncs() {
    let path = TempDir::new().unwrap();
    let (_dir, mut store, mut syncer) = open(&path);
    let (wake, woken) = mpsc::sync_channel::<()>(1);
    let thread = std::thread::spawn(move || {
        while woken.recv().is_ok() {
            syncer.sync().unwrap();
        }
    });
    let (mut model, mut rng) = (MemStore::default(), SmallRng::seed_from_u64(7));
    for step in 0..10_000u64 {
        let key = bytes(rng.random_range(0..64));
        match rng.random_range(0..6) {
            0 | 1 => {
                store.put(Space::Data, key.clone(), bytes(step));
                model.put(Space::Data, key, bytes(step));
            }
            2 => {
                store.delete(Space::Data, key.clone());
                model.delete(Space::Data, key);
            }
            3 => assert_eq!(store.get(Space::Data, &key).unwrap(), model.get(Space::Data, &key).unwrap()),
            4 => {
                let (to, limit) = (bytes(rng.random_range(0..64)), rng.random_range(0..20));
                let found = store.scan(Space::Data, &key, Some(&to), limit).unwrap();
                assert_eq!(found, model.scan(Space::Data, &key, Some(&to), limit).unwrap());
            }
            _ => {
                assert_eq!(store.commit().unwrap(), model.commit().unwrap());
                let _ = wake.try_send(());
            }
        }
    }
    drop(wake);
    thread.join().unwrap();
}

#[test]
fn a_sync_reports_how_many_records_and_bytes_it_made_durable() {
    let path = TempDir::new().unwrap();
    let (_dir, mut store, mut syncer) = open(&path);
    for value in [1, 2] {
        store.put(Space::Data, bytes(7), bytes(value));
        store.commit().unwrap();
    }
    store.delete(Space::Hints, bytes(7));
    store.commit().unwrap();
    syncer.sync().unwrap();
    let size = bytes(0).len() as u64;
    assert_eq!(syncer.last(), Written { records: 3, bytes: 4 * size }, "two pairs and a delete");
    syncer.sync().unwrap();
    assert_eq!(syncer.last(), Written::default(), "there was nothing to do");
}

#[test]
fn a_directory_is_one_process_s_and_keeps_its_incarnation() {
    let path = TempDir::new().unwrap();
    let first = DataDir::open(path.path()).unwrap();
    assert!(matches!(DataDir::open(path.path()), Err(DirError::Locked(_))));
    let incarnation = first.incarnation();
    drop(first);
    assert_eq!(DataDir::open(path.path()).unwrap().incarnation(), incarnation);
}

#[test]
fn a_damaged_or_missing_incarnation_without_a_copy_is_refused() {
    let path = TempDir::new().unwrap();
    drop(open(&path));
    std::fs::write(path.path().join("incarnation"), "nonsense").unwrap();
    assert!(matches!(DataDir::open(path.path()), Err(DirError::Damaged(_))));
    std::fs::remove_file(path.path().join("incarnation")).unwrap();
    let missing = DataDir::open(path.path()).unwrap_err();
    assert!(matches!(missing, DirError::NoIncarnation(_)));
    assert!(
        missing.to_string().contains("lost to its cluster"),
        "nobody is told to begin with an empty one: {missing}"
    );
}

#[test]
fn each_copy_of_the_incarnation_is_repaired_from_the_other() {
    let path = TempDir::new().unwrap();
    let run = || {
        let (dir, mut store, mut syncer) = open(&path);
        store.put(Space::Data, bytes(1), bytes(1));
        store.commit().and_then(|_| syncer.sync()).unwrap();
        dir.incarnation()
    };
    let incarnation = run();
    for file in ["incarnation", "log/incarnation"].map(|name| path.path().join(name)) {
        let whole = std::fs::read_to_string(&file).unwrap();
        let other_digit = if whole.starts_with('1') { "2" } else { "1" };
        for damaged in [Some(format!("{other_digit}{}", &whole[1..])), Some("\0".repeat(whole.len())), None] {
            damaged.map_or_else(|| std::fs::remove_file(&file), |text| std::fs::write(&file, text)).unwrap();
            assert_eq!((run(), std::fs::read_to_string(&file).unwrap()), (incarnation, whole.clone()));
        }
    }
}

#[test]
fn a_directory_of_a_version_that_left_no_mark_has_one_as_soon_as_it_is_opened() {
    let path = TempDir::new().unwrap();
    {
        let (_dir, mut store, mut syncer) = open(&path);
        store.put(Space::Data, bytes(1), bytes(1));
        store.commit().unwrap();
        syncer.sync().unwrap();
    }
    std::fs::remove_file(path.path().join("written")).unwrap();
    drop(open(&path));
    std::fs::remove_dir_all(path.path().join("log")).unwrap();
    let dir = DataDir::open(path.path()).unwrap();
    assert!(try_open(&dir).map(drop).unwrap_err().to_string().contains("gone or empty"));
}

/// An older version left no mark, and a process may end between a commit and its mark.
#[test]
fn a_database_with_a_commit_is_kept_without_its_mark() {
    let path = TempDir::new().unwrap();
    {
        let (_dir, mut store, mut syncer) = open(&path);
        store.put(Space::Data, bytes(1), bytes(1));
        store.commit().unwrap();
        syncer.sync().unwrap();
    }
    std::fs::remove_file(path.path().join("written")).unwrap();
    let (_dir, store, _syncer) = open(&path);
    assert_eq!(store.get(Space::Data, &bytes(1)).unwrap(), Some(bytes(1)));
}

#[test]
fn the_hash_of_a_record_is_known_before_and_after_its_sync_and_after_a_restart() {
    let (path, key) = (TempDir::new().unwrap(), bytes(1));
    let record = Bytes::from([&[0; 9][..], &77_u64.to_be_bytes(), b"rest"].concat());
    let (dir, mut store, mut syncer) = open(&path);
    let indexed = |store: &DiskStore, key: &[u8]| Some(store.entry(store.id_of(key))?.description.item_hash);
    let expected = Some(item_hash(&key, 77));
    store.put(Space::Data, key.clone(), record);
    assert_eq!((indexed(&store, &key), indexed(&store, &bytes(2))), (expected, None));
    store.commit().and_then(|_| syncer.sync()).and_then(|_| store.commit()).unwrap();
    assert_eq!(indexed(&store, &key), expected);
    drop((store, syncer, dir));
    assert_eq!(indexed(&open(&path).1, &key), expected);
}

#[test]
fn a_log_with_a_damaged_head_is_refused_by_file_and_place() {
    let path = TempDir::new().unwrap();
    let (dir, mut store, mut syncer) = open(&path);
    for n in 1..=2 {
        store.put(Space::Data, bytes(n), bytes(n));
        store.commit().and_then(|_| syncer.sync()).unwrap();
    }
    drop((store, syncer));
    let head = path.path().join("log/000001.segment");
    let mut content = std::fs::read(&head).unwrap();
    let first_frame = 2 * 4_096;
    content[first_frame + 58] ^= 1;
    std::fs::write(&head, content).unwrap();
    let why = try_open(&dir).map(drop).unwrap_err().to_string();
    assert!(
        why.contains(&format!("{} is damaged at byte {first_frame}", head.display())) && why.contains("is lost"),
        "{why}"
    );
}

/// Root may read everything. A link to a name that is too long fails for every user.
#[test]
fn what_cannot_be_looked_at_is_not_taken_for_absent() {
    let unseen = "x".repeat(300);
    let path = TempDir::new().unwrap();
    drop(open(&path));
    std::os::unix::fs::symlink(&unseen, path.path().join("written")).unwrap();
    let dir = DataDir::open(path.path()).unwrap();
    let refused = try_open(&dir).map(drop).unwrap_err().to_string();
    assert!(refused.contains("cannot be looked at") && !refused.contains("lost to its cluster"), "{refused}");
    drop(dir);
    let path = TempDir::new().unwrap();
    std::os::unix::fs::symlink(&unseen, path.path().join("db")).unwrap();
    assert!(matches!(DataDir::open(path.path()), Err(DirError::Io { .. })));
    assert!(!path.path().join("incarnation").exists(), "no fresh incarnation over data");
}

/// It would mint dots that it has already used.
#[test]
fn a_node_whose_database_is_gone_does_not_begin_anew_under_its_old_incarnation() {
    for is_folder_left in [false, true] {
        let path = TempDir::new().unwrap();
        {
            let (_dir, mut store, mut syncer) = open(&path);
            assert!(!path.path().join("written").exists(), "until something is durable it may begin anew");
            store.put(Space::Data, bytes(1), bytes(1));
            store.commit().unwrap();
            syncer.sync().unwrap();
        }
        drop(open(&path));
        let log = path.path().join("log");
        std::fs::remove_dir_all(&log).unwrap();
        is_folder_left.then(|| std::fs::create_dir(&log).unwrap());
        for _ in 0..2 {
            let dir = DataDir::open(path.path()).unwrap();
            let refused = try_open(&dir).map(drop).unwrap_err().to_string();
            assert!(refused.contains("gone or empty") && refused.contains("lost to its cluster"), "{refused}");
            assert!(!log.join("anchor").exists(), "nothing was made in its place");
        }
    }
}

/// If the process ends while a slow disk delays a sync, the bytes are in the log but not
/// durable.
#[test]
fn a_sync_that_is_held_back_has_written_its_bytes() {
    let path = TempDir::new().unwrap();
    let (_dir, mut store, mut syncer) = open(&path);
    store.put(Space::Data, bytes(1), bytes(1));
    let commit = store.commit().unwrap();
    let is_written = std::cell::Cell::new(false);
    let hold = || {
        let head = std::fs::read(path.path().join("log/000001.segment")).unwrap();
        is_written.set(head.windows(16).any(|found| found == [bytes(1), bytes(1)].concat()));
    };
    let durable = syncer.sync_held(hold, || {});
    assert_eq!((durable.unwrap(), is_written.get()), (commit, true));
}
