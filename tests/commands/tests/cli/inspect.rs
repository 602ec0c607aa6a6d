//! Tests `inspect`: dots and vectors, siblings, tombstones, maps, hints for a node that is down, and refusals.

use std::fs;

use driftkv_harness::command::{Up, advised, manifest, signal, wait_for};
use rustix::process::Signal;
use serde_json::{Value, json};

fn inspect(up: &Up, words: &[&str]) -> Value {
    up.driftkv(&[&["inspect", "-o", "json"], words].concat()).ended(0).json()
}

/// The record of the first primary, once all primaries have the same.
fn agreed(up: &Up, words: &[&str]) -> Value {
    wait_for("the primaries to agree", || {
        let seen = inspect(up, words);
        if seen["agreement"] == "agree" { Ok(seen["replicas"][0]["record"].clone()) } else { Err(seen.to_string()) }
    })
}

/// One field of each element of a list.
fn each(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|item| item[field].clone()).collect()
}

#[test]
fn a_key_shows_its_siblings_their_resolution_its_tombstone_and_its_map() {
    let up = Up::start(&manifest(3, ""));
    up.wait_for_peers(2);
    let through = |node: u16, words: &[&str]| {
        let endpoint = format!("127.0.0.1:{}", up.base_port + 10 * node);
        up.driftkv(&[words, &["--endpoint", &endpoint, "-w", "3"]].concat()).ended(0)
    };
    through(0, &["put", "cart", "eggs\x1b[2J"]);
    through(1, &["put", "cart", "tea"]);
    let record = agreed(&up, &["cart"]);
    assert_eq!(each(&record["writes"], "value"), json!(["eggs\x1b[2J", "tea"]));
    assert_eq!([each(&record["writes"], "dot"), record["vector"].clone()], [0, 1].map(|_| json!(["t-0:1", "t-1:1"])));
    let text = up.driftkv(&["inspect", "cart"]).ended(0);
    assert!(!text.text().contains('\x1b'));
    text.shows(&["t-2  primary\n", "t-0:1  eggs\\u{1b}[2J\n", "vector     t-0:1, t-1:1\n", "agree", "2 siblings"]);
    let yaml: Value = serde_saphyr::from_str(up.driftkv(&["inspect", "cart", "-o", "yaml"]).ended(0).text()).unwrap();
    assert_eq!(yaml, inspect(&up, &["--key-base64", "Y2FydA=="]));

    through(0, &["put", "cart", &"é".repeat(1000), "--intent", "overwrite-all"]);
    let record = agreed(&up, &["cart"]);
    assert_eq!((each(&record["writes"], "dot"), &record["vector"]), (json!(["t-0:2"]), &json!(["t-0:2", "t-1:1"])));
    up.driftkv(&["inspect", "cart"]).ended(0).shows(&["é…  (2.0 KiB in all)"]);
    through(2, &["delete", "cart"]);
    assert_eq!(each(&agreed(&up, &["cart"])["writes"], "kind"), json!(["tombstone"]));

    through(0, &["map", "add", "basket", "eggs", "6"]);
    through(1, &["map", "add", "basket", "eggs", "-2"]);
    assert_eq!(agreed(&up, &["basket", "--map"])["entries"], json!([{"name": "eggs", "count": 4}]));
    let value = up.driftkv(&["inspect", "basket"]).ended(0).shows(&["holds nothing"]);
    let advice: Vec<&str> = value.text().lines().last().unwrap().split_whitespace().skip(1).collect();
    up.driftkv(&advice).ended(0).shows(&["t-0:1  eggs +6\n", "t-1:1  eggs -2\n", "reads as   eggs = 4\n"]);
    up.driftkv(&["inspect", "--key-base64", "no base64"]).ended(2);
    up.driftkv(&["inspect", &"k".repeat(2000)]).ended(0).shows(&["holds nothing"]);
}

#[test]
fn a_primary_that_is_down_is_unknown_and_its_hint_is_shown_until_it_is_back() {
    let up = Up::start(&manifest(4, ""));
    up.wait_for_peers(3);
    let nodes = each(&inspect(&up, &["k"])["replicas"], "node");
    let [coordinator, down, fallback] = [0, 1, 3].map(|index| nodes[index].as_str().unwrap());
    let endpoint = format!("127.0.0.1:{}", up.base_port + 10 * coordinator[2..].parse::<u16>().unwrap());
    // `up` would start a killed node again at once.
    signal(up.pid(down), Signal::STOP);
    wait_for("a put that the fallback takes", || {
        let put = up.driftkv(&["put", "k", "v", "-w", "3", "--intent", "overwrite-all", "--endpoint", &endpoint]);
        if put.code == 0 { Ok(()) } else { Err(put.stderr) }
    });
    let text = up.driftkv(&["inspect", "k"]);
    signal(up.pid(down), Signal::CONT);
    let (unknown, hint) =
        (format!("{down}  primary\n  unknown: "), format!("{fallback}  fallback\n  hint for {down}\n"));
    text.ended(0).shows(&[&unknown, &hint]);
    wait_for("the hint to be handed over", || {
        let seen = inspect(&up, &["k"]);
        let is_done = seen["agreement"] == "agree" && seen["replicas"][3]["hints"] == json!([]);
        if is_done { Ok(()) } else { Err(seen.to_string()) }
    });
}

#[test]
fn a_cluster_that_allows_no_faults_refuses_and_the_advice_works() {
    let allowing = manifest(1, "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n");
    let up = Up::start(&allowing.replace("allowFaults: true", "allowFaults: false"));
    up.driftkv(&["put", "k", "secret"]).ended(0);
    let refused =
        up.driftkv(&["inspect", "k", "-o", "json"]).ended(1).reports(&["Set allowFaults: true in the manifest"]);
    assert_eq!(refused.stdout, b"");
    assert_eq!(up.driftkv(&advised(&refused.stderr)).ended(0).stdout, b"secret");
    let up = up.restart(|path| fs::write(path.join("cluster.yaml"), &allowing).unwrap());
    up.driftkv(&["put", "k", "later"]).ended(0);
    up.driftkv(&["inspect", "k"]).ended(0).shows(&["t-0:1    secret\n", "t-0#2:1  later\n", "t-0#2 is t-0"]);
}
