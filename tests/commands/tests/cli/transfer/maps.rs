//! Tests that listings, exports, imports and the deletes of many keys know maps.

use driftkv_harness::command::{Up, manifest, wait_for};
use serde_json::{Value, json};

use super::{import, shell, single, sorted};
use crate::maps::{cut_off, out, run};

/// A value and a map of one key, and names that are empty, are no text, or have a field and a counter.
const MIXED: &str = r#"{"bucket":"b","key":"cart","entries":[{"name":"a","value":"x"},{"count":-2,"name":"a"},{"count":0,"name":"z"},{"nameBase64":"/w==","valueBase64":"AA=="}]}
{"bucket":"b","key":"cart","siblings":[{"value":"v"}]}
{"bucket":"other","key":"hits","entries":[{"count":9007199254740992,"name":""}]}
"#;
/// The first second of 2100.
const LATER_MS: u64 = 4_102_444_800_000;

fn record(key: &str, entries: impl IntoIterator<Item = Value>) -> String {
    format!("{{\"bucket\":\"b\",\"key\":\"{key}\",\"entries\":{}}}\n", Value::from_iter(entries))
}

#[test]
fn maps_are_listed_exported_imported_and_deleted_with_their_bucket() {
    for mode in ["Leaderless", "Leader"] {
        let up =
            single(&format!("  mode: {mode}\n  defaultTtl: 1h\n  limits: {{namesMax: 140, valueBytesMax: 3000}}\n"));
        repeated(&up);
        listed_and_deleted(&up);
        expiries(&up);
        large(&up);
    }
}

#[test]
fn an_import_replaces_nothing_unasked_where_the_last_write_wins() {
    let up = single("  buckets: [{name: b, conflicts: LastWriteWins}]\n");
    let values = |key: &str| {
        let siblings = run(&up, &format!("get -b b {key} -o json")).ended(0).json()["siblings"].clone();
        let mut values: Vec<String> =
            siblings.as_array().unwrap().iter().map(|it| it["value"].as_str().unwrap().to_owned()).collect();
        values.sort();
        values.join(" ")
    };
    let file = r#"{"bucket":"b","key":"one","value":"old"}
{"bucket":"b","key":"two","siblings":[{"value":"1"},{"value":"2"}]}"#;
    run(&up, "put -b b one new").ended(0);
    import(&up, file, &[]).ended(0).reports(&["stay as siblings"]);
    import(&up, file, &[]).ended(0).shows(&["0 written, 2 there before"]);
    assert_eq!([values("one"), values("two")], ["new old", "1 2"]);
    import(&up, file, &["--overwrite"]).ended(0);
    run(&up, "put -b b two 3").ended(0);
    assert_eq!([values("one"), values("two")], ["old", "3"]);
}

fn repeated(up: &Up) {
    import(up, MIXED, &[]).ended(0).shows(&["3 keys: 3 written"]);
    for flags in [&[][..], &["--overwrite"]] {
        import(up, MIXED, flags).ended(0).shows(&["0 written, 3 there before"]);
    }
    assert_eq!(sorted(up.driftkv(&["export"])), MIXED);
    // The same import must work again, although the nodes remember its increments.
    for _ in 0..2 {
        run(up, "map delete -b b cart").ended(0);
        import(up, MIXED, &[]).ended(0).shows(&["1 written"]);
        run(up, "map add -b b cart a 5").ended(0);
        run(up, "map put -b b cart a y").ended(0);
        run(up, "counter add -b other hits -9007199254740992").ended(0);
        run(up, "counter add -b other hits -1").ended(0);
        import(up, MIXED, &[]).ended(0).shows(&["0 written"]).reports(&["2 maps had other fields or counts"]);
        run(up, "map get -b b cart").ended(0).shows(&["a\tfield\ty\na\tcounter\t3\n"]);
        import(up, MIXED, &["--overwrite"]).ended(0).shows(&["2 written"]);
        assert_eq!(sorted(up.driftkv(&["export"])), MIXED);
    }
}

fn listed_and_deleted(up: &Up) {
    assert_eq!(sorted(run(up, "keys -A")), "b\tcart\t(map)\nb\tcart\nother\thits\t(map)\n");
    assert_eq!(out(up, "keys -b b --kind value"), "cart\n");
    assert_eq!(run(up, "keys -b other -o json").json(), json!({"bucket": "other", "key": "hits", "isMap": true}));
    assert_eq!(run(up, "keys -b other -0").ended(0).reports(&["--kind map"]).text(), "");
    run(up, "delete -b b --all-keys --dry-run").ended(0).shows(&["cart\t(map)\n"]);
    run(up, "delete -b b --all-keys --yes").ended(0).shows(&["deleted 2 keys"]);
    run(up, "delete -b b --all-keys --yes").ended(0).shows(&["deleted 0 keys"]);
    assert_eq!(out(up, "keys -A"), "other\thits\t(map)\n");
    shell(up, "driftkv keys -b other -0 --kind map | xargs -0 -n 1 driftkv map delete -b other --").ended(0);
    assert_eq!(out(up, "export"), "");
}

fn expiries(up: &Up) {
    let (gone_ms, ends) = (1_000_000_000_000_u64, [LATER_MS, LATER_MS + 86_400_000]);
    let entries = [
        json!({"name": "a", "count": "5", "expiresAtMs": ends[0]}),
        json!({"name": "b", "value": "", "expiresAtMs": ends[1]}),
        json!({"name": "c", "count": 1.0, "expiresAtMs": gone_ms}),
    ];
    let file = record("some", entries.clone()) + &record("none", [entries[2].clone()]);
    import(up, &file, &[]).ended(0).shows(&["1 written"]).reports(&["1 key had expired"]);
    let stored = || run(up, "map get -b b some -o json").ended(0).json()["entries"].as_array().unwrap().clone();
    let kept: Vec<u64> = stored().iter().map(|entry| entry["expiresAtMs"].as_u64().unwrap()).collect();
    assert!(kept.len() == 2 && kept.iter().zip(ends).all(|(kept, end)| kept.abs_diff(end) < 15_000), "{kept:?}");
    import(up, &file, &["--no-expiry", "--overwrite"]).ended(0).shows(&["2 written"]);
    let lasting =
        [json!({"name": "a", "count": 5}), json!({"name": "b", "value": ""}), json!({"name": "c", "count": 1})];
    assert_eq!(stored(), lasting);
}

fn large(up: &Up) {
    let counters = |count: u32| (0..count).map(|number| json!({"name": format!("{number:04}"), "count": number}));
    // An import may give a map eight times as many names and bytes as an update may.
    let fits = record("large", counters(1_120));
    import(up, &fits, &[]).ended(0).shows(&["1 written"]);
    import(up, &fits, &[]).ended(0).shows(&["1 there before"]);
    assert_eq!(sorted(run(up, "export --prefix large")), fits);
    let refused = import(up, record("larger", counters(1_121)), &[]).ended(2);
    refused.reports(&["stdin:1: key \"larger\"", "only 1000 of its fields and counters arrived"]);
}

#[test]
fn a_wrong_map_is_named_before_anything_is_written() {
    let up = single("");
    let good = record("k", [json!({"name": "a", "count": 1})]);
    for (fields, why) in [
        (r#""entries":[]"#, "at least one field or counter"),
        (r#""entries":[{"name":"a"}]"#, "entries[0]: exactly one of `value`, `valueBase64` and `count`"),
        (r#""entries":[{"name":"a","value":"","count":1}]"#, "exactly one of `value`"),
        (r#""entries":[{"count":1}]"#, "exactly one of `name`"),
        (r#""entries":[{"name":"a","count":1.5}]"#, "whole number"),
        (r#""entries":[{"name":"a","count":1},{"name":"a","count":2}]"#, "entries[1]: the counter \"a\" comes twice"),
        (r#""entries":[{"name":"a","count":1,"expiresAtMs":60}]"#, "not seconds"),
        (r#""entries":[{"name":"a","count":1}],"expiresAtMs":1"#, "belong in that list"),
        (r#""entries":[{"name":"a","count":1}],"siblings":[{"value":""}]"#, "belong in that list"),
        (r#""bucket":"b","entries":[{"name":"b","count":1}]"#, "in line 1 too"),
    ] {
        import(&up, format!("{good}{{\"key\":\"k\",{fields}}}"), &[]).ended(2).reports(&["stdin:2: ", why]);
    }
    assert_eq!(out(&up, "keys -A"), "");
}

#[test]
fn imports_that_are_interrupted_or_run_at_the_same_time_through_other_nodes_count_once() {
    let up = Up::start(&manifest(3, ""));
    let counter = |number| record(&format!("{number:03}"), [json!({"name": "", "count": 7})]);
    let file: String = (0..100).map(counter).collect();
    std::fs::write(up.directory.path().join("file"), &file).unwrap();
    let has_begun = || !run(&up, "keys -b b --limit 1").stdout.is_empty();
    up.interrupted(&["import", "-f", "file"], has_begun);
    cut_off(&up);
    run(&up, "delete -b b --prefix 01 --yes").ended(0);
    std::thread::scope(|threads| {
        for node in [0, 1, 0, 1] {
            let (up, port) = (&up, up.base_port + 10 * node);
            threads.spawn(move || run(up, &format!("import -f file --endpoint 127.0.0.1:{port}")).ended(0));
        }
    });
    run(&up, "chaos clear").ended(0);
    wait_for("each counter to have the count of the file", || match run(&up, "export -r 3") {
        export if export.code == 0 => Some(sorted(export)).filter(|all| *all != file).map_or(Ok(()), Err),
        export => Err(export.stderr),
    });
}

#[test]
fn counts_and_siblings_beyond_their_limits_are_imported_as_a_merge_has_left_them() {
    let up = single("  limits: {siblingsMax: 2}\n");
    let siblings = json!({"key": "k", "siblings": [{"value": "a"}, {"value": "b"}, {"value": "c"}]});
    let file = format!("{siblings}\n{}", record("m", [json!({"name": "", "count": i64::MAX})]));
    import(&up, &file, &[]).ended(0).shows(&["2 written"]);
    import(&up, run(&up, "export").ended(0).text(), &["--overwrite"]).ended(0).shows(&["2 there before"]);
    run(&up, "counter add -b b m 5").reports(&["a count would be"]);
    run(&up, "counter get -b b m").ended(0).shows(&[&i64::MAX.to_string()]);
}
