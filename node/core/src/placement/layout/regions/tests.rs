#![allow(clippy::unwrap_used, clippy::indexing_slicing)]

use super::*;
use crate::base::config::Limits;
use crate::placement::layout::{Layout, Member, Order};

/// A region that shares the bucket `b` with `others`. Both its ids are `number`.
fn region(number: u8, name: &str, others: &[&str]) -> Regions {
    let mut regions = Regions::default();
    regions.declare(&declaration(name, others), RegionId(number.into())).unwrap();
    regions
}

fn declaration(name: &str, others: &[&str]) -> Declaration {
    let addresses = others.iter().map(|other| ((*other).to_owned(), format!("{other}:1"))).collect();
    let buckets = [("b".to_owned(), others.iter().map(|other| (*other).to_owned()).collect())].into();
    Declaration { name: name.to_owned(), addresses, buckets }
}

fn greeting(of: &Regions, to: &Regions) -> Greeting {
    let Limits { key_bytes_max, value_bytes_max, .. } = Limits::default();
    Greeting {
        name: of.name.clone(),
        identity: Identity { cluster: ClusterId(of.id.0.into()), id: of.id },
        key_bytes_max,
        value_bytes_max,
        reap_after_ms: 0,
        has_given_up: of.gone.iter().any(|(_, identity)| identity.id == to.id),
        is_current: true,
        level: 0,
        wall_ms: None,
        syncs: SyncReasons::default(),
        predecessors: [].into(),
        reap_blockers: Vec::new(),
        caches: Default::default(),
        buckets: of.greeted_buckets(&to.name),
    }
}

fn objection(of: &Regions, to: &Regions) -> Option<String> {
    of.objection(ClusterId(of.id.0.into()), &Limits::default(), &to.name, &greeting(to, of))
}

/// Lets all greet each other until nothing changes. Returns with how many regions each exchanges the bucket.
fn meet(all: &mut [Regions]) -> Vec<usize> {
    for at in (0..all.len()).cycle().take(5 * all.len()) {
        let heard =
            all.iter().filter(|other| all[at].others.contains_key(&other.name) && objection(&all[at], other).is_none());
        let greetings: Vec<Greeting> = heard.map(|other| greeting(other, &all[at])).collect();
        all[at] = all[at].joined(&greetings.iter().map(|it| (it.name.as_str(), it)).collect());
    }
    all.iter().map(|regions| regions.partners_of(b"b").count()).collect()
}

fn linked_pair() -> [Regions; 2] {
    let mut pair = [region(1, "eu", &["us"]), region(2, "us", &["eu"])];
    assert_eq!(meet(&mut pair), [1, 1]);
    pair
}

#[test]
fn a_newcomer_is_linked_only_when_all_name_the_same_regions() {
    let [eu, us] = linked_pair();
    let mut all = [eu, us, region(3, "asia", &["eu", "us"])];
    all[0].declare(&declaration("eu", &["us", "asia"]), RegionId(0)).unwrap();
    assert_eq!(meet(&mut all), [1, 1, 0]);
    assert_eq!(all[0].sharers_hash(b"b"), all[1].sharers_hash(b"b"));
    assert!(all[2].obstacle("us", &greeting(&all[1], &all[2])).unwrap().contains("us does not share the bucket b"));
    all[1].declare(&declaration("us", &["eu", "asia"]), RegionId(0)).unwrap();
    assert_eq!(meet(&mut all), [2, 2, 2]);
    assert_eq!(all[2].obstacle("us", &greeting(&all[1], &all[2])), None);
}

#[test]
fn a_declaration_without_a_linked_region_ends_nothing() {
    let [mut eu, _] = linked_pair();
    let before = eu.clone();
    eu.declare(&declaration("eu", &[]), RegionId(9)).unwrap();
    assert_eq!(eu, before);
    assert!(eu.declare(&declaration("europe", &["us"]), RegionId(9)).unwrap_err().contains("keep its name"));
}

#[test]
fn a_region_that_was_given_up_returns_only_as_a_new_cluster() {
    let mut pair = linked_pair();
    assert!(pair[0].give_up(ClusterId(7)).is_err());
    (0..2).for_each(|_| pair[0].give_up(ClusterId(2)).unwrap());
    assert_eq!(meet(&mut pair), [0, 1]);
    assert!(objection(&pair[0], &pair[1]).unwrap().contains("this region has given up"));
    assert!(objection(&pair[1], &pair[0]).unwrap().contains("eu has given this region up"));
    pair[1] = region(3, "us", &["eu"]);
    assert_eq!(meet(&mut pair), [1, 1]);
    pair[0].give_up(ClusterId(2)).unwrap();
    assert_eq!(meet(&mut pair), [1, 1]);
}

#[test]
fn a_second_cluster_under_a_known_name_is_refused_by_both() {
    let [eu, _] = linked_pair();
    let mut pair = [eu.clone(), region(3, "us", &["eu"])];
    assert_eq!((meet(&mut pair), &pair[0]), (vec![1, 0], &eu));
    assert!(objection(&pair[1], &pair[0]).unwrap().contains("knows another cluster as us"));
}

#[test]
fn a_restored_copy_joins_nobody_but_lets_a_newcomer_fill() {
    let [eu, us] = linked_pair();
    let mut pair = [eu.restored(RegionId(4)), us.clone()];
    assert_eq!((meet(&mut pair), &pair[1]), (vec![0, 1], &us));
    assert!(objection(&pair[0], &pair[1]).unwrap().contains("restored from a backup"));
    pair[1] = region(5, "us", &["eu"]);
    assert_eq!(meet(&mut pair), [1, 1]);
}

#[test]
fn a_layout_with_regions_is_read_back_and_one_without_keeps_its_bytes() {
    let text = |port: u8| format!("n:{port}");
    let (name, zone, incarnation) = ("n".to_owned(), String::new(), crate::base::id::Incarnation(1));
    let member = Member {
        incarnation,
        name,
        zone,
        capacity: 1,
        client_address: text(1),
        peer_address: text(2),
        admin_address: text(3),
    };
    let first = Layout::first(ClusterId(1), 4, 1, vec![member]).unwrap();
    let [mut eu, _] = linked_pair();
    let mut layouts =
        vec![first.edited(&Order { regions: Some(declaration("eu", &["us"])), ..Order::default() }, 5).unwrap()];
    layouts.push(first.with_regions(eu.clone(), 5).unwrap());
    eu.give_up(ClusterId(2)).unwrap();
    layouts.push(first.with_regions(eu.restored(RegionId(8)), 5).unwrap());
    for layout in layouts {
        assert_eq!((layout.encode()[0], Layout::decode(layout.encode())), (5, Ok(layout.clone())));
        assert!((1..layout.encode().len()).all(|length| Layout::decode(layout.encode().slice(..length)).is_err()));
    }
    assert_eq!(first.edited(&Order::default(), 5).unwrap().encode()[0], 2);
}
