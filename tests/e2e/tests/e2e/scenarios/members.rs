//! Adds, removes and replaces nodes under load.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::dashboard;
use crate::kube::{condition, eventually, kubectl};
use crate::load::Load;
use crate::operator::Operator;
use crate::report::{say, wanted};
use crate::site::{PATIENCE, TestCluster};

/// How long a change of members should take, with the little data of a test.
const CHANGE: Duration = Duration::from_secs(45);

fn scale(site: &TestCluster, replicas: u32) {
    kubectl(&["scale", "kvcluster", &site.cluster, "-n", &site.namespace, &format!("--replicas={replicas}")]);
}

/// Scales, and waits until so many nodes share all copies. Returns how long that took.
fn scaled(site: &TestCluster, replicas: u32) -> Duration {
    scale(site, replicas);
    let (_, took) = eventually(&format!("{replicas} nodes share the partitions"), PATIENCE, || {
        site.ready(PATIENCE);
        let nodes = site.seen()["status"]["nodes"].as_array().cloned().unwrap_or_default();
        let shares: Vec<u64> = nodes.iter().filter_map(|node| node["partitions"].as_u64()).collect();
        let is_done = [shares.len(), site.pods().len()] == [replicas as usize; 2] && !shares.contains(&0);
        if is_done { Ok(()) } else { Err(format!("{shares:?}")) }
    });
    took
}

pub fn scaling(_: &Operator) {
    let site = TestCluster::with_cluster("scale");
    let founders = site.uids();
    let before = Load::start_with(&site, "before", "--bucket before");
    before.warm_up();
    let before = before.finish();
    let served = dashboard::serve(&site);
    let load = Load::start(&site, "load");
    wanted("from 3 nodes to 5", scaled(&site, 5), CHANGE);
    dashboard::shows_serving(&served.page, 5);
    let version = site.seen()["status"]["layoutVersion"].as_u64().unwrap();
    scale(&site, 3);
    let (progress, _) = eventually("partitions move back", PATIENCE, || match site.seen() {
        seen if seen["status"]["layoutVersion"].as_u64() > Some(version + 2) => Ok(condition(&seen, "Progressing")),
        seen => Err(seen["status"].to_string()),
    });
    say(format!("5 nodes are asked for again while Progressing is {:?}", progress.unwrap_or_default()));
    wanted("back to 5 on the way to 3", scaled(&site, 5), CHANGE);
    wanted("from 5 nodes to 3", scaled(&site, 3), CHANGE);
    dashboard::shows_serving(&served.page, 3);
    drop(served);
    assert_eq!(site.claims(), 5, "the claims of removed nodes stay");
    wanted("to 5 again, on the claims that were kept", scaled(&site, 5), CHANGE);
    let during = load.finish();
    for op in ["get", "put"] {
        say(format!("p99 of {op}: {:.1} ms before, {:.1} ms during", before.p99_ms(op), during.p99_ms(op)));
    }
    during.must_not_fail("scaling cost requests");
    Load::check_again(&site, "before");
    assert_eq!(site.uids()[..3], founders, "scaling restarts no pod");
    site.end();
}

/// Runs `commands`, and waits until another incarnation has all data of the node.
fn replaced(site: &TestCluster, ordinal: usize, commands: &str) -> Duration {
    let (old, began) = (site.ring().1[ordinal].clone(), Instant::now());
    for command in commands.split(" && ") {
        kubectl(&command.split(' ').skip(1).collect::<Vec<_>>());
    }
    eventually("the node has another incarnation", PATIENCE, || match &site.ring().1[ordinal] {
        new if *new != old && !new.is_null() => Ok(()),
        _ => Err(site.seen()["status"].to_string()),
    });
    site.ready(PATIENCE);
    began.elapsed()
}

/// Two of three volumes are lost in turn, so most reads in the end rest on copies.
pub fn lost_volumes(_: &Operator) {
    let site = TestCluster::with_cluster("lost");
    let (load, namespace) = (Load::start(&site, "load"), &site.namespace);
    load.warm_up();
    for ordinal in [1, 2] {
        let commands = format!(
            "kubectl -n {namespace} delete pvc data-demo-{ordinal} --wait=false && \
             kubectl -n {namespace} delete pod demo-{ordinal} --ignore-not-found"
        );
        wanted("claim and volume deleted, the node replaced", replaced(&site, ordinal, &commands), CHANGE);
    }
    load.finish().must_not_fail("two nodes serve W=2");
    site.end();
}

/// The machine of a bound volume cannot be changed, so this scenario binds one that was not bound.
pub fn lost_machine(_: &Operator) {
    let Some(site) = TestCluster::with_roaming_cluster("machine") else { return };
    let load = Load::start(&site, "load");
    let commands = lose_machine(&site, &site.volume(2));
    wanted("a machine gone with its volume, the node replaced", replaced(&site, 2, &commands), CHANGE);
    load.finish().must_not_fail("two nodes serve W=2");
    site.end();
}

/// Makes the volume of demo-2 a local one of a machine that is gone. Returns what the status advises.
fn lose_machine(site: &TestCluster, volume: &Value) -> String {
    let term = json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["gone"]}]});
    let patch = json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}});
    kubectl(&["patch", "pv", &crate::site::name(volume), "-p", &patch.to_string()]);
    kubectl(&["delete", "pod", "demo-2", "-n", &site.namespace, "--grace-period=1"]);
    let (commands, _) = eventually("the status says what to do", PATIENCE, || {
        let path = r#"jsonpath={.status.conditions[?(@.type=="Degraded")].message}"#;
        let words = kubectl(&["get", "kvcluster", &site.cluster, "-n", &site.namespace, "-o", path]);
        words.split_once("this has demo-2 replaced: ").map(|(_, commands)| commands.to_owned()).ok_or(words.clone())
    });
    commands
}
