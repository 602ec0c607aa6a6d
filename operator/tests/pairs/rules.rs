//! What the manual promises, judged by what is in the model and not by what the operator believes.
//! Not here: that a completed backup can be restored, which `run` finds out by restoring it.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_operator::credentials::{ClusterCredentials, KEYS_FILE, REDIS_URL, database_in};
use serde_json::{Value, json};

use crate::node_model::access;
use crate::storage::is_ready;
use crate::world::{
    BACKUPS, CLAIMS, CLUSTERS, POD_PROTECTION, PODS, SNAPSHOTS, VOLUMES, World, condition, finalizers, holds,
    is_deleting, list, name, number, stem, text,
};

/// What the rules need to know of the past.
#[derive(Clone, Default)]
pub struct Memory {
    /// The names of the KVBackups that the operator has created.
    pub scheduled: BTreeSet<String>,
    /// The hashes of the tokens that are valid, and of all that ever were.
    tokens: BTreeSet<String>,
    tokens_ever: BTreeSet<String>,
    /// The database in the URL of each user's Secret.
    databases: BTreeMap<String, u32>,
}

impl World {
    /// Judges a deletion that the operator asks for.
    pub fn judge_deletion(&mut self, kind: &str, object: &Value) {
        let name = name(object);
        let objection = match kind {
            CLAIMS if finalizers(object).iter().any(|it| *it != POD_PROTECTION) => Some("a finalizer keeps it"),
            CLAIMS => {
                let volume = self.get(VOLUMES, text(&object["spec"]["volumeName"]));
                let is_lost = volume.is_some_and(|it| it["spec"]["persistentVolumeReclaimPolicy"] != "Retain");
                is_lost.then_some("its volume is not kept")
            }
            SNAPSHOTS if self.is_filling_from(name) => Some("a claim is being filled from it"),
            SNAPSHOTS if is_ready(object) => self.need_of(stem(name)),
            BACKUPS => self.need_of(name),
            PODS => self.is_needed(name).then_some("another member is away"),
            _ => None,
        };
        self.breaches.extend(objection.map(|why| format!("the operator deleted {name}, although {why}")));
    }

    fn need_of(&self, backup: &str) -> Option<&'static str> {
        let is_restoring =
            |it: &Value| it["spec"]["restoreFrom"] == backup && number(&it["status"]["layoutVersion"]) == 0;
        let is_scheduled = |backup: &str| self.memory.scheduled.contains(backup);
        let is_successor = |it: &Value| {
            name(it) > backup
                && is_scheduled(name(it))
                && holds(it, "Ready")
                && (!self.lacks_member(name(it)) || self.lacks_member(backup))
        };
        if !is_scheduled(backup) {
            Some("a person has asked for that backup")
        } else if self.all(CLUSTERS).iter().any(|cluster| is_restoring(cluster)) {
            Some("that backup is being restored")
        } else {
            (!self.all(BACKUPS).iter().any(|it| is_successor(it))).then_some("the schedule has no newer good backup")
        }
    }

    pub fn lacks_member(&self, backup: &str) -> bool {
        self.get(BACKUPS, backup).is_some_and(|backup| {
            backup["status"]["clusterSpec"]["replicas"] != list(&backup["status"]["snapshots"]).len()
        })
    }

    /// Whether this pod serves, while another member does not or lacks the data of a lost volume.
    fn is_needed(&self, pod: &str) -> bool {
        let serves = |pod: &str| self.works(pod);
        serves(pod)
            && self.nodes.disk(pod).layout.as_ref().is_some_and(|layout| {
                let mut others = layout.members.iter().filter(|member| member.name != pod);
                others.any(|member| {
                    !serves(&member.name) || layout.moves.iter().any(|slot| slot.to == member.incarnation)
                })
            })
    }

    /// Judges what a pass has left.
    pub fn judge_pass(&mut self, cluster: &str) {
        let Some(object) = self.get(CLUSTERS, cluster) else { return };
        if holds(&object, "Ready") {
            self.breaches.extend(self.unlike_spec(&object).map(|why| format!("{cluster} is Ready, but {why}")));
        }
        if holds(&object, "Secured") {
            self.require(self.is_secured(&object), || format!("{cluster} is Secured, but its nodes are not"));
        }
        self.judge_urls(cluster);
        let is_asleep = object["status"]["phase"] == "Asleep";
        self.require(!(is_asleep && holds(&object, "Scheduled")), || {
            format!("{cluster} promises backups in its sleep")
        });
        let folders = self.all(CLUSTERS).into_iter().filter_map(|it| self.secret(&format!("{}-node", name(&it))));
        let users = folders.flat_map(|folder| access(&folder).users);
        let tokens: BTreeSet<String> = users.flat_map(|user| user.tokens).map(|token| token.sha256).collect();
        let is_revived = tokens.difference(&self.memory.tokens).any(|token| self.memory.tokens_ever.contains(token));
        self.require(!is_revived, || "a revoked token is valid again".to_owned());
        self.memory.tokens_ever.extend(tokens.clone());
        self.memory.tokens = tokens;
    }

    /// A `redis-url` names a database that all nodes have, and keeps it for as long as the spec does.
    fn judge_urls(&mut self, cluster: &str) {
        let spec = self.get(CLUSTERS, cluster).unwrap()["spec"]["redis"]["databases"].clone();
        for user in ["app", "cache"] {
            let secret = format!("{cluster}-user-{user}");
            let (files, before) = (self.secret(&secret), self.memory.databases.remove(&secret));
            let Some(now) = files.map(|files| files.get(REDIS_URL).and_then(database_in)) else { continue };
            let before = before.filter(|number| list(&spec).iter().any(|it| it["number"] == *number));
            let is_named = list(&spec)
                .iter()
                .any(|it| it["number"] == json!(now) && list(&it["defaultFor"]).contains(&json!(user)));
            self.require(before.is_none() || before == now || is_named, || {
                format!("{secret} went from {before:?} to {now:?}")
            });
            let Some(number) = now else { continue };
            for pod in self.nodes.running(cluster).iter().filter_map(|pod| self.get(PODS, pod)).collect::<Vec<_>>() {
                let config = self.get("configmaps", text(&pod["spec"]["volumes"][0]["configMap"]["name"]));
                let has_it =
                    config.is_none_or(|it| text(&it["data"]["node.yaml"]).contains(&format!("number: {number},")));
                self.require(has_it, || format!("{secret} names database {number}, which {} lacks", name(&pod)));
            }
            self.memory.databases.insert(secret, number);
        }
    }

    fn unlike_spec(&self, cluster: &Value) -> Option<String> {
        let spec = &cluster["spec"];
        if spec["asleep"] == true {
            return self.nodes.running(name(cluster)).first().map(|pod| format!("{pod} runs"));
        }
        (0..number(&spec["replicas"])).map(|at| format!("{}-{at}", name(cluster))).find_map(|pod| {
            let disk = self.nodes.processes.contains_key(&pod).then(|| self.nodes.disk(&pod));
            let Some(layout) =
                disk.filter(|it| it.has_data && it.state() == "serving").and_then(|it| it.layout.as_ref())
            else {
                return Some(format!("{pod} does not serve its data"));
            };
            let (object, claim) = (self.get(PODS, &pod).unwrap(), self.get(CLAIMS, &format!("data-{pod}")).unwrap());
            let has = json!([
                layout.members.len(),
                object["spec"]["containers"][0]["image"],
                claim["spec"]["storageClassName"],
                layout.caches.iter().filter(|cache| cache.target.is_some()).count()
            ]);
            let caches = list(&spec["buckets"]).iter().filter(|bucket| bucket["evictAbove"].is_object()).count();
            (has != json!([spec["replicas"], spec["image"], spec["storage"]["className"], caches]))
                .then(|| format!("{pod} has {has}"))
        })
    }

    pub fn is_secured(&self, cluster: &Value) -> bool {
        let (spec, secret) = (&cluster["spec"]["security"], self.secret(&format!("{}-keys", name(cluster))).unwrap());
        let keys = ClusterCredentials::from_text(secret.get(KEYS_FILE).unwrap()).unwrap();
        let wanted = list(&spec["users"]).iter().map(|user| json!([user["name"], user["tokens"]]));
        let has_users = keys.users().iter().map(|user| json!([user.name, user.tokens])).eq(wanted);
        let folder = Some(keys.node_files());
        let has_folder =
            |pod: &String| self.nodes.disk(pod).is_secured && self.nodes.processes[pod].mount.folder == folder;
        let has_ca = spec["caGeneration"] == keys.ca_generation() && !keys.is_replacing_ca();
        let admin = self.secret(&format!("{}-admin", name(cluster))).unwrap();
        let has_one_token = |pod: &String| self.nodes.processes[pod].mount.accepted == [admin.get("token").unwrap()];
        has_users && has_ca && self.nodes.running(name(cluster)).iter().all(|pod| has_folder(pod) && has_one_token(pod))
    }

    /// Judges a world in which nothing has moved for a while. Each cause that is known here must be named first.
    pub fn judge_standstill(&mut self) {
        self.judge_sickness();
        for claim in self.all(CLAIMS).iter().filter(|claim| is_deleting(claim)) {
            let cluster = self.get(CLUSTERS, stem(name(claim)).trim_start_matches("data-"));
            let finalizer = finalizers(claim).into_iter().find(|finalizer| *finalizer != POD_PROTECTION);
            if let Some((cluster, finalizer)) = cluster.zip(finalizer) {
                let said = text(&condition(&cluster, "Degraded")["message"]);
                self.require(said.contains(finalizer), || {
                    format!("{finalizer} keeps a claim, but the status says: {said}")
                });
            }
        }
    }

    /// What has not converged.
    pub fn unfinished(&self) -> Option<String> {
        let of_cluster = self.all(CLUSTERS).iter().find_map(|cluster| self.unfinished_in(cluster));
        let find = |kind, is_it: fn(&Value) -> bool| {
            self.all(kind)
                .iter()
                .find(|it| is_it(it))
                .map(|it| format!("{kind}/{} is left: {}", name(it), it["status"]))
        };
        let held = self.nodes.processes.keys().find(|pod| self.nodes.disk(pod).hold.is_some());
        of_cluster
            .or_else(|| find(BACKUPS, |backup| !holds(backup, "Ready") && !holds(backup, "Stalled")))
            .or_else(|| find(SNAPSHOTS, |snapshot| !is_ready(snapshot) || is_deleting(snapshot)))
            .or_else(|| find(CLAIMS, |claim| is_deleting(claim) || finalizers(claim).len() > 1))
            .or_else(|| find(VOLUMES, |volume| volume["spec"]["persistentVolumeReclaimPolicy"] == "Retain"))
            .or_else(|| held.map(|pod| format!("{pod} is held")))
    }

    fn unfinished_in(&self, cluster: &Value) -> Option<String> {
        let said = |kind| format!("{}: {kind}: {}", name(cluster), condition(cluster, kind)["message"]);
        let reason = match text(&cluster["spec"]["security"]["mode"]) {
            "Required" => "Closed",
            "Optional" => "TokensOptional",
            _ => "Open",
        };
        let is_kept = |it: &Value| it["spec"]["cluster"] == name(cluster) && self.memory.scheduled.contains(name(it));
        let kept = self.all(BACKUPS).iter().filter(|backup| is_kept(backup) && holds(backup, "Ready")).count();
        let newest = self.all(BACKUPS).into_iter().rfind(|backup| is_kept(backup) && holds(backup, "Ready"));
        let kept = kept - usize::from(newest.is_some_and(|newest| self.lacks_member(name(&newest))));
        let is_retained = cluster["spec"]["backups"].is_null() || cluster["spec"]["backups"]["keep"] == kept;
        let is_asked = cluster["metadata"]["annotations"].to_string().contains("chaos");
        let chaos = text(&condition(cluster, "ChaosActive")["reason"]);
        let is_over = ["ChaosEnded", "ChaosCleared", if is_asked { "ChaosInvalid" } else { "" }].contains(&chaos);
        let ends = [
            ("Ready", holds(cluster, "Ready")),
            ("Secured", condition(cluster, "Secured")["reason"] == reason),
            ("Scheduled", is_retained),
            ("ChaosActive", is_over),
            (
                "Shared",
                holds(cluster, "Shared")
                    || (cluster["spec"]["regions"].is_null() && condition(cluster, "Shared").is_null()),
            ),
        ];
        ends.into_iter().find(|(_, is_reached)| !is_reached).map(|(kind, _)| said(kind))
    }
}
