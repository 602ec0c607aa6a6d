//! Whom a get asks, and when it asks more.

mod batched;

use super::*;
use crate::placement::layout::{Duty, Edit, Order};
use crate::shared::message::Refusal;

fn id_of(node: usize) -> Incarnation {
    Incarnation(node as u64 + 1)
}

fn get_of(r: u32) -> Get {
    Get { key: key(), mode: ReadMode::Eventual, max_age_ms: 0, r, timeout_ms: 0, wanted: Default::default() }
}

/// Five nodes whose reads run alone, as traced ones do.
fn five() -> Net {
    let mut net = super::five();
    net.nodes.iter_mut().for_each(|node| node.shared.settings.is_traced = true);
    net
}

/// Five nodes, of which the owners of the key hold a value. With them come the owners and the fallbacks.
fn written() -> (Net, Vec<usize>, Vec<usize>) {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.put(owners[0], 1, put_of("v", 1));
    (net, owners, fallbacks)
}

impl Net {
    /// Sends a request, whose token is 2, and returns who was asked for it.
    fn send(&mut self, node: usize, request: Request) -> Vec<usize> {
        self.sent.clear();
        self.replies.clear();
        self.input(node, Input::Client { token: 2, has_priority: false, at: self.now, request });
        self.asked()
    }

    /// The nodes that were asked to show the key since the last request began, in order.
    fn asked(&self) -> Vec<usize> {
        let fetches = self
            .sent
            .iter()
            .filter(|(_, _, message)| matches!(message, Message::Fetch(_) | Message::FetchBatch { .. }));
        fetches.map(|(_, to, _)| to.0 as usize - 1).collect()
    }

    /// Begins a get whose questions are lost, and returns who was asked.
    fn send_unheard(&mut self, node: usize, get: Get) -> Vec<usize> {
        self.cut.insert(node);
        let asked = self.send(node, Request::Get(get));
        self.cut.clear();
        asked
    }

    fn tick_after(&mut self, node: usize, ms: u64) {
        self.now = self.now.plus(ms);
        self.input(node, Input::Tick);
    }

    fn is_answered_by_owners(&self) -> bool {
        matches!(self.replies.get(&2), Some(Ok(Reply::Get { achieved, siblings, .. }))
            if achieved.is_strict && siblings.len() == 1)
    }

    fn holds_value(&self, node: usize) -> bool {
        load(&self.stores[node], &key()).unwrap().unwrap().record.state.live_count(0) == 1
    }

    /// Makes a write of which only `holder` knows.
    fn write_alone(&mut self, holder: usize) {
        self.cut.insert(holder);
        self.put(holder, 1, Put { w: 1, ..put_of("v", 1) });
        self.cut.clear();
    }
}

#[test]
fn most_gets_ask_r_owners_and_each_owner_gets_an_equal_share() {
    let (mut net, owners, fallbacks) = written();
    for (node, r, few, all) in [(owners[0], 1, 0, 2), (owners[0], 2, 1, 2), (fallbacks[0], 2, 2, 3)] {
        let (mut shares, mut asking_all) = ([0_usize; 5], 0);
        for _ in 0..1_000 {
            let asked = net.send(node, Request::Get(get_of(r)));
            assert!(net.is_answered_by_owners() && [few, all].contains(&asked.len()), "{asked:?}");
            asking_all += usize::from(asked.len() == all);
            asked.into_iter().for_each(|owner| shares[owner] += 1);
            // Other operations between the gets must not tilt the shares.
            net.nodes[node].shared.outbox.new_op(crate::shared::operation::Owner::Put);
        }
        assert!((15..60).contains(&asking_all), "{asking_all}");
        let even = shares.iter().sum::<usize>() / all;
        assert!(owners.iter().all(|owner| *owner == node || shares[*owner].abs_diff(even) < 60), "{shares:?}");
    }
}

#[test]
fn a_get_that_has_ended_leaves_no_timer() {
    let (mut net, owners, _) = written();
    assert_eq!(net.send(owners[0], Request::Get(get_of(2))).len(), 1);
    assert!(net.is_answered_by_owners() && net.nodes[owners[0]].is_idle());
    assert_eq!(net.nodes[owners[0]].shared.timers.next(), None);
}

#[test]
fn after_ten_milliseconds_of_silence_the_next_owner_is_asked() {
    let (mut net, owners, _) = written();
    let silent = net.send_unheard(owners[0], get_of(2));
    assert_eq!(net.nodes[owners[0]].shared.timers.next(), Some(net.now.plus(10)));
    net.tick_after(owners[0], 9);
    assert_eq!((net.asked().len(), net.replies.len()), (1, 0));
    net.tick_after(owners[0], 1);
    assert!(net.is_answered_by_owners() && net.asked().len() == 2, "{:?}", net.asked());
    assert!(net.nodes[owners[0]].shared.peers.is_reachable(id_of(silent[0])), "so short a silence is no suspicion");
}

#[test]
fn hedges_wait_longer_while_all_owners_are_slow_but_not_for_one_of_them() {
    for (slow_count, delays_ms) in [(1, 10..11), (2, 50..61)] {
        let (mut net, owners, _) = written();
        let slow = &owners[1..=slow_count];
        for request in 2..102 {
            // An answer waits for the sync of its key.
            net.unsynced.extend(slow);
            net.put(owners[0], 3, Put { r: 1, w: 1, ..put_of("w", request) }.with_intent(Intent::OverwriteAll));
            net.send(owners[0], Request::Get(get_of(2)));
            (0..3).for_each(|_| net.tick_after(owners[0], 10));
            net.asked().iter().chain(slow).for_each(|node| net.sync(*node));
            assert!(net.is_answered_by_owners());
        }
        let delay_ms = net.nodes[owners[0]].hedge.delay_ms();
        assert!(delays_ms.contains(&delay_ms), "{slow_count} slow: {delay_ms} ms");
    }
}

#[test]
fn silent_owners_are_followed_one_by_one() {
    let (mut net, _, fallbacks) = written();
    assert_eq!(net.send(fallbacks[0], Request::Get(get_of(1))).len(), 3, "this get is one of the few that ask all");
    net.cut.insert(fallbacks[0]);
    assert_eq!(net.send(fallbacks[0], Request::Get(get_of(1))).len(), 1);
    for count in [2, 3, 3] {
        net.tick_after(fallbacks[0], 10);
        assert_eq!(net.asked().len(), count);
    }
}

#[test]
fn a_get_that_waits_only_for_its_own_disk_asks_nobody_else() {
    let (mut net, owners, _) = written();
    net.unsynced.insert(owners[0]);
    net.put(owners[0], 3, put_of("w", 3).with_intent(Intent::OverwriteAll));
    assert_eq!(net.send(owners[0], Request::Get(get_of(2))).len(), 1);
    net.tick_after(owners[0], 20);
    assert!(net.asked().len() == 1 && !net.replies.contains_key(&2));
    net.sync(owners[0]);
    assert!(net.is_answered_by_owners());
}

#[test]
fn after_a_lost_link_or_a_refusal_the_next_owner_is_asked_at_once() {
    for is_refusal in [false, true] {
        let (mut net, owners, _) = written();
        let [first] = net.send_unheard(owners[0], get_of(2))[..] else { panic!("{:?}", net.asked()) };
        let (peer, op) = (id_of(first), *net.nodes[owners[0]].fetches.keys().next().unwrap());
        let envelope = envelope_of(1, Message::FetchRefused { op, reason: Refusal::NotReady });
        let refusal = Input::Peer { from: peer, at: net.now, envelope };
        net.input(owners[0], if is_refusal { refusal } else { Input::LinkDown { peer } });
        assert!(net.is_answered_by_owners(), "{:?}", net.replies);
    }
}

#[test]
fn an_owner_that_went_away_before_it_was_asked_gets_a_stand_in() {
    let (mut net, owners, fallbacks) = written();
    let [first] = net.send_unheard(owners[0], get_of(2))[..] else { panic!("{:?}", net.asked()) };
    net.cut(*owners[1..].iter().find(|owner| **owner != first).unwrap());
    net.cut(first);
    assert_eq!(net.asked()[1..], fallbacks);
    assert!(matches!(&net.replies[&2], Ok(Reply::Get { achieved, .. }) if !achieved.is_strict));
}

#[test]
fn when_answers_differ_read_repair_reaches_all_owners() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.write_alone(owners[0]);
    assert_eq!(net.send(owners[0], Request::Get(get_of(2))).len(), 2);
    let is_answer = |(_, _, message): &(_, _, Message)| matches!(message, Message::FetchReply(_));
    assert_eq!(net.sent.iter().position(is_answer), Some(1), "the second question followed the first answer");
    assert!(net.is_answered_by_owners() && owners.iter().all(|owner| net.holds_value(*owner)));
}

#[test]
fn gets_repair_in_the_end_an_owner_that_none_of_them_needs() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.write_alone(owners[0]);
    assert!(net.send(owners[0], Request::Get(get_of(1))).is_empty() && !net.holds_value(owners[1]));
    (0..200).for_each(|_| drop(net.send(owners[0], Request::Get(get_of(1)))));
    assert!(owners.iter().all(|owner| net.holds_value(*owner)));
}

#[test]
fn monotonic_gets_hurried_gets_and_the_reads_of_puts_ask_all_owners() {
    let (mut net, owners, _) = written();
    for request in [
        Request::Get(Get { mode: ReadMode::Monotonic, ..get_of(2) }),
        Request::Get(Get { timeout_ms: 30, ..get_of(2) }),
        Request::Put(put_of("w", 2).with_intent(Intent::OverwriteAll)),
        Request::Put(Put { is_retry: true, ..put_of("x", 3) }),
    ] {
        assert_eq!(net.send(owners[0], request.clone()), owners[1..], "{request:?}");
    }
}

#[test]
fn while_an_owner_is_away_a_get_asks_the_others_and_a_stand_in() {
    let (mut net, owners, fallbacks) = written();
    net.cut(owners[2]);
    assert_eq!(net.send(owners[0], Request::Get(get_of(1))), [owners[1], fallbacks[0]]);
}

#[test]
fn while_its_partition_moves_a_get_asks_all_owners() {
    let (mut net, owners, _) = written();
    net.pass(1_500);
    assert_eq!(net.send(owners[0], Request::Get(get_of(1))), [0; 0]);
    net.order(Order::from(Edit { incarnation: id_of(owners[2]), duty: Some(Duty::Leave), ..Edit::default() }));
    let (partition, deadline) = (net.nodes[0].shared.partition_of(&key()), net.now.plus(5_000));
    while net.nodes[owners[0]].shared.moving(partition).is_empty() {
        assert!(net.now < deadline, "the partition does not move");
        net.pass(10);
    }
    assert_eq!(net.send(owners[0], Request::Get(get_of(1))), owners[1..]);
}

#[test]
fn a_setting_makes_every_get_ask_all_owners() {
    let (mut net, owners, fallbacks) = written();
    net.nodes[fallbacks[0]].shared.settings.gets_ask_all = true;
    for _ in 0..10 {
        assert_eq!(net.send(fallbacks[0], Request::Get(get_of(1))), owners);
    }
}
