//! Which other nodes watch the records of this one, and the notifications that they are owed.
//!
//! A notification has no state, so reaping need not know of it. It ends the interest, which the read that follows
//! renews. So a busy key costs one notification for each read, and not for each write.
//! Invariant: memory is limited. An interest that finds no room is as harmless as a lost notification.

use std::collections::BTreeMap;

use super::group::POLL_MS_MAX;
use crate::base::id::{Incarnation, Key};
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::Message;
use crate::shared::outbox::Release;

const INTEREST_MS: u64 = POLL_MS_MAX + 5_000;
const KEYS_MAX: usize = 65_536;

#[derive(Debug, Default)]
pub(crate) struct Interests {
    /// Until when each node is interested in each key.
    until: BTreeMap<Key, Vec<(Incarnation, Time)>>,
    owed: Vec<(Incarnation, Key)>,
    sweep_at: Time,
}

impl Interests {
    /// The node `from` has read `key` for its watches.
    pub(crate) fn note(&mut self, now: Time, key: &Key, from: Incarnation) {
        let interest = (from, now.plus(INTEREST_MS));
        if let Some(nodes) = self.until.get_mut(key) {
            nodes.retain(|(node, until)| *node != from && *until > now);
            nodes.push(interest);
        } else if self.until.len() < KEYS_MAX {
            self.until.insert(key.clone(), vec![interest]);
        }
    }

    pub(super) fn on_write(&mut self, now: Time, key: &Key) {
        let interested = self.until.remove(key).into_iter().flatten().filter(|(_, until)| *until > now);
        self.owed.extend(interested.map(|(node, _)| (node, key.clone())));
    }

    /// Sends the notifications for the writes of this batch. They leave after its sync, when a read can show them.
    pub(crate) fn notify(&mut self, shared: &mut Shared) {
        for (node, key) in self.owed.drain(..) {
            shared.outbox.observe(Event::WatchNotified);
            shared.outbox.send(Release::AfterSync, node, Message::Notify(key));
        }
        let now = shared.now();
        if now >= self.sweep_at {
            self.sweep_at = now.plus(INTEREST_MS);
            self.until.retain(|_, nodes| nodes.iter().any(|(_, until)| *until > now));
        }
    }
}
