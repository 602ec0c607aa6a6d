//! Checks who may start an experiment. It needs three consents, a text without mistakes, a token,
//! and permission by the chart's admission policy if that is installed.
//! Also provides the site of all experiments: five nodes that allow faults.

use std::time::Duration;

use serde_json::Value;
use tonic::Code;

use crate::kube::{apply, condition, eventually, get, kubectl, try_kubectl};
use crate::operator::Operator;
use crate::pod::Terminal;
use crate::probe::{Probe, token};
use crate::report;
use crate::site::{PATIENCE, TestCluster, image};

const KEY: &str = "chaos.driftkv.io/experiment";
const LABEL: &str = "chaos.driftkv.io/allowed";
const NODES: u32 = 5;

/// A site for experiments, with every consent given.
pub fn stage(namespace: &str) -> TestCluster {
    let site = begin(namespace);
    allow(&site);
    site
}

fn begin(namespace: &str) -> TestCluster {
    let site = TestCluster { replicas: NODES, ..TestCluster::new(namespace) };
    site.apply(&image(), "allowFaults: true");
    site.ready(PATIENCE);
    site
}

/// Asks for a new token. Returns the old one. Kubernetes needs some time to bring the new token to
/// the nodes, so a scenario does other things before it calls [`rotated`].
pub fn rotate(site: &TestCluster) -> String {
    let (first, secret) = (token(site), format!("{}-admin", site.cluster));
    kubectl(&["annotate", "secret", &secret, "-n", &site.namespace, "driftkv.io/rotate=e2e"]);
    first
}

/// Waits until the nodes accept only the new token.
pub fn rotated(site: &TestCluster, first: &str) {
    let secret = format!("{}-admin", site.cluster);
    let template = "go-template={{.data.accepted | base64decode}}";
    let words = ["get", "secret", &secret, "-n", &site.namespace, "-o", template];
    eventually("only the new token is accepted", PATIENCE, || {
        let accepted = kubectl(&words);
        if accepted.lines().count() == 1 && !accepted.contains(first) {
            Ok(())
        } else {
            Err("the old token is still accepted".to_owned())
        }
    });
    let probe = Probe::new(site, 0);
    let (_, took) = eventually("the nodes refuse the old token", PATIENCE, || match probe.faults_as(Some(first)) {
        Err(refused) if refused.code() == Code::Unauthenticated => Ok(()),
        other => Err(format!("{other:?}")),
    });
    assert_eq!(probe.state("nobody").0, "", "and take the new one");
    let restarts = |pod: &Value| pod["status"]["containerStatuses"][0]["restartCount"].as_u64().unwrap_or_default();
    assert_eq!(site.pods().iter().map(restarts).sum::<u64>(), 0, "a container was restarted");
    report::say(format!(
        "the token was rotated without a restart; the old one is refused {:.0} s after it was dropped",
        took.as_secs_f64()
    ));
}

/// Gives the consent of the namespace.
pub fn allow(site: &TestCluster) {
    kubectl(&["label", "namespace", &site.namespace, &format!("{LABEL}=true")]);
}

/// Writes the text of an experiment into the annotation.
pub fn annotate(site: &TestCluster, text: &str) {
    let value = format!("{KEY}={text}");
    kubectl(&["annotate", "--overwrite", "kvcluster", &site.cluster, "-n", &site.namespace, &value]);
}

/// Removes the annotation.
pub fn remove(site: &TestCluster) {
    kubectl(&["annotate", "kvcluster", &site.cluster, "-n", &site.namespace, &format!("{KEY}-")]);
}

/// Waits until the condition ChaosActive has this reason. Returns its message, and how long that
/// took.
pub fn says(site: &TestCluster, reason: &str, within: Duration) -> (String, Duration) {
    eventually(&format!("ChaosActive says {reason}"), within, || {
        let object = site.seen();
        let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
        let found = conditions.iter().find(|condition| condition["type"] == "ChaosActive");
        match found {
            Some(found) if found["reason"] == reason => Ok(found["message"].as_str().unwrap_or_default().to_owned()),
            other => Err(format!("{other:?}")),
        }
    })
}

fn nothing_happened(site: &TestCluster) {
    assert_eq!(condition(&site.seen(), "ChaosActive").map(|said| said.0).as_deref(), Some("False"));
    assert_eq!(site.seen()["status"]["chaos"], Value::Null, "something was begun");
}

const PAUSE: &str = "{id: refused, for: 10s, faults: [{kind: pause, node: demo-0, down: 1s}]}";

pub fn refusals(operator: &Operator) {
    operator.allow_chaos(false);
    let site = begin("consents");
    annotate(&site, PAUSE);
    let (words, _) = says(&site, "ChaosNotPermitted", PATIENCE);
    assert!(words.contains("--allow-chaos") && words.contains(LABEL), "both are named: {words}");
    report::say(format!("without consents: {words}"));
    nothing_happened(&site);
    operator.allow_chaos(true);
    let named = |missing: &str, not: &str| {
        eventually(&format!("only {missing} is missing"), PATIENCE, || {
            let (words, _) = says(&site, "ChaosNotPermitted", PATIENCE);
            if words.contains(missing) && !words.contains(not) { Ok(()) } else { Err(words) }
        });
    };
    named(LABEL, "--allow-chaos");
    nothing_happened(&site);
    without_the_specs_consent(&site);
    remove(&site);
    allow(&site);
    vocabulary(&site);
    let refusals = "type=Warning,reason=ChaosInvalid";
    let events = kubectl(&["get", "events", "-n", &site.namespace, "--field-selector", refusals, "-o", "name"]);
    assert!(!events.trim().is_empty(), "each refusal is a Warning event");
    forged(&site);
    policy(&site);
    site.end();
}

/// Any pod may use the client port. A pod without the labels of the laboratory does not reach the
/// admin port, even with the token.
pub fn network_policy(_: &Operator) {
    let site = TestCluster::new("network-policy");
    site.apply(&image(), "allowFaults: true");
    site.ready(PATIENCE);
    let (unlabelled, laboratory) = (Terminal::unlabelled(&site), Terminal::of_laboratory(&site));
    for (code, said) in [unlabelled.driftkv("put k v", ""), laboratory.driftkv("chaos status", "")] {
        assert_eq!(code, 0, "{said:?}");
    }
    match unlabelled.driftkv("chaos status", "") {
        (0, _) => {
            report::skip("an unlabelled pod reached the admin port, so this Kubernetes enforces no NetworkPolicy")
        }
        (code, said) => assert!(code == 4 && said.error.contains("3 of 3 nodes did not answer"), "{code} {said:?}"),
    }
    site.end();
}

/// A small cluster whose spec does not allow faults, in a namespace that does not allow them
/// either.
fn without_the_specs_consent(site: &TestCluster) {
    let small = TestCluster { namespace: site.namespace.clone(), cluster: "plain".to_owned(), replicas: 1 };
    small.apply(&image(), "replicationFactor: 1\nreadQuorum: 1\nwriteQuorum: 1");
    small.ready(PATIENCE);
    annotate(&small, "{for: 10s, allowQuorumLoss: true, faults: [{kind: pause, node: plain-0, down: 1s}]}");
    let (words, _) = says(&small, "ChaosNotPermitted", PATIENCE);
    assert!(words.contains("spec.allowFaults") && words.contains(LABEL), "both are named: {words}");
    nothing_happened(&small);
    kubectl(&["delete", "kvcluster", &small.cluster, "-n", &small.namespace, "--wait=false"]);
}

fn vocabulary(site: &TestCluster) {
    annotate(site, "for: 10s\nfaults:\n- {kind: pause, node: demo-0, down: 1s}\n- {kind: explode, node: demo-0}\n");
    let (words, _) = says(site, "ChaosInvalid", PATIENCE);
    assert!(words.contains("line 4, column 10"), "{words}");
    report::say(format!("unreadable: {words}"));
    nothing_happened(site);
    annotate(site, "{for: 10s, faults: [{kind: partition, groups: [[demo-0, demo-1], ['*']]}]}");
    let (words, _) = says(site, "ChaosBlastRadius", PATIENCE);
    assert!(words.contains("allowQuorumLoss"), "{words}");
    nothing_happened(site);
    remove(site);
}

/// The admin port also accepts faults, but only with the token.
fn forged(site: &TestCluster) {
    let probe = Probe::new(site, 0);
    for token in [None, Some("0123456789abcdef0123456789abcdef")] {
        let applied = probe.apply(token, PAUSE).expect_err("a forged call is refused");
        let asked = probe.faults_as(token).expect_err("even a question is refused");
        assert_eq!((applied.code(), asked.code()), (Code::Unauthenticated, Code::Unauthenticated), "{applied}");
    }
    assert_eq!(probe.state("refused").0, "", "nothing was injected, and the right token is taken");
    report::say("Admin calls without a token, and with a wrong one: refused (UNAUTHENTICATED)".to_owned());
}

/// Installs the chart's admission policy for a group that the administrator of this cluster does
/// not belong to.
fn policy(site: &TestCluster) {
    let chart = std::path::PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../charts/driftkv").display().to_string();
    let set = "chaos.admissionPolicy.enabled=true,chaos.admissionPolicy.groups={chaos-engineers}";
    let words = ["template", "guard", &chart, "-n", "guard", "--kube-version", "1.33.0"];
    let yaml = crate::kube::helm(&[&words[..], &["--show-only", "templates/chaos-policy.yaml", "--set", set]].concat());
    apply("default", &yaml);
    let value = format!("{KEY}={PAUSE}");
    let set = ["annotate", "--overwrite", "kvcluster", &site.cluster, "-n", &site.namespace, &value];
    // The API server applies a new policy after some seconds.
    let dry = [&set[..], &["--dry-run=server"]].concat();
    let (words, _) = eventually("the policy refuses", PATIENCE, || {
        let said = try_kubectl(&dry);
        if said.is_ok { Err("it was taken".to_owned()) } else { Ok(said.error) }
    });
    assert!(words.contains("chaos.admissionPolicy"), "{words}");
    let short = try_kubectl(&[&set[..6], &["chaos.driftkv.io/drop=5%", "--dry-run=server"]].concat());
    assert!(short.error.contains("chaos.admissionPolicy"), "{short:?}");
    let engineer = [&dry[..], &["--as=somebody", "--as-group=chaos-engineers", "--as-group=system:masters"]].concat();
    let said = try_kubectl(&engineer);
    assert!(said.is_ok, "the group in the policy may write it: {}", said.error);
    kubectl(&["annotate", "kvcluster", &site.cluster, "-n", &site.namespace, "of=somebody-else"]);
    crate::kube::run("kubectl", &["delete", "-f", "-"], &yaml);
    eventually("the policy is gone", PATIENCE, || {
        let said = try_kubectl(&dry);
        if said.is_ok { Ok(()) } else { Err(said.error) }
    });
    assert!(get(&["kvcluster", &site.cluster, "-n", &site.namespace]).is_some());
}
