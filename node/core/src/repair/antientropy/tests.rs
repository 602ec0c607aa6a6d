//! Rounds between two stores, and trees compared with the records they should cover.
#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
use super::compare::{LIST_BYTES_MAX, PARTS_MAX, PUSH_BYTES_MAX, SLICES, part_range};
use super::*;
use crate::base::config::ClusterConfig;
use crate::base::id::{ClusterId, CommitNo, RequestId};
use crate::base::time::Time;
use crate::data::causality::{Actor, Dot, Epoch, Payload, State};
use crate::data::index::PrefixRange;
use crate::data::record::Record;
use crate::data::store::{Flaw, MemStore, Pair, Space};
use crate::data::tree::{LEAVES, partition_range};
use crate::placement::layout::{Layout, Member};
use crate::shared::effect::Effect;

const ONLY: PartitionId = PartitionId(0);
const PEER: Incarnation = Incarnation(2);

/// A key of the only partition, in this leaf. `n` spreads the keys over the slices of the leaf.
fn key(leaf: u32, n: u16) -> Bytes {
    let position = u128::from(leaf) << 116 | u128::from(n.wrapping_mul(32)) << 100 | u128::from(n);
    Bytes::copy_from_slice(&position.to_be_bytes())
}

/// Stores a record of which only the hash is valid, because nothing else is read here.
fn put(store: &mut MemStore, key: &Bytes, hash: u64) {
    let value = [&[0; 9], hash.to_be_bytes().as_slice()].concat();
    store.put(Space::Data, key.clone(), Bytes::from(value));
}

fn all(store: &MemStore) -> Vec<Pair> {
    store.scan(Space::Data, &[], None, usize::MAX).unwrap()
}

fn tree_of(store: &MemStore) -> Tree {
    let mut tree = Tree::new(1);
    for (key, value) in all(store) {
        tree.replace(&key, 0, Record::hash_of(&value));
    }
    tree
}

/// Runs one round in which `a` asks. The larger hash stands for the merge. Returns what `b` listed.
fn round(a: &mut MemStore, b: &mut MemStore, round: u64) -> Vec<u32> {
    let (ours, theirs) = (tree_of(a), tree_of(b));
    let leaves = |tree: &Tree| (0..FANOUT).flat_map(|branch| tree.leaves(branch)).collect::<Vec<_>>();
    let (ours, theirs) = (leaves(&ours), leaves(&theirs));
    let differing = (0..LEAVES as u32).filter(|at| ours[*at as usize] != theirs[*at as usize]).collect();
    let (parts, keys) = list_keys(b, choose_parts(b, ONLY, 1, round, &differing)).unwrap();
    assert!(keys.len() <= KEYS_MAX && parts.len() <= PARTS_MAX);
    let ranges = parts.iter().map(|part| part_range(ONLY, 1, *part).unwrap()).collect();
    let found = differences(a, ranges, &keys);
    assert!(found.push.len() <= KEYS_MAX && found.want.len() <= KEYS_MAX);
    let wanted: Vec<Pair> = found.want.iter().map(|k| (k.clone(), b.get(Space::Data, k).unwrap().unwrap())).collect();
    let pushed = all(a).into_iter().filter(|(key, _)| found.push.contains(&a.id_of(key))).collect();
    for (store, records) in [(b, pushed), (a, wanted)] {
        for (key, value) in records {
            let held = store.get(Space::Data, &key).unwrap().map_or(0, |held| Record::hash_of(&held));
            put(store, &key, Record::hash_of(&value).max(held));
        }
    }
    parts
}

#[test]
fn a_round_lists_and_pushes_a_limited_number_of_bytes() {
    let mut store = MemStore::default();
    for n in 0..100 {
        let value = [vec![0; 9], 1u64.to_be_bytes().to_vec(), vec![0; 512 << 10]].concat();
        store.put(Space::Data, [&key(n, 0)[..], &[0; 32 << 10]].concat().into(), Bytes::from(value));
    }
    let (parts, keys) = list_keys(&store, choose_parts(&store, ONLY, 1, 0, &(0..100).collect())).unwrap();
    assert_eq!([parts.len(), keys.len()], [LIST_BYTES_MAX / (32 << 10); 2]);
    let found = differences(&store, BTreeSet::from([partition_range(ONLY, 1)]), &keys);
    assert_eq!((found.push.len(), found.want.len()), (PUSH_BYTES_MAX / (512 << 10), 0));
}

#[test]
fn no_list_covers_a_damaged_record_and_its_neighbours_are_still_compared() {
    let mut store = MemStore::default();
    let (damaged, sound) = (key(9, 0), key(9, 1_000));
    [&damaged, &sound].into_iter().for_each(|key| put(&mut store, key, 1));
    let commit = store.commit().unwrap();
    store.sync_to(commit);
    store.damage(Space::Data, &damaged, Flaw::KeyAndValue);
    let list = || list_keys(&store, choose_parts(&store, ONLY, 1, 0, &BTreeSet::from([9]))).unwrap();
    assert_eq!(list(), (vec![], vec![]), "this read notices the damage");
    let slices = (1..SLICES).map(|slice| LEAVES as u32 + 9 * SLICES + slice).collect();
    assert_eq!(list(), (slices, vec![(sound.clone(), 1)]));
    let found = differences(&store, BTreeSet::from([partition_range(ONLY, 1)]), &[(damaged, 2), (sound.clone(), 2)]);
    assert_eq!((found.push, found.want), (vec![store.id_of(&sound)], vec![sound]));
    let mut trees = Trees::default();
    trees.set_partitions(&[ONLY]);
    trees.build_step(&store, ONLY, 1, 32);
    assert_eq!(trees.keys(), 2);
}

#[test]
fn one_round_repairs_a_few_differences_both_ways() {
    let (mut a, mut b) = (MemStore::default(), MemStore::default());
    for leaf in 0..40 {
        put(&mut a, &key(leaf, 1), 5);
        put(&mut b, &key(leaf, 1), if leaf % 8 == 0 { u64::from(leaf) } else { 5 });
    }
    put(&mut a, &key(3, 9), 1);
    put(&mut b, &key(4000, 9), 1);
    assert_eq!(round(&mut a, &mut b, 7).len(), 7);
    assert_eq!(all(&a), all(&b));
    assert_eq!(all(&a).len(), 42);
    assert!(round(&mut a, &mut b, 8).is_empty());
}

#[test]
fn an_empty_replica_is_filled_from_either_side_in_bounded_rounds() {
    for is_asker_empty in [false, true] {
        let (mut full, mut empty) = (MemStore::default(), MemStore::default());
        (0..1500).for_each(|n| put(&mut full, &key(u32::from(n) % 500, n), 1 + u64::from(n)));
        for n in 0..12 {
            let (a, b) = if is_asker_empty { (&mut empty, &mut full) } else { (&mut full, &mut empty) };
            round(a, b, n);
        }
        assert_eq!(all(&full), all(&empty));
    }
}

#[test]
fn a_leaf_too_large_for_one_list_is_repaired_slice_by_slice() {
    let (mut a, mut b) = (MemStore::default(), MemStore::default());
    for n in 0..2000 {
        put(if n % 3 == 0 { &mut a } else { &mut b }, &key(9, n), 1);
    }
    put(&mut a, &key(9, 1), 2);
    for n in 0..u64::from(SLICES) {
        assert!(round(&mut a, &mut b, n).iter().all(|part| *part >= LEAVES as u32));
    }
    assert_eq!(all(&a), all(&b));
}

#[test]
fn the_slices_of_a_leaf_tile_it() {
    let (leaves, at) = (LEAVES as u32, PartitionId(15));
    for leaf in [0, 7, leaves - 1] {
        let slices: Vec<PrefixRange> =
            (0..SLICES).map(|slice| part_range(at, 16, leaves + leaf * SLICES + slice).unwrap()).collect();
        let (start, end) = part_range(at, 16, leaf).unwrap();
        assert_eq!((slices[0].0, slices[SLICES as usize - 1].1), (start, end));
        assert!(slices.windows(2).all(|two| two[0].1 == Some(two[1].0) && two[0].0 < two[1].0));
    }
    assert!(part_range(at, 16, leaves + leaves * SLICES - 1).is_some());
    assert!(part_range(at, 16, leaves + leaves * SLICES).is_none());
    assert!(part_range(at, 16, u32::MAX).is_none());
}

#[test]
fn writes_while_a_tree_is_built_are_in_it_once() {
    let mut store = MemStore::default();
    (0..100).for_each(|n| put(&mut store, &key(n, 0), 1));
    let mut trees = Trees::default();
    trees.set_partitions(&[ONLY]);
    assert_eq!(trees.build_step(&store, ONLY, 1, 32), (32, false));
    for (leaf, n, old) in [(2, 0, 1), (2, 5, 0), (31, 0, 1), (31, 1, 0), (32, 0, 1), (90, 7, 0)] {
        trees.on_write(ONLY, &key(leaf, n), old, 77);
        put(&mut store, &key(leaf, n), 77);
    }
    assert_eq!((trees.built(), trees.keys()), (0, 0));
    while trees.next_pending().is_some() {
        trees.build_step(&store, ONLY, 1, 32);
    }
    assert_eq!((trees.built(), trees.keys()), (1, 103));
    trees.on_write(ONLY, &key(50, 0), 1, 2);
    put(&mut store, &key(50, 0), 2);
    assert_eq!(trees.ready(ONLY).unwrap(), &tree_of(&store));
}

#[test]
fn a_shadow_finds_a_tree_that_is_not_that_of_the_records() {
    let mut store = MemStore::default();
    put(&mut store, &key(1, 1), 1);
    let mut trees = Trees::default();
    trees.set_partitions(&[ONLY]);
    assert_eq!(trees.build_step(&store, ONLY, 1, 32), (128, false));
    let mut verify = |store: &MemStore, at: u64| {
        trees.verify_next(Time(at), 100);
        trees.next_pending().map(|partition| trees.build_step(store, partition, 1, 32).1)
    };
    assert_eq!(verify(&store, 1), None);
    assert_eq!(verify(&store, 101), Some(false));
    put(&mut store, &key(1, 2), 1);
    assert_eq!(verify(&store, 150), None);
    assert_eq!(verify(&store, 201), Some(true));
    assert_eq!(verify(&store, 301), Some(false));
}

#[test]
fn only_own_partitions_are_marked_and_a_round_counts_once() {
    let mut protocol = AntiEntropy::default();
    protocol.set_partitions(&[ONLY]);
    protocol.mark_dirty(ONLY);
    protocol.mark_dirty(PartitionId(1));
    assert_eq!(protocol.marked, BTreeSet::from([ONLY]));
    protocol.exchanges.insert(5, Exchange { partition: ONLY, peer: PEER, since: Time(0) });
    assert!(protocol.is_open(5, ONLY, PEER) && !protocol.is_open(5, ONLY, Incarnation(3)));
    protocol.complete(5);
    protocol.complete(5);
    assert_eq!(protocol.completed(), &BTreeMap::from([(PEER, 1)]));
    protocol.set_partitions(&[]);
    assert!(protocol.trees.next_pending().is_none() && !protocol.trees.owns(ONLY));
}

/// One of the two owners of the only partition. It holds a value under each of `keys`.
struct Owner {
    protocol: AntiEntropy,
    store: MemStore,
    outbox: Outbox,
    peers: Peers,
}

impl Owner {
    fn new(me: Incarnation, peer: Incarnation, keys: std::ops::Range<u32>) -> Owner {
        let mut protocol = AntiEntropy::new(&Settings::new(me, ClusterConfig::default()));
        protocol.set_partitions(&[ONLY]);
        let mut peers = Peers::default();
        peers.link_up(peer, Default::default(), 2, Time(0));
        let outbox = Outbox::new(crate::base::id::Process { boot: 1, nonce: 1 }, CommitNo(0), Time(0));
        let mut owner = Owner { protocol, store: MemStore::default(), outbox, peers };
        for n in keys {
            let mut state = State::default();
            let dot = Dot { actor: Actor { incarnation: me, epoch: Epoch { boot: 1, number: 1 } }, counter: 1 };
            state.add(
                dot,
                Payload { request: RequestId(n.into()), value: None, expires_ms: None, kind: Default::default() },
            );
            owner.merge(&Key::new("b", n.to_be_bytes().to_vec()), &state);
        }
        owner
    }

    fn merge(&mut self, key: &Key, state: &State) {
        let place = key.storage_key();
        let old = self.store.get(Space::Data, &place).unwrap();
        let old_hash = old.as_deref().map_or(0, Record::hash_of);
        let mut record = old.map_or_else(Record::default, |old| Record::decode(&place, old).unwrap());
        record.state.merge(state);
        let encoded = record.encode(&place);
        self.protocol.trees.on_write(ONLY, &place, old_hash, encoded.hash);
        self.store.put(Space::Data, place, encoded.record);
    }

    fn take(&mut self, ring: &Ring, from: Incarnation, message: Message) {
        match message {
            Message::Replicate(sent) => self.merge(&sent.key, &State::decode(sent.state).unwrap()),
            message => {
                let covered = Covered::open(&self.store, &Settings::new(from, Default::default()), Time(0)).unwrap();
                self.protocol.on_message((&self.store, &covered), &mut self.outbox, ring, from, message).unwrap();
            }
        }
    }

    fn sent(&mut self) -> Vec<Message> {
        let message = |(_, effect)| match effect {
            Effect::Send { envelope, .. } => Some(envelope.message),
            _ => None,
        };
        self.outbox.take().filter_map(message).collect()
    }
}

#[test]
fn two_owners_that_tick_and_answer_end_up_with_the_same_records() {
    let me = Incarnation(1);
    let member = |n: u64| Member {
        incarnation: Incarnation(n),
        name: format!("n{n}"),
        zone: String::new(),
        capacity: 1,
        client_address: format!("c{n}:1"),
        peer_address: format!("p{n}:1"),
        admin_address: format!("a{n}:1"),
    };
    let ring = Ring::new(&Layout::first(ClusterId(9), 1, 2, vec![member(1), member(2)]).unwrap());
    let (mut a, mut b) = (Owner::new(me, PEER, 0..900), Owner::new(PEER, me, 600..1500));
    for turn in 1..20 {
        for owner in [&mut a, &mut b] {
            owner.outbox.now = Time(turn * 1000);
            owner.protocol.tick(&owner.store, &mut owner.outbox, &owner.peers, &ring);
        }
        loop {
            let (to_b, to_a) = (a.sent(), b.sent());
            if to_a.is_empty() && to_b.is_empty() {
                break;
            }
            to_b.into_iter().for_each(|message| b.take(&ring, me, message));
            to_a.into_iter().for_each(|message| a.take(&ring, PEER, message));
        }
    }
    assert_eq!(all(&a.store), all(&b.store));
    assert_eq!((all(&a.store).len(), a.protocol.count_dirty()), (1500, 0));
    assert!(a.protocol.completed()[&PEER] > 0 && b.protocol.completed()[&me] > 0);
}
