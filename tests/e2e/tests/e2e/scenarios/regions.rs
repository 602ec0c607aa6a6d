//! Links two secured clusters as regions, as their people would: one entry and one Secret on each side.
//! Here both live in one Kubernetes, in two namespaces. `apart` has them in two.

use std::time::Duration;

use serde_json::{Value, json};

use super::consents::{self, allow, annotate};
use super::plugin::{plugin, plugin_with};
use crate::kube::{apply, eventually, kubectl};
use crate::operator::Operator;
use crate::report::say;
use crate::secrets::{self, hastened};
use crate::site::{PATIENCE, TestCluster, image};

pub mod apart;

const ALONE: &str = "allowFaults: true\nsecurity: {mode: Required}";
const NOT_FOUND: i32 = 3;

pub fn in_two_namespaces(_: &Operator) {
    let (eu, us) = (TestCluster::new("region-eu"), TestCluster::new("region-us"));
    for site in [&eu, &us] {
        allow(site);
        site.apply(&image(), ALONE);
    }
    let pods = [&eu, &us].map(|site| (site.ready(PATIENCE), site.uids()).1);
    run(&eu, "put -b carts early bread");
    run(&eu, "put -b wages ada 9");
    link(&eu, &us);
    assert_eq!(run(&us, "get -b carts early"), "bread");
    assert_eq!(code(&us, "get -b wages ada"), NOT_FOUND);
    arrives(&us, &eu, "eu", "linked");
    new_token(&eu, &us);
    old_manifest(&eu, &us);
    slowed_and_cut(&eu, &us);
    given_up(&eu, &us);
    assert_eq!([eu.uids(), us.uids()], pods, "no pod was replaced");
    eu.end();
    us.end();
}

fn run(site: &TestCluster, words: &str) -> String {
    plugin(site, &words.split(' ').collect::<Vec<_>>())
}

fn code(site: &TestCluster, words: &str) -> i32 {
    plugin_with(site, &words.split(' ').collect::<Vec<_>>(), "").0
}

fn change(site: &TestCluster, spec: Value) {
    let patch = json!({ "spec": spec }).to_string();
    kubectl(&["patch", "kvcluster", &site.cluster, "-n", &site.namespace, "--type=merge", "-p", &patch]);
}

/// Declares that `site` is the region `name`, and shares `carts` with `other`.
fn declare(site: &TestCluster, name: &str, other: &str) {
    let entry = format!("{{name: {other}, address: 'demo.e2e-region-{other}.svc:7400', secret: demo-from-{other}}}");
    let shared = format!("region: {name}\nregions: [{entry}]\nbuckets: [{{name: carts, regions: [{other}]}}]");
    site.apply(&image(), &format!("{ALONE}\n{shared}"));
}

/// The message of the condition `kind`, if it is about the newest spec and has this reason.
fn has_reason(site: &TestCluster, kind: &str, reason: &str) -> Result<String, String> {
    let seen = site.seen();
    let conditions = seen["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let found = conditions.into_iter().find(|condition| condition["type"] == kind).unwrap_or_default();
    let is_so = found["reason"] == reason && found["observedGeneration"] == seen["metadata"]["generation"];
    if is_so { Ok(found["message"].as_str().unwrap_or_default().to_owned()) } else { Err(found.to_string()) }
}

/// Waits until the condition Shared has this reason. Returns its message, and how long that took.
fn shared(site: &TestCluster, reason: &str) -> (String, Duration) {
    eventually(&format!("Shared says {reason} in {}", site.namespace), PATIENCE, || has_reason(site, "Shared", reason))
}

/// The Secret that `site` gives to `region`.
fn secret_for(site: &TestCluster, region: &str) -> String {
    let look = || match plugin_with(site, &["region", "secret", region], "") {
        (0, said) => Ok(said.out),
        (_, said) => Err(said.error),
    };
    hastened(site, "the other region has a token", look).0
}

/// Waits until a node of `site` has the files with which it calls `region`.
fn calls(site: &TestCluster, region: &str) {
    hastened(site, &format!("{} reaches {region}", site.namespace), || {
        let status = site.seen()["status"]["regions"][0].clone();
        if status["clusterId"].is_string() || status["state"] == "linking" { Ok(()) } else { Err(status.to_string()) }
    });
}

/// Waits until `site` is current with the other region, and hastens new Secrets to its pods meanwhile.
fn current(site: &TestCluster) -> Duration {
    hastened(site, "the regions are current", || has_reason(site, "Shared", "RegionsCurrent")).1
}

fn link(eu: &TestCluster, us: &TestCluster) {
    declare(eu, "eu", "us");
    declare(us, "us", "eu");
    let (message, _) = shared(eu, "RegionSecretUnusable");
    assert!(message.contains("kubectl driftkv region secret eu"), "{message}");
    apply(&us.namespace, &secret_for(eu, "us"));
    apply(&eu.namespace, &secret_for(us, "eu"));
    calls(us, "eu");
    say(format!("current {} s after the Secrets were applied", (current(eu) + current(us)).as_secs()));
    assert_eq!(eu.seen()["status"]["regions"][0]["clusterId"], us.seen()["status"]["clusterId"]);
    let (status, regions) = (run(eu, "status"), run(eu, "region status"));
    println!("{status}\n{regions}");
    for text in [status, regions] {
        assert!(text.lines().any(|line| line.contains("us") && line.contains("current")), "{text}");
    }
}

/// Puts a key at `from`, and reads it at `to`, which is the region `name`.
fn arrives(from: &TestCluster, to: &TestCluster, name: &str, key: &str) {
    run(from, &format!("put -b carts {key} tea"));
    run(from, &format!("region wait {name} --timeout 3m"));
    assert_eq!(run(to, &format!("get -b carts {key}")), "tea");
}

/// The token with which `us` calls `eu` is replaced, as docs/operator.md says.
fn new_token(eu: &TestCluster, us: &TestCluster) {
    let (old, mut entry) = (secrets::read(eu, "region-us"), eu.seen()["spec"]["regions"][0].clone());
    let mut give = |tokens: &[u32]| {
        entry["tokens"] = json!(tokens);
        change(eu, json!({ "regions": [entry] }));
        secrets::secured(eu);
    };
    give(&[1, 2]);
    apply(&us.namespace, &secret_for(eu, "us"));
    let new = secrets::read(us, "from-eu")["token"].clone();
    assert!(new != old["token"], "the Secret has the old token");
    eventually("the operator has copied the new token", PATIENCE, || {
        if secrets::read(us, "node")["region-eu.token"] == new { Ok(()) } else { Err("the old one".to_owned()) }
    });
    give(&[2]);
    run(us, "put -b carts token tea");
    hastened(us, "the put arrives with the new token", || match code(eu, "get -b carts token") {
        0 => Ok(()),
        _ => Err(us.seen()["status"]["regions"].to_string()),
    });
    current(eu);
}

/// A manifest from before the link ends nothing, and cannot take PerRegion away from a shared bucket.
fn old_manifest(eu: &TestCluster, us: &TestCluster) {
    let before = (secrets::read(eu, "node"), secrets::read(eu, "region-us"));
    eu.apply(&image(), &format!("{ALONE}\nredis: {{databases: [{{number: 0, bucket: carts, allow: [Counters]}}]}}"));
    let (message, _) = eventually("the spec is refused", PATIENCE, || has_reason(eu, "Degraded", "InvalidSpec"));
    assert!(message.contains("PerRegion"), "{message}");
    assert!(shared(eu, "RegionsCurrent").0.contains("lacks its entry"));
    assert!((secrets::read(eu, "node"), secrets::read(eu, "region-us")) == before, "the Secrets have changed");
    arrives(eu, us, "us", "old");
    declare(eu, "eu", "us");
    eu.ready(PATIENCE);
}

fn inject(site: &TestCluster, id: &str, fault: &str) {
    annotate(site, &format!("{{id: {id}, for: 10m, faults: [{fault}]}}"));
    eventually("every node has it", PATIENCE, || {
        let (words, _) = consents::says(site, "ChaosInjected", PATIENCE);
        if words.contains(id) && words.contains("at 3 of 3 nodes") { Ok(()) } else { Err(words) }
    });
}

fn slowed_and_cut(eu: &TestCluster, us: &TestCluster) {
    inject(eu, "ocean", "{kind: region-delay, region: us, mean: 80ms}");
    arrives(eu, us, "us", "slowed");
    eventually("the status counts delayed messages", PATIENCE, || {
        let targets = eu.seen()["status"]["chaos"]["targets"].clone();
        if targets[0]["delayed"].as_u64() > Some(0) { Ok(()) } else { Err(targets.to_string()) }
    });
    inject(eu, "cable", "{kind: region-cut, region: us}");
    run(eu, "put -b carts east jam");
    run(us, "put -b carts west pie");
    shared(eu, "RegionUnreachable");
    assert_eq!([code(us, "get -b carts east"), code(eu, "get -b carts west")], [NOT_FOUND; 2]);
    eventually("the status shows lag and backlog", PATIENCE, || {
        let status = eu.seen()["status"]["regions"][0].clone();
        if status["lagSeconds"].is_u64() && status["pendingKeys"] == 1 { Ok(()) } else { Err(status.to_string()) }
    });
    consents::remove(eu);
    say(format!("current {} s after the cut", shared(eu, "RegionsCurrent").1.as_secs()));
    run(eu, "region wait us --timeout 3m");
    run(us, "region wait eu --timeout 3m");
    assert_eq!([run(us, "get -b carts east"), run(eu, "get -b carts west")], ["jam", "pie"]);
}

/// Sets `gone` in the only entry of `site`, and waits until that region is given up. Returns how long that took.
fn give_up(site: &TestCluster) -> Duration {
    let seen = site.seen();
    let mut entry = seen["spec"]["regions"][0].clone();
    entry["gone"] = seen["status"]["regions"][0]["clusterId"].clone();
    assert!(entry["gone"].is_string(), "{}", seen["status"]);
    change(site, json!({ "regions": [entry] }));
    let look = || match site.seen()["status"]["regions"][0].clone() {
        status if status["state"] == "gone" => Ok(()),
        _ => Err(site.seen()["status"]["conditions"].to_string()),
    };
    eventually("the region is given up", PATIENCE, look).1
}

/// A region that still answers loses nothing, and hears why it is refused. Then nothing of it is left.
fn given_up(eu: &TestCluster, us: &TestCluster) {
    run(us, "put -b carts last cake");
    say(format!("drained and given up after {} s", give_up(eu).as_secs()));
    assert_eq!(run(eu, "get -b carts last"), "cake");
    let events = kubectl(&["get", "events", "-n", &eu.namespace, "--field-selector=reason=RegionGivenUp"]);
    assert!(events.contains("Both backlogs have drained"), "{events}");
    println!("{}", shared(us, "RegionRefused").0);
    eu.apply(&image(), ALONE);
    eventually("nothing of the region is left", PATIENCE, || {
        let (status, node) = (eu.seen()["status"].to_string(), secrets::read(eu, "node"));
        let has_files = node.keys().any(|file| file.starts_with("region-")) || node["access.yaml"].contains("region:");
        let is_left = has_files || !secrets::read(eu, "region-us").is_empty() || status.contains("\"Shared\"");
        if is_left { Err(format!("{:?}, {status}", node.keys())) } else { Ok(()) }
    });
}
