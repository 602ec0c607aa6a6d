//! The rules for a chaos annotation, one by one (docs/operator.md, section "Experiments"). The
//! tests of rollouts and of `life` cover the last two.

use driftkv_proto::v1::FaultStatus;

use super::{CRASH, CUT, DELAY, Fixture, condition, injected, message};
use crate::crd::{ChaosPhase, ChaosState};

#[test]
fn one_value_is_all_there_is_and_nothing_is_half_applied() {
    let mut fixture = Fixture::new(DELAY);
    assert_eq!(condition(&fixture.reconcile()), "Unknown/ChaosRequested");
    let plan = fixture.reconcile();
    assert_eq!((injected(&plan), plan.acts.len()), (5, 5), "all nodes get the same, or none");
    let texts: std::collections::BTreeSet<String> = plan.acts.iter().map(|act| format!("{act:?}")).collect();
    assert_eq!(texts.len(), 5);
}

#[test]
fn it_always_expires_and_whoever_comes_late_gets_only_what_is_left() {
    let mut fixture = Fixture::new(DELAY);
    fixture.reconcile();
    let recorded = fixture.recorded.clone().unwrap();
    assert_eq!(recorded.ends_at.0.duration_since(recorded.started_at.0).as_secs(), 60);
    for node in ["demo-1", "demo-2", "demo-3", "demo-4"] {
        fixture.silence(node);
    }
    fixture.advance(41);
    let plan = fixture.reconcile();
    let super::Act::Inject { left_ms, .. } = &plan.acts[0] else { panic!("{plan:?}") };
    assert_eq!((plan.acts.len(), *left_ms), (1, 19_000));
    fixture.advance(19);
    assert_eq!(fixture.reconcile().acts, [], "too late to begin");
    assert_eq!(fixture.recorded.as_ref().unwrap().phase, ChaosPhase::Ended);
}

#[test]
fn whatever_is_not_understood_injects_nothing_and_names_line_and_column() {
    for (text, expected) in [
        ("{for: 60s", "line 1, column"),
        ("for: 60s\nfaults:\n- {kind: explode, node: demo-0}\n", "line 3, column 10"),
        ("for: 60s\nfaults:\n- {kind: pause, node: demo-0, down: 1s, colour: red}\n", "line 3"),
        ("for: 61m\nfaults: [{kind: pause, node: demo-0, down: 1s}]\n", "line 1, column 6: `for`: 61m is over the cap"),
        ("faults: [{kind: pause, node: demo-0, down: 1s}]\n", "for"),
        ("for: 60s\nfaults: [{kind: pause, node: demo-9, down: 1s}]\n", "line 2, column 30: no such node: demo-9"),
        ("for: 60s\nfaults: [{kind: wipe, node: demo-0}]\n", "line 2, column 17: kind wipe is not supported"),
    ] {
        let mut fixture = Fixture::new(text);
        let plan = fixture.reconcile();
        assert_eq!(condition(&plan), "False/ChaosInvalid", "{text}");
        assert!(message(&plan).contains(expected), "{text}: {}", message(&plan));
        assert!(message(&plan).starts_with("Nothing was injected"), "{}", message(&plan));
        assert_eq!((fixture.recorded.clone(), plan.acts), (None, vec![]), "{text}");
    }
}

#[test]
fn each_missing_consent_is_named_and_all_of_them_at_once() {
    let mut fixture = Fixture::new(DELAY);
    fixture.missing = vec!["one is missing".to_owned(), "two is missing".to_owned()];
    fixture.node("demo-3").faults = Ok(FaultStatus::default());
    let plan = fixture.reconcile();
    assert_eq!(condition(&plan), "False/ChaosNotPermitted");
    for missing in ["one is missing", "two is missing", "demo-3 was not started with spec.allowFaults yet"] {
        assert!(message(&plan).contains(missing), "{}", message(&plan));
    }
    assert!(fixture.recorded.is_none() && plan.acts.is_empty());
    fixture.missing.clear();
    fixture.node("demo-3").faults = Ok(FaultStatus { is_allowed: true, ..FaultStatus::default() });
    assert_eq!(condition(&fixture.reconcile()), "Unknown/ChaosRequested", "as soon as all are there");
}

#[test]
fn a_consent_that_is_withdrawn_ends_it() {
    let mut fixture = Fixture::active(DELAY);
    fixture.missing = vec!["namespace db has no label".to_owned()];
    let plan = fixture.reconcile();
    assert_eq!((super::cleared(&plan), injected(&plan)), (5, 0));
    fixture.put_all("cleared");
    let plan = fixture.reconcile();
    assert_eq!(condition(&plan), "False/ChaosCleared");
    assert!(message(&plan).contains("no label"), "{}", message(&plan));
}

#[test]
fn more_nodes_than_a_quorum_survives_are_disturbed_only_if_it_says_so() {
    let two = "{for: 60s, faults: [{kind: pause, node: demo-0, down: 1s}, {kind: crash, node: demo-1}]}";
    for text in [CUT, two] {
        let mut fixture = Fixture::new(text);
        let plan = fixture.reconcile();
        assert_eq!(condition(&plan), "False/ChaosBlastRadius", "{text}");
        assert!(message(&plan).contains("disturbs 2 nodes (demo-0, demo-1)"), "{}", message(&plan));
        assert!(fixture.recorded.is_none());
        fixture.annotation = Some(text.replacen("for:", "allowQuorumLoss: true, for:", 1));
        assert_eq!(condition(&fixture.reconcile()), "Unknown/ChaosRequested");
    }
}

#[test]
fn nodes_that_are_away_already_count_as_disturbed() {
    let mut fixture = Fixture::new(CRASH);
    fixture.node("demo-4").is_ready = false;
    let plan = fixture.reconcile();
    assert_eq!(condition(&plan), "False/ChaosBlastRadius");
    assert!(message(&plan).contains("not ready: demo-4"), "{}", message(&plan));
    fixture.nodes.remove("demo-1");
    (fixture.node("demo-4").is_ready, fixture.node("demo-4").is_full) = (true, true);
    assert_eq!(condition(&fixture.reconcile()), "False/ChaosBlastRadius");
    fixture.node("demo-4").is_full = false;
    assert_eq!(
        condition(&fixture.reconcile()),
        "Unknown/ChaosRequested",
        "the one that is away is the one it would disturb"
    );
    let mut fixture = Fixture::new(DELAY);
    fixture.silence("demo-4");
    assert_eq!(condition(&fixture.reconcile()), "Unknown/ChaosRequested", "a delay takes nothing from what is left");
}

#[test]
fn every_target_is_reported_with_counters_and_the_seed() {
    let mut fixture = Fixture::active(DELAY);
    assert_eq!(fixture.states(), [ChaosState::Injected; 5]);
    assert_eq!(fixture.recorded.as_ref().unwrap().seed, "7");
    fixture.silence("demo-2");
    fixture.advance(61);
    for node in ["demo-0", "demo-1", "demo-3", "demo-4"] {
        fixture.put(node, "expired");
    }
    let plan = fixture.reconcile();
    assert_eq!(condition(&plan), "Unknown/ChaosEnding", "one has not said so");
    assert_eq!((fixture.target("demo-0").state, fixture.target("demo-0").delayed), (ChaosState::Recovered, 9));
    fixture.advance(5);
    let plan = fixture.reconcile();
    assert_eq!((condition(&plan).as_str(), fixture.target("demo-2").state), ("False/ChaosEnded", ChaosState::Failed));
    assert!(message(&plan).contains("demo-2: its own clock has ended it"), "{}", message(&plan));
}

#[test]
fn an_id_is_begun_once_whatever_becomes_of_the_annotation() {
    let mut fixture = Fixture::active(DELAY);
    fixture.advance(61);
    fixture.put_all("expired");
    assert_eq!(condition(&fixture.reconcile()), "False/ChaosEnded");
    let again = |fixture: &mut Fixture, text: Option<&str>| {
        fixture.annotation = text.map(str::to_owned);
        let plan = fixture.reconcile();
        assert_eq!(plan.acts, []);
        condition(&plan)
    };
    assert_eq!(again(&mut fixture, Some(DELAY)), "False/ChaosEnded", "the same is left alone");
    assert_eq!(
        again(&mut fixture, Some(&DELAY.replace("{id", "{ id"))),
        "False/ChaosEnded",
        "also written differently"
    );
    assert_eq!(again(&mut fixture, None), "False/ChaosEnded");
    assert_eq!(again(&mut fixture, Some(DELAY)), "False/ChaosEnded", "and when it comes back");
    assert_eq!(again(&mut fixture, Some(&DELAY.replace("60s", "50s"))), "False/ChaosIdUsed");
    assert_eq!(again(&mut fixture, Some(&DELAY.replace("slow", "other"))), "Unknown/ChaosRequested");
    fixture.annotation = None;
    fixture.reconcile();
    assert_eq!(again(&mut fixture, Some(DELAY)), "False/ChaosIdUsed", "an older one is remembered too");
}

#[test]
fn so_many_old_ids_are_kept_and_no_more() {
    let mut fixture = Fixture::new(DELAY);
    for nth in 0..40 {
        fixture.annotation = Some(DELAY.replace("slow", &format!("slow-{nth}")));
        assert_eq!(condition(&fixture.reconcile()), "Unknown/ChaosRequested");
        fixture.annotation = None;
        fixture.reconcile();
    }
    let past = &fixture.recorded.as_ref().unwrap().past_ids;
    assert_eq!((past.len(), past[0].as_str(), past[31].as_str()), (32, "slow-7", "slow-38"));
}
