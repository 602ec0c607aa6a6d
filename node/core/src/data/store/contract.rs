//! What every [`Store`] must do, as one suite for all implementations.

use bytes::Bytes;

use super::{Description, Found, Head, RecordId, Space, Store, StoreError};
use crate::base::id::{Key, RequestId};
use crate::data::causality::{Actor, Dot, Epoch, Payload, State};
use crate::data::record::Record;
use crate::data::tree::item_hash;

fn ensure(holds: bool, rule: &str) -> Result<(), StoreError> {
    if holds { Ok(()) } else { Err(StoreError(format!("contract broken: {rule}"))) }
}

/// Runs the suite on fresh stores.
/// Errors: the message names the rule that does not hold.
pub fn check<S: Store>(mut fresh: impl FnMut() -> S) -> Result<(), StoreError> {
    reads_see_the_batch(&mut fresh())?;
    scans_are_ordered_and_bounded(&mut fresh())?;
    records_are_found_by_their_ids(&mut fresh())?;
    records_are_described(&mut fresh())?;
    entries_are_ordered_and_bounded(&mut fresh())?;
    commits_are_numbered(&mut fresh())
}

fn reads_see_the_batch(s: &mut impl Store) -> Result<(), StoreError> {
    let key = Bytes::from_static(b"k");
    ensure(s.get(Space::Data, &key)?.is_none(), "a fresh store is empty")?;
    s.put(Space::Data, key.clone(), Bytes::from_static(b"1"));
    ensure(s.get(Space::Data, &key)?.as_deref() == Some(b"1"), "a get sees the open batch")?;
    ensure(s.get(Space::Hints, &key)?.is_none(), "spaces are apart")?;
    s.commit()?;
    s.put(Space::Data, key.clone(), Bytes::from_static(b"2"));
    ensure(s.get(Space::Data, &key)?.as_deref() == Some(b"2"), "a get sees an overwrite in the open batch")?;
    s.delete(Space::Data, key.clone());
    ensure(s.get(Space::Data, &key)?.is_none(), "a get sees a delete in the open batch")?;
    ensure(s.scan(Space::Data, b"", None, 10)?.is_empty(), "a scan sees a delete in the open batch")?;
    s.commit()?;
    ensure(s.get(Space::Data, &key)?.is_none(), "a delete is kept by its commit")
}

fn scans_are_ordered_and_bounded(s: &mut impl Store) -> Result<(), StoreError> {
    for key in [5u8, 1, 9, 3, 7] {
        s.put(Space::Data, Bytes::from(vec![key]), Bytes::from(vec![key]));
        s.put(Space::Hints, Bytes::from(vec![key, 0]), Bytes::new());
        if key == 9 {
            s.commit()?;
        }
    }
    let keys = |pairs: Vec<super::Pair>| pairs.into_iter().filter_map(|(k, _)| k.first().copied()).collect::<Vec<_>>();
    ensure(
        keys(s.scan(Space::Data, &[], None, 10)?) == [1, 3, 5, 7, 9],
        "a scan is in key order over batch and commits",
    )?;
    ensure(
        keys(s.scan(Space::Data, &[3], Some(&[7]), 10)?) == [3, 5],
        "a scan includes its start and excludes its end",
    )?;
    ensure(keys(s.scan(Space::Data, &[2], None, 2)?) == [3, 5], "a scan stops at its limit")?;
    s.delete(Space::Data, Bytes::from_static(&[3]));
    ensure(keys(s.scan(Space::Data, &[1], None, 2)?) == [1, 5], "a deleted pair does not use up the limit")?;
    let counts = [(); 2].map(|()| s.delete_range(Space::Hints, &[3, 0], &[9, 0], 2));
    ensure(
        counts == [2, 1] && keys(s.scan(Space::Hints, &[], None, 10)?) == [1, 9],
        "a range is deleted as it is scanned",
    )
}

/// Writes a real record, and returns its bytes and its state hash.
fn write(s: &mut impl Store, key: &Key, value: Option<&'static str>, expires_ms: Option<u64>) -> (Bytes, u64) {
    let actor = Actor { incarnation: Default::default(), epoch: Epoch { boot: 1, number: 1 } };
    let payload =
        Payload { request: RequestId(1), value: value.map(Bytes::from), expires_ms, kind: Default::default() };
    let mut state = State::default();
    state.add(Dot { actor, counter: 1 }, payload);
    let encoded = Record { own_epoch: None, state }.encode(&key.storage_key());
    s.put(Space::Data, key.storage_key(), encoded.record.clone());
    (encoded.record, encoded.hash)
}

fn records_are_found_by_their_ids(s: &mut impl Store) -> Result<(), StoreError> {
    let key = Key::new("bucket", "key");
    let (place, id) = (key.storage_key(), s.id_of(&key.storage_key()));
    ensure(id.position == (key.position() >> 64) as u64, "an id has the position of its key")?;
    ensure(id.label == s.label(key.bucket()), "an id has the label of its bucket")?;
    let (record, hash) = write(s, &key, Some("value"), None);
    for _ in 0..2 {
        ensure(s.record(&place)? == Found::Whole(record.clone()), "a record is found by its key")?;
        ensure(s.read(id)? == Found::Whole((place.clone(), record.clone())), "a record is found by its id")?;
        let head = Head { key: place.clone(), hash, metadata: None };
        ensure(s.head(id)? == Found::Whole(head), "a head has the key and the state hash")?;
        ensure(s.entry(id).is_some_and(|entry| entry.id == id && !entry.is_damaged), "a record has an entry")?;
        s.commit()?;
    }
    ensure(s.damaged(RecordId::default(), 10).is_empty() && s.damaged_count() == 0, "nothing is damaged")?;
    s.discard(id);
    for _ in 0..2 {
        ensure(s.record(&place)? == Found::Absent && s.read(id)? == Found::Absent, "a discarded record is absent")?;
        ensure(s.head(id)? == Found::Absent && s.entry(id).is_none(), "a discarded record has no entry")?;
        s.commit()?;
    }
    Ok(())
}

fn records_are_described(s: &mut impl Store) -> Result<(), StoreError> {
    let key = Key::new("bucket", "key");
    let place = key.storage_key();
    for (value, expires_ms, may_need_reaping) in
        [(Some("a"), None, false), (Some("b"), Some(9), true), (None, None, true)]
    {
        let item_hash = item_hash(&place, write(s, &key, value, expires_ms).1);
        let expected = Description { item_hash, has_value: value.is_some(), may_need_reaping };
        for _ in 0..2 {
            let description = s.entry(s.id_of(&place)).map(|entry| entry.description);
            ensure(description == Some(expected), "an entry describes the newest record")?;
            s.commit()?;
        }
    }
    Ok(())
}

fn entries_are_ordered_and_bounded(s: &mut impl Store) -> Result<(), StoreError> {
    let mut ids = Vec::new();
    for n in 0..5u8 {
        let key = Key::new(vec![b'a' + n % 2], vec![n]);
        write(s, &key, Some("value"), None);
        s.put(Space::Hints, key.storage_key(), Bytes::from_static(b"hint"));
        ids.push(s.id_of(&key.storage_key()));
        if n == 2 {
            s.commit()?;
        }
    }
    ids.sort();
    let [a, b, c, d, _] = ids[..] else { return ensure(false, "five keys have five ids") };
    let list = |s: &dyn Store, from, last, limit| s.entries(from, last, limit).iter().map(|e| e.id).collect::<Vec<_>>();
    ensure(list(s, RecordId::default(), u64::MAX, 10) == ids, "entries are in order over batch and commits")?;
    ensure(list(s, b, d.position, 10) == [b, c, d], "entries include both ends")?;
    ensure(list(s, b, u64::MAX, 2) == [b, c], "entries stop at their limit")?;
    s.discard(b);
    ensure(list(s, a, u64::MAX, 2) == [a, c], "a discarded record does not use up the limit")
}

fn commits_are_numbered(s: &mut impl Store) -> Result<(), StoreError> {
    let first = s.last_commit();
    ensure(s.commit()? == first, "an empty batch keeps the number")?;
    s.put(Space::Meta, Bytes::from_static(b"a"), Bytes::from_static(b"1"));
    ensure(s.commit()?.0 == first.0 + 1, "a batch takes the next number")?;
    ensure(s.last_commit().0 == first.0 + 1, "last_commit is the newest")
}
