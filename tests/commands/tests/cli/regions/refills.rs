//! Tests full syncs after a lost node and on demand, and what the status says of waiting keys and of clocks.

use std::fs;

use driftkv_harness::command::{Up, copy, signal, wait_for};
use rustix::process::Signal;

use super::{address, cluster, cut, declare, get, linked, put, say, wait_until};

const ONE_COPY: &str = "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n";

#[track_caller]
fn wait_for_status(up: &Up, part: &str) {
    wait_for(part, || {
        let text = say(up, "status").text().to_owned();
        if text.contains(part) { Ok(()) } else { Err(text) }
    });
}

#[test]
fn a_region_that_accepts_a_loss_in_a_cut_is_refilled_and_both_sides_wait_for_that() {
    let (eu, us) = (cluster(1, ""), cluster(3, ONE_COPY));
    declare(&eu, &us);
    let keys: Vec<String> = (0..20).map(|number| format!("k{number}")).collect();
    keys.iter().for_each(|key| put(&eu, key, "v", None));
    say(&eu, "region wait us").ended(0);
    cut(&eu, "us");
    let us = us.restart(|path| fs::remove_dir_all(path.join(".driftkv/t-2")).unwrap());
    say(&us, "layout replace t-2 --accept-loss").ended(0).reports(&["switch it off", "strict reads"]);
    let count = || keys.iter().filter_map(|key| get(&us, key)).count();
    assert!(count() < keys.len());
    say(&eu, "region wait us --timeout 3s").ended(0).reports(&["warning", "if it has lost a node since"]);
    say(&us, "region wait eu --timeout 1s").ended(4);

    say(&eu, "chaos clear").ended(0);
    say(&eu, "region wait us").ended(0);
    assert_eq!(count(), keys.len());
    say(&us, "region wait eu").ended(0);
}

#[test]
fn a_full_sync_on_demand_brings_back_what_was_lost_unnoticed() {
    let (eu, us) = linked(1);
    let us = us.restart(|path| copy(&path.join(".driftkv/t-0"), &path.join("old")));
    put(&eu, "ada", "tea", Some("us"));
    say(&eu, "region wait us").ended(0);
    let us = us.restart(|path| {
        fs::remove_dir_all(path.join(".driftkv/t-0")).unwrap();
        fs::rename(path.join("old"), path.join(".driftkv/t-0")).unwrap();
    });
    say(&eu, "region wait us").ended(0);
    assert_eq!(get(&us, "ada"), None);
    for _ in 0..2 {
        say(&us, "region sync eu").ended(0).shows(&["has begun", "region wait eu"]);
    }
    say(&eu, "region wait us").ended(0);
    assert_eq!(get(&us, "ada").as_deref(), Some("tea"));

    say(&eu, "region sync asia").ended(2).reports(&["no other region asia"]);
    say(&eu, &format!("region add asia {} -b other", address(&us))).ended(0);
    say(&eu, "region sync asia").ended(1).reports(&["no bucket is linked with asia"]);
}

#[test]
fn the_status_names_wrong_clocks_and_the_node_of_another_region_that_keys_wait_for() {
    let (eu, us) = (cluster(1, "  reapAfter: 1s\n"), cluster(3, ""));
    declare(&eu, &us);
    wait_until(&eu, "current");
    assert!(!say(&us, "status").text().contains("clock"));
    let plan = "{for: 10m, faults: [{kind: clock-skew, node: t-0, by: 30s}]}";
    us.driftkv_reading(&["chaos", "apply", "-f", "-"], plan.as_bytes()).ended(0);
    wait_for_status(&us, "the clock of t-0 is 30s ahead of that of t-");
    wait_for_status(&eu, "the clock of the region us is 30s ahead");

    signal(us.pid("t-2"), Signal::STOP);
    put(&eu, "ada", "tea", None);
    say(&eu, "delete -b carts ada").ended(0);
    wait_for_status(&eu, "region us has blocked 1 of them");
    wait_for_status(&eu, "waits for its node t-2");
    signal(us.pid("t-2"), Signal::CONT);
}
