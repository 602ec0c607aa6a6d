//! Pods that come back in other zones.

use super::{World, ZoneSource, said};
use crate::controller::observe::Zone;

/// A cluster whose last pod came back on another machine, in the zone `new`.
fn moved() -> World {
    let mut world = World::serving();
    for (ordinal, pod) in &mut world.observed.pods {
        pod.machine = Some(format!("machine-{ordinal}"));
    }
    world.remember();
    world.cluster.status.as_mut().unwrap().zones_from = Some(ZoneSource::Nodes);
    world.pod(2).machine = Some("machine-9".to_owned());
    for ordinal in 0..2 {
        world.observed.zones.insert(ordinal, Zone { name: format!("zone-{ordinal}"), source: ZoneSource::Nodes });
    }
    world.observed.zones.insert(2, Zone { name: "new".to_owned(), source: ZoneSource::Nodes });
    world
}

#[test]
fn the_layout_learns_the_zone_of_a_pod_that_moved() {
    let mut world = moved();
    let plan = world.plan();
    let rezone = plan.rezone.as_ref().unwrap();
    assert_eq!((rezone.request.expected_version, rezone.ips.len()), (1, 3));
    let [edit] = rezone.request.edits.as_slice() else { panic!("{rezone:?}") };
    assert_eq!((edit.incarnation, edit.zone.as_deref()), (102, Some("new")));
    assert_eq!(rezone.message, "demo-2 moved from zone-2 to new");
    assert_eq!((plan.has_all_zones, said(&plan, "Ready").as_str()), (false, "True/QuorumServing"));
    world.observed.layout.as_mut().unwrap().members[2].zone = "new".to_owned();
    let plan = world.plan();
    assert_eq!((plan.rezone, plan.has_all_zones), (None, true));
}

#[test]
fn zones_stay_while_pods_are_replaced_or_the_cluster_is_paused() {
    let mut world = moved();
    world.pod(0).revision = "r0".to_owned();
    assert_eq!(world.plan().rezone, None);
    let mut world = moved();
    world.cluster.metadata.annotations = Some([("driftkv.io/paused".to_owned(), "true".to_owned())].into());
    assert_eq!(world.plan().rezone, None);
}

#[test]
fn a_zone_never_gives_way_to_the_name_of_a_machine() {
    let mut world = moved();
    for zone in world.observed.zones.values_mut() {
        *zone = Zone { name: "machine-9".to_owned(), source: ZoneSource::NodeNames };
    }
    let plan = world.plan();
    assert_eq!((plan.rezone, plan.has_all_zones), (None, true));
    world.cluster.status.as_mut().unwrap().zones_from = Some(ZoneSource::NodeNames);
    assert_eq!(world.plan().rezone.unwrap().request.edits.len(), 3);
}
