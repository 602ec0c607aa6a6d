//! What the Secret `CLUSTER-admin` has for a cluster with credentials: `ca.crt`, and `clear-text` while some node may
//! speak no TLS.
//! Invariant: each time a cluster is secured, its admin token is rotated once. The new token and the mark that says
//! so are one write, so a crash neither loses nor repeats the rotation.

use driftkv_proto::security::folder::CA;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::{TOKEN, bytes, fill, fresh, text, tokens};
use crate::controller::names::ANNOTATION_CLOSED_AT;
use crate::controller::nodes::Trust;
use crate::controller::security::annotation::annotate;
use crate::controller::security::secrets;

/// The key that lets our tools fall back to clear text.
const CLEAR_TEXT: &str = "clear-text";
/// The key with the token that a secured cluster has replaced last, until all nodes refuse it.
const EXPOSED: &str = "exposed";

/// How far a cluster with credentials is secured.
#[derive(Clone, Debug)]
pub struct Securing {
    /// How tools reach the nodes.
    pub trust: Trust,
    /// When it was secured, or 0 if it began so. `None`: its token may still travel in clear text.
    pub closed_at: Option<u64>,
    /// Whether all running nodes use the newest folder.
    pub is_confirmed: bool,
    /// Whether any pod may know the present token.
    pub has_pods: bool,
    /// Whether all running nodes refuse the token of [`revoked`].
    pub is_old_token_refused: bool,
}

/// `secret` as it should be next. `securing`: `None` for an unsecured cluster.
pub fn follow(mut secret: Secret, securing: Option<&Securing>) -> Secret {
    put(&mut secret, CA, securing.map(|securing| securing.trust.ca.as_str()));
    put(&mut secret, CLEAR_TEXT, securing.filter(|securing| securing.trust.may_fall_back).map(|_| "true"));
    match securing.and_then(|securing| Some((securing, securing.closed_at?))) {
        None => {
            annotate(&mut secret, ANNOTATION_CLOSED_AT, None);
            put(&mut secret, EXPOSED, None);
        }
        Some((securing, at)) if !is_marked(&secret, at) && securing.is_confirmed => {
            rotate(&mut secret, at, securing.has_pods)
        }
        Some((securing, _)) if securing.is_old_token_refused => put(&mut secret, EXPOSED, None),
        Some(_) => {}
    }
    secret
}

fn rotate(secret: &mut Secret, closed_at: u64, has_pods: bool) {
    let (mut wanted, old) = (tokens(secret), text(secret, TOKEN).to_owned());
    wanted.0.retain(|_| has_pods);
    wanted.0.insert(0, fresh());
    wanted.drop_oldest_but(&old);
    fill(secret, &wanted);
    put(secret, EXPOSED, has_pods.then_some(&old));
    annotate(secret, ANNOTATION_CLOSED_AT, Some(closed_at.to_string()));
}

/// How `secret` tells tools to reach the nodes. `None`: in clear text.
pub fn trust(secret: &Secret) -> Option<Trust> {
    let may_fall_back = secrets::text(secret, CLEAR_TEXT).is_some();
    Some(Trust { ca: secrets::text(secret, CA)?.to_owned(), may_fall_back })
}

/// Remembers a replaced token, so that a secured cluster can report when its nodes refuse it.
pub(super) fn await_refusal(secret: &mut Secret, old: &str) {
    if secret.annotations().contains_key(ANNOTATION_CLOSED_AT) {
        put(secret, EXPOSED, Some(old));
    }
}

/// The replaced token, once it has left the Secret's list. Nodes accept it until their pods have that list.
pub fn revoked(secret: &Secret) -> Option<&str> {
    secrets::text(secret, EXPOSED).filter(|exposed| !tokens(secret).0.iter().any(|token| token == exposed))
}

/// Whether the nodes accept only the newest token, and that is not from before `closed_at`.
pub fn is_rotated(secret: &Secret, closed_at: u64) -> bool {
    is_marked(secret, closed_at) && secrets::text(secret, EXPOSED).is_none() && !tokens(secret).are_several()
}

fn is_marked(secret: &Secret, closed_at: u64) -> bool {
    secret.annotations().get(ANNOTATION_CLOSED_AT) == Some(&closed_at.to_string())
}

fn put(secret: &mut Secret, key: &str, value: Option<&str>) {
    match value {
        Some(value) => secret.data.get_or_insert_default().insert(key.to_owned(), bytes(value)),
        None => secret.data.as_mut().and_then(|data| data.remove(key)),
    };
}
