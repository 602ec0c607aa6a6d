//! Tests the ranges of a map's names: the laws of their pages, and which requests may have one.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_proto::v1::entry::What;
use driftkv_proto::{NameRange, v1};
use proptest::prelude::{Strategy, any, proptest};

use crate::client;

/// Short names of few bytes, so that they often equal a bound or begin with a prefix.
fn name() -> impl Strategy<Value = Vec<u8>> {
    proptest::collection::vec(proptest::sample::select(vec![0_u8, 1, 254, 255]), 0..3)
}

/// The field, the counter, or both.
fn entries_of(name: &[u8], kinds: usize) -> Vec<v1::Entry> {
    let entry = |what: What| v1::Entry { name: Bytes::copy_from_slice(name), what: Some(what), expires_at_ms: 0 };
    let (field, counter) = (entry(What::Value(Bytes::new())), entry(What::Count(1)));
    match kinds {
        0 => vec![field],
        1 => vec![counter],
        _ => vec![field, counter],
    }
}

/// Reads all pages of `range`, which must have these `names` with their entries.
fn check_pages(map: &BTreeMap<Vec<u8>, usize>, mut range: NameRange, mut names: &[Vec<v1::Entry>], limit: u32) {
    let entries: Vec<v1::Entry> = map.iter().flat_map(|(name, kinds)| entries_of(name, *kinds)).collect();
    loop {
        let mut page = v1::MapReply { entries: entries.clone(), ..v1::MapReply::default() };
        NameRange::of(&range.request(v1::GetRequest::default())).apply(&mut page);
        let count = if limit == 0 { names.len() } else { names.len().min(limit as usize) };
        let (expected, rest) = names.split_at(count);
        assert_eq!(page.entries, expected.concat());
        assert_eq!(page.next.is_empty(), rest.is_empty());
        let mut again = page.clone();
        range.apply(&mut again);
        assert_eq!(again, page);
        if rest.is_empty() {
            return;
        }
        range = range.resume(&page.next);
        names = rest;
    }
}

proptest! {
    #[test]
    fn the_pages_of_a_range_have_each_of_its_names_once_and_in_order(
        map in proptest::collection::btree_map(name(), 0_usize..3, 0..12),
        from in name(),
        to in name(),
        prefix in name(),
        chosen in any::<[bool; 4]>(),
        limit in 0_u32..4,
    ) {
        let [has_from, has_to, has_prefix, is_reverse] = chosen;
        let kept = |bound: Vec<u8>, is_kept: bool| if is_kept { bound } else { Vec::new() };
        let (from, to, prefix) = (kept(from, has_from), kept(to, has_to), kept(prefix, has_prefix));
        let mut names = Vec::new();
        for (name, kinds) in &map {
            if *name >= from && (to.is_empty() || *name < to) && name.starts_with(&prefix) {
                names.push(entries_of(name, *kinds));
            }
        }
        let mut range = NameRange::new().start(&from).prefix(&prefix).end(&to).limit(limit);
        if is_reverse {
            range = range.reverse();
            names.reverse();
        }
        check_pages(&map, range, &names, limit);
    }
}

#[test]
fn only_the_read_of_a_map_takes_a_range() {
    let all = NameRange::new;
    let ranges =
        [("from", all().start("a")), ("to", all().end("a")), ("reverse", all().reverse()), ("limit", all().limit(1))];
    for (field, range) in ranges {
        let get = range.request(v1::GetRequest { key: "k".into(), ..Default::default() });
        assert!(client::get_map(get.clone()).is_ok());
        assert_eq!(client::range(&get, 1), Ok(range));
        assert_eq!(client::get(get.clone()).unwrap_err().field, field);
        assert_eq!(client::get_map(v1::GetRequest { is_redis: true, ..get.clone() }).unwrap_err().field, field);
        for is_map in [false, true] {
            let watch = v1::WatchRequest { get: Some(get.clone()), is_map, ..Default::default() };
            assert_eq!(client::watch(watch).err().map(|invalid| invalid.field), Some(field));
        }
    }
}

#[test]
fn a_bound_far_longer_than_any_name_is_refused() {
    let get = |bytes: usize| v1::GetRequest { to: vec![b'n'; bytes].into(), ..Default::default() };
    assert!(client::range(&get(80), 10).is_ok());
    assert_eq!(client::range(&get(81), 10).unwrap_err().field, "to");
}
