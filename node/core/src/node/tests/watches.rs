//! Watches, and the overwrites of a busy key. The simulator checks the rules for reads that are behind.

use bytes::Bytes;

use super::{Net, five, key, put_of, value};
use crate::base::config::{ClusterConfig, Limits, Mode};
use crate::base::id::{Incarnation, Key};
use crate::data::causality::{Actor, Context, Epoch};
use crate::serve::watch::WATCHES_MAX;
use crate::shared::effect::{Failure, Get, Input, Intent, Put, ReadMode, Reply, Request, Watch, Write};
use crate::shared::message::Message;

fn watch_of(key: Key, since: &Bytes, wait_ms: u32) -> Watch {
    Watch {
        get: Get { key, mode: ReadMode::Eventual, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() },
        since: since.clone(),
        wait_ms,
    }
}

impl Net {
    fn watch(&mut self, node: usize, token: u64, since: &Bytes, wait_ms: u32) {
        self.input(node, Input::Watch { token, at: self.now, watch: watch_of(key(), since, wait_ms) });
    }

    /// Whether the watch has found a change, what it shows, and its bookmark.
    fn answer(&mut self, token: u64) -> (bool, Vec<Option<Bytes>>, Bytes) {
        let watched = self.watched.remove(&token).unwrap().unwrap();
        let Reply::Get { siblings, .. } = &*watched.reply else { panic!("{watched:?}") };
        (watched.is_changed, siblings.iter().map(|sibling| sibling.value.clone()).collect(), watched.bookmark)
    }

    fn bookmark(&mut self, node: usize) -> Bytes {
        self.watch(node, 0, &Bytes::new(), 1);
        self.pass(60);
        self.answer(0).2
    }

    fn replace(&mut self, node: usize, text: &'static str, ttl_ms: Option<u64>) {
        let token = self.replies.len() as u64 + 1;
        self.put(node, token, Put { ttl_ms, ..put_of(text, token.into()) }.with_intent(Intent::OverwriteAll));
        assert!(self.replies[&token].is_ok(), "{:?}", self.replies[&token]);
    }

    fn watch_reads(&self) -> usize {
        self.sent.iter().filter(|(.., message)| matches!(message, Message::Fetch(fetch) if fetch.is_watched)).count()
    }
}

fn three_led() -> Net {
    let mut net = Net::new(3, ClusterConfig { mode: Mode::Leader, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_000);
    net
}

#[test]
fn every_node_reports_a_change_and_an_expiry_but_not_the_same_value_again() {
    for mut net in [five(), three_led()] {
        for node in 0..net.nodes.len() {
            net.replace(0, "old", None);
            let since = net.bookmark((node + 1) % net.nodes.len());
            net.watch(node, 1, &since, 4_000);
            net.replace(1, "old", None);
            net.pass(100);
            assert!(net.watched.is_empty() && net.nodes[node].is_idle());
            net.replace(1, "new", Some(500));
            let (is_changed, shown, since) = net.answer(1);
            assert_eq!((is_changed, shown), (true, vec![value("new")]));
            net.watch(node, 2, &since, 4_000);
            net.pass(490);
            assert!(net.watched.is_empty());
            net.pass(10);
            let (is_changed, shown, since) = net.answer(2);
            assert_eq!((is_changed, shown), (true, vec![]));
            net.watch(node, 3, &since, 300);
            net.pass(290);
            assert!(net.watched.is_empty());
            net.pass(10);
            assert!(!net.answer(3).0);
        }
    }
}

#[test]
fn a_bare_context_waits_for_a_write_that_it_lacks_or_an_expiry() {
    for mut net in [five(), three_led()] {
        net.replace(0, "a", None);
        let context = net.get(0, 100, false).1;
        net.watch(1, 1, &context, 4_000);
        net.pass(100);
        assert!(net.watched.is_empty());
        net.replace(0, "a", Some(300));
        assert!(net.answer(1).0);
        let context = net.get(0, 101, false).1;
        net.watch(1, 2, &context, 4_000);
        net.pass(300);
        assert_eq!(net.answer(2).1, []);
    }
}

#[test]
fn a_bookmark_belongs_to_its_key() {
    for mut net in [five(), three_led()] {
        let since = net.bookmark(0);
        let wrong = [(Key::new("b", "other"), since.clone()), (Key::map("b", "k"), since.clone())];
        let cut = (1..since.len()).map(|length| (key(), since.slice(..length)));
        for (key, since) in wrong.into_iter().chain(cut) {
            net.input(0, Input::Watch { token: 1, at: net.now, watch: watch_of(key, &since, 100) });
            assert!(matches!(net.watched.remove(&1), Some(Err(Failure::BadContext(_)))), "{since:?}");
        }
    }
}

#[test]
fn a_lost_notification_delays_the_answer_by_five_seconds() {
    let mut net = five();
    let (owners, others) = net.owners();
    let since = net.bookmark(others[0]);
    net.watch(others[0], 1, &since, 60_000);
    net.cut.insert(others[0]);
    net.replace(owners[0], "new", None);
    net.cut.clear();
    net.pass(4_800);
    assert!(net.watched.is_empty());
    net.pass(200);
    assert_eq!(net.answer(1).1, [value("new")]);
}

#[test]
fn watches_share_at_most_twenty_reads_a_second() {
    let mut net = five();
    let (owners, others) = net.owners();
    net.replace(owners[0], "same", None);
    let since = net.bookmark(others[0]);
    net.sent.clear();
    for step in 1..=100 {
        net.watch(others[0], step, &since, 60_000);
        net.replace(owners[0], "same", None);
        net.pass(10);
    }
    assert!((3 * 19..=3 * 21).contains(&net.watch_reads()), "{}", net.watch_reads());
    net.replace(owners[0], "other", None);
    net.pass(50);
    assert_eq!(net.watched.len(), 100);
}

#[test]
fn a_watch_outlasts_a_short_cut_but_never_guesses_that_nothing_has_changed() {
    let config = ClusterConfig { partitions: 16, sloppy: false, ..ClusterConfig::default() };
    let mut net = Net::new(3, config);
    let since = net.bookmark(0);
    net.watch(0, 1, &since, 6_000);
    net.watch(0, 2, &since, 60_000);
    [1, 2].into_iter().for_each(|node| net.cut(node));
    net.pass(9_000);
    assert!(net.watched.remove(&1).unwrap().is_err() && net.watched.is_empty());
    [1, 2].into_iter().for_each(|node| net.heal(node));
    net.pass(5_000);
    net.replace(1, "new", None);
    net.pass(50);
    let (_, shown, since) = net.answer(2);
    assert_eq!(shown, [value("new")]);
    net.watch(0, 3, &since, 60_000);
    [1, 2].into_iter().for_each(|node| net.cut(node));
    net.pass(16_000);
    assert!(net.watched.remove(&3).unwrap().is_err(), "after a long cut, the client must try another node");
}

/// Cuts off all owners, and expects that a watch fails rather than answer from fallbacks.
fn assert_fails_without_owners(net: &mut Net, since: &Bytes) {
    let (owners, others) = net.owners();
    owners.iter().for_each(|owner| net.cut(*owner));
    net.watch(others[0], 1, since, 3_000);
    net.pass(8_000);
    let outcome = net.watched.remove(&1).unwrap();
    assert!(matches!(outcome, Err(Failure::QuorumNotReached { needed: 2, primaries: 0, .. })), "{outcome:?}");
}

#[test]
fn a_key_does_not_look_deleted_because_only_fallbacks_answer() {
    let mut net = five();
    let (owners, others) = net.owners();
    net.replace(owners[0], "kept", None);
    let since = net.bookmark(others[0]);
    assert_fails_without_owners(&mut net, &since);
    net.watch(others[0], 2, &since, 60_000);
    net.replace(others[1], "on this side", None);
    net.pass(6_000);
    assert_eq!(net.answer(2).1, [value("on this side")]);
}

#[test]
fn fallbacks_do_not_make_a_bookmark_forget_a_delete() {
    let mut net = five();
    let (owners, others) = net.owners();
    net.replace(owners[0], "old", None);
    net.put(owners[0], 100, Put { write: Write::value(None), ..put_of("", 100) }.with_intent(Intent::OverwriteAll));
    let since = net.bookmark(others[0]);
    assert_fails_without_owners(&mut net, &since);
}

#[test]
fn fallbacks_do_not_make_a_bookmark_forget_a_value_that_has_expired() {
    let mut net = five();
    let (owners, others) = net.owners();
    net.replace(owners[0], "brief", Some(1_000));
    let since = net.bookmark(others[0]);
    // This watch keeps the group, which knows of the expiry.
    net.watch(others[0], 2, &since, 60_000);
    net.pass(100);
    assert_fails_without_owners(&mut net, &since);
    assert!(!net.watched.get(&2).is_some_and(Result::is_ok));
}

#[test]
fn a_key_with_more_writers_than_a_bookmark_holds_does_not_look_deleted() {
    let mut net = five();
    let (owners, others) = net.owners();
    let writer = |number| Actor { incarnation: Incarnation(100), epoch: Epoch { boot: 1, number } };
    let many = Context((0..70).map(|number| (writer(number), 1)).collect());
    let context = many.to_token(net.nodes[0].shared.cluster_id(), &key());
    net.put(owners[0], 1, put_of("kept", 1).with_context(context));
    let since = net.bookmark(others[0]);
    assert!(net.replies[&1].is_ok() && since.len() < 100, "{since:?}");
    assert_fails_without_owners(&mut net, &since);
}

#[test]
fn an_expiry_is_reported_at_once_although_the_bookmark_names_a_writer_that_is_gone() {
    let mut net = five();
    net.replace(0, "brief", Some(1_000));
    let (since, cluster) = (net.bookmark(0), net.nodes[0].shared.cluster_id());
    let mut context = Context::from_token(&since.slice(9..), cluster, &key()).unwrap();
    context.0.insert(Actor { incarnation: Incarnation(9), epoch: Epoch { boot: 1, number: 1 } }, 1);
    net.watch(1, 1, &[&since[..9], &context.to_token(cluster, &key())].concat().into(), 60_000);
    net.pass(1_000);
    assert_eq!(net.answer(1).1, []);
}

#[test]
fn the_reads_of_keys_of_unknown_size_wait_for_each_other() {
    let mut net = five();
    net.cut.insert(0);
    let keys = (0..).map(|number| Key::new("b", format!("k{number}"))).filter(|key| !net.nodes[0].is_owner(key));
    for (token, key) in (1..=100).zip(keys).collect::<Vec<_>>() {
        net.input(0, Input::Watch { token, at: net.now, watch: watch_of(key, &Bytes::new(), 1) });
    }
    assert_eq!(net.watch_reads(), 3 * 32);
}

#[test]
fn watches_are_limited_leave_room_for_requests_and_end_when_the_node_stops() {
    let mut net = five();
    let since = net.bookmark(0);
    (1..=WATCHES_MAX as u64 + 1).for_each(|token| net.watch(0, token, &since, 60_000));
    assert!(matches!(net.watched.pop_first(), Some((10_001, Err(Failure::OverShare(_))))));
    net.get(0, 1, false);
    net.input(0, Input::Unwatch { token: 1 });
    net.watch(0, 20_000, &since, 60_000);
    assert!(net.watched.is_empty());
    net.nodes[0].begin_stop();
    net.input(0, Input::Tick);
    assert!(net.watched.values().all(|outcome| matches!(outcome, Err(Failure::ShuttingDown { .. }))));
    assert!(net.watched.len() == WATCHES_MAX && net.nodes[0].is_idle());
}

#[test]
fn a_key_that_nobody_watches_any_more_costs_nothing() {
    let mut net = five();
    let (owners, others) = net.owners();
    let since = net.bookmark(others[0]);
    net.watch(others[0], 1, &since, 60_000);
    net.input(others[0], Input::Unwatch { token: 1 });
    net.sent.clear();
    net.pass(20_000);
    net.replace(owners[0], "new", None);
    assert!(net.watch_reads() == 0 && !net.sent.iter().any(|(.., message)| matches!(message, Message::Notify(_))));
}

#[test]
fn simultaneous_overwrites_are_never_refused_for_siblings() {
    let limits = Limits { siblings_max: 3, ..Limits::default() };
    let mut net = Net::new(3, ClusterConfig { partitions: 16, limits, ..ClusterConfig::default() });
    let at = net.now;
    let put = |token: u64| {
        let request = Request::Put(put_of("v", token.into()).with_intent(Intent::OverwriteAll));
        Input::Client { token, has_priority: false, at, request }
    };
    net.input_all(0, (1..=50).map(put));
    assert_eq!(net.replies.values().filter(|outcome| outcome.is_ok()).count(), 50, "{:?}", net.replies);
    assert!(net.get(0, 100, false).0.len() <= 3);
}
