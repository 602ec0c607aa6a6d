//! Records that lie in pages.

use bytes::{Bytes, BytesMut};
use driftkv_core::causality::{Actor, Dot, Epoch, Kind, Payload, State};
use driftkv_core::id::{Incarnation, Key, RequestId};
use driftkv_core::record::Record;
use driftkv_core::store::{Found, MemStore, PageChanges, PagedRecord, Space, Store};

fn paged_record() -> PagedRecord {
    let (mut state, actor) =
        (State::default(), Actor { incarnation: Incarnation(1), epoch: Epoch { boot: 1, number: 1 } });
    for counter in 1..30 {
        let payload =
            Payload { request: RequestId(1), value: Some("v".into()), expires_ms: None, kind: Kind::Timed(1) };
        state.add(Dot { actor, counter }, payload);
    }
    let mut encoded = BytesMut::from(state.encode());
    // This version of the encoding marks a state as large.
    encoded[0] = 3;
    let record = Record { own_epoch: None, state: State::decode(encoded.freeze()).unwrap() };
    let (mut memory, place) = (MemStore::default(), Key::map("b", "k").storage_key());
    memory.put(Space::Data, place.clone(), record.encode(&place).record);
    let Ok(Found::Whole(paged)) = memory.paged(memory.id_of(&place), true) else { panic!("no record") };
    paged
}

#[test]
fn a_record_that_lacks_a_page_is_damaged_until_it_is_written_anew() {
    let (path, PagedRecord { key, head, pages }) = (tempfile::tempdir().unwrap(), paged_record());
    let (_dir, mut store, _syncer) = super::open(&path);
    for missing in [0, 1, 0, pages.len(), 0] {
        let pages = pages.iter().skip(missing).map(|(name, page)| (*name, Some(page.clone()))).collect();
        store.put_paged(key.clone(), head.clone(), PageChanges { is_anew: true, pages }, &Bytes::new);
        assert_eq!(matches!(store.record(&key).unwrap(), Found::Damaged(_)), missing > 0);
        assert_eq!(store.entry(store.id_of(&key)).unwrap().is_damaged, missing > 0);
        assert_eq!(store.damaged_count(), u64::from(missing > 0));
    }
}
