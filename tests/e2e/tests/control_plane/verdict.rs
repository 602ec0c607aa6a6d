//! Says what must hold after an operation, whatever happened during it.
//! Invariant: all objects must be the same as after a run without faults. They are compared as
//! text, without the fields that differ between any two clusters.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::Resource;
use kube::api::{Api, ListParams};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::site::TestCluster;

/// Fields that differ in every cluster. Each new pod gets another machine, and `wrong` looks at the zones.
const FIELDS: [&str; 22] = [
    "claimUid",
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "generation",
    "time",
    "clusterIP",
    "clusterIPs",
    "lastTransitionTime",
    "observedGeneration",
    "podIP",
    "podIPs",
    "driftkv.io/applied",
    "fieldsV1",
    "clusterId",
    "startTime",
    "currentRevision",
    "updateRevision",
    "controller-revision-hash",
    "nodeName",
    "zone",
    "layoutVersion",
];

/// All objects in the namespace, one line of JSON each.
pub async fn end_state(site: &TestCluster) -> Vec<String> {
    let mut lines = objects::<StatefulSet>(site).await;
    lines.extend(objects::<Service>(site).await);
    lines.extend(objects::<ConfigMap>(site).await);
    lines.extend(objects::<ServiceAccount>(site).await);
    lines.extend(objects::<Secret>(site).await);
    lines.extend(objects::<NetworkPolicy>(site).await);
    lines.extend(objects::<PodDisruptionBudget>(site).await);
    lines.extend(objects::<PersistentVolumeClaim>(site).await);
    lines.extend(objects::<Pod>(site).await);
    lines.push(line(site, site.get().await.expect("the KVCluster")));
    lines
}

async fn objects<K>(site: &TestCluster) -> Vec<String>
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope> + Clone + std::fmt::Debug + DeserializeOwned + Serialize,
    K::DynamicType: Default,
{
    let api: Api<K> = Api::namespaced(site.client.clone(), &site.namespace);
    let labelled = ListParams::default().labels("driftkv.io/cluster=demo");
    let mut objects = api.list(&labelled).await.expect("a list").items;
    objects.sort_by_key(|object| object.meta().name.clone());
    objects.into_iter().map(|object| line(site, object)).collect()
}

fn line<K: Resource + Serialize>(site: &TestCluster, object: K) -> String
where
    K::DynamicType: Default,
{
    let kind = K::kind(&K::DynamicType::default()).into_owned();
    let mut value = serde_json::to_value(object).expect("JSON");
    // Kubernetes keeps updating the status of its own objects, so it is not compared.
    if kind != "KVCluster"
        && let Some(map) = value.as_object_mut()
    {
        map.remove("status");
    }
    // Tokens are random, so only their length is compared.
    for token in value.get_mut("data").and_then(Value::as_object_mut).into_iter().flat_map(|data| data.values_mut()) {
        if kind == "Secret" {
            *token = Value::from(token.as_str().map(str::len));
        }
    }
    strip(&mut value);
    format!("{kind} {}", value.to_string().replace(&site.namespace, "NAMESPACE"))
}

fn strip(value: &mut Value) {
    match value {
        Value::Object(map) => {
            FIELDS.iter().for_each(|field| drop(map.remove(*field)));
            map.values_mut().for_each(strip);
            if let Some(managers) = map.get_mut("managedFields").and_then(Value::as_array_mut) {
                // Keep only our own entries. Those of the controllers come and go.
                managers.retain(|entry| !entry.to_string().contains("kube-controller-manager"));
                managers.sort_by_key(Value::to_string);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(strip),
        _ => {}
    }
}

/// Names every difference from `expected`, and every rule that the operator broke.
///
/// `replaced`: how many pods the operation replaces, each of them once.
pub async fn wrong(site: &TestCluster, expected: &[String], replaced: usize) -> Vec<String> {
    let mut wrong = site.nodes.breaches();
    let found = end_state(site).await;
    if found.len() != expected.len() {
        wrong.push(format!("{} objects, expected {}", found.len(), expected.len()));
    }
    let differing = found.iter().zip(expected).filter(|(found, expected)| found != expected);
    wrong.extend(differing.map(|(found, expected)| difference(found, expected)));
    let mut deleted = site.nodes.deletions();
    let count = deleted.len();
    deleted.sort();
    deleted.dedup();
    if count != replaced || deleted.len() != replaced {
        wrong.push(format!("{count} pods were replaced, {} different ones; expected {replaced}", deleted.len()));
    }
    wrong.extend(misplaced(site).await);
    let (bootstraps, ids) = site.nodes.formation();
    if bootstraps != [1, 1, 1] {
        wrong.push(format!("nodes took {bootstraps:?} bootstraps"));
    }
    let id: Vec<String> = ids.iter().map(|id| id.iter().map(|byte| format!("{byte:02x}")).collect()).collect();
    if id != [site.first_uid.clone().unwrap_or_default().replace('-', "")] {
        wrong.push(format!("the nodes' cluster is {id:?}, expected the UID of the KVCluster {:?}", site.first_uid));
    }
    wrong
}

/// Names the nodes whose zone the status has wrong.
async fn misplaced(site: &TestCluster) -> Vec<String> {
    let status = site.get().await.and_then(|cluster| cluster.status).unwrap_or_default();
    let pods: Api<Pod> = Api::namespaced(site.client.clone(), &site.namespace);
    let mut wrong = Vec::new();
    for node in status.nodes {
        let machine = pods.get(&node.name).await.expect("a pod").spec.and_then(|spec| spec.node_name);
        let zone = machine.as_ref().map(|machine| machine.replace("machine", "zone"));
        if node.zone != zone {
            wrong.push(format!("{} runs on {machine:?}, but the status says {:?}", node.name, node.zone));
        }
    }
    wrong
}

/// The first place where two lines differ.
fn difference(found: &str, expected: &str) -> String {
    let at = found.bytes().zip(expected.bytes()).take_while(|(a, b)| a == b).count();
    let part = |text: &str| text.chars().skip(at.saturating_sub(60)).take(160).collect::<String>();
    let kind = found.split(' ').next().unwrap_or_default();
    format!("{kind} differs: found …{}… instead of …{}…", part(found), part(expected))
}
