//! Tests that `status` and `layout replace` name the old data that is in the way of a replacement.

use std::fs;

use driftkv_harness::command::wait_for;

use crate::members::Site;

#[test]
fn a_replacement_that_stalls_on_a_full_disk_names_the_folder_aside_and_its_size() {
    let (site, [_n0, _n1, n2]) = Site::start();
    drop(n2);
    let data = site.directory.path().join("n2");
    fs::write(data.join("start-anew"), "").unwrap();
    // No volume has this much space, so the disk counts as full.
    let _n2 = site.node(2, &["--disk-bytes-reserved", "1000000000000000"]);
    let folder = format!("{} (", data.join("aside-1").display());
    site.wait_for_peers(1);
    let stalled = site.driftkv("layout replace n2 --timeout 5s --allow-other-settings").ended(4);
    let progress = format!("the disk of n2 is full, and has old data in {folder}");
    stalled.reports(&["stopped waiting", &progress, "delete or move it to make room"]);
    site.driftkv("status").ended(0).shows(&[
        "n2 refuses puts",
        "store what n2 has no room for",
        &format!("n2 keeps old data in {folder}"),
    ]);
    let bytes = site.driftkv("status -o json").json()["nodes"][2]["store"]["aside"][0]["bytes"].as_u64().unwrap();
    assert!(bytes > 192 << 10, "the folder has all records, and not only {bytes} bytes");
    let estimate = site.driftkv("buckets").ended(0);
    estimate.shows(&["this is an estimate", "partitions are moving"]);

    fs::remove_dir_all(data.join("aside-1")).unwrap();
    wait_for("the folder to be forgotten", || {
        let status = site.driftkv("status");
        if status.text().contains("aside") { Err(status.text().to_owned()) } else { Ok(()) }
    });
}
