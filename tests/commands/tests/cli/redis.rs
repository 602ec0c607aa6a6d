//! Tests that the commands know the keys of the Redis API: export and import, listings, deletes, `redis get`,
//! `inspect`, `buckets` and `status`.

use driftkv_harness::command::{Up, manifest, wait_for};
use driftkv_harness::resp::{Connection, Reply};
use serde_json::json;

use crate::maps::{follow, out, run};
use crate::transfer::{import, sorted};

/// A key of each type in the bucket `r`, as [`write`] leaves them. The lines are sorted.
pub const KEYS: &str = r#"{"bucket":"r","key":"far","redis":{"expiresAtMs":9000000000000000,"type":"string","value":""}}
{"bucket":"r","key":"hash","redis":{"entries":[{"name":"","value":"x"},{"name":"n","value":"5"}],"expiresAtMs":4102444800000,"type":"hash"}}
{"bucket":"r","key":"hits","redis":{"type":"string","value":"42"}}
{"bucket":"r","key":"set","redis":{"entries":[{"nameBase64":"AA=="},{"name":"a"}],"expiresAtMs":4102444800001,"type":"set"}}
{"bucket":"r","key":"text","redis":{"expiresAtMs":4102444800002,"type":"string","valueBase64":"YQBi"}}
"#;
const DATABASES: &str = "  redis:
    errorCodes: true
    databases:
    - {number: 0, bucket: r, allow: [Counters]}
    - {number: 1, bucket: copy, allow: [Counters, Conditions]}
";

/// Sends commands to one node, each with its words apart by spaces, and returns the last reply.
pub fn send(up: &Up, node: u16, commands: &[&str]) -> Reply {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut connection = Connection::open(&format!("127.0.0.1:{}", up.base_port + 10 * node + 5)).await;
        let mut last = Reply::Nil;
        for command in commands {
            assert!(!matches!(last, Reply::Error(_)), "before {command}: {last:?}");
            last = connection.call(&Vec::from_iter(command.split(' '))).await;
        }
        last
    })
}

fn write(up: &Up) {
    let commands = [
        "SET far  PXAT 9000000000000000",
        "HSET hash  x n 2",
        "HINCRBY hash n 3",
        "PEXPIREAT hash 4102444800000",
        "SET hits 40",
        "INCRBY hits 2",
        "SADD set a \0",
        "PEXPIREAT set 4102444800001",
        "SET text a\0b PXAT 4102444800002",
        "SET gone v",
        "DEL gone",
    ];
    assert_eq!(send(up, 0, &commands), Reply::Integer(1));
}

fn try_all(mode: &str) {
    let up = Up::start(&manifest(3, &format!("  mode: {mode}\n  defaultTtl: 1h\n{DATABASES}")));
    up.wait_for_peers(2);
    write(&up);
    exported_and_imported(&up);
    kept_unless_overwritten(&up);
    read_and_inspected(&up);
    listed_counted_and_deleted(&up);
    refusals_are_shown(&up);
    decimal_counts_are_copied_and_inspected(&up, mode);
    lists_and_sorted_sets_are_copied_and_inspected(&up);
}

#[test]
fn the_commands_know_redis_keys_without_a_leader() {
    try_all("Leaderless");
}

#[test]
fn the_commands_know_redis_keys_under_a_leader() {
    try_all("Leader");
}

fn exported_and_imported(up: &Up) {
    assert_eq!(sorted(run(up, "export")), KEYS);
    run(up, "export -f saved").ended(0).reports(&["exported 5 keys"]);
    run(up, "import -f saved --into copy").ended(0).shows(&["5 keys: 5 written"]);
    for line in ["import -f saved --into copy", "import -f saved --into copy --overwrite"] {
        run(up, line).ended(0).shows(&["0 written, 5 there before"]);
    }
    assert_eq!(sorted(run(up, "export -b copy")), KEYS.replace(r#""bucket":"r""#, r#""bucket":"copy""#));
    for (command, number) in [
        ("PEXPIRETIME hash", 4_102_444_800_000),
        ("HINCRBY hash n 1", 6),
        ("TTL hits", -1),
        ("INCR hits", 43),
        ("SISMEMBER set \0", 1),
        ("STRLEN text", 3),
    ] {
        assert_eq!(send(up, 1, &["SELECT 1", command]), Reply::Integer(number), "{command}");
    }
}

fn kept_unless_overwritten(up: &Up) {
    assert_eq!(send(up, 2, &["SELECT 1", "DEL text", "SADD text member"]), Reply::Integer(1));
    let kept = run(up, "import -f saved --into copy").ended(0);
    kept.shows(&["0 written"]).reports(&["3 Redis keys had other content", "--overwrite"]);
    assert_eq!(out(up, "redis get -b copy hits --mode monotonic"), "43");
    run(up, "import -f saved --into copy --overwrite").ended(0).shows(&["3 written, 2 there before"]);
    assert_eq!(sorted(run(up, "export -b copy")), KEYS.replace(r#""bucket":"r""#, r#""bucket":"copy""#));

    let old = r#"{"bucket":"copy","key":"old","redis":{"type":"string","value":"v","expiresAtMs":1000000000000}}"#;
    import(up, old, &[]).ended(0).shows(&["0 written"]).reports(&["1 key had expired"]);
    import(up, old, &["--no-expiry"]).ended(0).shows(&["1 written"]);
    assert_eq!(send(up, 0, &["SELECT 1", "TTL old"]), Reply::Integer(-1));
    import(up, format!("{old}\n{old}"), &[]).ended(2).reports(&["stdin:2: ", "in line 1 too"]);
    import(up, old.replace("1000000000000", "60"), &[]).ended(2).reports(&["not seconds"]);
}

fn read_and_inspected(up: &Up) {
    assert_eq!(out(up, "redis get -b r set"), "$'\\000'\na\n");
    let hash = run(up, "redis get -b r hash -o json").ended(0).json();
    assert_eq!(
        (&hash["redis"]["type"], &hash["redis"]["entries"][1]),
        (&json!("hash"), &json!({"name": "n", "value": "5"}))
    );
    run(up, "redis get -b r gone").ended(3).reports(&["the Redis key \"gone\""]);
    for command in ["get", "map get"] {
        let missing = run(up, &format!("{command} -b r hits --timeout 50s")).ended(3);
        assert_eq!(follow(up, &missing, "There is a Redis key of this name").text(), "42");
    }

    run(up, "inspect -b r hash").ended(0).shows(&["holds nothing", "inspect -b r hash --redis"]);
    let seen = wait_for("the primaries to agree", || {
        let seen = run(up, "inspect -b r hash --redis -o json").ended(0).json();
        if seen["agreement"] == "agree" { Ok(seen) } else { Err(seen.to_string()) }
    });
    assert_eq!((&seen["isRedis"], &seen["replicas"][2]["record"]["redisType"]), (&json!(true), &json!("hash")));
    assert_eq!(run(up, "ring -b r hash --redis -o json").ended(0).json()["key"]["position"], seen["position"]);
    let text = run(up, "inspect -b r hash --redis").ended(0);
    text.shows(&["the Redis key \"hash\"", "type       hash\n", "n = 5\n", "(expires 2100-01-01"]);
    run(up, "inspect -b r far --redis").ended(0).shows(&["(expires after 9999)"]);
    run(up, "inspect -b r hash --redis --map").ended(2);
}

fn listed_counted_and_deleted(up: &Up) {
    run(up, "put -b r hits value").ended(0);
    run(up, "counter add -b r hits 1").ended(0);
    assert_eq!(sorted(run(up, "keys -b r --prefix hi")), "hits\t(map)\nhits\t(redis)\nhits\n");
    let listed = run(up, "keys -b r --prefix hi --kind redis -o json").ended(0).json();
    assert_eq!(listed, json!({"bucket": "r", "key": "hits", "isRedis": true}));
    assert_eq!(run(up, "keys -b r -0").ended(0).reports(&["--kind redis"]).text(), "hits\0");
    wait_for("the buckets to count their Redis keys", || {
        let found = run(up, "buckets -o json").ended(0).json();
        let keys = |name: &str| found["buckets"].as_array().unwrap().iter().find(|it| it["name"] == name).cloned();
        let counts = ["r", "copy"].map(|name| keys(name).unwrap_or_default()["keys"].clone());
        if counts == [7, 6] && found["total"]["keys"] == 13 { Ok(()) } else { Err(found.to_string()) }
    });

    run(up, "delete -b r --prefix hi --dry-run").ended(0).shows(&["hits\t(redis)\n"]);
    run(up, "delete -b r --prefix hi --yes").ended(0).shows(&["deleted 3 keys"]);
    assert_eq!(send(up, 1, &["EXISTS hits hash"]), Reply::Integer(1));
    run(up, "delete -b r --all-keys --yes").ended(0).shows(&["deleted 4 keys"]);
    assert_eq!(send(up, 2, &["DBSIZE"]), Reply::Integer(0));
    assert_eq!(send(up, 2, &["SELECT 1", "DBSIZE"]), Reply::Integer(6));
}

fn refusals_are_shown(up: &Up) {
    assert!(!out(up, "status").contains("Redis"));
    for node in [0, 0, 1] {
        assert!(matches!(send(up, node, &["SELECT 1", "MSET a 1 b 2"]), Reply::Error(_)));
    }
    run(up, "status").ended(0).shows(&["Redis database 1 has refused 3 commands", "ManyKeys", "spec.redis.databases"]);
    let first = run(up, "status -o json").ended(0).json()["nodes"][0]["redisRefusals"].take();
    assert_eq!(first, json!([{"database": 1, "allowance": "ManyKeys", "count": 2}]));
}

fn decimal_counts_are_copied_and_inspected(up: &Up, mode: &str) {
    assert_eq!(send(up, 0, &["INCRBYFLOAT spend 0.1", "INCRBYFLOAT spend 2.2", "EXISTS spend"]), Reply::Integer(1));
    import(up, out(up, "export -b r"), &["--into", "copy"]).ended(0).shows(&["1 written"]);
    assert_eq!(send(up, 1, &["SELECT 1", "INCRBYFLOAT spend 0.7", "INCR spend"]), Reply::Integer(4));
    let parts: &[&str] = if mode == "Leader" { &[" 2.3\n"] } else { &[" 2.3\n", " +2\n", "fraction ", " 0.3\n"] };
    run(up, "inspect -b r spend --redis").ended(0).shows(parts);
}

fn lists_and_sorted_sets_are_copied_and_inspected(up: &Up) {
    const LINES: &str = r#"{"bucket":"r","key":"board","redis":{"entries":[{"name":"z","value":"-inf"},{"name":"a","value":"2.5"}],"type":"zset"}}
{"bucket":"r","key":"chat","redis":{"entries":[{"value":"b"},{"value":"a"},{"value":"b"}],"type":"list"}}
"#;
    let commands = ["DEL spend", "RPUSH chat a b", "LPUSH chat b", "ZADD board 2.5 a -inf z"];
    assert_eq!(send(up, 0, &commands), Reply::Integer(2));
    for key in ["chat", "board"] {
        assert_eq!(send(up, 1, &["SELECT 0", &format!("PEXPIREAT {key} 4102444800000")]), Reply::Integer(1));
    }
    let exported = sorted(run(up, "export -b r"));
    assert_eq!(exported.replace(r#""expiresAtMs":4102444800000,"#, ""), LINES);
    import(up, &exported, &["--into", "copy"]).ended(0).shows(&["2 written"]);
    import(up, &exported, &["--into", "copy"]).ended(0).shows(&["2 there before"]);
    assert_eq!(send(up, 2, &["SELECT 1", "RPUSH chat c", "LPOP chat 9"]).to_string(), "[b, a, b, c]");
    assert_eq!(send(up, 2, &["SELECT 1", "ZRANGE board 0 -1"]).to_string(), "[z, a]");
    assert_eq!(out(up, "redis get -b r chat"), "b\na\nb\n");
    run(up, "redis get -b r board").ended(0).shows(&["-inf", "2.5"]);
    run(up, "inspect -b r chat --redis").ended(0).shows(&["type       list\n"]);
    run(up, "inspect -b r board --redis").ended(0).shows(&["a = 2.5"]);
    assert_eq!(sorted(run(up, "keys -b r")), "board\t(redis)\nchat\t(redis)\n");
}

#[test]
fn a_key_beyond_one_request_is_imported_in_parts_and_an_interrupted_import_goes_on() {
    let up = Up::start(&manifest(3, DATABASES));
    up.wait_for_peers(2);
    let entries = Vec::from_iter((0..2_000).map(|number| json!({"value": format!("{number:04000}")})));
    let line = |entries: &[_]| {
        format!("{}\n", json!({"bucket": "r", "key": "jobs", "redis": {"entries": entries, "type": "list"}}))
    };
    // A part has a mebibyte, which is 260 of these.
    import(&up, line(&entries[..520]), &[]).ended(0).shows(&["1 written"]);
    for shown in ["1 written", "1 there before"] {
        import(&up, line(&entries), &[]).ended(0).shows(&[shown]);
    }
    assert!(sorted(run(&up, "export")) == line(&entries));
    assert_eq!(send(&up, 1, &["RPUSH jobs last"]), Reply::Integer(2_001));
    import(&up, line(&entries), &[]).ended(0).shows(&["0 written"]);
    import(&up, line(&entries), &["--overwrite"]).ended(0).shows(&["1 written"]);
    assert!(sorted(run(&up, "export")) == line(&entries));
    assert_eq!(out(&up, "keys -b r"), "jobs\t(redis)\n");
    run(&up, "inspect -b r jobs --redis").ended(0).shows(&["type       list\n"]);
}
