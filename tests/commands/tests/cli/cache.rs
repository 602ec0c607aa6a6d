//! Eviction begins by a manifest or a command, and no slip starts it.

use driftkv_harness::command::{Up, free_base_port, manifest, wait_for};
use driftkv_harness::resp::Reply;

use crate::backup::snapshots;
use crate::maps::{out, run};
use crate::redis::send;
use crate::single::Single;

const SPEC: &str = "  buckets: [{name: pages, evictAbove: {bytes: 1Mi}}]
  redis: {databases: [{number: 0, bucket: r, allow: [], defaultExpiry: 1d}]}
";

#[test]
fn slips_are_refused_and_their_advice_works() {
    let up = Up::start(&manifest(3, SPEC));
    up.wait_for_line("the bucket pages evicts above 1");
    up.wait_for_peers(2);
    run(&up, "put -b pages k v").ended(2).reports(&["takes only Redis keys"]);
    out(&up, "put -b carts k v");
    let writes = Vec::from_iter((0..100).map(|key| format!("SET k{key} v")));
    send(&up, 0, &Vec::from_iter(writes.iter().map(String::as_str)));
    assert!(matches!(send(&up, 1, &["TTL k0"]), Reply::Integer(80_000..)));
    for (words, why) in [
        ("set carts --keys 60 --include-existing", "holds values or maps"),
        ("set r --keys 60", "--include-existing"),
        ("set r --bytes 10 --include-existing", "more than half"),
        ("set r --keys 10 --include-existing", "at least 67 keys"),
        ("set r --bytes 0", "above 0"),
        ("set r", "--keys"),
        ("stop typo", "never had a target"),
    ] {
        run(&up, &format!("cache {words}")).reports(&[why]);
    }
    assert_eq!(send(&up, 2, &["DBSIZE"]), Reply::Integer(100));

    for (words, left) in [("60 --include-existing", 52), ("60", 52), ("32", 28)] {
        out(&up, &format!("cache set r --keys {words}"));
        wait_for("all nodes have evicted", || {
            let status = run(&up, "status -o json").json();
            let is_done = status["nodes"].as_array().unwrap().iter().all(|node| node["caches"][1]["keys"] == left);
            is_done.then_some(()).ok_or(status.to_string())
        });
        run(&up, "cache set r --keys 10").reports(&["more than half"]);
    }
    run(&up, "status").shows(&["cache r: 28 of 32 keys, 72 evicted", "can no longer open"]);

    run(&up, "cache set typo --keys 5").ended(0).reports(&["no Redis database uses typo", "cache stop typo"]);
    out(&up, "cache stop typo");
    run(&up, "layout history").shows(&["the bucket r evicts above 32 keys"]);
    let up = up.restart(|_| {});
    up.wait_for_line("the bucket r no longer evicts");
    run(&up, "cache set r --keys 32").reports(&["holds keys"]);
    assert_eq!(send(&up, 2, &["EXISTS k71 k72"]), Reply::Integer(1));
}

#[test]
fn one_key_is_found_whichever_members_own_it() {
    let up = Up::start(&manifest(5, ""));
    up.wait_for_peers(4);
    for bucket in 0..12 {
        out(&up, &format!("put -b b{bucket} k v"));
        run(&up, &format!("cache set b{bucket} --keys 10")).reports(&["holds values or maps"]);
    }
}

/// Writes 100 kB into a cache of 64 KiB, and waits until it has shrunk.
fn overfill(up: &Up, prefix: &str) {
    let writes = Vec::from_iter((0..100).map(|key| format!("SET {prefix}{key} {}", "v".repeat(1_000))));
    send(up, 0, &Vec::from_iter(writes.iter().map(String::as_str)));
    wait_for("the cache shrinks", || match send(up, 1, &["DBSIZE"]) {
        Reply::Integer(40..=70) => Ok(()),
        size => Err(size.to_string()),
    });
}

#[test]
fn a_restored_cache_revives_nothing_and_goes_on_evicting() {
    let up = Up::start(&manifest(3, &SPEC.replace("pages", "r").replace("1Mi", "64Ki")));
    up.wait_for_line("the bucket r evicts above");
    up.wait_for_peers(2);
    overfill(&up, "old");
    run(&up, "restore").reports(&["never restored"]);
    out(&up, "backup hold");
    let restored = Up::start_with(snapshots(&up), free_base_port(), &["--restore"]);
    restored.wait_for_peers(2);
    run(&restored, "restore").shows(&["nothing waits"]);
    assert_eq!(["EXISTS old0", "EXISTS old99"].map(|read| send(&restored, 2, &[read])), [0, 1].map(Reply::Integer));
    overfill(&restored, "new");
    assert_eq!(["EXISTS old99", "EXISTS new99"].map(|read| send(&restored, 2, &[read])), [0, 1].map(Reply::Integer));
}

#[test]
fn a_single_node_has_its_target_when_it_prints_its_address() {
    let single = Single::start(&["-f", concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/cache.yaml")]);
    single.driftkv(&["status"]).shows(&["cache pages: 0 of 100000 keys"]);
}
