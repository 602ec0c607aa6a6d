//! The token for a cluster's admin ports: the key `token` of the Secret `CLUSTER-admin`, if there
//! is one.
//! Invariant: the token stays in memory, is sent only to nodes, and is never shown. It is also
//! removed from reports.

use std::collections::BTreeMap;

use driftkv_client::{Caller, Connector};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;

use super::site::{Site, call_opt};
use crate::error::Failure;

/// A connector that sends the token of `cluster` to its admin ports, if it has one.
///
/// Errors: the Secret may not be read, or holds no valid token.
pub async fn connector(site: &Site, cluster: &str) -> Result<Connector, Failure> {
    let wrong = || Failure::failed(format!("the Secret {} holds no valid token", secret(cluster)));
    let caller = match read(site, cluster).await?.remove("token") {
        None => Caller::default(),
        Some(token) => {
            let text = std::str::from_utf8(&token.0).map_err(|_| wrong())?;
            Caller::with_token(text.trim()).map_err(|_| wrong())?
        }
    };
    Ok(Connector::default().with_caller(caller))
}

/// Every word in that Secret, so that none of them appears in a report.
pub async fn lines(site: &Site, cluster: &str) -> Result<Vec<String>, Failure> {
    let values = read(site, cluster).await?.into_values();
    let texts = values.map(|value| String::from_utf8_lossy(&value.0).into_owned());
    Ok(texts.flat_map(|text| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>()).collect())
}

/// The name of that Secret.
pub fn secret(cluster: &str) -> String {
    format!("{cluster}-admin")
}

async fn read(site: &Site, cluster: &str) -> Result<BTreeMap<String, ByteString>, Failure> {
    let name = secret(cluster);
    let secrets: Api<Secret> = Api::namespaced(site.client.clone(), &site.namespace);
    let what = format!("read the admin token, Secret {name} of namespace {}", site.namespace);
    Ok(call_opt(&what, secrets.get(&name)).await?.and_then(|secret| secret.data).unwrap_or_default())
}
