//! The steps of a listing: where they end, and when they fail.

use bytes::Bytes;

use super::{Net, put_of};
use crate::base::config::ClusterConfig;
use crate::base::id::{Key, position_between};
use crate::shared::effect::{AdminReply, AdminRequest, Failure, Input, List, Listed, Put};

fn three() -> Net {
    Net::new(3, ClusterConfig { replicas: 3, partitions: 16, ..ClusterConfig::default() })
}

fn step(net: &mut Net, from: Bytes) -> Result<Listed, Failure> {
    net.input(0, Input::Admin { token: 7, request: AdminRequest::List(List { from, ..List::default() }) });
    match net.told.remove(&7) {
        Some(AdminReply::Listed(outcome)) => outcome,
        other => panic!("{other:?}"),
    }
}

#[test]
fn steps_return_each_key_once_and_end_at_positions_that_name_none() {
    let mut net = three();
    let mut keys: Vec<Key> = (0..30).map(|number| Key::new("b", number.to_string())).collect();
    for (token, key) in (1..).zip(&keys) {
        net.put(0, token, Put { key: key.clone(), ..put_of("v", token.into()) });
    }
    net.nodes[0].shared.settings.part_bytes = 1;
    let (mut listed, mut next) = (Vec::new(), Some(Bytes::new()));
    while let Some(from) = next {
        assert!(from.len() <= 16 && from.iter().skip(3).all(|byte| *byte == 0), "{from:?}");
        let found = step(&mut net, from).unwrap();
        assert!(found.keys.len() <= 1);
        listed.extend(found.keys.into_iter().map(|(key, _)| key));
        next = found.next;
    }
    keys.sort();
    assert_eq!(listed, keys);
}

#[test]
fn keys_with_the_same_hash_have_a_position_between_them() {
    let key = |rest: &[u8]| [&[7; 16], rest].concat();
    for (last, next) in [(key(b"ab"), key(b"ac")), (key(b"a"), key(b"a\0")), (key(b"a\xff"), key(b"b"))] {
        let between = position_between(&last, &next);
        assert!(last[..] < between[..] && between[..] <= next[..], "{between:?}");
    }
}

#[test]
fn a_step_fails_at_once_if_too_few_primaries_are_linked() {
    let mut net = three();
    net.cut(1);
    assert!(step(&mut net, Bytes::new()).is_ok());
    net.cut(2);
    let expected = Failure::QuorumNotReached { needed: 2, primaries: 1, fallbacks: 0, maybe_applied: false };
    assert_eq!(step(&mut net, Bytes::new()), Err(expected));
}
