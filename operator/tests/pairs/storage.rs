//! Plays the storage drivers and the snapshot controller, with the finalizers of external-snapshotter 8.
//! Each class has a driver of its own, which makes an empty volume when it is given the snapshot of another.

use serde_json::{Value, json};

use crate::node_model::Disk;
use crate::world::{CLAIMS, Outage, POD_PROTECTION, PODS, SNAPSHOTS, VOLUMES, World, is_deleting, name, text, uid};

pub const CLASSES: [&str; 2] = ["slow", "fast"];
const CLAIM_AS_SOURCE: &str = "snapshot.storage.kubernetes.io/pvc-as-source-protection";
const SNAPSHOT_AS_SOURCE: &str = "snapshot.storage.kubernetes.io/volumesnapshot-as-source-protection";

pub fn is_ready(snapshot: &Value) -> bool {
    snapshot["status"]["readyToUse"] == true
}

fn claim_of(snapshot: &Value) -> &str {
    text(&snapshot["spec"]["source"]["persistentVolumeClaimName"])
}

impl World {
    pub fn run_volumes(&mut self) {
        for claim in self.all(CLAIMS) {
            let pod = self.get(PODS, name(&claim).trim_start_matches("data-"));
            let can_provision = !matches!(self.outage, Some(Outage::Scheduling | Outage::Provisioning));
            if is_deleting(&claim) {
                if pod.is_none_or(|pod| pod["spec"]["nodeName"].is_null()) {
                    self.set_finalizer(CLAIMS, name(&claim), POD_PROTECTION, false);
                }
            } else if claim["spec"]["volumeName"].is_null() && pod.is_some() && can_provision {
                self.provision(&claim);
            }
        }
        for volume in self.all(VOLUMES).iter().filter(|it| it["spec"]["persistentVolumeReclaimPolicy"] == "Delete") {
            let bound = &volume["spec"]["claimRef"];
            if self.get(CLAIMS, text(&bound["name"])).is_none_or(|claim| uid(&claim) != bound["uid"]) {
                self.delete(VOLUMES, name(volume));
                self.nodes.disks.remove(name(volume));
            }
        }
    }

    fn provision(&mut self, claim: &Value) {
        let (spec, volume, mut disk) = (&claim["spec"], format!("pv-{}", uid(claim)), Disk::new(self.version));
        if let Some(source) = spec["dataSource"]["name"].as_str() {
            let Some(snapshot) = self.get(SNAPSHOTS, source).filter(|it| is_ready(it) && !is_deleting(it)) else {
                return;
            };
            let (class, copy) = &self.copies[uid(&snapshot)];
            if spec["storageClassName"] == *class {
                disk = copy.clone();
            }
        }
        self.nodes.disks.insert(volume.clone(), disk);
        let bound = json!({"namespace": claim["metadata"]["namespace"], "name": name(claim), "uid": uid(claim)});
        self.create(VOLUMES, json!({"metadata": {"name": volume}, "spec": {"claimRef": bound, "persistentVolumeReclaimPolicy": "Delete"}}));
        let status = json!({"phase": "Bound", "capacity": spec["resources"]["requests"]});
        self.merge(CLAIMS, name(claim), &json!({"spec": {"volumeName": volume}, "status": status}));
    }

    pub fn run_snapshots(&mut self) {
        for snapshot in self.all(SNAPSHOTS).iter().filter(|snapshot| snapshot["outage"] != "SnapshotClass") {
            if is_deleting(snapshot) && !self.is_filling_from(name(snapshot)) {
                self.set_finalizer(SNAPSHOTS, name(snapshot), SNAPSHOT_AS_SOURCE, false);
            } else if is_deleting(snapshot) || is_ready(snapshot) {
                continue;
            } else if snapshot["status"]["creationTime"].is_null() {
                self.take(snapshot);
            } else if snapshot["outage"] != "Uploads" {
                self.merge(SNAPSHOTS, name(snapshot), &json!({"status": {"readyToUse": true}}));
            } else {
                self.merge(SNAPSHOTS, name(snapshot), &json!({"status": {"error": {"message": "the upload broke"}}}));
            }
            self.release_claim(claim_of(snapshot));
        }
    }

    /// The controller looks at unchanged snapshots only every 15 minutes.
    pub fn resync_snapshots(&mut self) {
        self.all(SNAPSHOTS).iter().for_each(|snapshot| self.release_claim(claim_of(snapshot)));
    }

    fn take(&mut self, snapshot: &Value) {
        let Some(claim) = self.get(CLAIMS, claim_of(snapshot)).filter(|claim| !is_deleting(claim)) else { return };
        let Some(disk) = self.nodes.disks.get(text(&claim["spec"]["volumeName"])).cloned() else { return };
        self.set_finalizer(SNAPSHOTS, name(snapshot), SNAPSHOT_AS_SOURCE, true);
        self.set_finalizer(CLAIMS, name(&claim), CLAIM_AS_SOURCE, true);
        let mut status = json!({"error": {"message": "the quota is used up"}});
        if snapshot["outage"] != "Snapshots" {
            self.copies.insert(uid(snapshot).to_owned(), (text(&claim["spec"]["storageClassName"]).to_owned(), disk));
            status = json!({"creationTime": self.now, "restoreSize": claim["status"]["capacity"]["storage"]});
        }
        self.merge(SNAPSHOTS, name(snapshot), &json!({"status": status}));
    }

    fn release_claim(&mut self, claim: &str) {
        if self.all(SNAPSHOTS).iter().all(|snapshot| claim_of(snapshot) != claim || is_ready(snapshot)) {
            self.set_finalizer(CLAIMS, claim, CLAIM_AS_SOURCE, false);
        }
    }

    pub fn is_filling_from(&self, snapshot: &str) -> bool {
        self.all(CLAIMS)
            .iter()
            .any(|it| it["spec"]["dataSource"]["name"] == snapshot && it["spec"]["volumeName"].is_null())
    }
}
