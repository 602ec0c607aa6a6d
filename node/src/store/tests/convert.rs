//! The steps of a conversion, each interrupted and each refused.

use std::fs::{self, File};

use super::*;
use crate::store::old::tests::{COMMITS, serve, serve_twice, write_old};

fn old() -> TempDir {
    let path = TempDir::new().unwrap();
    write_old(path.path(), COMMITS);
    path
}

fn names(path: &TempDir) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

/// This is the first thing that the earlier releases do.
fn lets_earlier_releases_in(path: &TempDir) -> bool {
    File::create(path.path().join("LOCK")).is_ok()
}

#[test]
fn old_data_opens_whole_and_is_then_gone_and_closed_to_earlier_releases() {
    let path = old();
    assert!(lets_earlier_releases_in(&path));
    assert_eq!(serve_twice(path.path()), Ok(COMMITS));
    assert_eq!(names(&path), ["LOCK", "incarnation", "log", "written"]);
    assert!(!lets_earlier_releases_in(&path));
}

#[test]
fn a_new_directory_is_closed_to_earlier_releases_and_stays_locked_while_that_happens() {
    let path = TempDir::new().unwrap();
    let opened = open(&path);
    assert!(!lets_earlier_releases_in(&path));
    assert!(matches!(DataDir::open(path.path()), Err(DirError::Locked(_))));
    drop(opened);
    drop(open(&path));
}

#[test]
fn a_conversion_that_ended_before_the_old_data_was_gone_is_finished() {
    for name in ["db", "db.converted"] {
        let (path, twin) = (old(), old());
        drop(open(&path));
        fs::rename(twin.path().join("db"), path.path().join(name)).unwrap();
        assert_eq!(serve(path.path()), Ok(COMMITS));
        assert_eq!(names(&path), ["LOCK", "incarnation", "log", "written"]);
    }
}

#[test]
fn a_conversion_that_ended_while_it_replaced_the_lock_is_repeated() {
    for folder in ["LOCK", "LOCK.new"] {
        let path = old();
        fs::remove_file(path.path().join("LOCK")).unwrap();
        fs::create_dir(path.path().join(folder)).unwrap();
        assert_eq!(serve(path.path()), Ok(COMMITS));
        assert_eq!(names(&path), ["LOCK", "incarnation", "log", "written"]);
    }
}

fn refusal(path: &TempDir, limits: Limits) -> String {
    match disk::open(&DataDir::open(path.path()).unwrap(), limits, &Progress::default()).map(drop) {
        Err(OpenError::CannotConvert(why)) => why,
        other => panic!("{other:?}"),
    }
}

#[test]
fn old_data_that_is_put_beside_a_log_in_use_is_neither_converted_nor_deleted() {
    let (path, twin) = (old(), old());
    assert_eq!(serve(path.path()), Ok(COMMITS));
    fs::rename(twin.path().join("db"), path.path().join("db")).unwrap();
    assert!(refusal(&path, Limits::default()).contains("Move `db` out of the directory"));
    fs::rename(path.path().join("db"), twin.path().join("db")).unwrap();
    assert_eq!((serve(path.path()), serve(twin.path())), (Ok(COMMITS + 1), Ok(COMMITS)));
}

#[test]
fn without_the_memory_for_its_index_old_data_stays_as_it_is() {
    let path = old();
    let before = names(&path);
    let why = refusal(&path, Limits { index_bytes_max: 4 << 10, ..Limits::default() });
    assert!(why.contains("KiB of memory, and may take 4 KiB") && why.contains("still runs"), "{why}");
    assert!(names(&path) == before && lets_earlier_releases_in(&path));
    assert_eq!(serve(path.path()), Ok(COMMITS));
}

#[test]
fn a_first_start_of_an_earlier_release_that_was_interrupted_at_any_file_is_no_obstacle() {
    let begun = || {
        let path = TempDir::new().unwrap();
        write_old(path.path(), 0);
        path
    };
    let (first, mut all) = (begun(), Vec::new());
    files(&first.path().join("db"), &mut all);
    assert!(all.len() > 5, "{all:?}");
    for (file, is_absent) in all.iter().flat_map(|file| [(file, true), (file, false)]) {
        let path = begun();
        let lost = path.path().join(file.strip_prefix(&first).unwrap());
        if is_absent { fs::remove_file(lost) } else { fs::write(lost, "") }.unwrap();
        assert_eq!(serve_twice(path.path()), Ok(0), "{file:?}");
    }
}

#[test]
fn old_data_that_is_gone_is_not_replaced_by_an_empty_log() {
    for gone in ["db", "db/keyspaces"] {
        let path = old();
        fs::remove_dir_all(path.path().join(gone)).unwrap();
        assert!(serve(path.path()).unwrap_err().contains("gone or empty"), "{gone}");
        assert!(!path.path().join("log").exists() && lets_earlier_releases_in(&path));
    }
}

#[test]
fn a_file_with_the_name_of_the_log_is_no_damage() {
    let path = old();
    fs::write(path.path().join("log"), "somebody's output").unwrap();
    assert!(refusal(&path, Limits::default()).contains("Move that file"));
    fs::remove_file(path.path().join("log")).unwrap();
    assert_eq!(serve(path.path()), Ok(COMMITS));
}
