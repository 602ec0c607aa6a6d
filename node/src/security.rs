//! What secures a node: the folder of `--security-dir`, as it is in use now.
//!
//! - `trust`: the certificates. `rules`: the mode and the tokens. `reload`: how both follow their files.
//! - `pass`: who calls, and what they may do. `audit`: what is logged and counted.
//!
//! Invariant: core knows nothing of rights. The node that receives a request checks it.
//! Not here: handshakes (`connections/handshake`), and which call needs a pass (`api/guard`).

mod audit;
mod pass;
mod reload;
mod rules;
mod trust;

use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use driftkv_core::quota::UserQuota;
use driftkv_proto::security::Mode;
use driftkv_proto::security::tls::Tls;
use driftkv_proto::v1;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use tokio::sync::watch;

use crate::config::unix_ms;
use audit::{Audit, Line, Reason};
pub use pass::{AuthContext, Permitted, Remote};
pub use reload::{Reloader, SECURED_MARKER, start};
use rules::Rules;
use trust::Trust;

/// How many callers without a token are remembered.
const ANONYMOUS_MAX: usize = 16;
const REVOKED_BY_PEER: &str = "it has tokens that a peer has revoked, and refuses them. Give all nodes the same files. \
                               If those tokens should be valid, then restart this node";

/// The ports that can speak TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum PortKind {
    Client,
    Peer,
    Admin,
    Redis,
}

impl PortKind {
    /// Whether applications call it.
    pub fn is_for_users(self) -> bool {
        matches!(self, PortKind::Client | PortKind::Redis)
    }
}

/// The certificates and rights of a node that has a folder. An unsecured node has none. Clones share them.
#[derive(Clone)]
pub struct Security(Arc<Shared>);

struct Shared {
    state: watch::Sender<State>,
    quotas: watch::Sender<Vec<UserQuota>>,
    report: Mutex<Report>,
    /// The newest last.
    anonymous: Mutex<VecDeque<(IpAddr, u64)>>,
    /// The regions whose replaced CA this node still trusts.
    outdated_cas: Mutex<BTreeSet<String>>,
    audit: Audit,
}

struct State {
    trust: Arc<Trust>,
    rules: Rules,
    era: Era,
}

#[derive(Clone, Default)]
struct Report {
    folder_hash: String,
    problem: String,
}

/// Lasts while the CAs and the mode stay the same. Each link holds the one in which it was dialled, and the node
/// confirms a folder only when nobody holds an earlier one.
#[derive(Clone, Default)]
pub struct Era(Arc<()>);

impl Security {
    /// Whether callers need TLS and a token.
    pub fn is_required(&self) -> bool {
        self.0.state.borrow().rules.mode == Mode::Required
    }

    /// The quotas of the users. The first look at them counts as a change.
    pub fn quotas(&self) -> watch::Receiver<Vec<UserQuota>> {
        let mut quotas = self.0.quotas.subscribe();
        quotas.mark_changed();
        quotas
    }

    /// How to shake hands with a caller now.
    pub fn server_config(&self, port: PortKind) -> Arc<ServerConfig> {
        self.0.state.borrow().trust.server_config(port)
    }

    /// How to dial a peer now.
    pub fn dialling(&self) -> Tls {
        let state = self.0.state.borrow();
        state.trust.dialling.clone().falling_back(state.rules.mode == Mode::Optional)
    }

    /// The era of a link that is dialled now.
    pub fn era(&self) -> Era {
        self.0.state.borrow().era.clone()
    }

    /// Completes when links of `era` must be dialled again.
    pub async fn era_ends(&self, era: &Era) {
        let _ = self.0.state.subscribe().wait_for(|state| !Arc::ptr_eq(&state.era.0, &era.0)).await;
    }

    /// Completes when a peer that showed `chain` would no longer be accepted. `None` stands for clear text.
    pub async fn distrusts(&self, chain: Option<&[CertificateDer<'static>]>) {
        let mut states = self.0.state.subscribe();
        let distrusts = |state: &State| match chain {
            Some(chain) => !state.trust.knows_issuer(chain),
            None => state.rules.mode == Mode::Required,
        };
        let _ = states.wait_for(distrusts).await;
    }

    /// The hashes of the last tokens that have left this node's files. Peers get them only if they must be members.
    pub fn revoked(&self) -> Vec<String> {
        if self.is_required() { self.0.state.borrow().rules.revoked.clone() } else { Vec::new() }
    }

    /// Refuses the tokens that a peer has dropped, for as long as its handshakes name them.
    pub fn suspend(&self, peer: u64, hashes: &[String], takes_new: bool) {
        if self.is_required() && self.0.state.send_if_modified(|state| state.rules.suspend(peer, hashes, takes_new)) {
            tracing::warn!("{REVOKED_BY_PEER}");
        }
    }

    /// Notes whether this node trusts a CA that `region` has replaced.
    pub fn note_region_ca(&self, region: &str, is_outdated: bool) {
        let mut regions = lock(&self.0.outdated_cas);
        regions.remove(region);
        regions.extend(is_outdated.then(|| region.to_owned()));
    }

    /// What [`Security::note_region_ca`] has noted last.
    pub fn has_outdated_ca(&self, region: &str) -> bool {
        lock(&self.0.outdated_cas).contains(region)
    }

    /// Counts and logs a handshake that failed.
    pub fn refuse_handshake(&self, remote: &Remote, why: &str) {
        self.0.audit.refused(Reason::Handshake, &Line::of(remote.address, "handshake"), why);
    }

    /// How many callers were refused, for each reason.
    pub fn refusals(&self) -> Vec<(&'static str, u64)> {
        self.0.audit.refusals()
    }

    /// What `Status` says.
    pub fn status(&self) -> v1::SecurityStatus {
        // Order: the report is read first, so that it is never newer than the rest.
        let Report { folder_hash, problem } = lock(&self.0.report).clone();
        let caller = |(address, last_seen_ms): &(IpAddr, u64)| v1::AnonymousCaller {
            address: address.to_string(),
            last_seen_ms: *last_seen_ms,
        };
        let anonymous = lock(&self.0.anonymous).iter().map(caller).collect();
        let state = self.0.state.borrow();
        v1::SecurityStatus {
            is_required: state.rules.mode == Mode::Required,
            folder_hash,
            certificate_ends_ms: state.trust.validity_ms.end,
            external_ends_ms: state.trust.external_ends_ms(),
            problem: if problem.is_empty() && !state.rules.suspended.is_empty() {
                REVOKED_BY_PEER.to_owned()
            } else {
                problem
            },
            tokens: state.rules.uses(),
            anonymous,
        }
    }

    fn saw_anonymous(&self, address: IpAddr) {
        let mut anonymous = lock(&self.0.anonymous);
        anonymous.retain(|(known, _)| *known != address);
        if anonymous.len() == ANONYMOUS_MAX {
            anonymous.pop_front();
        }
        anonymous.push_back((address, unix_ms()));
    }
}

impl std::fmt::Debug for Security {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Security").finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
