//! Tests what people type: keys of any bytes, contexts that go from one command to the next, values
//! that look like flags, several nodes in one word, and the advice that they get when it is wrong.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

use driftkv_harness::binaries;
use driftkv_harness::command::{Outcome, Up, command, driftkv, manifest};
use serde_json::Value;

fn up() -> Up {
    Up::start(&manifest(3, "  limits: {valueBytesMax: 65536}\n"))
}

fn outcome(of: &mut Command) -> Outcome {
    let output = of.output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Outcome { code: output.status.code().unwrap_or(-1), stdout: output.stdout, stderr }
}

#[test]
fn one_loop_of_read_change_and_write_does_for_new_old_and_deleted_keys() {
    let up = up();
    up.driftkv(&["put", "old", "1"]).ended(0);
    up.driftkv(&["put", "deleted", "1"]).ended(0);
    up.driftkv(&["delete", "deleted"]).ended(0);
    for (key, code) in [("new", 3), ("old", 0), ("deleted", 3)] {
        let read = up.driftkv(&["get", key, "-o", "json"]).ended(code);
        let context = read.json()["context"].as_str().unwrap().to_owned();
        up.driftkv(&["put", key, "2", "--context", &context]).ended(0);
        assert_eq!(up.driftkv(&["get", key]).ended(0).stdout, b"2", "{key}");

        // The whole answer may come from stdin, and the context alone from a file.
        let read = up.driftkv(&["get", key, "-o", "json"]).ended(0);
        let written = up.driftkv_reading(&["put", key, "3", "--context-file", "-"], &read.stdout).ended(0);
        std::fs::write(up.directory.path().join("seen"), &written.stdout).unwrap();
        up.driftkv(&["put", key, "4", "--context-file", "seen"]).ended(0);
        assert_eq!(up.driftkv(&["get", key]).ended(0).stdout, b"4", "{key}");
    }
    // A script that lost its context must not write blindly.
    up.driftkv(&["put", "old", "5", "--context", ""]).ended(2);
    up.driftkv_reading(&["put", "old", "5", "--context-file", "-"], b"\n").ended(2).reports(&["no context"]);
    up.driftkv_reading(&["put", "old", "-", "--context", "-"], b"AQID")
        .ended(2)
        .reports(&["not both", "--context-file"]);
    assert_eq!(up.driftkv(&["get", "old"]).ended(0).stdout, b"4");
}

#[test]
fn a_key_of_any_bytes_is_reached_and_shown_as_text() {
    let up = up();
    let raw = |words: &[&str], key: &[u8]| outcome(command(words, up.directory.path()).arg(OsStr::from_bytes(key)));
    for (key, base64) in [(&b"caf\xe9"[..], "Y2Fm6Q=="), (b"\x1b[2J\x1b]0;gone\x07", "G1syShtdMDtnb25lBw==")] {
        up.driftkv(&["put", "--key-base64", base64, "one"]).ended(0);
        assert_eq!(raw(&["get"], key).ended(0).stdout, b"one");
        let place = |outcome: Outcome| outcome.ended(0).json()["key"]["position"].clone();
        let of_base64 = up.driftkv(&["ring", "--key-base64", base64, "-o", "json"]);
        assert_eq!(place(raw(&["ring", "-o", "json"], key)), place(of_base64));

        // The command that is suggested can be pasted, and reaches the same key.
        up.driftkv(&["put", "--key-base64", base64, "two"]).ended(0);
        let conflict = raw(&["get", "--data", ".driftkv"], key).ended(5);
        let shown = format!("{}{}", conflict.text(), conflict.stderr);
        assert!(shown.chars().all(|c| c == '\n' || !c.is_control()), "{shown:?}");
        let suggested = conflict.stderr.lines().map(str::trim).find(|line| line.starts_with("driftkv put ")).unwrap();
        assert!(suggested.ends_with(" --data .driftkv"), "{suggested}");
        let program = binaries::program("driftkv");
        let mut bash = Command::new("bash");
        bash.args(["-c", &format!("PATH=$1; {suggested}"), "bash"]).arg(program.parent().unwrap());
        outcome(bash.current_dir(up.directory.path())).ended(0);
        assert_eq!(raw(&["get"], key).ended(0).stdout, b"THE VALUE");
    }
    let json = raw(&["get", "-o", "json"], b"caf\xe9").ended(0).json();
    assert_eq!((&json["keyBase64"], &json["key"]), (&"Y2Fm6Q==".into(), &Value::Null));
    raw(&["get", "k", "-b"], b"\xff").ended(2).reports(&["--bucket \\xff", "UTF-8"]);
}

#[test]
fn values_sizes_and_nodes_are_taken_as_they_are_typed_and_refusals_name_the_way_out() {
    let up = up();
    up.driftkv(&["put", "celsius", "-100"]).ended(0);
    assert_eq!(up.driftkv(&["get", "celsius"]).ended(0).stdout, b"-100");
    up.driftkv(&["put", "celsius", "-x100"]).ended(2).reports(&["'-- -x100'"]);
    up.driftkv_reading(&["put", "celsius"], b"5").ended(2).reports(&["stdin", "'-'"]);

    // A value may be a little too large, too large for gRPC, or too large to be read.
    for bytes in [65_537, 8_000_000] {
        up.driftkv_reading(&["put", "big", "-"], &vec![0; bytes]).ended(2).reports(&["too large", "65536"]);
    }
    up.driftkv(&["put", "big", "-f", "/dev/zero"]).ended(2).reports(&["valueBytesMax"]);

    let [one, other] = [0, 10].map(|offset| format!("127.0.0.1:{}", up.base_port + offset));
    for between in [",", " ", ";", " , "] {
        let both = format!("{one}{between}{other}");
        let elsewhere = Path::new("/");
        let get = ["get", "celsius", "--endpoint", &both];
        assert_eq!(outcome(&mut command(&get, elsewhere)).ended(0).stdout, b"-100", "{both}");
        let mut by_variable = command(&get[..2], elsewhere);
        assert_eq!(outcome(by_variable.env("DRIFTKV_ENDPOINTS", &both)).ended(0).stdout, b"-100", "{both}");
    }
}

#[test]
fn times_and_sizes_are_read_as_in_files() {
    for (time, ms, rate) in
        [("8h", 28_800_000, "0.01"), ("1.5s", 1_500, "10"), ("1m30s", 90_000, "1"), ("1h 30m", 5_400_000, "0.01")]
    {
        let words = ["lab", "load", "--rate", rate, "--duration", time, "--value-bytes", "1KB", "--print-plan"];
        let printed = driftkv(&words).ended(0);
        let plan: Value = serde_json::from_str(printed.text().lines().next().unwrap()).unwrap();
        assert!(plan.to_string().contains(&format!("\"duration_ms\":{ms}")), "{time}: {plan}");
        assert_eq!(plan["workload"]["value_bytes"], 1_000, "{plan}");
    }
    driftkv(&["lab", "load", "--duration", "5w"]).ended(2).reports(&["`5w`", "1m30s"]);
    driftkv(&["lab", "load", "--value-bytes", "1 apple"]).ended(2).reports(&["`1 apple`", "64KiB"]);
}

#[test]
fn a_manifest_with_too_much_or_too_little_is_told_the_limit() {
    let directory = tempfile::tempdir().unwrap();
    let fields = "  defaultTtl: 36500d\n  buckets: [{name: b, maxKeys: 0, maxBytes: 1 GB}]\n";
    std::fs::write(directory.path().join("kv.yaml"), driftkv_harness::command::manifest(3, fields)).unwrap();
    let refusal = driftkv_harness::command::run(&["up", "-f", "kv.yaml", "--dry-run"], directory.path(), b"");
    refusal.ended(2).reports(&["at most 9999d", "buckets[0].maxKeys is 0", "such as 500Mi"]);
}
