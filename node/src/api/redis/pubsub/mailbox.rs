//! The messages that wait for one connection. They count among its unread replies, and have the same limits.
//!
//! Invariants: a publisher never waits for a subscriber. A mailbox that has lost a message takes no later one, and
//! its connection ends.
//! Not here: the budgets, and who is dropped when they are used up (`fairness/clients`).

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use driftkv_core::redis::Frame;
use driftkv_proto::v1::ChannelMessage;
use tokio::sync::{Notify, watch};

use super::{lock, size};
use crate::fairness::{Client, ReplyReservation};
use crate::metrics::pubsub::{Closure, PubSubMetrics};

/// The queue between the publishers and one connection.
pub(super) struct Mailbox {
    client: Client,
    metrics: PubSubMetrics,
    queue: Mutex<Vec<Delivery>>,
    arrived: Notify,
    is_closed: watch::Sender<bool>,
}

/// One message for one subscription.
pub(in crate::api::redis) struct Delivery {
    message: Arc<ChannelMessage>,
    pattern: Option<Bytes>,
    _reserved: ReplyReservation,
}

impl Mailbox {
    pub(super) fn new(client: Client, metrics: PubSubMetrics) -> Mailbox {
        let (queue, arrived, is_closed) = Default::default();
        Mailbox { client, metrics, queue, arrived, is_closed }
    }

    /// Queues a message, and returns whether it did. A connection that has left too much unread is cut instead.
    pub(super) fn push(&self, message: &Arc<ChannelMessage>, pattern: Option<&Bytes>) -> bool {
        if *self.is_closed.borrow() {
            return false;
        }
        let bytes = size_of::<Delivery>() + size(message) + pattern.map_or(0, Bytes::len);
        let Ok(_reserved) = self.client.reserve_unary(bytes) else {
            self.close(Closure::Slow);
            drop((self.take(), self.client.cut_for_memory()));
            return false;
        };
        lock(&self.queue).push(Delivery { message: Arc::clone(message), pattern: pattern.cloned(), _reserved });
        self.arrived.notify_one();
        true
    }

    /// Takes all messages that wait, the oldest first.
    pub(super) fn take(&self) -> Vec<Delivery> {
        std::mem::take(&mut lock(&self.queue))
    }

    /// Completes when a message may have arrived.
    pub(super) async fn arrival(&self) {
        self.arrived.notified().await;
    }

    /// Takes no more messages, and asks the connection to end. Returns whether the mailbox was open.
    pub(super) fn close(&self, why: Closure) -> bool {
        let was_open = !self.is_closed.send_replace(true);
        self.metrics.closed(why).inc_by(was_open.into());
        was_open
    }

    /// Becomes true when the connection must end.
    pub(super) fn closing(&self) -> watch::Receiver<bool> {
        self.is_closed.subscribe()
    }

    /// Tells the port whether the connection waits for messages, so that it does not pass for an idle one.
    pub(super) fn set_subscribed(&self, is_subscribed: bool) {
        self.client.set_subscribed(is_subscribed);
    }
}

impl From<Delivery> for Frame {
    fn from(Delivery { message, pattern, .. }: Delivery) -> Frame {
        let kind = match pattern {
            Some(_) => "pmessage",
            None if message.is_sharded => "smessage",
            None => "message",
        };
        let words = [Some(Bytes::from(kind)), pattern, Some(message.channel.clone()), Some(message.payload.clone())];
        Frame::Push(words.into_iter().flatten().map(Frame::Bulk).collect())
    }
}
