//! Tests `counter`, `set` and `map`, without a leader and with one, and the buckets of a manifest.

use driftkv_harness::command::{Outcome, Up, manifest, wait_for};
use serde_json::json;

/// A command looks for a map or a value for a tenth of its time.
const PATIENT: &str = "--timeout 50s";

/// Runs a command whose words have no spaces.
pub fn run(up: &Up, line: &str) -> Outcome {
    up.driftkv(&line.split(' ').collect::<Vec<_>>())
}

/// What such a command prints. It must succeed.
#[track_caller]
pub fn out(up: &Up, line: &str) -> String {
    run(up, line).ended(0).text().to_owned()
}

/// Cuts t-2 off until `chaos clear`.
pub fn cut_off(up: &Up) {
    let plan = "for: 10m\nfaults:\n- {kind: partition, groups: [[t-2], [t-0, t-1]]}\n";
    up.driftkv_reading(&["chaos", "apply", "-f", "-"], plan.as_bytes()).ended(0);
}

/// Runs the command that `outcome` has named after these words.
#[track_caller]
pub fn follow(up: &Up, outcome: &Outcome, words: &str) -> Outcome {
    let advice = outcome.stderr.lines().find_map(|line| line.split_once(&format!("{words}: driftkv ")));
    run(up, advice.unwrap_or_else(|| panic!("no advice `{words}`: {}", outcome.stderr)).1).ended(0)
}

#[test]
fn counters_sets_and_maps_work_without_a_leader_and_a_repeated_increment_counts_once() {
    let up = Up::start(&manifest(3, "  limits: {namesMax: 5}\n"));
    all_commands(&up);
    cut_off(&up);
    assert_eq!(out(&up, "counter add cut 1"), "1\n");
    let increment = "counter add cut 10 -w 3 --timeout 1s";
    let failed = wait_for("an increment whose outcome is not known", || match run(&up, increment).ended(4) {
        failed if failed.stderr.contains("--request-id") => Ok(failed),
        failed => Err(failed.stderr),
    });
    let failed = failed.reports(&["within the cluster's `reapAfter`"]);
    let id = failed.stderr.split("--request-id ").nth(1).unwrap().lines().next().unwrap();
    run(&up, "counter get cut -r 3 --timeout 1s").ended(4);
    run(&up, "set add cut member").ended(0);
    run(&up, "chaos clear").ended(0);
    run(&up, &format!("counter add cut 10 -w 3 --request-id {id} {PATIENT}")).ended(0);
    wait_for("the increment to count once", || {
        let entries = run(&up, "map get cut -r 3").text().to_owned();
        if entries == "\tcounter\t11\nmember\tfield\t\n" { Ok(()) } else { Err(entries) }
    });
}

#[test]
fn counters_sets_and_maps_work_with_a_leader() {
    // An eventual read is answered by the node that is asked, which has all writes only if it leads.
    let alone = "  mode: Leader\n  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n";
    let up = Up::start(&manifest(1, &format!("{alone}  limits: {{namesMax: 5}}\n")));
    all_commands(&up);
    let read = run(&up, "counter get once --mode linearizable -o json").ended(0).json();
    assert_eq!((&read["count"], &read["by"]["node"]), (&json!(7), &json!("t-0")));
}

fn all_commands(up: &Up) {
    counters(up);
    sets(up);
    maps(up);
    ranges(up);
    mistakes(up);
    the_other_kind_is_named(up);
}

fn counters(up: &Up) {
    assert_eq!(run(up, "counter get hits").ended(3).reports(&["key \"hits\" has no counter"]).text(), "");
    assert_eq!(run(up, "counter get hits -o json").ended(3).json()["count"], 0);
    let counts = ["add hits", "add hits 5", "add hits -8", "add hits +2", "get hits"];
    assert_eq!(counts.map(|words| out(up, &format!("counter {words}"))), ["1\n", "6\n", "-2\n", "0\n", "0\n"]);
    run(up, "counter delete hits").ended(0).reports(&["deleted"]);
    run(up, &format!("counter delete hits {PATIENT}")).ended(0).reports(&["nothing to delete"]);

    let first = run(up, "counter add hits 3 --ttl 1h -o json").ended(0).json();
    let later = run(up, "counter add hits 1 --ttl 9h -o json").ended(0).json();
    assert_eq!((&first["count"], &later["count"]), (&json!(3), &json!(4)));
    assert_eq!(first["entries"][0]["expiresAtMs"].as_u64().unwrap(), later["entries"][0]["expiresAtMs"]);
    run(up, "counter add short --ttl 1ms").ended(0);
    wait_for("the counter to expire", || (run(up, "counter get short").code == 3).then_some(()).ok_or(String::new()));

    let sent = run(up, "counter add once 7 -o json").ended(0).json();
    let id = sent["requestId"].as_str().unwrap();
    run(up, &format!("counter add once 7 --request-id {id}")).ended(0).reports(&["not applied twice"]);
    run(up, &format!("counter add once 8 --request-id {id}")).ended(2).reports(&["repeating one update"]);
    assert_eq!(out(up, "counter get once"), "7\n");
}

fn sets(up: &Up) {
    for _ in 0..2 {
        assert_eq!(out(up, "set add -b b tags red blue red -1"), "");
        run(up, "set add -b b tags --name-base64 /wo=").ended(0);
        run(up, "set remove -b b tags blue absent").ended(0);
        assert_eq!(out(up, "set get -b b tags"), "-1\nred\n$'\\377\\012'\n");
    }
    let members = run(up, "set get -b b tags -o json").ended(0).json();
    assert_eq!(members["entries"][2], json!({"nameBase64": "/wo=", "value": ""}));
    run(up, "set get tags").ended(3);
    up.driftkv(&["set", "add", "empty", ""]).ended(0);
    run(up, &format!("counter delete empty {PATIENT}")).ended(0).reports(&["nothing to delete"]);
    run(up, "set get empty").ended(0);
    run(up, "set delete -b b tags").ended(0);
    run(up, "set get -b b tags").ended(3).reports(&["has no members"]);
}

fn ranges(up: &Up) {
    run(up, "set add room a1 a2 b").ended(0);
    run(up, "set add room --name-base64 +A==").ended(0);
    assert_eq!(out(up, "set get room --from a2 --to c"), "a2\nb\n");
    assert_eq!(out(up, "map get room --prefix a --reverse"), "a2\tfield\t\na1\tfield\t\n");
    assert_eq!(out(up, "set get room --bounds-base64 --prefix +A=="), "$'\\370'\n");
    let first = run(up, "set get room --limit 3").ended(0).reports(&["more follow: --page-token -A"]);
    assert_eq!(first.text(), "a1\na2\nb\n");
    assert_eq!(out(up, "set get room --limit 3 --page-token -A"), "$'\\370'\n");
    assert_eq!(run(up, "map get room --reverse --limit 1 -o json").ended(0).json()["nextPageToken"], "-A");
    assert_eq!(out(up, "set get room --reverse --limit 2 --page-token -A"), "b\na2\n");
    run(up, "set get room --prefix c").ended(3).reports(&["has no members in this range"]);
    for wrong in ["a1 --limit 1", "--limit 0", "--page-token *", "--bounds-base64 --from *"] {
        run(up, &format!("map get room {wrong}")).ended(2);
    }
    run(up, "set delete room").ended(0);
}

fn maps(up: &Up) {
    up.driftkv(&["map", "put", "cart", "note", "ring\ttwice"]).ended(0);
    up.driftkv_reading(&["map", "put", "cart", "photo", "-"], b"\xff\0").ended(0);
    assert_eq!([out(up, "map add cart apples 2"), out(up, "map add cart apples -3")], ["2\n", "-1\n"]);
    let lines = "apples\tcounter\t-1\nnote\tfield\t$'ring\\011twice'\nphoto\tfield\t$'\\377\\000'\n";
    assert_eq!(out(up, "map get cart"), lines);
    assert_eq!(run(up, "map get cart photo").ended(0).stdout, b"\xff\0");
    assert_eq!(out(up, "map get cart apples"), "-1\n");
    run(up, "map get cart pears").ended(3).reports(&["no field or counter \"pears\""]);

    run(up, "map put cart apples green").ended(0);
    run(up, "map get cart apples").ended(5).reports(&["-o json"]);
    let both = json!([{"name": "apples", "value": "green"}, {"name": "apples", "count": -1}]);
    assert_eq!(run(up, "map get cart apples -o json").ended(0).json()["entries"], both);
    run(up, "map remove cart apples photo").ended(0);
    run(up, "counter add cart").ended(0);
    run(up, "counter delete cart").ended(0);
    assert_eq!(out(up, "set get cart"), "note\n", "deleting the counter leaves the rest of its map");
    run(up, "map delete cart").ended(0);
    run(up, "map get cart").ended(3);
}

fn mistakes(up: &Up) {
    for (line, message) in [
        ("counter add k 1.5", "a whole number"),
        ("counter add k 99999999999999999999", "a whole number"),
        ("counter add k 9007199254740993", "9007199254740992"),
        ("counter add k --ttl 0", "`never`"),
        ("counter add k --request-id 12", "hexadecimal digits"),
        ("counter delete k --ttl 1h", "--ttl"),
        ("set add k", "<NAME>"),
        ("set add k ? --name-base64", "not base64"),
        ("set add k a b c d e f", "names"),
        ("map put k name", "use '-' as the value"),
        ("map put k name -f nowhere", "nowhere"),
        ("map add k 5 apples", "a whole number"),
    ] {
        let failed = run(up, line).ended(2).reports(&[message]);
        assert!(!failed.stderr.contains("To repeat"), "{line}: {}", failed.stderr);
    }
    run(up, "map get k").ended(3);
}

fn the_other_kind_is_named(up: &Up) {
    for (noun, write, shown) in
        [("counter", "add -b b x", "1\n"), ("set", "add -b b x m", "m\n"), ("map", "put -b b x n v", "n\tfield\tv\n")]
    {
        let words = format!("The key has a {noun}");
        run(up, &format!("{noun} {write}")).ended(0);
        assert_eq!(follow(up, &run(up, &format!("get -b b x {PATIENT}")).ended(3), &words).text(), shown);
        follow(up, &run(up, &format!("delete -b b x {PATIENT}")).ended(0), &words);
        assert!(!run(up, "get -b b x").ended(3).stderr.contains("The key has"));
    }
    run(up, "put y value").ended(0);
    let words = "The key has a value";
    assert_eq!(follow(up, &run(up, &format!("counter get y {PATIENT}")).ended(3), words).text(), "value");
    follow(up, &run(up, &format!("map delete y {PATIENT}")).ended(0), words);
    run(up, "get y").ended(3);
}

#[test]
fn the_buckets_of_the_example_have_their_own_settings() {
    let example = include_str!("../../../../examples/buckets.yaml").replace("name: demo", "name: t");
    let up = Up::start(&format!("{example}  partitions: 16\n  allowFaults: true\n"));
    let sibling = |bucket: &str| {
        for value in ["one", "two"] {
            run(&up, &format!("put -b {bucket} anna {value} {PATIENT}")).ended(0);
        }
        run(&up, &format!("get -b {bucket} anna -o json")).ended(0).json()["siblings"].clone()
    };
    let (other, sessions, orders) = (sibling("other"), sibling("sessions"), sibling("orders"));
    assert_eq!([&other, &sessions, &orders].map(|all| all.as_array().unwrap().len()), [2, 1, 2]);
    assert_eq!((&sessions[0]["value"], &orders[0]["expiresAtMs"]), (&json!("two"), &json!(null)));
    let rate = run(&up, "counter add -b rates anna -o json").ended(0).json();
    let ends = [&rate["entries"], &sessions, &other].map(|all| all[0]["expiresAtMs"].as_u64().unwrap());
    assert!(ends[0] < ends[1] && ends[1] + 29 * 86_400_000 < ends[2], "{ends:?}");

    let status = run(&up, "status -o json").ended(0).json();
    let declared = "orders,default-ttl=never,write-quorum=3;rates,default-ttl=1m;\
                    sessions,conflicts=last-write-wins,default-ttl=1h,max-bytes=1073741824";
    let settings = &status["nodes"][0]["settings"];
    assert_eq!((&settings["--bucket"], &settings["--names-max"]), (&json!(declared), &json!("200")));
    cut_off(&up);
    run(&up, "put -b orders k v --timeout 1s").ended(4);
    run(&up, "put -b orders k v -w 2").ended(0);
    run(&up, "put -b other k v").ended(0);
}
