//! Tests the flags of `import`, what it leaves out, and the recipes of the manual.

use std::fs;
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;

use driftkv_harness::command::{Up, command, ctrl_c};
use driftkv_harness::skip;
use tempfile::TempDir;

use super::{import, record, shell, single, sorted};

#[test]
fn an_import_brings_every_key_or_names_those_that_it_leaves_out() {
    let up = single("  limits:\n    valueBytesMax: 100\n");
    import(&up, record("large", "old"), &[]).ended(0);
    let large = format!(r#"{{"bucket":"b","key":"large","siblings":[{{"value":"a"}},{{"value":"{:101}"}}]}}"#, "b");
    let others: String = (0..50).map(|number| record(&format!("k{number}"), "v")).collect();
    import(&up, large + "\n" + &others, &["--overwrite"]).ended(2).shows(&["51 keys: 50 written"]).reports(&[
        "stdin:1: key \"large\" of bucket \"b\" is left out",
        "at most 100",
        "left out 1 key",
    ]);
    assert_eq!(up.driftkv(&["get", "-b", "b", "large"]).ended(0).text(), "old");

    let expiring = |at_ms: u64| format!(r#"{{"key":"e","value":"v","expiresAtMs":{at_ms}}}"#);
    for (at_ms, message) in
        [(2_000_000_000, "not seconds"), (3_600, "not seconds"), (253_402_300_799_000, "hundred years")]
    {
        import(&up, expiring(at_ms), &["--dry-run"]).ended(2).reports(&["stdin:1: ", message, "--no-expiry"]);
        import(&up, expiring(at_ms), &["--dry-run", "--no-expiry"]).ended(0);
    }
    let expired = expiring(1_000_000_000_000);
    import(&up, &expired, &["--dry-run"]).ended(0).shows(&["1 of them expired"]).reports(&["key \"e\" is left out"]);
    import(&up, &expired, &[]).ended(0).reports(&["key \"e\" is left out", "--no-expiry"]);
    import(&up, &expired, &["--no-expiry"]).ended(0).shows(&["1 written"]);
    up.driftkv(&["put", "longest", "v", "--ttl", "36500d"]).ended(0);
    shell(&up, "driftkv export -b default | driftkv import -f - --into copy").ended(0).shows(&["2 written"]);

    let two = record("k", "of b") + r#"{"bucket":"c","key":"k","value":"of c"}"#;
    import(&up, &two, &["--into", "d"]).ended(2).reports(&["in line 1 too", "-b chooses"]);
    import(&up, &two, &["-b", "d"]).ended(3).reports(&["--into"]);
    import(&up, &two, &["-b", "c", "--into", "d"]).ended(0).shows(&["1 key: 1 written"]);
    assert_eq!(up.driftkv(&["get", "-b", "d", "k"]).ended(0).text(), "of c");
    up.driftkv(&["get", "-b", "c", "k"]).ended(3);
}

#[test]
fn an_import_that_waits_for_its_input_ends_at_ctrl_c_and_says_how_far_it_came() {
    let directory = TempDir::new().unwrap();
    let mut import = command(&["import", "-f", "-", "--endpoint", "127.0.0.1:1"], directory.path());
    let mut child = import.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = child.stdin.take().unwrap();
    // A pipe holds less than these spaces, so the record has been read when they are written.
    stdin.write_all((record("k", "v") + &" ".repeat(2 << 20)).as_bytes()).unwrap();
    ctrl_c(child.id());
    let output = child.wait_with_output().unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(message.contains("interrupted with 1 key checked") && message.contains("Nothing was written"), "{message}");
    assert!(output.status.signal().is_some(), "after an exit code, a shell goes on with its script");
}

#[test]
fn the_recipes_of_the_manual_and_the_advice_on_arrays_work() {
    let up = single("");
    if shell(&up, "command -v jq && command -v python3").code != 0 {
        return skip::because("the recipes of docs/transfer.md need jq and python3");
    }
    let save = |name: &str, text: &str| fs::write(up.directory.path().join(name), text).unwrap();
    save(
        "etcd.json",
        r#"{"header":{"revision":3},"kvs":[{"key":"L2E=","version":1,"value":"/wA="},{"key":"L2I="}],"count":2}"#,
    );
    save("consul.json", r#"[{"key":"app/","flags":0,"value":""}, {"key":"app/port","flags":0,"value":"ODA="}]"#);
    save("table.csv", "\u{feff}id,name\r\n7,\"Höhe, \"\"x\"\"\"\r\n\r\n");
    let recipes: Vec<&str> = include_str!("../../../../../docs/transfer.md").split("```sh\n").skip(1).collect();
    assert_eq!(recipes.len(), 3);
    for recipe in recipes {
        shell(&up, recipe.split("```").next().unwrap()).ended(0);
    }
    let expected: [(&str, &str, &[u8]); 5] = [
        ("etcd", "/a", b"\xff\0"),
        ("etcd", "/b", b""),
        ("consul", "app/", b""),
        ("consul", "app/port", b"80"),
        ("table", "7", r#"{"id": "7", "name": "Höhe, \"x\""}"#.as_bytes()),
    ];
    for (bucket, key, value) in expected {
        assert_eq!(up.driftkv(&["get", "-b", bucket, key]).ended(0).stdout, value, "{key}");
    }
    an_export_that_went_through_jq_still_imports(&up);
}

fn an_export_that_went_through_jq_still_imports(up: &Up) {
    shell(up, "driftkv export | jq . | gzip | driftkv import -f - --into all").ended(0).shows(&["5 written"]);
    assert_eq!(sorted(up.driftkv(&["keys", "-b", "all"])), "/a\n/b\n7\napp/\napp/port\n");
    let refused = shell(up, "driftkv export -b all | jq -s . > array; driftkv import -f array").ended(2);
    let advice = refused.stderr.split('`').nth(1).unwrap();
    shell(up, &format!("{advice} array | driftkv import -f -")).ended(0).shows(&["5 there before"]);
}
