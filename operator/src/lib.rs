//! The `KVCluster` resource, which describes a cluster, and the operator that runs such clusters on
//! Kubernetes.
//!
//! Reading order:
//! - `spec`: the fields that describe a cluster.
//! - `manifest`: reads a manifest strictly.
//! - `credentials` (feature `credentials`): the certificates and tokens of a secured cluster. `driftkv up` needs only
//!   these three modules, so it does not depend on Kubernetes.
//! - `crd` (feature `crd`): the CustomResourceDefinition and the status. `make fix`
//!   writes it to `crds/driftkv.io_kvclusters.yaml`.
//! - `controller` (feature `controller`): the operator.

mod amount;
#[cfg(feature = "controller")]
pub mod controller;
#[cfg(feature = "crd")]
pub mod crd;
#[cfg(feature = "credentials")]
pub mod credentials;
pub mod manifest;
pub mod spec;
