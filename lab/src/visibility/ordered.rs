//! Simulates the probes event by event over links that keep the order of messages. A message behind
//! a delayed one has to wait too.
//! WARS draws every delay independently, which is accurate for few messages. Probes that run side
//! by side share links. A long delay then holds back everything behind it, and the answers leave
//! together.
//! Delays and roles are those of `store`. The plan is that of the real probes, so the simulated
//! traffic is the same as theirs.
//! Other traffic, such as the load beside the probes and gossip, is a Poisson process on each link.
//! Its rate is what the nodes counted beyond the messages of the probes.
//! Not here: repair, failures.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use driftkv_load::plan::Random;

use super::plan::{Planned, probes};
use super::store::{Store, below, one_of};
use super::{Delay, VisibilitySpec};

/// The number of simulated probes. It gives errors of about 0.005 in each of ten bins.
const PROBES: usize = 60_000;

/// The probability that a read is fresh at each planned time, in the order of time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Chances(Vec<(f64, f64)>);

impl Chances {
    /// The probability at `t_ms`, interpolated between the two nearest planned times.
    pub fn fresh_at(&self, t_ms: f64) -> f64 {
        let next = self.0.partition_point(|(t, _)| *t <= t_ms);
        let before = next.checked_sub(1).and_then(|before| self.0.get(before));
        match (before, self.0.get(next)) {
            (Some((from, low)), Some((to, high))) => low + (high - low) * (t_ms - from) / (to - from),
            (Some((_, chance)), None) | (None, Some((_, chance))) => *chance,
            (None, None) => 0.0,
        }
    }
}

/// The traffic of one link in one direction while probes run.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Traffic {
    /// All messages a second.
    pub(super) all_per_s: f64,
    /// Those a second that do not belong to probes.
    pub(super) others_per_s: f64,
}

/// The traffic while `asked` probes of `spec` ran. The nodes counted it for longer than that, and
/// the simulation says how much of it the probes caused.
pub(super) fn traffic(store: &Store, spec: &VisibilitySpec, asked: usize) -> Traffic {
    let (nodes, legs) = (store.nodes.max(store.n).max(2), &store.legs);
    if legs.counted_s <= 0.0 {
        return Traffic { all_per_s: legs.messages_per_s, others_per_s: 0.0 };
    }
    let plan = probes(spec, nodes);
    let mut world = World::new(store, nodes, &plan, spec, 0, 0.0);
    world.run();
    let own = world.sent as f64 / world.links.len().max(1) as f64;
    let own_per_s = own * 1e9 / world.now.max(1) as f64;
    let own = own * asked as f64 / plan.len().max(1) as f64;
    let others_per_s = (legs.messages_per_s - own / legs.counted_s).max(0.0);
    Traffic { all_per_s: own_per_s + others_per_s, others_per_s }
}

/// What the probes of `spec` would see in `store` beside other traffic.
pub(super) fn simulate(store: &Store, spec: &VisibilitySpec, others_per_s: f64) -> Chances {
    let mut seen: BTreeMap<u64, (f64, u64, u64)> = BTreeMap::new();
    let (rounds, nodes) = (PROBES.div_ceil(spec.samples.max(1)), store.nodes.max(store.n).max(2));
    for round in 0..rounds as u64 {
        let plan = probes(&VisibilitySpec { seed: spec.seed.wrapping_add(round), ..spec.clone() }, nodes);
        let mut world = World::new(store, nodes, &plan, spec, round, others_per_s);
        world.run();
        for (planned, probe) in plan.iter().zip(&world.probes) {
            let (_, fresh, all) = seen.entry(planned.planned_ms.to_bits()).or_insert((planned.planned_ms, 0, 0));
            (*fresh, *all) = (*fresh + u64::from(probe.is_fresh), *all + 1);
        }
    }
    // Times are not negative, so their bits sort like the times.
    Chances(seen.into_values().map(|(t, fresh, all)| (t, fresh as f64 / all.max(1) as f64)).collect())
}

/// An event of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum EventKind {
    /// The write arrives at the node that the client asked, or at an owner to which that node
    /// forwarded it.
    Write { at: usize },
    /// The write arrives at an owner.
    Replicate { at: usize },
    /// An owner has synced the write.
    Synced { at: usize },
    /// The acknowledgement of one more owner arrives at the coordinator.
    Ack,
    /// The read of the client arrives at a node.
    Read,
    /// The read arrives at an owner.
    Fetch { at: usize },
    /// The answer of an owner arrives at the node that coordinates the read.
    Answer { is_fresh: bool },
}

#[derive(Clone, Debug, Default)]
struct Probe {
    owners: Vec<usize>,
    coordinator: usize,
    holds: Vec<usize>,
    acks: usize,
    answers: usize,
    is_fresh: bool,
}

struct World<'a> {
    store: &'a Store,
    plan: &'a [Planned],
    writers: usize,
    random: Random,
    probes: Vec<Probe>,
    /// The events by time in nanoseconds, then in the order in which they were caused. Each has its
    /// probe and what happens.
    events: BinaryHeap<Reverse<(u64, u64, usize, EventKind)>>,
    caused: u64,
    links: BTreeMap<(usize, usize), Link>,
    /// How many messages of other traffic each link carries a second.
    others_per_s: f64,
    /// How many messages the probes sent.
    sent: u64,
    now: u64,
}

/// One direction between two nodes.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    /// When its last message arrives.
    last: u64,
    /// When the next message of other traffic leaves.
    next_other: u64,
}

impl<'a> World<'a> {
    fn new(
        store: &'a Store,
        nodes: usize,
        plan: &'a [Planned],
        spec: &VisibilitySpec,
        round: u64,
        others_per_s: f64,
    ) -> Self {
        let (writers, mut random) = (spec.writers.max(1) as usize, Random::new(spec.seed, round + 2));
        let owners = |first: usize| (0..store.n).map(|place| (first + place) % nodes).collect();
        let probe = |_: &Planned| Probe { owners: owners(below(&mut random, nodes)), ..Probe::default() };
        let probes = plan.iter().map(probe).collect();
        let (events, links) = (BinaryHeap::new(), BTreeMap::new());
        Self { store, plan, writers, random, probes, events, caused: 0, links, others_per_s, sent: 0, now: 0 }
    }

    fn run(&mut self) {
        (0..self.writers).for_each(|first| self.begin(0, first));
        while let Some(Reverse((now, _, place, what))) = self.events.pop() {
            self.now = now;
            self.happen(now, place, what);
        }
    }

    fn cause(&mut self, at: u64, place: usize, what: EventKind) {
        self.caused += 1;
        self.events.push(Reverse((at, self.caused, place, what)));
    }

    /// Sends a message from one node to another. It never arrives before the previous one on the
    /// same link.
    fn send(&mut self, now: u64, (from, to): (usize, usize), delay: Option<Delay>, place: usize, what: EventKind) {
        let link = self.links.entry((from, to)).or_default();
        while self.others_per_s > 0.0 && link.next_other < now {
            let way = ns(self.store.legs.alone(&mut self.random, delay));
            link.last = link.last.max(link.next_other + way);
            link.next_other += ns(-(1.0 - self.random.unit()).ln() * 1_000.0 / self.others_per_s).max(1);
        }
        let at = link.last.max(now + ns(self.store.legs.alone(&mut self.random, delay)));
        link.last = at;
        self.sent += 1;
        self.cause(at, place, what);
    }

    fn begin(&mut self, now: u64, place: usize) {
        let Some(planned) = self.plan.get(place).copied() else { return };
        self.cause(now + ns(self.store.legs.client_ms), place, EventKind::Write { at: planned.writer });
    }

    fn happen(&mut self, now: u64, place: usize, what: EventKind) {
        let store = self.store;
        let legs = &store.legs;
        let (w, a, r, s) = (legs.w, legs.a, legs.r, legs.s);
        let (Some(planned), Some(probe)) = (self.plan.get(place).copied(), self.probes.get_mut(place)) else { return };
        match what {
            EventKind::Write { at } if !probe.owners.contains(&at) => {
                let to = probe.owners.first().copied().unwrap_or_default();
                self.send(now, (at, to), w, place, EventKind::Write { at: to });
            }
            EventKind::Write { at } => {
                probe.coordinator = at;
                let others: Vec<usize> = probe.owners.iter().copied().filter(|owner| *owner != at).collect();
                others
                    .into_iter()
                    .for_each(|owner| self.send(now, (at, owner), w, place, EventKind::Replicate { at: owner }));
                self.hold(now, place, at);
            }
            EventKind::Replicate { at } => self.hold(now, place, at),
            EventKind::Synced { at } if at == probe.coordinator => self.cause(now, place, EventKind::Ack),
            EventKind::Synced { at } => {
                let to = probe.coordinator;
                self.send(now, (at, to), a, place, EventKind::Ack);
            }
            EventKind::Ack => {
                probe.acks += 1;
                if probe.acks == self.store.w {
                    // The answer to a forwarded write travels back to the node that the client
                    // asked. Here other messages on that link do not delay it.
                    let is_forwarded = probe.coordinator != planned.writer;
                    let back = if is_forwarded { legs.alone(&mut self.random, a) } else { 0.0 };
                    let read = now + ns(back + 2.0 * legs.client_ms + planned.planned_ms);
                    self.cause(read, place, EventKind::Read);
                }
            }
            EventKind::Read => {
                let (at, owners) = (planned.reader, probe.owners.clone());
                if owners.contains(&at) {
                    let is_fresh = probe.holds.contains(&at);
                    self.answered(now, place, is_fresh);
                }
                owners.into_iter().filter(|owner| *owner != at).for_each(|owner| {
                    self.send(now, (at, owner), r, place, EventKind::Fetch { at: owner });
                });
            }
            EventKind::Fetch { at } => {
                let is_fresh = probe.holds.contains(&at);
                self.send(now, (at, planned.reader), s, place, EventKind::Answer { is_fresh });
            }
            EventKind::Answer { is_fresh } => self.answered(now, place, is_fresh),
        }
    }

    /// The owner `at` now holds the write and begins to sync it.
    fn hold(&mut self, now: u64, place: usize, at: usize) {
        self.probes.get_mut(place).into_iter().for_each(|probe| probe.holds.push(at));
        let synced = now + ns(one_of(&mut self.random, &self.store.legs.sync_ms));
        self.cause(synced, place, EventKind::Synced { at });
    }

    /// One more replica has answered a read. When R have answered, the client begins its next
    /// probe.
    fn answered(&mut self, now: u64, place: usize, is_fresh: bool) {
        let Some(probe) = self.probes.get_mut(place) else { return };
        probe.answers += 1;
        if probe.answers <= self.store.r {
            probe.is_fresh |= is_fresh;
        }
        if probe.answers == self.store.r {
            self.begin(now + ns(self.store.legs.client_ms), place + self.writers);
        }
    }
}

fn ns(ms: f64) -> u64 {
    (ms * 1e6) as u64
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing)]
    use driftkv_proto::faults::Law;

    use super::super::store::{Legs, Store};
    use super::{Chances, Traffic, VisibilitySpec, simulate, traffic};

    fn chances(writers: u32, (r, w): (usize, usize), law: Law) -> (Chances, Store) {
        let store = Store { nodes: 3, n: 3, r, w, legs: Legs { client_ms: 0.5, ..Legs::on_every_link(law, vec![]) } };
        let grid_ms = vec![0.0, 5.0, 10.0, 20.0, 40.0];
        (
            simulate(&store, &VisibilitySpec { samples: 5_000, writers, grid_ms, ..VisibilitySpec::default() }, 0.0),
            store,
        )
    }

    #[test]
    fn a_constant_delay_is_seen_to_the_millisecond_and_overlap_at_once() {
        let (chances, _) = chances(1, (1, 1), Law::Constant { mean_ms: 10 });
        assert_eq!(
            [0.0, 5.0, 10.0].map(|t| chances.fresh_at(t)),
            [0.0, 0.0, 1.0],
            "messages from and to the client take 1 ms"
        );
        let law = Law::Exponential { mean_ms: 5 };
        for quorums in [(2, 2), (1, 3), (3, 1)] {
            assert_eq!(self::chances(16, quorums, law).0.fresh_at(0.0), 1.0, "{quorums:?}");
        }
    }

    #[test]
    fn few_messages_are_those_of_wars_and_many_wait_for_each_other() {
        let law = Law::Exponential { mean_ms: 5 };
        let (few, store) = chances(1, (1, 1), law);
        let (many, _) = chances(32, (1, 1), law);
        let wars = store.simulate(1);
        let off = |chances: &Chances| [0.0, 5.0, 10.0, 20.0].map(|t| wars.fresh_at(t) - chances.fresh_at(t));
        assert!(off(&few).iter().all(|off| off.abs() < 0.15), "{:?}", off(&few));
        assert!(off(&many)[1..].iter().all(|off| *off > 0.0) && off(&many)[2] > 0.2, "{:?}", off(&many));
    }

    #[test]
    fn other_traffic_is_what_was_counted_beyond_the_probes_and_delays_them() {
        let legs = Legs { client_ms: 0.5, ..Legs::on_every_link(Law::Exponential { mean_ms: 10 }, vec![]) };
        let mut store = Store { nodes: 3, n: 3, r: 1, w: 1, legs };
        let spec = VisibilitySpec { samples: 5_000, writers: 8, grid_ms: vec![20.0], ..VisibilitySpec::default() };
        assert_eq!(traffic(&store, &spec, 5_000), Traffic::default(), "nobody counted");
        // Each probe sends eight messages over six links. They were counted for twice as long as the
        // probes ran, and each link carried 50 others a second.
        store.legs.counted_s = 60.0;
        store.legs.messages_per_s = 5_000.0 * 8.0 / 6.0 / 60.0 + 50.0;
        let seen = traffic(&store, &spec, 5_000);
        assert!((seen.others_per_s - 50.0).abs() < 1.0 && seen.all_per_s > store.legs.messages_per_s, "{seen:?}");
        let fresh_at_20 = |others_per_s| simulate(&store, &spec, others_per_s).fresh_at(20.0);
        assert!(fresh_at_20(200.0) < fresh_at_20(0.0) - 0.05, "{} {}", fresh_at_20(200.0), fresh_at_20(0.0));
    }

    #[test]
    fn between_two_times_it_is_the_line() {
        let line = Chances(vec![(0.0, 0.2), (10.0, 0.6)]);
        assert_eq!([0.0, 5.0, 10.0, 99.0].map(|t| line.fresh_at(t)), [0.2, 0.4, 0.6, 0.6]);
        assert_eq!(Chances::default().fresh_at(1.0), 0.0);
    }
}
