//! Connecting to a cluster.
//!
//! Invariant: connecting waits for no node, so a cluster that is down causes no error here.
//! Not here: choosing a node (`nodes`), and the calls (`bucket`).

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::nodes::{Attempt, Nodes, RequestInfo};
use crate::{Bucket, Code, Connector, Credentials, Error, KvError, TIMEOUT_DEFAULT};

/// Connects to the unsecured cluster at `addresses`, which is `host:port` or several of these with commas between them.
/// [`ConnectOptions`] has the other settings.
///
/// Errors: one of them is no address, or there is no tokio runtime.
pub fn connect(addresses: &str) -> Result<Cluster, Error> {
    ConnectOptions::default().with_addresses(addresses.split(',').map(str::trim)).connect()
}

/// How to connect to a cluster.
#[derive(Clone, Debug)]
#[must_use]
pub struct ConnectOptions {
    addresses: Vec<String>,
    folder: Option<PathBuf>,
    connector: Connector,
    zone: Option<String>,
    timeout: Duration,
    is_routing: bool,
}

/// The connections to a cluster. Clones and buckets share them, and they close with the last of these.
#[derive(Clone, Debug)]
pub struct Cluster {
    nodes: Arc<Nodes>,
    timeout: Duration,
}

impl Default for ConnectOptions {
    fn default() -> Self {
        Self {
            addresses: Vec::new(),
            folder: None,
            connector: Connector::default(),
            zone: std::env::var("DRIFTKV_ZONE").ok(),
            timeout: TIMEOUT_DEFAULT,
            is_routing: true,
        }
    }
}

impl ConnectOptions {
    /// Reaches the cluster at these addresses. The default is the address in the folder of the credentials.
    pub fn with_addresses(self, addresses: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { addresses: addresses.into_iter().map(Into::into).collect(), ..self }
    }

    /// Uses `ca.crt` and `token` from the folder of a user, and follows their changes.
    pub fn with_credentials(self, folder: impl Into<PathBuf>) -> Self {
        Self { folder: Some(folder.into()), ..self }
    }

    /// Opens the connections with this connector.
    pub fn with_connector(self, connector: Connector) -> Self {
        Self { connector, ..self }
    }

    /// Prefers the nodes of this zone. The default is `DRIFTKV_ZONE` in the environment.
    pub fn with_zone(self, zone: impl Into<String>) -> Self {
        Self { zone: Some(zone.into()), ..self }
    }

    /// Lets a call take this long with all its retries, instead of [`TIMEOUT_DEFAULT`].
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// With `false`, only the given addresses are used, and never the nodes' own.
    pub fn with_routing(self, is_routing: bool) -> Self {
        Self { is_routing, ..self }
    }

    /// Returns at once. Connections are opened when they are needed.
    ///
    /// Errors: there is no address or a wrong one, the credentials cannot be read, or there is no tokio runtime.
    pub fn connect(self) -> Result<Cluster, Error> {
        let Self { mut addresses, folder, mut connector, zone, timeout, is_routing } = self;
        if tokio::runtime::Handle::try_current().is_err() {
            return Err(KvError::invalid_argument("connect within a tokio runtime, as under #[tokio::main]").into());
        }
        if let Some(folder) = folder {
            connector = connector.with_credentials(Credentials::from_folder(folder)?);
        }
        if addresses.is_empty() {
            let missing = || KvError::invalid_argument("give an address, or credentials with the files host and port");
            addresses.push(connector.credentials().and_then(Credentials::address).ok_or_else(missing)?);
        }
        let zone = zone.filter(|zone| !zone.is_empty());
        Ok(Cluster { nodes: Arc::new(Nodes::new(connector, addresses, zone, timeout, is_routing)?), timeout })
    }
}

impl Cluster {
    /// A handle of the bucket `name`. Buckets need not be created.
    pub fn bucket(&self, name: &str) -> Bucket {
        Bucket::new(Arc::clone(&self.nodes), name, self.timeout)
    }

    /// The same connections, but a ping and the calls of its buckets may take this long.
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// Succeeds if a node says that it serves requests, and accepts the credentials. It reads no key, so it does not
    /// show that a quorum is there.
    pub async fn ping(&self) -> Result<(), Error> {
        Ok(self.nodes.send(RequestInfo::of_any_node(self.timeout), ping).await?)
    }
}

async fn ping(attempt: Attempt) -> Result<(), KvError> {
    attempt.connection.check_health().await?;
    // Anyone may ask for the health, but only a user for the ring. Nodes without that call have no users.
    let ring = attempt.connection.client().ring(attempt.timeout).await;
    match ring {
        Err(error) if error.grpc != Code::Unimplemented => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::{ConnectOptions, connect};
    use crate::v1::ErrorCode;

    #[test]
    fn connecting_without_a_runtime_is_an_error() {
        assert!(connect("localhost:7400").is_err_and(|error| error.to_string().contains("tokio")));
    }

    #[tokio::test]
    async fn a_missing_or_wrong_address_is_refused() {
        for outcome in [ConnectOptions::default().connect(), connect(""), connect("localhost:7400, localhost")] {
            assert_eq!(outcome.err().and_then(|error| error.code()), Some(ErrorCode::InvalidArgument));
        }
    }
}
