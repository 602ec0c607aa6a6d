//! Follows `docs/regions-lost.md`. The commands are read from that page.

use std::{fs, thread};

use driftkv_harness::command::{Outcome, Up, copy, driftkv, free_base_port, wait_for};
use driftkv_harness::relay::{Relay, Speed};

use super::{address, at, cluster, cluster_id, cut, get, linked, put, restart_with, say, sharing};
use super::{wait_for_region, wait_until};

const PAGE: &str = include_str!("../../../../../docs/regions-lost.md");

/// The commands below a heading, with these values for their variables.
fn commands(heading: &str, variables: &[(&str, &str)]) -> Vec<String> {
    let section = PAGE.split("\n## ").find(|section| section.starts_with(heading)).expect(heading);
    let fill = |line: &str| variables.iter().fold(line.to_owned(), |line, (name, value)| line.replace(name, value));
    section.lines().filter_map(|line| line.strip_prefix("driftkv ")).map(fill).collect()
}

/// Runs commands that must succeed, and returns the outcome of the last one.
#[track_caller]
fn follow(lines: &[String]) -> Outcome {
    let mut last = None;
    for line in lines {
        last = Some(driftkv(&line.split(' ').collect::<Vec<_>>()).ended(0));
    }
    last.expect("the section has commands")
}

fn fill(eu: &Up, us: &Up) {
    follow(&commands("3. Fill a new region", &[("$EU", &address(eu)), ("$US", &address(us))]));
}

#[test]
fn a_lost_region_is_given_up_and_a_new_one_fills_and_the_old_one_is_refused() {
    let (eu, us) = linked(3);
    put(&us, "sent", "yes", Some("eu"));
    put(&us, "deleted", "soon", Some("eu"));
    say(&us, "counter add -b carts hits 2 --wait-for eu --timeout 50s").ended(0);
    let context = say(&us, "get -b carts sent -o json").ended(0).json()["context"].as_str().unwrap().to_owned();
    cut(&us, "eu");
    put(&us, "unsent", "lost", None);
    let (id, port, home) = (cluster_id(&us), us.base_port, address(&eu));
    let (_, _, disks) = us.stop();

    wait_until(&eu, "unreachable");
    follow(&commands("1. Move the clients", &[("$EU", &home)])).shows(&["unreachable", &id]);
    put(&eu, "meanwhile", "here", None);
    say(&eu, "delete -b carts deleted").ended(0);
    let give_up = commands("2. Give the region up", &[("$EU", &home), ("$ID", &id)]);
    follow(&give_up).shows(&["are lost"]);

    let new = cluster(3, "");
    fill(&eu, &new);
    let held = |up| ["sent", "meanwhile", "deleted", "unsent"].map(|key| get(up, key));
    let expected = [Some("yes".to_owned()), Some("here".to_owned()), None, None];
    assert_eq!(held(&new), expected);
    assert_eq!(say(&new, "counter get -b carts hits").ended(0).text(), "2\n");
    follow(&give_up).shows(&["given up already"]);
    // A client of the lost region still holds its context.
    say(&new, "region wait eu").ended(0);
    say(&new, &format!("put -b carts sent yes --context={context} --timeout 50s")).ended(0);

    let old = Up::start_in(disks, port);
    wait_until(&old, "refused");
    say(&old, "region wait eu").ended(1).reports(&["eu is refused"]);
    put(&new, "later", "too", Some("eu"));
    assert_eq!([held(&eu), held(&new)], [expected.clone(), expected]);
    assert_eq!(get(&old, "later"), None);
}

#[test]
fn a_manifest_gives_a_region_up_and_last_months_manifest_does_not_undo_that() {
    let (eu, us) = linked(1);
    let (id, last_month) = (cluster_id(&us), sharing("eu", "us", &at(&us)));
    let new = Up::start(&sharing("us", "eu", &at(&eu)));
    put(&us, "ada", "tea", None);
    let eu = restart_with(eu, &sharing("eu", "us", &format!("{}, gone: '{id}'", at(&new))));
    eu.wait_for_line(&format!("cluster {id}, is given up"));
    say(&eu, "region wait us").ended(0);
    assert_eq!(get(&new, "ada").as_deref(), Some("tea"));

    let eu = restart_with(eu, &last_month);
    eu.wait_for_line("so its address stays");
    assert_eq!(wait_until(&eu, "current")["clusterId"], cluster_id(&new));
    put(&eu, "bob", "milk", Some("us"));
    assert_eq!([get(&new, "bob"), get(&us, "bob")], [Some("milk".to_owned()), None]);
}

#[test]
fn a_region_that_falls_silent_in_its_drain_is_not_lost_by_a_restart_of_up() {
    let (eu, us) = linked(1);
    let (id, port) = (cluster_id(&us), us.base_port);
    // It answers, but cannot send, so its drain does not end.
    say(&us, &format!("region add eu 127.0.0.1:{}", free_base_port())).ended(0);
    wait_until(&us, "unreachable");
    put(&us, "ada", "tea", None);
    let eu = restart_with(eu, &sharing("eu", "us", &format!("{}, gone: '{id}'", at(&us))));
    let noted = eu.directory.path().join(".driftkv/draining");
    wait_for("a sign of life", || fs::read(&noted).map_err(|error| error.to_string()));
    let (_, _, disks) = us.stop();

    let eu = eu.restart(|_| {});
    eu.wait_for_line("counts as lost after ten minutes");
    let us = Up::start_in(disks, port);
    say(&us, &format!("region add eu {}", address(&eu))).ended(0);
    eu.wait_for_line(&format!("cluster {id}, is given up"));
    assert_eq!((get(&eu, "ada").as_deref(), noted.exists()), (Some("tea"), false));
}

#[test]
fn after_a_disaster_one_region_is_restored_and_a_new_one_fills_from_it() {
    let (eu, us) = linked(1);
    put(&us, "ada", "tea", Some("eu"));
    say(&eu, "backup hold").ended(0);
    let ((_, _, disks), backup) = (eu.stop(), tempfile::tempdir().unwrap());
    drop(us);
    copy(&disks.path().join(".driftkv"), &backup.path().join(".driftkv"));
    fs::copy(disks.path().join("cluster.yaml"), backup.path().join("cluster.yaml")).unwrap();

    let eu = Up::start_with(backup, free_base_port(), &["--restore"]);
    say(&eu, "region status").shows(&["given up: us"]);
    let us = cluster(1, "");
    fill(&eu, &us);
    assert_eq!(get(&us, "ada").as_deref(), Some("tea"));
}

#[test]
fn a_live_cluster_moves_elsewhere_and_loses_nothing() {
    let (old, new) = (cluster(3, ""), cluster(1, ""));
    put(&old, "before", "1", None);
    let variables = [("$OLD", address(&old)), ("$NEW", address(&new)), ("$ID", cluster_id(&old))];
    let steps =
        commands("Move a cluster elsewhere", &variables.each_ref().map(|(name, value)| (*name, value.as_str())));
    let (link, give_up) = steps.split_at(3);
    follow(link);
    assert_eq!(get(&new, "before").as_deref(), Some("1"));

    // The delay keeps the last write on its way when the old cluster is given up.
    let slow = b"{for: 10m, faults: [{kind: region-delay, region: new, mean: 400ms}]}";
    old.driftkv_reading(&["chaos", "apply", "-f", "-"], slow).ended(0);
    say(&new, "counter add -b carts hits 2").ended(0);
    say(&old, "counter add -b carts hits 3").ended(0);
    follow(give_up).shows(&["both backlogs had drained"]);
    drop(old);
    assert_eq!(say(&new, "counter get -b carts hits").ended(0).text(), "5\n");
}

/// A new region `asia` that shares the bucket of both others.
fn join(eu: &Up, us: &Up) -> Up {
    let add = |(own, up): (&str, &Up), (name, other): (&str, &Up)| {
        say(up, &format!("region add {name} {} --as {own} -b carts", address(other))).ended(0);
    };
    let asia = cluster(1, "");
    // The newcomer names both others before either of them names it.
    [("eu", eu), ("us", us)].into_iter().for_each(|known| add(("asia", &asia), known));
    [("eu", eu), ("us", us)].into_iter().for_each(|known| add(known, ("asia", &asia)));
    for (up, other) in [(eu, "asia"), (us, "asia"), (&asia, "eu"), (&asia, "us")] {
        say(up, &format!("region wait {other}")).ended(0);
    }
    asia
}

#[test]
fn one_of_three_regions_is_given_up_in_both_others_and_its_successor_joins_them() {
    let (eu, us) = linked(1);
    let asia = join(&eu, &us);
    put(&asia, "ada", "tea", Some("eu,us"));
    let id = cluster_id(&asia);
    drop(asia);
    for up in [&eu, &us] {
        wait_until(up, "unreachable");
        follow(&[format!("region remove asia --cluster-id {id} --endpoint {}", address(up))]);
    }
    put(&us, "bob", "milk", Some("eu"));
    let asia = join(&eu, &us);
    assert_eq!([get(&asia, "ada"), get(&asia, "bob")], ["tea", "milk"].map(|value| Some(value.to_owned())));
}

#[test]
fn a_region_drains_while_a_third_one_writes() {
    let (eu, us) = linked(1);
    let (asia, id, home) = (join(&eu, &us), cluster_id(&us), address(&eu));
    put(&us, "ada", "tea", None);
    let remove = [format!("region remove us --cluster-id {id} --timeout 50s --endpoint {home}")];
    thread::scope(|scope| {
        let removal = scope.spawn(|| follow(&remove).shows(&["both backlogs had drained"]));
        (0..).take_while(|_| !removal.is_finished()).for_each(|key| put(&asia, &format!("key{key}"), "new", None));
    });
    assert_eq!(get(&eu, "ada").as_deref(), Some("tea"));
}

#[test]
fn a_region_that_cannot_be_called_is_not_lost_while_its_one_call_is_on_its_way() {
    let (eu, us) = linked(1);
    let slow = Relay::default();
    slow.set_speed(Speed { bytes_per_second: Some(80_000), ..Speed::default() });
    say(&us, &format!("region add eu {}", slow.route(address(&eu).parse().unwrap()))).ended(0);
    say(&eu, &format!("region add us 127.0.0.1:{}", free_base_port())).ended(0);
    put(&us, "small", "first", Some("eu"));
    us.driftkv_reading(&["put", "-b", "carts", "large", "-", "--timeout", "50s"], &[b'x'; 1_000_000]).ended(0);
    // The reports of `us` wait behind that value.
    wait_for_region(&eu, "no report", |region| region["state"] == "unreachable" && region["receiving"].is_null());
    say(&eu, &format!("region remove us --cluster-id {}", cluster_id(&us)))
        .ended(0)
        .shows(&["its backlog had drained"]);
    assert_eq!(get(&eu, "large").map(|value| value.len()), Some(1_000_000));
}
