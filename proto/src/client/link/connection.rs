//! One open connection, with its calls, its Session, and the time at which it last answered.
//!
//! Invariant: retiring a connection ends none of its calls. It closes when the last of them has ended.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tonic::Code;
use tonic::transport::Channel;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use super::socket::{Activity, Dialer};
use crate::client::connector::{KvAs, call_error};
use crate::client::{Client, Connector, Node, Session};
use crate::error::KvError;
use crate::v1::{self, ErrorCode, kv_server};

/// How many requests may be in flight in the Session of a connection.
const SESSION_IN_FLIGHT: usize = 1_024;
/// How long the first call may take once the other side speaks. Until then, a better address can win the race.
const GREETING_TIMEOUT: Duration = Duration::from_millis(500);

/// A connection of a [`Link`](super::Link). Clones share it, and it closes with the last of them.
#[derive(Clone, Debug)]
pub struct Connection(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    connector: Connector,
    address: String,
    channel: Channel,
    client: Client,
    session: Mutex<Option<Session>>,
    activity: Arc<Activity>,
}

impl Connection {
    /// Connects to `target`, which is one of the IP addresses of `address`, and waits until it answers.
    pub(super) async fn open(connector: Connector, address: String, target: SocketAddr) -> Result<Self, KvError> {
        let activity = Arc::new(Activity::default());
        let dialer = Dialer { target, credentials: connector.credentials().cloned(), activity: Arc::clone(&activity) };
        let channel = connector.link_channel(&address, dialer)?;
        let node = Node::new(&connector, &address, connector.kv_over(channel.clone()));
        let client = Client::of(Arc::from([node])).once();
        let connection =
            Self(Arc::new(Shared { connector, address, channel, client, session: Mutex::default(), activity }));
        connection.greet().await?;
        Ok(connection)
    }

    /// Kernels and proxies accept connections for a paused node too. Any answer, even a refusal, shows more.
    async fn greet(&self) -> Result<(), KvError> {
        let has_spoken = async {
            self.0.activity.first_answer().await;
            sleep(GREETING_TIMEOUT).await;
        };
        let health = tokio::select! {
            health = self.check_health() => health,
            () = has_spoken => Ok(()),
        };
        match health {
            Err(error) if self.heard_at().is_none() => Err(KvError::no_answer(Code::Unavailable, error.message, false)),
            _ => Ok(()),
        }
    }

    /// A client that uses this connection, and repeats no request.
    pub fn client(&self) -> &Client {
        &self.0.client
    }

    pub(in crate::client) fn kv(&self) -> KvAs {
        self.0.connector.kv_over(self.0.channel.clone())
    }

    /// The Session of this connection, which is opened if there is none or it has ended. Its calls tell the node
    /// their timeout, but wait until they are dropped, because a reply may queue behind many others.
    pub async fn session(&self) -> Result<Session, KvError> {
        let mut kept = self.0.session.lock().await;
        if let Some(session) = kept.as_ref().filter(|session| !session.is_closed()) {
            return Ok(session.clone());
        }
        let session = Session::open(&self.0.connector, self.kv(), &self.0.address, SESSION_IN_FLIGHT).await?;
        Ok(kept.insert(session.without_deadlines()).clone())
    }

    /// Asks the node whether it takes the requests of clients (gRPC health). The caller sets the deadline.
    ///
    /// Errors: the code `NotReady` if it does not.
    pub async fn check_health(&self) -> Result<(), KvError> {
        let mut health = HealthClient::with_interceptor(self.0.channel.clone(), self.0.connector.user());
        let reply = health.check(HealthCheckRequest { service: kv_server::SERVICE_NAME.to_owned() }).await;
        let reply = reply.map_err(|status| call_error(&self.0.address, &status, false))?.into_inner();
        if reply.status() == ServingStatus::Serving {
            return Ok(());
        }
        let message = format!("{} does not serve requests", self.0.address);
        Err(KvError::from(v1::Error { code: ErrorCode::NotReady.into(), message, ..v1::Error::default() }))
    }

    /// When the last bytes of any answer arrived. The pings of keepalive do not count.
    pub fn heard_at(&self) -> Option<Instant> {
        self.0.activity.heard_at()
    }

    /// Makes the link open a new connection for later calls, if this one has answered nothing for `time`.
    pub fn retire_if_silent_for(&self, time: Duration) {
        if self.heard_at().is_none_or(|heard_at| heard_at.elapsed() >= time) {
            self.0.activity.retire();
        }
    }

    pub(super) fn is_retired(&self) -> bool {
        self.0.activity.is_retired()
    }
}
