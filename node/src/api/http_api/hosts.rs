//! The names by which a caller without a token may address this node.
//!
//! A foreign page can point its own name at a node, and then read from it as from its own server (DNS rebinding).
//! Its browser still sends that name as `Host`. So only names that no attacker can have are accepted: IP addresses,
//! names without dots, those of the cluster, and configured ones.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use axum::http::StatusCode;
use axum::http::header::HOST;
use axum::http::request::Parts;
use driftkv_core::effect::{AdminReply, AdminRequest};
use driftkv_proto::security::tls::NODE_NAME;

use super::Problem;
use crate::api::kv::KvService;
use crate::api::startup_gate::StartupGate;
use crate::config::Config;
use crate::driver::Handle;

/// The accepted names, in small letters. A first label `*` stands for any one label.
pub struct Hosts {
    configured: Vec<String>,
    /// A version of the layout, and the hosts under which clients reach its members.
    of_members: Mutex<(u64, Vec<String>)>,
    handle: Handle,
}

impl Hosts {
    pub fn new(config: &Config, handle: Handle) -> Hosts {
        let own = config.advertise_client.as_deref().map(|address| host(address).to_ascii_lowercase());
        let mut configured: Vec<String> = config.http_hosts.iter().map(|name| name.to_ascii_lowercase()).collect();
        configured.extend(own.as_deref().and_then(services).unwrap_or_default());
        configured.extend(own.into_iter().chain([NODE_NAME.to_owned()]));
        Hosts { configured, of_members: Mutex::default(), handle }
    }

    /// Refuses a request that is addressed to a foreign name. Browsers always send one.
    pub async fn check(&self, head: &Parts, kv: &StartupGate<KvService>) -> Result<(), Problem> {
        let said = head.headers.get_all(HOST).into_iter().map(|value| value.to_str().unwrap_or("?.?"));
        for name in head.uri.host().into_iter().chain(said).map(host) {
            if !name.contains('.') || name.parse::<IpAddr>().is_ok() || is_among(name, &self.configured) {
                continue;
            }
            // The layout is known only once the data is open.
            kv.service().await?;
            if !self.is_of_member(name).await {
                let why = format!(
                    "the host `{name:.253}` is not a name of this cluster, so a foreign web page may have sent this \
                     request; add it to spec.httpHosts or --http-hosts, or call an IP address"
                );
                return Err(Problem::new(StatusCode::FORBIDDEN, "FOREIGN_HOST", why));
            }
        }
        Ok(())
    }

    async fn is_of_member(&self, name: &str) -> bool {
        let known = || self.of_members.lock().unwrap_or_else(PoisonError::into_inner);
        let is_old = known().0 != self.handle.ring_version();
        if is_old && let Some(AdminReply::Layout(Some(layout))) = self.handle.admin(AdminRequest::GetLayout).await {
            let hosts = layout.members.iter().map(|member| host(&member.client_address).to_ascii_lowercase());
            *known() = (layout.ring_version(), hosts.collect());
        }
        is_among(name, &known().1)
    }
}

/// The host in `HOST` or `HOST:PORT`, without brackets and without a last dot.
fn host(address: &str) -> &str {
    let host = match address.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => address.split(':').next(),
    };
    host.map_or(address, |host| host.strip_suffix('.').unwrap_or(host))
}

fn is_among(name: &str, names: &[String]) -> bool {
    names.iter().any(|known| match known.strip_prefix("*.") {
        Some(domain) => name.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(known),
    })
}

/// The names of the Services and pods of a KVCluster, if `own` is `POD.CLUSTER-nodes.NAMESPACE.svc`.
/// Deriving them here needs no setting, which would replace the pods of existing clusters.
fn services(own: &str) -> Option<Vec<String>> {
    let [_, nodes, namespace, "svc"] = own.split('.').collect::<Vec<_>>()[..] else { return None };
    let (cluster, pods) = (nodes.strip_suffix("-nodes")?, format!("*.{nodes}"));
    let spellings = |name| ["", ".svc", ".svc.cluster.local"].map(|end| format!("{name}.{namespace}{end}"));
    Some([cluster, nodes, pods.as_str()].into_iter().flat_map(spellings).chain([pods.clone()]).collect())
}
