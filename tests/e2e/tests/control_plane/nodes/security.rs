//! The Secrets that nodes have mounted, and whom they let in. Certificates are checked as in a real handshake.
//! Invariant: a node sees a new Secret only when its machine delivers it, and so nodes differ for a while.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_operator::controller::nodes::{NodeError, Speaker};
use driftkv_proto::security::folder::{ACCESS, CA, CERTIFICATE, Files, KEY};
use driftkv_proto::security::{Access, Mode, tls};
use driftkv_proto::v1::{SecurityStatus, TokenUse};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::UnixTime;

use super::Nodes;

/// What one pod has mounted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    pub folder: Option<Files>,
    /// The admin tokens.
    pub accepted: Vec<String>,
}

/// What the nodes of a site know about security.
#[derive(Default)]
pub(super) struct Guards {
    is_on: bool,
    mounts: BTreeMap<String, Mount>,
    /// The pods whose data has the file `closed`.
    closed: BTreeSet<String>,
    /// The admin tokens that have travelled in clear text.
    exposed: BTreeSet<String>,
}

impl Mount {
    pub fn is_required(&self) -> bool {
        self.folder.as_ref().is_some_and(|folder| access(folder).mode == Mode::Required)
    }
}

pub fn access(folder: &Files) -> Access {
    serde_json::from_str(folder.get(ACCESS).unwrap()).unwrap()
}

/// Errors: why a caller that trusts `ca` refuses a node with this folder when it dials `host`.
pub fn verify(ca: &str, folder: &Files, host: &str) -> Result<(), String> {
    let identity = tls::identity(folder.get(CERTIFICATE).unwrap(), folder.get(KEY).unwrap())?;
    let verifier = WebPkiServerVerifier::builder_with_provider(tls::roots(ca)?, tls::provider()).build().unwrap();
    let (first, chain) = identity.cert.split_first().unwrap();
    let verified = verifier.verify_server_cert(first, chain, &host.try_into().unwrap(), &[], UnixTime::now());
    verified.map(drop).map_err(|error| error.to_string())
}

/// Errors: why one who has the files `caller` refuses a node with this folder.
pub fn reaches(caller: &Files, folder: &Files) -> Result<(), String> {
    verify(caller.get(CA).ok_or("it has no CA")?, folder, tls::NODE_NAME)
}

impl Guards {
    pub(super) fn status(&self, pod: &str) -> Option<SecurityStatus> {
        let folder = self.mounts.get(pod)?.folder.as_ref()?;
        let Access { mode, users, .. } = access(folder);
        let tokens = users.iter().flat_map(|user| user.tokens.iter().map(|token| (user.name.clone(), token.number)));
        Some(SecurityStatus {
            is_required: mode == Mode::Required,
            folder_hash: folder.hash(),
            tokens: tokens.map(|(user, number)| TokenUse { user, number, ..TokenUse::default() }).collect(),
            ..SecurityStatus::default()
        })
    }
}

impl Nodes {
    /// Has the nodes mount their Secrets and check their callers. This costs calls, so other sites do without.
    pub fn guard(&self) {
        self.state.lock().unwrap().guards.is_on = true;
    }

    pub fn is_guarded(&self) -> bool {
        self.state.lock().unwrap().guards.is_on
    }

    /// Gives a pod these Secrets. Returns whether they are new to it.
    pub fn mount(&self, pod: &str, mount: Mount) -> bool {
        let mut state = self.state.lock().unwrap();
        match &mount.folder {
            None if state.guards.closed.contains(pod) => {
                state.breaches.push(format!("{pod} was started on closed data without a folder"));
            }
            Some(_) if mount.is_required() => drop(state.guards.closed.insert(pod.to_owned())),
            _ => drop(state.guards.closed.remove(pod)),
        }
        state.guards.mounts.insert(pod.to_owned(), mount.clone()) != Some(mount)
    }

    /// What the running nodes have mounted.
    pub fn mounts(&self) -> BTreeMap<String, Mount> {
        let state = self.state.lock().unwrap();
        let mut mounts = state.guards.mounts.clone();
        mounts.retain(|pod, _| state.machines.contains_key(pod));
        mounts
    }

    /// The admin tokens that the operator has sent in clear text.
    pub fn exposed(&self) -> BTreeSet<String> {
        self.state.lock().unwrap().guards.exposed.clone()
    }

    /// Connects as `speaker` would. Returns the index of the first of `tokens` that the node accepts.
    pub fn admit(&self, address: &str, speaker: &Speaker, tokens: &[String]) -> Result<Option<usize>, NodeError> {
        if !self.is_guarded() {
            return Ok(Some(0));
        }
        let is_closed = self.mounts().values().all(Mount::is_required);
        let mut state = self.state.lock().unwrap();
        let mount = state.guards.mounts[state.at(address)?.0].clone();
        let refusal = |why: &str| NodeError(format!("{address}: {why}"));
        if is_closed && !tokens.is_empty() && speaker.trust.as_ref().is_none_or(|trust| trust.may_fall_back) {
            state.breaches.push("the operator would send its token in clear text to a secured cluster".to_owned());
        }
        match (&speaker.trust, &mount.folder) {
            (Some(trust), Some(folder)) => verify(&trust.ca, folder, tls::NODE_NAME).map_err(|why| refusal(&why))?,
            (Some(trust), None) if !trust.may_fall_back => return Err(refusal("the node speaks no TLS")),
            _ => state.guards.exposed.extend(tokens.iter().cloned()),
        }
        let may_speak = speaker.trust.is_some() || !mount.is_required();
        Ok(tokens.iter().position(|token| may_speak && mount.accepted.contains(token)))
    }
}
