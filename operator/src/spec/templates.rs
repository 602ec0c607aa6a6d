//! What users add to the objects of a cluster, in the terms of Kubernetes.
//! The CRD does not repeat the schemas of those objects. The API server checks a template when the
//! operator applies its object, and the status reports a refusal.
//! Not here: how templates are merged (`controller/resources/templates.rs`).

#[cfg(feature = "crd")]
use kube::KubeSchema;
#[cfg(feature = "crd")]
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A part of an object of Kubernetes.
pub type Template = Map<String, Value>;

/// Parts of objects, which are merged into those that the operator makes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[cfg_attr(feature = "crd", derive(KubeSchema))]
pub struct Templates {
    /// The `labels` and `annotations` of the pods and of all objects but claims and Secrets.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub metadata: Template,
    /// A PodTemplateSpec, in which the container of driftkv has the name `node`.
    /// A change replaces the pods one by one.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub pod: Template,
    /// A part of each PersistentVolumeClaim.
    /// It cannot change once the cluster has pods or volumes.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub claim: Template,
    /// A part of the Service for clients, such as `spec: {type: LoadBalancer}`.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub service: Template,
    /// A part of the ServiceAccount of the pods.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub service_account: Template,
    /// A part of the ServiceMonitor.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub service_monitor: Template,
    /// A part of the NetworkPolicy.
    /// An ingress rule is merged into the rule for its first port.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub network_policy: Template,
    /// A part of the PodDisruptionBudget.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub pod_disruption_budget: Template,
    /// The `labels` and `annotations` of users' Secrets, by the name of the user.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "crd", schemars(schema_with = "any_fields"))]
    pub user_secrets: Template,
}

impl Templates {
    /// Whether there is no template.
    pub fn is_default(&self) -> bool {
        *self == Templates::default()
    }
}

/// An object that a cluster can do without.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "crd", derive(schemars::JsonSchema))]
pub enum Optional {
    /// Without it, every pod reaches every port.
    NetworkPolicy,
    /// Without it, any number of nodes can be evicted at once.
    PodDisruptionBudget,
    /// Without it, Prometheus must find the nodes in another way.
    ServiceMonitor,
}

#[cfg(feature = "crd")]
pub(crate) fn any_fields(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}
