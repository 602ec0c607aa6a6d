//! The Secrets that nodes have mounted, and whom they let in. Certificates are checked as in a real handshake.
//! Invariant: a node sees a new Secret only when its machine delivers it, and so nodes differ for a while.

use std::collections::{BTreeMap, BTreeSet};

use driftkv_operator::controller::nodes::{NodeError, Speaker};
use driftkv_proto::security::folder::{CA, CERTIFICATE, Files, KEY};
use driftkv_proto::security::tls;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::UnixTime;

use super::Nodes;
use crate::node_model::Mount;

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

impl Nodes {
    /// Has the nodes mount their Secrets and check their callers. This costs calls, so other sites do without.
    pub fn guard(&self) {
        self.state.lock().unwrap().is_guarded = true;
    }

    pub fn is_guarded(&self) -> bool {
        self.state.lock().unwrap().is_guarded
    }

    /// Gives a pod these Secrets. Returns whether they are new to it.
    pub fn mount(&self, pod: &str, mount: Mount) -> bool {
        let model = &mut self.state.lock().unwrap().model;
        model.processes.contains_key(pod) && model.mount(pod, mount)
    }

    /// What the running nodes have mounted.
    pub fn mounts(&self) -> BTreeMap<String, Mount> {
        let state = self.state.lock().unwrap();
        state.model.processes.iter().map(|(pod, process)| (pod.clone(), process.mount.clone())).collect()
    }

    /// The admin tokens that the operator has sent in clear text.
    pub fn exposed(&self) -> BTreeSet<String> {
        self.state.lock().unwrap().exposed.clone()
    }

    /// Connects as `speaker` would. Returns the index of the first of `tokens` that the node accepts.
    pub fn admit(&self, address: &str, speaker: &Speaker, tokens: &[String]) -> Result<Option<usize>, NodeError> {
        if !self.is_guarded() {
            return Ok(Some(0));
        }
        let is_closed = self.mounts().values().all(Mount::is_required);
        let mount = self.at(address, |model, pod| Ok(model.processes[pod].mount.clone()))?;
        let mut state = self.state.lock().unwrap();
        let refusal = |why: &str| NodeError(format!("{address}: {why}"));
        if is_closed && !tokens.is_empty() && speaker.trust.as_ref().is_none_or(|trust| trust.may_fall_back) {
            state.breaches.push("the operator would send its token in clear text to a secured cluster".to_owned());
        }
        match (&speaker.trust, &mount.folder) {
            (Some(trust), Some(folder)) => verify(&trust.ca, folder, tls::NODE_NAME).map_err(|why| refusal(&why))?,
            (Some(trust), None) if !trust.may_fall_back => return Err(refusal("the node speaks no TLS")),
            _ => state.exposed.extend(tokens.iter().cloned()),
        }
        let may_speak = speaker.trust.is_some() || !mount.is_required();
        Ok(tokens.iter().position(|token| may_speak && mount.accepted.contains(token)))
    }
}
