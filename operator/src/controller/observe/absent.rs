//! Finds out why a pod does not exist. Nothing else in the cluster's own objects says that.
//! Invariant: while every pod exists, the API server is asked nothing.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use serde_json::Value;

use super::super::error::{Error, call};
use super::super::kind::Kind;
use super::super::names::Names;
use super::Observed;
use super::events::{ObservedEvent, about};

/// The reason of the events that report pods and claims that the API server refused.
const REFUSED: &str = "FailedCreate";
/// For how many pods to look for another pod of the same name in one pass.
const NAMESAKES_MAX: usize = 3;

/// Why pods of the StatefulSet do not exist, by ordinal. Pods that are on their way are left out.
pub(super) async fn absent(
    client: &Client,
    names: &Names,
    observed: &Observed,
) -> Result<BTreeMap<u32, String>, Error> {
    let mut absent = BTreeMap::new();
    let set = observed.object(Kind::StatefulSet, &names.cluster).filter(|set| !set.is_deleting);
    let Some(set) = set else { return Ok(absent) };
    let replicas = set.body.pointer("/spec/replicas").and_then(Value::as_u64).unwrap_or_default();
    let replicas = u32::try_from(replicas).unwrap_or(u32::MAX);
    let missing: Vec<u32> = (0..replicas).filter(|ordinal| !observed.pods.contains_key(ordinal)).collect();
    if missing.is_empty() {
        return Ok(absent);
    }
    let events = about(client, names, &set.uid).await;
    let made_s = observed.pods.values().map(|pod| pod.made_s).max().unwrap_or_default();
    let refused = |ordinal: &u32| Some((*ordinal, refusal(&events, &names.node(*ordinal), made_s)?));
    absent.extend(missing.iter().filter_map(refused));
    let unexplained: Vec<u32> = missing.into_iter().filter(|ordinal| !absent.contains_key(ordinal)).collect();
    for ordinal in unexplained.into_iter().take(NAMESAKES_MAX) {
        if let Some(why) = namesake(client, names, &names.node(ordinal)).await? {
            absent.insert(ordinal, why);
        }
    }
    Ok(absent)
}

/// How the API server refused `pod`, if that is why it does not exist.
///
/// `made_s`: when the newest of the other pods was created. An older refusal was overcome.
pub(super) fn refusal(events: &[ObservedEvent], pod: &str, made_s: i64) -> Option<String> {
    let creation = format!("create Pod {pod} in ");
    let attempts = events.iter().filter(|event| event.message.contains(&creation));
    let last = attempts.max_by_key(|event| (event.at_s, event.reason != REFUSED))?;
    let (_, why) = last.message.split_once("failed error: ")?;
    (last.reason == REFUSED && last.at_s >= made_s).then(|| format!("Kubernetes refuses it: {why}"))
}

/// Whether a pod that does not belong to the cluster has the name `pod`. Returns what to do.
async fn namesake(client: &Client, names: &Names, pod: &str) -> Result<Option<String>, Error> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &names.namespace);
    let of_that_name = ListParams::default().fields(&format!("metadata.name={pod}"));
    let found = call("look for a pod by its name", api.list(&of_that_name)).await?;
    Ok(found.items.first().and_then(|found| foreign_pod(names, found)))
}

/// Says which labels `pod` lacks. `None`: it has all, or is being deleted.
pub(super) fn foreign_pod(names: &Names, pod: &Pod) -> Option<String> {
    let selector = names.selector();
    let missing = selector.iter().filter(|(key, value)| pod.labels().get(*key) != Some(*value));
    let missing: Vec<String> = missing.map(|(key, value)| format!("{key}={value}")).collect();
    (!missing.is_empty() && pod.metadata.deletion_timestamp.is_none()).then(|| {
        format!(
            "the pod of that name lacks the label {}, so it does not belong to the cluster; put the label back, or \
             delete that pod",
            missing.join(" and ")
        )
    })
}
