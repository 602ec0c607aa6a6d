//! Destructive advice comes last, and only where it is known to help.

use super::volumes::RIGID;
use super::{World, message, said};
use crate::controller::observe::ResizeProblem;
use crate::controller::plan::Request;

/// Checks that `parts` stand in the message of Degraded, in this order.
fn assert_in_order(world: &World, parts: &[&str]) {
    let reported = message(&world.plan(), "Degraded");
    let places: Vec<Option<usize>> = parts.iter().map(|part| reported.find(part)).collect();
    assert!(places.iter().all(Option::is_some) && places.is_sorted(), "{parts:?}: {reported}");
}

fn assert_harmless(world: &World, part: &str) {
    let reported = message(&world.plan(), "Degraded");
    assert!(reported.contains(part) && !reported.contains("delete"), "{reported}");
}

fn stuck(why: &str) -> World {
    let mut world = World::serving();
    world.observed.nodes.remove(&1);
    (world.pod(1).is_ready, world.pod(1).stuck) = (false, Some(why.to_owned()));
    world
}

#[test]
fn a_new_volume_is_offered_only_if_the_class_is_the_obstacle_and_its_claim_would_be_taken() {
    let mut world = World::serving();
    world.claim("standard", "1Gi", true);
    world.volume(0).refusal = Some("exceeded quota: storage".to_owned());
    assert_harmless(&world, "exceeded quota: storage. Raise that quota");
    world.volume(0).refusal = Some(RIGID.to_owned());
    assert_in_order(&world, &["allowVolumeExpansion", "set storage.size back", "is then lost", "delete pvc"]);
    world.volume(0).successor_refusal = Some("exceeded quota: storage".to_owned());
    assert_harmless(&world, "would refuse its claim: exceeded quota");
}

#[test]
fn another_image_that_fails_in_a_cluster_with_regions_is_told_to_keep_its_volume() {
    let mut world = stuck("CrashLoopBackOff");
    (world.pod(1).last_exit_code, world.pod(1).image) = (Some(1), Some("driftkv:older".to_owned()));
    assert!(!message(&world.plan(), "Degraded").contains("regions"));
    world.layout().regions = Some(Default::default());
    assert_in_order(&world, &["keep the volume", "declared regions", "only if the log says"]);
}

#[test]
fn a_growth_that_has_stalled_is_a_problem() {
    let mut world = World::serving();
    world.claim("standard", "1Gi", true);
    (0..3).for_each(|ordinal| world.volume(ordinal).asked = "10Gi".to_owned());
    assert_eq!(said(&world.plan(), "Ready"), "False/GrowingVolumes");
    world.volume(1).resize_problem = Some(ResizeProblem::Failed("the pool is full".to_owned()));
    assert_harmless(&world, "cannot enlarge data-demo-1 to 10Gi: the pool is full");
    world.volume(1).resize_problem = Some(ResizeProblem::NeedsRestart);
    assert_harmless(&world, "kubectl -n db rollout restart statefulset/demo");
    assert_eq!(said(&world.plan(), "Progressing"), "False/OtherVolumes");
}

#[test]
fn only_the_exit_of_the_node_itself_is_a_sign_of_damaged_data() {
    let mut world = stuck("CrashLoopBackOff: back-off (last exit code 1)");
    world.pod(1).last_exit_code = Some(1);
    assert_in_order(&world, &["logs demo-1", "Correct a wrong setting", "is then lost", "delete pvc"]);
    world.pod(1).stuck = Some("container agent: CrashLoopBackOff: back-off (last exit code 1)".to_owned());
    assert_harmless(&world, "container agent");
}

#[test]
fn only_a_pod_that_its_volume_keeps_from_a_machine_may_give_it_up() {
    assert_harmless(&stuck("it cannot be scheduled: 3 Insufficient cpu"), "Insufficient cpu");
    let world = stuck("it cannot be scheduled: 3 node(s) had volume node affinity conflict");
    assert_in_order(&world, &["uncordon", "gone for good", "is then lost", "delete pvc"]);
}

#[test]
fn the_volume_of_a_dead_machine_may_be_intact() {
    let mut world = World::outdated();
    world.observed.nodes.remove(&1);
    world.observed.silent.insert(1, "no route".to_owned());
    let pod = world.pod(1);
    (pod.is_ready, pod.is_late, pod.is_deleting, pod.is_overdue) = (false, true, true, true);
    pod.machine = Some("m1".to_owned());
    assert_in_order(&world, &["start it again", "kubectl taint node m1", "is then lost", "delete pvc"]);
    assert!(message(&world.plan(), "Progressing").starts_with("demo-1 was deleted, but does not end"));
    world.observed.nodes.remove(&2);
    assert_harmless(&world, "kubectl taint node m1");
}

#[test]
fn a_volume_with_unknown_data_is_given_up_only_while_all_others_serve() {
    let mut world = World::serving();
    world.node(1).incarnation = 7;
    assert_in_order(&world, &["Put its old volume back", "is then lost", "delete pvc"]);
    world.observed.nodes.remove(&2);
    assert_harmless(&world, "Put its old volume back");
}

#[test]
fn two_copies_on_one_machine_are_a_risk_and_leave_the_cluster_ready() {
    let on = |machines: [&str; 3]| {
        let mut world = World::serving();
        (0..).zip(machines).for_each(|(ordinal, machine)| world.pod(ordinal).machine = Some(machine.to_owned()));
        world.plan()
    };
    assert_eq!(said(&on(["a", "b", "c"]), "AtRisk"), "False/CopiesSpread");
    let plan = on(["a", "b", "a"]);
    let reported = ["AtRisk", "Degraded", "Ready"].map(|kind| said(&plan, kind));
    assert_eq!(reported, ["True/QuorumAtRisk", "False/AsSpecified", "True/QuorumServing"]);
    assert!(message(&plan, "AtRisk").starts_with("If machine a is lost with demo-0, demo-2, 2 partitions"));
}

#[test]
fn a_damaged_copy_is_restored_again_or_given_up_with_consent() {
    let mut world = World::empty();
    world.cluster.spec.restore_from = Some("monday".to_owned());
    world.write_objects();
    let empty = world.observed.nodes.remove(&1).unwrap();
    world.observed.nodes.values_mut().for_each(|node| (node.state, node.layout_version) = ("restoring".to_owned(), 1));
    let pod = world.pod(1);
    (pod.stuck, pod.last_exit_code) = (Some("CrashLoopBackOff: back-off (last exit code 1)".to_owned()), Some(1));
    assert_in_order(&world, &["logs demo-1", "another name", "restoreAcceptsLoss", "delete pvc data-demo-1"]);
    let other = world.observed.nodes.remove(&2).unwrap();
    assert_harmless(&world, "another name");

    world.cluster.spec.restore_accepts_loss = true;
    world.observed.nodes.extend([(1, empty), (2, other)]);
    (world.pod(1).stuck, world.pod(1).last_exit_code) = (None, None);
    assert!(matches!(world.request(), Some(Request::Restore(request)) if request.accept_loss));
}

#[test]
fn a_volume_that_cannot_be_filled_is_named_with_the_failure_and_its_claim_stays() {
    let mut world = World::unclaimed();
    world.volume(0).source = Some("monday-0".to_owned());
    // Without a class in the spec, a claim without a source would be offered for deletion.
    world.cluster.spec.storage.class_name = None;
    world.write_objects();
    assert_harmless(&world, "The storage driver fills it from monday-0");
    (world.volume(0).has_failed, world.volume(0).last_event) = (true, Some("the snapshot is gone".to_owned()));
    assert_harmless(&world, "data-demo-0 (StorageClass gp3) has no volume: the snapshot is gone. If that lasts");
    assert_in_order(&world, &["the data behind monday-0", "restore again under another name"]);
}

#[test]
fn a_node_that_refuses_its_settings_may_be_too_old_for_them() {
    let mut world = stuck("CrashLoopBackOff: back-off (last exit code 2)");
    world.pod(1).last_exit_code = Some(2);
    assert_harmless(&world, "too old for a field such as spec.buckets, remove that field or set a newer spec.image");
}
