//! One address, with its connections and whether it is well.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use super::blame::speaks_against_the_node;
use crate::v1::RingReply;
use crate::{Connection, Connector, KvError, Link, WatchPool};

#[derive(Debug)]
pub(super) struct Node {
    pub(super) address: String,
    pub(super) calls: Link,
    /// Batches have a connection of their own, so that single calls do not queue behind them.
    pub(super) batches: Link,
    pub(super) watches: Arc<WatchPool>,
    /// It is held while the health of the node is checked.
    checking: Mutex<()>,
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
            calls: Link::new(connector, &address)?,
            batches: Link::new(connector, &address)?,
            watches: Arc::new(WatchPool::new(connector, &address)),
            address,
            checking: Mutex::default(),
            is_given,
            is_well: AtomicBool::new(is_given),
            is_probed: AtomicBool::new(false),
            failures: watch::Sender::default(),
        }))
    }

    /// Asks for the ring once. Connecting may take `time`, and so may the answer.
    pub(super) async fn ring(&self, time: Duration) -> Result<RingReply, KvError> {
        let connection = self.calls.connection(time).await?;
        let ring = connection.client().ring(time).await;
        if ring.as_ref().is_err_and(KvError::is_silence) {
            connection.retire_if_silent_for(time);
        }
        ring
    }

    /// Checks the health of the node, unless another check is under way.
    pub(super) async fn is_found_unwell(&self, time: Duration) -> bool {
        let Ok(_only_one) = self.checking.try_lock() else { return false };
        let health = match self.calls.connection(time).await {
            Ok(connection) => self.check_health(&connection, time).await,
            Err(error) => Err(error),
        };
        health.is_err_and(|error| speaks_against_the_node(&error))
    }

    async fn check_health(&self, connection: &Connection, time: Duration) -> Result<(), KvError> {
        timeout(time, connection.check_health()).await.unwrap_or_else(|_| {
            connection.retire_if_silent_for(time);
            Err(KvError::silence(&self.address, time, false))
        })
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
