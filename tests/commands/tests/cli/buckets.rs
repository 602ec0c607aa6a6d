//! Tests `buckets`: exact figures, the limit, and estimates while a member is away.

use driftkv_harness::command::wait_for;
use serde_json::{Value, json};

use crate::members::Site;

/// Waits until the command shows these names and keys, and no estimate.
#[track_caller]
fn exactly(site: &Site, flags: &str, expected: &Value) -> Value {
    wait_for(&format!("the buckets {expected}"), || {
        let found = site.driftkv(&format!("buckets -o json{flags}")).ended(0).json();
        let keys: Value =
            found["buckets"].as_array().unwrap().iter().map(|it| json!([it["name"], it["keys"]])).collect();
        if keys == *expected && found["isEstimate"] == false { Ok(found) } else { Err(found.to_string()) }
    })
}

#[test]
fn each_key_counts_once_however_many_nodes_have_it_and_a_silent_node_makes_an_estimate() {
    let (site, [_n0, _n1, _n2, n3]) = Site::start();
    for line in ["put k v -b \x1b[2J", "counter add k 1 -b \x1b[2J", "put gone v -b \x1b[2J", "delete gone -b \x1b[2J"]
    {
        site.driftkv(&format!("{line} -w 3")).ended(0);
    }
    let found = exactly(&site, "", &json!([["b", 192], ["\x1b[2J", 2]]));
    let bytes = found["buckets"][0]["bytes"].as_u64().unwrap();
    assert!((192 << 10..240 << 10).contains(&bytes), "192 values of 1 KiB take {bytes} bytes");
    let text = site.driftkv("buckets").ended(0).shows(&["BUCKET", " 192 ", "194 keys and ", "in each of 3 copies"]);
    assert!(!text.text().contains(['\x1b', '~']), "{}", text.text());

    let first = exactly(&site, " --limit 1", &json!([["b", 192]]));
    assert_eq!((&first["other"]["keys"], &first["total"]["keys"]), (&json!(2), &json!(194)));
    site.driftkv("buckets --limit 1").ended(0).shows(&["(all others)"]);
    site.driftkv("buckets --limit 0").ended(2);

    drop(n3);
    let guess = site.driftkv("buckets -o json").ended(0).json();
    assert_eq!((&guess["isEstimate"], &guess["reasons"]), (&json!(true), &json!(["n3 does not answer"])));
    assert!((170..=214).contains(&guess["buckets"][0]["keys"].as_u64().unwrap()), "{guess}");
    site.driftkv("buckets").ended(0).shows(&[" ~", "this is an estimate: n3 does not answer"]);
}

#[test]
fn the_longest_names_do_not_make_a_reply_too_large() {
    let alone = ["--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1", "--key-bytes-max", "30000"];
    let (site, [_n0]) = Site::start_with(&alone);
    let line = |number| format!("{}\n", json!({"bucket": format!("{number:030000}"), "key": "k", "value": ""}));
    std::fs::write(site.directory.path().join("long"), (0..150).map(line).collect::<String>()).unwrap();
    site.driftkv("import -f long").ended(0);
    let found = site.driftkv("buckets -o json").ended(0).json();
    assert_eq!(found["total"]["keys"], 192 + 150);
    assert!(found["other"]["keys"].as_u64().unwrap() > 0, "4.5 MB of names were sent");
}
