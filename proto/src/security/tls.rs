//! How our programs speak TLS: version 1.3 (RFC 8446) with `ring`, and HTTP/2 by ALPN.
//!
//! Invariants: a node must show [`NODE_NAME`], whatever address was dialled. No session is resumed, so each
//! connection is checked against the CAs of the moment.
//! Not here: the side of the server (`node/src/security/`).

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, InvalidMessage, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::lookup_host;
use tokio_rustls::TlsConnector;

use crate::dial::{self, tcp_to};

/// The name that the CA of a cluster gives to its nodes, and to nobody else.
pub const NODE_NAME: &str = "node.driftkv.internal";
/// The name of HTTP/2 in ALPN.
pub const ALPN: &[u8] = b"h2";

/// How to open a connection to a node of a secured cluster.
#[derive(Clone, Debug)]
pub struct Tls {
    config: Arc<ClientConfig>,
    may_fall_back: bool,
}

/// A connection with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Tls {
    /// Trusts `roots`, and shows `identity` to a node that asks for one.
    pub fn new(roots: Arc<RootCertStore>, identity: Option<Arc<CertifiedKey>>) -> Result<Tls, rustls::Error> {
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_protocol_versions(&[&rustls::version::TLS13])?.with_root_certificates(roots);
        let mut config = match identity {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
            None => builder.with_no_client_auth(),
        };
        (config.alpn_protocols, config.resumption) = (vec![ALPN.to_vec()], Resumption::disabled());
        Ok(Tls { config: Arc::new(config), may_fall_back: false })
    }

    /// The same, but if `may_fall_back`, a node that answers in clear text is dialled again without TLS.
    pub fn falling_back(self, may_fall_back: bool) -> Tls {
        Tls { may_fall_back, ..self }
    }

    /// Connects to `address`, which is `host:port`. The caller sets the deadline.
    pub async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        let targets = lookup_host(address).await?.collect();
        dial::stream(targets, Some(self.clone())).await
    }

    /// The certificates that the node at `target` shows, if they are trusted. The caller sets the deadline.
    pub async fn chain_of(&self, target: SocketAddr) -> io::Result<Vec<CertificateDer<'static>>> {
        let name = ServerName::try_from(NODE_NAME).map_err(io::Error::other)?;
        let stream = TlsConnector::from(Arc::clone(&self.config)).connect(name, tcp_to(target).await?).await?;
        Ok(stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec())
    }

    pub(crate) async fn connect_to(&self, target: SocketAddr) -> io::Result<Box<dyn Stream>> {
        let name = ServerName::try_from(NODE_NAME).map_err(io::Error::other)?;
        let error = match TlsConnector::from(Arc::clone(&self.config)).connect(name, tcp_to(target).await?).await {
            Ok(stream) => return Ok(Box::new(stream)),
            Err(error) => error,
        };
        let why = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
                if self.may_fall_back {
                    return Ok(Box::new(tcp_to(target).await?));
                }
                "the node speaks no TLS, so its cluster is unsecured and needs no credentials".to_owned()
            }
            Some(rustls::Error::InvalidCertificate(why)) => {
                format!(
                    "the node's certificate is not accepted ({why}); check the clock, and that ca.crt is of this cluster"
                )
            }
            _ => format!("the TLS handshake failed: {error}"),
        };
        Err(io::Error::new(error.kind(), why))
    }
}

/// The cryptography that all our connections use.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// The CAs in a PEM text.
///
/// Errors, here and below: the end of a sentence that begins with the name of the file. It never quotes the file.
pub fn roots(pem: &str) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(pem)? {
        roots.add(certificate).map_err(|error| format!("has a damaged certificate ({error})"))?;
    }
    Ok(Arc::new(roots))
}

/// A chain of certificates with the key of its first one.
pub fn identity(chain: &str, key: &str) -> Result<Arc<CertifiedKey>, String> {
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| "comes without a whole private key")?;
    let identity = CertifiedKey::from_der(certificates(chain)?, key, &provider());
    identity.map(Arc::new).map_err(|error| format!("cannot be used with its key ({error})"))
}

fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    // `cat` joins files without a line break, and leaves the byte order mark of each.
    let pem = pem.replace("-----BEGIN", "\n-----BEGIN");
    match CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(all) if all.is_empty() => Err("has no certificate in the format PEM".to_owned()),
        // The parser skips a certificate whose first or last line is damaged.
        Ok(all) if pem.matches(" CERTIFICATE-----").count() == 2 * all.len() => Ok(all),
        _ => Err("is damaged or cut short".to_owned()),
    }
}
