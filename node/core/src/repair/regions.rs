//! Exchanges the states of shared buckets with other regions, each of which is a cluster of its own. See
//! `docs/design.md`, Regions.
//!
//! 1. Each node greets each region, and the members link their buckets by the answers (`greetings`).
//! 2. Every reader notes a changed record in its `backlog`, in the same commit. A `full_sync` stands for all records
//!    of a partition.
//! 3. The partition's healthiest reader sends the record as it is now (`sender`), under a fencing token
//!    (`tokens`). The other readers ask it what has arrived (`checks`). A large key goes in `patches`.
//! 4. The node that it reaches is the `gateway`. It puts each state, and looks up offered hashes (`lookups`).
//!    A sick one is replaced (`redial`).
//! 5. A client can wait until its write has arrived (`waits`).
//! 6. After a loss, or on demand, all keys are offered again (`refill`).
//!
//! Invariant: what a reader holds of a shared key has reached each partner, or is in the reader's backlog, or is
//! covered by one of its full syncs.
//! Not here: how regions agree to reap (`reap/regions`), and the streams between them, which the driver keeps.

mod backlog;
mod caches;
mod checks;
mod full_sync;
mod gateway;
mod greetings;
mod levels;
mod lookups;
mod partner;
mod patches;
mod redial;
pub(crate) mod refill;
mod sender;
mod tokens;
mod waits;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::base::id::{Incarnation, Key, PartitionId, RegionId};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Entry, RecordId, Store, StoreError};
use crate::base::time::Time;
use crate::placement::layout::Layout;
use crate::repair::healing::Healing;
use crate::repair::hints::Hints;
use crate::repair::reap::Reaping;
use crate::serve::admission::DiskAdmission;
use crate::serve::replica::{Cause, Observer, Written};
use crate::shared::Shared;
use crate::shared::effect::{Origin, Put, RegionInput, RegionStatus, RegionWait};
use crate::shared::message::{Message, RegionAnswer, RegionCall, RegionReply, RegionRequest, Relay, RelayKind};
use crate::shared::outbox::Release;
use gateway::Gateway;
use greetings::Greetings;
use lookups::Lookups;
use partner::{Partner, Upkeep};
use tokens::Tokens;
use waits::Waits;

/// This node's part in the exchange with other regions.
#[derive(Debug, Default)]
pub(crate) struct Regions {
    partners: BTreeMap<RegionId, Partner>,
    upkeep: Upkeep,
    pub(crate) missed_move: refill::MissedMove,
    greetings: Greetings,
    tokens: Tokens,
    gateway: Gateway,
    lookups: Lookups,
    waits: Waits,
    post: Post,
}

/// Sends messages to members, which may be this node itself.
#[derive(Debug, Default)]
struct Post {
    own: VecDeque<Relay>,
}

impl Post {
    fn send(&mut self, shared: &mut Shared, release: Release, to: Incarnation, relay: Relay) {
        if to == shared.me() {
            self.own.push_back(relay);
        } else {
            shared.outbox.send(release, to, Message::Relay(relay));
        }
    }
}

impl Regions {
    /// Reads the backlogs and full syncs of the partners that the layout names.
    pub(crate) fn load(&mut self, store: &dyn Store, shared: &mut Shared) -> Result<(), StoreError> {
        self.missed_move = refill::MissedMove::load(store)?;
        if shared.regions().is_none() {
            return Ok(());
        }
        self.greetings.follow_layout(shared, None);
        partner::follow_layout(&mut self.partners, store, shared);
        self.upkeep.load(&mut self.partners, store, shared)
    }

    /// Begins and ends what a new layout demands, in the batch that adopts it.
    pub(crate) fn follow_layout(&mut self, store: &dyn Store, shared: &mut Shared, before: Option<&Layout>) {
        if shared.regions().is_none() {
            return;
        }
        self.greetings.follow_layout(shared, before);
        refill::follow_layout(shared, before);
        self.upkeep.retire(partner::follow_layout(&mut self.partners, store, shared));
        self.partners.values_mut().for_each(|partner| partner.begin_syncs(shared, before));
    }

    pub(crate) fn on_input(&mut self, store: &dyn Store, shared: &mut Shared, reaping: &Reaping, input: RegionInput) {
        match input {
            RegionInput::Call { token, caller, call } => self.on_call(shared, reaping, token, &caller, call),
            RegionInput::Calling { caller, from } => self.greetings.note_call(shared, &caller, from),
            RegionInput::Reply { region, reply } if shared.not_ready().is_none() => {
                self.on_reply(store, shared, &region, reply)
            }
            RegionInput::Reply { .. } => {}
            RegionInput::Down { region, why } => self.lose_stream(shared, &region, why),
        }
    }

    fn on_call(&mut self, shared: &mut Shared, reaping: &Reaping, token: u64, caller: &str, call: RegionCall) {
        let (asker, region) = (gateway::Asker { token, op: call.op }, call.from);
        if let Some(why) = gateway::refusal(shared, caller, &call) {
            return asker.answer(shared, Release::Now, RegionAnswer::Refusal(why));
        }
        self.greetings.note_call(shared, caller, region);
        match call.request {
            RegionRequest::Greet(progress) => {
                if self.partners.get(&region).is_some_and(|partner| partner.name == caller) {
                    refill::on_report(shared, region, &progress);
                }
                let greeting = self.greetings.answer(shared, reaping, caller, region, progress);
                return asker.answer(shared, Release::AfterSync, greeting);
            }
            RegionRequest::Offer(records) => return self.lookups.begin(shared, &mut self.post, asker, region, records),
            RegionRequest::States { token, states, note } => {
                return self.gateway.take(shared, asker, (region, call.level, token), states, note);
            }
            RegionRequest::Grants(grants) => gateway::pass_grants(shared, &mut self.post, region, grants),
            RegionRequest::Want(positions) => gateway::pass_want(shared, &mut self.post, region, &positions),
            RegionRequest::Note(note) => gateway::pass_note(shared, &mut self.post, region, note),
        }
        asker.answer(shared, Release::Now, RegionAnswer::Outcomes(Vec::new(), String::new()));
    }

    /// Whether records with this label may be exchanged with another region.
    pub(crate) fn shares(&self, label: u32) -> bool {
        self.partners.values().any(|partner| partner.labels.contains(&label))
    }

    fn on_reply(&mut self, store: &dyn Store, shared: &mut Shared, name: &str, reply: RegionReply) {
        let RegionReply { op, token, is_sick, answer } = reply;
        match answer {
            RegionAnswer::Refusal(why) => {
                self.lose_stream(shared, name, format!("{name} refuses: {why:.400}"));
                redial::give_up(shared, name);
            }
            RegionAnswer::Greeting(greeting) => {
                if !self.greetings.on_greeting(shared, name, op, greeting, token) {
                    redial::hang_up(shared, name);
                }
            }
            RegionAnswer::Outcomes(outcomes, problem) => {
                greetings::hear(shared, name, token);
                if let Some(partner) = self.partners.values_mut().find(|partner| partner.name == name) {
                    partner.on_outcomes(store, shared, op, &outcomes, problem);
                }
            }
        }
        redial::on_answer(shared, name, is_sick);
    }

    fn lose_stream(&mut self, shared: &mut Shared, name: &str, why: String) {
        if why.is_empty() {
            self.greetings.replace_stream(shared, name);
        }
        if let Some(link) = shared.links.of.get_mut(name) {
            (link.offered, link.token) = (None, None);
            link.trouble = Some(why).filter(|why| !why.is_empty()).or(link.trouble.take());
        }
        self.partners.values_mut().filter(|partner| partner.name == name).for_each(Partner::fail_calls);
    }

    pub(crate) fn on_relay(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        reaping: &mut Reaping,
        from: Incarnation,
        Relay { op, region, kind }: Relay,
    ) {
        if shared.not_ready().is_some() || !shared.is_member(from) {
            return;
        }
        let partner = self.partners.get_mut(&region);
        let (release, kind) = match (kind, partner) {
            (RelayKind::Confirm, _) => (Release::Now, RelayKind::Confirmed),
            (RelayKind::Has(records), partner) => {
                let has = lookups::have(partner.as_deref(), reaping.dropped(), store, shared, &records);
                (Release::AfterSync, RelayKind::Have(has))
            }
            (RelayKind::Check(version, records), partner) => (
                Release::AfterSync,
                RelayKind::Checked(checks::answer(partner.as_deref(), store, shared, version, &records)),
            ),
            (RelayKind::Confirmed, _) => return self.tokens.on_confirmed(shared, from, op),
            (RelayKind::Have(has), _) => return self.lookups.on_answer(shared, from, op, &has),
            (RelayKind::Flushed, _) => return self.waits.on_flushed(shared, op, region),
            (RelayKind::Grants(grants), _) => return reaping.on_grants(shared, region, grants),
            (RelayKind::Note(note), _) => return reaping.on_note(shared, region, note),
            (_, None) => return,
            (RelayKind::Checked(answers), Some(partner)) => return partner.on_checked(store, shared, op, &answers),
            (RelayKind::Want(positions), Some(partner)) => return partner.on_want(store, shared, &positions),
            (RelayKind::Flush(key, ms), Some(partner)) => {
                return self.waits.on_flush(store, shared, partner, (from, op), &key, ms);
            }
        };
        self.post.send(shared, release, from, Relay { op, region, kind });
    }

    /// Answers the operator's request `token` when these regions have what `holders` have of `key`.
    pub(crate) fn wait(&mut self, shared: &mut Shared, token: u64, wait: &RegionWait) {
        self.waits.begin(shared, &mut self.post, token, wait);
    }

    /// Does what is due. Returns the next layout if this node should propose one.
    pub(crate) fn tick(
        &mut self,
        store: &mut dyn Store,
        shared: &mut Shared,
        (admission, hints, healing): (&DiskAdmission, &Hints, &Healing),
    ) -> Result<Option<Layout>, StoreError> {
        if shared.regions().is_none() {
            return Ok(None);
        }
        self.upkeep.tick(&mut self.partners, store, shared, admission, healing);
        self.greetings.tick(shared, &self.partners, hints);
        redial::tick(shared);
        self.tokens.tick(shared);
        self.lookups.tick(shared);
        self.waits.tick(shared, &mut self.post);
        for partner in self.partners.values_mut().filter(|_| !shared.is_stopping).collect::<Vec<_>>() {
            partner.sync(store, shared);
            partner.check(store, shared);
            partner.send(store, shared)?;
        }
        Ok(self.greetings.next_layout(shared))
    }

    /// Takes out the puts of foreign states that must begin in this very step. Only then does a round of reaping find
    /// each key either busy, or its token too old.
    pub(crate) fn take_merges(
        &mut self,
        store: &dyn Store,
        shared: &mut Shared,
        reaping: &mut Reaping,
    ) -> Vec<(Origin, Put)> {
        self.gateway.take_merges(store, shared, reaping)
    }

    /// Finishes what the batch has begun, before its commit.
    pub(crate) fn end_batch(&mut self, store: &mut dyn Store, shared: &mut Shared, reaping: &mut Reaping) {
        if shared.regions().is_none() {
            return;
        }
        self.missed_move.make_up(store, shared);
        self.upkeep.secure_wants(&self.partners, shared);
        self.partners.values_mut().for_each(|partner| partner.refill(store, shared));
        self.gateway.finish_merges(shared, &mut self.post);
        loop {
            self.waits.answer_flushes(shared, &mut self.post, &mut self.partners);
            let Some(relay) = self.post.own.pop_front() else { break };
            self.on_relay(store, shared, reaping, shared.me(), relay);
        }
        self.partners.values_mut().for_each(|partner| partner.save(store, shared));
        self.upkeep.save(store);
    }

    /// When the next tick is wanted, if there are regions.
    pub(crate) fn wake(&self, shared: &Shared) -> Option<Time> {
        if shared.regions().is_none() || shared.not_ready().is_some() {
            return None;
        }
        let partners =
            self.partners.values().filter(|_| !shared.is_stopping).filter_map(|partner| partner.wake(shared));
        let others = [
            self.greetings.wake(),
            self.gateway.wake(shared),
            shared.links.of.values().filter_map(|link| link.redial.answer_by).min(),
            self.tokens.wake(shared),
            self.lookups.wake(),
            self.waits.wake(),
        ];
        others.into_iter().flatten().chain(partners).min()
    }

    /// A fallback hands over the write of a client, which this node may already have from a repair.
    pub(crate) fn on_handoff(&mut self, shared: &Shared, key: &Key) {
        let partners = self.partners.values_mut().filter(|partner| shared.is_shared_with(key, partner.id));
        partners.for_each(|partner| partner.note_own_write(shared));
    }

    pub(crate) fn status(&self, shared: &Shared, hints: &Hints) -> Vec<RegionStatus> {
        self.greetings.status(shared, &self.partners, hints)
    }
}

impl Observer for Regions {
    fn on_write(&mut self, shared: &Shared, written: &Written) {
        if self.partners.is_empty() || written.hash == written.old_hash {
            return;
        }
        let from = match written.cause {
            Cause::Local => return,
            Cause::Region { .. } if planted(Bug::NoRelay) => return,
            Cause::Region { from, .. } => Some(from),
            Cause::Replicated | Cause::Repair if planted(Bug::OnlyCoordinatorNotes) => return,
            Cause::Client | Cause::Replicated | Cause::Repair => None,
        };
        let mut id = None;
        for region in shared.partners_of(written.key).filter(|region| Some(*region) != from) {
            if let Some(partner) = self.partners.get_mut(&region) {
                partner.note_write(
                    shared,
                    *id.get_or_insert_with(|| written.store.id_of(written.place)),
                    written.cause,
                );
            }
        }
    }

    fn on_region_behind(&mut self, shared: &Shared, key: &Key, id: RecordId, region: RegionId, is_changed: bool) {
        let is_noted = shared.is_shared_with(key, region) && !planted(Bug::MergeNeverSentBack);
        if let Some(partner) = self.partners.get_mut(&region).filter(|_| is_noted) {
            partner.send_back(shared, id, is_changed);
        }
    }

    fn on_damaged_discarded(&mut self, _: PartitionId, entry: &Entry, is_healed: bool) {
        if !is_healed && self.shares(entry.id.label) {
            self.upkeep.want(entry.id);
        }
    }
}

/// What the index calls the values, maps and Redis keys of these buckets. Other buckets may have the same labels.
pub(crate) fn labels_of<'a>(store: &dyn Store, buckets: impl Iterator<Item = &'a String>) -> BTreeSet<u32> {
    buckets.flat_map(|bucket| Key::stored_buckets(bucket.as_bytes())).map(|bucket| store.label(&bucket)).collect()
}
