//! Tests how `up` keeps the credentials: while it runs, between starts, and in copies of its directory.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use driftkv_harness::command::{Up, copy, free_base_port, manifest, run, wait_for};

use super::{AS_SHOP, SHOP, Secrets, change, files, read, secured, words};

fn write(directory: &Path, manifest: &str) {
    fs::write(directory.join("cluster.yaml"), manifest).unwrap();
}

#[test]
fn the_example_gives_each_user_the_files_of_its_secret_and_nobody_else_can_read_them() {
    let up = Up::start(include_str!("../../../../../examples/local-closed.yaml"));
    up.driftkv(&words(&format!("put ada bread -b carts {AS_SHOP}"))).ended(0);
    let data = up.directory.path().join(".driftkv");
    let shop = files(&data.join("users/shop"));
    let names: Vec<_> = shop.iter().map(|file| file.file_name().unwrap()).collect();
    assert_eq!(names, ["ca.crt", "host", "port", "token", "type", "username"]);
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    for folder in ["node", "admin", "users"].map(|name| data.join(name)) {
        assert_eq!(mode(&folder), 0o700);
        assert!(files(&folder).iter().all(|file| mode(file) == 0o600 && mode(file.parent().unwrap()) == 0o700));
    }
    assert_eq!(mode(&data.join("keys.json")), 0o600);
}

#[test]
fn a_running_cluster_follows_its_manifest() {
    let up = Up::start(&secured(3, SHOP));
    let (here, mut secrets) = (up.directory.path(), Secrets::default());
    let data = here.join(".driftkv");
    let put = |user: &str| up.driftkv(&words(&format!("put k v -b carts --intent overwrite-all --credentials {user}")));
    secrets.note(&data);
    copy(&data.join("users/shop"), &here.join("first"));

    let keys = read(data.join("keys.json"));
    write(here, &secured(3, "users: [{nam"));
    up.wait_for_line("the credentials stay as they are");
    write(here, &manifest(3, ""));
    up.wait_for_line("would turn security off");
    assert_eq!(read(data.join("keys.json")), keys);

    let shop = |tokens: &str| format!("{{name: shop, write: [carts], tokens: {tokens}}}");
    change(&up, &secured(3, &format!("caGeneration: 2, users: [{}, {{name: new, write: ['*']}}]", shop("[1, 2]"))));
    secrets.note(&data);
    for file in ["token", "ca.crt"] {
        assert!(!read(data.join("users/shop").join(file)).contains(&read(here.join("first").join(file))), "{file}");
    }
    for user in ["first", ".driftkv/users/shop", ".driftkv/users/new"] {
        put(user).ended(0);
    }

    let last = format!("caGeneration: 2, users: [{}]", shop("[2]"));
    change(&up, &secured(3, &format!("mode: Optional, {last}")));
    assert!(!data.join("users/new").exists());
    put("first").ended(6).reports(&["revoked"]);
    let anonymous = format!("get k -b carts --endpoint 127.0.0.1:{}", up.base_port);
    up.driftkv(&words(&anonymous)).ended(0);
    up.driftkv(&["status"]).shows(&["security: Optional", "without a token: 127.0.0.1"]);

    copy(&data.join("admin"), &here.join("old-admin"));
    write(here, &secured(3, &last));
    wait_for("the end of the old admin token", || {
        up.driftkv(&["ring"]).ended(0);
        let old = up.driftkv(&words("status --credentials old-admin"));
        if old.code == 6 { Ok(()) } else { Err(up.lines().join("\n")) }
    });
    up.driftkv(&words(&anonymous)).ended(6);
    put(".driftkv/users/shop").ended(0);
    secrets.note(&data);
    assert!(!up.lines().iter().any(|line| line.contains("runs again")), "no node was restarted");
    secrets.are_not_in("the output of up", &up.lines().join("\n"));
    secrets.are_not_in_files(["t-0", "t-1", "t-2"].map(|node| data.join(node).join("log")));
}

#[test]
fn a_certificate_that_falls_due_is_renewed_without_a_restart() {
    let up = Up::start(&secured(1, SHOP)).restart(|here| {
        let file = here.join(".driftkv/keys.json");
        let mut state: serde_json::Value = serde_json::from_str(&read(&file)).unwrap();
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        state["keys"]["node"]["certificate"]["madeAt"] = (now + 10 - 90 * 86_400).into();
        fs::write(&file, state.to_string()).unwrap();
        fs::copy(here.join(".driftkv/node/tls.key"), here.join("old.key")).unwrap();
    });
    let here = up.directory.path();
    wait_for("a new key", || {
        let is_new = read(here.join(".driftkv/node/tls.key")) != read(here.join("old.key"));
        if is_new { Ok(()) } else { Err(up.lines().join("\n")) }
    });
    up.driftkv(&words(&format!("put k v -b carts {AS_SHOP}"))).ended(0);
}

#[test]
fn a_directory_is_closed_at_once_and_opened_only_through_optional() {
    let silent = secured(1, "").replace("  security: {}\n", "");
    let up = Up::start(&silent);
    up.driftkv(&words("put k v -b carts")).ended(0);
    let up = up.restart(|here| write(here, &secured(1, SHOP)));
    assert_eq!(up.driftkv(&words(&format!("get k -b carts {AS_SHOP}"))).ended(0).text(), "v");
    let anonymous = format!("get k -b carts --endpoint 127.0.0.1:{}", up.base_port);
    up.driftkv(&words(&anonymous)).ended(6);

    let up = up.restart(|here| {
        let start = || run(&words("up -f cluster.yaml"), here, b"");
        write(here, &silent);
        start().ended(2).reports(&["would turn security off", "`mode: Optional`"]);
        fs::remove_file(here.join(".driftkv/keys.json")).unwrap();
        start().ended(2).reports(&["would turn security off"]);
        write(here, &secured(1, "mode: Optional"));
        start().ended(1).reports(&["keys.json is missing", "`caGeneration: 2`"]);
        write(here, &secured(1, "mode: Optional, caGeneration: 2"));
    });
    up.wait_for_line("not secured yet");
    let up = up.restart(|here| write(here, &silent));
    up.wait_for_line("the cluster is unsecured");
    up.driftkv(&words(&anonymous)).ended(0);
    up.driftkv(&words("get k -b carts")).ended(0);
}

#[test]
fn a_secured_directory_is_copied_restored_moved_and_resized() {
    let up = Up::start(&secured(3, SHOP));
    up.driftkv(&words("put k v -b carts -w 3")).ended(0);
    let [whole, bare] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let up = up.restart(|here| [&whole, &bare].iter().for_each(|to| copy(&here.join("."), to.path())));
    let get = format!("get k -b carts {AS_SHOP}");
    let token = |up: &Up| read(up.directory.path().join(".driftkv/users/shop/token"));

    let port = free_base_port();
    run(&words(&format!("up -f cluster.yaml --base-port {port}")), whole.path(), b"").ended(1).reports(&["is a copy"]);
    let restored = Up::start_with(whole, port, &["--restore", "--accept-loss"]);
    restored.driftkv(&words(&format!("put only here -b carts {AS_SHOP}"))).ended(0);
    up.driftkv(&words("get only -b carts")).ended(3);
    assert_eq!(token(&restored), token(&up));
    drop(restored);

    ["node", "admin", "users"]
        .iter()
        .for_each(|name| fs::remove_dir_all(bare.path().join(".driftkv").join(name)).unwrap());
    ["keys.json", "ca-generation"]
        .iter()
        .for_each(|name| fs::remove_file(bare.path().join(".driftkv").join(name)).unwrap());
    let restored = Up::start_with(bare, port, &["--restore", "--accept-loss"]);
    restored.wait_for_line("new credentials");
    assert_eq!(restored.driftkv(&words(&get)).ended(0).text(), "v");
    assert_ne!(token(&restored), token(&up));
    drop(restored);

    let (_, _, directory) = up.stop();
    write(directory.path(), &secured(4, SHOP));
    let moved = Up::start_in(directory, port);
    moved.wait_for_line("t has 4 nodes now, and all partitions are in place");
    assert_eq!(moved.driftkv(&words(&get)).ended(0).text(), "v");
}
