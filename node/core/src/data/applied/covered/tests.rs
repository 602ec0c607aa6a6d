//! How long covered puts are remembered, and how many.
#![allow(clippy::unwrap_used)]
use super::*;
use crate::base::config::ClusterConfig;
use crate::base::id::Incarnation;
use crate::data::causality::{Actor, Epoch, Item, Kind, Part};
use crate::data::store::MemStore;

const HOUR_MS: u64 = 3_600_000;

fn settings(puts: u32) -> Settings {
    let settings = Settings::new(Incarnation(1), ClusterConfig::default());
    Settings { dedup_retention_ms: HOUR_MS, dedup_retention_puts: puts, ..settings }
}

/// One node's memory and its store.
struct Memory {
    covered: Covered,
    store: MemStore,
    now: Time,
    puts_max: u32,
}

fn key() -> Key {
    Key::new("b", "k")
}

fn put(n: u128) -> AppliedPut {
    let actor = Actor { incarnation: Incarnation(1), epoch: Epoch { boot: 1, number: 1 } };
    AppliedPut { request: RequestId(n), value_hash: 7, dot: Dot { actor, counter: n as u64 } }
}

impl Memory {
    fn new(puts_max: u32) -> Memory {
        let store = MemStore::default();
        let covered = Covered::open(&store, &settings(puts_max), Time(1)).unwrap();
        Memory { covered, store, now: Time(1), puts_max }
    }

    fn keep(&mut self, n: u128) {
        self.covered.keep(&mut self.store, &key(), &put(n));
        self.covered.save(&mut self.store);
    }

    fn knows(&self, n: u128) -> bool {
        self.covered.find(&self.store, &key(), RequestId(n)).unwrap().is_some_and(|found| found == put(n))
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 500 {
            self.now = self.now.plus(500);
            self.covered.tick(&mut self.store, self.now);
        }
        self.store.commit().unwrap();
    }

    fn restart(&mut self) {
        self.covered = Covered::open(&self.store, &settings(self.puts_max), Time(1)).unwrap();
        self.now = Time(1);
    }

    fn records(&self) -> usize {
        self.groups().into_iter().map(|(_, bytes)| group::read(bytes).unwrap().len()).sum()
    }

    fn groups(&self) -> Vec<Pair> {
        self.store.scan(Space::Meta, b"note", Some(b"notf"), usize::MAX).unwrap()
    }
}

#[test]
fn a_put_is_remembered_for_its_time_and_then_deleted() {
    let mut memory = Memory::new(1_000);
    memory.pass(HOUR_MS / 2);
    memory.keep(1);
    memory.pass(HOUR_MS);
    assert!(memory.knows(1));
    memory.pass(HOUR_MS + 1_000);
    assert!(!memory.knows(1));
    assert_eq!(memory.records(), 0);
    let last = memory.store.last_commit();
    memory.pass(3 * HOUR_MS);
    assert_eq!(memory.store.last_commit(), last, "a memory without records writes nothing");
}

#[test]
fn neither_restarts_nor_jumps_of_the_clock_shorten_the_time() {
    let mut memory = Memory::new(100_000);
    memory.keep(1);
    for _ in 0..5 {
        memory.pass(HOUR_MS - 1_000);
        memory.restart();
    }
    memory.now = memory.now.plus(100 * HOUR_MS);
    memory.pass(HOUR_MS - 2_000);
    assert!(memory.knows(1));
    memory.pass(2 * HOUR_MS);
    assert!(!memory.knows(1));
}

#[test]
fn the_newest_puts_are_remembered_and_the_disk_holds_a_limited_number() {
    let mut memory = Memory::new(10_000);
    for n in 1..=100_000 {
        memory.keep(n);
        if n % 500 == 0 {
            memory.pass(500);
        }
        if n % 7_000 == 0 {
            memory.restart();
        }
        assert!(n % 1_000 != 0 || memory.records() <= 30_000, "{} records", memory.records());
    }
    assert!((95_000..=100_000).all(|n| memory.knows(n)));
    assert!(!memory.knows(60_000));
}

#[test]
fn old_puts_are_deleted_in_small_steps() {
    let mut memory = Memory::new(10_000);
    for n in 1..=20_001 {
        if n % 500 == 1 {
            memory.pass(500);
        }
        memory.keep(n);
    }
    let before = memory.records();
    memory.pass(500);
    let deleted = before - memory.records();
    assert!((1..=2_000).contains(&deleted), "{deleted}");
}

#[test]
fn the_puts_of_one_key_are_found_together() {
    let mut memory = Memory::new(10);
    let other = Key::new("b", "other");
    for n in 1..=15 {
        memory.keep(n);
        memory.covered.keep(&mut memory.store, &other, &put(100 + n));
    }
    let mut found = memory.covered.puts_of(&memory.store, &key()).unwrap();
    found.sort_unstable();
    assert!(!found.is_empty() && found.last() == Some(&put(15)), "{found:?}");
    assert!(found.iter().all(|found| found.request.0 <= 15), "{found:?}");
    assert!(memory.covered.puts_of(&memory.store, &Key::new("b", "new")).unwrap().is_empty());
}

#[test]
fn the_dedup_records_of_a_commit_share_an_entry_and_so_do_those_of_small_commits() {
    let mut memory = Memory::new(1_000);
    (1..=30).for_each(|n| memory.covered.keep(&mut memory.store, &Key::new("b", n.to_string()), &put(n)));
    memory.covered.save(&mut memory.store);
    assert_eq!((memory.groups().len(), memory.records()), (1, 30));
    (31..=46).for_each(|n| memory.keep(n));
    assert_eq!((memory.groups().len(), memory.records()), (3, 46));
}

/// Remembers three puts and two lists for each of 300 keys, in two generations.
fn of_many_keys() -> (Memory, Vec<Key>) {
    let (mut memory, keys) = (Memory::new(700), (0..300).map(|n| Key::new("b", n.to_string())).collect::<Vec<_>>());
    for puts in [&[put(1)][..], &[put(2), put(3)]] {
        keys.iter().for_each(|key| memory.covered.keep_newest(&mut memory.store, key, puts));
    }
    memory.covered.save(&mut memory.store);
    (memory, keys)
}

#[test]
fn an_export_in_parts_brings_the_dedup_records_of_a_partition_and_no_others_although_its_source_restarts() {
    for partitions in [1, 4, 65_536] {
        let ((mut source, keys), mut joiner) = (of_many_keys(), Memory::new(10_000));
        let partition = keys.first().unwrap().partition(partitions);
        let mut cursor = Some(Bytes::from_static(b"put/ of an earlier release"));
        while let Some(from) = cursor {
            let range = crate::data::tree::partition_range(partition, partitions);
            let (records, next) = source.covered.export(&source.store, range, from, 7).unwrap();
            assert!(records.len() <= 7 && records.iter().all(is_dedup_record));
            joiner.covered.import(&mut joiner.store, records).unwrap();
            source.restart();
            cursor = next;
        }
        for key in &keys {
            let expected = if key.partition(partitions) == partition { vec![put(1), put(2), put(3)] } else { vec![] };
            assert_eq!(joiner.covered.puts_of(&joiner.store, key).unwrap(), expected);
            assert!(joiner.covered.newest_of(&joiner.store, key).unwrap().ends_with(expected.get(1..).unwrap_or(&[])));
        }
    }
}

#[test]
fn a_reaped_key_loses_the_dedup_records_that_its_state_knows_and_its_neighbours_keep_theirs() {
    let ((mut memory, keys), mut state) = (of_many_keys(), State::default());
    for n in [1, 2] {
        state.add(
            put(n).dot,
            Payload { request: RequestId(n), value: None, expires_ms: None, kind: Default::default() },
        );
    }
    keys.iter().step_by(2).for_each(|key| memory.covered.forget(&mut memory.store, key, &state).unwrap());
    for _ in 0..2 {
        for (n, key) in keys.iter().enumerate() {
            let found = (memory.covered.puts_of(&memory.store, key), memory.covered.newest_of(&memory.store, key));
            assert_eq!((found.0.unwrap().len(), found.1.unwrap().len()), if n % 2 == 0 { (1, 0) } else { (3, 2) });
        }
        memory.restart();
    }
}

#[test]
fn the_single_dedup_records_of_earlier_formats_are_found_after_their_conversion() {
    let (mut memory, mut regrouper) = (Memory::new(1_000), Regrouper::default());
    let old = |generation: u32, content| {
        let (name, value) = DedupRecord { position: position_of(&key()), content }.to_pair().unwrap();
        (Bytes::from([b"put/", &generation.to_be_bytes()[..], &name].concat()), value)
    };
    let mut pairs: Vec<Pair> = (1..=200).map(|n| old(4 + u32::from(n > 70), Content::Put(put(n)))).collect();
    pairs.push(old(5, Content::Newest(encode(&[put(200)]))));
    pairs.push((Bytes::from_static(MARK), Bytes::from_static(&[0, 0, 0, 5, 0, 0, 0, 200])));
    let converted: Vec<Pair> = pairs.into_iter().filter_map(|pair| regrouper.convert(pair).unwrap()).collect();
    converted
        .into_iter()
        .chain(regrouper.rest())
        .for_each(|(place, value)| memory.store.put(Space::Meta, place, value));
    memory.restart();
    memory.keep(201);
    assert!((1..=201).all(|n| memory.knows(n)) && !memory.knows(202));
    assert_eq!(memory.covered.newest_of(&memory.store, &key()).unwrap(), [put(200)]);
}

#[test]
fn a_provisional_is_looked_for_once_and_settled_when_its_dedup_record_arrives() {
    let (mut memory, mut state) = (Memory::new(1_000), State::default());
    let item = Item { name: Bytes::new(), update_hash: 7, part: Part::Provisional { amount: 1, at: Time(1) } };
    let (request, kind) = (put(1).request.inverted(), Kind::Item(item.into()));
    state.add(put(2).dot, Payload { request, value: Some(Bytes::new()), expires_ms: None, kind });
    let mut settle = |memory: &mut Memory| memory.covered.settle(&mut memory.store, &key(), &mut state).unwrap();
    assert_eq!(settle(&mut memory), 0);
    memory.keep(3);
    assert_eq!(memory.covered.unrecorded, [(position_of(&key()), put(1).request)].into());
    assert_eq!(settle(&mut memory), 0);
    memory.keep(1);
    assert_eq!((settle(&mut memory), memory.covered.unrecorded.len()), (1, 0));
}

#[test]
fn an_update_of_many_names_takes_the_space_of_one_put() {
    let (mut memory, mut before) = (Memory::new(10), State::default());
    memory.keep(1);
    for n in 0..200 {
        let item = Item { name: n.to_string().into(), update_hash: 7, part: Part::Field { time: 1 } };
        let (request, kind) = (RequestId(2 + n / 100), Kind::Item(item.into()));
        before.add(put(2 + n).dot, Payload { request, value: Some(Bytes::new()), expires_ms: None, kind });
    }
    memory.covered.remember(&mut memory.store, &key(), before.dots(), &State::default());
    for request in (1..=3).map(RequestId) {
        assert!(memory.covered.find(&memory.store, &key(), request).unwrap().is_some(), "{request:?}");
    }
}
