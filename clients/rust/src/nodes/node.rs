//! One address, with its connection, its Session, and whether it is well.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use crate::{Client, Connector, KvError, Session};

/// How many requests all calls for many keys may have in flight at one node.
const SESSION_IN_FLIGHT: usize = 1_024;

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) address: String,
    /// It repeats no request.
    pub(crate) client: Client,
    connector: Connector,
    session: Mutex<Option<Session>>,
    is_given: bool,
    is_well: AtomicBool,
    is_probed: AtomicBool,
    /// Tells the ring refresher of each failure.
    failures: watch::Sender<()>,
}

impl Node {
    /// An address of the application. It is well until it fails, and again when it answers any request.
    pub(super) fn given(connector: &Connector, address: String) -> Result<Arc<Self>, KvError> {
        Self::new(connector, address, true)
    }

    /// An address from the ring. Only [`Node::confirm`] makes it well.
    pub(super) fn own(connector: &Connector, address: String) -> Result<Arc<Self>, KvError> {
        Self::new(connector, address, false)
    }

    fn new(connector: &Connector, address: String, is_given: bool) -> Result<Arc<Self>, KvError> {
        Ok(Arc::new(Self {
            client: connector.client([&address])?.once(),
            address,
            connector: connector.clone(),
            session: Mutex::default(),
            is_given,
            is_well: AtomicBool::new(is_given),
            is_probed: AtomicBool::new(false),
            failures: watch::Sender::default(),
        }))
    }

    /// The Session to this node. It is opened if there is none or it has ended, which may take `time`.
    pub(crate) async fn session(&self, time: Duration) -> Result<Session, KvError> {
        let open = async {
            let mut kept = self.session.lock().await;
            match kept.as_ref().filter(|session| !session.is_closed()) {
                Some(session) => Ok(session.clone()),
                None => Ok(kept.insert(self.connector.session(&self.address, SESSION_IN_FLIGHT).await?).clone()),
            }
        };
        timeout(time, open).await.unwrap_or_else(|_| Err(KvError::silence(&self.address, time, false)))
    }

    pub(super) fn is_well(&self) -> bool {
        self.is_well.load(Ordering::Relaxed)
    }

    /// Whether the first probe of an own address has ended.
    pub(super) fn is_probed(&self) -> bool {
        self.is_probed.load(Ordering::Acquire)
    }

    pub(super) fn end_probe(&self) {
        self.is_probed.store(true, Ordering::Release);
    }

    pub(super) fn has_answered(&self) {
        if self.is_given {
            self.is_well.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn has_failed(&self) {
        self.is_well.store(false, Ordering::Relaxed);
        self.failures.send_replace(());
    }

    /// Makes the node well, and returns when it has failed again.
    pub(super) async fn confirm(&self) {
        // Order: a failure right after the store must be seen, or the node would never be asked again.
        let mut failures = self.failures.subscribe();
        self.is_well.store(true, Ordering::Relaxed);
        self.end_probe();
        let _ = failures.changed().await;
    }
}
