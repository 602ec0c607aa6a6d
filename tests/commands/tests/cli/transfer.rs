//! Tests `keys`, `export` and `import`, and has the records that other tests fill their clusters with.

mod deletes;
mod exports;
mod imports;
mod maps;

use std::fs;
use std::process::Command;

use driftkv_harness::binaries;
use driftkv_harness::command::{Outcome, Up, manifest};

/// Keys and values that are empty, are no text, or have siblings. The lines are sorted.
const ODD: &str = r#"{"bucket":"default","key":"a\nb","siblings":[{"value":""}]}
{"bucket":"default","key":"höhe","siblings":[{"value":"1"},{"value":"1"},{"value":"2\r\n"}]}
{"bucket":"other","keyBase64":"/wA=","siblings":[{"valueBase64":"/v8="}]}
"#;

/// A sorted export of about 200 KiB in the bucket `b`.
pub fn records() -> String {
    (0..192).map(|number| record(&format!("{number:03}"), &format!("{number:04}").repeat(256))).collect()
}

fn record(key: &str, value: &str) -> String {
    format!("{{\"bucket\":\"b\",\"key\":\"{key}\",\"siblings\":[{{\"value\":\"{value}\"}}]}}\n")
}

/// A cluster with [`records`].
pub fn filled(manifest: &str) -> Up {
    let up = Up::start(manifest);
    import(&up, records(), &[]).ended(0);
    up
}

/// The lines of a command that has succeeded, sorted, and without the marks of an export.
#[track_caller]
pub fn sorted(outcome: Outcome) -> String {
    let outcome = outcome.ended(0);
    let unmarked =
        |line: &str| line.split_once(",\"export\":{").map_or(line.to_owned(), |(rest, _)| format!("{rest}}}\n"));
    let mut lines: Vec<String> = outcome.text().split_inclusive('\n').map(unmarked).collect();
    lines.sort_unstable();
    lines.concat()
}

/// A cluster of one node, with `more` lines in its spec.
fn single(more: &str) -> Up {
    Up::start(&manifest(1, &format!("  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n{more}")))
}

/// Runs a script in the directory of the cluster, with `driftkv` on its PATH.
fn shell(up: &Up, script: &str) -> Outcome {
    let program = binaries::program("driftkv");
    let path = format!("{}:{}", program.parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut bash = Command::new("bash");
    bash.args(["-euo", "pipefail", "-c", script]).current_dir(&up.directory).env("PATH", path);
    let output = bash.env_remove("DRIFTKV_ENDPOINTS").output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Outcome { code: output.status.code().unwrap_or(-1), stdout: output.stdout, stderr }
}

/// Imports `text` from stdin.
pub fn import(up: &Up, text: impl AsRef<[u8]>, flags: &[&str]) -> Outcome {
    up.driftkv_reading(&[&["import", "-f", "-"], flags].concat(), text.as_ref())
}

#[test]
fn an_export_has_exactly_what_was_imported_however_often_and_in_whatever_encoding() {
    let up = Up::start(&manifest(3, ""));
    import(&up, ODD, &["--dry-run"]).ended(0).shows(&["3 keys"]);
    import(&up, ODD, &[]).ended(0).shows(&["3 keys: 3 written, 0 there before"]);
    let windows = format!("\u{feff}{}\r\n", ODD.replace('\n', "\r\n"));
    let wide = |unit: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
    for text in [windows.clone().into(), wide(u16::to_le_bytes), wide(u16::to_be_bytes), ODD.trim_end().into()] {
        import(&up, text, &[]).ended(0).shows(&["0 written, 3 there before"]);
    }
    assert_eq!(sorted(up.driftkv(&["export"])), ODD);
    assert_eq!(sorted(up.driftkv(&["keys"])), "$'a\\012b'\nhöhe\n");
    up.driftkv(&["keys", "-A", "-o", "json"]).shows(&[r#"{"bucket":"other","keyBase64":"/wA="}"#]);

    up.driftkv(&["export", "-f", "saved"]).ended(0).reports(&["exported 3 keys"]);
    up.driftkv(&["export", "-f", "saved", "-r", "9"]).ended(2);
    assert_eq!(fs::read_dir(up.directory.path()).unwrap().count(), 3, "a failed export leaves nothing behind");
    up.driftkv(&["put", "höhe", "newer", "--intent", "overwrite-all"]).ended(0);
    up.driftkv(&["delete", "a\nb"]).ended(0);
    assert_eq!(sorted(up.driftkv(&["keys"])), "höhe\n");
    up.driftkv(&["import", "-f", "saved"]).ended(0).reports(&["1 key had other values"]);
    up.driftkv(&["get", "höhe"]).ended(5).reports(&["4 siblings"]);
    up.driftkv(&["import", "-f", "saved", "--overwrite"]).ended(0).shows(&["1 written"]);
    assert_eq!(sorted(up.driftkv(&["export"])), ODD);

    let pages: String = (0..1_100).map(|number| record(&format!("{number:04}"), "v")).collect();
    import(&up, &pages, &[]).ended(0);
    assert_eq!(sorted(up.driftkv(&["export", "-b", "b"])), pages);
    assert_eq!(sorted(up.driftkv(&["keys", "-b", "b", "--limit", "1050"])).lines().count(), 1_050);
}

#[test]
fn a_wrong_line_is_named_before_anything_is_written() {
    let up = Up::start(&manifest(3, "  mode: Leader\n"));
    let good = record("k", "v");
    for (line, why) in [
        (r#"{"key":"x","siblings":[{"val"#, "cut short"),
        (r#"{"buckt":"b","key":"x","siblings":[{"value":""}]}"#, "unknown field `buckt`"),
        (r#"{"keyBase64":"?","siblings":[{"value":""}]}"#, "not base64"),
        (r#"{"key":"x","siblings":[]}"#, "at least one value"),
        ("key,value", "JSON object"),
        (&good, "in line 1 too"),
        (&record(&"k".repeat(70_000), "v"), "key"),
    ] {
        import(&up, format!("{good}\n{line}"), &[]).ended(2).reports(&["stdin:3: ", why, "Nothing was written"]);
    }
    import(&up, [good.as_bytes(), b"{\"key\":\"h\xf6he\"}"].concat(), &[]).ended(2).reports(&["stdin:2: ", "UTF-8"]);
    import(&up, ODD, &[]).ended(5).reports(&["stdin:2: the key has siblings"]);
    assert_eq!(sorted(up.driftkv(&["keys", "-A"])), "");

    import(&up, record("k", "old"), &[]).ended(0);
    import(&up, &good, &[]).ended(5).reports(&["stdin:1: key \"k\"", "it has another value", "--overwrite"]);
    import(&up, &good, &["--overwrite"]).ended(0);
    assert_eq!(sorted(up.driftkv(&["export"])), good);
    up.driftkv(&["delete", "-b", "b", "--all-keys", "--yes"]).ended(0).shows(&["deleted 1 key"]);
    assert_eq!(sorted(up.driftkv(&["export"])), "");
}
