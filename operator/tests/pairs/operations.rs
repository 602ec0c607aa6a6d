//! What people do to a cluster: how each operation begins, how it fails, and how it is taken back.

use driftkv_operator::spec::API_VERSION;
use serde_json::{Value, json};

use crate::sickness::Sickness;
use crate::storage::CLASSES;
use crate::workloads::BROKEN;
use crate::world::{
    BACKUPS, CLAIMS, CLUSTERS, Outage, PODS, SECRETS, SETS, SNAPSHOTS, World, condition, is_deleting, list, name,
    number, stem, text,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Rollout,
    Grow,
    Shrink,
    Replace,
    Move,
    Backup,
    Retention,
    Restore,
    Sleep,
    Close,
    Open,
    Rotate,
    Experiment,
    Redis,
    Link,
    Cache,
    Pending,
    Crashing,
    Full,
    CutOff,
}

/// One thing that a person does to the KVCluster that an operation is about.
#[derive(Clone, Debug)]
pub enum Action {
    /// Lets one step pass.
    Wait,
    Spec(Value),
    /// Adds a bucket to the spec, or replaces the one with that name.
    Bucket(Value),
    /// Takes `security.mode` one step towards this one, because the CRD allows no leap.
    Mode(&'static str),
    ConsentToMove,
    LoseVolume,
    RotateAdminToken,
    /// Sets and removes annotations that ask for faults.
    Chaos(Value),
    Sick(Option<Sickness>),
    Create(&'static str, Value),
    DeleteBackup(String),
    DeleteCluster(String),
}

#[derive(Clone, Default)]
pub struct Script {
    pub cluster: String,
    pub actions: Vec<Action>,
    pub undo: Vec<Action>,
    /// What the person does when nothing moves any more.
    pub finally: Vec<Action>,
}

pub fn manifest(kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// The KVCluster that `kubectl driftkv restore` would create.
pub fn restored(world: &World, backup: &str, cluster: &str) -> Value {
    let snapshot = world.all(SNAPSHOTS).into_iter().find(|it| stem(name(it)) == backup).unwrap();
    let mut spec: Value = serde_json::from_str(text(&snapshot["metadata"]["annotations"]["driftkv.io/spec"])).unwrap();
    spec["restoreFrom"] = json!(backup);
    manifest("KVCluster", cluster, &spec)
}

impl Operation {
    pub const ALL: [Self; 20] = [
        Self::Rollout,
        Self::Grow,
        Self::Shrink,
        Self::Replace,
        Self::Move,
        Self::Backup,
        Self::Retention,
        Self::Restore,
        Self::Sleep,
        Self::Close,
        Self::Open,
        Self::Rotate,
        Self::Experiment,
        Self::Redis,
        Self::Link,
        Self::Cache,
        Self::Pending,
        Self::Crashing,
        Self::Full,
        Self::CutOff,
    ];

    pub fn is_sickness(self) -> bool {
        matches!(self, Self::Pending | Self::Crashing | Self::Full | Self::CutOff)
    }

    /// What makes it fail. A rollout and an experiment fail by their values instead, and a sick node fails to drain.
    pub fn outage(self, seed: u64) -> Option<Outage> {
        let of_snapshots = |turn: u64| [Outage::SnapshotClass, Outage::Snapshots, Outage::Uploads][turn as usize % 3];
        Some(match self {
            Self::Rollout | Self::Experiment | Self::Pending | Self::Crashing | Self::Full | Self::CutOff => {
                return None;
            }
            Self::Grow | Self::Restore | Self::Redis | Self::Cache => Outage::Scheduling,
            Self::Shrink | Self::Link => Outage::Moves,
            Self::Replace | Self::Move => Outage::Provisioning,
            Self::Backup => of_snapshots(seed),
            Self::Retention => of_snapshots(seed + 1),
            Self::Sleep => Outage::Termination,
            Self::Close | Self::Open | Self::Rotate => Outage::SecretUpdates,
        })
    }

    /// `label` names the image, the backup or the cluster that it brings.
    pub fn script(self, world: &World, cluster: &str, label: &str, fails: bool) -> Script {
        use Action::{ConsentToMove, Create, DeleteBackup, DeleteCluster, LoseVolume, Mode, Spec, Wait};
        let spec = &world.get(CLUSTERS, cluster).unwrap()["spec"];
        let set =
            |field: &str, value: Value| (vec![Spec(json!({field: value}))], vec![Spec(json!({field: spec[field]}))]);
        let mode = |mode| vec![Mode(mode), Wait, Mode(mode)];
        let (actions, undo) = match self {
            Self::Rollout => set("image", json!(if fails { BROKEN } else { label })),
            Self::Grow => set("replicas", json!(number(&spec["replicas"]) + 1)),
            Self::Shrink => set("replicas", json!(number(&spec["replicas"]) - 1)),
            Self::Replace => (vec![LoseVolume], vec![]),
            Self::Move => {
                let other = CLASSES.into_iter().find(|class| spec["storage"]["className"] != *class);
                let (there, back) = set("storage", json!({"className": other}));
                ([there, vec![Wait; 3], vec![ConsentToMove]].concat(), [back, vec![ConsentToMove]].concat())
            }
            Self::Backup => {
                let mut backup = manifest("KVBackup", label, &json!({"cluster": cluster}));
                backup["metadata"]["labels"] = json!({"driftkv.io/scheduled": "true"});
                (vec![Create(BACKUPS, backup)], vec![DeleteBackup(label.to_owned())])
            }
            Self::Retention => {
                let backups = json!({"schedule": world.now.strftime("%M %H %d %m *").to_string(), "keep": 1});
                (set("backups", backups).0, set("backups", Value::Null).0)
            }
            Self::Restore => {
                let oldest = world.all(BACKUPS).into_iter().find(|backup| backup["status"]["phase"] == "Completed");
                let copy = restored(world, name(&oldest.expect("a good backup is always left")), label);
                (vec![Create(CLUSTERS, copy)], vec![DeleteCluster(label.to_owned())])
            }
            Self::Sleep => set("asleep", json!(true)),
            Self::Close => (mode("Required"), mode("Disabled")),
            Self::Open => (mode("Disabled"), mode("Required")),
            Self::Rotate => {
                let (old, next) = (&spec["security"], number(&spec["security"]["caGeneration"]) + 1);
                let users = [users(next), vec![json!({"name": label, "tokens": [1]})]].concat();
                let older_manifest = set("security", json!({"users": old["users"]})).0;
                let newer_manifest = set("security", json!({"caGeneration": next, "users": users})).0;
                ([newer_manifest, vec![Action::RotateAdminToken]].concat(), older_manifest)
            }
            Self::Experiment => experiment(label, fails),
            Self::Redis => {
                let old = list(&spec["redis"]["databases"]);
                let new = json!({"number": old.len() + 1, "bucket": format!("cache-{label}"), "allow": []});
                set("redis", json!({"databases": ([&[new], old].concat())}))
            }
            Self::Link => link(),
            Self::Cache => {
                let cache = json!({"name": format!("pages-{label}"), "evictAbove": {"keys": 1_000}});
                (vec![Action::Bucket(cache.clone())], vec![Action::Bucket(json!({"name": cache["name"]}))])
            }
            Self::Pending | Self::Crashing | Self::Full | Self::CutOff => {
                let sickness =
                    Sickness { pod: format!("{cluster}-{}", world.draw(label, 3)), kind: self, drains: !fails };
                (vec![Action::Sick(Some(sickness))], vec![Action::Sick(None)])
            }
        };
        let finally = match self {
            Self::Rollout if fails => set("image", json!(label)).0,
            Self::Sleep => set("asleep", Value::Null).0,
            _ if self.is_sickness() => undo.clone(),
            _ => Vec::new(),
        };
        Script { cluster: cluster.to_owned(), actions, undo, finally }
    }
}

/// The users that every cluster has. `cache` has a right only to the databases that are added later.
pub fn users(token: u64) -> Vec<Value> {
    vec![
        json!({"name": "app", "write": ["*"], "tokens": [token]}),
        json!({"name": "cache", "write": ["cache*"], "tokens": [1]}),
    ]
}

/// The first one uses the short annotations. They stay when it has ended, as they do with people.
fn experiment(label: &str, fails: bool) -> (Vec<Action>, Vec<Action>) {
    let (name, value) = match label {
        "first" => ("chaos.driftkv.io/latency", if fails { "slow" } else { "100ms" }),
        _ => ("chaos.driftkv.io/experiment", "{for: 20s, faults: [{kind: delay, from: '*', to: '*', mean: 5ms}]}"),
    };
    let duration = (label == "first").then_some("20s");
    let [set, removed] =
        [json!({name: value, "chaos.driftkv.io/for": duration}), json!({name: null, "chaos.driftkv.io/for": null})];
    (vec![Action::Chaos(set)], vec![Action::Chaos(removed)])
}

fn link() -> (Vec<Action>, Vec<Action>) {
    let linked = json!({"region": "eu", "regions": [{"name": "us", "address": "us:7400"}],
        "buckets": [{"name": "carts", "regions": ["us"]}]});
    (vec![Action::Spec(linked)], vec![Action::Spec(json!({"regions": null, "buckets": null}))])
}

impl World {
    /// Returns false if the action has to wait.
    pub fn perform(&mut self, cluster: &str, action: &Action) -> bool {
        let Some(object) = self.get(CLUSTERS, cluster) else { return true };
        match action {
            Action::Wait => {}
            Action::Spec(spec) => self.merge(CLUSTERS, cluster, &json!({"spec": spec})),
            Action::Bucket(bucket) => {
                let others = list(&object["spec"]["buckets"]).iter().filter(|it| it["name"] != bucket["name"]);
                self.perform(cluster, &Action::Spec(json!({"buckets": Vec::from_iter(others.chain([bucket]))})));
            }
            Action::Mode(mode) => {
                let is_near = [*mode, "Optional"].contains(&text(&object["spec"]["security"]["mode"]));
                self.perform(
                    cluster,
                    &Action::Spec(json!({"security": {"mode": if is_near { mode } else { "Optional" }}})),
                );
            }
            Action::ConsentToMove => {
                let annotations = json!({"driftkv.io/replace-volumes": object["spec"]["storage"]["className"]});
                self.merge(CLUSTERS, cluster, &json!({"metadata": {"annotations": annotations}}));
            }
            Action::RotateAdminToken => {
                let patch = json!({"metadata": {"annotations": {"driftkv.io/rotate": self.version.to_string()}}});
                self.merge(SECRETS, &format!("{cluster}-admin"), &patch);
            }
            Action::Chaos(annotations) => {
                self.nodes.has_experiment = true;
                self.merge(CLUSTERS, cluster, &json!({"metadata": {"annotations": annotations}}));
            }
            Action::Sick(sickness) => self.set_sickness(sickness.clone()),
            Action::LoseVolume if self.sickness.is_some() || !self.can_lose_a_volume(&object) => return false,
            Action::LoseVolume => {
                self.delete(CLAIMS, &format!("data-{cluster}-1"));
                self.delete(PODS, &format!("{cluster}-1"));
            }
            Action::Create(kind, object) => drop(self.create(kind, object.clone())),
            Action::DeleteBackup(backup) => self.delete(BACKUPS, backup),
            Action::DeleteCluster(cluster) => {
                self.delete(CLUSTERS, cluster);
                // Pods have no owner while their StatefulSet is made again, so the manual has a person delete them.
                if self.get(SETS, cluster).is_none() {
                    let pods = self.all(PODS);
                    pods.iter().filter(|pod| stem(name(pod)) == cluster).for_each(|pod| self.delete(PODS, name(pod)));
                }
                self.claims_of(cluster).iter().for_each(|claim| self.delete(CLAIMS, name(claim)));
            }
        }
        true
    }

    /// Runs the commands that a status offers for the secured claim of a node that has left. Only a person deletes it.
    pub fn follow_advice(&mut self) {
        for cluster in self.all(CLUSTERS) {
            let said = text(&condition(&cluster, "Degraded")["message"]);
            let command =
                said.split_once("delete pvc data-").filter(|_| said.contains("while the cluster was secured"));
            if let Some((pod, _)) = command.and_then(|(_, rest)| rest.split_once(' ')) {
                self.delete(CLAIMS, &format!("data-{pod}"));
                self.delete(PODS, pod);
            }
        }
    }

    pub fn claims_of(&self, cluster: &str) -> Vec<std::sync::Arc<Value>> {
        self.all(CLAIMS).into_iter().filter(|claim| stem(name(claim)) == format!("data-{cluster}")).collect()
    }

    /// The operator asks a person about a second loss at once, and about one before it has seen the claims.
    fn can_lose_a_volume(&self, cluster: &Value) -> bool {
        let is_safe = |node: &Value| {
            self.get(CLAIMS, &format!("data-{}", text(&node["name"]))).is_some_and(|claim| {
                let has_data =
                    self.nodes.disks.get(text(&claim["spec"]["volumeName"])).is_some_and(|disk| disk.has_data);
                has_data && !is_deleting(&claim) && node["claimUid"] == claim["metadata"]["uid"]
            })
        };
        list(&cluster["status"]["nodes"]).get(..3).is_some_and(|nodes| nodes.iter().all(is_safe))
    }
}
