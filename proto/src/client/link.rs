//! The connection to one address, for callers that must survive slow, silent and lost connections.
//!
//! Invariants: a link makes one attempt to connect at a time. That attempt belongs to the link, so it goes on when
//! the call that began it has ended. No request is sent before the other side has answered on the connection.
//! Not here: trying the addresses of a name (`dial`), and how long a call waits on a connection (its caller).

mod connection;
mod dial;
mod socket;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Connector;
use crate::error::KvError;
pub use connection::Connection;
pub(super) use socket::Dialer;

/// It is `None` until the attempt to connect has ended.
type Outcome = watch::Receiver<Option<Result<Connection, KvError>>>;

/// Keeps one [`Connection`] to an address, and opens another when that has closed or was retired.
#[derive(Debug)]
pub struct Link {
    connector: Connector,
    address: String,
    latest: Mutex<Option<Dial>>,
}

/// An attempt to connect. Dropping it ends the attempt.
#[derive(Debug)]
struct Dial {
    outcome: Outcome,
    _task: JoinSet<()>,
}

impl Link {
    /// A link to the client port at `address`. It connects when it is first used.
    ///
    /// Errors: `address` is no endpoint of `connector`.
    pub fn new(connector: &Connector, address: &str) -> Result<Self, KvError> {
        connector.authority(address)?;
        Ok(Self { connector: connector.clone(), address: address.to_owned(), latest: Mutex::default() })
    }

    /// The address as it was given.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the connection, and waits at most `time` for it to open.
    ///
    /// Errors: connecting has failed, or it is still under way, which is reported as silence.
    pub async fn connection(&self, time: Duration) -> Result<Connection, KvError> {
        let mut outcome = self.outcome();
        let ended = async { outcome.wait_for(Option::is_some).await.ok().and_then(|ended| (*ended).clone()) };
        match timeout(time, ended).await {
            Ok(Some(result)) => result,
            Ok(None) => Err(dial::failure(&self.address, "the runtime that was connecting has ended")),
            Err(_) => Err(KvError::silence(&self.address, time, false)),
        }
    }

    fn outcome(&self) -> Outcome {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(dial) = latest.as_ref().filter(|dial| dial.is_usable()) {
            return dial.outcome.clone();
        }
        let (sender, outcome) = watch::channel(None);
        let opening = dial::connect(self.connector.clone(), self.address.clone());
        let mut task = JoinSet::new();
        task.spawn(async move {
            sender.send_replace(Some(opening.await));
        });
        *latest = Some(Dial { outcome: outcome.clone(), _task: task });
        outcome
    }
}

impl Dial {
    /// Whether it is still under way, or its connection still takes calls.
    fn is_usable(&self) -> bool {
        // Order: this is read first, or an attempt that succeeds right now would count as aborted.
        let is_under_way = self.outcome.has_changed().is_ok();
        match &*self.outcome.borrow() {
            Some(result) => result.as_ref().is_ok_and(|connection| !connection.is_retired()),
            None => is_under_way,
        }
    }
}
