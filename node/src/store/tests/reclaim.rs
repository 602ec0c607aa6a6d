//! Frees the space of deleted records with far less room than the live ones take.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::id::CommitNo;
use fjall::compaction::Leveled;
use fjall::{AbstractTree, Database, KeyspaceCreateOptions};
use lsm_tree::compaction::PullDown;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::bytes;
use crate::store::merges::TABLES_UNMERGED;
use crate::store::reclaim::{Reclaiming, Step};
use crate::store::tidy::Tables;

const TABLE_BYTES: u64 = 256 << 10;
const VALUE_BYTES: usize = 8 << 10;
const ROOM: u64 = 12 * TABLE_BYTES;

fn open(path: &TempDir, life: &Arc<()>) -> Tables {
    let db = Database::builder(path.path()).worker_threads(3).open().unwrap();
    let options = || {
        KeyspaceCreateOptions::default()
            .compaction_strategy(Arc::new(Leveled::default().with_table_target_size(TABLE_BYTES)))
    };
    let spaces = ["a", "b", "c"].map(|name| db.keyspace(name, options).unwrap());
    Tables { db, spaces, table_bytes: TABLE_BYTES, store: Arc::downgrade(life), choosing: Arc::default() }
}

#[test]
fn tables_shrink_in_small_merges_again_and_again_and_every_record_is_as_it_was_written() {
    let (path, life, mut rng, mut model) =
        (TempDir::new().unwrap(), Arc::new(()), SmallRng::seed_from_u64(1), BTreeMap::new());
    let noise: Bytes = (0..2 * VALUE_BYTES).map(|_| rng.random::<u8>()).collect();
    for new in [2_000, 0, 600] {
        let tables = open(&path, &life);
        let data = &tables.spaces[1];
        for number in 1..=new {
            let (key, value) = (bytes(rng.random()), noise.slice(number..number + VALUE_BYTES));
            data.insert(key.clone(), value.clone()).unwrap();
            model.insert(key, value);
            if number % 32 == 0 {
                tables.flush().unwrap();
            }
        }
        model.extract_if(.., |_, _| rng.random_range(0..3) == 0).for_each(|(key, _)| data.remove(key).unwrap());
        tables.flush().unwrap();

        // The engine's own merges may be in the way, so a node tries again too.
        let (live, deadline) = ((model.len() * VALUE_BYTES) as u64, Instant::now() + Duration::from_secs(120));
        while data.disk_space() > live / 100 * 115 {
            assert!(live > 2 * ROOM && Instant::now() < deadline, "{live} bytes take {}", data.disk_space());
            tables.rewrite(data, 5, &|| ROOM).unwrap();
        }
        assert!(data.iter().map(|entry| Bytes::from(entry.key().unwrap())).eq(model.keys().cloned()));
        assert!(model.iter().all(|(key, value)| data.get(key).unwrap().as_deref() == Some(&value[..])));
    }
}

#[test]
fn writes_go_on_after_a_rewrite_has_ended_halfway_and_left_empty_levels() {
    let (path, life, mut rng) = (TempDir::new().unwrap(), Arc::new(()), SmallRng::seed_from_u64(2));
    let tables = open(&path, &life);
    let data = &tables.spaces[1];
    let value: Bytes = (0..TABLE_BYTES).map(|_| rng.random::<u8>()).collect();
    // A table that the engine writes itself wakes its workers, and they would move it before this test can.
    let mut add_table = || {
        (0..2).for_each(|_| data.insert(bytes(rng.random()), value.clone()).unwrap());
        data.tree.flush_active_memtable(0).unwrap();
    };
    let used_levels = || (0..7).filter(|level| data.tree.level_table_count(*level) > Some(0)).collect::<Vec<_>>();
    (0..4).for_each(|_| add_table());
    data.tree.compact(Arc::new(PullDown(0, 1)), 0).unwrap();
    assert_eq!(used_levels(), [1]);
    tables.tidy();
    assert_eq!(used_levels(), [2], "a level that is too large moves to the empty one below it");

    for _ in 4..24 {
        add_table();
        tables.tidy();
        assert!((data.tree.l0_run_count() as u64) < TABLES_UNMERGED, "new tables pile up");
    }
    assert_eq!(used_levels().last(), Some(&6), "tables pass all empty levels");
    assert_eq!(data.len().unwrap(), 48);
}

#[test]
fn space_is_freed_when_deletes_pause_or_have_lasted_and_at_once_on_a_full_disk() {
    let first_rewrite = |deletes_until: u64, full_at| {
        let (mut schedule, start) = (Reclaiming::new("db".as_ref()), Instant::now());
        (0..999).find(|second| {
            schedule.has_deleted = *second <= deletes_until;
            schedule.next(start + Duration::from_secs(*second), full_at, true) == Some(Step::Rewrite)
        })
    };
    assert_eq!(
        [first_rewrite(20, None), first_rewrite(999, None), first_rewrite(999, Some(CommitNo(1)))],
        [28, 300, 0].map(Some)
    );
}
