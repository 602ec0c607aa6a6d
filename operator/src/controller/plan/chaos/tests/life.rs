//! The life of an experiment, with restarts, refusals, silent nodes, changes, and crashes of the
//! operator.

use driftkv_proto::v1::FaultStatus;

use super::{Act, CRASH, DELAY, Fixture, cleared, condition, injected, message};
use crate::crd::{ChaosPhase, ChaosState};

#[test]
fn a_look_at_what_goes_on_writes_nothing_and_counters_are_written_now_and_then() {
    let mut fixture = Fixture::active(DELAY);
    assert_eq!(condition(&fixture.reconcile()), "True/ChaosInjected");
    let written = fixture.recorded.clone();
    for node in fixture.nodes.values_mut() {
        node.faults.as_mut().unwrap().experiments[0].faults[0].seen = 50;
    }
    fixture.advance(4);
    let plan = fixture.reconcile();
    assert_eq!((plan.status, plan.acts), (written, vec![]));
    fixture.advance(1);
    fixture.reconcile();
    assert_eq!(fixture.target("demo-3").seen, 50);
}

#[test]
fn an_operator_that_dies_before_it_wrote_what_it_did_finds_it_done() {
    let mut fixture = Fixture::new(DELAY);
    fixture.reconcile();
    let begun = fixture.recorded.clone();
    for act in fixture.reconcile().acts {
        fixture.apply(&act);
    }
    fixture.recorded = begun.clone();
    fixture.advance(9);
    let plan = fixture.reconcile();
    assert_eq!((plan.acts.len(), condition(&plan).as_str()), (0, "True/ChaosInjected"));
    assert_eq!(fixture.recorded.as_ref().unwrap().ends_at, begun.unwrap().ends_at, "and not for longer");
}

#[test]
fn an_experiment_that_one_node_refuses_is_cleared_at_the_other_nodes() {
    let mut fixture = Fixture::new(DELAY);
    fixture.reconcile();
    for act in &fixture.reconcile().acts[..4] {
        fixture.apply(act);
    }
    fixture.refusals = [("demo-4".to_owned(), "no room".to_owned())].into();
    let plan = fixture.reconcile();
    assert_eq!((cleared(&plan), condition(&plan).as_str()), (4, "Unknown/ChaosRefused"));
    // The next pass does not know the refusal, but it knows what was recorded.
    fixture.refusals.clear();
    for act in plan.acts {
        fixture.apply(&act);
    }
    let plan = fixture.reconcile();
    assert_eq!((injected(&plan), condition(&plan).as_str()), (0, "False/ChaosRefused"));
    assert!(message(&plan).contains("demo-4 refused it: no room"), "{}", message(&plan));
    assert_eq!(fixture.target("demo-4").state, ChaosState::Failed);
}

#[test]
fn a_silent_node_is_asked_again_and_one_that_restarted_is_left_out() {
    let mut fixture = Fixture::new(DELAY);
    fixture.silence("demo-2");
    fixture.reconcile();
    let plan = fixture.reconcile();
    assert_eq!(injected(&plan), 4);
    for act in plan.acts {
        fixture.apply(&act);
    }
    let plan = fixture.reconcile();
    assert_eq!(condition(&plan), "True/ChaosInjected");
    assert!(message(&plan).contains("at 4 of 5 nodes") && message(&plan).contains("demo-2: it does not answer"));
    fixture.node("demo-2").faults = Ok(FaultStatus { is_allowed: true, ..FaultStatus::default() });
    let plan = fixture.reconcile();
    assert_eq!(injected(&plan), 1);
    fixture.apply(&plan.acts[0]);
    fixture.reconcile();
    fixture.node("demo-0").faults = Ok(FaultStatus { is_allowed: true, ..FaultStatus::default() });
    assert_eq!(injected(&fixture.reconcile()), 0, "it restarted");
    assert_eq!(fixture.target("demo-0").state, ChaosState::Recovered);
}

#[test]
fn a_removed_or_changed_annotation_ends_it_and_the_next_begins_only_then() {
    for next in [None, Some(DELAY.replace("slow", "next")), Some("{for".to_owned())] {
        let mut fixture = Fixture::active(DELAY);
        fixture.silence("demo-1");
        fixture.annotation = next.clone();
        let plan = fixture.reconcile();
        assert_eq!((cleared(&plan), injected(&plan)), (4, 0), "{next:?}");
        for act in plan.acts {
            fixture.apply(&act);
        }
        let plan = fixture.reconcile();
        assert_eq!(condition(&plan), "Unknown/ChaosEnding", "demo-1 does not answer: {next:?}");
        assert_eq!(fixture.recorded.as_ref().unwrap().id, "slow");
        fixture.put("demo-1", "active");
        assert_eq!(cleared(&fixture.reconcile()), 1, "as soon as it answers");
        fixture.put("demo-1", "cleared");
        assert_eq!(condition(&fixture.reconcile()), "False/ChaosCleared");
        let expected = match &next {
            None => "False/ChaosCleared",
            Some(text) if text.len() > 10 => "Unknown/ChaosRequested",
            Some(_) => "False/ChaosInvalid",
        };
        assert_eq!(condition(&fixture.reconcile()), expected);
    }
}

#[test]
fn nodes_end_it_by_themselves_and_are_told_only_if_they_do_not() {
    let mut fixture = Fixture::active(DELAY);
    fixture.advance(60);
    assert_eq!(fixture.reconcile().acts, []);
    assert_eq!(fixture.recorded.as_ref().unwrap().phase, ChaosPhase::Ended);
    fixture.advance(1);
    assert_eq!(cleared(&fixture.reconcile()), 5);
}

#[test]
fn a_kill_is_written_down_with_its_uid_before_it_is_done_and_done_once() {
    let mut fixture = Fixture::new(CRASH);
    fixture.reconcile();
    assert_eq!(fixture.reconcile().acts, [], "not before its time, and nothing for the nodes to do");
    fixture.advance(10);
    let plan = fixture.reconcile();
    assert_eq!((plan.acts.len(), plan.again), (0, Some(super::super::SOON)), "only written down");
    let plan = fixture.reconcile();
    assert_eq!(plan.acts, [Act::Kill { pod: "demo-1".to_owned(), uid: "pod-1".to_owned() }]);
    fixture.apply(&plan.acts[0]);
    let plan = fixture.reconcile();
    assert_eq!((condition(&plan).as_str(), plan.acts.len()), ("True/ChaosInjected", 0), "it is on its way");
    let view = fixture.node("demo-1");
    (view.uid, view.is_terminating) = ("pod-1b".to_owned(), false);
    assert_eq!(fixture.reconcile().acts, [], "its successor is another pod");
    fixture.node("demo-1").is_ready = true;
    fixture.reconcile();
    assert_eq!(fixture.recorded.as_ref().unwrap().kills[0].state, ChaosState::Recovered);
    fixture.advance(50);
    assert_eq!(condition(&fixture.reconcile()), "False/ChaosEnded");
}

#[test]
fn a_recorded_kill_spares_a_newer_pod_of_the_same_name() {
    let mut fixture = Fixture::new(CRASH);
    fixture.reconcile();
    fixture.advance(10);
    fixture.reconcile();
    fixture.node("demo-1").uid = "pod-1b".to_owned();
    assert_eq!(fixture.reconcile().acts, []);
    fixture.annotation = None;
    fixture.advance(1);
    assert_eq!(fixture.reconcile().acts, [], "and nobody is killed after the end");
}

#[test]
fn what_nodes_get_has_no_kill_in_it() {
    let both = "{id: both, for: 60s, faults: [{kind: crash, node: demo-1}, {kind: delay, between: [demo-0, demo-2], mean: 5ms}]}";
    let mut fixture = Fixture::new(both);
    fixture.reconcile();
    let plan = fixture.reconcile();
    let texts: Vec<&String> =
        plan.acts.iter().filter_map(|act| if let Act::Inject { text, .. } = act { Some(text) } else { None }).collect();
    assert_eq!(texts.len(), 5);
    assert!(texts.iter().all(|text| text.contains("delay") && !text.contains("crash") && text.contains("id: both")));
}
