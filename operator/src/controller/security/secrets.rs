//! Reads and writes the Secrets of a cluster.
//! Invariant: no error repeats what the API server said, because it and its webhooks may quote a Secret.

use std::collections::BTreeSet;

use driftkv_proto::security::folder::Files;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{Api, DeleteParams, ObjectMeta, PostParams, Preconditions};
use kube::{Client, Resource, ResourceExt};

use super::annotation::annotate;
use super::redis::remember_database;
use super::template::SecretTemplate;
use crate::controller::error::{Error, call, call_opt};
use crate::controller::events::NewEvent;
use crate::controller::names::{
    ANNOTATION_FORMER_USERS, ANNOTATION_KEPT, ANNOTATION_REVOKE, LABEL_CLUSTER, MANAGER, Names,
};
use crate::controller::reason::Reason;
use crate::crd::KVCluster;

/// The words of the API server that may be repeated, because they are known to be no secret.
const CAUSES: [&str; 8] = [
    "exceeded quota",
    "admission webhook",
    "ValidatingAdmissionPolicy",
    "immutable",
    "being terminated",
    "Too long",
    "already exists",
    "has been modified",
];

/// The Secrets in the namespace of one cluster.
pub struct Secrets<'a> {
    api: Api<Secret>,
    cluster: &'a KVCluster,
}

/// One change. Each fails if the Secret has changed since it was read.
pub enum Write {
    Create(Secret),
    Replace(Secret),
    Delete(Secret),
}

impl<'a> Secrets<'a> {
    pub fn of(client: &Client, cluster: &'a KVCluster) -> Secrets<'a> {
        Secrets { api: Api::namespaced(client.clone(), &Names::new(cluster).namespace), cluster }
    }

    pub async fn get(&self, name: &str) -> Result<Option<Secret>, Error> {
        call_opt(&format!("get Secret {name}"), self.api.get(name)).await.map_err(hushed)
    }

    /// Returns the Secret as it is afterwards.
    pub async fn write(&self, write: &Write) -> Result<Option<Secret>, Error> {
        match write {
            Write::Create(secret) => {
                let what = format!("make Secret {}", secret.name_any());
                call(&what, self.api.create(&post(), secret)).await.map(Some).map_err(hushed)
            }
            Write::Replace(secret) => {
                let what = format!("write Secret {}", secret.name_any());
                self.replace(secret).await?.map(Some).ok_or(Error::Conflict { what, why: "it was deleted".to_owned() })
            }
            Write::Delete(secret) => {
                let (name, resource_version) = (secret.name_any(), secret.resource_version());
                let params =
                    DeleteParams::default().preconditions(Preconditions { uid: secret.uid(), resource_version });
                let what = format!("delete Secret {name}");
                call_opt(&what, self.api.delete(&name, &params)).await.map(|_| None).map_err(hushed)
            }
        }
    }

    /// `None`: the Secret was deleted since it was read.
    pub async fn replace(&self, secret: &Secret) -> Result<Option<Secret>, Error> {
        let name = secret.name_any();
        call_opt(&format!("write Secret {name}"), self.api.replace(&name, &post(), secret)).await.map_err(hushed)
    }

    /// What makes the Secret `name` hold exactly `files`. Errors: it is not ours.
    pub fn change(&self, name: &str, found: Option<&Secret>, files: &Files) -> Result<Option<Write>, Error> {
        Ok(difference(found, filled(self.cluster, name, found, files)?))
    }

    /// Like [`Secrets::change`] for the Secret of a user.
    pub(super) fn change_user(
        &self,
        user: &str,
        found: Option<&Secret>,
        files: &Files,
    ) -> Result<Option<Write>, Error> {
        let mut wanted = filled(self.cluster, &Names::new(self.cluster).user_secret(user), found, files)?;
        let mut named = self.cluster.spec.databases().iter().flat_map(|database| &database.default_for);
        remember_database(&mut wanted, found, named.any(|name| name == user));
        // A wrong template must not keep a new token from its user.
        if let Ok(template) = SecretTemplate::of(self.cluster, user) {
            template.apply(&mut wanted);
        }
        Ok(difference(found, wanted))
    }

    /// Like [`Secrets::change`] for `CLUSTER-keys`, which also names the users whose Secrets are still to be deleted.
    pub fn change_credentials(
        &self,
        found: Option<&Secret>,
        files: &Files,
        former: &BTreeSet<String>,
    ) -> Result<Option<Write>, Error> {
        let mut wanted = filled(self.cluster, &Names::new(self.cluster).keys_secret(), found, files)?;
        annotate(&mut wanted, ANNOTATION_REVOKE, None);
        let former = former.iter().map(String::as_str).collect::<Vec<_>>().join(" ");
        annotate(&mut wanted, ANNOTATION_FORMER_USERS, Some(former).filter(|former| !former.is_empty()));
        Ok(difference(found, wanted))
    }

    /// What deletes `found`, if it is ours and not being deleted yet.
    pub fn removal(&self, found: Option<Secret>) -> Option<Write> {
        let found = found.filter(|found| found.metadata.deletion_timestamp.is_none());
        found.filter(|found| is_ours(&Names::new(self.cluster), found)).map(Write::Delete)
    }
}

impl Write {
    pub fn new_event(&self) -> NewEvent {
        let (reason, verb, secret) = match self {
            Write::Create(secret) => (Reason::Created, "Created", secret),
            Write::Replace(secret) => (Reason::Applied, "Updated", secret),
            Write::Delete(secret) => (Reason::Swept, "Deleted", secret),
        };
        let name = secret.name_any();
        NewEvent::normal(reason, format!("{verb} Secret {name}.")).to("Secret", &name)
    }
}

fn post() -> PostParams {
    PostParams { field_manager: Some(MANAGER.to_owned()), ..PostParams::default() }
}

/// A Secret of `cluster` without content.
pub fn empty(cluster: &KVCluster, name: &str) -> Secret {
    let names = Names::new(cluster);
    let metadata = ObjectMeta {
        name: Some(name.to_owned()),
        namespace: Some(names.namespace.clone()),
        labels: Some(names.labels()),
        owner_references: Some(cluster.controller_owner_ref(&()).into_iter().collect()),
        ..ObjectMeta::default()
    };
    Secret { metadata, type_: Some("Opaque".to_owned()), ..Secret::default() }
}

pub(super) fn filled(cluster: &KVCluster, name: &str, found: Option<&Secret>, files: &Files) -> Result<Secret, Error> {
    let mut secret = found.cloned().unwrap_or_else(|| empty(cluster, name));
    if !is_ours(&Names::new(cluster), &secret) {
        return Err(Error::NameTaken { what: format!("Secret {name}") });
    }
    if name == Names::new(cluster).keys_secret() {
        let stays_kept = is_kept(cluster, &secret) && !cluster.spec.wants_credentials();
        annotate(&mut secret, ANNOTATION_KEPT, stays_kept.then(|| "true".to_owned()));
    }
    if !secret.owner_references().iter().any(|owner| Some(&owner.uid) == cluster.metadata.uid.as_ref()) {
        secret.metadata.owner_references = Some(cluster.controller_owner_ref(&()).into_iter().collect());
    }
    secret.data =
        Some(files.0.iter().map(|(key, text)| (key.clone(), ByteString(text.clone().into_bytes()))).collect());
    Ok(secret)
}

fn difference(found: Option<&Secret>, wanted: Secret) -> Option<Write> {
    match found {
        None => Some(Write::Create(wanted)),
        Some(found) => (*found != wanted).then_some(Write::Replace(wanted)),
    }
}

/// Whether the operator has made `secret` for a cluster of this name.
pub fn is_ours(names: &Names, secret: &Secret) -> bool {
    let label = |key: &str| secret.labels().get(key).map(String::as_str);
    label("app.kubernetes.io/managed-by") == Some(MANAGER) && label(LABEL_CLUSTER) == Some(&names.cluster)
}

/// Whether `credentials` are those of an earlier KVCluster, and have yet to be compared with the users of this one.
pub(super) fn is_kept(cluster: &KVCluster, credentials: &Secret) -> bool {
    let is_owned = credentials.owner_references().iter().any(|owner| Some(&owner.uid) == cluster.metadata.uid.as_ref());
    let had_credentials = cluster.status.as_ref().is_some_and(|status| status.ca_generation.is_some());
    credentials.annotations().contains_key(ANNOTATION_KEPT) || !(is_owned || had_credentials)
}

/// The value of one key.
pub fn text<'a>(secret: &'a Secret, key: &str) -> Option<&'a str> {
    std::str::from_utf8(&secret.data.as_ref()?.get(key)?.0).ok()
}

pub(super) fn hushed(mut error: Error) -> Error {
    if let Error::Rejected { why, .. }
    | Error::Forbidden { why, .. }
    | Error::Conflict { why, .. }
    | Error::Unavailable { why, .. }
    | Error::Unreadable { why, .. } = &mut error
    {
        let cause = CAUSES.into_iter().find(|cause| why.contains(cause)).unwrap_or("the call failed");
        *why = format!("{cause} (the rest of the answer is left out, because it may quote the Secret)");
    }
    error
}
