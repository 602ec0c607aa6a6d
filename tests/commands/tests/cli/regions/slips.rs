//! Tests mistakes with regions. Each is harmless or is refused with the reason, and can be put right.

use std::fs;

use driftkv_harness::command::{Up, copy, free_base_port, manifest, run};

use super::{address, at, cluster, cluster_id, declare, get, linked, put, restart_with, say, sharing};
use super::{wait_for_problem, wait_until};

#[test]
fn a_wrong_address_reaches_nobody_or_a_stranger_and_is_corrected() {
    let (eu, us) = linked(1);
    let nobody = format!("127.0.0.1:{}", free_base_port());
    say(&eu, &format!("region add us {nobody}")).ended(0);
    wait_until(&eu, "unreachable");
    say(&eu, "region status").shows(&[&nobody, "has not answered"]);
    put(&eu, "ada", "tea", None);

    let stranger = cluster(1, "");
    say(&stranger, &format!("region add eu {} --as us -b carts", address(&eu))).ended(0);
    put(&stranger, "bob", "milk", None);
    say(&eu, &format!("region add us {}", address(&stranger))).ended(0);
    wait_until(&eu, "refused");

    say(&eu, &format!("region add us {}", address(&us))).ended(0);
    say(&eu, "region wait us").ended(0);
    assert_eq!([get(&us, "ada"), get(&stranger, "ada"), get(&eu, "bob")], [Some("tea".to_owned()), None, None]);
}

#[test]
fn a_region_that_is_linked_to_itself_says_so_and_can_be_withdrawn() {
    let eu = cluster(1, "");
    let itself = sharing("eu", "us", &at(&eu));
    let eu = restart_with(eu, &itself);
    assert!(wait_for_problem(&eu, "itself")["clusterId"].is_null());
    put(&eu, "ada", "tea", None);
    say(&eu, "region remove us").ended(0).shows(&["nothing was shared"]);

    let us = cluster(1, "");
    declare(&eu, &us);
    say(&eu, "region wait us").ended(0);
    assert_eq!(get(&us, "ada").as_deref(), Some("tea"));
}

#[test]
fn a_manifest_that_lacks_a_region_or_renames_its_own_or_has_a_wrong_id_ends_nothing() {
    let (mut eu, us) = linked(1);
    let wrong_id = format!("{}, gone: '{}'", at(&us), cluster_id(&eu));
    for (key, text, warning) in [
        ("without", manifest(1, ""), "Ctrl-C"),
        ("alone", manifest(1, "  region: eu\n"), "Ctrl-C"),
        ("renamed", sharing("europe", "us", &at(&us)), "this is the region eu"),
        ("wrong", sharing("eu", "us", &wrong_id), "gives nothing up"),
    ] {
        eu = restart_with(eu, &text);
        eu.wait_for_line(warning);
        put(&eu, key, "shared", Some("us"));
        assert_eq!(get(&us, key).as_deref(), Some("shared"));
    }
}

#[test]
fn a_manifest_takes_back_an_offer_and_is_warned_of_locks_in_a_bucket_that_is_still_shared() {
    let (eu, us) = linked(1);
    say(&eu, &format!("region add us {} -b private", address(&us))).ended(0);
    let eu = restart_with(eu, &sharing("eu", "us", &at(&us)));
    say(&eu, "region wait us").ended(0);
    assert!(!say(&eu, "region status").ended(0).text().contains("private"));

    let locks = "  redis: {databases: [{number: 0, bucket: carts, allow: [Conditions]}]}\n";
    let eu = restart_with(eu, &manifest(1, &format!("  region: eu\n{locks}")));
    eu.wait_for_line("stays shared until");
    restart_with(eu, &manifest(1, locks)).wait_for_line("stays shared until");
}

#[test]
fn a_restored_copy_beside_production_exchanges_nothing_and_is_refused() {
    let (eu, us) = linked(1);
    put(&eu, "deleted", "later", Some("us"));
    say(&eu, "backup hold").ended(0);
    let (backup, text) = (tempfile::tempdir().unwrap(), sharing("eu", "us", &at(&us)));
    let eu = eu.restart(|directory| copy(&directory.join(".driftkv"), &backup.path().join(".driftkv")));
    say(&eu, "backup release");
    say(&eu, "delete -b carts deleted --wait-for us --timeout 50s").ended(0);

    fs::write(backup.path().join("cluster.yaml"), text).unwrap();
    let trial = Up::start_with(backup, free_base_port(), &["--restore"]);
    trial.wait_for_line("region us was given up");
    put(&trial, "trial", "only", None);
    wait_until(&trial, "refused");

    put(&eu, "real", "both", Some("us"));
    put(&us, "back", "both", Some("eu"));
    assert_eq!([get(&us, "trial"), get(&us, "deleted"), get(&trial, "back")], [None, None, None]);
    assert_eq!(get(&trial, "deleted").as_deref(), Some("later"));
    assert_eq!(wait_until(&us, "current")["address"], address(&eu));
}

#[test]
fn regions_with_different_limits_are_refused_until_they_agree() {
    let (eu, us) = (cluster(1, ""), cluster(1, "  limits: {valueBytesMax: 1000}\n"));
    put(&eu, "ada", "tea", None);
    declare(&eu, &us);
    assert_eq!(wait_for_problem(&eu, "1000")["state"], "refused");
    assert_eq!(get(&us, "ada"), None);
    let us = restart_with(us, &manifest(1, ""));
    wait_until(&eu, "current");
    say(&eu, "region wait us").ended(0);
    assert_eq!(get(&us, "ada").as_deref(), Some("tea"));
}

#[test]
fn a_redis_database_with_counters_is_shared_only_with_per_region() {
    let redis = "  redis: {databases: [{number: 0, bucket: carts, allow: [Counters]}]}\n";
    let (up, nobody) = (cluster(1, redis), format!("127.0.0.1:{}", free_base_port()));
    let refused = say(&up, &format!("region add us {nobody} --as eu -b carts")).reports(&["PerRegion"]);
    assert_ne!(refused.code, 0);
    let text = sharing("eu", "us", &format!("address: '{nobody}'")) + redis;
    run(&["up", "--dry-run", "-f", "-"], up.directory.path(), text.as_bytes()).ended(2).reports(&["PerRegion"]);
}

#[test]
fn a_target_that_a_region_has_held_back_does_not_begin_when_that_is_given_up() {
    let (eu, us) = linked(1);
    say(&eu, "cache set carts --keys 10").ended(0);
    let remove = format!("region remove us --cluster-id {} --accept-loss", cluster_id(&us));
    say(&eu, &remove).ended(0).shows(&["warning: the bucket carts no longer evicts"]);
    say(&eu, "status").shows(&["cache carts: no longer evicts"]);
    say(&eu, "cache set carts --keys 10").ended(0);
    say(&eu, "status").shows(&["cache carts: 0 of 10 keys"]);
}
