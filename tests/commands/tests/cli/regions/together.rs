//! Tests how one `up` runs a file with several regions, and how secured regions get each other's tokens.

use std::cell::Cell;
use std::fs;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use driftkv_harness::command::{Up, copy, free_base_port, interrupted, manifest, run, wait_for};
use tempfile::TempDir;

use super::{address, at, get, put, say, sharing, wait_for_region, wait_until};
use crate::up_redis::ask;

const EXAMPLE: &str = include_str!("../../../../../examples/regions.yaml");
const SECURITY: &str = "  security: {}\n";

/// A first port, and the claims of its block and of the second region's, which begins 100 above it.
fn two_blocks() -> (u16, [UdpSocket; 2]) {
    let claim = |base: u16| {
        let claim = UdpSocket::bind(("127.0.0.1", base)).ok()?;
        (base..base + 50).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok()).then_some(claim)
    };
    wait_for("two blocks of ports", || {
        // The claims of that thread end with it, so attempts use no blocks up. All ports between its two are for tests.
        let [one, other] = std::thread::spawn(|| [free_base_port(), free_base_port()]).join().unwrap();
        let first = one.min(other);
        let claims = (first + 100 <= one.max(other)).then(|| Some([claim(first)?, claim(first + 100)?])).flatten();
        claims.map(|claims| (first, claims)).ok_or_else(|| format!("{first} has no free block above it"))
    })
}

fn directory_with(text: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("cluster.yaml"), text).unwrap();
    directory
}

/// Two regions of one node each, whose addresses `up` has to fill in.
fn pair(more: &str) -> String {
    let one =
        |own, other| sharing(own, other, "address: '127.0.0.1:1'").replace("name: t\n", &format!("name: {own}\n"));
    format!("{}{more}---\n{}{more}", one("eu", "us"), one("us", "eu"))
}

#[test]
fn the_example_starts_two_linked_regions_with_a_delay_and_its_advice_works() {
    let (port, _claim) = two_blocks();
    let up = Up::start_with(directory_with(EXAMPLE), port, &["--region-delay", "200ms"]);
    assert_eq!(up.lines().iter().filter(|line| line.starts_with("dashboard: ")).count(), 2);
    say(&up, "status").ended(2).reports(&["eu, us", "--data .driftkv/eu"]);
    let has_arrived = |from: &str, to: &str| {
        wait_for("the region", || {
            let waited = say(&up, &format!("region wait {to} --data .driftkv/{from}"));
            if waited.code == 0 { Ok(()) } else { Err(waited.stderr) }
        });
    };
    has_arrived("eu", "us");
    let advised = |command: &str| up.wait_for_line(&format!("  driftkv {command} ")).replace("  driftkv ", "");
    let began = Instant::now();
    say(&up, &format!("{} --timeout 50s", advised("put"))).ended(0);
    assert!(began.elapsed() >= Duration::from_millis(400), "the put took {:?}", began.elapsed());
    assert_eq!(say(&up, &advised("get")).ended(0).text(), "hello");
    say(&up, &advised("region")).ended(0).shows(&["carts, redis", &format!("127.0.0.1:{}", port + 100)]);

    let [eu, us] = [port + 5, port + 105].map(|port| format!("127.0.0.1:{port}"));
    assert_eq!(ask(&eu, "INCRBY hits 2").as_deref(), Ok(":2"));
    has_arrived("eu", "us");
    assert_eq!(ask(&us, "INCRBY hits 3").as_deref(), Ok(":5"));
    let (code, lines, _) = up.stop();
    assert_eq!(code, 0, "{lines:?}");
}

#[test]
fn a_replaced_region_takes_its_ports_beside_the_one_that_remembers_them() {
    let (port, _claim) = two_blocks();
    let (_, _, directory) = Up::start_in(directory_with(&pair("")), port).stop();
    for (region, expected) in [("eu", port), ("us", port + 100)] {
        fs::remove_dir_all(directory.path().join(".driftkv").join(region)).unwrap();
        let is_listening = Cell::new(false);
        interrupted(&["up", "-f", "cluster.yaml"], directory.path(), || {
            is_listening.set(TcpStream::connect(("127.0.0.1", expected)).is_ok());
            is_listening.get()
        });
        assert!(is_listening.get(), "{region} is not at {expected}");
    }
}

#[test]
fn secured_regions_of_one_file_exchange_their_tokens_and_one_of_them_is_restored_beside_them() {
    let (port, _claim) = two_blocks();
    let (up, backup) = (Up::start_in(directory_with(&pair(SECURITY)), port), directory_with(&pair(SECURITY)));
    let share = |up: &Up, key: &str| {
        wait_for("the link", || {
            let put =
                say(up, &format!("put -b carts {key} tea --intent overwrite-all --wait-for us --data .driftkv/eu"));
            if put.code == 0 { Ok(()) } else { Err(put.stderr) }
        });
        assert_eq!(say(up, &format!("get -b carts {key} --data .driftkv/us")).ended(0).text(), "tea");
    };
    share(&up, "ada");
    say(&up, "backup hold --data .driftkv/eu").ended(0);
    let up = up.restart(|directory| copy(&directory.join(".driftkv"), &backup.path().join(".driftkv")));

    let words = ["up", "-f", "cluster.yaml", "--restore"];
    run(&words, backup.path(), b"").ended(2).reports(&["only one region", "--data .driftkv/eu"]);
    let trial = Up::start_with(backup, free_base_port(), &["--restore", "--data", ".driftkv/eu"]);
    trial.wait_for_line("region us was given up");
    say(&trial, "get -b carts ada --data .driftkv/eu").ended(0);
    share(&up, "bob");
}

#[test]
fn a_mistake_in_one_region_of_a_file_starts_none() {
    let (port, _claim) = two_blocks();
    let refused = |text: &str, code, why: &str| {
        let directory = directory_with(text);
        let words = ["up", "-f", "cluster.yaml", "--base-port", &port.to_string()];
        run(&words, directory.path(), b"").ended(code).reports(&[why, "Nothing was started"]);
        assert!(!directory.path().join(".driftkv").exists());
    };
    refused(&format!("{}---\n{}", pair(""), manifest(1, "")), 2, "not all of them have `spec.region`");
    refused(&format!("{}---\n{}", pair(""), pair("")), 2, "two of them are the region eu");
    refused(&format!("{}  replicaz: 1\n", pair("")), 2, "cluster.yaml:24:3");
    refused(&pair("").replace("replicas: 1", "replicas: 11"), 2, "would both take port");
    let _taken = TcpListener::bind(("127.0.0.1", port + 101)).unwrap();
    refused(&pair(""), 1, "peer of us-0");
}

#[test]
fn regions_and_a_single_cluster_that_meet_in_one_directory_get_advice_that_fits() {
    let (port, _claim) = two_blocks();
    let alone = Up::start_in(directory_with(&manifest(1, "")), port);
    let up = alone.restart(|directory| fs::write(directory.join("cluster.yaml"), pair("")).unwrap());
    say(&up, "status").ended(2).reports(&["eu, us", "--data .driftkv/eu"]);
    let (_, _, directory) = up.stop();
    let path = directory.path();
    run(&["status"], path, b"").ended(4).reports(&["its cluster is stopped"]);

    fs::create_dir(path.join("regions")).unwrap();
    fs::rename(path.join(".driftkv/eu"), path.join("regions/eu")).unwrap();
    let refused = run(&["up", "--data", "regions"], path, b"").ended(2).reports(&["empty or absent"]);
    assert!(!refused.stderr.contains("regions/eu"), "{}", refused.stderr);
}

#[test]
fn a_region_that_cannot_start_stops_the_other() {
    let (port, _claim) = two_blocks();
    let (_, _, directory) = Up::start_in(directory_with(&pair("")), port).stop();
    let log = directory.path().join(".driftkv/us/us-0/log");
    fs::remove_file(&log).and_then(|()| fs::create_dir(&log)).unwrap();
    let outcome = run(&["up", "-f", "cluster.yaml"], directory.path(), b"");
    outcome.ended(2).shows(&["all nodes of eu stopped", "all nodes of us stopped"]).reports(&["us-0"]);
}

#[test]
fn secured_regions_link_when_each_has_the_files_of_the_other_and_a_token_is_replaced_while_they_run() {
    let port = free_base_port();
    let us = Up::start(&(sharing("us", "eu", &format!("address: '127.0.0.1:{port}'")) + SECURITY));
    let eu = Up::start_in(directory_with(&(sharing("eu", "us", &at(&us)) + SECURITY)), port);
    eu.wait_for_line("region us needs the files of regions/us");
    wait_for_region(&eu, "a problem", |us| us["problem"].is_string() && us["state"] != "current");
    let give = |from: &Up, to: &Up, name: &str| {
        let files = from.directory.path().join(format!(".driftkv/regions/{name}/."));
        copy(&files, &to.directory.path().join(".driftkv/node"));
    };
    give(&eu, &us, "us");
    give(&us, &eu, "eu");
    wait_until(&eu, "current");
    put(&eu, "ada", "tea", Some("us"));

    let token = || fs::read_to_string(us.directory.path().join(".driftkv/regions/eu/region-us.token")).unwrap();
    let (first, entry) = (token(), format!("address: '{}', tokens: [2]", address(&eu)));
    fs::write(us.directory.path().join("cluster.yaml"), sharing("us", "eu", &entry) + SECURITY).unwrap();
    wait_for("the new token", || if token() == first { Err("it is the old one".to_owned()) } else { Ok(()) });
    give(&us, &eu, "eu");
    put(&eu, "bob", "milk", Some("us"));
    assert_eq!([get(&us, "ada"), get(&us, "bob")], ["tea", "milk"].map(|value| Some(value.to_owned())));
}

#[test]
fn secure_makes_a_folder_for_each_region_whose_token_the_nodes_accept() {
    let directory = directory_with(&(sharing("eu", "us", "address: '127.0.0.1:1'") + SECURITY));
    let secure = || run(&["secure", "-f", "cluster.yaml", "--out", "keys"], directory.path(), b"").ended(0);
    secure().shows(&["Copy the files in keys/regions/us"]);
    let read = |file: &str| fs::read_to_string(directory.path().join("keys").join(file)).unwrap();
    let token = read("regions/us/region-eu.token");
    assert_eq!(read("regions/us/region-eu.ca.crt"), read("node/ca.crt"));
    assert!(read("node/access.yaml").contains(&driftkv_proto::security::token_hash(token.as_bytes())));
    assert!(!secure().text().contains("regions/us"));
    assert_eq!(read("regions/us/region-eu.token"), token);
}
