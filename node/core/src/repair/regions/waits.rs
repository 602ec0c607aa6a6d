//! Lets a client wait until other regions have its write. The node that the client asked turns to an owner that has the
//! write, if possible the sender of its partition. That one sends the key ahead of all others, and says when it has arrived.
//!
//! Invariant: a key has arrived if it is no longer pending at that owner, or if a state was confirmed that the owner
//! read after it was asked.

use std::collections::{BTreeMap, BTreeSet};

use super::Post;
use super::backlog::{Class, Form, Pending, clock};
use super::partner::{Partner, sender_at};
use crate::base::id::{Incarnation, Key, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{RecordId, Store};
use crate::base::time::Time;
use crate::shared::Shared;
use crate::shared::effect::{AdminReply, Effect, Failure, RegionWait};
use crate::shared::message::{Relay, RelayKind};
use crate::shared::operation::Owner;
use crate::shared::outbox::Release;

/// The clients that wait here, and the keys for which members wait.
#[derive(Debug, Default)]
pub(super) struct Waits {
    clients: BTreeMap<u64, Wait>,
    /// By the member that asks, its operation and the region.
    flushes: BTreeMap<(Incarnation, u64, RegionId), Flush>,
}

#[derive(Debug)]
struct Wait {
    token: u64,
    key: Key,
    holders: Vec<Incarnation>,
    /// The regions that do not have the write yet.
    left: BTreeSet<RegionId>,
    ask_at: Time,
    until: Time,
}

#[derive(Debug)]
struct Flush {
    id: RecordId,
    /// By the clock of the backlog.
    asked_at: Time,
    /// The time of the pending key when it was last sent ahead.
    hurried: Option<Time>,
    until: Time,
}

impl Waits {
    pub(super) fn begin(&mut self, shared: &mut Shared, post: &mut Post, token: u64, wait: &RegionWait) {
        let checked = wait.regions.iter().map(|name| partner_named(shared, &wait.key, name)).collect();
        let (left, holders) = match (checked, &wait.holders) {
            (Err(why), _) => return reply(shared, token, Err(Failure::InvalidArgument(why))),
            (Ok(_), None) => return reply(shared, token, Ok(())),
            (Ok(left), Some(holders)) => (left, holders.clone()),
        };
        if self.clients.len() >= shared.settings.in_flight_max as usize {
            return reply(shared, token, Err(Failure::Overloaded { in_flight: shared.settings.in_flight_max }));
        }
        let (op, until) = (shared.outbox.new_op(Owner::Region).number, shared.deadline(shared.now(), wait.timeout_ms));
        let mut wait = Wait { token, key: wait.key.clone(), holders, left, ask_at: Time(0), until };
        wait.ask(shared, post, op);
        self.clients.insert(op, wait);
    }

    pub(super) fn wake(&self) -> Option<Time> {
        self.clients.values().map(|wait| wait.ask_at.min(wait.until)).min()
    }

    pub(super) fn tick(&mut self, shared: &mut Shared, post: &mut Post) {
        let now = shared.now();
        for (_, wait) in self.clients.extract_if(.., |_, wait| wait.until <= now) {
            let names = wait.left.iter().filter_map(|region| shared.regions()?.name_of(*region).cloned());
            let silent = names.collect::<Vec<_>>().join(" and ");
            reply(shared, wait.token, Err(Failure::RegionSilent(silent)));
        }
        self.clients
            .iter_mut()
            .filter(|(_, wait)| wait.ask_at <= now)
            .for_each(|(op, wait)| wait.ask(shared, post, *op));
    }

    pub(super) fn on_flushed(&mut self, shared: &mut Shared, op: u64, region: RegionId) {
        let is_done = self.clients.get_mut(&op).is_some_and(|wait| wait.left.remove(&region) && wait.left.is_empty());
        if let Some(wait) = is_done.then(|| self.clients.remove(&op)).flatten() {
            reply(shared, wait.token, Ok(()));
        }
    }

    /// A member waits until `partner` has what this node holds of `key`.
    pub(super) fn on_flush(
        &mut self,
        store: &dyn Store,
        shared: &Shared,
        partner: &mut Partner,
        (from, op): (Incarnation, u64),
        key: &Key,
        timeout_ms: u32,
    ) {
        let is_full = self.flushes.len() >= 4 * shared.settings.in_flight_max as usize;
        if is_full || !shared.is_owner(key) || !shared.is_shared_with(key, partner.id) {
            return;
        }
        let id = store.id_of(&key.storage_key());
        if partner.backlog.get(id).is_none() && partner.syncs.covers(shared.partition_of(key), id.position) {
            partner
                .backlog
                .add(id, Pending::new(clock(shared), Class { is_own: true, is_of_sync: false }, Form::State));
            partner.backlog.send(id, true);
        }
        let until = shared.deadline(shared.now(), timeout_ms);
        self.flushes.entry((from, op, partner.id)).or_insert(Flush {
            id,
            asked_at: clock(shared),
            hurried: None,
            until,
        });
    }

    /// Tells the members whose keys have arrived, and sends the keys of the others ahead.
    pub(super) fn answer_flushes(
        &mut self,
        shared: &mut Shared,
        post: &mut Post,
        partners: &mut BTreeMap<RegionId, Partner>,
    ) {
        self.flushes.retain(|&(from, op, region), flush| {
            let is_reader = sender_at(shared, flush.id).is_some();
            let Some(partner) = partners.get_mut(&region).filter(|_| is_reader && shared.now() < flush.until) else {
                return false;
            };
            let Some(pending) =
                partner.backlog.get(flush.id).filter(|it| it.since <= flush.asked_at && !planted(Bug::WaitEndsAtOnce))
            else {
                post.send(shared, Release::Now, from, Relay { op, region, kind: RelayKind::Flushed });
                return false;
            };
            // In a cut, each wait would leave another entry in a queue that nothing empties.
            if partner.token(shared).is_some() && flush.hurried.replace(pending.since) != Some(pending.since) {
                partner.backlog.change(flush.id, |pending| (pending.form, pending.is_taken_over) = (Form::State, true));
                partner.backlog.hurry(flush.id, true);
                partner.calls.hurry();
            }
            true
        });
    }
}

impl Wait {
    /// Asks the healthiest owner that has the write. Without any, only hints have it, and the time will run out.
    fn ask(&mut self, shared: &mut Shared, post: &mut Post, op: u64) {
        self.ask_at = shared.now().plus(shared.settings.region_interval_ms);
        let readers = shared.primaries(shared.partition_of(&self.key));
        let Some(holder) = shared.healthiest(readers.into_iter().filter(|reader| self.holders.contains(reader))) else {
            return;
        };
        for region in self.left.iter().copied() {
            let kind = RelayKind::Flush(self.key.clone(), shared.remaining(self.until));
            post.send(shared, Release::Now, holder, Relay { op, region, kind });
        }
    }
}

fn partner_named(shared: &Shared, key: &Key, name: &str) -> Result<RegionId, String> {
    let id = shared.regions().and_then(|regions| Some(regions.others.get(name)?.identity?.id));
    id.filter(|id| shared.is_shared_with(key, *id)).ok_or_else(|| {
        format!("wait_for: this bucket is not shared with a region {name:.32}; `driftkv region status` shows which are")
    })
}

fn reply(shared: &mut Shared, token: u64, outcome: Result<(), Failure>) {
    shared.outbox.push(Release::Now, Effect::AdminReply { token, reply: AdminReply::Delivered(outcome) });
}
