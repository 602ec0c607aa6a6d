//! Tries the chart as its users do: `helm test`, the examples, an upgrade from an earlier version,
//! and a release under another name.
//! The last two replace the installed operator, so they run alone. `Operator::restore` repairs what
//! they leave behind.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::kube::{apply, eventually, get, helm, kubectl, list};
use crate::load::Load;
use crate::operator::{self, HOME, OTHER, Operator, RELEASE};
use crate::pod::Terminal;
use crate::report::{self, wanted};
use crate::secrets;
use crate::site::{PATIENCE, TestCluster, image, name};

const TESTED: Duration = Duration::from_secs(60);
const UPGRADED: Duration = Duration::from_secs(60);
/// An earlier version of the chart.
const BEFORE: &str = "tests/e2e/fixtures/driftkv-0.1.0.tgz";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the workspace").to_owned()
}

pub fn helm_test(_: &Operator) {
    let began = std::time::Instant::now();
    let said = helm(&["test", RELEASE, "-n", HOME, "--logs", "--timeout", "5m"]);
    assert!(said.contains("answered reads with R=2") && said.contains("passed"), "{said}");
    assert_eq!(said.matches("answered reads with R=2").count(), 1, "each log is printed once: {said}");
    wanted("helm test", began.elapsed(), TESTED);
    let left = list(&["kvclusters,pvc", "-n", HOME]);
    let left: Vec<String> = left.iter().map(name).filter(|name| name.contains("test")).collect();
    assert!(left.is_empty(), "it leaves {left:?}");
}

/// Rights that the operator needs and the earlier chart does not grant. The test runs the current
/// image, because there is no other.
const SINCE: &str = "
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: e2e-since}
rules:
- {apiGroups: [\"\"], resources: [secrets], verbs: [get, create, update]}
- {apiGroups: [\"\"], resources: [namespaces], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: e2e-since}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: e2e-since}
subjects: [{kind: ServiceAccount, name: driftkv-operator, namespace: driftkv-system}]
";

/// The files in `examples/` with an experiment. The one that crashes a node comes last, because the
/// next would find that node away.
fn experiments() -> Vec<String> {
    let entries =
        std::fs::read_dir(root().join("examples")).expect("examples").map(|entry| entry.expect("a file").path());
    let is_cluster = |path: &PathBuf| std::fs::read_to_string(path).unwrap_or_default().contains("kind: KVCluster");
    // The experiments of the laboratory are in a subfolder.
    let is_experiment = |path: &PathBuf| path.extension().is_some_and(|ending| ending == "yaml") && !is_cluster(path);
    let file = |path: PathBuf| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut files: Vec<String> = entries.filter(is_experiment).map(file).collect();
    files.sort_by_key(|file| (file == "crash.yaml", file.clone()));
    files
}

pub fn examples(_: &Operator) {
    let directory = root().join("examples").display().to_string();
    let small = TestCluster::new("example");
    kubectl(&["apply", "-n", &small.namespace, "-f", &format!("{directory}/kvcluster.yaml")]);
    small.ready(PATIENCE);
    secrets::secured(&small);
    small.end();
    let site = TestCluster::new("example-local");
    kubectl(&["apply", "-n", &site.namespace, "-f", &format!("{directory}/local.yaml")]);
    site.ready(PATIENCE);
    let files = experiments();
    assert!(files.len() >= 8, "{files:?}");
    let terminal = Terminal::of_laboratory(&site);
    for file in &files {
        let text = std::fs::read_to_string(root().join("examples").join(file)).expect("an example");
        for (words, input) in [("chaos clear", ""), ("chaos apply -f -", text.as_str())] {
            let (code, said) = terminal.driftkv(words, input);
            assert_eq!(code, 0, "{words}, for {file}: {said:?}");
        }
    }
    report::say(format!("2 manifests Ready; {} experiments taken by five nodes: {}", files.len(), files.join(", ")));
    site.end();
}

/// The program of Helm 3. If there is none, the scenario is skipped, but goes on with `helm`.
fn helm3() -> &'static str {
    let version = |program: &str| Command::new(program).args(["version", "--short"]).output();
    let is_3 = |program: &&str| version(program).is_ok_and(|said| said.stdout.starts_with(b"v3."));
    ["helm3", "helm"].into_iter().find(is_3).unwrap_or_else(|| {
        report::skip("neither `helm` nor `helm3` is Helm 3");
        "helm"
    })
}

pub fn upgrade(operator: &Operator) {
    let helm3 = helm3();
    operator.uninstall();
    apply("default", SINCE);
    operator::install(helm3, RELEASE, HOME, &root().join(BEFORE).display().to_string(), &["--take-ownership"]);
    let site = TestCluster::with_cluster("upgrade");
    let load = Load::start(&site, "load");
    load.warm_up();
    let before = (site.uids(), site.ring(), revision(&site));
    let began = std::time::Instant::now();
    kubectl(&["delete", "clusterrole,clusterrolebinding", "e2e-since"]);
    operator.install_with(helm3);
    site.ready(PATIENCE);
    wanted("the chart upgraded, and the cluster Ready", began.elapsed(), UPGRADED);
    let charts = helm(&["list", "-n", HOME, "-o", "json"]);
    assert!(!charts.contains("driftkv-0.1.0"), "{charts}");
    load.finish().must_not_fail("an upgrade of the operator must not cost requests");
    let is_same = revision(&site) == before.2;
    if is_same {
        assert_eq!(site.uids(), before.0, "the template is the same, and so are the pods");
    }
    assert_eq!(site.ring(), before.1, "the same nodes and data");
    report::say(format!("the pods' template {}", if is_same { "stayed, and so did the pods" } else { "changed" }));
    site.end();
}

/// The newest revision of the pod template.
fn revision(site: &TestCluster) -> Value {
    get(&["statefulset", &site.cluster, "-n", &site.namespace]).expect("the StatefulSet")["status"]["updateRevision"]
        .clone()
}

pub fn another_release(operator: &Operator) {
    let site = TestCluster::with_cluster("other-release");
    Load::run_for(&site, "load", 5, "");
    let before = (site.uids(), site.ring());
    operator.uninstall();
    assert_eq!(site.uids(), before.0, "clusters stay when the operator goes");
    let chart = operator::chart();
    let refused = operator::try_install("helm", OTHER, OTHER, &chart, &[]);
    assert!(!refused.is_ok && refused.error.contains("ownership"), "the CRD is another release's: {refused:?}");
    operator::install("helm", OTHER, OTHER, &chart, &["--take-ownership"]);
    site.apply(&image(), "limits: {siblingsMax: 33}");
    eventually("the other release's operator acts", PATIENCE, || {
        let now = site.uids();
        if now.iter().all(|pod| !before.0.contains(pod)) && now.len() == 3 { Ok(()) } else { Err(format!("{now:?}")) }
    });
    site.ready(PATIENCE);
    assert_eq!(site.ring(), before.1, "the same nodes and data");
    Load::check_again(&site, "load");
    report::say(format!("release {} took over from {}", OTHER, RELEASE));
    operator.restore();
    site.end();
}
