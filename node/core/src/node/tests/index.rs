//! An index that reaches its limit: new keys are refused, and everything else goes on.

use super::{Net, five, key, put_of, value};
use crate::base::config::{ClusterConfig, Mode};
use crate::base::id::Key;
use crate::base::store::{Space, Store};
use crate::data::map::{Change, Edit, Update};
use crate::serve::replica::stored;
use crate::shared::effect::{Failure, Intent, Put, Write};

const LIMIT: u64 = 1_000;
/// With this much, a node refuses clients, but not its peers.
const NEARLY: u64 = 950;

fn fill(net: &mut Net, nodes: &[usize], bytes: u64) {
    nodes.iter().for_each(|node| net.nodes[*node].look_at_index(bytes, LIMIT));
}

fn is_refused(net: &Net, token: u64) -> bool {
    matches!(net.replies[&token], Err(Failure::IndexFull { .. }))
}

fn holds(net: &Net, node: usize) -> bool {
    stored(&net.stores[node], &key()).unwrap().unwrap().is_some()
}

fn three(mode: Mode) -> Net {
    let mut net = Net::new(3, ClusterConfig { mode, replicas: 3, partitions: 16, ..ClusterConfig::default() });
    net.pass(1_000);
    net
}

fn other(request: u128) -> Put {
    Put { key: Key::new("b", "other"), ..put_of("v", request) }
}

#[test]
fn far_above_the_limit_only_new_keys_are_refused() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = three(mode);
        net.put(0, 1, put_of("a", 1));
        net.pass(100);
        fill(&mut net, &[0, 1, 2], 5 * LIMIT);
        let context = net.get(1, 2, true).1;
        net.put(1, 3, put_of("b", 3).with_context(context));
        net.put(1, 4, other(4));
        net.pass(100);
        assert!(net.replies[&3].is_ok() && is_refused(&net, 4), "{mode:?}: {:?}", net.replies);
        let (siblings, context) = net.get(2, 5, true);
        assert_eq!(siblings, [value("b")]);
        net.put(2, 6, Put { write: Write::value(None), ..put_of("", 6) }.with_context(context));
        net.put(2, 7, Put { write: Write::value(None), ..other(7) }.with_intent(Intent::OverwriteAll));
        net.pass(100);
        assert!(net.replies[&6].is_ok() && net.replies[&7].is_ok(), "{mode:?}: {:?}", net.replies);
    }
}

#[test]
fn a_forwarded_put_is_refused_with_the_name_and_the_limit_of_its_owner_and_leaves_nothing() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    fill(&mut net, &owners, NEARLY);
    net.put(fallbacks[0], 1, put_of("a", 1));
    let node = super::member(owners[0]).name;
    assert_eq!(net.replies[&1], Err(Failure::IndexFull { node, bytes_max: LIMIT }));
    assert!(owners.iter().all(|owner| !holds(&net, *owner)));
    fill(&mut net, &owners, 0);
    net.put(fallbacks[0], 2, put_of("a", 2));
    assert!(net.replies[&2].is_ok(), "{:?}", net.replies[&2]);
}

#[test]
fn a_nearly_full_owner_keeps_what_its_coordinator_took() {
    let mut net = three(Mode::Leaderless);
    fill(&mut net, &[1, 2], NEARLY);
    net.put(0, 1, Put { w: 3, ..put_of("a", 1) });
    assert!(net.replies[&1].is_ok() && holds(&net, 1) && holds(&net, 2), "{:?}", net.replies[&1]);
}

#[test]
fn a_node_at_its_limit_takes_no_key_by_hints_or_repairs_until_it_has_space() {
    let mut net = five();
    let (owners, fallbacks) = net.owners();
    let full = [owners[1], fallbacks[0]];
    fill(&mut net, &full, LIMIT);
    net.put(owners[0], 1, Put { w: 3, ..put_of("a", 1) });
    assert!(net.replies[&1].is_ok(), "{:?}", net.replies[&1]);
    let hints = |net: &Net, node: usize| net.nodes[node].hints.iter().map(|(_, count, _)| count).sum::<u64>();
    assert_eq!([hints(&net, fallbacks[0]), hints(&net, fallbacks[1])], [0, 1]);
    assert_eq!(net.get(owners[1], 2, false).0, [value("a")]);
    net.pass(5_000);
    assert!(!holds(&net, owners[1]));
    fill(&mut net, &full, 0);
    net.pass(5_000);
    assert!(holds(&net, owners[1]) && hints(&net, fallbacks[1]) == 0);
}

#[test]
fn a_key_that_only_its_coordinator_lacks_can_be_overwritten() {
    let mut net = three(Mode::Leaderless);
    fill(&mut net, &[2], LIMIT);
    net.put(0, 1, put_of("a", 1));
    let context = net.get(0, 2, false).1;
    assert!(!holds(&net, 2));
    net.put(2, 3, put_of("b", 3).with_context(context));
    assert_eq!(net.get(0, 4, false).0, [value("b")]);
}

#[test]
fn peers_at_their_limit_stop_new_keys_before_they_are_written_and_no_overwrite() {
    let mut net = three(Mode::Leaderless);
    net.put(0, 1, put_of("a", 1));
    fill(&mut net, &[1, 2], LIMIT);
    net.put(0, 2, other(2));
    assert!(matches!(net.replies[&2], Err(Failure::QuorumNotReached { .. })), "{:?}", net.replies[&2]);
    let before = net.stores[0].last_commit();
    net.put(0, 3, Put { key: Key::new("b", "third"), ..put_of("v", 3) });
    assert!(is_refused(&net, 3) && net.stores[0].last_commit() == before, "{:?}", net.replies[&3]);
    net.put(0, 4, Put { w: 3, ..put_of("b", 4) }.with_intent(Intent::OverwriteAll));
    assert!(net.replies[&4].is_ok(), "{:?}", net.replies[&4]);
}

#[test]
fn at_the_limit_a_delete_of_an_absent_key_succeeds_and_writes_nothing() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = three(mode);
        fill(&mut net, &[0, 1, 2], NEARLY);
        net.put(0, 1, Put { write: Write::value(None), ..put_of("", 1) }.with_intent(Intent::OverwriteAll));
        net.pass(100);
        let context = net.get(1, 2, true).1;
        net.put(1, 3, Put { write: Write::value(None), ..put_of("", 3) }.with_context(context));
        let write = Write::update(&Update::Changes(vec![Change { name: "n".into(), edit: Edit::Remove }]));
        net.put(2, 4, Put { key: Key::map("b", "k"), write, ..put_of("", 4) });
        net.pass(100);
        assert!(net.replies[&1].is_ok() && net.replies[&3].is_ok() && is_refused(&net, 4), "{:?}", net.replies);
        assert!(net.stores.iter().all(|store| store.written(Space::Data).is_empty()), "{mode:?}");
    }
}

#[test]
fn a_replica_at_its_limit_keeps_a_tombstone_only_if_it_covers_something() {
    for mode in [Mode::Leaderless, Mode::Leader] {
        let mut net = three(mode);
        let full = (0..3).find(|node| !net.nodes[*node].status().leads).unwrap();
        let (other_node, delete) =
            ((full + 1) % 3, |put| Put { write: Write::value(None), ..put }.with_intent(Intent::OverwriteAll));
        fill(&mut net, &[full], LIMIT);
        net.put(other_node, 1, put_of("a", 1));
        net.pass(100);
        net.put(other_node, 2, delete(Put { w: 3, ..other(2) }));
        net.pass(100);
        assert!(net.replies[&2].is_ok() && net.stores[full].written(Space::Data).is_empty(), "{:?}", net.replies);
        net.put(other_node, 3, delete(put_of("", 3)));
        net.pass(100);
        assert!(net.replies[&3].is_ok() && holds(&net, full), "{mode:?}: {:?}", net.replies);
    }
}
