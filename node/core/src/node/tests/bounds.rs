//! Limits: what is refused in time, and what is forgotten.

use super::{Net, five, put_of};
use crate::base::config::{ClusterConfig, Limits};
use crate::base::id::{ClusterId, Incarnation};
use crate::base::time::Time;
use crate::data::causality::{Actor, Context, Epoch};
use crate::serve::replica::load;
use crate::shared::effect::{Failure, Get, Input, Intent, Put, ReadMode, Request, Write};

fn five_with_siblings(siblings_max: u32) -> Net {
    let limits = Limits { siblings_max, ..Limits::default() };
    Net::new(5, ClusterConfig { replicas: 5, partitions: 16, limits, ..ClusterConfig::default() })
}

#[test]
fn a_request_that_expired_in_the_queue_is_not_run() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.pass(6_000);
    let put = Put { timeout_ms: 10, ..put_of("late", 3) };
    let get = Get {
        key: super::key(),
        mode: ReadMode::Eventual,
        max_age_ms: 0,
        r: 0,
        timeout_ms: 0,
        wanted: Default::default(),
    };
    net.sent.clear();
    for (token, request) in [(1, Request::Put(put)), (2, Request::Get(get))] {
        net.input(owners[0], Input::Client { token, has_priority: false, at: Time(1), request });
        let expected = Failure::DeadlineExceeded { needed: 2, primaries: 0, fallbacks: 0, maybe_applied: false };
        assert_eq!(net.replies[&token], Err(expected));
    }
    assert!(net.sent.is_empty());
}

#[test]
fn blind_tombstones_count_towards_the_sibling_cap() {
    let mut net = five_with_siblings(5);
    for n in 0..9 {
        net.put(
            0,
            n,
            Put { write: Write::value(None), ..put_of("", u128::from(n) + 1) }.with_intent(Intent::AddSibling),
        );
    }
    assert!(net.replies[&4].is_ok());
    assert_eq!(net.replies[&5], Err(Failure::TooManySiblings { siblings: 5, siblings_max: 5 }));
}

#[test]
fn a_stale_context_is_as_blind_as_none() {
    let mut net = five_with_siblings(5);
    net.put(0, 1, put_of("a", 1));
    let context = net.get(0, 2, false).1;
    for n in 10..30 {
        net.put(0, n, put_of("b", u128::from(n)).with_context(context.clone()));
    }
    assert!(net.replies[&14].is_ok());
    assert!(matches!(net.replies[&15], Err(Failure::TooManySiblings { siblings: 5, .. })), "{:?}", net.replies[&15]);
    let (siblings, context) = net.get(0, 40, false);
    assert_eq!(siblings.len(), 5);
    net.put(0, 41, put_of("c", 41).with_context(context));
    assert_eq!(net.get(0, 42, false).0.len(), 1, "a put that covers some is never refused");
}

#[test]
fn an_operation_leaves_no_timer_behind() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    for n in 0..50 {
        let put = Put { timeout_ms: 60_000, ..put_of("v", u128::from(n)) }.with_intent(Intent::OverwriteAll);
        net.put(if n % 2 == 0 { owners[0] } else { fallbacks[0] }, n, put);
        net.get(fallbacks[1], 1_000 + n, n % 3 == 0);
    }
    for node in &net.nodes {
        assert_eq!((node.shared.timers.next(), node.in_flight(), node.answered.len()), (None, 0, 0));
        assert!(node.is_idle());
    }
}

#[test]
fn a_slow_replica_does_not_use_up_the_space_for_clients() {
    let mut net = five();
    let (owners, _) = net.owners();
    net.cut.insert(owners[2]);
    net.nodes[owners[0]].shared.settings.in_flight_max = 2;
    for n in 0..8 {
        net.put(owners[0], n, put_of("v", u128::from(n)));
        assert!(net.replies[&n].is_ok());
    }
    assert_eq!((net.nodes[owners[0]].in_flight(), net.nodes[owners[0]].is_idle()), (0, false));
    net.put(owners[0], 9, put_of("v", 9));
    assert_eq!(net.replies[&9], Err(Failure::Overloaded { in_flight: 2 }), "but there is a limit");
}

#[test]
fn forwards_do_not_use_up_the_shares_of_users() {
    for (has_shares, taken) in [(false, 2), (true, 8)] {
        let mut net = five();
        let (owners, others) = net.owners();
        for owner in &owners {
            let settings = &mut net.nodes[*owner].shared.settings;
            (settings.in_flight_max, settings.has_shares) = (2, has_shares);
        }
        net.unsynced.extend(&owners);
        // The owner's own client comes when the forwards have reached the limit.
        let askers = [others[0], others[1], owners[0]].into_iter().cycle();
        (0..10).zip(askers).for_each(|(n, asker)| net.put(asker, n, put_of("v", n.into())));
        owners.iter().for_each(|owner| net.sync(*owner));
        assert!((0..taken).all(|n| net.replies[&n].is_ok()), "{:?}", net.replies);
        assert!((taken..10).all(|n| net.replies[&n] == Err(Failure::Overloaded { in_flight: 2 })), "{:?}", net.replies);
    }
}

#[test]
fn invented_writers_stop_at_a_limit_and_the_key_stays_usable() {
    for counter in [0, 1] {
        let mut net = five();
        let owners = net.owners().0;
        // Large contexts come first, and small ones fill what they leave.
        for (token, count) in (0..).zip([4_000, 4_000, 4_000, 100, 100, 80, 80, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1]) {
            let writer = |number| Actor { incarnation: Incarnation(100 + token), epoch: Epoch { boot: 1, number } };
            let context = Context((0..count).map(|number| (writer(number), counter)).collect());
            let context = context.to_token(ClusterId(9), &super::key());
            net.put(owners[token as usize % 3], token, put_of("v", token.into()).with_context(context));
        }
        for refused in [2, 4, 18] {
            assert!(matches!(net.replies[&refused], Err(Failure::BadContext(_))), "{:?}", net.replies[&refused]);
        }
        let context = net.get(0, 50, false).1;
        net.put(0, 51, put_of("honest", 51).with_context(context));
        assert_eq!(net.get(1, 52, false).0, [super::value("honest")]);
        let record = load(&net.stores[owners[0]], &super::key()).unwrap().unwrap().record;
        assert_eq!(record.state.writer_count(), 8_192);
    }
}
