//! Nodes that convert their data for a long time, or cannot convert it.

use driftkv_proto::Opening;

use super::{World, message, replaced, said, touches_nothing};
use crate::crd::Phase;

const PROGRESS: &str = "converting the data: copying, 42%";

/// A rollout whose first pod has been replaced, is late, and answers with this error.
fn rolling(error: impl std::fmt::Display) -> World {
    let mut world = World::outdated();
    world.remember();
    world.observed.nodes.remove(&2);
    world.observed.silent.insert(2, format!("10.0.0.2:7402: not ready: {error}"));
    let pod = world.pod(2);
    (pod.revision, pod.is_ready, pod.is_late) = ("r1".to_owned(), false, true);
    world
}

/// The node in the last pod has ended with the code 4.
fn end(world: &mut World) {
    world.observed.silent.insert(2, "connection refused".to_owned());
    let pod = world.pod(2);
    (pod.last_exit_code, pod.stuck) = (Some(4), Some("CrashLoopBackOff: back-off (last exit code 4)".to_owned()));
}

#[test]
fn a_node_that_converts_is_awaited_with_its_progress_and_is_no_problem() {
    let mut world = rolling(Opening::UnderWay(PROGRESS.to_owned()));
    // An earlier attempt lacked space.
    world.pod(2).last_exit_code = Some(4);
    let plan = world.plan();
    assert!(touches_nothing(&plan));
    assert_eq!((said(&plan, "Degraded").as_str(), plan.status.phase), ("False/AsSpecified", Phase::Updating));
    assert!(message(&plan, "Progressing").contains(&format!("demo-2 is not ready ({PROGRESS})")));
    assert_eq!(plan.status.nodes[2].state, "opening");
    (0..2).for_each(|ordinal| world.pod(ordinal).revision = "r1".to_owned());
    assert_eq!(message(&world.plan(), "Progressing"), format!("Not ready: demo-2 ({PROGRESS})."));
}

#[test]
fn a_silent_node_of_an_older_image_is_late_as_before() {
    let plan = rolling("no answer in 3 s").plan();
    assert_eq!(
        (said(&plan, "Degraded").as_str(), plan.status.nodes[2].state.as_str()),
        ("True/NodesNotReady", "silent")
    );
}

#[test]
fn the_messages_of_a_node_that_cannot_convert_outlast_its_process() {
    let mut world = rolling(Opening::CannotConvert("it needs 3 GiB more".to_owned()));
    let reported = "demo-2 cannot convert its data, and has changed nothing: it needs 3 GiB more";
    for _ in 0..3 {
        let plan = world.plan();
        assert_eq!(
            (said(&plan, "Degraded").as_str(), message(&plan, "Degraded").as_str()),
            ("True/CannotConvert", reported)
        );
        assert!(touches_nothing(&plan));
        world.remember();
        end(&mut world);
    }
}

#[test]
fn the_rollout_stops_at_a_node_that_cannot_convert_until_the_spec_changes() {
    let mut world = rolling("");
    end(&mut world);
    assert!(message(&world.plan(), "Degraded").ends_with("kubectl -n db logs demo-2"));
    world.pod(0).stuck = Some("CrashLoopBackOff".to_owned());
    assert!(touches_nothing(&world.plan()), "not even a sick pod is replaced");
    world.pod(0).stuck = None;
    world.pod(2).revision = "r0".to_owned();
    assert_eq!(replaced(&world.plan()), Some("demo-2"));
}

#[test]
fn an_exit_code_is_forgotten_once_the_node_serves() {
    let mut world = World::serving();
    world.pod(2).last_exit_code = Some(4);
    assert_eq!(said(&world.plan(), "Degraded"), "False/AsSpecified");
}
