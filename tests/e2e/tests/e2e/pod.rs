//! Runs `driftkv` inside Kubernetes, where the nodes have their names and NetworkPolicies apply.

use std::process::Command;

use serde_json::{Value, json};

use crate::kube::{Said, apply, eventually, run_command};
use crate::site::{PATIENCE, TestCluster, image};

/// A pod that runs `driftkv` with these words against `endpoints`.
pub fn command_pod(name: &str, words: &str, endpoints: &[String]) -> Value {
    let endpoints = endpoints.iter().map(|address| format!("--endpoint={address}"));
    let arguments: Vec<String> = words.split_whitespace().map(str::to_owned).chain(endpoints).collect();
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
        "spec": {
            "restartPolicy": "Never", "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 20,
            "securityContext": {"runAsNonRoot": true, "runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532,
                "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "driftkv", "image": image(), "imagePullPolicy": "IfNotPresent",
                "command": ["/usr/local/bin/driftkv"], "args": arguments,
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
                    "readOnlyRootFilesystem": true},
            }],
        },
    })
}

/// A pod that has the admin token, and stays so that commands can be run in it.
pub struct Terminal<'a> {
    site: &'a TestCluster,
    name: &'a str,
}

impl<'a> Terminal<'a> {
    /// A pod with the labels that the operator's NetworkPolicy lets through to the admin port.
    pub fn of_laboratory(site: &'a TestCluster) -> Terminal<'a> {
        let labels = json!({"app.kubernetes.io/name": "driftkv-lab", "driftkv.io/lab-cluster": site.cluster});
        Terminal::open(site, "laboratory", labels)
    }

    /// A pod without labels.
    pub fn unlabelled(site: &'a TestCluster) -> Terminal<'a> {
        Terminal::open(site, "unlabelled", json!({}))
    }

    /// A pod that runs already, such as `deployment/shop`.
    pub fn of_running(site: &'a TestCluster, name: &'a str) -> Terminal<'a> {
        Terminal { site, name }
    }

    fn open(site: &'a TestCluster, name: &'a str, labels: Value) -> Terminal<'a> {
        let hosts: Vec<String> = site.endpoints().iter().map(|address| address.replace(":7400", "")).collect();
        let mut pod = command_pod(name, "status --watch=60s", &[]);
        pod["metadata"]["labels"] = labels;
        pod["spec"]["containers"][0]["env"] = json!([
            {"name": "DRIFTKV_ENDPOINTS", "value": hosts.join(",")},
            {"name": "DRIFTKV_ADMIN_TOKEN",
                "valueFrom": {"secretKeyRef": {"name": format!("{}-admin", site.cluster), "key": "token"}}},
        ]);
        apply(&site.namespace, &pod.to_string());
        // A NetworkPolicy lets a pod through only after Kubernetes has published its address.
        eventually(&format!("{name} runs"), PATIENCE, || match site.pod(name)["status"].clone() {
            status if status["phase"] == "Running" && status["podIP"].is_string() => Ok(()),
            status => Err(status.to_string()),
        });
        Terminal { site, name }
    }

    /// Runs `driftkv` with these words and this input. Returns its exit code and what it printed.
    pub fn driftkv(&self, words: &str, input: &str) -> (i32, Said) {
        let exec = ["exec", "-i", "-n", &self.site.namespace, self.name, "--", "/usr/local/bin/driftkv"];
        run_command(Command::new("kubectl").args(exec).args(words.split(' ')), input)
    }
}
