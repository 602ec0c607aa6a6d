//! The volume that gives nodes their certificates and rights.
//! Invariant: it depends on no part of `spec.security` but `externalSecret`, so nothing else replaces pods.

use driftkv_proto::security::folder::{CERTIFICATE, EXTERNAL_CERTIFICATE, EXTERNAL_KEY, KEY};
use k8s_openapi::api::core::v1::{KeyToPath, ProjectedVolumeSource, SecretProjection, Volume, VolumeProjection};
use serde_json::Value;

use super::super::names::Names;
use crate::spec::KVClusterSpec;

/// The name of the volume. Templates of unsecured clusters may have taken any shorter one.
pub const FOLDER: &str = "driftkv-security";
/// Where nodes find it.
pub(super) const DIRECTORY: &str = "/etc/driftkv-security";

/// The Secret of the nodes, and the external certificate.
///
/// The latter is optional, because its issuer may be late, and only some callers need it.
pub(super) fn volume(spec: &KVClusterSpec, names: &Names, mode: i32) -> Volume {
    let own = SecretProjection { name: names.node_secret(), items: None, optional: Some(false) };
    let file = |(key, path): (&str, &str)| KeyToPath { key: key.to_owned(), path: path.to_owned(), mode: None };
    let external = spec.security.iter().filter_map(|security| security.external_secret.clone()).map(|name| {
        let items = [(CERTIFICATE, EXTERNAL_CERTIFICATE), (KEY, EXTERNAL_KEY)].map(file);
        SecretProjection { name, items: Some(items.into()), optional: Some(true) }
    });
    let source = |secret| VolumeProjection { secret: Some(secret), ..VolumeProjection::default() };
    let sources = Some([own].into_iter().chain(external).map(source).collect());
    let projected = Some(ProjectedVolumeSource { default_mode: Some(mode), sources });
    Volume { name: FOLDER.to_owned(), projected, ..Volume::default() }
}

/// Whether the pods that this StatefulSet makes have the volume.
pub fn has_folder(set: &Value) -> bool {
    let volumes = set.pointer("/spec/template/spec/volumes").and_then(Value::as_array);
    volumes.into_iter().flatten().any(|volume| volume.get("name").is_some_and(|name| name == FOLDER))
}
