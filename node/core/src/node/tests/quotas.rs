//! What a quota of bytes refuses, and what it lets pass.

use super::*;
use crate::base::buckets::{Bucket, Buckets};
use crate::base::config::Mode;
use crate::base::quota::Quota;
use crate::data::map::{Change, Edit, Update};
use crate::data::redis::{Command, Script, Step, Transaction};
use crate::placement::layout::Order;

const MODES: [Mode; 2] = [Mode::Leaderless, Mode::Leader];

impl Net {
    fn with_quota(mode: Mode, bytes_max: u64) -> Net {
        let mut net = Net::new(3, ClusterConfig { mode, replicas: 3, partitions: 16, ..ClusterConfig::default() });
        net.set_quota(bytes_max);
        net.pass(1_000);
        net
    }

    fn set_quota(&mut self, bytes_max: u64) {
        let quota = Quota { keys_max: None, bytes_max: Some(bytes_max) };
        let bucket = Bucket { name: "b".to_owned(), quota, ..Bucket::default() };
        let buckets = Buckets::new(vec![bucket], &ClusterConfig::default()).unwrap();
        self.nodes.iter_mut().for_each(|node| node.quotas = Quotas::new(&buckets));
    }

    /// Whether the quota lets `put` pass.
    fn takes(&mut self, put: Put) -> bool {
        let token = self.replies.len() as u64 + 1;
        self.put(0, token, Put { request: RequestId(token.into()), ..put.clone() });
        self.pass(100);
        match &self.replies[&token] {
            Ok(_) => true,
            Err(Failure::QuotaExceeded(_)) => false,
            // A new first owner of Redis keys asks the members before it begins.
            Err(Failure::NotReady(_)) if token < 10 => self.takes(put),
            Err(other) => panic!("{other:?}"),
        }
    }
}

fn fields(count: usize, bytes: usize) -> Put {
    let change = |n: usize| Change { name: n.to_string().into(), edit: Edit::Put(vec![0; bytes].into()) };
    let write = Write::update(&Update::Changes((0..count).map(change).collect()));
    Put { key: Key::map("b", "k"), write, ..put_of("", 0) }
}

pub(super) fn redis(lines: &[&str]) -> Put {
    let step = |line: &&str| {
        let mut words = line.split(' ').map(|word| Bytes::from(word.to_owned()));
        Command::find(&words.next().unwrap()).unwrap().call(words.collect()).unwrap().steps.remove(0).1
    };
    let transaction = Transaction { steps: lines.iter().map(step).collect(), watched: None };
    Put::of_transaction(Key::redis(b"b", "k"), &transaction, RequestId(0))
}

/// A script that calls one command. The nodes of `net` learn to run it.
pub(super) fn script(net: &mut Net, line: &'static str) -> Put {
    for node in &mut net.nodes {
        node.shared.settings.interpreter = Some(|script, _, call| Ok(call(script.arguments.clone())));
    }
    let script = Script { text: Bytes::new(), key_count: 1, arguments: line.split(' ').map(Bytes::from).collect() };
    Put::of_transaction(Key::redis(b"b", "k"), &Transaction::of(Step::Script(script)), RequestId(0))
}

pub(super) fn set(bytes: usize) -> Put {
    redis(&[&format!("SET k {}", "x".repeat(bytes))])
}

#[test]
fn many_short_names_count_with_the_size_of_their_items() {
    for mode in MODES {
        let mut net = Net::with_quota(mode, 10_000);
        let add = (0..400).fold("SADD k".to_owned(), |line, n| format!("{line} {n}"));
        assert!(!net.takes(fields(400, 0)) && !net.takes(redis(&[&add])), "{mode:?}");
        assert!(net.takes(set(4_000)));
        assert!(!net.takes(redis(&["DEL k", &add])), "{mode:?}: the set has fewer bytes, but the larger record");
    }
}

#[test]
fn a_map_or_a_redis_key_needs_space_only_for_what_it_gains() {
    for mode in MODES {
        for write in [set, |bytes| fields(1, bytes)] {
            let mut net = Net::with_quota(mode, 10_000);
            assert!(net.takes(write(6_000)) && net.takes(write(7_000)), "{mode:?}");
            assert!(!net.takes(write(10_000)), "{mode:?}");
            net.set_quota(1);
            net.pass(100);
            assert!(net.takes(write(7_000)) && !net.takes(write(7_001)), "{mode:?}");
        }
    }
}

#[test]
fn a_full_bucket_takes_the_next_window_of_a_counter_but_no_empty_sibling() {
    let mut net = Net::with_quota(Mode::Leaderless, 10_000);
    let window = redis(&["INCR k", "PEXPIRE k 50"]);
    assert!(net.takes(window.clone()) && net.takes(put_of("v", 0)));
    net.set_quota(1);
    net.pass(100);
    assert!(net.takes(window));
    assert!(!net.takes(put_of("", 0).with_intent(Intent::AddSibling)));
}

#[test]
fn a_node_that_joins_does_not_take_its_first_partitions_for_the_whole_ring() {
    let mut net = Net::with_quota(Mode::Leaderless, 1 << 20);
    // The quota's keys lie in the first half of the ring, and a large value delays each partition of the second.
    for partition in 0..16 {
        let (bucket, bytes) = if partition < 8 { ("b", 1) } else { ("other", 4_000) };
        let key = (0..).map(|n: u32| Key::new(bucket, n.to_string())).find(|key| key.partition(16).0 == partition);
        assert!(net.takes(Put {
            key: key.unwrap(),
            write: Write::value(Some(vec![0; bytes].into())),
            ..put_of("", 0)
        }));
    }
    let newcomers = vec![net.start(None)];
    net.set_quota(1 << 20);
    net.order(Order { newcomers, move_rate: Some(2_048), ..Order::default() });
    let estimates = (0..300).map(|_| {
        net.pass(100);
        net.nodes[3].status().quotas[0].keys
    });
    let highest = estimates.max().unwrap();
    assert!(net.nodes[3].layout().unwrap().is_settled() && (1..=8 * 4 / 3).contains(&highest), "{highest}");
}

#[test]
fn a_full_quota_judges_a_script_by_its_effect() {
    for mode in MODES {
        let mut net = Net::with_quota(mode, 10_000);
        assert!(net.takes(set(1)));
        net.set_quota(1);
        let puts = ["SET k longer", "EXPIRE k 100", "DEL k"].map(|line| script(&mut net, line));
        assert_eq!(puts.map(|put| net.takes(put)), [false, true, true], "{mode:?}");
    }
}
