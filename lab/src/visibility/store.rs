//! The WARS model with the rules of this store. It differs from the paper in these points
//! (node/core/src/serve/coordinator.rs, coordinator/put.rs, coordinator/get.rs):
//! - An owner coordinates a put. This is the node that was asked, if it is an owner. Otherwise that
//!   node forwards the put to the first owner, and the answer has to travel back. The coordinator
//!   is a replica. It has the write at once, and its own acknowledgement only waits for its disk.
//! - A new put goes to all other owners as soon as it is committed in memory. Each of them
//!   acknowledges when its disk has synced.
//! - Any node coordinates a get. It asks all owners at once (`getsAskAll`). If it is an owner, it
//!   needs no message to ask itself, and with R=1 it answers from what it holds.
//! - Messages between the client and the nodes count twice in addition to t: from the
//!   acknowledgement to the client, and from the client to the reader.
//! - Links keep the order of their messages, so a message behind a delayed one waits too. The
//!   messages ahead are drawn as a Poisson process with the rate that the nodes counted. If a
//!   message was sent `a` ago with the delay `d`, it blocks the link for another `d - a`, and the
//!   greatest of these times counts. Answers that were held back together leave together, which
//!   only `ordered` models.
//!
//! Not modelled: repair, hints, failures, and that a node with an unsynced write answers reads only
//! after its sync. All links have the same law and the same rate, and all nodes get the same number
//! of requests.

use driftkv_load::plan::Random;
use driftkv_proto::faults::Law;
use serde::{Deserialize, Serialize};

use super::law::Delay;
use super::wars::{Delays, Thresholds, acknowledged, fresh_from};

/// The number of draws of a prediction. It gives errors of about 0.001.
const DRAWS: usize = 200_000;

/// The properties of a cluster that decide how soon a write is visible.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Store {
    /// How many nodes clients ask.
    pub nodes: usize,
    /// How many owners a key has.
    pub n: usize,
    /// How many replicas a read waits for.
    pub r: usize,
    /// How many replicas a write waits for.
    pub w: usize,
    /// How long messages and disks take.
    pub legs: Legs,
}

/// How long messages and disks take.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Legs {
    /// The delay that is injected on the way of a write to a replica.
    pub w: Option<Delay>,
    /// The delay that is injected on the way of its acknowledgement.
    pub a: Option<Delay>,
    /// The delay that is injected on the way of a read to a replica.
    pub r: Option<Delay>,
    /// The delay that is injected on the way of its answer.
    pub s: Option<Delay>,
    /// Measured times of messages one way between nodes without faults, in milliseconds, from the
    /// same run. If there are none, messages take no time.
    pub base_ms: Vec<f64>,
    /// Measured times of syncs, in milliseconds. If there are none, syncs take no time.
    pub sync_ms: Vec<f64>,
    /// The time of a message one way between a client and a node, in milliseconds.
    pub client_ms: f64,
    /// How many messages a second each link carries one way with the injected delay. 0 means so few
    /// that none waits for another.
    #[serde(default)]
    pub messages_per_s: f64,
    /// For how many seconds they were counted. 0 means that nobody counted.
    #[serde(default)]
    pub counted_s: f64,
}

impl Legs {
    /// The same law on every link in both directions, as an experiment injects it.
    pub fn on_every_link(law: Law, base_ms: Vec<f64>) -> Self {
        let delay = Some(Delay(law));
        Self { w: delay, a: delay, r: delay, s: delay, base_ms, ..Self::default() }
    }

    /// How long a message takes on a free link.
    pub(super) fn alone(&self, random: &mut Random, delay: Option<Delay>) -> f64 {
        delay.map_or(0.0, |Delay(law)| law.sample_ms(random.unit())) + one_of(random, &self.base_ms)
    }

    fn way(&self, random: &mut Random, delay: Option<Delay>) -> f64 {
        let injected = delay.map_or(0.0, |Delay(law)| law.sample_ms(random.unit()).max(self.ahead(random, law)));
        injected + one_of(random, &self.base_ms)
    }

    /// How long earlier messages still block the link.
    fn ahead(&self, random: &mut Random, law: Law) -> f64 {
        if self.messages_per_s <= 0.0 {
            return 0.0;
        }
        let (mut ago, mut held) = (0.0, 0.0_f64);
        // Only one delay in ten thousand is longer than this.
        let longest = law.sample_ms(0.9999);
        loop {
            ago += -(1.0 - random.unit()).ln() * 1_000.0 / self.messages_per_s;
            if ago > longest {
                return held;
            }
            held = held.max(law.sample_ms(random.unit()) - ago);
        }
    }
}

pub(super) fn one_of(random: &mut Random, all: &[f64]) -> f64 {
    let place = usize::try_from(random.below(all.len() as u64)).unwrap_or_default();
    all.get(place).copied().unwrap_or_default()
}

impl Store {
    /// Draws for many writes the time after which reads are fresh, from `seed`.
    pub fn simulate(&self, seed: u64) -> Thresholds {
        let mut random = Random::new(seed, 1);
        Thresholds::new((0..DRAWS).map(|_| self.draw(&mut random)).collect())
    }

    /// Draws one write. The nodes below `n` are the owners. It does not matter which nodes these
    /// are, because all get the same number of requests.
    fn draw(&self, random: &mut Random) -> f64 {
        let (nodes, legs) = (self.nodes.max(self.n).max(1), &self.legs);
        let asked = below(random, nodes);
        let reader = (asked + 1 + below(random, nodes - 1)) % nodes;
        let coordinator = if asked < self.n { asked } else { 0 };
        let back = if coordinator == asked { 0.0 } else { legs.way(random, legs.a) };
        let of = |owner: usize| {
            let mut way = |is_own: bool, delay| if is_own { 0.0 } else { legs.way(random, delay) };
            let (w, a) = (way(owner == coordinator, legs.w), way(owner == coordinator, legs.a));
            let (r, s) = (way(owner == reader, legs.r), way(owner == reader, legs.s));
            Delays { w, a: a + one_of(random, &legs.sync_ms), r, s }
        };
        let delays: Vec<Delays> = (0..self.n).map(of).collect();
        // The coordinator also counts its own acknowledgement if the put was forwarded to it.
        let seen_by_client = acknowledged(&delays, self.w) + back + legs.client_ms;
        fresh_from(&delays, seen_by_client + legs.client_ms, self.r)
    }
}

pub(super) fn below(random: &mut Random, end: usize) -> usize {
    usize::try_from(random.below(end as u64)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use driftkv_proto::faults::Law;

    use super::{Legs, Store};

    fn store(nodes: usize, (n, r, w): (usize, usize, usize), law: Law) -> Store {
        Store { nodes, n, r, w, legs: Legs::on_every_link(law, vec![]) }
    }

    const TEN: Law = Law::Constant { mean_ms: 10 };

    #[test]
    fn an_owner_that_reads_for_itself_sees_a_write_when_it_has_come() {
        let curve = store(3, (3, 1, 1), TEN).simulate(1);
        assert_eq!(
            (curve.fresh_at(9.9), curve.fresh_at(10.0)),
            (0.0, 1.0),
            "the reader needs no message to ask itself"
        );
        let all = store(3, (3, 1, 3), TEN).simulate(1);
        assert_eq!(all.fresh_at(0.0), 1.0, "every replica has it before it is acknowledged");
        let slow_client =
            Store { legs: Legs { client_ms: 4.0, ..Legs::on_every_link(TEN, vec![]) }, ..store(3, (3, 1, 1), TEN) };
        assert_eq!((slow_client.simulate(1).fresh_at(1.9), slow_client.simulate(1).fresh_at(2.0)), (0.0, 1.0));
    }

    #[test]
    fn a_disk_delays_the_acknowledgement_and_so_helps_the_read() {
        let legs = Legs { sync_ms: vec![4.0], ..Legs::on_every_link(TEN, vec![]) };
        let curve = Store { legs, ..store(3, (3, 1, 1), TEN) }.simulate(1);
        assert_eq!((curve.fresh_at(5.9), curve.fresh_at(6.0)), (0.0, 1.0));
    }

    #[test]
    fn overlapping_quorums_are_fresh_at_once_whatever_the_delays() {
        let law = Law::Pareto { mean_ms: 20, shape: 1.5 };
        for (n, r, w) in [(3, 2, 2), (3, 1, 3), (3, 3, 1), (5, 3, 3), (5, 4, 2)] {
            for nodes in [5, 9] {
                assert_eq!(store(nodes, (n, r, w), law).simulate(4).fresh_at(0.0), 1.0, "N={n} R={r} W={w} of {nodes}");
            }
        }
        assert!(store(5, (3, 1, 1), law).simulate(4).fresh_at(0.0) < 0.9, "and others are not");
    }

    /// With one owner among three nodes, the owner always has the write, and every other reader
    /// asks it.
    #[test]
    fn one_owner_is_always_fresh_and_a_forward_gives_the_write_time() {
        assert_eq!(store(3, (1, 1, 1), TEN).simulate(1).fresh_at(0.0), 1.0);
        // Two of three nodes, a and b, are owners. A read at once is stale if one of them gets the
        // write and the other the read (2 of 6 pairs). It is fresh if the third node forwards the
        // write to a and b reads. By then the answer has travelled for 10 ms, as long as the write
        // to b.
        let curve = store(3, (2, 1, 1), TEN).simulate(1);
        let fresh = curve.fresh_at(0.0);
        assert!((fresh - 4.0 / 6.0).abs() < 0.005, "{fresh}");
        assert_eq!(curve.fresh_at(10.0), 1.0);
    }

    /// The wait behind earlier messages follows the law of the M/G/infinity queue:
    /// P(wait <= x) = exp(-rate * integral from x of P(delay > u) du).
    /// For exponential delays with mean m this is exp(-rate m exp(-x / m)). The wait is independent
    /// of the delay of the message itself.
    #[test]
    fn messages_behind_a_delayed_one_wait_as_the_formula_says() {
        let legs = Legs { messages_per_s: 100.0, ..Legs::on_every_link(Law::Exponential { mean_ms: 20 }, vec![]) };
        let curve = Store { legs, ..store(3, (3, 1, 1), TEN) }.simulate(5);
        for t in [0.0, 10.0, 40.0, 80.0] {
            let own = (-t / 20.0_f64).exp();
            let known = (1.0 - own) * (-2.0 * own).exp();
            assert!((curve.fresh_at(t) - known).abs() < 0.005, "{} at {t}, not {known}", curve.fresh_at(t));
        }
    }

    #[test]
    fn an_exponential_law_is_that_of_the_formula() {
        // With R=1 an owner reads for itself. The read is fresh with 1 - exp(-t / mean).
        let curve = store(3, (3, 1, 1), Law::Exponential { mean_ms: 20 }).simulate(9);
        for t in [0.0, 5.0, 20.0, 60.0] {
            let known = 1.0 - (-t / 20.0_f64).exp();
            assert!((curve.fresh_at(t) - known).abs() < 0.005, "{} at {t}, not {known}", curve.fresh_at(t));
        }
    }
}
