//! Renders the chart with the values of every kind of installation, and offers each object to a
//! real API server (`--dry-run=server`), which knows the fields of all kinds. Also checks that
//! wrong values are refused.
//! The CRDs of the Prometheus operator are replaced by stand-ins, which have only the fields that
//! we use.
//! Not here: whether the installed chart works (`make e2e`), and whether its alerts match the
//! metrics (`monitoring.rs`).

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::plane::Plane;

/// YAML reads this name as a number unless it is quoted.
const NAMESPACE: &str = "2026";
/// The fewest objects of a rendered chart: CRD, Deployment, Service, ServiceAccount, roles and
/// bindings, budget, test.
const OBJECTS_MIN: usize = 11;
const SERVED_MAX: Duration = Duration::from_secs(30);

/// The installations to try: a name, the flags, and some kinds that each must contain.
const INSTALLATIONS: &[(&str, &[&str], &[&str])] = &[
    ("default", &[], &["ClusterRole", "PodDisruptionBudget", "CustomResourceDefinition", "ValidatingAdmissionPolicy"]),
    (
        "production",
        &["-f", "charts/driftkv/values-production.yaml"],
        &["ServiceMonitor", "PrometheusRule", "ConfigMap", "PodDisruptionBudget"],
    ),
    ("namespaced", &["--set", "watch.scope=namespaces,watch.namespaces={one,two}"], &["Role", "PodDisruptionBudget"]),
    // YAML reads these names as a number and as a boolean unless they are quoted.
    (
        "namespaced in 2026",
        &["--set", "watch.scope=namespaces", "--set-string", "watch.namespaces={2026,true}"],
        &["Role"],
    ),
    (
        "everything",
        &[
            "--set",
            "replicas=1,crds.enabled=false,imagePullSecrets[0].name=s,nodeSelector.a=b,podAnnotations.a=b,test.storage.className=fast,\
             monitoring.serviceMonitor.enabled=true,monitoring.serviceMonitor.labels.release=p,monitoring.rules.enabled=true,\
             monitoring.rules.runbooks=https://example.org/docs,monitoring.rules.labels=null,tracing.otlpEndpoint=http://collector:4317,priorityClassName=high,replaceVolumes=true,chaos.enabled=true,chaos.admissionPolicy.enabled=true,chaos.admissionPolicy.users={me}",
        ],
        &["ServiceMonitor", "PrometheusRule", "ValidatingAdmissionPolicy"],
    ),
    ("openshift", &["--set", "openshift=true,watch.scope=namespaces"], &["Role"]),
];

/// Values that must be refused, and a word that the error must contain.
const REFUSED: &[(&str, &str)] = &[
    ("monitor.enabled=true", "monitor"),
    ("monitoring.rules.enable=true", "enable"),
    ("test.storage.size=64", "size"),
    ("affinity.podAntiaffinity.x=1", "podAntiaffinity"),
    ("resources.limit.memory=1Gi", "limit"),
    ("watch.namespaces={db}", "scope"),
    ("image.tag=a b", "tag"),
    ("image.repository=a b", "repository"),
    ("image.repository=x:1", "repository"),
    ("image.repository=A/b", "repository"),
    ("log.level=a b", "level"),
    ("priorityClassName=A b", "priorityClassName"),
    ("affinity.podAffinity.foo=1", "foo"),
    ("replicas=two", "replicas"),
    ("openshift=4", "openshift"),
    ("monitoring.serviceMonitor.labels.team=a b", "team"),
    ("monitoring.serviceMonitor.interval=30", "interval"),
    ("tracing.otlpEndpoint=collector:4317", "otlpEndpoint"),
];

/// Installs stand-ins for the kinds of the Prometheus operator.
pub fn install_monitoring(plane: &Plane) {
    for kind in ["servicemonitor", "prometheusrule"] {
        stand_in(plane, kind);
    }
}

/// Tries all installations and all wrong values. Returns a summary.
pub fn all(plane: &Plane) -> String {
    for namespace in [NAMESPACE, "one", "two", "true"] {
        taken(&plane.kubectl().args(["create", "namespace", namespace]).output().expect("kubectl"), namespace);
    }
    let objects: Vec<usize> =
        INSTALLATIONS.iter().map(|(name, flags, kinds)| installed(plane, name, flags, kinds)).collect();
    for (set, words) in REFUSED {
        let said = render(plane, &["--set", set]);
        let error = String::from_utf8_lossy(&said.stderr).into_owned();
        assert!(!said.status.success() && error.contains(words), "--set {set} is not refused with {words:?}: {error}");
    }
    let (all, charts, refused) = (objects.iter().sum::<usize>(), INSTALLATIONS.len(), REFUSED.len());
    format!("{all} objects of {charts} installations taken, {refused} wrong values refused")
}

/// Checks that every object of one installation is accepted. Returns how many there are.
fn installed(plane: &Plane, name: &str, flags: &[&str], kinds: &[&str]) -> usize {
    let lint = plane.helm().current_dir(root()).args(["lint", "--strict", "charts/driftkv"]).args(flags).output();
    taken(&lint.expect("helm"), name);
    let rendered = render(plane, flags);
    taken(&rendered, name);
    let text = String::from_utf8(rendered.stdout).expect("text");
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).expect("YAML");
    let objects: Vec<Value> = objects.into_iter().filter(Value::is_object).collect();
    if name == "openshift" {
        assert!(!text.contains("runAsUser") && !text.contains("runAsGroup"), "OpenShift chooses user and group");
    }
    for kind in kinds {
        assert!(objects.iter().any(|object| object["kind"] == *kind), "{name} has no {kind}");
    }
    for object in &objects {
        let words = format!("{name}: {} {}", object["kind"], object["metadata"]["name"]);
        let file = plane.write("object.json", &object.to_string());
        // The API server refuses a pod whose ServiceAccount does not exist, so this one is really
        // created.
        let how = if object["kind"] == "ServiceAccount" { "none" } else { "server" };
        let flags = ["apply", "--validate=strict", &format!("--dry-run={how}"), "-f"];
        let output = plane.kubectl().args(flags).arg(file).output().expect("kubectl");
        taken(&output, &words);
        assert!(!String::from_utf8_lossy(&output.stderr).contains("Warning"), "{words}: {output:?}");
    }
    assert!(objects.len() >= OBJECTS_MIN - 1, "{name} has {} objects", objects.len());
    objects.len()
}

/// Renders the chart as `helm install` would on this API server.
///
/// The name of the release has a dot, which is allowed in a release but not in a Service.
fn render(plane: &Plane, flags: &[&str]) -> Output {
    let words = ["template", "release.b", "charts/driftkv", "-n", NAMESPACE, "--validate", "--is-upgrade"];
    plane.helm().current_dir(root()).args(words).args(flags).output().expect("helm")
}

fn taken(output: &Output, what: &str) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{what}: {}{}", text(&output.stderr), text(&output.stdout));
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the workspace").to_owned()
}

/// Installs a CRD like that of the Prometheus operator, with only the fields that we use.
fn stand_in(plane: &Plane, singular: &str) {
    let text = json!({"type": "string"});
    let texts = json!({"type": "object", "additionalProperties": text});
    let list = |of: Value| json!({"type": "array", "items": {"type": "object", "properties": of}});
    let (kind, spec) = match singular {
        "servicemonitor" => {
            let endpoint = json!({"port": text, "path": text, "interval": text, "honorLabels": {"type": "boolean"}});
            let selector = json!({"type": "object", "properties": {"matchLabels": texts}});
            ("ServiceMonitor", json!({"selector": selector, "endpoints": list(endpoint)}))
        }
        _ => {
            let rule = json!({"alert": text, "expr": text, "for": text, "labels": texts, "annotations": texts});
            ("PrometheusRule", json!({"groups": list(json!({"name": text, "rules": list(rule)}))}))
        }
    };
    let plural = format!("{singular}s");
    let schema = json!({"type": "object", "properties": {"spec": {"type": "object", "properties": spec}}});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}});
    let names = json!({"kind": kind, "plural": plural, "singular": singular, "listKind": format!("{kind}List")});
    let name = format!("{plural}.monitoring.coreos.com");
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": name},
        "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": names, "versions": [version]},
    });
    let file = plane.write("crd.json", &crd.to_string());
    taken(&plane.kubectl().arg("apply").arg("-f").arg(file).output().expect("kubectl"), &name);
    let deadline = Instant::now() + SERVED_MAX;
    while !plane
        .kubectl()
        .args(["get", &name.replace("monitoring", "v1.monitoring")])
        .output()
        .expect("kubectl")
        .status
        .success()
    {
        assert!(Instant::now() < deadline, "{name} is not served");
        std::thread::sleep(Duration::from_millis(200));
    }
}
