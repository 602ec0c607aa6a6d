//! Decides which credentials a cluster has next, as a pure function.
//! Invariants:
//! - Credentials that are lost are replaced only if a person raises `caGeneration`.
//! - A spec that says nothing about security does not turn it off.
//! - A new KVCluster drops no user and no newer token from kept credentials, unless a person says so.
//! - Nodes of release 0.3.0 get no quotas. They would refuse all rights with them, and so every revocation.
//! - While the KVCluster is paused, only the certificate changes.

use driftkv_proto::security::folder::ACCESS;
use driftkv_proto::security::{Access, User};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::secrets::{is_kept, is_ours, text};
use super::seen::{Seen, blind};
use crate::controller::error::Error;
use crate::controller::names::{ANNOTATION_REVOKE, Names, pause};
use crate::controller::nodes::Trust;
use crate::controller::reason::Reason;
use crate::controller::token::Securing;
use crate::crd::KVCluster;
use crate::credentials::{ClusterCredentials, CredentialsError, KEYS_FILE, Regions};
use crate::spec::{SecurityMode, SecuritySpec, UserSpec};

/// What the Secret `CLUSTER-keys` holds.
#[derive(Debug)]
pub(super) enum Stored {
    Absent,
    Credentials(Box<ClusterCredentials>),
    Damaged(CredentialsError),
    /// It is a copy from before the CA that the cluster has. Following it would make another CA of that generation.
    Outdated,
    /// It was not made by the operator.
    Foreign,
    /// It belongs to an earlier KVCluster of this name, so Kubernetes is about to delete it.
    Earlier,
}

/// What a pass does.
#[derive(Debug)]
pub(super) enum Decision {
    /// The cluster has no credentials, and needs none.
    Unsecured,
    /// It gets its first credentials in a later pass.
    Wait,
    /// Its credentials are lost. They were of this generation.
    Gone { ca_generation: u32, why: String },
    /// It keeps its credentials, perhaps with a new certificate.
    Renew(Box<ClusterCredentials>),
    /// It has these credentials next.
    Follow(Box<ClusterCredentials>),
    /// It is unsecured again, and nothing uses these credentials.
    Forget(Box<ClusterCredentials>),
}

impl Stored {
    pub(super) fn of(cluster: &KVCluster, found: Option<&Secret>) -> Stored {
        let Some(found) = found else { return Stored::Absent };
        if !is_ours(&Names::new(cluster), found) {
            return Stored::Foreign;
        }
        let mut owners = found.owner_references().iter().filter(|owner| owner.controller == Some(true));
        if owners.any(|owner| Some(&owner.uid) != cluster.metadata.uid.as_ref()) {
            return Stored::Earlier;
        }
        match ClusterCredentials::from_text(text(found, KEYS_FILE).unwrap_or_default()) {
            Ok(credentials) if remembered(cluster).is_some_and(|had| credentials.ca_generation() < had) => {
                Stored::Outdated
            }
            Ok(credentials) => Stored::Credentials(Box::new(credentials)),
            Err(error) => Stored::Damaged(error),
        }
    }

    pub(super) fn credentials(&self) -> Option<&ClusterCredentials> {
        match self {
            Stored::Credentials(credentials) => Some(credentials),
            _ => None,
        }
    }
}

/// `seen`: `None` if the pass could not observe the pods. `now`: seconds since 1970.
pub(super) fn next(cluster: &KVCluster, stored: &Stored, seen: Option<&Seen<'_>>, now: u64) -> Result<Decision, Error> {
    let Some(credentials) = stored.credentials() else { return without_credentials(cluster, stored, seen, now) };
    if pause(cluster).is_some() || is_dropped(cluster, credentials) {
        return Ok(Decision::Renew(Box::new(credentials.clone().renewed(now).map_err(unusable)?)));
    }
    if credentials.mode() == SecurityMode::Disabled
        && !cluster.spec.wants_credentials()
        && seen.is_some_and(|seen| !seen.is_mounted)
    {
        return Ok(Decision::Forget(Box::new(credentials.clone())));
    }
    follow(cluster, Some(credentials), seen, now)
}

fn follow(
    cluster: &KVCluster,
    last: Option<&ClusterCredentials>,
    seen: Option<&Seen<'_>>,
    now: u64,
) -> Result<Decision, Error> {
    let reports = &seen.map_or_else(|| blind().into(), Seen::decisive_reports);
    let (regions, hosts) = (regions(cluster, seen), Names::new(cluster).hosts());
    let spec = readable(cluster, last, seen);
    let credentials = ClusterCredentials::next_with_regions(last, &spec, regions, &hosts, now, reports);
    Ok(Decision::Follow(Box::new(credentials.map_err(unusable)?)))
}

/// `spec.security` without its quotas, unless the nodes can read them. While that is not known, `last` says it.
///
/// Kept credentials say nothing about the nodes of a new cluster. Only the operator's own image is known to fit then.
pub(super) fn readable(
    cluster: &KVCluster,
    last: Option<&ClusterCredentials>,
    seen: Option<&Seen<'_>>,
) -> SecuritySpec {
    let mut spec = wanted(cluster);
    let was_formed = cluster.status.as_ref().is_some_and(|status| status.layout_version > 0);
    let has_quota = |user: &UserSpec| user.max_keys.is_some() || user.max_bytes.is_some();
    let presumed = || match last.filter(|_| was_formed) {
        Some(last) => last.users().iter().any(has_quota),
        None => cluster.spec.image.is_none(),
    };
    if !seen.and_then(|seen| seen.knows_quotas).unwrap_or_else(presumed) {
        spec.users.iter_mut().for_each(|user| (user.max_keys, user.max_bytes) = (None, None));
    }
    spec
}

/// The regions that may call the cluster.
pub(super) fn regions<'a>(cluster: &'a KVCluster, seen: Option<&'a Seen<'_>>) -> Regions<'a> {
    Regions { declared: &cluster.spec.regions, in_layout: seen.and_then(|seen| seen.regions.as_ref()) }
}

fn without_credentials(
    cluster: &KVCluster,
    stored: &Stored,
    seen: Option<&Seen<'_>>,
    now: u64,
) -> Result<Decision, Error> {
    let (wants_credentials, name) = (cluster.spec.wants_credentials(), Names::new(cluster).keys_secret());
    let is_used = seen.is_some_and(|seen| seen.running().any(|pod| pod.has_folder));
    let may_be_needed = wants_credentials || seen.is_none_or(|seen| seen.is_mounted);
    let is_damaged = matches!(stored, Stored::Damaged(_) | Stored::Outdated) && wants_credentials;
    let is_lost = is_used || is_damaged || (remembered(cluster).is_some() && may_be_needed);
    let asked = wanted(cluster).ca_generation;
    let had = remembered(cluster).unwrap_or(asked);
    match stored {
        _ if !wants_credentials && !is_lost => Ok(Decision::Unsecured),
        Stored::Foreign => Err(Error::NameTaken { what: format!("Secret {name}") }),
        Stored::Earlier => Err(Error::Declined {
            reason: Reason::WaitingForDeletion,
            why: format!(
                "Secret {name} still exists from an earlier KVCluster of this name. The operator makes new \
                 credentials once it is deleted."
            ),
        }),
        _ if is_lost && asked <= had => Ok(Decision::Gone { ca_generation: had, why: gone(&name, stored, had) }),
        _ if pause(cluster).is_some() || seen.is_none() => Ok(Decision::Wait),
        _ => follow(cluster, None, seen, now),
    }
}

fn gone(name: &str, stored: &Stored, had: u32) -> String {
    let what = match stored {
        Stored::Damaged(error) => format!("Secret {name} cannot be used, because {error}"),
        Stored::Outdated => format!("Secret {name} is a copy from before the CA was replaced"),
        _ => format!("Secret {name} is gone"),
    };
    format!(
        "{what}. Nothing was changed, and nothing can be renewed or revoked. Restore its newest copy, or set \
         spec.security.caGeneration to {}. That makes a new CA and new tokens, so requests fail until nodes and \
         applications have them.",
        had.saturating_add(1)
    )
}

fn unusable(error: CredentialsError) -> Error {
    Error::Declined { reason: Reason::InvalidSpec, why: format!("spec.security cannot be followed: {error}.") }
}

/// `spec.security`, with the mode `Disabled` if there is none.
pub(super) fn wanted(cluster: &KVCluster) -> SecuritySpec {
    let silent = || SecuritySpec { mode: SecurityMode::Disabled, users: Vec::new(), ..SecuritySpec::default() };
    cluster.spec.security.clone().unwrap_or_else(silent)
}

/// The generation of the CA that the cluster had when the last pass ended.
pub(super) fn remembered(cluster: &KVCluster) -> Option<u32> {
    cluster.status.as_ref()?.ca_generation
}

/// The rules of the CRD forbid this. But an older CRD drops the field, and a new KVCluster may find kept credentials.
fn is_dropped(cluster: &KVCluster, credentials: &ClusterCredentials) -> bool {
    credentials.mode() == SecurityMode::Required && cluster.spec.security.is_none()
}

/// Errors: the cluster is secured, and its spec says nothing about security.
pub(super) fn refuse_dropped(cluster: &KVCluster, credentials: &ClusterCredentials) -> Result<(), Error> {
    let why = "The cluster is secured, but its spec has no security. It stays secured, and only its certificate is \
               renewed. If the CRD is older than the operator, upgrade it. To turn security off, set \
               spec.security.mode to Disabled.";
    match is_dropped(cluster, credentials) {
        true => Err(Error::Declined { reason: Reason::SecurityDropped, why: why.to_owned() }),
        false => Ok(()),
    }
}

/// Errors: `found` are kept `credentials`, and this new KVCluster would drop users or newer tokens from them.
///
/// Nobody can tell whether the spec or the copy of the credentials is the older one, so the nodes get neither.
pub(super) fn refuse_older_spec(
    cluster: &KVCluster,
    found: &Secret,
    credentials: &ClusterCredentials,
) -> Result<(), Error> {
    let has_consent = found.annotations().get(ANNOTATION_REVOKE).is_some_and(|value| value == "true");
    let dropped = UserSpec::dropped(&credentials.users(), &wanted(cluster).users);
    if !is_kept(cluster, found) || has_consent || !cluster.spec.wants_credentials() || dropped.is_empty() {
        return Ok(());
    }
    let (name, namespace) = (found.name_any(), Names::new(cluster).namespace);
    let why = format!(
        "The kept Secret {name} has {:.800}, which spec.security lacks. Nothing was changed. Add that to the spec, \
         or revoke it: kubectl -n {namespace} annotate secret {name} {ANNOTATION_REVOKE}=true",
        dropped.join(", ")
    );
    Err(Error::Declined { reason: Reason::SecurityOutdated, why })
}

/// How the operator reaches the nodes. `shared`: what the admin Secret tells all other tools.
pub(super) fn trust(stored: &Stored, shared: Option<Trust>) -> Option<Trust> {
    let Some(credentials) = stored.credentials() else { return shared };
    let may_fall_back = match credentials.mode() {
        SecurityMode::Disabled => true,
        SecurityMode::Optional => shared.is_none_or(|shared| shared.may_fall_back),
        SecurityMode::Required => shared.is_some_and(|shared| shared.may_fall_back),
    };
    Some(Trust { ca: credentials.ca_pem(), may_fall_back })
}

/// What the admin Secret follows.
pub(super) fn securing(credentials: &ClusterCredentials, seen: &Seen<'_>) -> Securing {
    let is_required = credentials.mode() == SecurityMode::Required;
    let may_fall_back = credentials.mode() == SecurityMode::Disabled || !seen.lacking().is_empty();
    Securing {
        trust: Trust { ca: credentials.ca_pem(), may_fall_back },
        closed_at: (is_required && !may_fall_back).then(|| credentials.closed_at().unwrap_or_default()),
        is_confirmed: credentials.awaited(&seen.decisive_reports()).is_empty(),
        has_pods: !seen.pods.is_empty(),
        is_old_token_refused: false,
    }
}

/// The users as the nodes are told of them, with those of other regions.
pub(super) fn users(credentials: &ClusterCredentials) -> Vec<User> {
    let access = credentials.node_files().get(ACCESS).and_then(|text| serde_json::from_str::<Access>(text).ok());
    access.map(|access| access.users).unwrap_or_default()
}
