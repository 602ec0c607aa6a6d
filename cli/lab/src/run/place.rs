//! `cluster.kubernetes` of an experiment: where on Kubernetes its cluster is or will be made.
//! Not here: reaching the cluster (`kubernetes`, which needs the feature `kubectl`).

use driftkv_lab::experiment::Experiment;
use serde::Deserialize;
use serde_json::{Map, Value};

/// The name of the field in `cluster`.
pub const KUBERNETES: &str = "kubernetes";
/// The field of `cluster` that names it. A KVCluster's `spec` does not have it.
pub const NAME: &str = "name";

/// The value of `cluster.kubernetes`. Unknown fields are refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Place {
    /// Namespace of the cluster and of the load's Job. If absent, the context's.
    pub namespace: Option<String>,
    /// Context of the kubeconfig. If absent, the current one.
    pub context: Option<String>,
    /// An existing KVCluster. If absent, one is made from the other fields and deleted afterwards.
    pub cluster: Option<String>,
    /// Image of the load's Job. If absent, the nodes' image.
    pub image: Option<String>,
}

impl Place {
    /// Reads the place from the fields of `cluster`. Returns `None` if the cluster is not on
    /// Kubernetes.
    pub fn from_fields(cluster: &Map<String, Value>) -> Result<Option<Self>, String> {
        let Some(place) = cluster.get(KUBERNETES) else { return Ok(None) };
        let place = Self::deserialize(place).map_err(|error| format!("kubernetes: {error}"))?;
        let fields = [&place.namespace, &place.context, &place.cluster, &place.image];
        let has_blank = fields.into_iter().flatten().any(|field| field.trim().is_empty());
        match has_blank {
            true => Err("kubernetes: its fields must not be empty".to_owned()),
            false => Ok(Some(place)),
        }
    }
}

/// Refuses a grid whose cells want different fields of one existing KVCluster, because the
/// laboratory does not change it.
pub fn check_same(experiment: &Experiment, place: &Place) -> Result<(), String> {
    let Some(name) = &place.cluster else { return Ok(()) };
    let mut clusters = experiment.grid.cells.iter().map(|cell| (&cell.name, &cell.spec.cluster));
    let Some((first, same)) = clusters.next() else { return Ok(()) };
    match clusters.find(|(_, cluster)| *cluster != same) {
        None => Ok(()),
        Some((other, _)) => Err(format!(
            "cells {first} and {other} ask for different clusters, and the laboratory does not change the KVCluster {name}. Without \
             kubernetes.cluster, it makes new clusters"
        )),
    }
}

/// Says in words which of the `wanted` fields `actual`, a KVCluster's spec, does not have. Reports
/// only the first.
#[cfg(feature = "kubectl")]
pub fn differs(wanted: &Map<String, Value>, actual: &Value) -> Option<String> {
    let fields = wanted.iter().filter(|(name, _)| ![KUBERNETES, NAME].contains(&name.as_str()));
    let mut differing = fields.filter(|(name, value)| !has(actual.get(name.as_str()), value));
    differing.next().map(|(name, value)| {
        let is = actual.get(name).map_or_else(|| "nothing".to_owned(), Value::to_string);
        format!("{name} is to be {value}, and the KVCluster has {is}")
    })
}

/// Whether `actual` has everything in `wanted`. It may have more, because an API server adds
/// default values.
#[cfg(feature = "kubectl")]
fn has(actual: Option<&Value>, wanted: &Value) -> bool {
    match (actual, wanted) {
        (Some(Value::Object(actual)), Value::Object(wanted)) => {
            wanted.iter().all(|(name, value)| has(actual.get(name), value))
        }
        (Some(Value::Array(actual)), Value::Array(wanted)) => {
            actual.len() == wanted.len() && actual.iter().zip(wanted).all(|(actual, wanted)| has(Some(actual), wanted))
        }
        (actual, wanted) => actual == Some(wanted),
    }
}

#[cfg(all(test, feature = "kubectl"))]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::{Place, differs};

    fn place(kubernetes: serde_json::Value) -> Result<Option<Place>, String> {
        Place::from_fields(json!({"replicas": 3, "kubernetes": kubernetes}).as_object().unwrap())
    }

    #[test]
    fn a_place_is_read_strictly() {
        assert_eq!(place(json!({})).unwrap(), Some(Place::default()));
        assert_eq!(Place::from_fields(json!({"replicas": 3}).as_object().unwrap()).unwrap(), None);
        let demo = place(json!({"cluster": "demo", "namespace": "shop"})).unwrap().unwrap();
        assert_eq!((demo.cluster.as_deref(), demo.namespace.as_deref()), (Some("demo"), Some("shop")));
        assert!(place(json!({"cluser": "demo"})).unwrap_err().contains("cluser"));
        assert!(place(json!({"cluster": ""})).unwrap_err().contains("must not be empty"));
        assert!(place(json!("demo")).is_err());
    }

    #[test]
    fn a_cluster_that_is_not_as_asked_is_reported_by_the_field() {
        let actual = json!({"replicas": 3, "readQuorum": 2, "storage": {"size": "1Gi", "class": "fast"}});
        let wanted = |value: serde_json::Value| differs(value.as_object().unwrap(), &actual);
        assert_eq!(wanted(json!({"replicas": 3, "kubernetes": {"cluster": "demo"}, "name": "demo"})), None);
        assert_eq!(wanted(json!({"storage": {"size": "1Gi"}})), None);
        assert!(wanted(json!({"storage": {"size": "2Gi"}})).is_some());
        assert_eq!(wanted(json!({"readQuorum": 1})).unwrap(), "readQuorum is to be 1, and the KVCluster has 2");
        assert_eq!(wanted(json!({"sloppy": true})).unwrap(), "sloppy is to be true, and the KVCluster has nothing");
        let closed = json!({"security": {"users": [{"name": "shop", "tokens": [1]}]}});
        let users = |users| differs(json!({"security": {"users": users}}).as_object().unwrap(), &closed);
        assert_eq!(users(json!([{"name": "shop"}])), None);
        assert!(users(json!([{"name": "app"}])).is_some() && users(json!([])).is_some());
    }
}
