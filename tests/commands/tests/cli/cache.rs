//! Eviction begins by a manifest or a command, and no slip starts it.

use driftkv_harness::command::{Up, manifest, wait_for};
use driftkv_harness::resp::Reply;

use crate::maps::{out, run};
use crate::redis::send;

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

    run(&up, "layout history").shows(&["the bucket r evicts above 32 keys"]);
    let up = up.restart(|_| {});
    up.wait_for_line("the bucket r no longer evicts");
    run(&up, "cache set r --keys 32").reports(&["holds keys"]);
    assert_eq!(send(&up, 2, &["EXISTS k71 k72"]), Reply::Integer(1));
}
