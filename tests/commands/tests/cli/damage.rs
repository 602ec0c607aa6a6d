//! Tests `damage` and `damage give-up` on nodes whose segments have flipped bits, and what `status` and the
//! metrics say about them.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use driftkv_admin::{AdminEndpoint, ask, ring};
use driftkv_harness::command::{run, wait_for};
use driftkv_harness::segments;
use driftkv_proto::v1::GiveUpRequest;
use serde_json::{Value, json};

use crate::members::Site;
use crate::node::Node;

/// The segments of the data directory that have `text`, each with its offset.
fn places(data: &Path, text: &str) -> Vec<(PathBuf, usize)> {
    let files = fs::read_dir(data.join("log")).unwrap().map(|entry| entry.unwrap().path());
    let place = |file: PathBuf| {
        let offset = fs::read(&file).ok()?.windows(text.len()).position(|bytes| bytes == text.as_bytes())?;
        Some((file, offset))
    };
    files.filter(|file| file.extension().is_some_and(|ending| ending == "segment")).filter_map(place).collect()
}

/// Writes to the bucket `filler` until these nodes have `text` only in sealed segments. A segment is sealed once the
/// next one lists it. Its summary does not show that, because that file is made first.
pub fn seal(site: &Site, nodes: &[&str], text: &str) {
    fs::write(site.directory.path().join("filler"), "f".repeat(200 << 10)).unwrap();
    let mut number = 0;
    wait_for("the segments to be sealed", || {
        number += 1;
        site.driftkv(&format!("put {number} -b filler -f filler -w {}", nodes.len())).ended(0);
        nodes.iter().map(|node| site.directory.path().join(node)).try_for_each(|data| {
            let sealed: Vec<PathBuf> = segments::sealed(&data).into_iter().map(|segment| segment.path).collect();
            let open = places(&data, text).into_iter().find(|(file, _)| !sealed.contains(file));
            open.map_or(Ok(()), |open| Err(format!("{open:?}")))
        })
    });
}

/// Flips a bit of `text` in the log of a node that does not run.
pub fn flip(site: &Site, node: &str, text: &str) {
    let places = places(&site.directory.path().join(node), text);
    assert!(!places.is_empty(), "{node} does not have {text}");
    for (file, offset) in places {
        File::options().write(true).open(file).unwrap().write_all_at(&[text.as_bytes()[0] ^ 1], offset as u64).unwrap();
    }
}

/// The position of a key of the default bucket, as the commands print it.
pub fn position(key: &str) -> String {
    format!("{:016x}", ring::position("default", key.as_bytes()) >> 64)
}

/// Three nodes that have been killed. Each of the `keys` has the value `value-of-KEY`, which is damaged at the nodes
/// beside it.
fn damaged(keys: &[(&str, &[&str])]) -> Site {
    let (site, nodes) = Site::start::<3>();
    for (key, _) in keys {
        site.driftkv(&format!("put {key} value-of-{key} -w 3")).ended(0);
    }
    seal(&site, &["n0", "n1", "n2"], "value-of-");
    drop(nodes);
    for (key, nodes) in keys {
        nodes.iter().for_each(|node| flip(&site, node, &format!("value-of-{key}")));
    }
    site
}

fn start<const N: usize>(site: &Site) -> [Node; N] {
    let nodes = std::array::from_fn(|index| site.node(index as u16, &[]));
    site.wait_for_peers(N - 1);
    nodes
}

/// Reads the `keys`, so that the nodes meet their damage, until `damage` lists exactly what is `expected`.
#[track_caller]
fn wait_for_damage(site: &Site, keys: &[&str], expected: &Value) {
    wait_for(&format!("the damage {expected}"), || {
        keys.iter().for_each(|key| drop(site.driftkv(&format!("get {key} --timeout 1s"))));
        let found = site.driftkv("damage -o json").ended(0).json();
        if found["keys"] == *expected { Ok(()) } else { Err(found.to_string()) }
    });
}

fn listed(key: &str, nodes: &[&str], waits_for: &[&str]) -> Value {
    json!({
        "position": position(key), "bucket": "default", "key": key, "isMap": false, "isRedis": false,
        "nodes": nodes, "isLost": waits_for.is_empty(), "waitsFor": waits_for,
    })
}

/// The keys in the order of the ring.
fn in_order<const N: usize>(mut keys: [Value; N]) -> Value {
    keys.sort_by_key(|key| key["position"].to_string());
    keys.into_iter().collect()
}

/// The value of a sample on the page of the first node.
fn metric(site: &Site, sample: &str) -> u64 {
    let (mut stream, mut page) = (TcpStream::connect(("127.0.0.1", site.port + 3)).unwrap(), String::new());
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    stream.read_to_string(&mut page).unwrap();
    let value = page.lines().find_map(|line| line.strip_prefix(sample)?.trim().parse().ok());
    value.unwrap_or_else(|| panic!("{sample} is not in {page}"))
}

#[test]
fn keys_without_a_good_copy_are_listed_and_only_the_chosen_ones_are_given_up() {
    let all = ["n0", "n1", "n2"];
    let site = damaged(&[("anna", &all), ("bert", &all), ("carl", &["n0"])]);
    let [_n0, _n1, n2] = start(&site);
    let both = in_order([listed("anna", &all, &[]), listed("bert", &all, &[])]);
    wait_for_damage(&site, &["anna", "bert", "carl"], &both);
    site.driftkv("get anna").ended(4).reports(&["damaged"]);
    site.driftkv("damage").ended(0).shows(&[&position("anna"), "anna", "n0, n1, n2  lost", "2 keys cannot heal"]);
    site.driftkv("status").ended(0).shows(&["n1 has 2 damaged keys, of which 2 cannot heal; see `driftkv damage"]);
    assert_eq!(metric(&site, "driftkv_damaged_keys{state=\"lost\"}"), 2);
    assert!(metric(&site, "driftkv_damage_found_total{kind=\"live\"}") >= 3);
    assert_eq!(metric(&site, "driftkv_damage_resolved_total{result=\"healed\"}"), 1);
    assert!(metric(&site, "driftkv_log_bytes{state=\"live\"}") > 192 << 10);

    for wrong in ["", " anna", " 12ab", " --all 0000000000000001"] {
        site.driftkv(&format!("damage give-up{wrong}")).ended(2);
    }
    site.driftkv(&format!("damage give-up {} --force", position("carl"))).ended(3).reports(&["nothing was changed"]);
    site.driftkv("damage give-up --all --dry-run").ended(0).shows(&["anna", "bert", "would give up 2 keys"]);
    drop(n2);
    site.driftkv("damage give-up --all").ended(4).reports(&["n2", "nothing was changed", "--force"]);
    let _n2 = site.node(2, &[]);
    wait_for_damage(&site, &[], &both);

    let give_up_anna = format!("damage give-up {}", position("anna"));
    site.driftkv(&give_up_anna).ended(0).shows(&["anna", "gave up 1 key"]).reports(&["giving up", "default anna"]);
    site.driftkv("get anna").ended(3);
    site.driftkv("get bert").ended(4).reports(&["damaged"]);
    site.driftkv("put anna again -w 3").ended(0);
    site.driftkv(&give_up_anna).ended(3);
    assert_eq!(site.driftkv("damage give-up --all -o json").ended(0).json()["givenUp"][0]["key"], "bert");
    site.driftkv("damage give-up --all").ended(0).shows(&["gave up 0 keys"]);
    site.driftkv("damage").ended(0).shows(&["no key is damaged\n"]);
    assert_eq!(site.driftkv("get anna -r 3").ended(0).text(), "again");
    assert_eq!(site.driftkv("get carl -r 3").ended(0).text(), "value-of-carl");
}

#[test]
fn a_key_whose_good_copy_is_away_is_given_up_only_by_force() {
    let two = ["n0", "n1"];
    let site = damaged(&[("anna", &two), ("bert", &two)]);
    let [n0, _n1] = start(&site);
    let both = in_order([listed("anna", &two, &["n2"]), listed("bert", &two, &["n2"])]);
    wait_for_damage(&site, &["anna", "bert"], &both);
    site.driftkv("damage").ended(0).shows(&["waits for n2", "n2 does not answer", "2 keys may still heal"]);
    site.driftkv(&format!("damage give-up {}", position("anna"))).ended(4).reports(&["nothing was changed"]);
    site.driftkv("damage give-up --all").ended(4);

    // The node is as careful as the command.
    let request = GiveUpRequest { positions: vec![u64::from_str_radix(&position("anna"), 16).unwrap()], force: false };
    let node = AdminEndpoint::new(&Default::default(), "n0", &n0.admin);
    let call = ask(&node, |mut client| async move { client.give_up(request).await });
    assert_eq!(tokio::runtime::Runtime::new().unwrap().block_on(call).unwrap().keys, 0);

    site.driftkv(&format!("damage give-up {} --force", position("bert"))).ended(0).shows(&["gave up 1 key"]);
    wait_for_damage(&site, &[], &json!([listed("anna", &two, &["n2"])]));
    site.driftkv("get bert").ended(3);
    let _n2 = site.node(2, &[]);
    wait_for_damage(&site, &[], &json!([]));
    assert_eq!(site.driftkv("get anna").ended(0).text(), "value-of-anna");
}

#[test]
fn copies_that_each_have_another_damaged_record_are_restored_whole_if_that_is_asked_for() {
    let site = damaged(&[("anna", &["n0"]), ("bert", &["n1"]), ("carl", &["n2"])]);
    let nodes = [0, 1, 2].map(|index| site.node(index, &["--restore", "monday", "--restore-damaged"]));
    let all = nodes.each_ref().map(|node| node.client.as_str()).join(",");
    run(&["restore", "--accept-loss", "--endpoint", &all], site.directory.path(), b"").ended(0);
    site.wait_for_peers(2);
    assert_eq!(metric(&site, "driftkv_damage_found_total{kind=\"live\"}"), 1, "it is found before any read");
    for key in ["anna", "bert", "carl"] {
        assert_eq!(site.driftkv(&format!("get {key} -r 3")).ended(0).text(), format!("value-of-{key}"));
    }
}

#[test]
fn a_shared_key_is_not_lost_while_its_other_region_is_away() {
    let alone = ["--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1"];
    let ((eu, [eu_node]), (us, [us_node])) = (Site::start_with(&alone), Site::start_with(&alone));
    eu.driftkv(&format!("region add us {} --as eu -b default", us_node.client)).ended(0);
    us.driftkv(&format!("region add eu {} --as us -b default", eu_node.client)).ended(0);
    for put in ["put anna value-of-anna", "put bert value-of-bert", "put carl value-of-carl -b local"] {
        eu.driftkv(put).ended(0);
    }
    eu.driftkv("region wait us --timeout 60s").ended(0);
    seal(&eu, &["n0"], "value-of-");
    drop((eu_node, us_node));
    ["anna", "bert", "carl"].iter().for_each(|key| flip(&eu, "n0", &format!("value-of-{key}")));
    let again = [&alone[..], &["--replicas", "1"]].concat();
    let _eu_node = eu.node(0, &again);
    wait_for("the key of the bucket that is not shared to be given up", || {
        eu.driftkv("get carl -b local --timeout 1s");
        eu.driftkv("damage give-up --all");
        if eu.driftkv("get carl -b local --timeout 1s").code == 3 { Ok(()) } else { Err("it is damaged".to_owned()) }
    });
    let waiting = in_order(["anna", "bert"].map(|key| listed(key, &["n0"], &["region us"])));
    wait_for_damage(&eu, &["anna", "bert"], &waiting);
    eu.driftkv("damage give-up --all").ended(0).shows(&["gave up 0 keys"]).reports(&["2 other keys may still heal"]);
    let give_up_anna = format!("damage give-up {}", position("anna"));
    eu.driftkv(&give_up_anna).ended(5).reports(&["waits for region us", "nothing was changed"]);
    eu.driftkv(&format!("{give_up_anna} --force")).ended(0).reports(&["weekly full sync"]);

    let _us_node = us.node(0, &again);
    wait_for_damage(&eu, &[], &json!([]));
    eu.driftkv("get bert").ended(0).shows(&["value-of-bert"]);
}

#[test]
fn a_shared_key_is_not_lost_while_a_node_of_its_other_region_is_away() {
    let single = ["--replication-factor", "1", "--read-quorum", "1", "--write-quorum", "1"];
    let ((eu, [eu_node]), (us, [us_node, _second, third])) = (Site::start_with(&single), Site::start_with(&single));
    eu.driftkv(&format!("region add us {} --as eu -b default", us_node.client)).ended(0);
    us.driftkv(&format!("region add eu {} --as us -b default", eu_node.client)).ended(0);
    let keys: Vec<String> = (10..40).map(|number| format!("k{number}")).collect();
    for key in &keys {
        eu.driftkv(&format!("put {key} value-of-{key}")).ended(0);
    }
    eu.driftkv("region wait us --timeout 60s").ended(0);
    seal(&eu, &["n0"], "value-of-");
    drop((eu_node, third));
    keys.iter().for_each(|key| flip(&eu, "n0", &format!("value-of-{key}")));
    let _eu_node = eu.node(0, &[&single[..], &["--replicas", "1"]].concat());
    wait_for("some keys to heal from the nodes that run", || {
        let heals = |key: &&String| eu.driftkv(&format!("get {key} --timeout 1s")).code == 0;
        if keys.iter().filter(heals).count() > 0 { Ok(()) } else { Err("none has".to_owned()) }
    });
    eu.driftkv("damage").ended(0).shows(&["waits for region us"]);
    eu.driftkv("damage give-up --all").ended(0).shows(&["gave up 0 keys"]);

    let _third = us.node(2, &[&single[..], &["--replicas", "3"]].concat());
    wait_for_damage(&eu, &[], &json!([]));
    for key in &keys {
        eu.driftkv(&format!("get {key}")).ended(0).shows(&[&format!("value-of-{key}")]);
    }
}
