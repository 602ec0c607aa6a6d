//! Keeps one stream to one node open for all workers, and reconnects with back-off when it ends.
//! Not here: the operations that were under way when the stream ended (`retry`).

use std::sync::Arc;
use std::time::Duration;

use driftkv_client::{Connector, Session};
use driftkv_proto::error::KvError;
use driftkv_proto::v1::ErrorCode;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Code;

const BACK_OFF_FIRST: Duration = Duration::from_millis(10);
const BACK_OFF_MAX: Duration = Duration::from_millis(500);

/// A stream to a node that reconnects when it is lost.
#[derive(Debug)]
pub struct Link {
    shared: Arc<Shared>,
    current: watch::Receiver<Current>,
    reconnector: JoinHandle<()>,
}

/// The stream, or why the last attempt to connect failed. `None` while the first attempt goes on.
type Current = Option<Result<Session, KvError>>;

#[derive(Debug)]
struct Shared {
    connector: Connector,
    endpoint: String,
    in_flight: usize,
    lost: Notify,
}

impl Link {
    /// Starts to connect to `endpoint` in the background.
    pub fn open(connector: Connector, endpoint: String, in_flight: usize) -> Self {
        let shared = Arc::new(Shared { connector, endpoint, in_flight, lost: Notify::new() });
        let (sender, current) = watch::channel(None);
        let reconnector = tokio::spawn(keep(Arc::clone(&shared), sender));
        Self { shared, current, reconnector }
    }

    /// Returns the stream, and waits for it if there is none yet.
    ///
    /// Errors: there is no connection by `deadline`, or the node refuses the credentials. Nothing was
    /// sent.
    pub async fn session(&self, deadline: Instant) -> Result<Session, KvError> {
        if let Some(Ok(session)) = &*self.current.borrow() {
            return Ok(session.clone());
        }
        let mut current = self.current.clone();
        // A refusal counts only when it is new. Otherwise a closed loop would fail as fast as it can.
        current.mark_unchanged();
        let is_decided =
            |current: &Current| current.as_ref().is_some_and(|opened| opened.as_ref().err().is_none_or(is_shut_out));
        let mut is_over = matches!(&*current.borrow(), Some(Ok(_)));
        while !is_over && matches!(timeout_at(deadline, current.changed()).await, Ok(Ok(()))) {
            is_over = is_decided(&current.borrow());
        }
        let found = current.borrow().clone();
        found.unwrap_or_else(|| Err(KvError::no_answer(Code::Unavailable, "no connection in time", false)))
    }

    /// Reports that an operation failed on `session`. If the stream has ended, the link reconnects.
    pub fn look_after(&self, session: &Session) {
        if session.is_closed() {
            self.shared.lost.notify_one();
        }
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.reconnector.abort();
    }
}

/// Whether a node has answered that it does not accept the credentials. Waiting does not change that.
pub(super) fn is_shut_out(error: &KvError) -> bool {
    matches!(error.code, ErrorCode::Unauthenticated | ErrorCode::PermissionDenied)
}

async fn keep(link: Arc<Shared>, current: watch::Sender<Current>) {
    let mut back_off = BACK_OFF_FIRST;
    loop {
        let opened = link.connector.session(&link.endpoint, link.in_flight).await;
        // A value that expired by the default of the cluster would be judged as lost.
        match opened.map(|session| session.with_ttl(Duration::ZERO)) {
            Ok(session) => {
                back_off = BACK_OFF_FIRST;
                current.send_replace(Some(Ok(session.clone())));
                while !session.is_closed() {
                    link.lost.notified().await;
                }
                current.send_replace(None);
            }
            Err(error) => drop(current.send_replace(Some(Err(error)))),
        }
        // This pause also follows a stream that was open, because a node may accept and end streams
        // again and again.
        sleep(back_off).await;
        back_off = (back_off * 2).min(BACK_OFF_MAX);
    }
}
