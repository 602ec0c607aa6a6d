//! Members that have left, by plan or because they were declared lost.
//!
//! Nobody who knows of that hears them any more, and they hand nothing over. They only exchange layouts: a
//! former member must learn that it is one, and may be the only node that knows the newest version.
//!
//! Invariant: a node calls itself *retired* only when a majority of the remaining members has its removal on
//! disk. If it were switched off before, they might lack the votes to ever learn of it.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::Rebalancing;
use crate::base::id::Incarnation;
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Envelope, Message};
use crate::shared::outbox::Release;

const RETIRED: &[u8] = b"retired";

/// What a node knows of its own removal, and when it next tells another one of theirs.
#[derive(Debug, Default)]
pub(super) struct Retirement {
    /// The members that have the removal on disk.
    witnesses: BTreeSet<Incarnation>,
    is_retired: bool,
    /// The former members that have been told since `due` last passed.
    notified: BTreeSet<Incarnation>,
    due: Time,
}

impl Rebalancing {
    /// Whether this node has left, and may be switched off.
    pub(crate) fn is_retired(&self) -> bool {
        self.retirement.is_retired
    }

    pub(super) fn load_retirement(&mut self, store: &dyn Store) -> Result<(), StoreError> {
        self.retirement.is_retired = store.get(Space::Meta, RETIRED)?.is_some();
        Ok(())
    }

    /// Takes a message if its sender or this node has left. Returns the layout that it brings, if any.
    pub(crate) fn on_former_message(
        &mut self,
        shared: &mut Shared,
        from: Incarnation,
        envelope: Envelope,
    ) -> Option<Bytes> {
        let layout = shared.layout.as_ref()?;
        let removal = |node| layout.former(node).map_or(layout.version, |former| former.version);
        let knows_own = layout.former(from).is_some() && envelope.layout_version >= removal(from);
        let is_behind = envelope.layout_version < layout.version && !knows_own;
        if shared.is_former() && envelope.layout_version >= removal(shared.me()) {
            self.retirement.witnesses.insert(from);
        }
        match envelope.message {
            Message::LayoutGive(bytes) => {
                // The members may have changed again since, and a former one must know whom to ask.
                if envelope.layout_version < layout.version {
                    shared.give_layout(from);
                }
                return Some(bytes);
            }
            _ if is_behind && self.retirement.notified.insert(from) => shared.give_layout(from),
            _ => {}
        }
        None
    }

    /// A former member offers its layout until enough members have it.
    pub(crate) fn tick_retirement(&mut self, store: &mut dyn Store, shared: &mut Shared) {
        if shared.now() < self.retirement.due {
            return;
        }
        self.retirement.due = shared.now().plus(shared.settings.probe_interval_ms);
        self.retirement.notified.clear();
        if !shared.is_former() || self.is_retired() {
            return;
        }
        let (witnesses, others): (Vec<_>, Vec<_>) =
            shared.other_members().into_iter().partition(|member| self.retirement.witnesses.contains(member));
        if witnesses.len() > others.len() || planted(Bug::RetiredTooEarly) {
            store.put(Space::Meta, Bytes::from_static(RETIRED), Bytes::from_static(&[1]));
            self.retirement.is_retired = true;
            shared.outbox.observe(Event::Retired);
        } else {
            others.into_iter().for_each(|member| shared.give_layout(member));
        }
    }
}

/// Asks for the layout of a node that is ahead and would not offer it, because this one does not talk to it.
pub(crate) fn ask_non_member(shared: &mut Shared, from: Incarnation, envelope: &Envelope) {
    let is_ahead = envelope.layout_version > shared.layout.as_ref().map_or(1, |layout| layout.version);
    let is_non_member = || shared.layout.as_ref().is_none_or(|layout| layout.member(from).is_none());
    if is_ahead && matches!(envelope.message, Message::FenceAsk { .. }) && is_non_member() {
        shared.outbox.send(Release::Now, from, Message::LayoutAsk);
    }
}
