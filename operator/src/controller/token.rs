//! Keeps the admin token of a cluster in the Secret `CLUSTER-admin`. Its key `token` is what
//! callers send. Its key `accepted` lists what nodes accept, one token a line.
//! A rotation starts when the annotation `driftkv.io/rotate` gets a new value. The new token is
//! added to `accepted`. When every node that answers accepts it, it becomes `token`, and the old one
//! is removed. So nobody is locked out, no node restarts, and a sick pod delays no revocation.
//! Invariants: a Secret that is as it should be is not written. A Secret that is not ours is not
//! touched. No token appears in logs or messages.
//! Not here: what a secured cluster adds (`token/securing.rs`), and how nodes check tokens
//! (`node/src/api/admin/gate.rs`).

use std::fmt;

use driftkv_proto::v1::Health;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::{Client, Resource, ResourceExt};

use super::error::Error;
use super::names::{ANNOTATION_ROTATE, ANNOTATION_ROTATED, Names, hex};
use super::observe::Observed;
use super::security::secrets::{self, Secrets, Write};
use crate::crd::KVCluster;

mod securing;
#[cfg(test)]
mod tests;

pub use securing::{Securing, follow, is_rotated, revoked, trust};

const TOKEN: &str = "token";
/// The key that nodes see as a file.
pub const ACCEPTED: &str = "accepted";
/// The most tokens that are accepted at once. More than two occur if a token is rotated again
/// before every node has the last one.
const ACCEPTED_MAX: usize = 4;

/// The tokens that nodes accept, the newest first.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Tokens(Vec<String>);

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} tokens", self.0.len())
    }
}

impl Tokens {
    /// The tokens, the newest first.
    pub fn all(&self) -> &[String] {
        &self.0
    }

    /// Removes the oldest tokens until `ACCEPTED_MAX` are left.
    ///
    /// `said` always stays, because it may be the only one that nodes know yet.
    fn drop_oldest_but(&mut self, said: &str) {
        while self.0.len() > ACCEPTED_MAX
            && let Some(oldest) = self.0.iter().rposition(|token| token != said)
        {
            self.0.remove(oldest);
        }
    }

    /// Whether a rotation is under way.
    pub fn are_several(&self) -> bool {
        self.0.len() > 1
    }
}

/// What to do with the Secret.
enum Step {
    Keep,
    Create,
    Replace(Box<Secret>),
    NotOurs,
}

/// Returns the Secret of `cluster`, if it has one.
///
/// If `may_write`, it also creates the Secret if there is none, and starts a rotation that was
/// asked for.
pub async fn ensure(client: &Client, cluster: &KVCluster, may_write: bool) -> Result<Option<Secret>, Error> {
    let names = Names::new(cluster);
    let (secrets, name) = (Secrets::of(client, cluster), names.admin_secret());
    let found = secrets.get(&name).await?;
    let replaced = match decide(cluster, found.clone(), fresh) {
        Step::Keep => return Ok(found),
        Step::NotOurs => return Err(Error::NameTaken { what: format!("Secret {name}") }),
        _ if !may_write => return Ok(found),
        Step::Create => None,
        // `None`: the Secret belonged to an earlier KVCluster of this name, and Kubernetes has
        // deleted it since it was read.
        Step::Replace(secret) => secrets.replace(&secret).await?,
    };
    let written = match replaced {
        None => secrets.write(&Write::Create(first(cluster, fresh()))).await?,
        replaced => replaced,
    };
    tracing::info!(cluster = %names.cluster, namespace = %names.namespace, secret = %name, "a new admin token, or its Secret, was written");
    Ok(written)
}

/// Whether a node that may lack the newest token is silent only for the moment. A rotation waits for such a node.
///
/// A pod on a dead machine counts as running for ever, but it turns unready. A stalled node has checked the token.
pub(super) fn awaits_answer(observed: &Observed) -> bool {
    let is_stalled = |ordinal| observed.silent.get(ordinal).is_some_and(|why| why.contains(Health::STALLED_ERROR));
    let mut silent = observed.pods.values().filter(|pod| !observed.nodes.contains_key(&pod.ordinal));
    silent.any(|pod| pod.is_running && !pod.is_late && !observed.stays_silent(pod) && !is_stalled(&pod.ordinal))
}

/// Removes all tokens but the newest, unless the Secret has changed.
pub async fn retire(client: &Client, cluster: &KVCluster, known: &Tokens) -> Result<(), Error> {
    let names = Names::new(cluster);
    let (secrets, name) = (Secrets::of(client, cluster), names.admin_secret());
    let Some(mut secret) = secrets.get(&name).await? else { return Ok(()) };
    let Some([newest, old]) = known.0.first_chunk().filter(|_| tokens(&secret) == *known) else { return Ok(()) };
    fill(&mut secret, &Tokens(vec![newest.clone()]));
    securing::await_refusal(&mut secret, old);
    if secrets.replace(&secret).await?.is_none() {
        return Ok(());
    }
    tracing::info!(cluster = %names.cluster, namespace = %names.namespace, secret = %name, "the nodes take the new admin token; older ones are dropped");
    Ok(())
}

fn bytes(text: &str) -> ByteString {
    ByteString(text.as_bytes().to_vec())
}

fn text<'a>(secret: &'a Secret, key: &str) -> &'a str {
    secrets::text(secret, key).unwrap_or_default().trim()
}

/// The tokens in the Secret. A `token` that somebody wrote by hand counts as the newest.
pub fn tokens(secret: &Secret) -> Tokens {
    let (said, accepted) = (text(secret, TOKEN), text(secret, ACCEPTED));
    let by_hand = Some(said).filter(|said| !accepted.lines().any(|line| line.trim() == *said));
    let mut all: Vec<String> = Vec::new();
    for token in by_hand
        .into_iter()
        .chain(accepted.lines().map(str::trim))
        .filter(|token| !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()))
    {
        if !all.iter().any(|known| known == token) {
            all.push(token.to_owned());
        }
    }
    let mut tokens = Tokens(all);
    tokens.drop_oldest_but(said);
    tokens
}

fn fresh() -> String {
    hex(&rand::random::<[u8; 32]>())
}

/// The first Secret of a cluster.
fn first(cluster: &KVCluster, token: String) -> Secret {
    let mut secret = secrets::empty(cluster, &Names::new(cluster).admin_secret());
    fill(&mut secret, &Tokens(vec![token]));
    secret
}

fn decide(cluster: &KVCluster, found: Option<Secret>, fresh: impl FnOnce() -> String) -> Step {
    let names = Names::new(cluster);
    let Some(mut secret) = found else { return Step::Create };
    if !secrets::is_ours(&names, &secret) {
        return Step::NotOurs;
    }
    let mut wanted = tokens(&secret);
    let asked = secret.annotations().get(ANNOTATION_ROTATE).cloned();
    let is_asked = asked.is_some() && asked.as_ref() != secret.annotations().get(ANNOTATION_ROTATED);
    if is_asked || wanted.0.is_empty() {
        wanted.0.insert(0, fresh());
        wanted.drop_oldest_but(text(&secret, TOKEN));
    }
    // The Secret may belong to an earlier KVCluster of this name, or to none. Without this change,
    // Kubernetes would delete it too early, or never.
    let owner = cluster.controller_owner_ref(&());
    let is_owned = owner.iter().all(|owner| secret.owner_references().iter().any(|known| known.uid == owner.uid));
    let is_known = wanted.0.iter().any(|token| token == text(&secret, TOKEN));
    let is_right = is_known && text(&secret, ACCEPTED).lines().eq(wanted.0.iter());
    if is_right && is_owned && !is_asked {
        return Step::Keep;
    }
    secret.metadata.owner_references = Some(owner.into_iter().collect());
    if let Some(asked) = asked {
        secret.annotations_mut().insert(ANNOTATION_ROTATED.to_owned(), asked);
    }
    fill(&mut secret, &wanted);
    Step::Replace(Box::new(secret))
}

/// Writes `tokens` into the Secret.
///
/// The token that callers send stays while it is accepted, because nodes may not know a newer one
/// yet.
fn fill(secret: &mut Secret, tokens: &Tokens) {
    let lines: String = tokens.0.iter().flat_map(|token| [token, "\n"]).collect();
    let is_accepted = tokens.0.iter().any(|token| token == text(secret, TOKEN));
    let data = secret.data.get_or_insert_default();
    data.insert(ACCEPTED.to_owned(), bytes(&lines));
    if !is_accepted {
        data.insert(TOKEN.to_owned(), bytes(tokens.0.first().map_or("", String::as_str)));
    }
}
