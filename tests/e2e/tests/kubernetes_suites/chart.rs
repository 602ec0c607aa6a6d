//! Renders the chart as people package and install it, and checks what an API server would refuse or
//! a person would stumble over.
//! Needs helm, on the PATH or among the programs of `tests/e2e/cluster/cluster build`. Without it,
//! the tests are skipped, or fail with REQUIRE_ALL=1.
//! Not here: the fields of the objects, which a real API server checks (`control_plane`).

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

fn chart() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../charts/driftkv")
}

/// Runs helm with these words, and returns what it prints. `None`: there is no helm.
fn helm(words: &[&str]) -> Option<String> {
    let home = std::env::var("CLUSTER_DIR").unwrap_or_else(|_| "/var/tmp/driftkv-cluster".to_owned());
    let built = Path::new(&home).join("bin/helm");
    let program = if built.exists() { built } else { PathBuf::from("helm") };
    let Ok(output) = Command::new(program).args(words).output() else {
        driftkv_harness::skip::because("there is no helm");
        return None;
    };
    assert!(output.status.success(), "helm {}: {}", words.join(" "), String::from_utf8_lossy(&output.stderr));
    Some(String::from_utf8(output.stdout).unwrap())
}

/// The objects of a release `name` of `chart` in the namespace `ops`.
fn rendered(name: &str, chart: &Path, flags: &[&str]) -> Option<Vec<Value>> {
    let chart = chart.display().to_string();
    let text = helm(
        &[&["template", name, &chart, "-n", "ops", "--kube-version", "1.33.0", "--set", "crds.enabled=false"], flags]
            .concat(),
    )?;
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
    Some(objects.into_iter().filter(Value::is_object).collect())
}

/// All labels in an object, also those of its pods and selectors.
fn labels(object: &Value) -> Vec<(String, String)> {
    let fields = object.as_object().into_iter().flatten();
    let below = fields.flat_map(|(name, value)| match (name.as_str(), value) {
        ("labels" | "matchLabels", Value::Object(labels)) => {
            labels.iter().filter_map(|(label, value)| Some((label.clone(), value.as_str()?.to_owned()))).collect()
        }
        (_, value) => labels(value),
    });
    let items = object.as_array().into_iter().flatten().flat_map(labels);
    below.chain(items).collect()
}

fn is_label(value: &str) -> bool {
    let is_end = |c: Option<char>| c.is_none_or(|c| c.is_ascii_alphanumeric());
    let is_inside = value.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
    value.len() <= 63 && is_inside && is_end(value.chars().next()) && is_end(value.chars().last())
}

#[test]
fn operator_and_nodes_run_the_image_of_this_version_by_default() {
    let Some(objects) = rendered("kv", &chart(), &[]) else { return };
    let operator = objects.iter().find(|object| object["kind"] == "Deployment").unwrap();
    let container = &operator["spec"]["template"]["spec"]["containers"][0];
    let image = concat!("driftkv:", env!("CARGO_PKG_VERSION"));
    assert_eq!(container["image"], image);
    let for_nodes = container["env"].as_array().unwrap().iter().find(|it| it["name"] == "DRIFTKV_OPERATOR_IMAGE");
    assert_eq!(for_nodes.unwrap()["value"], image);
}

#[test]
fn versions_as_flux_and_pipelines_make_them_are_taken() {
    let long = format!("0.1.0+{}-", "build.".repeat(12));
    for (version, app) in [("0.2.0+1", "0.1.0+sha.5"), ("0.2.0-rc.1+3f2a", long.as_str())] {
        let home = TempDir::new().unwrap();
        let (chart, out) = (chart().display().to_string(), home.path().display().to_string());
        let words = ["package", &chart, "-d", &out, "--version", version, "--app-version", app];
        if helm(&words).is_none() {
            return;
        }
        let package = home.path().join(format!("driftkv-{version}.tgz"));
        let objects = rendered("kv", &package, &["--set", "monitoring.dashboard.enabled=true"]).unwrap();
        let all: Vec<(String, String)> = objects.iter().flat_map(labels).collect();
        assert!(
            all.iter().any(|(label, value)| label == "helm.sh/chart" && value.starts_with("driftkv-0.2.0")),
            "{all:?}"
        );
        let wrong: Vec<_> = all.iter().filter(|(_, value)| !is_label(value)).collect();
        assert!(wrong.is_empty(), "{wrong:?}");
        let operator = objects.iter().find(|object| object["kind"] == "Deployment").unwrap();
        let image = operator["spec"]["template"]["spec"]["containers"][0]["image"].as_str().unwrap();
        assert!(!image.contains('+'), "{image} has no valid tag");
        let pods = operator["spec"]["template"].to_string();
        assert!(!pods.contains("helm.sh/chart"), "each version of the chart would restart the operator: {pods}");
    }
}

#[test]
fn a_release_may_be_called_as_helm_allows() {
    for name in ["2026", "1.driftkv", "a.b", &"x".repeat(53)] {
        let Some(objects) = rendered(name, &chart(), &[]) else { return };
        let service = objects.iter().find(|object| object["kind"] == "Service").unwrap();
        let service = service["metadata"]["name"].as_str().unwrap();
        let is_plain = service.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
        let starts_well = service.starts_with(|c: char| c.is_ascii_lowercase());
        assert!(is_plain && starts_well && service.len() <= 63 && !service.ends_with('-'), "{service}");
    }
}

/// For each hook, `helm test --logs` prints the log of a pod with the name of the hook, in the
/// namespace of the release.
#[test]
fn the_test_has_one_log_where_helm_looks_for_it() {
    for flags in [&[][..], &["--set", "watch.scope=namespaces,watch.namespaces={db,shop}"]] {
        let Some(objects) = rendered("kv", &chart(), flags) else { return };
        let hooks: Vec<&Value> =
            objects.iter().filter(|object| !object["metadata"]["annotations"]["helm.sh/hook"].is_null()).collect();
        let [pod] = hooks.as_slice() else { panic!("{hooks:?}") };
        assert_eq!((&pod["kind"], &pod["metadata"]["namespace"]), (&"Pod".into(), &"ops".into()));
        let account = &pod["spec"]["serviceAccountName"];
        let bound = objects.iter().filter(|object| object["kind"] == "RoleBinding");
        let bound = bound.filter(|binding| binding["subjects"][0]["name"] == *account).collect::<Vec<_>>();
        let [binding] = bound.as_slice() else { panic!("{account} has no rights") };
        assert_eq!(binding["subjects"][0]["namespace"], "ops");
        let place = if flags.is_empty() { "ops" } else { "db" };
        assert_eq!(binding["metadata"]["namespace"], place, "where the test makes its cluster");
        let words = pod["spec"]["containers"][0]["args"].as_array().unwrap();
        assert!(words.contains(&format!("--namespace={place}").into()), "{words:?}");
    }
}

/// Copies the chart to a path that does not exist yet.
fn copy_to(path: &Path) {
    let copied = Command::new("cp").arg("-r").arg(chart()).arg(path).status().unwrap();
    assert!(copied.success());
}

/// The condition `NAME.enabled` is the usual one, and Helm also gives it to the chart inside.
#[test]
fn another_chart_can_contain_it() {
    let home = TempDir::new().unwrap();
    let outer = home.path().join("outer");
    fs::create_dir_all(outer.join("charts")).unwrap();
    copy_to(&outer.join("charts/driftkv"));
    let condition = "dependencies: [{name: driftkv, version: '*', condition: driftkv.enabled}]";
    fs::write(outer.join("Chart.yaml"), format!("apiVersion: v2\nname: outer\nversion: 1.0.0\n{condition}\n")).unwrap();
    fs::write(outer.join("values.yaml"), "driftkv: {enabled: true}\n").unwrap();
    let Some(objects) = rendered("kv", &outer, &[]) else { return };
    assert!(objects.iter().any(|object| object["kind"] == "Deployment"));
}

#[test]
fn the_nodes_of_the_test_can_pull_their_image_as_the_operator_does() {
    let words = |flags: &[&str]| {
        let pods = rendered("kv", &chart(), flags)?.into_iter().find(|object| object["kind"] == "Pod");
        let words = pods.unwrap()["spec"]["containers"][0]["args"].as_array().unwrap().clone();
        Some(words.iter().find_map(|word| word.as_str()?.strip_prefix("--pods=").map(str::to_owned)))
    };
    let Some(usual) = words(&[]) else { return };
    assert_eq!(usual, None);
    let private = words(&["--set", "imagePullSecrets[0].name=registry"]).unwrap().unwrap();
    let pods: Value = serde_json::from_str(&private).unwrap();
    assert_eq!(pods["imagePullSecrets"][0]["name"], "registry");
}

/// The notes of an installation, which `helm template` does not print.
fn notes(flags: &[&str]) -> Option<String> {
    let home = TempDir::new().unwrap();
    let copy = home.path().join("driftkv");
    copy_to(&copy);
    let notes = fs::read_to_string(copy.join("templates/NOTES.txt")).unwrap();
    let object = "kind: Notes\ntext: {{ include \"notes\" . | quote }}\n";
    fs::write(copy.join("templates/notes.yaml"), format!("{{{{ define \"notes\" }}}}{notes}{{{{ end }}}}\n{object}"))
        .unwrap();
    let objects = rendered("kv", &copy, flags)?;
    let object = objects.into_iter().find(|object| object["kind"] == "Notes").unwrap();
    Some(object["text"].as_str().unwrap().to_owned())
}

#[test]
fn the_notes_keep_databases_apart_from_the_operator() {
    let Some(everywhere) = notes(&[]) else { return };
    assert!(everywhere.contains("kubectl create namespace db\n  kubectl apply -n db "), "{everywhere}");
    let some = notes(&["--set", "watch.scope=namespaces,watch.namespaces={ops,shop}"]).unwrap();
    assert!(some.contains("kubectl apply -n shop ") && !some.contains("create namespace"), "{some}");
    let only = notes(&["--set", "watch.scope=namespaces"]).unwrap();
    assert!(only.contains("kubectl apply -n ops "), "no other namespace is watched: {only}");
}

#[test]
fn names_labels_and_pod_settings_of_the_values_reach_the_objects() {
    let values = "fullnameOverride=kv,commonLabels.team=a,podLabels.mesh=b,serviceAccount.annotations.role=c,\
        extraArgs[0]=--log-level=debug,extraEnv[0].name=D,podSecurityContext.runAsUser=1000660000,\
        securityContext.readOnlyRootFilesystem=false,topologySpreadConstraints[0].maxSkew=1,networkPolicy.enabled=true";
    let Some(objects) = rendered("driftkv", &chart(), &["--set", values]) else { return };
    let of = |kind: &str| objects.iter().find(|it| it["kind"] == kind && it["metadata"]["name"] == "kv").unwrap();
    assert_eq!(of("NetworkPolicy")["metadata"]["labels"]["team"], "a");
    assert_eq!(of("ServiceAccount")["metadata"]["annotations"]["role"], "c");
    let template = &of("Deployment")["spec"]["template"];
    let (labels, pod) = (&template["metadata"]["labels"], &template["spec"]);
    assert_eq!([&labels["team"], &labels["mesh"]], ["a", "b"]);
    assert!(pod["securityContext"]["runAsUser"] == 1_000_660_000 && pod["securityContext"]["runAsNonRoot"] == true);
    assert_eq!(pod["topologySpreadConstraints"][0]["maxSkew"], 1);
    let container = &pod["containers"][0];
    assert_eq!(container["securityContext"]["readOnlyRootFilesystem"], false);
    assert_eq!(container["args"][0], "--log-level=debug");
    assert_eq!(container["env"].as_array().unwrap().last().unwrap()["name"], "D");
}
