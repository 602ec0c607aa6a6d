//! The place of a scenario: a namespace with a cluster.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::kube::{self, apply, condition, eventually, get, items, kubectl, list, look};

thread_local! {
    /// The namespaces of the scenario that runs on this thread.
    static OPEN: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// The StorageClass of the project's own cluster whose volumes every machine can use.
const ROAMING: &str = "roaming";
/// How long anything may take that has no wanted time.
pub const PATIENCE: Duration = Duration::from_secs(180);
/// An operator that has work makes a pass every second, and polls the nodes every five.
const REST: Duration = Duration::from_secs(6);

/// The image that clusters start with.
pub fn image() -> String {
    std::env::var("E2E_IMAGE").expect("E2E_IMAGE: tests/e2e/run sets it")
}

/// The image that clusters are updated to.
pub fn next_image() -> String {
    std::env::var("E2E_IMAGE_NEXT").expect("E2E_IMAGE_NEXT: tests/e2e/run sets it")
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

/// Makes a namespace that enforces the pod security level `restricted`.
pub fn restricted(namespace: &str) {
    let yaml = format!(
        "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {namespace}\n  labels: {{pod-security.kubernetes.io/enforce: restricted}}\n"
    );
    apply("default", &yaml);
}

/// The name of an object.
pub fn name(object: &Value) -> String {
    object["metadata"]["name"].as_str().unwrap_or_default().to_owned()
}

/// Describes the namespaces of a failed scenario, and deletes them unless E2E_KEEP is set.
pub fn look_back() -> String {
    let mut parts = Vec::new();
    for namespace in OPEN.take() {
        parts.push(format!("--- {namespace}"));
        for words in [
            "get kvclusters,statefulsets,pods,pvc,pdb -o wide",
            "get kvclusters -o jsonpath={.items[*].status}",
            "get events --sort-by=.lastTimestamp",
            "get pods -o jsonpath={.items[*].status.containerStatuses}",
            "logs -l app.kubernetes.io/name=driftkv --tail=12",
            "logs -l app.kubernetes.io/name=driftkv --tail=12 --previous",
        ] {
            let words: Vec<&str> = words.split(' ').chain(["-n", namespace.as_str()]).collect();
            parts.push(kube::try_kubectl(&words).out);
        }
        if std::env::var_os("E2E_KEEP").is_none() {
            kube::try_kubectl(&["delete", "namespace", &namespace, "--wait=false"]);
        }
    }
    parts.join("\n")
}

/// A namespace with a KVCluster. It is deleted when the scenario is over.
pub struct TestCluster {
    pub namespace: String,
    pub cluster: String,
    pub replicas: u32,
}

impl TestCluster {
    /// Makes the namespace, without a cluster.
    pub fn new(namespace: &str) -> TestCluster {
        let namespace = format!("e2e-{namespace}");
        // An interrupted run may have left this namespace behind.
        kubectl(&["delete", "namespace", &namespace, "--ignore-not-found", "--timeout=2m"]);
        restricted(&namespace);
        OPEN.with_borrow_mut(|open| open.push(namespace.clone()));
        TestCluster { namespace, cluster: "demo".to_owned(), replicas: 3 }
    }

    /// Makes the namespace with a cluster that is Ready.
    pub fn with_cluster(namespace: &str) -> TestCluster {
        let site = TestCluster::new(namespace);
        site.apply(&image(), "");
        site.ready(PATIENCE);
        site
    }

    /// Like [`TestCluster::with_cluster`], with volumes that every machine can use. If this Kubernetes has
    /// none, the scenario is skipped.
    pub fn with_roaming_cluster(namespace: &str) -> Option<TestCluster> {
        if get(&["storageclass", ROAMING]).is_none() {
            crate::report::skip(&format!("there is no StorageClass `{ROAMING}`, whose volumes every machine can use"));
            return None;
        }
        let site = TestCluster::new(namespace);
        site.apply_with_storage(&image(), &format!("{{size: 1Gi, className: {ROAMING}}}"), "");
        site.ready(PATIENCE);
        Some(site)
    }

    /// Applies the KVCluster, with additional lines in its spec.
    pub fn apply(&self, image: &str, spec: &str) {
        self.apply_with_storage(image, "{size: 1Gi}", spec);
    }

    /// Like [`TestCluster::apply`], with this value of `storage`.
    pub fn apply_with_storage(&self, image: &str, storage: &str, spec: &str) {
        let (cluster, replicas, spec) = (&self.cluster, self.replicas, spec.replace('\n', "\n  "));
        let yaml = format!(
            "apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {{name: {cluster}}}\nspec:\n  replicas: {replicas}\n  partitions: 64\n  \
             image: {image}\n  storage: {storage}\n  {spec}\n"
        );
        apply(&self.namespace, &yaml);
    }

    /// The KVCluster. `None`: it does not exist.
    pub fn get(&self) -> Option<Value> {
        look(&format!("/apis/driftkv.io/v1alpha1/namespaces/{}/kvclusters/{}", self.namespace, self.cluster))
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
        items(&format!(
            "/api/v1/namespaces/{}/pods?labelSelector=driftkv.io/cluster%3D{}",
            self.namespace, self.cluster
        ))
    }

    /// Any pod of the namespace, or null.
    pub fn pod(&self, name: &str) -> Value {
        look(&format!("/api/v1/namespaces/{}/pods/{name}", self.namespace)).unwrap_or_default()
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

    /// Waits until the operator has left the KVCluster alone for a while.
    pub fn rests(&self) {
        let (mut last, mut since) = (self.get(), Instant::now());
        eventually("the operator rests", PATIENCE, || {
            let now = self.get();
            if now != last {
                (last, since) = (now, Instant::now());
            }
            last.as_ref().filter(|_| since.elapsed() < REST).map_or(Ok(()), |last| Err(last["status"].to_string()))
        });
    }

    /// Checks that the operator rests, and deletes the namespace without waiting for that.
    pub fn end(&self) {
        self.rests();
        kubectl(&["delete", "namespace", &self.namespace, "--wait=false"]);
        OPEN.with_borrow_mut(|open| open.retain(|open| *open != self.namespace));
    }

    /// Deletes the namespace. Returns how long it took until it was gone.
    pub fn gone(&self) -> Duration {
        self.end();
        let (_, took) = eventually("the namespace is gone", PATIENCE, || {
            match look(&format!("/api/v1/namespaces/{}", self.namespace)) {
                None => Ok(()),
                Some(namespace) => Err(namespace["status"].to_string()),
            }
        });
        took
    }
}
