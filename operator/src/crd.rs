//! The resources `KVCluster` and `KVBackup` on Kubernetes: their CustomResourceDefinitions and their status.
//! Not here: the fields of its spec (`spec.rs`).

use kube::CustomResourceExt;
use serde_json::Value;

mod backup;
mod chaos;
mod regions;
pub mod snapshot;
mod status;

pub use backup::{BackupPhase, KVBackup, KVBackupSpec, KVBackupStatus, LABEL_SCHEDULED};
pub use chaos::{CHAOS_PREFIX, ChaosKill, ChaosPhase, ChaosState, ChaosStatus, ChaosTarget};
pub use regions::RegionStatus;
pub use status::{Endpoints, KVClusterStatus, NodeStatus, Phase, ZoneSource};

pub use crate::spec::KVCluster;

/// The label `app.kubernetes.io/name` of the pods that run experiments of the laboratory
/// (`driftkv lab run --kubernetes`).
pub const LAB: &str = "driftkv-lab";
/// The label of such a pod that names the cluster it works with.
pub const LABEL_LAB_CLUSTER: &str = "driftkv.io/lab-cluster";

/// The CustomResourceDefinition as YAML, which is the text of `crds/driftkv.io_kvclusters.yaml`.
pub fn crd_yaml() -> Result<String, Box<dyn std::error::Error>> {
    let mut crd = serde_json::to_value(KVCluster::crd())?;
    make_structural(&mut crd);
    let resources = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/resources/properties";
    if let Some(schema) = crd.pointer_mut(resources) {
        remove_descriptions(schema);
        describe_amounts(schema);
        bound_amounts(schema);
    }
    if let Some(schema) = crd.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/status") {
        begin_unobserved(schema);
    }
    let header = "# `make fix` writes this file. Change operator/src/spec.rs instead.\n";
    Ok(format!("{header}{}", serde_saphyr::to_string(&crd)?))
}

/// The CustomResourceDefinition of backups as YAML, which is the text of `crds/driftkv.io_kvbackups.yaml`.
pub fn backup_crd_yaml() -> Result<String, Box<dyn std::error::Error>> {
    let mut crd = serde_json::to_value(KVBackup::crd())?;
    make_structural(&mut crd);
    // Helm and Flux take an object without a status for ready.
    let status = crd.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/status");
    status.and_then(Value::as_object_mut).ok_or("no status")?.insert("default".to_owned(), serde_json::json!({}));
    let header = "# `make fix` writes this file. Change operator/src/crd/backup.rs instead.\n";
    Ok(format!("{header}{}", serde_saphyr::to_string(&crd)?))
}

/// Removes what the API server refuses or warns about: `additionalProperties: false`, and formats
/// that it does not know. Also writes whole bounds as whole numbers.
///
/// An enum is not nullable, because the API server would refuse null as none of its values. Where
/// null is not allowed at all, it takes a field without a value for a missing one.
fn make_structural(schema: &mut Value) {
    match schema {
        Value::Object(map) => {
            let is_enum = map.contains_key("enum");
            map.retain(|key, value| match key.as_str() {
                "additionalProperties" => *value != Value::Bool(false),
                "format" => !value.as_str().is_some_and(|format| format.starts_with("uint")),
                "nullable" => !is_enum,
                _ => true,
            });
            for (key, value) in map.iter_mut() {
                let bound = value.as_f64().filter(|_| key == "minimum" || key == "maximum");
                match bound.filter(|bound| bound.fract() == 0.0) {
                    Some(bound) => *value = Value::from(bound as i64),
                    None => make_structural(value),
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(make_structural),
        _ => {}
    }
}

/// Gives a new KVCluster a status with `observedGeneration: 0`, because Helm and Flux take an object
/// without a status for a finished one. The phase stays empty until an operator has looked.
fn begin_unobserved(status: &mut Value) {
    if let Some(phase) = status.pointer_mut("/properties/phase").and_then(Value::as_object_mut) {
        phase.remove("default");
    }
    if let Some(status) = status.as_object_mut() {
        status.insert("default".to_owned(), Value::Object(serde_json::Map::new()));
    }
}

/// Limits the amounts in number and length. The API server accepts no rule over maps and texts
/// without bounds, because checking it could cost too much.
fn bound_amounts(schema: &mut Value) {
    for name in ["limits", "requests"] {
        let Some(amounts) = schema.get_mut(name).and_then(Value::as_object_mut) else { continue };
        amounts.insert("maxProperties".to_owned(), Value::from(16));
        if let Some(amount) = amounts.get_mut("additionalProperties").and_then(Value::as_object_mut) {
            amount.insert("maxLength".to_owned(), Value::from(32));
        }
    }
}

/// The descriptions that `kubectl explain` prints for the fields of `resources`, by their place in
/// the schema.
const AMOUNTS: [(&str, &str); 5] = [
    ("/limits", "The most that the container may use of each resource, such as `memory: 1Gi`."),
    ("/requests", "What Kubernetes reserves for the container, such as `cpu: 500m`. The default is the limit."),
    ("/claims", "This list must be empty, because the pods have no resource claims."),
    ("/claims/items/properties/name", "The name of a resource claim of the pod."),
    ("/claims/items/properties/request", "The request in that claim. Without it, all of the claim is meant."),
];

fn describe_amounts(schema: &mut Value) {
    for (place, says) in AMOUNTS {
        let Some(field) = schema.pointer_mut(place).and_then(Value::as_object_mut) else { continue };
        field.insert("description".to_owned(), Value::from(says));
    }
}

/// Removes the long descriptions that Kubernetes has for its own types. `AMOUNTS` replaces them.
fn remove_descriptions(schema: &mut Value) {
    if let Value::Object(map) = schema {
        map.remove("description");
        map.values_mut().for_each(remove_descriptions);
    }
}
