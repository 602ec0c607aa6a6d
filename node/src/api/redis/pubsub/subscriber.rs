//! What one connection has subscribed to, and the replies that confirm each change.
//!
//! Invariants: all subscriptions of a connection are to one database, so a name means one channel. They end when
//! this is dropped.
//! Not here: the checks of a command (`commands`).

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use driftkv_core::redis::Frame;
use driftkv_proto::v1::SubscriptionKind as Kind;
use tokio::sync::watch;

use super::PubSub;
use super::mailbox::Mailbox;
use super::registry::{ByKind, Registry};
use crate::fairness::Client;

/// The subscriptions of a connection, which may be none.
pub(in crate::api::redis) struct Subscriber {
    id: u64,
    pub(super) mailbox: Arc<Mailbox>,
    /// That of its last subscription. The mailbox has only messages from there.
    pub(super) registry: Option<Arc<Registry>>,
    names: ByKind<BTreeSet<Bytes>>,
}

impl Subscriber {
    /// `id` is that of the connection.
    pub(in crate::api::redis) fn new(pubsub: &PubSub, id: u64, client: Client) -> Subscriber {
        let mailbox = Arc::new(Mailbox::new(client, pubsub.metrics.clone()));
        Subscriber { id, mailbox, registry: None, names: ByKind::default() }
    }

    pub(in crate::api::redis) fn is_subscribed(&self) -> bool {
        self.count(Kind::Channel) + self.count(Kind::Shard) > 0
    }

    /// Whether its mailbox can have messages.
    pub(in crate::api::redis) fn has_ever_subscribed(&self) -> bool {
        self.registry.is_some()
    }

    /// Becomes true when the connection has missed a message or lost its right, and must end.
    pub(in crate::api::redis) fn closing(&self) -> watch::Receiver<bool> {
        self.mailbox.closing()
    }

    /// Errors: it has subscriptions to another database than that of `bucket`.
    pub(super) fn check_database(&self, bucket: &str) -> Result<(), Frame> {
        if self.is_subscribed() && self.registry.as_ref().is_some_and(|own| own.bucket != bucket) {
            return Err(Frame::error(
                "subscriptions to several databases on one connection are beyond the limit of driftkv",
            ));
        }
        Ok(())
    }

    /// Returns one confirmation for each name. Errors: a limit, and nothing has changed.
    pub(super) fn subscribe(&mut self, to: &Arc<Registry>, kind: Kind, names: &[Bytes]) -> Result<Vec<Frame>, Frame> {
        self.check_database(&to.bucket)?;
        let new = names.iter().filter(|name| !self.names.get(kind).contains(*name)).collect();
        to.add(self.id, &self.mailbox, kind, &new)?;
        self.registry = Some(Arc::clone(to));
        let confirm = |name: &Bytes| {
            self.names.get_mut(kind).insert(name.clone());
            self.confirmation(kind, "subscribe", Some(name))
        };
        Ok(names.iter().map(confirm).collect())
    }

    /// Without names, it ends all subscriptions of this kind. Returns at least one confirmation.
    pub(super) fn unsubscribe(&mut self, kind: Kind, names: &[Bytes]) -> Vec<Frame> {
        let names = if names.is_empty() { self.names.get(kind).iter().cloned().collect() } else { names.to_vec() };
        if names.is_empty() {
            return vec![self.confirmation(kind, "unsubscribe", None)];
        }
        let confirm = |name: &Bytes| {
            if self.names.get_mut(kind).remove(name) {
                self.registry.iter().for_each(|registry| registry.remove(self.id, kind, name));
            }
            self.confirmation(kind, "unsubscribe", Some(name))
        };
        names.iter().map(confirm).collect()
    }

    /// Ends all subscriptions, and drops the messages that wait.
    pub(in crate::api::redis) fn clear(&mut self) {
        let Some(registry) = self.registry.take() else { return };
        for kind in [Kind::Channel, Kind::Pattern, Kind::Shard] {
            std::mem::take(self.names.get_mut(kind)).iter().for_each(|name| registry.remove(self.id, kind, name));
        }
        self.mailbox.take();
    }

    fn confirmation(&self, kind: Kind, verb: &str, name: Option<&Bytes>) -> Frame {
        let prefix = match kind {
            Kind::Channel => "",
            Kind::Pattern => "p",
            Kind::Shard => "s",
        };
        Frame::Push(vec![
            Frame::Bulk(format!("{prefix}{verb}").into()),
            Frame::bulk(name),
            Frame::count(self.count(kind)),
        ])
    }

    /// Channels and patterns count together, and shard channels apart.
    fn count(&self, kind: Kind) -> usize {
        let ByKind { channels, patterns, shards } = &self.names;
        if kind == Kind::Shard { shards.len() } else { channels.len() + patterns.len() }
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.clear();
    }
}
