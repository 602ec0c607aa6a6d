//! The CA of a cluster and what it signs (RFC 5280). All keys are ECDSA P-256.
//!
//! Invariants: a certificate begins a day before it is made, because clocks differ, and never outlives its CA.
//! Each one names the key of its issuer, which Python demands since 3.13.

use std::time::Duration;

use driftkv_proto::security::tls::NODE_NAME;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, Error, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose,
};
use serde::{Deserialize, Serialize};

use super::DAY_SECONDS;

const CA_SECONDS: u64 = 10 * 365 * DAY_SECONDS;
const NODE_SECONDS: u64 = 365 * DAY_SECONDS;

/// A certificate with its times, in seconds since 1970.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Certificate {
    pub(super) pem: String,
    made_at: u64,
    pub(super) ends_at: u64,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Authority {
    /// Each CA has a name of its own, because some clients find an issuer by its name alone.
    name: String,
    key: String,
    pub(super) certificate: Certificate,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeCertificate {
    pub(super) names: Vec<String>,
    pub(super) key: String,
    pub(super) certificate: Certificate,
}

impl Certificate {
    pub(super) fn age(&self, now: u64) -> u64 {
        now.saturating_sub(self.made_at)
    }

    /// Whether a clock that ran far ahead has made it.
    pub(super) fn begins_after(&self, now: u64) -> bool {
        self.made_at > now + DAY_SECONDS
    }
}

impl Authority {
    pub(super) fn new(now: u64) -> Result<Authority, Error> {
        let (name, key) = (format!("driftkv CA {:016x}", rand::random::<u64>()), KeyPair::generate()?);
        let ends_at = now + CA_SECONDS;
        let pem = valid(of_ca(&name), now, ends_at).self_signed(&key)?.pem();
        Ok(Authority { name, key: key.serialize_pem(), certificate: Certificate { pem, made_at: now, ends_at } })
    }

    /// A new key and certificate, with which nodes serve and also call each other.
    pub(super) fn certify_nodes(&self, names: Vec<String>, now: u64) -> Result<NodeCertificate, Error> {
        let mut params = CertificateParams::new(names.clone())?;
        params.distinguished_name = named(NODE_NAME);
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate()?;
        let certificate = self.sign(params, &key, now, now + NODE_SECONDS)?;
        Ok(NodeCertificate { names, key: key.serialize_pem(), certificate })
    }

    /// Signs the next CA, so that anyone who trusts only this one accepts what that signs.
    pub(super) fn vouch_for(&self, next: &Authority, now: u64) -> Result<Certificate, Error> {
        self.sign(of_ca(&next.name), &KeyPair::from_pem(&next.key)?, now, next.certificate.ends_at)
    }

    fn sign(&self, params: CertificateParams, key: &KeyPair, now: u64, ends_at: u64) -> Result<Certificate, Error> {
        let ends_at = ends_at.min(self.certificate.ends_at);
        let issuer = Issuer::new(of_ca(&self.name), KeyPair::from_pem(&self.key)?);
        Ok(Certificate { pem: valid(params, now, ends_at).signed_by(key, &issuer)?.pem(), made_at: now, ends_at })
    }
}

/// The names that every certificate has, and then `more`, each once.
pub(super) fn names<'a>(more: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut names = Vec::from([NODE_NAME, "localhost", "127.0.0.1", "::1"].map(str::to_owned));
    for name in more {
        if !names.contains(name) {
            names.push(name.clone());
        }
    }
    names
}

fn of_ca(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = named(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn named(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

fn valid(mut params: CertificateParams, now: u64, ends_at: u64) -> CertificateParams {
    let time = |seconds| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
    (params.not_before, params.not_after) = (time(now.saturating_sub(DAY_SECONDS)), time(ends_at));
    params.use_authority_key_identifier_extension = true;
    params
}
