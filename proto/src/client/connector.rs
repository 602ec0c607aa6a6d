//! The one way to reach a node: addresses, timeouts, windows, message limits and who calls, the
//! same for every service. `clippy.toml` forbids our crates to open a connection in any other way.
//!
//! Invariant: clients connect at their first request. So a cluster that is only half up causes no
//! error here.
//! Not here: which node to ask, when to ask again (`retry`), and when to replace a connection (`link`).

use std::error::Error;
use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rand::seq::SliceRandom;
use tokio::net::lookup_host;
use tonic::codegen::{BoxFuture, Service};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{ConnectError, Status};

use super::link::Dialer;
use super::{Caller, Client, Credentials, Session};
use crate::error::{KvError, from_status};
use crate::security::tls::{Stream, Tls};
use crate::v1::{ErrorCode, admin_client::AdminClient, kv_client::KvClient};
use crate::{FRAME_BYTES_MAX, REPLY_BYTES_MAX, dial};

const WINDOW_BYTES: u32 = 8 * 1024 * 1024;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A link connects in the background, so a long attempt holds up no call. gRPC allows the same time.
const LINK_CONNECT_TIMEOUT: Duration = Duration::from_secs(20);

/// A client of an admin port that sends its [`Caller`] with each call.
pub type AdminAs = AdminClient<InterceptedService<Channel, Caller>>;

pub(super) type KvAs = KvClient<InterceptedService<Channel, Caller>>;

/// How to reach the nodes of one cluster. It holds no connection, and is cheap to clone.
///
/// An endpoint is `host:port` or `http://host:port`, and with credentials also `https://host:port`. The
/// credentials decide about TLS, not the scheme. All that a connector makes needs a tokio runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connector {
    caller: Caller,
    credentials: Option<Credentials>,
    connect_timeout: Option<Duration>,
    keep_alive_interval: Duration,
    keep_alive_timeout: Duration,
}

impl Default for Connector {
    fn default() -> Self {
        Self {
            caller: Caller::default(),
            credentials: None,
            connect_timeout: None,
            keep_alive_interval: Duration::from_secs(10),
            keep_alive_timeout: Duration::from_secs(5),
        }
    }
}

impl Connector {
    /// The same connector, but it names `caller` to admin ports. Client ports never get its token.
    pub fn with_caller(self, caller: Caller) -> Self {
        Self { caller, ..self }
    }

    /// The same connector, but for a secured cluster. It speaks TLS, and sends the token of `credentials` to client
    /// ports. Admin ports get it too, unless the caller has a token of its own.
    pub fn with_credentials(self, credentials: Credentials) -> Self {
        Self { credentials: Some(credentials), ..self }
    }

    /// What [`Connector::with_credentials`] was given.
    pub fn credentials(&self) -> Option<&Credentials> {
        self.credentials.as_ref()
    }

    /// The same connector, but opening a connection may take this long. The default is 2 s, and 20 s for
    /// the [`Link`](super::Link)s that buckets and watches use.
    pub fn with_connect_timeout(self, connect_timeout: Duration) -> Self {
        Self { connect_timeout: Some(connect_timeout), ..self }
    }

    /// The same connector, but it pings a node that was silent for `interval`, and drops the
    /// connection if no answer comes within `timeout`. The defaults are 10 s and 5 s.
    pub fn with_keep_alive(self, interval: Duration, timeout: Duration) -> Self {
        Self { keep_alive_interval: interval, keep_alive_timeout: timeout, ..self }
    }

    /// A client of the nodes at `endpoints`. It prefers the first one. It connects when it is first
    /// used, and again after a loss.
    ///
    /// Errors: there is no endpoint, or one is not an address.
    pub fn client(&self, endpoints: impl IntoIterator<Item = impl Into<String>>) -> Result<Client, KvError> {
        Client::new(self, endpoints.into_iter().map(Into::into).collect())
    }

    /// Opens a stream to the node at `endpoint`, for up to `in_flight` calls at a time. Further
    /// calls wait for their turn.
    pub async fn session(&self, endpoint: &str, in_flight: usize) -> Result<Session, KvError> {
        Session::open(self, self.kv(endpoint)?, endpoint, in_flight).await
    }

    /// A client of the admin port at `endpoint`. It connects when it is first used.
    ///
    /// Errors: `endpoint` is not an address.
    pub fn admin(&self, endpoint: &str) -> Result<AdminAs, KvError> {
        let caller = self.caller.clone().backed_by(self.credentials.clone());
        Ok(AdminClient::with_interceptor(self.lazy_channel(endpoint)?, caller)
            .max_decoding_message_size(FRAME_BYTES_MAX)
            .max_encoding_message_size(FRAME_BYTES_MAX))
    }

    pub(super) fn kv(&self, endpoint: &str) -> Result<KvAs, KvError> {
        Ok(self.kv_over(self.lazy_channel(endpoint)?))
    }

    pub(super) fn kv_over(&self, channel: Channel) -> KvAs {
        KvClient::with_interceptor(channel, self.user())
            .max_decoding_message_size(REPLY_BYTES_MAX)
            .max_encoding_message_size(FRAME_BYTES_MAX)
    }

    /// Who calls at client ports.
    pub(super) fn user(&self) -> Caller {
        Caller::default().backed_by(self.credentials.clone())
    }

    pub(super) fn link_connect_timeout(&self) -> Duration {
        self.connect_timeout.unwrap_or(LINK_CONNECT_TIMEOUT)
    }

    /// A channel to `endpoint` whose socket comes from `dialer`.
    #[expect(clippy::disallowed_methods, reason = "this is the connector")]
    pub(super) fn link_channel(&self, endpoint: &str, dialer: Dialer) -> Result<Channel, KvError> {
        Ok(self.endpoint(endpoint)?.connect_timeout(self.link_connect_timeout()).connect_with_connector_lazy(dialer))
    }

    /// The `host:port` of an endpoint.
    pub(super) fn authority(&self, endpoint: &str) -> Result<String, KvError> {
        Ok(self.endpoint(endpoint)?.uri().authority().map(ToString::to_string).unwrap_or_default())
    }

    #[expect(clippy::disallowed_methods, reason = "this is the connector")]
    fn lazy_channel(&self, endpoint: &str) -> Result<Channel, KvError> {
        let endpoint = self.endpoint(endpoint)?.connect_timeout(self.connect_timeout.unwrap_or(CONNECT_TIMEOUT));
        Ok(match self.credentials.clone() {
            Some(credentials) => {
                endpoint.connect_with_connector_lazy(Dial { tls: move || Some(credentials.tls()), is_shuffled: false })
            }
            // The connector of tonic divides the timeout among the addresses of the name.
            None => endpoint.connect_lazy(),
        })
    }

    /// Connects at once, and only once. The caller sets the deadline.
    #[expect(clippy::disallowed_methods, reason = "this is the connector")]
    pub(crate) async fn channel(
        &self,
        endpoint: &str,
        tls: Option<Tls>,
    ) -> Result<Channel, Box<dyn Error + Send + Sync>> {
        let dial = Dial { tls: move || tls.clone(), is_shuffled: true };
        Ok(self.endpoint(endpoint)?.connect_with_connector(dial).await?)
    }

    fn endpoint(&self, endpoint: &str) -> Result<Endpoint, KvError> {
        let address = endpoint.strip_prefix("https://").filter(|_| self.credentials.is_some()).unwrap_or(endpoint);
        let uri = if address.contains("://") { address.to_owned() } else { format!("http://{address}") };
        let wrong =
            |why: String| KvError::invalid_argument(format!("`{endpoint}` is not host:port or http://host:port{why}"));
        let parsed = Endpoint::from_shared(uri).map_err(|error| wrong(format!(" ({error})")))?;
        if parsed.uri().scheme_str() != Some("http") || parsed.uri().port_u16().is_none() {
            return Err(wrong(String::new()));
        }
        Ok(parsed
            .tcp_nodelay(true)
            .http2_keep_alive_interval(self.keep_alive_interval)
            .keep_alive_timeout(self.keep_alive_timeout)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES))
    }
}

/// Opens each connection with the TLS of that moment. The TLS of tonic could not follow a new CA.
struct Dial<F> {
    tls: F,
    /// Whether the addresses of the name are tried in random order. Dialling again then gets past one that connects,
    /// but does not work.
    is_shuffled: bool,
}

impl<F: Fn() -> Option<Tls>> Service<Uri> for Dial<F> {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let (tls, address) = ((self.tls)(), uri.authority().map(ToString::to_string).unwrap_or_default());
        let is_shuffled = self.is_shuffled;
        Box::pin(async move {
            let mut targets = Vec::from_iter(lookup_host(address).await?);
            if is_shuffled {
                targets.shuffle(&mut rand::rng());
            }
            dial::stream(targets, tls).await.map(TokioIo::new)
        })
    }
}

/// A client of a node's admin port that names no caller. Otherwise it is like [`Connector::admin`]
/// of the default connector.
pub fn admin(endpoint: &str) -> Result<AdminClient<Channel>, KvError> {
    Ok(AdminClient::new(Connector::default().lazy_channel(endpoint)?)
        .max_decoding_message_size(FRAME_BYTES_MAX)
        .max_encoding_message_size(FRAME_BYTES_MAX))
}

/// [`Connector::admin`] of the default connector with this caller.
pub fn admin_as(endpoint: &str, caller: Caller) -> Result<AdminAs, KvError> {
    Connector::default().with_caller(caller).admin(endpoint)
}

/// The error of a failed call to `address`. It names the address if no node has answered.
pub(super) fn call_error(address: &str, status: &Status, is_write: bool) -> KvError {
    let error = from_status(status, is_write && !was_never_sent(status));
    if error.code == ErrorCode::Unspecified {
        return KvError { message: format!("{address}: {}", reason(status, &error.message)), ..error };
    }
    error
}

/// Whether the request never left, because no connection could be opened.
fn was_never_sent(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<ConnectError>() {
            return true;
        }
        source = error.source();
    }
    false
}

/// Why a call has failed that no node has answered, with what the system says about a failed connection.
fn reason(status: &Status, message: &str) -> String {
    let causes = std::iter::successors(status.source(), |error| (*error).source());
    match (message, causes.last().map(ToString::to_string)) {
        ("", _) if status.code() == tonic::Code::Unimplemented => {
            "the call is not known there, so that is no client port, or the node runs an older release".to_owned()
        }
        (said, Some(cause)) if was_never_sent(status) && !said.contains(&cause) => format!("{said}: {cause}"),
        (said, _) => said.to_owned(),
    }
}
