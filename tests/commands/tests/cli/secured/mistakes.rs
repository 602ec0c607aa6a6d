//! Tests `driftkv secure` without nodes: repeated, interrupted, twice at once, and with wrong input.

use std::fs;
use std::path::{Path, PathBuf};

use driftkv_harness::command::{Outcome, free_base_port, manifest, run};

use super::{SHOP, files, read, secured, words};

fn secure(here: &Path, manifest: &str, flags: &str) -> Outcome {
    run(&words(&format!("secure -f - {flags}")), here, manifest.as_bytes())
}

fn content(directory: &Path) -> Vec<(PathBuf, String)> {
    files(directory).into_iter().map(|file| (file.clone(), read(file))).collect()
}

#[test]
fn runs_at_once_make_one_set_of_keys_and_a_later_one_mends_what_an_interruption_left() {
    let directory = tempfile::tempdir().unwrap();
    let (here, keys) = (directory.path(), directory.path().join("keys"));
    let once = || secure(here, &secured(3, SHOP), "--out keys").ended(0);
    let outcomes = std::thread::scope(|scope| [(); 6].map(|()| scope.spawn(once)).map(|run| run.join().unwrap()));
    assert_eq!(outcomes.iter().filter(|outcome| outcome.text().contains("changed: ")).count(), 1);
    let before = content(&keys);
    assert!(!once().text().contains("done"), "no node has confirmed anything");
    assert!(content(&keys) == before);

    ["node", "admin", "users"].iter().for_each(|folder| fs::remove_dir_all(keys.join(folder)).unwrap());
    fs::remove_file(keys.join("ca-generation")).unwrap();
    once().shows(&["changed: node, admin, users/shop"]);
    assert!(content(&keys) == before);
}

#[test]
fn lost_or_damaged_keys_are_replaced_only_on_request() {
    let directory = tempfile::tempdir().unwrap();
    let (here, keys) = (directory.path(), directory.path().join("keys"));
    let with = |generation: u32| secure(here, &secured(3, &format!("caGeneration: {generation}")), "--out keys");
    with(3).ended(0);
    let (whole, token) = (read(keys.join("keys.json")), read(keys.join("users/app/token")));
    for damaged in [whole[..whole.len() / 2].to_owned(), format!("\"{token}\""), String::new()] {
        fs::write(keys.join("keys.json"), damaged).unwrap();
        let before = content(&keys);
        let refused = with(3).ended(1).reports(&["is damaged", "backup", "`caGeneration: 4`"]);
        assert!(!refused.stderr.contains(&token) && content(&keys) == before);
    }
    fs::remove_file(keys.join("keys.json")).unwrap();
    with(3).ended(1).reports(&["keys.json is missing", "`caGeneration: 4`"]);
    with(4).ended(0).shows(&["changed: node, admin, users/app"]);
    assert!(read(keys.join("users/app/token")) != token);
}

#[test]
fn an_old_backup_of_the_keys_is_used_only_on_request_and_lost_keys_keep_the_address() {
    let directory = tempfile::tempdir().unwrap();
    let (here, keys) = (directory.path(), directory.path().join("keys"));
    let with = |security: &str| secure(here, &secured(3, security), "--out keys");
    secure(here, &secured(3, ""), "--out keys --address kv.example.com:9000").ended(0);
    let old = read(keys.join("keys.json"));
    with("caGeneration: 2").ended(0);
    fs::write(keys.join("keys.json"), old).unwrap();
    let before = content(&keys);
    with("caGeneration: 2").ended(1).reports(&["is older than the folders", "delete keys/step"]);
    assert!(content(&keys) == before);
    fs::remove_file(keys.join("step")).unwrap();
    with("caGeneration: 2").ended(0);

    fs::remove_file(keys.join("keys.json")).unwrap();
    (0..2).for_each(|_| drop(with("caGeneration: 3").ended(0)));
    assert_eq!(["host", "port"].map(|file| read(keys.join("users/app").join(file))), ["kv.example.com", "9000"]);
}

#[test]
fn a_removed_user_loses_its_files_and_nothing_else_is_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let (here, users) = (directory.path(), directory.path().join("keys/users"));
    secure(here, &secured(3, "users: [{name: a, read: [x]}, {name: b, read: [x]}]"), "--out keys").ended(0);
    fs::write(users.join("b/notes"), "mine").unwrap();
    driftkv_harness::command::copy(&users.join("a"), &users.join("a-copy"));
    secure(here, &secured(3, SHOP), "--out keys").ended(0).shows(&["Then new users get their folders"]);
    assert!(!users.join("a").exists() && users.join("a-copy/token").exists());
    assert_eq!(files(&users.join("b")), [users.join("b/notes")]);
}

#[test]
fn wrong_input_leaves_nothing_behind() {
    let directory = tempfile::tempdir().unwrap();
    let (here, closed) = (directory.path(), secured(3, ""));
    secure(here, &manifest(3, ""), "--out keys").ended(2).reports(&["has no `security`", "`security: {}`"]);
    secure(here, &secured(3, "mode: Disabled"), "--out keys").ended(2).reports(&["needs none"]);
    secure(here, &closed, "--out keys --address a:b").ended(2);
    let nobody = format!("--out keys --endpoint 127.0.0.1:{}", free_base_port());
    secure(here, &closed, &nobody).ended(4).reports(&["leave out --endpoint"]);
    assert_eq!(fs::read_dir(here).unwrap().count(), 0);

    fs::write(here.join("thesis.txt"), "mine").unwrap();
    secure(here, &closed, "--out .").ended(2).reports(&["other things than credentials"]);
    secure(here, &closed, "--out thesis.txt").ended(1).reports(&["thesis.txt"]);
    fs::write(here.join("cluster.json"), "{}").unwrap();
    secure(here, &closed, "--out .").ended(2).reports(&["data directory of `driftkv up`"]);
    assert_eq!(files(here).len(), 2);

    secure(here, &closed, "--out keys").ended(0);
    let before = content(here);
    secure(here, &closed.replace("name: t", "name: u"), "--out keys").ended(2).reports(&["has the credentials of t"]);
    assert!(content(here) == before);
}
