//! Frees the space of deleted records with far less room than the live ones take.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_core::id::CommitNo;
use driftkv_core::store::{Space, Store};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tempfile::TempDir;

use super::{bytes, open};
use crate::store::reclaim::{Reclaiming, Step};
use crate::store::tidy::Tables;

const ROOM: u64 = 4 << 20;

#[test]
fn tables_shrink_in_small_merges_again_and_again_and_every_record_is_as_it_was_written() {
    let (path, mut rng, mut model) = (TempDir::new().unwrap(), SmallRng::seed_from_u64(1), BTreeMap::new());
    for new in [2_400, 0, 600] {
        let (_dir, mut store, mut syncer) = open(&path);
        let tables = Tables { table_bytes: 128 << 10, ..store.tables() };
        for number in 1..=new {
            let (key, mut value) = (bytes(rng.random()), vec![0u8; 8 << 10]);
            rng.fill(&mut value[..]);
            store.put(Space::Data, key.clone(), value.clone().into());
            model.insert(key, Bytes::from(value));
            if number % 200 == 0 {
                store.commit().and_then(|_| syncer.sync()).unwrap();
                tables.flush().unwrap();
                tables.tidy();
            }
        }
        model.extract_if(.., |_, _| rng.random_range(0..3) == 0).for_each(|(key, _)| store.delete(Space::Data, key));
        store.commit().and_then(|_| syncer.sync()).unwrap();
        tables.flush().unwrap();

        let (data, live) = (&tables.spaces[1], model.len() as u64 * (8 << 10));
        let before = data.disk_space();
        tables.rewrite(data, 10, &|| ROOM).unwrap();
        let after = data.disk_space();
        assert!(
            live > ROOM && before > live / 10 * 14 && after < live / 10 * 12,
            "{live} bytes took {before}, and take {after}"
        );
        assert!(store.scan(Space::Data, b"", None, usize::MAX).unwrap().into_iter().eq(model.clone()));
        assert!(model.iter().all(|(key, value)| store.get(Space::Data, key).unwrap().as_ref() == Some(value)));
    }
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
