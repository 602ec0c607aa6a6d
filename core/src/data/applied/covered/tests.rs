//! How long covered puts are remembered, and how many.
#![allow(clippy::unwrap_used)]
use super::*;
use crate::base::config::ClusterConfig;
use crate::base::id::Incarnation;
use crate::base::store::MemStore;
use crate::data::causality::{Actor, Epoch};

const HOUR_MS: u64 = 3_600_000;

fn settings(puts: u32) -> Settings {
    let settings = Settings::new(Incarnation(1), ClusterConfig::default());
    Settings { retry_memory_ms: HOUR_MS, retry_memory_puts: puts, ..settings }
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
    }

    fn knows(&self, n: u128) -> bool {
        self.covered.find(&self.store, &key(), RequestId(n)).unwrap().is_some_and(|found| found == put(n))
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 500 {
            self.now = self.now.plus(500);
            self.covered.tick(&mut self.store, self.now).unwrap();
        }
        self.store.commit().unwrap();
    }

    fn restart(&mut self) {
        self.covered = Covered::open(&self.store, &settings(self.puts_max), Time(1)).unwrap();
        self.now = Time(1);
    }

    fn notes(&self) -> usize {
        self.store.scan(Space::Meta, NOTE, Some(b"put0"), usize::MAX).unwrap().len()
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
    assert_eq!(memory.notes(), 0);
    let last = memory.store.last_commit();
    memory.pass(3 * HOUR_MS);
    assert_eq!(memory.store.last_commit(), last, "a memory without notes writes nothing");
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
        assert!(n % 1_000 != 0 || memory.notes() <= 30_000, "{} notes", memory.notes());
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
    let before = memory.notes();
    memory.pass(500);
    let deleted = before - memory.notes();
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
    let mut found = puts_of(&memory.store, &key()).unwrap();
    found.sort_unstable();
    assert!(!found.is_empty() && found.last() == Some(&put(15)), "{found:?}");
    assert!(found.iter().all(|found| found.request.0 <= 15), "{found:?}");
    assert!(puts_of(&memory.store, &Key::new("b", "new")).unwrap().is_empty());
}
