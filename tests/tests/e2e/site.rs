//! The place of a scenario: the operator as a person installs it, and a namespace with a cluster.

use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;

use crate::kube::{self, Said, apply, condition, eventually, get, helm, kubectl, list};

/// The namespaces of the current scenario.
static OPEN: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// The name of the Helm release, and its namespace.
pub const RELEASE: &str = "driftkv";
pub const HOME: &str = "driftkv-system";
/// The name and the namespace of another release, which some scenarios install instead.
pub const OTHER: &str = "e2e-other";
const DEPLOYMENT: &str = "deployment/driftkv-operator";
/// How many operators the chart installs by default: one acts, and one waits.
const OPERATORS: u32 = 2;
/// How long anything may take that has no wanted time.
pub const PATIENCE: Duration = Duration::from_secs(180);

/// The image that clusters start with.
pub fn image() -> String {
    std::env::var("E2E_IMAGE").expect("E2E_IMAGE: tests/e2e/run sets it")
}

/// The image that clusters are updated to.
pub fn next_image() -> String {
    std::env::var("E2E_IMAGE_NEXT").expect("E2E_IMAGE_NEXT: tests/e2e/run sets it")
}

/// The installed operator.
pub struct Operator;

impl Operator {
    /// Installs the chart, and waits until the operators are available.
    pub fn install() -> Operator {
        let operator = Operator;
        operator.reinstall();
        operator
    }

    /// Sets whether experiments are allowed, and waits until the operators run with that setting.
    pub fn allow_chaos(&self, is_allowed: bool) {
        let chart = chart();
        let value = format!("chaos.enabled={is_allowed}");
        helm(&["upgrade", RELEASE, &chart, "-n", HOME, "--reuse-values", "--set", &value, "--wait", "--timeout", "2m"]);
    }

    /// Installs this version of the chart, whether or not another version is installed.
    pub fn reinstall(&self) {
        println!("{}", install(RELEASE, HOME, &chart(), &["--take-ownership"]));
    }

    /// Brings the installation back to its first state after a failed scenario.
    pub fn restore(&self) {
        kube::run("helm", &["uninstall", OTHER, "-n", OTHER, "--ignore-not-found", "--wait", "--timeout", "2m"], "");
        kubectl(&["delete", "namespace", OTHER, "--ignore-not-found", "--wait=false"]);
        self.reinstall();
        self.resume();
    }

    /// Starts as many operators as the chart installs.
    pub fn resume(&self) {
        self.scale(OPERATORS);
    }

    /// Changes the number of operators, and waits until they run.
    pub fn scale(&self, replicas: u32) {
        kubectl(&["scale", "-n", HOME, DEPLOYMENT, &format!("--replicas={replicas}")]);
        eventually("the operators are as many as asked for", PATIENCE, || {
            let pods = self.pods();
            if pods.len() == replicas as usize { Ok(()) } else { Err(format!("{} pods", pods.len())) }
        });
        kubectl(&["rollout", "status", "-n", HOME, DEPLOYMENT, "--timeout=2m"]);
    }

    /// The names of the operators' pods.
    pub fn pods(&self) -> Vec<String> {
        let pods = list(&["pods", "-n", HOME, "-l", "app.kubernetes.io/name=driftkv-operator"]);
        pods.iter().map(name).collect()
    }

    /// Kills the operator in the pod `name`. Returns whether its process ran on this machine.
    ///
    /// If so, the operator had no chance to give its lease back. Otherwise Kubernetes ends the pod.
    pub fn kill(&self, name: &str) -> bool {
        let is_killed = signalled("-9", &format!("DRIFTKV_OPERATOR_IDENTITY={name}"));
        // Delete the pod at once, before its process is started again under the same name.
        kubectl(&["delete", "pod", name, "-n", HOME, "--force", "--grace-period=0"]);
        is_killed
    }

    /// How many passes all operators have made.
    pub fn passes(&self) -> u64 {
        let page = |pod: &String| {
            let path = format!("/api/v1/namespaces/{HOME}/pods/{pod}:8080/proxy/metrics");
            kube::counted(&kubectl(&["get", "--raw", &path]), "driftkv_operator_passes_total ", "")
        };
        self.pods().iter().map(page).sum()
    }

    /// The last log lines of the operators.
    pub fn log(&self) -> String {
        let words = ["logs", "-n", HOME, "-l", "app.kubernetes.io/name=driftkv-operator", "--tail=20"];
        kube::try_kubectl(&words).out
    }
}

/// The path of the chart.
pub fn chart() -> String {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../charts/driftkv").display().to_string()
}

/// Installs or upgrades a release, which must succeed. Returns what helm printed.
pub fn install(release: &str, namespace: &str, chart: &str, flags: &[&str]) -> String {
    let said = try_install(release, namespace, chart, flags);
    assert!(said.is_ok, "helm upgrade --install {release} {chart}: {}", said.error);
    said.out
}

/// Like [`install`], but may fail.
pub fn try_install(release: &str, namespace: &str, chart: &str, flags: &[&str]) -> Said {
    let image = image();
    let (repository, tag) = image.rsplit_once(':').expect("E2E_IMAGE has a tag");
    let (repository, tag) = (format!("image.repository={repository}"), format!("image.tag={tag}"));
    restricted(namespace);
    let words = ["upgrade", "--install", release, chart, "-n", namespace, "--set", &repository, "--set", &tag];
    kube::run("helm", &[&words[..], &["--wait", "--timeout", "2m"], flags].concat(), "")
}

/// Signals all processes on this machine that have `variable` in their environment. Returns whether
/// there was one.
pub fn signalled(signal: &str, variable: &str) -> bool {
    let processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let has = |process: &std::fs::DirEntry| {
        let environment = std::fs::read(process.path().join("environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|entry| entry == variable.as_bytes())
    };
    let ours: Vec<String> =
        processes.filter(has).filter_map(|process| process.file_name().into_string().ok()).collect();
    ours.iter().all(|pid| kube::run("kill", &[signal, pid], "").is_ok) && !ours.is_empty()
}

/// Deletes the namespaces that scenarios left open.
pub fn close() {
    for namespace in std::mem::take(&mut *OPEN.lock().unwrap()) {
        kube::try_kubectl(&["delete", "namespace", &namespace, "--wait=false"]);
    }
}

/// Makes a namespace that enforces the pod security level `restricted`.
fn restricted(namespace: &str) {
    let yaml = format!(
        "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {namespace}\n  labels: {{pod-security.kubernetes.io/enforce: restricted}}\n"
    );
    apply("default", &yaml);
}

/// The name of an object.
pub fn name(object: &Value) -> String {
    object["metadata"]["name"].as_str().unwrap_or_default().to_owned()
}

/// Prints the state of a failed scenario's namespaces, and deletes them unless E2E_KEEP is set.
pub fn look_back() {
    for namespace in std::mem::take(&mut *OPEN.lock().unwrap()) {
        println!("--- {namespace}");
        for words in [
            "get kvclusters,statefulsets,pods,pvc,pdb -o wide",
            "get kvclusters -o jsonpath={.items[*].status}",
            "get events --sort-by=.lastTimestamp",
            "get pods -o jsonpath={.items[*].status.containerStatuses}",
            "logs -l app.kubernetes.io/name=driftkv --tail=12",
            "logs -l app.kubernetes.io/name=driftkv --tail=12 --previous",
        ] {
            let words: Vec<&str> = words.split(' ').chain(["-n", namespace.as_str()]).collect();
            println!("{}", kube::try_kubectl(&words).out);
        }
        if std::env::var_os("E2E_KEEP").is_none() {
            kube::try_kubectl(&["delete", "namespace", &namespace, "--wait=false"]);
        }
    }
}

/// A namespace with a KVCluster. It is deleted when the scenario is over.
pub struct Site {
    pub namespace: String,
    pub cluster: String,
    pub replicas: u32,
}

impl Site {
    /// Makes the namespace, without a cluster.
    pub fn new(namespace: &str) -> Site {
        let namespace = format!("e2e-{namespace}");
        // An interrupted run may have left this namespace behind.
        kubectl(&["delete", "namespace", &namespace, "--ignore-not-found", "--timeout=2m"]);
        restricted(&namespace);
        OPEN.lock().unwrap().push(namespace.clone());
        Site { namespace, cluster: "demo".to_owned(), replicas: 3 }
    }

    /// The site of an earlier scenario, if it still exists with its cluster.
    pub fn left(namespace: &str, replicas: u32) -> Option<Site> {
        let namespace = format!("e2e-{namespace}");
        let is_open = OPEN.lock().unwrap().contains(&namespace);
        let site = Site { namespace, cluster: "demo".to_owned(), replicas };
        (is_open && site.get().is_some()).then_some(site)
    }

    /// Makes the namespace with a cluster that is Ready.
    pub fn with_cluster(namespace: &str) -> Site {
        let site = Site::new(namespace);
        site.apply(&image(), "");
        site.ready(PATIENCE);
        site
    }

    /// Applies the KVCluster, with additional lines in its spec.
    pub fn apply(&self, image: &str, spec: &str) {
        let (cluster, replicas, spec) = (&self.cluster, self.replicas, spec.replace('\n', "\n  "));
        let yaml = format!(
            "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {{name: {cluster}}}\nspec:\n  replicas: {replicas}\n  partitions: 64\n  \
             image: {image}\n  storage: {{size: 1Gi}}\n  {spec}\n"
        );
        apply(&self.namespace, &yaml);
    }

    /// The KVCluster. `None`: it does not exist.
    pub fn get(&self) -> Option<Value> {
        get(&["kvcluster", &self.cluster, "-n", &self.namespace])
    }

    /// The KVCluster, which must exist.
    pub fn seen(&self) -> Value {
        self.get().expect("the KVCluster is there")
    }

    /// Waits until the cluster is Ready with its newest spec. Returns how long that took.
    pub fn ready(&self, within: Duration) -> Duration {
        let (_, took) = eventually(&format!("{} is Ready", self.namespace), within, || {
            let object = self.seen();
            let is_current = object["metadata"]["generation"] == object["status"]["observedGeneration"];
            match condition(&object, "Ready") {
                Some((status, _)) if status == "True" && is_current => Ok(()),
                _ => Err(object["status"].to_string()),
            }
        });
        took
    }

    /// Waits until the condition `kind` has this status. Returns its reason.
    pub fn says(&self, kind: &str, status: &str, within: Duration) -> String {
        let (reason, _) = eventually(&format!("{kind} is {status}"), within, || match condition(&self.seen(), kind) {
            Some((is, reason)) if is == status => Ok(reason),
            other => Err(format!("{other:?}")),
        });
        reason
    }

    /// The pods of the cluster.
    pub fn pods(&self) -> Vec<Value> {
        let label = format!("driftkv.io/cluster={}", self.cluster);
        list(&["pods", "-n", &self.namespace, "-l", &label])
    }

    /// The number of volumes of the cluster.
    pub fn claims(&self) -> usize {
        let label = format!("driftkv.io/cluster={}", self.cluster);
        list(&["pvc", "-n", &self.namespace, "-l", &label]).len()
    }

    /// The PersistentVolume of a node.
    pub fn volume(&self, ordinal: u32) -> Value {
        let claim = get(&["pvc", &format!("data-{}-{ordinal}", self.cluster), "-n", &self.namespace]).expect("a claim");
        get(&["pv", claim["spec"]["volumeName"].as_str().expect("a bound claim")]).expect("a volume")
    }

    /// The name and the UID of each pod.
    pub fn uids(&self) -> Vec<(String, String)> {
        let uid = |pod: &Value| pod["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
        self.pods().iter().map(|pod| (name(pod), uid(pod))).collect()
    }

    /// What identifies a ring: the cluster id, and the incarnation of every node.
    pub fn ring(&self) -> (Value, Vec<Value>) {
        let status = self.seen()["status"].clone();
        let nodes = status["nodes"].as_array().cloned().unwrap_or_default();
        (status["clusterId"].clone(), nodes.iter().map(|node| node["incarnation"].clone()).collect())
    }

    /// The client addresses of all nodes.
    pub fn endpoints(&self) -> Vec<String> {
        let (cluster, namespace) = (&self.cluster, &self.namespace);
        (0..self.replicas).map(|node| format!("{cluster}-{node}.{cluster}-nodes.{namespace}.svc:7400")).collect()
    }

    /// Waits until this is the only KVCluster in Kubernetes, and no namespace is being deleted.
    pub fn alone(&self) {
        eventually("nothing else is there", PATIENCE, || {
            let clusters = list(&["kvclusters", "-A"]).len();
            let going = list(&["namespaces"]).iter().filter(|space| space["status"]["phase"] == "Terminating").count();
            let seen = format!("{clusters} clusters, {going} namespaces that are about to go");
            if clusters == 1 && going == 0 { Ok(()) } else { Err(seen) }
        });
    }

    /// Deletes the namespace, without waiting.
    pub fn end(&self) {
        kubectl(&["delete", "namespace", &self.namespace, "--wait=false"]);
        OPEN.lock().unwrap().retain(|open| *open != self.namespace);
    }

    /// Deletes the namespace. Returns how long it took until it was gone.
    pub fn gone(&self) -> Duration {
        self.end();
        let (_, took) = eventually("the namespace is gone", PATIENCE, || match get(&["namespace", &self.namespace]) {
            None => Ok(()),
            Some(namespace) => Err(namespace["status"].to_string()),
        });
        took
    }
}
