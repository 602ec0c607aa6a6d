//! Which targets of caches are ordered, and with whose consent.

use driftkv_proto::v1::{Cache, CacheEdit, CacheTarget};
use serde_json::json;

use super::{World, said};
use crate::controller::plan::Request;
use crate::controller::plan::caches::note_refusals;
use crate::spec::TARGET_REFUSED;

fn with_cache() -> World {
    let mut world = World::serving();
    let buckets = json!([{ "name": "pages", "evictAbove": { "keys": 5, "includeExisting": true } }]);
    world.cluster.spec.buckets = serde_json::from_value(buckets).unwrap();
    world
}

fn ordered(world: &World) -> Option<CacheEdit> {
    let (_, Request::Edit(mut request)) = world.plan().caches?.request? else { return None };
    request.caches.pop()
}

#[test]
fn an_old_manifest_can_stop_eviction_but_not_start_it_again() {
    let (mut world, target) = (with_cache(), Some(CacheTarget { keys: 5, bytes: 0 }));
    let hold = |world: &mut World, target| {
        world.observed.layout.as_mut().unwrap().caches = vec![Cache { bucket: "pages".into(), target, horizon_ms: 0 }];
    };
    assert!(ordered(&world).unwrap().include_existing);
    assert_eq!(said(&world.plan(), "Ready"), "False/ChangingCaches");
    hold(&mut world, None);
    assert!(!ordered(&world).unwrap().include_existing);
    hold(&mut world, target);
    assert_eq!(ordered(&world), None);
    world.cluster.spec.buckets.clear();
    assert_eq!(ordered(&world).unwrap().target, None);
}

#[test]
fn a_slip_is_ordered_again_only_after_a_change_of_the_spec() {
    for (why, is_final) in [(TARGET_REFUSED, true), ("no answer", false)] {
        let mut world = with_cache();
        let mut plan = world.plan();
        note_refusals(&mut plan.status, &plan.caches.unwrap().message, &[why.to_owned()]);
        world.cluster.status = Some(plan.status.clone());
        assert_eq!((ordered(&world).is_none(), world.plan().status == plan.status), (is_final, is_final));
        world.cluster.metadata.generation = Some(99);
        assert!(ordered(&world).is_some());
    }
}

#[test]
fn ready_waits_for_a_node_that_has_missed_a_target_but_not_for_a_horizon() {
    let (mut world, target) = (with_cache(), Some(CacheTarget { keys: 5, bytes: 0 }));
    let layout = world.observed.layout.as_mut().unwrap();
    layout.caches = vec![Cache { bucket: "pages".into(), target, horizon_ms: 0 }];
    (layout.decided, layout.version) = (2, 3);
    world.observed.nodes.values_mut().for_each(|node| node.layout_version = 2);
    assert_eq!(said(&world.plan(), "Ready"), "True/QuorumServing");
    world.node(1).layout_version = 1;
    assert_eq!(said(&world.plan(), "Ready"), "False/ChangingCaches");
    assert_eq!(ordered(&world), None);
}
