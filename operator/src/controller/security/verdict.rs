//! What the condition `Secured` says.
//! Invariants: it is true only on the word of nodes, so neither an old image nor an old CRD can look secured.
//! A message changes only with the facts, because each change writes the status.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_proto::security::region_user;
use k8s_openapi::api::core::v1::Secret;

use super::decision::{readable, regions, users, wanted};
use super::seen::Seen;
use crate::controller::error::Error;
use crate::controller::names::{Names, pause};
use crate::controller::reason::Reason;
use crate::controller::token;
use crate::crd::KVCluster;
use crate::credentials::ClusterCredentials;
use crate::spec::{SecurityMode, SecuritySpec};

/// For how long a caller without a token is named after its last call.
const ANONYMOUS_SECONDS: u64 = 600;
/// How many names a message lists.
const NAMES_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct Verdict {
    /// `True`, `False` or `Unknown`.
    pub(super) value: &'static str,
    pub(super) reason: Reason,
    pub(super) message: String,
    /// Whether nodes are about to change it, which causes no event in Kubernetes.
    pub(super) is_waiting: bool,
}

fn no(reason: Reason, message: impl Into<String>) -> Verdict {
    Verdict { value: "False", reason, message: message.into(), is_waiting: false }
}

fn not_yet(reason: Reason, message: impl Into<String>) -> Verdict {
    Verdict { is_waiting: true, ..no(reason, message) }
}

fn unknown(reason: Reason, message: impl Into<String>) -> Verdict {
    Verdict { value: "Unknown", ..no(reason, message) }
}

pub(super) fn open() -> Verdict {
    no(
        Reason::Open,
        "The cluster is unsecured. Anyone who reaches it can read and write everything, in clear text. \
         To secure it, set spec.security.mode to Optional, and then to Required. If the manifest says so already, \
         upgrade the CRD.",
    )
}

/// The cluster should have credentials, but has none yet.
pub(super) fn waiting(cluster: &KVCluster) -> Verdict {
    match pause(cluster) {
        Some(_) => no(Reason::Paused, "The cluster gets no credentials while it has the annotation driftkv.io/paused."),
        None => no(Reason::Closing, "The cluster gets its credentials once the operator can list its pods."),
    }
}

pub(super) fn failure(error: &Error) -> Verdict {
    match error.reason() {
        reason @ Reason::ApiUnavailable => unknown(reason, error.to_string()),
        reason => no(reason, error.to_string()),
    }
}

/// The verdict on a cluster whose Secrets follow from `credentials`. `admin`: the Secret with the admin token.
pub(super) fn judge(
    cluster: &KVCluster,
    credentials: &ClusterCredentials,
    seen: Option<&Seen<'_>>,
    admin: Option<&Secret>,
    now: u64,
) -> Verdict {
    let Some(seen) = seen else {
        return unknown(Reason::AwaitingNodes, "The Secrets are written, but the operator could not ask the nodes.");
    };
    let spec = readable(cluster, Some(credentials), Some(seen));
    let is_behind = || {
        let (regions, hosts) = (regions(cluster, Some(seen)), Names::new(cluster).hosts());
        let next = ClusterCredentials::next_with_regions(Some(credentials), &spec, regions, &hosts, now, &seen.reports);
        next.ok().as_ref() != Some(credentials)
    };
    let mut verdict = if pause(cluster).is_some() && is_behind() {
        no(Reason::Paused, "Changes of security wait while the cluster has the annotation driftkv.io/paused.")
    } else if spec.mode == SecurityMode::Disabled {
        opening(credentials, seen)
    } else {
        stage(cluster, &spec, credentials, seen, admin)
    };
    let is_optional = credentials.mode() == SecurityMode::Optional && spec.mode != SecurityMode::Disabled;
    let quotas = (spec != wanted(cluster)).then(|| "The quotas of users wait for nodes of release 0.4.0.".to_owned());
    let remarks = [quotas, revocations(&spec, credentials, seen), is_optional.then(|| anonymous(seen, now)).flatten()];
    verdict.message.extend(remarks.into_iter().flatten().map(|remark| format!(" {remark}")));
    verdict
}

fn opening(credentials: &ClusterCredentials, seen: &Seen<'_>) -> Verdict {
    if credentials.mode() == SecurityMode::Disabled {
        return not_yet(Reason::Opening, "Security is being turned off. Its pods are replaced by ones without TLS.");
    }
    let hash = credentials.folder_hash();
    let has_confirmed = |name: &&str| seen.said.iter().any(|(node, said)| node == name && said.folder_hash == hash);
    let holders = seen.reports.iter().filter(|report| report.has_folder).map(|report| report.name.as_str());
    let awaited: Vec<&str> = holders.filter(|name| !has_confirmed(name)).collect();
    let message = "Security is being turned off. Its pods keep TLS until each node has run in the mode Optional.";
    match awaited.is_empty() {
        true => no(Reason::Opening, message),
        false => not_yet(Reason::Opening, format!("{message} Waiting for {}.", list(awaited))),
    }
}

fn stage(
    cluster: &KVCluster,
    spec: &SecuritySpec,
    credentials: &ClusterCredentials,
    seen: &Seen<'_>,
    admin: Option<&Secret>,
) -> Verdict {
    let (lacking, awaited) = (seen.lacking(), credentials.awaited(&seen.reports));
    let waiting = match awaited.is_empty() {
        true => String::new(),
        false => format!(" Waiting for {}. Kubernetes needs a minute or two to update a pod's Secret.", list(&awaited)),
    };
    if spec.ca_generation < credentials.ca_generation() {
        let (asked, has) = (spec.ca_generation, credentials.ca_generation());
        let message = format!(
            "spec.security.caGeneration is {asked}, but the CA is of generation {has}. Set it to {has} to keep this \
             CA. Only {} or more replaces it.",
            has.saturating_add(1)
        );
        return no(Reason::SecurityOutdated, message);
    }
    if !lacking.is_empty() {
        return not_yet(Reason::Closing, format!("These speak no TLS yet, and are updated: {}.", list(lacking)));
    }
    if let Some((name, said)) = seen.said.iter().find(|(_, said)| !said.problem.is_empty()) {
        let problem = said.problem.trim_end_matches('.');
        return not_yet(Reason::FolderProblem, format!("{name} does not use all of its folder: {problem:.500}."));
    }
    if credentials.is_replacing_ca() || credentials.ca_generation() < spec.ca_generation {
        return not_yet(
            Reason::ReplacingCa,
            format!("The CA is being replaced, and the old one is still trusted.{waiting}"),
        );
    }
    if !awaited.is_empty() || credentials.mode() != spec.mode {
        return not_yet(Reason::AwaitingNodes, format!("Not all nodes have confirmed the newest folder.{waiting}"));
    }
    if credentials.mode() == SecurityMode::Optional {
        let message = "The mode is Optional, so callers without a token may do everything on the client port. Set \
                     spec.security.mode to Required once all applications use their Secrets.";
        return no(Reason::TokensOptional, message);
    }
    match (seen.said.iter().any(|(_, said)| said.is_required), cluster.spec.asleep) {
        (false, true) => unknown(Reason::Asleep, "No node runs. The nodes get the mode Required when they start."),
        (false, false) => not_yet(Reason::AwaitingNodes, "No node runs, so none has confirmed its folder."),
        _ if !admin.is_some_and(|admin| token::is_rotated(admin, credentials.closed_at().unwrap_or_default())) => {
            not_yet(
                Reason::RotatingAdminToken,
                "The admin token is being replaced, and nodes still accept the old one.",
            )
        }
        _ => Verdict { value: "True", ..no(Reason::Closed, "All nodes demand TLS and a token.") },
    }
}

/// Names the tokens that the spec has revoked, and that the credentials or a node still have.
fn revocations(spec: &SecuritySpec, credentials: &ClusterCredentials, seen: &Seen<'_>) -> Option<String> {
    let users = users(credentials);
    let stored = users.iter().flat_map(|user| user.tokens.iter().map(|token| (&user.name, token.number)));
    let reported = seen.said.iter().flat_map(|(_, said)| &said.tokens).map(|token| (&token.user, token.number));
    // A region keeps its tokens although the spec lacks them.
    let of_regions = users.iter().filter(|user| user.name.starts_with(&region_user("")));
    let of_regions = of_regions.map(|user| (&user.name, user.tokens.iter().map(|token| token.number).collect()));
    let of_users = spec.users.iter().map(|user| (&user.name, user.tokens.clone()));
    let valid: BTreeMap<&String, Vec<u32>> = of_users.chain(of_regions).collect();
    let is_revoked = |(user, number): &(&String, u32)| valid.get(user).is_none_or(|all| !all.contains(number));
    let revoked: BTreeSet<_> = stored.chain(reported).filter(is_revoked).collect();
    let parts = revoked.iter().map(|(user, number)| format!("token {number} of {user}"));
    (spec.mode != SecurityMode::Disabled && !revoked.is_empty())
        .then(|| format!("A revocation waits, so nodes still accept {}.", list(parts)))
}

fn anonymous(seen: &Seen<'_>, now: u64) -> Option<String> {
    let callers = seen.said.iter().flat_map(|(_, said)| &said.anonymous);
    let recent = callers.filter(|caller| now.saturating_sub(caller.last_seen_ms / 1_000) < ANONYMOUS_SECONDS);
    let addresses: BTreeSet<&String> = recent.map(|caller| &caller.address).collect();
    (!addresses.is_empty()).then(|| format!("In the last ten minutes, {} called without a token.", list(addresses)))
}

fn list(names: impl IntoIterator<Item = impl ToString>) -> String {
    let mut names: Vec<String> = names.into_iter().map(|name| name.to_string()).collect();
    let more = names.split_off(NAMES_MAX.min(names.len())).len();
    if more > 0 { format!("{} and {more} more", names.join(", ")) } else { names.join(", ") }
}
