//! Clusters that go to sleep, sleep, and wake.

use super::{World, message, said, touches_nothing};
use crate::crd::{ChaosPhase, ChaosState, Phase};

#[test]
fn a_cluster_sleeps_without_pods_and_remembers_its_data() {
    let mut world = World::serving();
    world.claim("standard", "10Gi", true);
    world.cluster.spec.storage.delete_when_scaled = true;
    world.remember();
    let before = world.cluster.status.clone().unwrap();
    let template = world.wanted().pop().unwrap().body["spec"]["template"].clone();
    world.cluster.spec.asleep = true;
    let mut plan = world.plan();
    let set = plan.apply.remove(0).wanted.body;
    assert_eq!(set["spec"]["replicas"], 0);
    assert_eq!(set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"], "Retain");
    assert_eq!(set["spec"]["template"], template);
    assert_eq!(said(&plan, "Ready"), "False/Asleep");
    world.write_objects();
    world.observed.pods.clear();
    world.observed.nodes.clear();
    world.observed.layout = None;
    world.remember();
    let plan = world.plan();
    assert!(touches_nothing(&plan));
    let reported = ["Available", "Progressing", "Degraded", "Ready"].map(|kind| said(&plan, kind));
    assert_eq!(reported, ["False/Asleep", "False/Asleep", "False/AsSpecified", "True/Asleep"]);
    assert_eq!((plan.status.phase, plan.status.cluster_id), (Phase::Asleep, before.cluster_id));
    assert_eq!(plan.status.nodes.iter().filter(|node| node.claim_uid.is_some()).count(), 3);
    world.cluster.spec.asleep = false;
    let plan = world.plan();
    assert_eq!((&plan.apply[0].wanted.body["spec"]["replicas"], plan.bootstrap.is_none()), (&3.into(), true));
    assert_eq!(said(&plan, "Degraded"), "False/AsSpecified");
}

#[test]
fn what_is_under_way_ends_before_the_cluster_sleeps() {
    let mut moving = World::serving();
    moving.layout().slots_left = 1;
    let mut held = World::serving();
    held.node(0).hold = Some(driftkv_proto::v1::BackupHold { id: 1, until_ms: u64::MAX });
    let mut disturbed = World::serving();
    disturbed.experiment(ChaosPhase::Active, ChaosState::Injected);
    let worlds = [(moving, "have to move"), (held, "hold"), (disturbed, "slow"), (World::shrinking(), "leaves")];
    for (mut world, cause) in worlds {
        world.cluster.spec.asleep = true;
        let plan = world.plan();
        assert!(world.shape().pods >= 3 && said(&plan, "Ready").starts_with("False"), "{cause}");
        assert!(message(&plan, "Ready").contains(cause), "{}", message(&plan, "Ready"));
    }
}

#[test]
fn a_paused_cluster_stays_awake() {
    let mut world = World::serving();
    world.cluster.spec.asleep = true;
    world.cluster.metadata.annotations = Some([("driftkv.io/paused".to_owned(), "true".to_owned())].into());
    let plan = world.plan();
    assert!(touches_nothing(&plan));
    assert_eq!([said(&plan, "Available"), said(&plan, "Ready")], ["True/QuorumServing", "False/Paused"]);
}
