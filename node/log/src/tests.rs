//! Compares the log with a map in memory, on a simulated disk with tiny segments. Each *trial* returns what it finds
//! wrong, so that `planted` can show that it finds something. `SEED` chooses other runs.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing)]

mod crashes;
mod damage;
mod planted;
mod reads;
mod space;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::disk::simulated::{Simulated, State};
use crate::{Error, Extent, Found, Id, Keyspace, Log, OnDamage, Options, Writer};

const SEGMENT: u64 = 64 << 10;
const KEYSPACES: [Keyspace; 3] = [
    Keyspace {
        is_grouped: false,
        describe,
        labelled: Some(|key| &key[..key.len().min(1)]),
        on_damage: |_| OnDamage::Report,
    },
    Keyspace { is_grouped: true, describe, labelled: None, on_damage: by_group },
    Keyspace { is_grouped: true, describe, labelled: None, on_damage: |_| OnDamage::Forget },
];
const OPTIONS: Options = Options {
    keyspaces: &KEYSPACES,
    segment_bytes_min: SEGMENT,
    segment_bytes: SEGMENT,
    secret: 7,
    checks_all: false,
    refuses_damage: false,
};

/// A limit that no disk has free.
const TIGHT: u64 = u64::MAX;

type Map = BTreeMap<(u8, Bytes), Bytes>;
type Finding = Result<(), String>;

fn describe(_: &[u8], value: &[u8]) -> (u64, u8) {
    (value.len() as u64, value.len() as u8 % 4)
}

fn by_group(group: u64) -> OnDamage {
    if group % 8 < 2 { OnDamage::Forget } else { OnDamage::UseMirror }
}

fn set(log: &mut Log, keyspace: u8, key: Bytes, value: Option<Bytes>) {
    match value {
        Some(value) => log.put(keyspace, key, value),
        None => log.delete(log.id(keyspace, &key)),
    }
}

fn get(log: &Log, keyspace: u8, key: &[u8]) -> Option<Bytes> {
    match log.get(keyspace, key).unwrap() {
        Found::Whole(value) => Some(value),
        Found::Absent => None,
        Found::Damaged(entry) => panic!("{entry:?} is damaged"),
    }
}

fn setting(name: &str, or: u64) -> u64 {
    std::env::var(name).ok().filter(|text| !text.is_empty()).map_or(or, |text| text.parse().unwrap())
}

fn ensure(holds: bool, otherwise: impl FnOnce() -> String) -> Finding {
    if holds { Ok(()) } else { Err(otherwise()) }
}

/// Each start has another secret, as in a node.
fn open(disk: &Arc<Simulated>) -> Result<(Log, Writer), Error> {
    let secret = SmallRng::seed_from_u64(disk.state().calls).random();
    crate::open(disk.clone(), Options { secret, ..OPTIONS }, &|_, _| {})
}

/// Each four keys share their first 16 bytes, as keys with the same MD5 would.
fn key(number: u64) -> Bytes {
    let start = (number / 4).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    [&(start >> 62 << 62 | (number / 4 % 5)).to_be_bytes()[..], &start.to_be_bytes(), &[number as u8 % 4]]
        .concat()
        .into()
}

fn value(rng: &mut SmallRng, bytes: usize) -> Bytes {
    rng.random::<[u8; 8]>().repeat(bytes / 8 + 1)[..bytes].to_vec().into()
}

/// Everything that a log holds.
fn content(log: &Log) -> Result<Map, Error> {
    let mut map = Map::new();
    for keyspace in 0..KEYSPACES.len() as u8 {
        map.extend(log.scan(keyspace, b"", None, usize::MAX)?.into_iter().map(|(key, value)| ((keyspace, key), value)));
    }
    Ok(map)
}

/// What a log has committed, by the number of the commit.
#[derive(Clone, Default)]
struct History {
    /// The older ones are kept only as long as they may come back.
    maps: BTreeMap<u64, Arc<Map>>,
    synced: u64,
}

impl History {
    fn newest(&self) -> Map {
        self.maps.last_key_value().map(|(_, map)| Map::clone(map)).unwrap_or_default()
    }

    /// Commits a few random changes. Most go to a few keys, so that some segments stay full and others become empty.
    fn commit(&mut self, log: &mut Log, rng: &mut SmallRng) {
        let mut map = self.newest();
        for _ in 0..rng.random_range(1..6) {
            let keys = if rng.random_ratio(1, 4) { 60 } else { 6 };
            let (keyspace, key) = (rng.random_range(0..2), key(rng.random_range(0..keys)));
            let bytes =
                if rng.random_ratio(1, 150) { rng.random_range(0..2 * SEGMENT) } else { rng.random_range(0..2_500) };
            let value = rng.random_ratio(3, 4).then(|| value(rng, bytes as usize));
            set(log, keyspace, key.clone(), value.clone());
            match value {
                Some(value) => map.insert((keyspace, key), value),
                None => map.remove(&(keyspace, key)),
            };
        }
        self.maps.insert(log.commit(), Arc::new(map));
    }

    /// Commits, syncs and compacts once.
    fn round(&mut self, log: &mut Log, writer: &mut Writer, rng: &mut SmallRng) -> Result<(), Error> {
        (0..rng.random_range(1..4)).for_each(|_| self.commit(log, rng));
        self.synced = writer.sync()?;
        if rng.random_ratio(1, 6) {
            writer.review()?;
        }
        writer.compact(if rng.random_ratio(1, 8) { TIGHT } else { 0 })?;
        Ok(())
    }

    /// Compares a log that was opened again, and goes on from its commit.
    fn judge(&mut self, log: &Log) -> Finding {
        let (last, empty) = (log.last_commit(), Arc::default());
        ensure(last >= self.synced, || format!("commit {} was synced, but the log ends at {last}", self.synced))?;
        let expected = self.maps.get(&last).or((last == 0).then_some(&empty)).ok_or("a commit that never was")?;
        let found = content(log).map_err(|error| error.to_string())?;
        ensure(found == **expected, || format!("the log differs from commit {last}"))?;
        (self.maps, self.synced) = (BTreeMap::from([(last, Arc::clone(expected))]), last);
        Ok(())
    }
}

/// A disk after so many rounds, with every map that it has held.
fn worked(rounds: u64, rng: &mut SmallRng) -> Result<(Arc<Simulated>, Log, Writer, History), String> {
    let (disk, mut history) = (Simulated::with(State::default()), History::default());
    let (mut log, mut writer) = open(&disk).unwrap();
    (0..rounds).try_for_each(|_| history.round(&mut log, &mut writer, rng)).map_err(|error| error.to_string())?;
    Ok((disk, log, writer, history))
}

fn seeded(number: u64) -> SmallRng {
    SmallRng::seed_from_u64(setting("SEED", 1).wrapping_mul(1_000_003).wrapping_add(number))
}
