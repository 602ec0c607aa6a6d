//! Tests `put --ttl`, the default of the manifest, and what `status` says about keys that wait.

use driftkv_harness::command::{Up, manifest, wait_for};

#[test]
fn values_expire_also_after_an_import_and_status_names_who_keeps_them_on_the_disks() {
    let up = Up::start(&manifest(3, "  defaultTtl: 1h30m\n"));
    let expiry = |key| up.driftkv(&["get", key, "-o", "json"]).ended(0).json()["siblings"][0]["expiresAtMs"].as_u64();
    up.driftkv(&["put", "k", "v", "--ttl", "0"]).ended(2).reports(&["`never`"]);
    up.driftkv(&["put", "k", "v", "--ttl", "60"]).ended(2).reports(&["not a duration"]);
    up.driftkv(&["put", "k", "v", "--ttl", "36501d"]).ended(2).reports(&["the limit is 36500 days"]);
    up.driftkv(&["put", "usual", "v"]).ended(0);
    up.driftkv(&["put", "stays", "v", "--ttl", "never"]).ended(0);
    up.driftkv(&["put", "short", "v", "--ttl", "1ms"]).ended(0);
    up.driftkv(&["get", "short"]).ended(3).reports(&["has expired"]);

    let export = up.driftkv(&["export"]).ended(0).text().replace("usual", "copy").replace("stays", "kept");
    let export = export + r#"{"key":"late","siblings":[{"value":"v","expiresAtMs":1000000000000}]}"#;
    up.driftkv_reading(&["import", "-f", "-"], export.as_bytes())
        .ended(0)
        .shows(&["3 keys: 2 written"])
        .reports(&["1 key had expired"]);
    assert!(expiry("copy").unwrap().abs_diff(expiry("usual").unwrap()) < 15_000);
    assert_eq!([expiry("stays"), expiry("kept")], [None; 2]);

    up.driftkv(&["backup", "hold", "--for", "5m"]).ended(0);
    wait_for("status says what waits, and why", || {
        let text = up.driftkv(&["status"]).text().to_owned();
        let is_told = text.contains("3 copies of deleted or expired keys wait to be removed\n  the backup hold blocks");
        if is_told { Ok(()) } else { Err(text) }
    });
}

#[test]
fn a_value_that_expires_does_not_stand_in_for_an_imported_one_that_stays() {
    let up = Up::start(&manifest(3, ""));
    up.driftkv(&["put", "k", "v", "--ttl", "1h"]).ended(0);
    let import = |line: &str| up.driftkv_reading(&["import", "--overwrite", "-f", "-"], line.as_bytes()).ended(0);
    import(up.driftkv(&["export"]).ended(0).text()).shows(&["0 written"]);
    let line = r#"{"bucket":"default","key":"k","siblings":[{"value":"v"}]}"#;
    import(line).shows(&["1 written"]);
    assert_eq!(up.driftkv(&["export", "--no-marks"]).ended(0).text().trim(), line);
}
