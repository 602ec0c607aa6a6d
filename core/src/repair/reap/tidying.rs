//! Takes one busy map through a round of reaping. See `docs/design.md`, Busy maps.
//!
//! All members pause the map. When its requests have drained, it gets a checkpoint. When all readers have that, it is
//! offered like any other key. When all readers have reaped it, the requests go on.
//! Invariant: the reports only decide when a round is tried. A late or wrong one lets it fail, and does no other harm.

use std::collections::BTreeMap;

use super::pause::PAUSE_MS;
use crate::base::id::{Incarnation, Key};
use crate::base::time::Time;
use crate::data::causality::Context;
use crate::shared::Shared;
use crate::shared::message::{Message, PauseReport, Reap};
use crate::shared::operation::Owner;
use crate::shared::outbox::Hold;

/// How often the members are asked for their reports.
const POLL_MS: u64 = 10;
/// After this time the map is offered again, because a member may have been unable to grant it for a moment.
const OFFER_AGAIN_MS: u64 = 250;

/// The map that this node is tidying.
#[derive(Debug)]
pub(super) struct Tidying {
    pub(super) op: u64,
    pub(super) key: Key,
    /// What the map knew `reap_after_ms` ago.
    pub(super) old: Context,
    /// The item hash of the state with the checkpoint, once that is written.
    pub(super) checkpoint: Option<u64>,
    pub(super) reports: BTreeMap<Incarnation, PauseReport>,
    pub(super) poll_at: Time,
    offered_at: Option<Time>,
    until: Time,
}

/// What the node has to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    WriteCheckpoint,
    Offer,
    End { is_reaped: bool },
}

impl Tidying {
    pub(super) fn new(shared: &mut Shared, key: Key, old: Context) -> Tidying {
        let (op, now) = (shared.outbox.new_op(Owner::Round).number, shared.now());
        let reports = shared.other_members().into_iter().map(|member| (member, PauseReport::Draining)).collect();
        Tidying { op, key, old, checkpoint: None, reports, poll_at: now, offered_at: None, until: now.plus(PAUSE_MS) }
    }

    /// Decides by the reports so far and this node's `own`. It asks for new ones, or lets the members resume.
    pub(super) fn poll(&mut self, shared: &mut Shared, own: PauseReport) -> Step {
        self.reports.insert(shared.me(), own);
        self.poll_at = shared.now().plus(POLL_MS);
        let step = self.next_step(shared, own);
        if step == Step::Offer {
            self.offered_at = Some(shared.now());
        }
        let message = match step {
            Step::End { .. } => Reap::Resume { op: self.op },
            _ => Reap::Pause { op: self.op, key: self.key.clone() },
        };
        for member in shared.other_members() {
            shared.outbox.send(Hold::Now, member, Message::Reap(message.clone()));
        }
        step
    }

    /// Whether it has changed the map, or has let requests wait for the whole pause.
    pub(super) fn was_costly(&self, now: Time) -> bool {
        self.checkpoint.is_some() || now >= self.until
    }

    fn next_step(&self, shared: &Shared, own: PauseReport) -> Step {
        if shared.now() >= self.until || self.reports.values().any(|report| *report == PauseReport::Refused) {
            return Step::End { is_reaped: false };
        }
        if self.reports.values().any(|report| *report == PauseReport::Draining) {
            return Step::Wait;
        }
        let readers = shared.primaries(shared.partition_of(&self.key));
        let is_agreed = readers.iter().all(|reader| self.reports.get(reader) == Some(&own));
        let has_checkpoint = self.checkpoint.map(PauseReport::Idle) == Some(own);
        match (has_checkpoint, self.offered_at) {
            (false, None) => Step::WriteCheckpoint,
            // A request that met one reader before its drop would give the forgotten writers back to the others.
            _ if !is_agreed => Step::Wait,
            (false, Some(_)) => Step::End { is_reaped: true },
            (true, Some(at)) if at.until(shared.now()) < OFFER_AGAIN_MS => Step::Wait,
            (true, _) => Step::Offer,
        }
    }
}
