//! Hints without a node: what is kept for whom, what is sent, and what an answer deletes.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
use super::handoff::HANDOFFS_MAX;
use super::*;
use crate::base::config::{ClusterConfig, Limits};
use crate::base::id::{ClusterId, CommitNo, RequestId};
use crate::data::causality::{Actor, Dot, Epoch, Payload};
use crate::data::record::state_hash;
use crate::data::store::MemStore;
use crate::placement::layout::{Layout, Member};
use crate::shared::effect::Effect;
use crate::shared::message::Message;

const ME: Incarnation = Incarnation(1);
const A: Incarnation = Incarnation(7);
const LAST: Incarnation = Incarnation(u64::MAX);

/// The hints of one node that can reach `A` and nobody else.
struct Holder {
    hints: Hints,
    covered: Covered,
    store: MemStore,
    outbox: Outbox,
    peers: Peers,
    ring: Ring,
}

impl Holder {
    fn new(store: MemStore, hint_bytes_max: u64) -> Holder {
        let limits = Limits { hint_bytes_max, ..Limits::default() };
        let settings = Settings::new(ME, ClusterConfig { limits, ..ClusterConfig::default() });
        let mut peers = Peers::default();
        peers.link_up(A, Default::default(), 2, Time(0));
        let member = |(i, incarnation)| Member { incarnation, ..crate::node::tests::member(i) };
        let members = [ME, A, LAST].into_iter().enumerate().map(member).collect();
        let ring = Ring::new(&Layout::first(ClusterId(1), 4, 3, members).unwrap());
        let hints = Hints::open(&store, &settings).unwrap();
        let covered = Covered::open(&store, &settings, Time(0)).unwrap();
        Holder {
            hints,
            covered,
            store,
            outbox: Outbox::new(crate::base::id::Process { boot: 1, nonce: 1 }, CommitNo(0), Time(0)),
            peers,
            ring,
        }
    }

    /// Keeps a write of `bytes` bytes for `target`. Every `write` is another event.
    fn keep(&mut self, target: Incarnation, key: u64, write: u64, bytes: usize) -> Result<(), Refusal> {
        let actor = Actor { incarnation: ME, epoch: Epoch { boot: 1, number: key } };
        let payload = Payload {
            request: RequestId(write.into()),
            value: Some(Bytes::from(vec![0; bytes])),
            expires_ms: None,
            kind: Default::default(),
        };
        let mut state = State::default();
        state.add(Dot { actor, counter: write }, payload);
        let key = Key::new("b", key.to_be_bytes().to_vec());
        self.hints.keep(&mut self.store, &mut self.outbox, &mut self.covered, target, &key, &state).unwrap()
    }

    /// Starts a pass over the hints for `A`, and returns the handoffs that it sends.
    fn drain(&mut self) -> Vec<Replicate> {
        self.hints.drain(&self.store, &mut self.outbox, (&self.peers, &self.ring, &self.covered), A).unwrap();
        self.sent()
    }

    /// Has `A` confirm what it was sent, and returns the handoffs that follow.
    fn ack(&mut self, handoff: &Replicate) -> Vec<Replicate> {
        let hash = state_hash(&handoff.state);
        let routes = (&self.peers, &self.ring, &self.covered);
        self.hints.on_ack(&mut self.store, &mut self.outbox, routes, A, handoff.op, hash).unwrap();
        self.sent()
    }

    fn sent(&mut self) -> Vec<Replicate> {
        let handoff = |(_, effect)| match effect {
            Effect::Send { to: A, envelope, .. } => match envelope.message {
                Message::Replicate(replicate) => Some(replicate),
                _ => None,
            },
            _ => None,
        };
        self.outbox.take().filter_map(handoff).collect()
    }

    fn held(&self) -> Vec<(Incarnation, u64)> {
        self.hints.iter().map(|(target, count, _)| (target, count)).collect()
    }
}

/// A store with hints of 10 bytes each, `each` of them for `A` and as many for `LAST`.
fn stored(each: u8) -> MemStore {
    let mut store = MemStore::default();
    for (target, n) in [A, LAST].into_iter().flat_map(|target| (0..each).map(move |n| (target, n))) {
        store.put(Space::Hints, hint_key(target, &[n]), Bytes::from_static(b"x"));
    }
    store
}

#[test]
fn opening_counts_what_is_stored_for_each_target() {
    let hints = Holder::new(stored(40), 1000).hints;
    assert_eq!(hints.iter().collect::<Vec<_>>(), [(A, 40, 400), (LAST, 40, 400)]);
    let mut store = MemStore::default();
    store.put(Space::Hints, Bytes::from_static(b"short"), Bytes::new());
    assert!(Hints::open(&store, &Settings::new(ME, ClusterConfig::default())).is_err());
}

#[test]
fn the_budget_is_for_each_target_and_refuses_only_growth() {
    let hints = Holder::new(stored(4), 45).hints;
    assert!(hints.admits(A, 0, 5) && !hints.admits(A, 0, 6));
    assert!(hints.admits(A, 10, 15) && !hints.admits(A, 10, 16));
    assert!(hints.admits(Incarnation(8), 0, 45));
    assert!(Holder::new(stored(9), 45).hints.admits(A, 50, 50));
}

#[test]
fn a_hint_without_space_is_refused_and_not_kept() {
    let mut holder = Holder::new(MemStore::default(), 1000);
    assert!(holder.keep(A, 1, 1, 600).is_ok());
    assert_eq!(holder.keep(A, 2, 1, 600), Err(Refusal::HintsFull));
    assert!(holder.keep(LAST, 2, 1, 600).is_ok());
    assert_eq!(holder.keep(ME, 3, 1, 1), Err(Refusal::NotOwner), "no hint is for this node itself");
    assert_eq!(holder.held(), [(A, 1), (LAST, 1)]);
    assert_eq!(holder.outbox.counters["hints_refused"], 1);
}

#[test]
fn only_a_reachable_target_is_sent_its_hints_and_is_forgotten_when_it_has_them() {
    let mut holder = Holder::new(MemStore::default(), 1000);
    holder.keep(A, 1, 1, 10).unwrap();
    holder.keep(LAST, 1, 1, 10).unwrap();
    holder.hints.tick(&holder.store, &mut holder.outbox, (&holder.peers, &holder.ring, &holder.covered)).unwrap();
    let sent = holder.sent();
    assert_eq!(sent.len(), 1);
    assert!(holder.ack(&sent[0]).is_empty());
    assert_eq!(holder.held(), [(LAST, 1)]);
    assert_eq!(holder.outbox.counters["hints_drained"], 1);
}

#[test]
fn a_hint_that_changed_on_the_way_is_kept_and_sent_again() {
    let mut holder = Holder::new(MemStore::default(), 1000);
    holder.keep(A, 1, 1, 10).unwrap();
    let old = holder.drain();
    holder.keep(A, 1, 2, 10).unwrap();
    holder.ack(&old[0]);
    assert_eq!(holder.held(), [(A, 1)]);
    let new = holder.drain();
    assert_ne!(new[0].state, old[0].state);
    holder.ack(&new[0]);
    assert!(holder.held().is_empty());
}

#[test]
fn a_hint_is_in_flight_once_and_again_when_it_is_late_and_the_late_answer_counts() {
    let mut holder = Holder::new(MemStore::default(), 1000);
    holder.keep(A, 1, 1, 10).unwrap();
    let first = holder.drain();
    assert_eq!((first.len(), holder.drain().len()), (1, 0));
    holder.outbox.now = Time(holder.hints.timeout_ms);
    holder.hints.tick(&holder.store, &mut holder.outbox, (&holder.peers, &holder.ring, &holder.covered)).unwrap();
    let again = holder.sent();
    assert_eq!(again.len(), 1);
    holder.ack(&first[0]);
    assert!(holder.held().is_empty());
}

#[test]
fn reading_waits_while_enough_is_in_flight() {
    let mut holder = Holder::new(MemStore::default(), 1 << 20);
    for key in 0..100 {
        holder.keep(A, key, 1, 10).unwrap();
    }
    let mut sent = holder.drain();
    assert_eq!(sent.len(), HANDOFFS_MAX);
    assert_eq!(holder.ack(&sent.remove(0)).len(), 1);
}

#[test]
fn large_handoffs_wait_for_each_other_and_a_lost_link_ends_them() {
    let mut holder = Holder::new(MemStore::default(), 1 << 30);
    for key in 0..9 {
        holder.keep(A, key, 1, Flow::default().window() as usize / 2).unwrap();
    }
    let sent = holder.drain();
    assert_eq!((sent.len(), holder.drain().len()), (2, 0));
    assert_eq!(holder.ack(&sent[0]).len(), 2, "a quick answer makes room for more");
    holder.hints.lose(A);
    assert_eq!(holder.drain().len(), 2);
}

#[test]
fn the_hints_of_one_target_are_one_range() {
    let (key, next) = (hint_key(A, &[255; 20]), end_of(A).unwrap());
    assert!(hint_key(A, &[]) < key && key < after(&key) && after(&key) < next);
    assert_eq!(parse(&key).unwrap(), (A, Bytes::from(vec![255; 20])));
    assert!(end_of(LAST).is_none());
}
