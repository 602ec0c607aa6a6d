//! The objects of one run: a Job whose pod does the run, and what the Job owns. That is the
//! experiment, and an identity that may only read and annotate this one KVCluster.
//! Invariants: everything but the Job belongs to the Job. The Job is deleted by itself when it is
//! over, so a command that dies leaves nothing. The pod satisfies the pod security level
//! `restricted`.

use driftkv_kubectl::credentials::admin_secret;
use driftkv_operator::crd::{LAB, LABEL_LAB_CLUSTER};
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

/// The only container of the pod.
pub const CONTAINER: &str = "lab";
/// The program in the image.
pub const PROGRAM: &str = "/usr/local/bin/driftkv";
/// Where the run's files are in the pod.
pub const OUT: &str = "/run/lab/out";
/// Where the experiment is in the pod.
const SPEC_DIR: &str = "/etc/driftkv-lab";
/// Where the admin Secret is in the pod.
const CREDENTIALS_DIR: &str = "/etc/driftkv-credentials";
const SPEC: &str = "spec.yaml";
/// How long a finished Job stays, so that a person can look at it.
pub const KEPT_S: u32 = 600;
/// How long a run may take to heal what it injected after it is told to stop.
const GRACE_S: u32 = 30;

/// The facts from which the objects of a run are made.
pub struct Run<'a> {
    /// The name of all objects.
    pub name: &'a str,
    /// The name of the KVCluster.
    pub cluster: &'a str,
    /// The image of the pod.
    pub image: &'a str,
    /// The name of the cell.
    pub cell: &'a str,
    /// Seed of the run's plan and its faults.
    pub seed: u64,
    /// Number that identifies the run in the experiments that it asks for.
    pub run: u64,
    /// The resolved experiment file.
    pub spec: &'a str,
    /// How long the run may take, in seconds.
    pub longest_s: u64,
    /// A pod of the cluster. The pod of the run is placed like it.
    pub like: &'a Pod,
    /// Whether the nodes may speak TLS.
    pub has_keys: bool,
}

impl Run<'_> {
    fn labels(&self) -> Value {
        json!({
            "app.kubernetes.io/name": LAB, "app.kubernetes.io/managed-by": LAB, (LABEL_LAB_CLUSTER): self.cluster,
        })
    }

    /// The Job, suspended. The objects that it needs belong to it, so they are made after it.
    pub fn job(&self) -> Value {
        let of = json!({"driftkv.io/cell": self.cell, "driftkv.io/seed": self.seed.to_string()});
        json!({
            "metadata": {"name": self.name, "labels": self.labels(), "annotations": of},
            "spec": {
                "suspend": true, "backoffLimit": 0, "completions": 1, "parallelism": 1,
                "activeDeadlineSeconds": self.longest_s, "ttlSecondsAfterFinished": KEPT_S,
                "template": {"metadata": {"labels": self.labels()}, "spec": self.pod()},
            },
        })
    }

    fn pod(&self) -> Value {
        let like = self.like.spec.clone().unwrap_or_default();
        // Some Kubernetes choose the users of a namespace. They have accepted those of the nodes.
        let user = like.security_context.clone().unwrap_or_default();
        let (seed, run) = (self.seed.to_string(), self.run.to_string());
        let words = [
            "lab",
            "job",
            "--spec",
            &format!("{SPEC_DIR}/{SPEC}"),
            &format!("--cell={}", self.cell),
            "--seed",
            &seed,
            "--run",
            &run,
            "--cluster",
            self.cluster,
            "--out",
            OUT,
        ];
        let mut mounts = vec![
            json!({"name": "spec", "mountPath": SPEC_DIR, "readOnly": true}),
            json!({"name": "out", "mountPath": "/run/lab"}),
        ];
        let mut volumes =
            vec![json!({"name": "spec", "configMap": {"name": self.name}}), json!({"name": "out", "emptyDir": {}})];
        let secret = admin_secret(self.cluster);
        // A mounted Secret follows a new token or CA. The images of earlier releases know only the variable.
        let variable = if self.has_keys {
            mounts.push(json!({"name": "credentials", "mountPath": CREDENTIALS_DIR, "readOnly": true}));
            volumes.push(json!({"name": "credentials", "secret": {"secretName": secret}}));
            json!({"name": "DRIFTKV_CREDENTIALS", "value": CREDENTIALS_DIR})
        } else {
            let token = json!({"secretKeyRef": {"name": secret, "key": "token", "optional": true}});
            json!({"name": "DRIFTKV_ADMIN_TOKEN", "valueFrom": token})
        };
        json!({
            "restartPolicy": "Never", "terminationGracePeriodSeconds": GRACE_S, "serviceAccountName": self.name,
            "imagePullSecrets": like.image_pull_secrets, "nodeSelector": like.node_selector, "tolerations": like.tolerations,
            "securityContext": {
                "runAsNonRoot": true, "runAsUser": user.run_as_user, "runAsGroup": user.run_as_group, "fsGroup": user.fs_group,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [{
                "name": CONTAINER, "image": self.image, "imagePullPolicy": "IfNotPresent", "command": [PROGRAM], "args": words,
                "env": [variable],
                "resources": {"requests": {"cpu": "200m", "memory": "256Mi"}},
                "securityContext": {
                    "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true,
                },
                "volumeMounts": mounts,
            }],
            "volumes": volumes,
        })
    }

    /// The objects that the Job with the UID `owner` needs: the experiment, the identity and its
    /// permissions.
    pub fn belongings(&self, owner: &str) -> [Value; 4] {
        let owners = json!([{"apiVersion": "batch/v1", "kind": "Job", "name": self.name, "uid": owner}]);
        let metadata = json!({"name": self.name, "labels": self.labels(), "ownerReferences": owners});
        let rules = json!([{
            "apiGroups": ["driftkv.io"], "resources": ["kvclusters"], "resourceNames": [self.cluster], "verbs": ["get", "patch"],
        }]);
        let role = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": self.name});
        [
            json!({"metadata": metadata, "data": {SPEC: self.spec}}),
            json!({"metadata": metadata}),
            json!({"metadata": metadata, "rules": rules}),
            json!({"metadata": metadata, "roleRef": role, "subjects": [{"kind": "ServiceAccount", "name": self.name}]}),
        ]
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use k8s_openapi::api::batch::v1::Job;
    use k8s_openapi::api::core::v1::Pod;
    use serde_json::{Value, json};

    use super::Run;

    fn objects(like: &Pod) -> (Value, [Value; 4]) {
        let run = Run {
            name: "driftkv-lab-1",
            cluster: "demo",
            image: "driftkv:1",
            cell: "r-1",
            seed: 7,
            run: 1,
            spec: "name: x",
            longest_s: 90,
            like,
            has_keys: true,
        };
        (run.job(), run.belongings("uid"))
    }

    #[test]
    fn the_pod_is_placed_as_the_nodes_are_and_may_do_no_more_than_it_must() {
        let like = json!({"spec": {"containers": [], "imagePullSecrets": [{"name": "mine"}], "nodeSelector": {"disk": "fast"},
            "securityContext": {"runAsUser": 1_000_680_000, "fsGroup": 1_000_680_000}}});
        let (job, [_, _, role, _]) = objects(&serde_json::from_value(like).unwrap());
        let pod = &job["spec"]["template"]["spec"];
        assert_eq!(
            (&pod["imagePullSecrets"][0]["name"], &pod["nodeSelector"]["disk"]),
            (&json!("mine"), &json!("fast"))
        );
        assert_eq!(pod["securityContext"]["runAsUser"], 1_000_680_000);
        let container = &pod["containers"][0]["securityContext"];
        assert_eq!(container["capabilities"], json!({"drop": ["ALL"]}));
        assert_eq!(role["rules"][0]["resourceNames"], json!(["demo"]), "of no other cluster");
        let _: Job = serde_json::from_value(job).unwrap();
    }

    #[test]
    fn all_that_is_made_goes_with_the_job_and_the_job_goes_by_itself() {
        let (job, belongings) = objects(&Pod::default());
        assert!(belongings.iter().all(|object| object["metadata"]["ownerReferences"][0]["uid"] == "uid"));
        assert!(job["spec"]["ttlSecondsAfterFinished"].is_u64() && job["spec"]["activeDeadlineSeconds"] == 90);
        assert_eq!(job["spec"]["suspend"], true, "what it needs is not there yet");
    }
}
