//! What this node knows of each peer by its own evidence, and which peers it can reach. See
//! `docs/design.md`, Membership.
//!
//! A peer is reachable if its link is up, we do not suspect it, and SWIM does not report it down.
//! We suspect a peer that misses a deadline and answers nothing else in the meantime. Without that
//! second condition, 5 % packet loss costs a fifth of strict requests their quorum. Suspects are
//! probed.
//!
//! An answer to a request of ours clears both states, and so does a new link. What a peer sends by
//! itself does not clear a suspicion, because it does not show that the peer hears us.
//!
//! For the rollback fence, the newest progress of each member is remembered and soon saved to disk.
//! Nothing is saved for nodes that are not members.
//! A member is the process that answers at its address, and not a copy of its disk that calls from elsewhere.
//! Not here: what the fence makes of it (`fence`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader};
use crate::base::id::{CommitNo, Incarnation, Process};
use crate::base::planted::{Bug, planted};
use crate::base::store::{Space, Store, StoreError};
use crate::base::time::Time;
use crate::placement::layout::Layout;
use crate::placement::membership::{Membership, Rumour, SwimOut};
use crate::shared::effect::{Event, PeerStatus};
use crate::shared::health::HealthMonitor;
use crate::shared::message::{Message, Seen};
use crate::shared::outbox::{Outbox, Release};

const SEEN: &[u8] = b"seen/";
const SEEN_VERSION: u8 = 1;
/// For so long after an answer, a peer counts as answering whatever others say.
const RUMOUR_DELAY_MS: u64 = 1_000;
const SAVE_INTERVAL_MS: u64 = 1_000;
/// How many commits of a peer may be remembered only in memory while nothing else is written here.
const SAVE_COMMITS: u64 = 64;
/// The most linked peers that no layout names. It is the most members that a cluster can have.
const NON_MEMBERS_MAX: usize = 1_024;

#[derive(Debug, Default)]
struct Peer {
    is_member: bool,
    is_linked: bool,
    is_suspect: bool,
    suspected_at: Time,
    is_down: bool,
    rumoured_at: Time,
    missed_deadlines: u32,
    /// When it last answered a request of ours.
    answered_at: Time,
    /// What its program can do with layouts, by its last handshake. `None`: there was none yet.
    level: Option<u32>,
    /// The process that the last link led to.
    dialled: Option<Process>,
    /// When it was last given a layout that it had missed.
    notified_at: Time,
    seen: Seen,
    saved: Seen,
}

/// All peers.
#[derive(Default)]
pub(crate) struct Peers {
    peers: BTreeMap<Incarnation, Peer>,
    /// Tells and hears rumours about peers; `None` until there is a layout.
    pub(crate) membership: Option<Membership>,
    save_at: Time,
    /// The newest commit when the peers were last saved.
    saved_at: CommitNo,
}

impl Peers {
    /// Reads what is remembered of each peer.
    pub(crate) fn open(store: &dyn Store) -> Result<Peers, StoreError> {
        let mut peers = Peers::default();
        for (key, value) in store.scan(Space::Meta, SEEN, Some(b"seen0"), NON_MEMBERS_MAX)? {
            let damaged = |_| StoreError("damaged memory of a peer".to_owned());
            let mut r = Reader::new(key.slice(SEEN.len().min(key.len())..));
            let incarnation = Incarnation(r.u64().map_err(damaged)?);
            let seen = read_seen(value).map_err(damaged)?;
            peers.peers.insert(incarnation, Peer { seen, saved: seen, ..Peer::default() });
        }
        Ok(peers)
    }

    pub(crate) fn is_reachable(&self, peer: Incarnation) -> bool {
        self.peers.get(&peer).is_some_and(Peer::is_reachable)
    }

    /// The same, but a rumour does not count against a peer that has just answered. It may be about the process that
    /// this one has replaced.
    pub(crate) fn is_answering(&self, peer: Incarnation, now: Time) -> bool {
        self.is_present(peer, now, 0)
    }

    /// The same, but a suspicion counts only once it has lasted for `grace_ms`, and a rumour once a probe had its
    /// time. A node that returns from a cut spreads that all others are dead.
    pub(crate) fn is_present(&self, peer: Incarnation, now: Time, grace_ms: u64) -> bool {
        let is_silent = |peer: &Peer| peer.is_suspect && peer.suspected_at.until(now) >= grace_ms;
        let is_rumoured = |peer: &Peer| {
            let is_new =
                peer.rumoured_at.until(now) < grace_ms.min(RUMOUR_DELAY_MS / 2) && !planted(Bug::RumourTakesJobs);
            peer.is_down && !is_new && peer.answered_at.until(now) > RUMOUR_DELAY_MS
        };
        self.peers.get(&peer).is_some_and(|peer| peer.is_linked && !is_silent(peer) && !is_rumoured(peer))
    }

    /// Whether gossip says that no node reaches `peer`.
    pub(crate) fn is_down(&self, peer: Incarnation) -> bool {
        self.membership.as_ref().is_none_or(|it| matches!(it.rumour(peer), Rumour::Down | Rumour::Unknown))
    }

    /// Whether `peer` is suspected by this node alone. It may only be slow, and still answer.
    pub(crate) fn may_be_slow(&self, peer: Incarnation) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.is_linked && peer.is_suspect && !peer.is_down)
    }

    /// Notes a new link to `peer`. Returns `false` if there are too many links to nodes that no
    /// layout names.
    pub(crate) fn link_up(&mut self, peer: Incarnation, process: Process, level: u32, now: Time) -> bool {
        // A link may be up before the layout names its peer. So peers that are no members are kept
        // too.
        let non_members = self.peers.values().filter(|peer| !peer.is_member).count();
        if !self.peers.contains_key(&peer) && non_members >= NON_MEMBERS_MAX {
            return false;
        }
        let known = self.peers.entry(peer).or_default();
        (known.is_linked, known.level, known.dialled) = (true, Some(level), Some(process));
        known.answered(now);
        true
    }

    /// Notes that the link to `peer` is gone.
    pub(crate) fn link_down(&mut self, peer: Incarnation) {
        if let Some(known) = self.peers.get_mut(&peer) {
            known.is_linked = false;
        }
        self.peers.retain(|node, known| known.is_member || *node != peer);
    }

    /// Whether `process` is certainly not the one that runs at the address of `peer`. Without a link, a
    /// higher boot count may be a restart that this node cannot dial yet.
    pub(crate) fn is_elsewhere(&self, peer: Incarnation, process: Process) -> bool {
        let Some(Peer { dialled: Some(dialled), is_linked, .. }) = self.peers.get(&peer) else { return false };
        !dialled.may_be(process) && (*is_linked || process.boot <= dialled.boot) && !planted(Bug::CopyHeard)
    }

    /// The nonce of the process to which the last link to `peer` has led; 0 if that is not known.
    pub(crate) fn nonce_of(&self, peer: Incarnation) -> u64 {
        self.peers.get(&peer).and_then(|peer| peer.dialled).map_or(0, |process| process.nonce)
    }

    /// Whether the link to `peer` leads to `process`.
    pub(crate) fn is_linked_to(&self, peer: Incarnation, process: Process) -> bool {
        let leads = |peer: &Peer| peer.is_linked && peer.dialled.is_some_and(|dialled| dialled.may_be(process));
        self.peers.get(&peer).is_some_and(leads)
    }

    /// Notes a peer's progress. Progress in a new boot is noted only after the peer has shown the
    /// marks of its boots (`fence`).
    pub(crate) fn hear(&mut self, from: Incarnation, process: Process, synced: CommitNo) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        let nonce = if planted(Bug::CopyHeard) { 0 } else { peer.seen.nonce };
        // A process that hides its nonce is not the one that has shown its own.
        let hides_nonce = process.nonce == 0 && peer.dialled.is_some_and(|dialled| dialled.nonce != 0);
        if process.may_be(Process { boot: peer.seen.boot, nonce }) && !hides_nonce {
            peer.seen.commit = peer.seen.commit.max(synced);
        }
    }

    /// Notes that a peer answered. So it hears us, and we hear it.
    pub(crate) fn hear_answer(&mut self, from: Incarnation, now: Time) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.answered(now);
        }
    }

    /// Notes that a peer did not answer what it was asked at `since`, and suspects it if it has
    /// answered nothing else in the meantime. If it has, a message was lost or the peer is busy,
    /// and it stays reachable.
    pub(crate) fn miss(&mut self, outbox: &mut Outbox, node: Incarnation, since: Time) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        peer.missed_deadlines = peer.missed_deadlines.saturating_add(1);
        if peer.answered_at <= since {
            self.suspect(outbox, node);
        }
    }

    /// Asks other nodes in its place until it answers again.
    pub(crate) fn suspect(&mut self, outbox: &mut Outbox, node: Incarnation) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        if !std::mem::replace(&mut peer.is_suspect, true) {
            peer.suspected_at = outbox.now;
            outbox.observe(Event::PeerSuspected(node));
        }
    }

    /// The linked peers that may not hear us, and the linked members that are not in `answered`.
    pub(crate) fn to_probe(&self, answered: &BTreeSet<Incarnation>) -> Vec<Incarnation> {
        let wanted = |(node, peer): (&Incarnation, &Peer)| {
            let is_unanswered = peer.is_member && !answered.contains(node);
            (peer.is_linked && (peer.is_suspect || peer.is_down || is_unanswered)).then_some(*node)
        };
        self.peers.iter().filter_map(wanted).collect()
    }

    /// Takes gossip from a process that this node has dialled. A copy with a higher boot count would
    /// otherwise take the place of its original in the rumours.
    pub(crate) fn on_swim(&mut self, outbox: &mut Outbox, from: Incarnation, process: Process, data: Bytes) {
        if !self.peers.get(&from).and_then(|peer| peer.dialled).is_some_and(|dialled| dialled.may_be(process)) {
            return;
        }
        let refused = self.membership.as_mut().is_some_and(|m| m.on_data(outbox.now, from, data).is_err());
        if refused {
            outbox.observe(Event::MalformedMessage(from));
        }
        self.take_rumours(outbox);
    }

    /// Steps SWIM, and at regular intervals saves what was seen of the peers.
    pub(crate) fn tick(&mut self, store: &mut dyn Store, outbox: &mut Outbox) {
        if let Some(membership) = &mut self.membership {
            membership.tick(outbox.now);
        }
        self.take_rumours(outbox);
        if outbox.now >= self.save_at {
            self.save_at = outbox.now.plus(SAVE_INTERVAL_MS);
            self.save(store);
        }
    }

    fn take_rumours(&mut self, outbox: &mut Outbox) {
        let outputs = self.membership.as_mut().map(Membership::take_output).unwrap_or_default();
        for output in outputs {
            match output {
                SwimOut::Send { to, data } => outbox.send(Release::Now, to, Message::Swim(data)),
                SwimOut::Up(node) => self.set_rumour(outbox, node, false, Event::PeerUp(node)),
                SwimOut::Down(node) => self.set_rumour(outbox, node, true, Event::PeerDown(node)),
            }
        }
    }

    fn set_rumour(&mut self, outbox: &mut Outbox, node: Incarnation, is_down: bool, event: Event) {
        if let Some(peer) = self.peers.get_mut(&node) {
            (peer.is_down, peer.rumoured_at) = (is_down, outbox.now);
            outbox.observe(event);
        }
    }

    /// What an operator sees of each peer. `rounds`: how many rounds of anti-entropy were completed
    /// with it.
    pub(crate) fn statuses(
        &self,
        layout: Option<&Layout>,
        monitor: &HealthMonitor,
        rounds: &BTreeMap<Incarnation, u64>,
    ) -> Vec<PeerStatus> {
        let rumour = |node| match self.membership.as_ref().map_or(Rumour::Unknown, |m| m.rumour(node)) {
            Rumour::Alive => "alive",
            Rumour::Suspect => "suspect",
            Rumour::Down => "down",
            Rumour::Unknown => "unknown",
        };
        let status = |(node, peer): (&Incarnation, &Peer)| PeerStatus {
            incarnation: *node,
            name: layout.and_then(|l| l.member(*node)).map_or_else(String::new, |m| m.name.clone()),
            is_connected: peer.is_linked,
            is_reachable: peer.is_reachable(),
            health: monitor.reported(*node),
            rumour: rumour(*node),
            missed_deadlines: peer.missed_deadlines,
            anti_entropy_rounds: rounds.get(node).copied().unwrap_or(0),
            boot: peer.seen.boot,
        };
        self.peers.iter().map(status).collect()
    }

    pub(crate) fn set_members(&mut self, layout: &Layout, me: Incarnation) {
        self.peers.values_mut().for_each(|peer| peer.is_member = false);
        for member in layout.members.iter().filter(|m| m.incarnation != me) {
            self.peers.entry(member.incarnation).or_default().is_member = true;
        }
        self.peers.retain(|node, peer| (peer.is_member || peer.is_linked) && layout.former(*node).is_none());
    }

    /// Deletes what is remembered of a member that has left.
    pub(crate) fn forget(store: &mut dyn Store, former: Incarnation) {
        store.delete(Space::Meta, place(former));
    }

    /// What is remembered of each member.
    pub(crate) fn memories(&self) -> Vec<(Incarnation, Seen)> {
        self.peers.iter().filter(|(_, peer)| peer.is_member).map(|(node, peer)| (*node, peer.seen)).collect()
    }

    /// Takes over what another node remembers of a member, if that is newer, and saves it.
    pub(crate) fn inherit(&mut self, store: &mut dyn Store, node: Incarnation, seen: Seen) {
        let Some(peer) = self.peers.get_mut(&node).filter(|peer| peer.is_member) else { return };
        if (seen.boot, seen.commit) > (peer.seen.boot, peer.seen.commit) {
            (peer.seen, peer.saved) = (seen, seen);
            store.put(Space::Meta, place(node), write_seen(seen));
        }
    }

    pub(crate) fn is_linked(&self, peer: Incarnation) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.is_linked)
    }

    /// The newest progress seen of `peer`; `None` if it is neither a member nor linked.
    pub(crate) fn seen(&self, peer: Incarnation) -> Option<Seen> {
        self.peers.get(&peer).map(|peer| peer.seen)
    }

    pub(crate) fn see(&mut self, peer: Incarnation, seen: Seen) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.seen = seen;
        }
    }

    /// What the program of a peer can do with layouts (`change`).
    pub(crate) fn level(&self, peer: Incarnation) -> Option<u32> {
        self.peers.get(&peer)?.level
    }

    /// Whether it is time to give `peer` a layout that it has missed. At most one goes out in
    /// `interval_ms`, because many messages may name the old version.
    pub(crate) fn may_be_notified(&mut self, peer: Incarnation, now: Time, interval_ms: u64) -> bool {
        let Some(peer) = self.peers.get_mut(&peer).filter(|peer| peer.notified_at.plus(interval_ms) <= now) else {
            return false;
        };
        peer.notified_at = now;
        true
    }

    pub(crate) fn answered_at(&self, peer: Incarnation) -> Time {
        self.peers.get(&peer).map_or(Time::default(), |peer| peer.answered_at)
    }

    /// Adds the progress of peers to the open batch. If nothing else was written since the last
    /// save, it adds only new boots and peers that are many commits ahead. So a cluster at rest
    /// writes nothing.
    pub(crate) fn save(&mut self, store: &mut dyn Store) {
        let is_active = store.last_commit() > self.saved_at;
        let mut has_saved = false;
        for (incarnation, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.is_member) {
            let (seen, saved) = (peer.seen, peer.saved);
            let is_far = seen.boot != saved.boot || seen.commit.0 >= saved.commit.0.saturating_add(SAVE_COMMITS);
            if seen == saved || !(is_active || is_far) {
                continue;
            }
            peer.saved = seen;
            has_saved = true;
            store.put(Space::Meta, place(*incarnation), write_seen(seen));
        }
        self.saved_at = CommitNo(store.last_commit().0.saturating_add(u64::from(has_saved)));
    }
}

fn place(peer: Incarnation) -> Bytes {
    [SEEN, &peer.0.to_be_bytes()].concat().into()
}

fn write_seen(seen: Seen) -> Bytes {
    let mut value = BytesMut::with_capacity(21);
    value.put_u8(SEEN_VERSION);
    value.put_u32(seen.boot);
    value.put_u64(seen.nonce);
    value.put_u64(seen.commit.0);
    value.freeze()
}

fn read_seen(value: Bytes) -> Result<Seen, Malformed> {
    let mut r = Reader::new(value);
    if r.u8()? != SEEN_VERSION {
        return Err(Malformed("unknown version of a peer's memory"));
    }
    let seen = Seen { boot: r.u32()?, nonce: r.u64()?, commit: CommitNo(r.u64()?) };
    r.end()?;
    Ok(seen)
}

impl Peer {
    fn is_reachable(&self) -> bool {
        self.is_linked && !self.is_suspect && !self.is_down
    }

    fn answered(&mut self, now: Time) {
        self.answered_at = now;
        self.is_suspect = false;
        self.is_down = false;
    }
}
