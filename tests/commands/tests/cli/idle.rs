//! Tests commands that are pointed at a directory on which nothing runs, and restores that are refused.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use driftkv_harness::command::{Up, advised, copy, free_base_port, manifest, run};

const COMMANDS: [&str; 14] = [
    "get k",
    "put k changed --intent overwrite-all",
    "delete k",
    "keys",
    "export",
    "status",
    "ring",
    "bootstrap",
    "layout set t-0 --zone z",
    "backup hold",
    "backup release",
    "restore",
    "chaos clear",
    "lab load --duration 1s",
];

/// What decides how the directory of `up` starts next.
fn facts(directory: &Path) -> (Vec<Option<String>>, bool) {
    let data = directory.join(".driftkv");
    let of_node = ["incarnation", "restored", "restoring"].map(|file| data.join("t-0/data").join(file));
    let files = ["cluster.json", "up.lock", "restoring"].map(|file| data.join(file)).into_iter().chain(of_node);
    (files.map(|file| fs::read_to_string(file).ok()).collect(), data.join("t-2").exists())
}

#[test]
fn a_copy_reaches_nothing_until_it_is_restored_and_a_refused_restore_changes_nothing() {
    let up = Up::start(&manifest(3, ""));
    up.driftkv(&["put", "k", "saved"]).ended(0);
    for made in [".driftkv", ".driftkv/t-0", ".driftkv/t-0/data", ".driftkv/t-0/data/log"] {
        assert_eq!(fs::metadata(up.directory.path().join(made)).unwrap().permissions().mode() & 0o027, 0, "{made}");
    }
    up.driftkv(&["restore"]).ended(2).reports(&["was never restored", "--restore NAME"]);
    up.driftkv(&["backup", "hold"]).ended(0);
    let backup = tempfile::tempdir().unwrap();
    let path = backup.path();
    let up = up.restart(|original| {
        run(&["get", "k"], original, b"").ended(4).reports(&["nothing runs on .driftkv: its cluster is stopped"]);
        copy(&original.join("."), path);
    });
    let hold = up.driftkv(&["status", "-o", "json"]).ended(0).json()["nodes"][0]["hold"].clone();

    let data = path.join(".driftkv");
    for command in COMMANDS {
        let words: Vec<&str> = command.split(' ').collect();
        run(&words, path, b"").ended(4).reports(&["nothing runs on .driftkv: it is a copy of"]);
        up.driftkv(&[&words[..], &["--data", data.to_str().unwrap()]].concat()).ended(4).reports(&["it is a copy of"]);
    }

    // One node has no copy, and the ports are those of the original or others.
    let port = free_base_port();
    fs::rename(data.join("t-2"), path.join("t-2")).unwrap();
    let (before, restore) = (facts(path), ["up", "-f", "cluster.yaml", "--restore"]);
    run(&restore, path, b"").ended(1).reports(&["Nothing was started", "--base-port"]);
    let refused = run(&[&restore[..], &["--base-port", &port.to_string()]].concat(), path, b"").ended(1);
    refused.reports(&["there is no copy of t-2", "the directory is as it was"]);
    assert_eq!(facts(path), before);
    fs::rename(path.join("t-2"), data.join("t-2")).unwrap();

    // The advised port may belong to another test.
    let said = run(&["get", "k"], path, b"").stderr;
    let ["up", flags @ .., "--base-port", _] = &advised(&said)[..] else { panic!("{said}") };
    let restored = Up::start_with(backup, port, flags);
    assert_eq!(restored.driftkv(&["get", "k"]).ended(0).stdout, b"saved");
    restored.driftkv(&["delete", "k"]).ended(0);
    let restored = restored.restart(|path| {
        let before = facts(path);
        run(&restore, path, b"").ended(1).reports(&["start it without --restore"]);
        assert_eq!(facts(path), before);
    });
    restored.driftkv(&["put", "k", "own"]).ended(0);

    assert_eq!(up.driftkv(&["get", "k"]).ended(0).stdout, b"saved");
    assert_eq!(up.driftkv(&["status", "-o", "json"]).ended(0).json()["nodes"][0]["hold"], hold);
    assert!(!hold.is_null());
}
