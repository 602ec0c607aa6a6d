//! A disk that fills up: what goes on, what is refused, and how puts begin again.

use bytes::Bytes;

use super::quotas::{redis, script, set};
use super::reads::{delete, sized, three};
use super::{Net, five, put_of, value};
use crate::base::config::Mode;
use crate::base::id::RequestId;
use crate::base::store::{Space, Store};
use crate::serve::replica::load;
use crate::shared::effect::{Failure, Get, Input, Intent, Put, ReadMode, Reply, Request, Write};

const LIMIT: u64 = 1 << 20;

/// Fills the disks of `nodes` up to a part of the limit: 3 of 4 parts leave space for copies, 1 of 4
/// does not.
fn fill(net: &mut Net, nodes: &[usize], quarters: u64) {
    nodes.iter().for_each(|node| net.nodes[*node].look_at_disk(LIMIT / 4 * quarters, LIMIT));
}

fn is_refused(net: &Net, token: u64) -> bool {
    matches!(net.replies[&token], Err(Failure::DiskFull { .. }))
}

#[test]
fn a_full_node_refuses_values_and_goes_on_with_reads_and_deletes() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    net.put(owners[0], 1, put_of("a", 1));
    fill(&mut net, &[0, 1, 2, 3, 4], 1);
    net.pass(100);
    let sent = net.sent.len();
    for (token, node) in [(2, owners[0]), (3, fallbacks[0])] {
        net.put(node, token, put_of("b", u128::from(token)));
        assert!(is_refused(&net, token), "{:?}", net.replies[&token]);
    }
    assert_eq!(net.sent.len(), sent, "a refused value goes nowhere");
    let (siblings, context) = net.get(owners[1], 4, true);
    assert_eq!(siblings, [value("a")]);
    net.put(owners[1], 5, Put { write: Write::value(None), ..put_of("", 5) }.with_context(context));
    assert!(net.replies[&5].is_ok(), "{:?}", net.replies[&5]);
    assert!(net.get(owners[2], 6, true).0.is_empty());
}

#[test]
fn a_full_owner_keeps_what_its_coordinator_took_and_puts_begin_again_with_space() {
    let mut net = five();
    let (owners, _) = net.owners();
    fill(&mut net, &owners[1..], 3);
    net.put(owners[0], 1, Put { w: 3, ..put_of("a", 1) });
    assert!(matches!(net.replies[&1], Ok(Reply::Put { .. })), "{:?}", net.replies[&1]);
    net.put(owners[1], 2, put_of("b", 2));
    assert!(net.replies[&2].is_ok(), "it is passed on: {:?}", net.replies[&2]);
    fill(&mut net, &owners[..1], 3);
    net.put(owners[1], 4, put_of("b", 4));
    assert!(is_refused(&net, 4));
    fill(&mut net, &owners[1..], 8);
    net.put(owners[1], 3, put_of("b", 3));
    assert!(net.replies[&3].is_ok(), "{:?}", net.replies[&3]);
}

#[test]
fn others_stand_in_for_an_owner_without_space_until_it_has_some() {
    let mut net = five();
    let (owners, _) = net.owners();
    let full = owners[1];
    fill(&mut net, &[full], 1);
    net.put(owners[0], 1, Put { w: 3, ..put_of("a", 1) });
    assert!(matches!(net.replies[&1], Ok(Reply::Put { .. })), "{:?}", net.replies[&1]);
    let live = |net: &Net| load(&net.stores[full], &super::key()).unwrap().unwrap().record.state.live_count(0);
    net.pass(5_000);
    assert_eq!(net.get(full, 2, false).0, [value("a")]);
    net.pass(1_000);
    assert_eq!(live(&net), 0, "neither hints nor repairs nor its own reads fill the rest of its disk");
    fill(&mut net, &[full], 8);
    net.pass(5_000);
    assert_eq!(live(&net), 1);
    assert!(net.nodes.iter().all(|node| node.hints.iter().all(|(_, count, _)| count == 0)));
}

#[test]
fn a_put_that_too_few_disks_would_keep_is_refused_before_it_is_written() {
    let cluster = crate::base::config::ClusterConfig { replicas: 3, partitions: 16, ..Default::default() };
    let mut net = Net::new(3, cluster);
    let (owners, _) = net.owners();
    fill(&mut net, &owners[1..], 1);
    net.put(owners[0], 1, put_of("a", 1));
    assert!(matches!(net.replies[&1], Err(Failure::QuorumNotReached { .. })), "{:?}", net.replies[&1]);
    let before = net.stores[owners[0]].last_commit();
    net.put(owners[0], 2, put_of("b", 2));
    assert!(is_refused(&net, 2) && net.stores[owners[0]].last_commit() == before);
    fill(&mut net, &owners[1..], 8);
    net.pass(2_000);
    net.put(owners[0], 3, put_of("c", 3).with_intent(Intent::OverwriteAll));
    assert_eq!(net.get(owners[1], 4, true).0, [value("c")]);
}

#[test]
fn values_that_come_between_two_looks_do_not_fill_the_disk() {
    let mut net = five();
    let (owners, _) = net.owners();
    fill(&mut net, &owners, 5);
    for token in 0..10 {
        let value = Some(Bytes::from(vec![7; LIMIT as usize / 64]));
        net.put(
            owners[0],
            token,
            Put { write: Write::value(value), ..put_of("", u128::from(token)) }.with_intent(Intent::AddSibling),
        );
    }
    let taken = (0..10).filter(|token| net.replies[token].is_ok()).count();
    assert!((1..=4).contains(&taken), "{taken}");
}

#[test]
fn puts_go_around_an_owner_whose_disk_is_full() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    fill(&mut net, &owners[..1], 3);
    net.put(fallbacks[0], 1, put_of("a", 1));
    net.put(fallbacks[0], 2, put_of("a", 2));
    assert!(is_refused(&net, 1) && net.replies[&2].is_ok(), "{:?}", net.replies);
}

const MARGIN: u64 = 64 << 10;

fn leave_in_logs(net: &mut Net, bytes: u64) {
    net.nodes.iter_mut().for_each(|node| node.look_at_log(bytes));
}

#[test]
fn deletes_are_refused_before_they_use_up_the_log_and_go_on_when_it_has_space() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = three(mode);
        let keys = net.fill("b", 20, sized(100_000));
        leave_in_logs(&mut net, MARGIN + 4_000);
        for (token, key) in (100..).zip(&keys) {
            let put = Put { key: key.clone(), write: Write::value(None), ..put_of("", token.into()) }
                .with_intent(Intent::OverwriteAll);
            net.put(0, token, put);
            net.pass(20);
        }
        let taken = (100..120).take_while(|token| net.replies[token].is_ok()).count() as u64;
        assert!((5..16).contains(&taken) && is_refused(&net, 119), "{mode:?}: {:?}", net.replies);
        leave_in_logs(&mut net, u64::MAX);
        net.pass(1_100);
        keys.iter().for_each(|key| net.overwrite(0, key, delete()));
    }
}

#[test]
fn a_log_without_space_takes_no_tombstone_from_others_and_reaps_nothing() {
    let mut net = three(Mode::Leaderless);
    net.nodes.iter_mut().for_each(|node| node.shared.settings.reap_after_ms = 500);
    (0..3).for_each(|node| net.restart(node, net.stores[node].clone()));
    let keys = net.fill("b", 2, sized(10));
    net.overwrite(0, &keys[0], delete());
    net.nodes[0].look_at_log(MARGIN - 1);
    let before = net.stores[0].written(Space::Data).clone();
    net.overwrite(1, &keys[1], delete());
    net.pass(5_000);
    assert_eq!(net.stores[0].written(Space::Data), &before);
    leave_in_logs(&mut net, u64::MAX);
    net.pass(10_000);
    assert!(net.stores.iter().all(|store| store.written(Space::Data).is_empty()));
}

#[test]
fn a_read_that_would_have_to_write_is_refused_if_the_log_has_no_space() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = three(mode);
        let node = (0..3).find(|node| net.nodes[*node].status().leads).unwrap_or(0);
        let keys = net.fill("b", 2, sized(10));
        net.pass(100);
        net.stores[node].delete(Space::Data, keys[1].storage_key());
        net.nodes[node].look_at_log(MARGIN);
        for (token, key) in (100..).zip(keys) {
            let get =
                Get { key, mode: ReadMode::Monotonic, max_age_ms: 0, r: 0, timeout_ms: 0, wanted: Default::default() };
            net.input(node, Input::Client { token, has_priority: false, at: net.now, request: Request::Get(get) });
        }
        net.pass(100);
        assert!(net.replies[&100].is_ok() && is_refused(&net, 101), "{mode:?}: {:?}", net.replies);
        assert_eq!(net.stores[node].written(Space::Data).len(), 1);
    }
}

/// Whether the disks take a script with this command. Like a listener, it repeats what has met a change of the first owner.
fn is_taken(net: &mut Net, node: usize, line: &'static str) -> bool {
    let token = net.replies.len() as u64 + 1;
    let put = Put { request: RequestId(token.into()), ..script(net, line) };
    net.put(node, token, put);
    net.pass(100);
    match &net.replies[&token] {
        Ok(_) => true,
        Err(Failure::DiskFull { .. }) => false,
        Err(Failure::NotReady(_) | Failure::NotResponsible) if token < 20 => is_taken(net, node, line),
        Err(other) => panic!("{line}: {other:?}"),
    }
}

#[test]
fn full_disks_judge_a_script_by_its_effect() {
    for (mode, quarters, node) in
        [(Mode::Leaderless, 1, 0), (Mode::Leaderless, 3, 1), (Mode::Leader, 1, 0), (Mode::Leader, 3, 1)]
    {
        let mut net = three(mode);
        assert!(is_taken(&mut net, node, "SET k me"));
        fill(&mut net, &[0, 1, 2], quarters);
        let lines = ["SET k you", "GET k", "SETNX k you", "EXPIRE k 100", "DEL k", "INCR k"];
        let taken = lines.map(|line| is_taken(&mut net, node, line));
        assert_eq!(taken, [false, true, true, true, true, false], "{mode:?} with {quarters} quarters");
    }
}

#[test]
fn a_redis_command_does_not_store_what_it_has_read_in_a_log_without_space() {
    let (mut net, large) = (three(Mode::Leaderless), set(100_000));
    net.put(0, 1, large.clone());
    net.pass(100);
    net.stores[0].delete(Space::Data, large.key.storage_key());
    net.nodes[0].look_at_log(MARGIN + 4_000);
    net.put(0, 2, Put { request: RequestId(2), ..set(1) });
    assert!(net.replies[&1].is_ok() && is_refused(&net, 2), "{:?}", net.replies);
    assert_eq!(net.stores[0].written(Space::Data).len(), 0);
}

#[test]
fn a_leader_does_not_write_an_unchanged_redis_key_again_to_a_log_without_space() {
    let mut net = three(Mode::Leader);
    let leader = (0..3).find(|node| net.nodes[*node].status().leads).unwrap();
    net.put(leader, 1, set(100_000));
    net.pass(100);
    net.nodes[leader].look_at_log(MARGIN + 4_000);
    let before = net.stores[leader].written(Space::Data).clone();
    net.put(leader, 2, Put { request: RequestId(2), is_retry: true, ..redis(&["SETNX k v"]) });
    net.pass(100);
    assert!(net.stores[leader].written(Space::Data) == &before, "the record was written again");
    let failure = net.replies[&2].as_ref().unwrap_err();
    assert!(matches!(failure.cause(), Failure::DiskFull { .. }) && failure.maybe_applied(), "{failure}");
}
