//! Plays the scheduler and the kubelets of one namespace: binds pods, reports them as running and
//! ready, and lets them end.
//! Invariant: one `step` moves every pod by at most one stage that a pass could notice. So the
//! number of a call means the same in every trial. `settle` waits only for the controllers.
//! Not here: what nodes answer (`nodes`).

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use driftkv_operator::controller::resources::FOLDER;
use driftkv_proto::security::folder::Files;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    Binding, ConfigMap, Node, ObjectReference, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount,
};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams,
};
use kube::{Client, Resource, ResourceExt};
use serde_json::json;

use crate::node_model::Mount;
use crate::nodes::Nodes;

/// How long the controllers of Kubernetes may take.
const SETTLE_MAX: Duration = Duration::from_secs(60);
/// How long to wait before looking again.
const LOOK: Duration = Duration::from_millis(15);
/// The number of machines. Each is in a zone of its own.
const MACHINES: u32 = 3;

/// Makes the machines that pods are bound to.
pub async fn make(client: &Client) {
    let api: Api<Node> = Api::all(client.clone());
    for number in 0..MACHINES {
        let labels = [("topology.kubernetes.io/zone".to_owned(), format!("zone-{number}"))].into();
        let metadata = ObjectMeta { name: Some(machine(number)), labels: Some(labels), ..ObjectMeta::default() };
        api.create(&PostParams::default(), &Node { metadata, ..Node::default() }).await.expect("a node");
    }
}

/// Waits until the garbage collector knows ServiceMonitors. It looks for new kinds only every 30
/// seconds.
pub async fn collector_knows_monitors(client: &Client) {
    let owners: Api<ConfigMap> = Api::namespaced(client.clone(), "default");
    let metadata = ObjectMeta { name: Some("owner".to_owned()), ..ObjectMeta::default() };
    let owner = ConfigMap { metadata, ..ConfigMap::default() };
    let owner = owners.create(&PostParams::default(), &owner).await.expect("an owner");
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("monitoring.coreos.com", "v1", "ServiceMonitor"));
    let monitors: Api<DynamicObject> = Api::namespaced_with(client.clone(), "default", &resource);
    let mut monitor = DynamicObject::new("owned", &resource).data(json!({"spec": {"selector": {}, "endpoints": []}}));
    monitor.metadata.owner_references = owner.owner_ref(&()).map(|owner| vec![owner]);
    monitors.create(&PostParams::default(), &monitor).await.expect("a monitor");
    owners.delete("owner", &DeleteParams::default()).await.expect("no owner");
    let since = Instant::now();
    while monitors.get_opt("owned").await.expect("an answer").is_some() {
        assert!(since.elapsed() < SETTLE_MAX, "the garbage collector never learned of ServiceMonitors");
        tokio::time::sleep(LOOK).await;
    }
}

fn machine(number: u32) -> String {
    format!("machine-{number}")
}

/// The kubelets of one namespace.
pub struct Machines {
    client: Client,
    namespace: String,
    nodes: Arc<Nodes>,
    next_ip: AtomicU32,
}

impl Machines {
    /// The kubelets of `namespace`.
    pub fn new(client: Client, namespace: &str, nodes: Arc<Nodes>) -> Machines {
        Machines { client, namespace: namespace.to_owned(), nodes, next_ip: AtomicU32::new(1) }
    }

    fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Waits until the controller of the StatefulSet has made all pods.
    pub async fn settle(&self) {
        let deadline = Instant::now() + SETTLE_MAX;
        while !self.is_settled().await {
            assert!(
                Instant::now() < deadline,
                "{}: the controllers do not settle: {}",
                self.namespace,
                self.scene().await
            );
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn is_settled(&self) -> bool {
        let Some(set) = self.api::<StatefulSet>().get_opt("demo").await.expect("the StatefulSet") else { return true };
        let status = set.status.clone().unwrap_or_default();
        let is_seen = status.observed_generation >= set.metadata.generation && status.update_revision.is_some();
        if set.metadata.deletion_timestamp.is_some() || !is_seen {
            return false;
        }
        let (pods, uid) = (self.pods().await, set.uid());
        let strays: Vec<&Pod> = pods.iter().filter(|pod| owner(*pod) != uid).collect();
        // Pods without an owner are about to be adopted.
        self.end(strays.iter().copied().filter(|pod| owner(*pod).is_some())).await;
        let wanted = set.spec.and_then(|spec| spec.replicas).unwrap_or_default();
        let is_wanted = |pod: &Pod| (0..wanted).any(|ordinal| pod.name_any() == format!("demo-{ordinal}"));
        self.end(pods.iter().filter(|pod| !is_wanted(pod) && pod.metadata.deletion_timestamp.is_some())).await;
        strays.is_empty() && pods.len() == usize::try_from(wanted).unwrap_or_default()
    }

    /// Waits until no object is left that belongs to another KVCluster than the one with this UID.
    pub async fn forget_all_but(&self, uid: Option<&str>) {
        let deadline = Instant::now() + SETTLE_MAX;
        loop {
            let pods = self.pods().await;
            self.end(pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_some())).await;
            let set = self.api::<StatefulSet>().get_opt("demo").await.expect("the StatefulSet");
            let set = set.and_then(|set| set.uid());
            let mut left = self.left::<StatefulSet>(uid).await + self.left::<Service>(uid).await;
            left += self.left::<ConfigMap>(uid).await + self.left::<ServiceAccount>(uid).await;
            left += self.left::<PodDisruptionBudget>(uid).await + self.left::<Secret>(uid).await;
            left += pods.iter().filter(|pod| owner(*pod) != set).count();
            if left == 0 {
                return;
            }
            assert!(Instant::now() < deadline, "{}: {left} objects of a deleted KVCluster are left", self.namespace);
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn left<K>(&self, uid: Option<&str>) -> usize
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope>
            + Clone
            + std::fmt::Debug
            + serde::de::DeserializeOwned,
        K::DynamicType: Default,
    {
        let labelled = ListParams::default().labels("driftkv.io/cluster=demo");
        let list = self.api::<K>().list(&labelled).await.expect("a list");
        list.items.iter().filter(|object| owner(*object).as_deref() != uid).count()
    }

    /// The image of every pod.
    pub async fn images(&self) -> Vec<String> {
        let containers = self.pods().await.into_iter().filter_map(|pod| pod.spec).flat_map(|spec| spec.containers);
        containers.filter_map(|container| container.image).collect()
    }

    async fn pods(&self) -> Vec<Pod> {
        let mut pods = self.api::<Pod>().list(&ListParams::default()).await.expect("the pods").items;
        pods.sort_by_key(|pod| pod.name_any());
        pods
    }

    /// The pods, the StatefulSet and the last event, for a person who must find out what is
    /// missing.
    async fn scene(&self) -> String {
        let set = self.api::<StatefulSet>().get_opt("demo").await.expect("the StatefulSet");
        let pods: Vec<String> = self.pods().await.iter().map(|pod| pod.name_any()).collect();
        let events =
            self.api::<k8s_openapi::api::core::v1::Event>().list(&ListParams::default()).await.expect("events");
        let last = events.items.into_iter().filter_map(|event| event.message).next_back();
        format!("{pods:?}, {:?}, {last:?}", set.and_then(|set| set.status))
    }

    /// Moves all pods one stage further. Returns whether anything moved.
    pub async fn step(&self) -> bool {
        let mut moved = self.nodes.step();
        let mut pods = self.pods().await;
        let going: Vec<&Pod> = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_some()).collect();
        if !going.is_empty() {
            self.end(going.iter().copied()).await;
            self.settle().await;
            pods = self.pods().await;
            moved = true;
        }
        for pod in pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
            moved |= self.advance(pod).await;
        }
        // Secrets reach running pods one by one.
        for pod in pods.iter().filter(|pod| self.nodes.runs(&pod.name_any(), &pod.uid().unwrap_or_default())) {
            if self.mount(pod).await.is_some_and(|mount| self.nodes.mount(&pod.name_any(), mount)) {
                return true;
            }
        }
        moved
    }

    /// The Secrets of `pod` as they are now, or `None` if one is missing.
    async fn mount(&self, pod: &Pod) -> Option<Mount> {
        if !self.nodes.is_guarded() {
            return Some(Mount::default());
        }
        let read = async |name| self.api::<Secret>().get_opt(name).await.expect("a Secret").as_ref().map(files);
        let has_folder = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()).any(|it| it.name == FOLDER);
        let folder = if has_folder { Some(read("demo-node").await?) } else { None };
        let accepted = read("demo-admin").await?.get("accepted")?.lines().map(str::to_owned).collect();
        Some(Mount { folder, accepted })
    }

    async fn advance(&self, pod: &Pod) -> bool {
        let (name, uid) = (pod.name_any(), pod.uid().expect("a UID"));
        if !self.nodes.runs(&name, &uid) {
            let Some(mount) = self.mount(pod).await else { return false };
            self.bind(&name).await;
            let ip = self.next_ip.fetch_add(1, Ordering::Relaxed);
            let ip = format!("10.{}.{}.{}", ip >> 16, (ip >> 8) & 255, ip & 255);
            self.nodes.start(&name, &uid, &ip, mount);
            let is_ready = self.nodes.serves(&name);
            if is_ready {
                self.nodes.set_ready(&name);
            }
            self.say(
                &name,
                json!({"phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}], "conditions": [ready(is_ready)]}),
            )
            .await;
            return true;
        }
        let is_ready = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let is_ready = is_ready.into_iter().any(|condition| condition.type_ == "Ready" && condition.status == "True");
        if is_ready || !self.nodes.serves(&name) {
            return false;
        }
        self.nodes.set_ready(&name);
        self.say(&name, json!({"conditions": [ready(true)]})).await;
        true
    }

    async fn bind(&self, pod: &str) {
        let ordinal: u32 = pod.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse().ok()).expect("an ordinal");
        // Each new pod of a node gets another machine, so that the layout needs new zones.
        let place = ordinal + self.nodes.boots(pod);
        let binding = Binding {
            metadata: ObjectMeta { name: Some(pod.to_owned()), ..ObjectMeta::default() },
            target: ObjectReference {
                api_version: Some("v1".to_owned()),
                kind: Some("Node".to_owned()),
                name: Some(machine(place % MACHINES)),
                ..ObjectReference::default()
            },
        };
        self.api::<Pod>()
            .create_subresource::<_, serde_json::Value>("binding", pod, &PostParams::default(), &binding)
            .await
            .expect("a binding");
        self.provide(pod).await;
    }

    /// Gives the claim of `pod` a volume of the size that it asks for, as a provisioner does.
    async fn provide(&self, pod: &str) {
        let (api, name) = (self.api::<PersistentVolumeClaim>(), format!("data-{pod}"));
        let claim = api.get(&name).await.expect("the claim of the pod");
        if claim.status.as_ref().and_then(|status| status.capacity.as_ref()).is_none() {
            if claim.spec.as_ref().is_some_and(|spec| spec.data_source.is_some()) {
                self.nodes.give_copy(pod);
            }
            if crate::classes::provide(&self.client, &claim, pod).await && self.nodes.boots(pod) > 0 {
                self.nodes.lose_volume(pod);
            }
            let asked = claim.spec.and_then(|spec| spec.resources).and_then(|resources| resources.requests);
            let patch = Patch::Merge(json!({"status": {"phase": "Bound", "capacity": asked}}));
            api.patch_status(&name, &PatchParams::default(), &patch).await.expect("a volume");
        }
    }

    async fn say(&self, pod: &str, status: serde_json::Value) {
        let patch = Patch::Strategic(json!({"status": status}));
        self.api::<Pod>().patch_status(pod, &PatchParams::default(), &patch).await.expect("the pod's status");
    }

    /// Ends these pods, as a kubelet does when their processes have ended.
    async fn end(&self, pods: impl Iterator<Item = &Pod>) {
        for pod in pods {
            let (name, uid) = (pod.name_any(), pod.uid().unwrap_or_default());
            self.nodes.stop(&name, &uid);
            let at_once = DeleteParams::default().grace_period(0);
            let at_once = at_once.preconditions(kube::api::Preconditions { uid: Some(uid), resource_version: None });
            match self.api::<Pod>().delete(&name, &at_once).await {
                Err(kube::Error::Api(status)) if status.code == 404 || status.code == 409 => {}
                ended => drop(ended.expect("the end of a pod")),
            }
        }
    }
}

/// The files that a pod sees of `secret`.
pub fn files(secret: &Secret) -> Files {
    let data = secret.data.iter().flatten();
    Files(data.map(|(name, bytes)| (name.clone(), String::from_utf8_lossy(&bytes.0).into_owned())).collect())
}

fn ready(is_ready: bool) -> serde_json::Value {
    json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }})
}

fn owner<K: Resource>(object: &K) -> Option<String> {
    object.owner_references().iter().find(|owner| owner.controller == Some(true)).map(|owner| owner.uid.clone())
}
