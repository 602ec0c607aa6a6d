//! Plays the garbage collector, the controller of StatefulSets, the scheduler and the kubelets.

use std::collections::BTreeSet;

use driftkv_operator::controller::resources::FOLDER;
use driftkv_proto::security::folder::Files;
use k8s_openapi::api::core::v1::Secret;
use serde::Deserialize;
use serde_json::{Value, json};
use twox_hash::XxHash3_64;

use crate::node_model::Mount;
use crate::operations::Operation;
use crate::world::{
    CLAIMS, KUBELET, Outage, PODS, SECRETS, SETS, World, condition, is_deleting, list, name, number, stem, text, uid,
};

/// An image that cannot be pulled.
pub const BROKEN: &str = "broken";

fn owner(object: &Value) -> Option<&str> {
    object["metadata"]["ownerReferences"][0]["uid"].as_str()
}

impl World {
    pub fn collect_garbage(&mut self) {
        let objects = self.objects.clone();
        let alive: BTreeSet<&str> = objects.values().flat_map(|all| all.values()).map(|object| uid(object)).collect();
        for (kind, all) in &objects {
            let garbage = all.values().filter(|object| owner(object).is_some_and(|owner| !alive.contains(owner)));
            garbage.for_each(|object| self.delete(kind, name(object)));
        }
    }

    pub fn orphan_pods(&mut self, set: &str) {
        for pod in self.all(PODS).iter().filter(|pod| owner(pod) == Some(set)) {
            self.merge(PODS, name(pod), &json!({"metadata": {"ownerReferences": null}}));
        }
    }

    pub fn run_sets(&mut self) {
        for set in self.all(SETS) {
            let revision = XxHash3_64::oneshot(set["spec"]["template"].to_string().as_bytes()).to_string();
            let status = json!({"observedGeneration": set["metadata"]["generation"], "updateRevision": revision});
            self.merge(SETS, name(&set), &json!({"status": status}));
            let owners = json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name(&set), "uid": uid(&set), "controller": true}]);
            let wanted: Vec<String> =
                (0..number(&set["spec"]["replicas"])).map(|at| format!("{}-{at}", name(&set))).collect();
            for pod in self.all(PODS).iter().filter(|pod| stem(name(pod)) == name(&set)) {
                if owner(pod).is_none() {
                    self.merge(PODS, name(pod), &json!({"metadata": {"ownerReferences": owners}}));
                }
                if !wanted.iter().any(|wanted| wanted == name(pod)) {
                    self.delete(PODS, name(pod));
                }
            }
            for pod in wanted.iter().filter(|pod| self.get(PODS, pod).is_none()).collect::<Vec<_>>() {
                let metadata = json!({"name": pod, "ownerReferences": owners, "finalizers": [KUBELET],
                    "labels": {"controller-revision-hash": revision}});
                self.create_pod(&set, &metadata);
            }
        }
    }

    fn create_pod(&mut self, set: &Value, metadata: &Value) {
        let (mut pod, mut claim) = (set["spec"]["template"].clone(), set["spec"]["volumeClaimTemplates"][0].clone());
        json_patch::merge(&mut pod["metadata"], metadata);
        claim["metadata"]["name"] = json!(format!("data-{}", name(&pod)));
        if !is_deleting(&self.get(CLAIMS, name(&claim)).unwrap_or_else(|| self.create(CLAIMS, claim))) {
            self.create(PODS, pod);
        }
    }

    pub fn run_pods(&mut self) {
        // Secrets reach the running pods one by one.
        let mut may_update = self.outage != Some(Outage::SecretUpdates);
        for pod in self.all(PODS) {
            let (name, is_running) = (name(&pod), self.nodes.processes.contains_key(name(&pod)));
            if is_deleting(&pod) && self.outage != Some(Outage::Termination) {
                self.nodes.processes.remove(name);
                self.set_finalizer(PODS, name, KUBELET, false);
            } else if is_running {
                may_update = may_update && !self.mount(&pod).is_some_and(|mount| self.nodes.mount(name, mount));
                self.report(&pod, "Ready", self.passes_probe(name));
            } else if !is_deleting(&pod) {
                self.start_pod(&pod);
            }
        }
    }

    fn start_pod(&mut self, pod: &Value) {
        let (name, container) = (name(pod), &pod["spec"]["containers"][0]);
        let claim = self.get(CLAIMS, &format!("data-{name}")).filter(|claim| !is_deleting(claim));
        let volume = claim.and_then(|claim| Some(claim["spec"]["volumeName"].as_str()?.to_owned()));
        let Some(volume) =
            volume.filter(|_| self.outage != Some(Outage::Scheduling) && !self.suffers(name, Operation::Pending))
        else {
            return self.report(pod, "PodScheduled", false);
        };
        self.merge(PODS, name, &json!({"spec": {"nodeName": format!("machine-of-{name}")}}));
        self.report(pod, "Ready", false);
        let Some(mount) = self.mount(pod) else { return };
        let waiting =
            |reason| json!({"containerStatuses": [{"name": "node", "state": {"waiting": {"reason": reason}}}]});
        let status = if container["image"] == BROKEN {
            waiting("ImagePullBackOff")
        } else if self.suffers(name, Operation::Crashing) {
            waiting("CrashLoopBackOff")
        } else if self.nodes.disks[&volume].is_secured && mount.folder.is_none() {
            self.require(self.nodes.disks[&volume].state() != "serving", || {
                format!("{name} was started on closed data without TLS")
            });
            let mut status = waiting("CrashLoopBackOff");
            status["containerStatuses"][0]["lastState"] = json!({"terminated": {"exitCode": 2}});
            status
        } else {
            self.version += 1;
            if let Some(restore) = list(&container["env"]).iter().find(|it| it["name"] == "DRIFTKV_RESTORE") {
                self.nodes.disks.get_mut(&volume).unwrap().open_as_copy(text(&restore["value"]), self.version);
            }
            self.nodes.start(name, &volume, mount);
            // The model has no network, so the name of a pod serves as its address.
            json!({"phase": "Running", "podIP": name, "containerStatuses": null})
        };
        self.merge(PODS, name, &json!({"status": status}));
    }

    fn report(&mut self, pod: &Value, kind: &str, holds: bool) {
        let status = if holds { "True" } else { "False" };
        if condition(pod, kind)["status"] != status {
            let reason = if kind == "PodScheduled" { "Unschedulable" } else { "Probed" };
            let said = json!({"type": kind, "status": status, "reason": reason, "lastTransitionTime": self.now});
            self.merge(PODS, name(pod), &json!({"status": {"conditions": [said]}}));
        }
    }

    /// The Secrets of `pod` as they are now. `None`: one is missing.
    fn mount(&self, pod: &Value) -> Option<Mount> {
        let secret = |suffix| self.secret(&format!("{}-{suffix}", stem(name(pod))));
        let has_folder = list(&pod["spec"]["volumes"]).iter().any(|volume| volume["name"] == FOLDER);
        let folder = if has_folder { Some(secret("node")?) } else { None };
        Some(Mount { folder, accepted: secret("admin")?.get("accepted")?.lines().map(str::to_owned).collect() })
    }

    pub fn secret(&self, name: &str) -> Option<Files> {
        let data = Secret::deserialize(&*self.get(SECRETS, name)?).unwrap().data?;
        Some(Files(data.into_iter().map(|(name, bytes)| (name, String::from_utf8(bytes.0).unwrap())).collect()))
    }
}
