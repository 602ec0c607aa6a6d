//! Gives the Secret of a user the labels and annotations of `spec.templates.userSecrets`.
//! Invariant: what a template no longer has is removed, because it may allow copies in other namespaces. What
//! others have set stays.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};

use super::annotation::annotate;
use crate::controller::error::Error;
use crate::controller::names::{ANNOTATION_TEMPLATE, Names};
use crate::controller::reason::Reason;
use crate::crd::KVCluster;
use crate::manifest::patterns::{is_key, is_value};

/// The template of one user's Secret.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SecretTemplate {
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

impl SecretTemplate {
    /// The template for `user`, which is empty if the spec has none.
    pub(super) fn of(cluster: &KVCluster, user: &str) -> Result<SecretTemplate, Error> {
        let Some(template) = cluster.spec.templates.user_secrets.get(user) else { return Ok(Self::default()) };
        let refused = |why: String| Error::Declined {
            reason: Reason::InvalidSpec,
            why: format!("spec.templates.userSecrets.{user} is not applied: {why}."),
        };
        if cluster.spec.security.iter().flat_map(|security| &security.users).all(|known| known.name != user) {
            return Err(refused("spec.security.users has no such user".to_owned()));
        }
        let template = SecretTemplate::deserialize(template).map_err(|error| refused(error.to_string()))?;
        let ours = Names::new(cluster).labels();
        let mut keys = template.labels.keys().chain(template.annotations.keys());
        // The API server would refuse the whole Secret, and so every new token.
        let wrong_value = template.labels.values().find(|value| !is_value(value));
        if let Some(text) = keys.clone().find(|key| !is_key(key)).or(wrong_value) {
            return Err(refused(format!("Kubernetes does not allow {text:?} as a key or as the value of a label")));
        }
        match keys.find(|key| key.starts_with("driftkv.io/") || ours.contains_key(*key)) {
            Some(key) => Err(refused(format!("{key} belongs to the operator"))),
            None => Ok(template),
        }
    }

    /// Replaces what an earlier template has set on `secret`.
    pub(super) fn apply(&self, secret: &mut Secret) {
        let noted = secret.annotations().get(ANNOTATION_TEMPLATE);
        let earlier: SecretTemplate = noted.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        secret.labels_mut().retain(|key, _| !earlier.labels.contains_key(key));
        secret.labels_mut().extend(self.labels.clone());
        earlier.annotations.keys().for_each(|key| annotate(secret, key, None));
        self.annotations.iter().for_each(|(key, value)| annotate(secret, key, Some(value.clone())));
        annotate(secret, ANNOTATION_TEMPLATE, serde_json::to_string(self).ok().filter(|_| *self != Self::default()));
    }
}
