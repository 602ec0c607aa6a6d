//! Reads everything that a pass needs to know about one cluster, once, at its beginning.
//! Invariants: every read goes to the API server or to a node, never to a cache, so no decision
//! rests on old facts. What could not be read is absent from [`Observed`], and absent never means
//! done.
//! Not here: what follows from it (`plan`).

mod absent;
mod events;
mod pods;
#[cfg(test)]
mod tests;
mod volumes;

use std::collections::BTreeMap;

use driftkv_admin::NodeState;
use driftkv_admin::health::health_of;
use driftkv_admin::regions::GiveUp;
use driftkv_proto::ADMIN_PORT;
use driftkv_proto::v1::{Health, Layout, StatusReply};
use futures_util::future::{join_all, try_join_all};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, DynamicObject, ListParams};
use kube::core::TypeMeta;
use kube::{Client, ResourceExt};
use serde_json::Value;

use super::clock::Clock;
use super::drains::ClusterId;
use super::error::{Error, call, call_opt};
use super::kind::Kind;
use super::names::{ANNOTATION_REPLACE, LABEL_CLUSTER, LABEL_ZONE, MANAGER, Names, hex};
use super::nodes::NodeAdmin;
use super::resources::{Objection, Wanted};
use super::retained::{self, RetainedVolumes};
use crate::crd::{KVCluster, ZoneSource};

pub use pods::{PodView, RESTARTED_AT};
pub use volumes::{ResizeProblem, VolumeView, all_claims, class_exists};

/// An object that exists on the API server.
#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    /// The kind of the object.
    pub kind: Kind,
    /// The name of the object.
    pub name: String,
    /// The UID, which tells this object from others of the same name.
    pub uid: String,
    /// The version of the object that was read.
    pub resource_version: String,
    /// Whether its labels say that this operator manages it for this cluster.
    pub is_labelled: bool,
    /// The UID of the object that controls it.
    pub owner: Option<String>,
    /// Whether the object is being deleted.
    pub is_deleting: bool,
    /// The whole object.
    pub body: Value,
}

/// The zone of a pod, and where its name comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Zone {
    /// The name of the zone.
    pub name: String,
    /// Where the name comes from.
    pub source: ZoneSource,
}

/// The machine of each pod, by the name of the pod.
pub type Machines = BTreeMap<String, String>;

/// A snapshot of everything that concerns one cluster.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    /// Objects with the labels of the cluster, and objects with names that the cluster needs.
    pub objects: Vec<Found>,
    /// Kinds that this Kubernetes does not offer.
    pub kinds_absent: Vec<Kind>,
    /// The pods of the StatefulSet, by ordinal.
    pub pods: BTreeMap<u32, PodView>,
    /// Why other pods do not exist, by ordinal. Pods that are on their way are absent here, too.
    pub absent: BTreeMap<u32, String>,
    /// The volumes of the nodes by ordinal. They are read only while the cluster is not Ready.
    /// `None`: they were not read.
    pub volumes: Option<BTreeMap<u32, VolumeView>>,
    /// The answers of the nodes by ordinal. Nodes that did not answer are absent.
    pub nodes: BTreeMap<u32, StatusReply>,
    /// Why the other nodes did not answer, by ordinal.
    pub silent: BTreeMap<u32, String>,
    /// The newest layout that any node holds, but for nodes that are retired or being restored.
    pub layout: Option<Layout>,
    /// The zones of the pods by ordinal. They are read only while a node is empty, while the status does not
    /// say where zones come from, and if a pod has moved to another machine.
    pub zones: BTreeMap<u32, Zone>,
    /// Why objects cannot be as the spec says.
    pub objections: Vec<Objection>,
    /// Whether the Secret that pods mount is gone with the keys, so that no new pod could start.
    pub is_node_secret_lost: bool,
    /// Why the Secrets of other regions did not reach the nodes.
    pub region_secret_problems: Vec<String>,
    /// The users whose `redis-url` has kept another database than a new one would name, with its number.
    pub kept_databases: Vec<(String, u32)>,
    /// Whether each cluster that the spec gives up, and that the layout still has, may go now.
    pub give_ups: BTreeMap<ClusterId, GiveUp>,
    /// What replacing volumes needs to know. `None`: nobody has asked for that, or volumes were not read.
    pub retained: Option<RetainedVolumes>,
    /// Whether the StorageClass of the spec exists. It is read only before a restore, and while a claim has another
    /// class. `None`: it was not read, or the operator may not read it.
    pub has_class: Option<bool>,
}

impl Observed {
    /// The object of this kind and name, if it exists.
    pub fn object(&self, kind: Kind, name: &str) -> Option<&Found> {
        self.objects.iter().find(|found| found.kind == kind && found.name == name)
    }

    /// What keeps the node of this pod from taking writes, although it runs. Every rule of the operator goes by this.
    ///
    /// A minority with its quorum takes writes. A stall counts once it has lasted long enough to fail the probe.
    pub fn sickness(&self, ordinal: u32) -> Option<Health> {
        if self.silent.get(&ordinal).is_some_and(|why| why.contains(Health::STALLED_ERROR)) {
            return self.pods.get(&ordinal).filter(|pod| !pod.is_ready).map(|_| Health::Stalled);
        }
        if self.pods.get(&ordinal).is_some_and(|pod| pod.is_ready && self.stays_silent(pod)) {
            return Some(Health::CutOff);
        }
        let node = self.nodes.get(&ordinal).filter(|node| node.state() == NodeState::Serving)?;
        Some(health_of(node)).filter(|health| *health > Health::InMinority)
    }

    /// Whether the node of this pod has missed more than one answer, so that nothing urgent should wait for it.
    ///
    /// Readiness cannot tell. A full node is unready, and one without a network passes the probe of its own machine.
    pub fn stays_silent(&self, pod: &PodView) -> bool {
        // A node in a minority misses the healthy ones too, and the operator may be on its side.
        let has_majority =
            |node: &StatusReply| 2 * node.peers.iter().filter(|it| it.is_reachable).count() >= node.peers.len();
        let serving = self.nodes.values().filter(|node| node.state() == NodeState::Serving && has_majority(node));
        let views: Vec<_> = serving.flat_map(|node| &node.peers).filter(|peer| peer.name == pod.name).collect();
        let is_missed = views.iter().all(|peer| !peer.is_reachable || peer.health() == Health::Stalled);
        let is_known = pod.is_late || (pod.is_ready && !pod.is_deleting && !views.is_empty());
        !self.nodes.contains_key(&pod.ordinal) && is_missed && is_known
    }

    /// Whether this pod counts towards the quorum of a write.
    pub fn works(&self, pod: &PodView) -> bool {
        pod.is_ready && !pod.is_deleting && self.sickness(pod.ordinal).is_none()
    }
}

/// What is known of a cluster already, so that it need not be read again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Known {
    /// Where zones come from.
    pub zones: bool,
    /// The machines of pods whose zones the layout has.
    pub machines: Machines,
    /// That the volumes are as the current spec says.
    pub volumes: bool,
}

impl Known {
    /// What the status of `cluster` says.
    pub fn of(cluster: &KVCluster) -> Known {
        let Some(status) = &cluster.status else { return Known::default() };
        let is_ready = status.conditions.iter().any(|condition| {
            condition.type_ == "Ready"
                && condition.status == "True"
                && condition.observed_generation == cluster.metadata.generation
        });
        // An earlier operator has not recorded the claims, and an older CRD has no place for them.
        let has_claims = status.replicas.is_none() || status.nodes.iter().any(|node| node.claim_uid.is_some());
        let volumes = is_ready && has_claims && status.volume_size.is_some();
        Known { zones: status.zones_from.is_some(), machines: Machines::new(), volumes }
    }

    /// Whether `pod` runs where it ran before, or nowhere yet.
    fn is_at_home(&self, pod: &PodView) -> bool {
        pod.machine.is_none() || pod.machine.as_ref() == self.machines.get(&pod.name)
    }
}

/// Reads the objects, pods and nodes of one cluster, except for what is `known`.
///
/// Errors: only those of the API server. A node that does not answer is recorded in
/// [`Observed::silent`].
pub async fn observe(
    client: &Client,
    admin: &dyn NodeAdmin,
    cluster: &KVCluster,
    wanted: &[Wanted],
    known: Known,
    clock: &Clock,
) -> Result<Observed, Error> {
    let names = &Names::new(cluster);
    let lists = try_join_all(Kind::ALL.map(|kind| list(client, names, kind))).await?;
    let mut observed = Observed::default();
    for (kind, found) in Kind::ALL.into_iter().zip(lists) {
        match found {
            Some(found) => observed.objects.extend(found),
            None => observed.kinds_absent.push(kind),
        }
    }
    // The name of the ConfigMap depends on what is observed.
    for wanted in wanted.iter().filter(|wanted| wanted.kind != Kind::ConfigMap) {
        look_for(client, names, wanted, &mut observed).await?;
    }
    observe_nodes(client, admin, names, clock, &mut observed).await?;
    observed.layout = newest_layout(admin, cluster, &observed).await;
    pods::explain_waits(client, names, &mut observed.pods).await;
    observed.absent = absent::absent(client, names, &observed).await?;
    let has_newcomers =
        observed.nodes.values().any(|node| node.layout_version == 0 || node.state() == NodeState::Restoring);
    // A StatefulSet that is made again takes the id of a restored backup from the claims.
    if !known.volumes || has_newcomers || observed.object(Kind::StatefulSet, &names.cluster).is_none() {
        let set = wanted.iter().find(|wanted| wanted.kind == Kind::StatefulSet);
        let template = set.and_then(|set| set.body.pointer("/spec/volumeClaimTemplates/0"));
        observed.volumes =
            volumes::volumes(client, names, &observed.pods, &cluster.spec.storage, template, clock.now()).await?;
        observed.retained = kept(client, cluster, names, &observed).await?;
        observed.has_class = volumes::has_class(client, cluster, &observed).await?;
    }
    if has_newcomers || !known.zones || !observed.pods.values().all(|pod| known.is_at_home(pod)) {
        observed.zones = zones(client, observed.pods.values()).await?;
    }
    Ok(observed)
}

/// Reads only the StatefulSet, its pods and their nodes, for a pass in which [`observe`] has failed or did not run.
pub async fn glance(client: &Client, admin: &dyn NodeAdmin, names: &Names, clock: &Clock) -> Result<Observed, Error> {
    let (kind, name) = (Kind::StatefulSet, &names.cluster);
    let set = call_opt(&format!("get {kind} {name}"), api(client, names, kind).get(name)).await?;
    let mut observed = Observed::default();
    observed.objects.extend(set.and_then(|set| found(names, kind, set)));
    observe_nodes(client, admin, names, clock, &mut observed).await?;
    Ok(observed)
}

/// Reads what replacing volumes needs to know, if a person has asked for that.
async fn kept(
    client: &Client,
    cluster: &KVCluster,
    names: &Names,
    observed: &Observed,
) -> Result<Option<RetainedVolumes>, Error> {
    let is_asked = cluster.annotations().contains_key(ANNOTATION_REPLACE);
    // A volume is still kept while no node reports its layout.
    let recorded = || cluster.status.as_ref()?.cluster_id.clone();
    let id = observed.layout.as_ref().map(|layout| hex(&layout.cluster_id)).or_else(recorded);
    let Some((id, volumes)) = id.zip(observed.volumes.as_ref()).filter(|_| is_asked) else {
        return Ok(None);
    };
    let storage = &cluster.spec.storage;
    let next = volumes.values().find(|volume| volume.is_of_another_class(storage)).map(|volume| volume.claim.as_str());
    retained::look(client, names, &id, next).await.map(Some)
}

/// Adds the object that has the name of `wanted`, if the lists missed it. It may belong to somebody else,
/// and then has no labels of ours.
pub async fn look_for(client: &Client, names: &Names, wanted: &Wanted, observed: &mut Observed) -> Result<(), Error> {
    if !observed.kinds_absent.contains(&wanted.kind) && observed.object(wanted.kind, &wanted.name).is_none() {
        let what = format!("get {} {}", wanted.kind, wanted.name);
        let other = call_opt(&what, api(client, names, wanted.kind).get(&wanted.name)).await?;
        observed.objects.extend(other.and_then(|other| found(names, wanted.kind, other)));
    }
    Ok(())
}

/// Access to one kind of object in the namespace of the cluster.
pub fn api(client: &Client, names: &Names, kind: Kind) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), &names.namespace, &kind.resource())
}

/// Lists the cluster's objects of one kind. `None`: the cluster can do without this kind, and this
/// Kubernetes does not have it or does not show it to us.
async fn list(client: &Client, names: &Names, kind: Kind) -> Result<Option<Vec<Found>>, Error> {
    let params = ListParams::default().labels(&names.query());
    let what = format!("list {kind}s");
    let listed = match call_opt(&what, api(client, names, kind).list(&params)).await {
        Err(Error::Forbidden { .. }) if kind == Kind::ServiceMonitor => None,
        listed => listed?,
    };
    Ok(listed.map(|list| list.items.into_iter().filter_map(|object| found(names, kind, object)).collect()))
}

/// Picks out what plans need. `None`: the object lacks a name or a UID, which no object on a server
/// does.
fn found(names: &Names, kind: Kind, mut object: DynamicObject) -> Option<Found> {
    let resource = kind.resource();
    // The elements of a list carry no type.
    object.types = Some(TypeMeta { api_version: resource.api_version, kind: resource.kind });
    let label = |key: &str| object.labels().get(key).map(String::as_str);
    let is_labelled =
        label("app.kubernetes.io/managed-by") == Some(MANAGER) && label(LABEL_CLUSTER) == Some(&names.cluster);
    let owner = object.owner_references().iter().find(|owner| owner.controller == Some(true));
    Some(Found {
        kind,
        name: object.metadata.name.clone()?,
        uid: object.metadata.uid.clone()?,
        resource_version: object.resource_version().unwrap_or_default(),
        is_labelled,
        owner: owner.map(|owner| owner.uid.clone()),
        is_deleting: object.metadata.deletion_timestamp.is_some(),
        body: serde_json::to_value(object).ok()?,
    })
}

async fn observe_nodes(
    client: &Client,
    admin: &dyn NodeAdmin,
    names: &Names,
    clock: &Clock,
    observed: &mut Observed,
) -> Result<(), Error> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &names.namespace);
    let pods = call("list pods", api.list(&ListParams::default().labels(&names.pod_query()))).await?;
    let now = clock.now();
    let set = observed.object(Kind::StatefulSet, &names.cluster).map(|set| set.uid.clone());
    observed.pods = pods.items.into_iter().filter_map(|pod| pods::view(names, set.as_deref(), pod, now)).collect();
    let reached = observed.pods.values().filter_map(|pod| Some((pod.ordinal, pod.name.clone(), pod.ip.clone()?)));
    let questions = reached.map(|(ordinal, name, ip)| async move {
        let address = at(&ip, ADMIN_PORT);
        let answer = admin.status(&address).await;
        (ordinal, answer.map_err(|error| error.to_string()).and_then(|reply| meant(names, &name, reply)))
    });
    for (ordinal, answer) in join_all(questions).await {
        match answer {
            Ok(reply) => drop(observed.nodes.insert(ordinal, reply)),
            Err(why) => drop(observed.silent.insert(ordinal, why)),
        }
    }
    Ok(())
}

/// Asks the node with the newest layout. A claim that another cluster left behind has no say.
async fn newest_layout(admin: &dyn NodeAdmin, cluster: &KVCluster, observed: &Observed) -> Option<Layout> {
    let id = cluster.status.as_ref().and_then(|status| status.cluster_id.as_ref());
    let holders = observed.nodes.iter().rev().filter(|(_, node)| {
        let is_ours = id.is_none_or(|id| *id == hex(&node.cluster_id));
        is_ours && node.layout_version > 0 && !matches!(node.state(), NodeState::Retired | NodeState::Restoring)
    });
    let (ordinal, _) = holders.max_by_key(|(_, node)| node.layout_version)?;
    let address = at(observed.pods.get(ordinal)?.ip.as_ref()?, ADMIN_PORT);
    admin.layout(&address).await.ok().filter(|layout| layout.version > 0)
}

/// Accepts an answer only from the node that was asked, because its IP may belong to another
/// cluster's node by now.
fn meant(names: &Names, pod: &str, reply: StatusReply) -> Result<StatusReply, String> {
    let expected = names.peer_address(pod);
    let said = reply.started_with.as_ref().map_or("", |with| &with.peer_address);
    match reply.name == pod && said == expected {
        true => Ok(reply),
        false => Err(format!("{} ({said}) answers in place of {pod} ({expected})", reply.name)),
    }
}

/// `ip:port`, with brackets around an IPv6 address.
pub fn at(ip: &str, port: u16) -> String {
    if ip.contains(':') { format!("[{ip}]:{port}") } else { format!("{ip}:{port}") }
}

/// The zone of each pod.
///
/// The operator may lack the right to read the nodes of Kubernetes, and then takes the next best
/// source. Any other failure is an error. A first layout keeps its zones for good, so it must not
/// rest on a guess because the API server was busy.
async fn zones(client: &Client, pods: impl Iterator<Item = &PodView>) -> Result<BTreeMap<u32, Zone>, Error> {
    let api: Api<Node> = Api::all(client.clone());
    let mut zones = BTreeMap::new();
    for pod in pods {
        let Some(machine) = &pod.machine else { continue };
        let node = match call_opt(&format!("get node {machine}"), api.get(machine)).await {
            Err(Error::Forbidden { .. }) => None,
            node => node?,
        };
        let by_node = node.and_then(|node| node.labels().get(LABEL_ZONE).cloned());
        zones.insert(pod.ordinal, zone(by_node, pod.zone_label.clone(), machine));
    }
    Ok(zones)
}

/// The label of the machine, else the label of the pod, else the name of the machine.
fn zone(by_node: Option<String>, by_pod: Option<String>, machine: &str) -> Zone {
    let known = by_node.map(|name| (name, ZoneSource::Nodes)).or(by_pod.map(|name| (name, ZoneSource::Pods)));
    let (name, source) = known.unwrap_or_else(|| (machine.to_owned(), ZoneSource::NodeNames));
    Zone { name, source }
}
