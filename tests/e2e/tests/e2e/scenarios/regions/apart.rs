//! Two regions in two Kubernetes clusters, each with its own operator and CA, which meet only at one NodePort each.
//! Under load, they pass a cut, a rolling update, new CAs, and the loss of one of them.
//! Each region writes a bucket of its own, and both buckets are shared. So equal exports prove that all has arrived.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{calls, change, current, give_up, run, secret_for, shared};
use crate::kube::{self, apply, in_second};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::say;
use crate::secrets::{self, secured};
use crate::site::{PATIENCE, TestCluster, image, next_image};

/// A machine of each Kubernetes, as tests/e2e/cluster/cluster numbers them.
const EU_MACHINE: &str = "10.99.0.1";
const US_MACHINE: &str = "10.99.1.1";
const NODE_PORT: u16 = 30740;

pub fn in_two_kubernetes(operator: &Operator) {
    in_second(|| operator.install());
    let eu = create("eu", "us", US_MACHINE);
    let us = in_second(|| create("us", "eu", EU_MACHINE));
    link(&eu, &us);
    let east = Load::start_with(&eu, "east", "--bucket east");
    let west = in_second(|| Load::start_with(&us, "west", "--bucket west"));
    east.warm_up();
    in_second(|| west.warm_up());
    for step in [cut, update, replace_cas] {
        step(&eu, &us);
    }
    east.finish().must_not_fail("eu is not disturbed by its link");
    in_second(|| west.finish().must_not_fail("us is not disturbed by its link"));
    run(&eu, "region wait us --timeout 3m");
    in_second(|| run(&us, "region wait eu --timeout 3m"));
    let west = ["east", "west"].map(|bucket| {
        let (here, there) = (content(&eu, bucket), in_second(|| content(&us, bucket)));
        assert!(here.len() > 100 && here == there, "{bucket}: {:?}", here.symmetric_difference(&there).next());
        say(format!("both regions have the same {} keys in {bucket}", here.len()));
        here
    });
    in_second(|| us.end());
    lose(&eu);
    assert!(content(&eu, "west") == west[1], "what the lost region wrote has changed");
    eu.end();
}

fn create(name: &str, other: &str, machine: &str) -> TestCluster {
    let site = TestCluster::new(&format!("apart-{name}"));
    let entry =
        json!({"name": other, "address": format!("{machine}:{NODE_PORT}"), "secret": format!("demo-from-{other}")});
    let buckets = json!(["east", "west", "alone"].map(|name| json!({"name": name, "regions": [other]})));
    let service = json!({"spec": {"type": "NodePort", "ports": [{"port": 7400, "nodePort": NODE_PORT}]}});
    let shared = format!("region: {name}\nregions: [{entry}]\nbuckets: {buckets}");
    site.apply(&image(), &format!("security: {{mode: Required}}\n{shared}\ntemplates: {{service: {service}}}"));
    site
}

fn link(eu: &TestCluster, us: &TestCluster) {
    eu.ready(PATIENCE);
    in_second(|| us.ready(PATIENCE));
    let (for_us, for_eu) = (secret_for(eu, "us"), in_second(|| secret_for(us, "eu")));
    apply(&eu.namespace, &for_eu);
    in_second(|| {
        apply(&us.namespace, &for_us);
        calls(us, "eu");
    });
    say(format!("linked after {} s", both_current(eu, us)));
}

/// Returns how many seconds it took.
fn both_current(eu: &TestCluster, us: &TestCluster) -> u64 {
    (current(eu) + in_second(|| current(us))).as_secs()
}

fn cluster_script(words: &[&str]) {
    let said = kube::run(concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/cluster"), words, "");
    assert!(said.is_ok, "cluster {words:?}: {said:?}");
}

/// The packets are dropped, so no connection is closed. One side replaces all its pods meanwhile.
fn cut(eu: &TestCluster, us: &TestCluster) {
    cluster_script(&["cut"]);
    shared(eu, "RegionUnreachable");
    in_second(|| {
        shared(us, "RegionUnreachable");
        roll(us);
    });
    say(format!("in the cut: {}", shared(eu, "RegionUnreachable").0));
    cluster_script(&["heal"]);
    say(format!("current {} s after the cut", both_current(eu, us)));
}

fn roll(site: &TestCluster) {
    let before = site.uids();
    change(site, json!({"image": next_image()}));
    site.ready(2 * PATIENCE);
    assert!(site.uids().iter().all(|pod| !before.contains(pod)), "every pod was replaced");
}

fn update(eu: &TestCluster, us: &TestCluster) {
    roll(eu);
    say(format!("current {} s after a rolling update", both_current(eu, us)));
}

/// The link lasts, because the old CA vouches for the new one. New pods prove that with new handshakes. Both regions
/// ask for the Secret of the other all the same.
fn replace_cas(eu: &TestCluster, us: &TestCluster) {
    let replace = |site: &TestCluster| {
        let old = secrets::read(site, "node")["ca.crt"].clone();
        change(site, json!({"security": {"caGeneration": 2}}));
        secured(site);
        assert!(!secrets::read(site, "node")["ca.crt"].contains(&old), "the old CA is still trusted");
    };
    replace(eu);
    in_second(|| replace(us));
    change(eu, json!({"image": image()}));
    eu.ready(2 * PATIENCE);
    in_second(|| shared(us, "RegionCaOutdated"));
    say(shared(eu, "RegionCaOutdated").0);
    link(eu, us);
}

/// Each key of `bucket` with its values.
fn content(site: &TestCluster, bucket: &str) -> BTreeSet<String> {
    let export = run(site, &format!("export -b {bucket}"));
    let records = export.lines().map(|line| serde_json::from_str::<Value>(line).expect("a line of an export"));
    let values = |record: &Value| -> BTreeSet<String> {
        record["siblings"].as_array().into_iter().flatten().map(Value::to_string).collect()
    };
    records.map(|record| format!("{} {} {:?}", record["key"], record["keyBase64"], values(&record))).collect()
}

fn lose(eu: &TestCluster) {
    let load = Load::start_with(eu, "alone", "--bucket alone");
    load.warm_up();
    cluster_script(&["second", "down"]);
    shared(eu, "RegionUnreachable");
    say(format!("the lost region was given up after {} s", give_up(eu).as_secs()));
    load.finish().must_not_fail("eu is not disturbed by the loss of us");
}
