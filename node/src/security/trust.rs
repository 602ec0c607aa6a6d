//! The certificates of a node, as settings for handshakes.
//!
//! Invariants: only the peer port asks for a certificate, and it takes only that of the cluster's nodes. The
//! external certificate is shown only on the ports for users. Injected faults of the clock do not reach this.

use std::ops::Range;
use std::sync::Arc;

use driftkv_proto::security::folder::{CA, CERTIFICATE, EXTERNAL_CERTIFICATE, Files, KEY};
use driftkv_proto::security::tls::{self, ALPN, NODE_NAME, Tls};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{
    ClientHello, NoServerSessionStorage, ParsedCertificate, ResolvesServerCert, WebPkiClientVerifier,
};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme};
use yasna::tags::TAG_UTCTIME;

use super::PortKind;
use crate::config::unix_ms;

/// Every client needs a certificate and its issuer. Later links may be old cross-signatures, which clients skip.
const NEEDED_LINKS: usize = 2;

pub(super) struct Trust {
    /// When the node's own certificate is valid, since 1970.
    pub(super) validity_ms: Range<u64>,
    pub(super) dialling: Tls,
    pub(super) own: Arc<CertifiedKey>,
    external: Option<Arc<CertifiedKey>>,
    /// The newest CA.
    ca: Option<CertificateDer<'static>>,
    members: Arc<Members>,
    for_clients: Arc<ServerConfig>,
    for_peers: Arc<ServerConfig>,
    for_admins: Arc<ServerConfig>,
}

impl Trust {
    /// Errors: what is wrong with the files. That the certificate is not valid now is no error here.
    pub(super) fn new(files: &Files, external: Option<Arc<CertifiedKey>>) -> Result<Trust, String> {
        let text = |name| files.get(name).unwrap_or_default();
        let roots = tls::roots(text(CA)).map_err(|why| format!("{CA} {why}"))?;
        let own = tls::identity(text(CERTIFICATE), text(KEY));
        let own = own.map_err(|why| format!("{CERTIFICATE} {why}"))?;
        let validity_ms = own.cert.first().and_then(validity_ms).ok_or(format!("{CERTIFICATE} is damaged"))?;
        let chains = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), tls::provider()).build();
        let members = Arc::new(Members(chains.map_err(|error| format!("{CA} cannot be used ({error})"))?));
        if let Err(error) = members.verify_in_its_time(&own.cert) {
            return Err(format!("{CERTIFICATE} is not one that {CA} has given to nodes ({error})"));
        }
        // A wildcard may well be meant only for the other names, so this is no problem of the folder.
        if let Some(warning) = external.as_ref().and_then(|external| shared_name(&own, external)).map(hidden) {
            tracing::warn!(warning, "callers get the nodes' own certificate");
        }
        let config = |verifier, external, protocols: &[&[u8]]| {
            server_config(verifier, Shown { own: Arc::clone(&own), external }, protocols)
                .map_err(|error| error.to_string())
        };
        Ok(Trust {
            validity_ms,
            dialling: Tls::new(roots, Some(Arc::clone(&own))).map_err(|error| error.to_string())?,
            for_clients: config(WebPkiClientVerifier::no_client_auth(), external.clone(), &[ALPN, b"http/1.1"])?,
            for_admins: config(WebPkiClientVerifier::no_client_auth(), None, &[ALPN])?,
            for_peers: config(members.clone(), None, &[ALPN])?,
            members,
            ca: CertificateDer::from_pem_slice(text(CA).as_bytes()).ok(),
            own,
            external,
        })
    }

    /// The end of the external certificate, or 0 without one.
    pub(super) fn external_ends_ms(&self) -> u64 {
        let needed = self.external.iter().flat_map(|external| external.cert.iter().take(NEEDED_LINKS));
        needed.filter_map(validity_ms).map(|valid| valid.end).min().unwrap_or(0)
    }

    /// Why some callers cannot use these certificates now.
    pub(super) fn problems(&self) -> impl Iterator<Item = String> {
        let new_ca = "if that clock is right, raise spec.security.caGeneration";
        let problems = [
            untimely(self.own.cert.first()).map(|why| format!("the certificate in use {why}")),
            untimely(self.ca.as_ref()).map(|why| format!("{CA} {why}; {new_ca}")),
            self.external.as_deref().and_then(flaw).map(|why| format!("the {EXTERNAL_CERTIFICATE} in use {why}")),
            self.external.as_ref().and_then(|external| shared_name(external, &self.own)).map(hidden),
        ];
        problems.into_iter().flatten()
    }

    pub(super) fn server_config(&self, port: PortKind) -> Arc<ServerConfig> {
        Arc::clone(match port {
            PortKind::Client | PortKind::Redis => &self.for_clients,
            PortKind::Peer => &self.for_peers,
            PortKind::Admin => &self.for_admins,
        })
    }

    /// Whether one of our CAs stands behind `chain`. It may have expired since, because open connections go on then.
    pub(super) fn knows_issuer(&self, chain: &[CertificateDer<'_>]) -> bool {
        self.members.verify_in_its_time(chain).is_ok()
    }
}

fn server_config(
    verifier: Arc<dyn ClientCertVerifier>,
    shown: Shown,
    protocols: &[&[u8]],
) -> Result<Arc<ServerConfig>, Error> {
    let builder = ServerConfig::builder_with_provider(tls::provider());
    let builder = builder.with_protocol_versions(&[&rustls::version::TLS13])?.with_client_cert_verifier(verifier);
    let mut config = builder.with_cert_resolver(Arc::new(shown));
    config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
    // A resumed session would skip the check against the CAs of the moment.
    (config.session_storage, config.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
    Ok(Arc::new(config))
}

/// Chooses the certificate by the name that the caller asks for.
#[derive(Debug)]
struct Shown {
    own: Arc<CertifiedKey>,
    external: Option<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for Shown {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let lacks = |name| self.own.cert.first().is_none_or(|own| check_name(own, name).is_err());
        let external = self.external.as_ref().filter(|_| hello.server_name().is_some_and(lacks));
        Some(Arc::clone(external.unwrap_or(&self.own)))
    }
}

/// Accepts the certificates that the verifier in it accepts, if they have the name of nodes.
#[derive(Debug)]
struct Members(Arc<dyn ClientCertVerifier>);

impl Members {
    /// Verifies `chain` as of the moment at which its first certificate begins.
    fn verify_in_its_time(&self, chain: &[CertificateDer<'_>]) -> Result<ClientCertVerified, Error> {
        let (own, rest) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        let start_ms = validity_ms(own).ok_or(CertificateError::BadEncoding)?.start;
        self.verify_client_cert(own, rest, UnixTime::since_unix_epoch(std::time::Duration::from_millis(start_ms)))
    }
}

impl ClientCertVerifier for Members {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        rest: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.0.verify_client_cert(own, rest, now)?;
        check_name(own, NODE_NAME).map(|()| verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// Why a certificate is not valid now, if so.
pub(super) fn untimely(certificate: Option<&CertificateDer<'_>>) -> Option<&'static str> {
    let validity_ms = validity_ms(certificate?)?;
    match unix_ms() {
        now_ms if now_ms < validity_ms.start => Some("is not valid yet by this node's clock"),
        now_ms if now_ms > validity_ms.end => Some("has expired by this node's clock"),
        _ => None,
    }
}

/// Why clients cannot use an external chain now, if so.
pub(super) fn flaw(chain: &CertifiedKey) -> Option<&'static str> {
    let is_damaged = chain.cert.iter().any(|link| webpki::anchor_from_trusted_cert(link).is_err());
    let untimely = chain.cert.iter().take(NEEDED_LINKS).find_map(|link| untimely(Some(link)));
    is_damaged.then_some("has a damaged certificate").or(untimely)
}

/// A name from outside the cluster that `listing` names and `covering` is valid for.
fn shared_name(listing: &CertifiedKey, covering: &CertifiedKey) -> Option<String> {
    let (listing, covering) = (webpki::EndEntityCert::try_from(listing.cert.first()?).ok()?, covering.cert.first()?);
    let is_outside = |name: &&str| name.contains('.') && !name.split('.').any(|label| label == "svc");
    let mut names = listing.valid_dns_names().filter(is_outside);
    names.find(|name| check_name(covering, &name.replace('*', "any")).is_ok()).map(str::to_owned)
}

fn hidden(name: String) -> String {
    format!(
        "{EXTERNAL_CERTIFICATE} is not shown for {name}, because {CERTIFICATE} has that name too; take it out of spec.security.names and --address"
    )
}

fn check_name(certificate: &CertificateDer<'_>, name: &str) -> Result<(), Error> {
    let name = ServerName::try_from(name).map_err(|_| CertificateError::NotValidForName)?;
    rustls::client::verify_server_name(&ParsedCertificate::try_from(certificate)?, &name)
}

/// The validity of a certificate (RFC 5280, 4.1), which rustls does not show.
fn validity_ms(certificate: &CertificateDer<'_>) -> Option<Range<u64>> {
    let fields = |der: &[u8]| yasna::parse_der(der, |all| all.collect_sequence_of(|field| field.read_der())).ok();
    let time_ms = |der: &Vec<u8>| {
        let time = yasna::parse_der(der, |time| match time.lookahead_tag()? {
            TAG_UTCTIME => Ok(*time.read_utctime()?.datetime()),
            _ => Ok(*time.read_generalized_time()?.datetime()),
        });
        Some(u64::try_from(time.ok()?.unix_timestamp()).unwrap_or(0) * 1_000)
    };
    // The signed part comes first. In it, version, serial number, algorithm and issuer precede the validity.
    let times = fields(fields(fields(certificate)?.first()?)?.get(4)?)?;
    Some(time_ms(times.first()?)?..time_ms(times.get(1)?)?)
}
