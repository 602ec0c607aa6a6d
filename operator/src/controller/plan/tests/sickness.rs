//! Conditions, the disruption budget and rollouts beside nodes that are full, cut off or stalled.

use driftkv_proto::v1::{DiskStatus, Health};

use super::{World, message, replaced, said};

/// A node of release 0.4.0 says only this, and stays ready.
fn fill(world: &mut World, ordinal: u32) {
    world.node(ordinal).disk = Some(DiskStatus { is_full: true, ..DiskStatus::default() });
}

#[test]
fn available_and_the_budget_count_the_nodes_that_work() {
    let mut world = World::serving();
    for (ordinal, available, is_protected) in [(0, "True", true), (1, "False", true), (2, "False", false)] {
        fill(&mut world, ordinal);
        let plan = world.plan();
        assert!(said(&plan, "Available").starts_with(available));
        assert!(message(&plan, "Available").ends_with(&format!("demo-{ordinal} has a full disk.")));
        assert_eq!(world.shape().forbids_evictions, is_protected);
    }
}

#[test]
fn a_node_that_drains_is_named_for_its_sickness_and_needs_no_other_budget() {
    let mut world = World::serving();
    (world.pod(1).is_ready, world.pod(1).is_late) = (false, true);
    world.node(1).set_health(Health::CutOff);
    assert_eq!(said(&world.plan(), "Degraded"), "True/NodeCutOff");
    assert!(!world.shape().forbids_evictions);
    world.observed.nodes.remove(&1);
    world.observed.silent.insert(1, Health::STALLED_ERROR.to_owned());
    assert_eq!(said(&world.plan(), "Degraded"), "True/DiskStalled");
}

#[test]
fn a_rollout_takes_sick_nodes_first_and_no_healthy_one_beside_them() {
    let mut world = World::outdated();
    (0..2).for_each(|ordinal| fill(&mut world, ordinal));
    world.pod(1).is_ready = false;
    world.write_objects();
    let revision = World::serving().pod(0).revision.clone();
    for ordinal in [1, 0] {
        assert_eq!(replaced(&world.plan()), Some(format!("demo-{ordinal}").as_str()));
        world.pod(ordinal).revision.clone_from(&revision);
    }
    let plan = world.plan();
    assert_eq!(replaced(&plan), None);
    assert!(message(&plan, "Progressing").ends_with("demo-2 is next, but demo-0 has a full disk."));
}

#[test]
fn a_ready_pod_that_nobody_reaches_counts_as_cut_off() {
    let mut world = World::serving();
    world.observed.nodes.remove(&1);
    world.observed.silent.insert(1, "timed out".to_owned());
    world.peer(0, 1).is_reachable = false;
    assert!(!world.shape().forbids_evictions);
    world.peer(2, 1).is_reachable = false;
    assert_eq!(said(&world.plan(), "Degraded"), "True/NodeCutOff");
    assert!(world.shape().forbids_evictions);
}

#[test]
fn a_full_node_is_restarted_only_while_the_others_can_take_its_reads() {
    let mut world = World::outdated();
    (0..3).for_each(|ordinal| fill(&mut world, ordinal));
    world.pod(2).revision = World::serving().pod(0).revision.clone();
    assert_eq!(replaced(&world.plan()), Some("demo-1"));
    world.peer(2, 0).anti_entropy_rounds = 0;
    assert!(message(&world.plan(), "Progressing").contains("demo-2 has not compared"));
    world.node(2).set_health(Health::CutOff);
    assert!(message(&world.plan(), "Progressing").ends_with("demo-2 is cut off."));
}

#[test]
fn an_operator_beside_the_cut_off_node_does_not_blame_the_others() {
    let mut world = World::outdated();
    world.node(0).set_health(Health::CutOff);
    world.pod(0).revision = World::serving().pod(0).revision.clone();
    for ordinal in [1, 2] {
        world.observed.nodes.remove(&ordinal);
        world.peer(0, ordinal).is_reachable = false;
    }
    world.write_objects();
    assert!(world.shape().forbids_evictions);
    assert!(said(&world.plan(), "Available").starts_with("True"));
    assert_eq!(replaced(&world.plan()), None);
}
