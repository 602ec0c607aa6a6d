//! Map compaction takes one busy map through a round of reaping. See `docs/design.md`, Busy maps.
//!
//! All members pause the map. When its requests have drained, it gets a checkpoint. When all readers have that, it is
//! offered like any other key. When all readers have reaped it, the requests go on.
//! Invariant: the reports only decide when a round is tried. A late or wrong one lets it fail, and does no other harm.
//! Not here: what a shared map needs besides (`compaction/regions`).

mod regions;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::busy::{Attempt, Due, Writes};
use super::grant::is_partition_stable;
use super::pause::PAUSE_MS;
use super::{InUse, Reaping, offer_of, prefetch};
use crate::base::feature::Feature;
use crate::base::id::{Incarnation, Key};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Store, StoreError};
use crate::base::time::Time;
use crate::data::causality::Context;
use crate::data::map::{self, checkpoint};
use crate::data::tree::item_hash;
use crate::serve::admission::DiskAdmission;
use crate::serve::replica::{Replica, load, stored};
use crate::shared::Shared;
use crate::shared::effect::Event;
use crate::shared::message::{Message, NoteStep, PauseReport, Purpose, Reap, Replicate};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;
use regions::Role;

/// How often the members are asked for their reports.
const POLL_MS: u64 = 10;
/// After this time the map is offered again, because a member may have been unable to grant it for a moment.
const OFFER_AGAIN_MS: u64 = 250;
/// No offer leaves in this last part of a pause. Its round would fail after some members have granted the map, and
/// each grant makes a map larger until a round succeeds.
const ROUND_MS: u64 = PAUSE_MS / 4;
/// How many busy maps one tick looks at.
const BUSY_LOOKS: usize = 16;
/// A round leaves the writers of all owners behind, and fewer than so many more. That must not cause the next pause.
const BUSY_GARBAGE_FREE: usize = 4;

/// The map that this node is compacting.
#[derive(Debug)]
pub(super) struct MapCompaction {
    pub(super) op: u64,
    pub(super) key: Key,
    /// What the map knew `reap_after_ms` ago.
    pub(super) old: Context,
    /// The item hash of the state with the checkpoint, once that is written.
    pub(super) checkpoint: Option<u64>,
    /// The newest report of each member that has answered.
    pub(super) reports: BTreeMap<Incarnation, PauseReport>,
    pub(super) poll_at: Time,
    offered_at: Option<Time>,
    until: Time,
    role: Role,
    /// Whether another region has given the attempt up.
    is_cancelled: bool,
    /// Whether this node has reaped the map. The grants of other regions can bring that about without an offer.
    pub(super) is_dropped: bool,
}

/// What the node has to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    /// Ask the other regions to pause the map too.
    AskRegions,
    /// Send the state to the region that leads.
    ReportDrained,
    WriteCheckpoint,
    Offer,
    End {
        is_reaped: bool,
    },
}

impl MapCompaction {
    pub(super) fn new(shared: &mut Shared, key: Key, old: Context) -> MapCompaction {
        let (op, now) = (shared.outbox.new_op(Owner::Round).number, shared.now());
        MapCompaction {
            op,
            role: if shared.is_shared(&key) { Role::Prepares } else { Role::Leads(BTreeSet::new()) },
            is_cancelled: false,
            is_dropped: false,
            key,
            old,
            checkpoint: None,
            reports: BTreeMap::new(),
            poll_at: now,
            offered_at: None,
            until: now.plus(PAUSE_MS),
        }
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
            shared.outbox.send(Release::Now, member, Message::Reap(message.clone()));
        }
        step
    }

    /// Whether it has changed the map, or has let requests wait for the whole pause.
    pub(super) fn was_costly(&self, now: Time) -> bool {
        self.checkpoint.is_some() || now >= self.until
    }

    fn next_step(&self, shared: &Shared, own: PauseReport) -> Step {
        let is_refused = self.is_cancelled || self.reports.values().any(|report| *report == PauseReport::Refused);
        if shared.now() >= self.until || is_refused {
            return Step::End { is_reaped: false };
        }
        if !shared.other_members().iter().all(|member| self.reports.contains_key(member)) {
            return Step::Wait;
        }
        // The regions drain side by side. Otherwise the states of the others would keep this one from draining.
        let is_draining = self.reports.values().any(|report| *report == PauseReport::Draining);
        if matches!(self.role, Role::Prepares) && !(is_draining && planted(Bug::RegionsDrainInTurn)) {
            return Step::AskRegions;
        }
        if is_draining {
            return Step::Wait;
        }
        let readers = shared.primaries(shared.partition_of(&self.key));
        let is_agreed = readers.iter().all(|reader| self.reports.get(reader) == Some(&own));
        let has_checkpoint = self.checkpoint.map(PauseReport::Idle) == Some(own);
        let is_late = shared.now().plus(ROUND_MS) > self.until && !planted(Bug::LateOfferSent);
        match (has_checkpoint, self.offered_at.or(self.is_dropped.then_some(Time(0)))) {
            (false, None) => match &self.role {
                Role::Leads(awaited) if awaited.is_empty() => Step::WriteCheckpoint,
                Role::Follows { has_drained: false, .. } => Step::ReportDrained,
                Role::Prepares | Role::Leads(_) | Role::Follows { .. } => Step::Wait,
            },
            // A request that met one reader before its drop would give the forgotten writers back to the others.
            _ if !is_agreed => Step::Wait,
            (false, Some(_)) => Step::End { is_reaped: true },
            (true, Some(at)) if is_late || at.until(shared.now()) < OFFER_AGAIN_MS => Step::Wait,
            (true, None) if is_late => Step::End { is_reaped: false },
            (true, _) => Step::Offer,
        }
    }
}

impl Reaping {
    pub(super) fn may_compact(&self, shared: &Shared, admission: &DiskAdmission) -> bool {
        self.busy.due(self.backlog.age).next().is_some()
            && self.compaction.is_none()
            && self.may_reap(shared, admission)
            && shared.all_members_have(Feature::MapCompaction)
            && !planted(Bug::BusyMapNeverCompacted)
    }

    /// Begins to compact the first of the tracked maps that is due and worth it.
    pub(super) fn look_at_busy_maps(&mut self, store: &dyn Store, shared: &mut Shared) -> Result<(), StoreError> {
        let (age, settings) = (self.backlog.age, &shared.settings);
        let free = settings.cluster.replication_factor as usize + BUSY_GARBAGE_FREE;
        // Each pause leaves the writer of its checkpoint behind, so a lower limit would pause an idle map for ever.
        let least = |writes| if writes == Writes::Recent { free.min(settings.dead_writers_max) } else { free };
        let keys: Vec<Key> = self.busy.due(age).take(BUSY_LOOKS).cloned().collect();
        if !prefetch(store, keys.iter().filter_map(|key| store.entry(store.id_of(&key.storage_key())))) {
            self.is_prefetching = true;
            return Ok(());
        }
        for key in keys {
            if let Some(Due { old, writes }) = self.busy.take_due(age, settings.reap_after_ms)
                && (writes == Writes::Recent || !planted(Bug::ReadMapNeverPaused))
                && is_partition_stable(shared, &key)
                && regions::leads(shared, &key)
                && load(store, &key)?.is_ok_and(|local| {
                    map::is_worth_a_pause(&local.record.state, &old, least(writes), shared.is_shared(&key))
                })
            {
                if writes == Writes::JustEnded || !regions::are_all_ready(shared, &key) {
                    self.busy.put_back(key, age, self.backlog.again_ms(), Attempt::Postponed);
                    continue;
                }
                self.compaction = Some(MapCompaction::new(shared, key, old));
                break;
            }
            self.busy.forget(&key);
        }
        Ok(())
    }

    pub(super) fn tick_compaction(&mut self, replica: &mut Replica, in_use: &InUse) -> Result<(), StoreError> {
        let (me, now) = (replica.shared.me(), replica.shared.now());
        let Some(mut compaction) = self.compaction.take_if(|compaction| compaction.poll_at <= now) else {
            return Ok(());
        };
        let key = compaction.key.clone();
        let own = if replica.shared.is_owner(&key) {
            self.pause(replica, in_use, me, compaction.op, &key)?
        } else {
            PauseReport::Refused
        };
        match compaction.poll(replica.shared, own) {
            Step::Wait => {}
            Step::AskRegions => {
                compaction.role = Role::Leads(replica.shared.partners_of(&key).collect());
                compaction.tell(replica.shared, NoteStep::Pause, None);
            }
            Step::ReportDrained => {
                let state = stored(replica.store, &key)?.ok().flatten().map(|stored| stored.state).unwrap_or_default();
                compaction.tell(replica.shared, NoteStep::Drained, Some(&state));
                if let Role::Follows { has_drained, .. } = &mut compaction.role {
                    *has_drained = true;
                }
            }
            Step::WriteCheckpoint => compaction.checkpoint = self.write_checkpoint(replica, &compaction)?,
            Step::Offer => {
                let local = load(replica.store, &key)?.ok();
                self.send_offer(
                    replica.shared,
                    Vec::from_iter(local.map(|local| offer_of(key, local.hash, &local.record.state, 0))),
                );
            }
            Step::End { is_reaped } => {
                self.pauses.end(me, compaction.op);
                if !is_reaped && !compaction.is_dropped {
                    compaction.tell(replica.shared, NoteStep::Cancel, None);
                }
                if matches!(compaction.role, Role::Follows { .. }) {
                    return Ok(());
                }
                if !is_reaped {
                    replica.shared.outbox.observe(Event::MapCompactionFailed);
                }
                let attempt = if is_reaped {
                    Attempt::Succeeded
                } else if self.may_reap(replica.shared, replica.admission) && compaction.was_costly(now) {
                    Attempt::Failed
                } else {
                    Attempt::Postponed
                };
                self.busy.put_back(key, self.backlog.age, self.backlog.again_ms(), attempt);
                return Ok(());
            }
        }
        self.compaction = Some(compaction);
        Ok(())
    }

    /// Gives a paused map its checkpoint, and sends it to the other readers. Returns its new item hash.
    fn write_checkpoint(
        &mut self,
        replica: &mut Replica,
        compaction: &MapCompaction,
    ) -> Result<Option<u64>, StoreError> {
        let MapCompaction { key, old, .. } = compaction;
        let local = load(replica.store, key)?.ok().filter(|local| local.is_present);
        let Some(mut local) = local.filter(|local| replica.admission.log.admit(key, local.record.state.size()).is_ok())
        else {
            return Ok(None);
        };
        replica.settle(key, &mut local.record.state)?;
        checkpoint::write(&mut local.record.state, old);
        let encoded = self.save(replica, key, local.hash, &local.record);
        let item_hash = item_hash(&key.storage_key(), encoded.hash);
        compaction.tell(replica.shared, NoteStep::Checkpoint(item_hash), Some(&encoded.state));
        let (me, state, purpose, applied) = (replica.shared.me(), encoded.state, Purpose::Repair, Bytes::new());
        let copy = Replicate { op: 0, key: key.clone(), state, hint_for: None, remaining_ms: 0, purpose, applied };
        for reader in
            replica.shared.primaries(replica.shared.partition_of(key)).into_iter().filter(|reader| *reader != me)
        {
            replica.shared.outbox.send(Release::AfterSync, reader, Message::Replicate(copy.clone()));
        }
        Ok(Some(item_hash))
    }
}
