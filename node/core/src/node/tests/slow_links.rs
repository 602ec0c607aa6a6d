//! Moves, hints and repairs over a link with little bandwidth. They must end, and must not fill it with repeats.

use super::*;
use crate::placement::layout::Order;
use crate::shared::message::{Class, Move};

/// The link that carries all background messages to one node.
pub(super) struct SlowLink {
    to: usize,
    bytes_a_ms: usize,
    latency_ms: u64,
    /// The messages under way, each with the time of its arrival.
    queue: VecDeque<(Time, Incarnation, Envelope)>,
    carried: usize,
}

impl SlowLink {
    fn to(node: usize, bytes_a_ms: usize) -> Option<SlowLink> {
        Some(SlowLink { to: node, bytes_a_ms, latency_ms: 0, queue: VecDeque::new(), carried: 0 })
    }

    pub(super) fn carries(&self, to: usize, envelope: &Envelope) -> bool {
        to == self.to && envelope.message.class() == Class::Background
    }

    pub(super) fn push(&mut self, from: Incarnation, envelope: Envelope, now: Time) {
        let bytes = match &envelope.message {
            Message::Replicate(copy) => copy.state.len(),
            Message::Move(Move::CopyGive { states, .. }) => states.iter().map(|(_, state)| state.len()).sum(),
            _ => 0,
        };
        self.carried += bytes;
        let earliest = now.plus(self.latency_ms);
        let free_at = self.queue.back().map_or(earliest, |(at, ..)| earliest.max(*at));
        self.queue.push_back((free_at.plus((bytes / self.bytes_a_ms) as u64), from, envelope));
    }

    pub(super) fn pop(&mut self, now: Time) -> Option<(usize, Input)> {
        self.queue.front().filter(|(at, ..)| *at <= now)?;
        self.queue.pop_front().map(|(at, from, envelope)| (self.to, Input::Peer { from, at, envelope }))
    }
}

fn three() -> Net {
    Net::new(3, ClusterConfig { partitions: 16, ..ClusterConfig::default() })
}

fn fill(net: &mut Net, keys: u64, value_bytes: usize) {
    for n in 0..keys {
        let (key, value) = (Key::new("large", n.to_string()), Some(vec![0; value_bytes].into()));
        net.put(0, n, Put { key, write: Write::value(value), ..put_of("", n.into()) });
    }
}

/// Lets time pass until `is_done`, but for so many seconds at most. Meanwhile small keys are reaped all the time.
fn is_done_within(net: &mut Net, seconds: u64, is_done: impl Fn(&Net) -> bool) -> bool {
    (0..seconds * 2).any(|n| {
        let key = Key::new("small", n.to_string());
        net.put(0, 1_000 + n, Put { key, write: Write::value(None), ..put_of("", (1_000 + n).into()) });
        net.pass(500);
        is_done(net)
    })
}

fn reap_soon(net: &mut Net) {
    for node in 0..net.nodes.len() {
        net.nodes[node].shared.settings.reap_after_ms = 200;
        net.restart(node, net.stores[node].clone());
    }
}

#[test]
fn a_node_joins_or_replaces_another_about_as_fast_as_its_link_allows() {
    for (keys, value_bytes, replaces) in [(16, 1_000_000, false), (16, 1_000_000, true), (400, 20_000, false)] {
        let mut net = three();
        reap_soon(&mut net);
        fill(&mut net, keys, value_bytes);
        let mut order = Order { newcomers: vec![net.start(None)], ..Order::default() };
        if replaces {
            net.cut(2);
            order.lost.push(member(2).incarnation);
        }
        net.slow_link = SlowLink::to(3, 300);
        net.order(order);
        // A replacement reads both other owners, and a joiner three quarters of the partitions.
        let bytes = keys as usize * value_bytes * if replaces { 2 } else { 1 };
        let is_settled = |net: &Net| net.nodes[0].layout().unwrap().is_settled();
        assert!(is_done_within(&mut net, bytes as u64 / 150_000, is_settled), "{keys} keys");
    }
}

#[test]
fn hints_go_home_although_each_takes_longer_than_the_first_timeout_and_than_a_round_of_reaping() {
    let mut net = three();
    // Anti-entropy would carry the same values.
    net.nodes.iter_mut().for_each(|node| node.shared.settings.tree_interval_ms = 1_000_000);
    reap_soon(&mut net);
    net.cut(2);
    fill(&mut net, 8, 700_000);
    net.slow_link = SlowLink::to(2, 100);
    net.heal(2);
    let has_small_ones_only = |net: &Net| net.nodes[0].hints.iter().all(|(.., bytes)| bytes < 100_000);
    assert!(is_done_within(&mut net, 120, has_small_ones_only));
    assert!(net.nodes[2].shared.outbox.mark.op > 0, "keys were reaped meanwhile");
    let carried = net.slow_link.unwrap().carried;
    assert!(carried < 2 * 8 * 700_000, "{carried} bytes");
}

#[test]
fn replicas_agree_although_a_round_of_anti_entropy_takes_longer_than_the_first_timeout() {
    let limits = crate::base::config::Limits { hint_bytes_max: 1, ..Default::default() };
    let mut net = Net::new(3, ClusterConfig { partitions: 16, limits, ..ClusterConfig::default() });
    net.cut(2);
    fill(&mut net, 50, 1);
    net.slow_link = SlowLink::to(2, 100).map(|link| SlowLink { latency_ms: 6_000, ..link });
    net.heal(2);
    assert!((0..200).any(|_| {
        net.pass(1_000);
        net.nodes[2].status().keys == 50
    }));
}
