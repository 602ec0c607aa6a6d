//! Edits the annotations of a Secret in memory.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

/// Sets or removes an annotation.
pub fn annotate(secret: &mut Secret, key: &str, value: Option<String>) {
    match value {
        Some(value) => secret.annotations_mut().insert(key.to_owned(), value),
        None => secret.metadata.annotations.as_mut().and_then(|all| all.remove(key)),
    };
}
