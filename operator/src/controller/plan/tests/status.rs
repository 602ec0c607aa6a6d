use driftkv_proto::v1::{DiskStatus, HintStatus, ReapBlocker, ReapStatus, RegionBlocker};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;

use super::{World, message, said};
use crate::controller::error::Error;
use crate::controller::plan::with_error;
use crate::crd::{ChaosPhase, ChaosState, Phase, ZoneSource};
use crate::spec::Mode;

#[test]
fn every_condition_is_about_the_generation_that_was_read() {
    for mut world in [World::empty(), World::serving(), World::outdated()] {
        world.cluster.metadata.generation = Some(9);
        let status = world.plan().status;
        let kinds: Vec<&str> = status.conditions.iter().map(|condition| condition.type_.as_str()).collect();
        assert_eq!(kinds, ["Available", "Progressing", "Degraded", "Ready"]);
        assert!(status.conditions.iter().all(|condition| condition.observed_generation == Some(9)));
        assert_eq!(status.observed_generation, 9);
    }
}

#[test]
fn a_settled_status_is_the_same_again() {
    let mut world = World::serving();
    world.remember();
    assert_eq!(Some(world.plan().status), world.cluster.status);
}

#[test]
fn the_time_of_a_transition_changes_only_with_the_condition() {
    let mut world = World::serving();
    world.remember();
    let long_ago = Time(Timestamp::from_second(5).unwrap());
    for condition in &mut world.cluster.status.as_mut().unwrap().conditions {
        condition.last_transition_time = long_ago.clone();
    }
    world.pod(0).is_ready = false;
    let status = world.plan().status;
    let time = |kind: &str| {
        let condition = status.conditions.iter().find(|condition| condition.type_ == kind);
        condition.unwrap().last_transition_time.clone()
    };
    assert_eq!(time("Available"), long_ago, "two of three still reach every quorum");
    assert_ne!(time("Ready"), long_ago);
}

#[test]
fn available_means_that_every_quorum_is_reached() {
    let mut world = World::serving();
    assert_eq!(said(&world.plan(), "Available"), "True/QuorumServing");
    world.pod(0).is_ready = false;
    assert_eq!(said(&world.plan(), "Available"), "True/QuorumServing");
    world.pod(1).is_ready = false;
    assert_eq!(said(&world.plan(), "Available"), "False/QuorumLost");
    assert_eq!(said(&World::empty().plan(), "Available"), "False/NotBootstrapped");
}

#[test]
fn under_a_leader_a_majority_is_needed_whatever_the_quorums_say() {
    let mut world = World::serving();
    (world.cluster.spec.mode, world.cluster.spec.allow_faults) = (Mode::Leader, true);
    (world.cluster.spec.read_quorum, world.cluster.spec.write_quorum) = (1, 1);
    world.write_objects();
    world.observed.layout.as_mut().unwrap().mode = driftkv_proto::v1::Mode::Leader.into();
    world.pod(0).is_ready = false;
    assert_eq!(said(&world.plan(), "Available"), "True/QuorumServing");
    world.pod(1).is_ready = false;
    assert_eq!(said(&world.plan(), "Available"), "False/QuorumLost");
}

#[test]
fn a_cluster_whose_leader_nobody_votes_for_is_ready_and_says_what_it_is() {
    let mut world = World::serving();
    (world.cluster.spec.mode, world.cluster.spec.allow_faults) = (Mode::Leader, true);
    world.cluster.spec.unsafe_leadership = true;
    world.write_objects();
    world.observed.layout.as_mut().unwrap().mode = driftkv_proto::v1::Mode::UnsafeLeader.into();
    assert_eq!(said(&world.plan(), "Ready"), "True/UnsafeLeadership");
}

#[test]
fn a_cluster_that_the_operator_cannot_reach_is_not_taken_for_one_that_does_not_serve() {
    let mut world = World::serving();
    world.remember();
    world.observed.layout = None;
    for ordinal in 0..3 {
        world.observed.nodes.remove(&ordinal);
        world.observed.silent.insert(ordinal, "no answer in 3 s".to_owned());
    }
    let plan = world.plan();
    assert_eq!(said(&plan, "Available"), "True/QuorumServing");
    assert_eq!(said(&plan, "Degraded"), "True/NodesSilent");
    assert_eq!(
        (said(&plan, "Progressing").as_str(), said(&plan, "Ready").as_str()),
        ("True/Recovering", "False/NodesSilent")
    );
    assert!(super::touches_nothing(&plan));
    assert_eq!(plan.status.layout_version, 1);
    world.pod(0).is_ready = false;
    world.pod(1).is_ready = false;
    assert_eq!(said(&world.plan(), "Available"), "False/QuorumLost");
}

#[test]
fn stand_ins_keep_a_sloppy_cluster_available() {
    let mut world = World::serving();
    let layout = world.observed.layout.as_mut().unwrap();
    (layout.replication_factor, layout.owners) = (1, vec![0, 1]);
    let spec = &mut world.cluster.spec;
    (spec.replication_factor, spec.read_quorum, spec.write_quorum) = (1, 1, 1);
    world.write_objects();
    world.pod(0).is_ready = false;
    assert_eq!(said(&world.plan(), "Available"), "True/QuorumServing");
    assert!(message(&world.plan(), "Available").contains("stand in"));
    world.cluster.spec.sloppy = false;
    assert_eq!(said(&world.plan(), "Available"), "False/QuorumLost");
}

#[test]
fn a_node_that_is_away_for_a_moment_is_recovering_and_for_long_is_degraded() {
    let mut world = World::serving();
    world.pod(1).is_ready = false;
    let plan = world.plan();
    assert_eq!(said(&plan, "Progressing"), "True/Recovering");
    assert_eq!(said(&plan, "Degraded"), "False/AsSpecified");
    assert_eq!(said(&plan, "Ready"), "False/Recovering");
    world.pod(1).is_late = true;
    let plan = world.plan();
    assert_eq!((said(&plan, "Degraded").as_str(), plan.status.phase), ("True/NodesNotReady", Phase::Running));
}

#[test]
fn a_pod_that_cannot_be_created_is_reported_with_the_reason() {
    for mut world in [World::empty(), World::serving()] {
        world.observed.pods.remove(&1);
        world.observed.nodes.remove(&1);
        assert_eq!(said(&world.plan(), "Degraded"), "False/AsSpecified", "it may be on its way");
        world.observed.absent.insert(1, "Kubernetes refuses it: exceeded quota".to_owned());
        let plan = world.plan();
        assert_eq!((said(&plan, "Degraded").as_str(), plan.status.phase), ("True/NodeStuck", Phase::Degraded));
        assert_eq!(message(&plan, "Degraded"), "demo-1 has no pod: Kubernetes refuses it: exceeded quota.");
        assert!(message(&plan, "Progressing").contains("exceeded quota"), "{}", message(&plan, "Progressing"));
    }
}

#[test]
fn a_pod_that_stays_away_for_unknown_reasons_is_reported_with_where_to_look() {
    let mut world = World::empty();
    world.observed.pods.clear();
    world.observed.nodes.clear();
    world.remember();
    assert_eq!(said(&world.plan(), "Degraded"), "False/AsSpecified");
    for condition in &mut world.cluster.status.as_mut().unwrap().conditions {
        condition.last_transition_time = Time(Timestamp::from_second(999_900).unwrap());
    }
    let plan = world.plan();
    assert_eq!(said(&plan, "Degraded"), "True/NodesNotReady");
    assert!(message(&plan, "Degraded").ends_with("kubectl -n db describe statefulset demo"));
}

#[test]
fn a_full_disk_is_reported_with_its_node_and_its_volume_until_it_has_space() {
    let mut world = World::serving();
    let disk = DiskStatus { bytes_free: 90 << 20, bytes_reserved: 102 << 20, is_full: true, ..DiskStatus::default() };
    world.node(1).disk = Some(disk.clone());
    let plan = world.plan();
    assert_eq!((said(&plan, "Degraded"), said(&plan, "Ready")), ("True/DiskFull".into(), "False/DiskFull".into()));
    assert_eq!((said(&plan, "Available").as_str(), plan.status.phase), ("True/QuorumServing", Phase::Degraded));
    let reported = message(&plan, "Degraded");
    assert!(reported.contains("demo-1 needs 102 MiB of free space on its volume data-demo-1"), "{reported}");
    world.node(1).disk = Some(DiskStatus { is_full: false, ..disk });
    assert_eq!(said(&world.plan(), "Degraded"), "False/AsSpecified");
}

#[test]
fn each_node_is_reported_with_what_others_owe_it() {
    let mut world = World::serving();
    world.node(0).hints.push(HintStatus { target: 101, hints: 3, ..HintStatus::default() });
    world.node(2).hints.push(HintStatus { target: 101, hints: 4, ..HintStatus::default() });
    world.node(1).version = "1.2.3".to_owned();
    world.node(1).partitions_owned = 2;
    let status = world.plan().status;
    let node = &status.nodes[1];
    assert_eq!((node.name.as_str(), node.state.as_str(), node.ready, node.hints_owed), ("demo-1", "serving", true, 7));
    assert_eq!((node.incarnation.as_deref(), node.zone.as_deref()), (Some("0000000000000065"), Some("zone-1")));
    assert_eq!((node.version.as_deref(), node.partitions), (Some("1.2.3"), 2));
    world.observed.nodes.remove(&1);
    world.pod(1).stuck = Some("ErrImagePull: x".to_owned());
    let node = &world.plan().status.nodes[1];
    assert_eq!((node.state.as_str(), node.incarnation.as_deref()), ("stuck", Some("0000000000000065")));
}

#[test]
fn the_count_of_hints_changes_when_it_has_doubled_or_halved() {
    let mut world = World::serving();
    for (hints, shown) in [(1, 1), (100, 100), (199, 100), (200, 200), (101, 200), (100, 100), (1, 1), (0, 0)] {
        world.node(0).hints = vec![HintStatus { target: 101, hints, ..HintStatus::default() }];
        let status = world.plan().status;
        assert_eq!(status.nodes[1].hints_owed, shown);
        world.cluster.status = Some(status);
    }
}

#[test]
fn where_zones_came_from_is_remembered() {
    let mut world = World::empty();
    world.observed.zones.get_mut(&1).unwrap().source = ZoneSource::NodeNames;
    world.remember();
    world.cluster.status.as_mut().unwrap().cluster_id = None;
    world.observed = World::serving().observed;
    assert_eq!(world.plan().status.zones_from, Some(ZoneSource::NodeNames));
}

#[test]
fn zones_of_data_that_was_adopted_are_reported_if_they_are_still_those_of_the_layout() {
    let mut world = World::serving();
    world.observed.zones = World::empty().observed.zones;
    assert_eq!(world.plan().status.zones_from, Some(ZoneSource::Nodes));
    world.observed.zones.get_mut(&2).unwrap().name = "elsewhere".to_owned();
    assert_eq!(world.plan().status.zones_from, None);
}

#[test]
fn an_error_is_reported_without_claiming_what_was_not_seen() {
    let now = Timestamp::from_second(7).unwrap();
    let last = World::serving().plan().status;
    let error = Error::Deadline { what: "list pods".to_owned() };
    let before = last.conditions.clone();
    let status = with_error(Some(2), &before, last, &error, now);
    let reported: Vec<String> =
        status.conditions.iter().map(|c| format!("{} {} {}", c.type_, c.status, c.reason)).collect();
    let expected = [
        "Available Unknown ApiUnavailable",
        "Progressing True ApiUnavailable",
        "Degraded True ApiUnavailable",
        "Ready False ApiUnavailable",
    ];
    assert_eq!(reported, expected);
    assert_eq!(status.observed_generation, 2);
    assert!(status.conditions.iter().all(|condition| condition.observed_generation == Some(2)));
}

#[test]
fn what_was_said_of_an_experiment_outlives_every_pass() {
    let mut world = World::serving();
    world.experiment(ChaosPhase::Active, ChaosState::Injected);
    world.cluster.metadata.generation = Some(2);
    let plan = world.plan();
    assert_eq!(said(&plan, "ChaosActive"), "True/ChaosInjected");
    assert_eq!(plan.status.chaos, world.cluster.status.as_ref().unwrap().chaos);
    let error = Error::Deadline { what: "x".to_owned() };
    let last = plan.status.conditions.clone();
    let failed = with_error(Some(2), &last, plan.status, &error, Timestamp::from_second(9).unwrap());
    assert!(failed.chaos.is_some(), "ids that were begun are not forgotten");
    let active = failed.conditions.iter().find(|condition| condition.type_ == "ChaosActive").unwrap();
    assert_eq!((active.reason.as_str(), active.observed_generation), ("ChaosInjected", Some(2)));
}

#[test]
fn a_region_that_blocks_keys_for_long_is_named_with_its_node() {
    let (mut world, members) = (World::serving(), vec!["us-2".to_owned()]);
    let regions = vec![RegionBlocker { name: "us".to_owned(), is_reachable: true, members, keys: 5, for_ms: 99_000 }];
    world.node(0).reaping = Some(ReapStatus { keys_waiting: 5, regions, ..ReapStatus::default() });
    assert_eq!(said(&world.plan(), "Reaping"), "False/MemberBlocks");
    assert!(message(&world.plan(), "Reaping").ends_with("The region us must agree, but it waits for its node us-2."));
}

#[test]
fn keys_that_wait_are_counted_roughly_and_a_member_that_blocks_them_for_long_is_named() {
    let plan = |keys_waiting, for_ms| {
        let mut world = World::serving();
        let blocked_by = vec![ReapBlocker { name: "demo-2".to_owned(), reason: "down".to_owned(), for_ms }];
        world.node(0).reaping = Some(ReapStatus { keys_waiting, blocked_by, ..ReapStatus::default() });
        world.plan()
    };
    assert!(plan(0, 99_000).status.conditions.iter().all(|condition| condition.type_ != "Reaping"));
    assert_eq!(said(&plan(120, 5_000), "Reaping"), "True/KeysWaiting");
    let blocked = plan(120, 99_000);
    assert_eq!(said(&blocked, "Reaping"), "False/MemberBlocks");
    let reported = message(&blocked, "Reaping");
    assert!(
        ["100 to 999 copies", "demo-2 is down", "data-demo-2"].iter().all(|part| reported.contains(part)),
        "{reported}"
    );
    assert_eq!(plan(950, 200_000).status, blocked.status);
}

#[test]
fn nobody_is_told_to_give_up_a_volume_for_reaping_while_two_members_are_away() {
    let mut world = World::serving();
    let blocked_by = vec![ReapBlocker { name: "demo-2".to_owned(), reason: "down".to_owned(), for_ms: 99_000 }];
    world.node(0).reaping = Some(ReapStatus { keys_waiting: 1, blocked_by, ..ReapStatus::default() });
    world.observed.nodes.retain(|ordinal, _| *ordinal == 0);
    let plan = world.plan();
    assert!(message(&plan, "Reaping").ends_with("Bring it back."), "{}", message(&plan, "Reaping"));
}
