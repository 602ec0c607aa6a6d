//! Stories in the model that need more than two of the usual operations.

use driftkv_operator::credentials::{REDIS_URL, database_in};
use serde_json::{Value, json};

use crate::operations::{Action, Operation};
use crate::run::{ORIGINAL, Run, Start};
use crate::world::{CLUSTERS, Outage, PODS, SECRETS, condition};

async fn secured() -> Run {
    Run::settled(Start::of(Operation::Rotate, Operation::Rotate)).await
}

#[tokio::test]
async fn the_admin_token_is_revoked_beside_a_pending_pod() {
    let mut run = secured().await;
    let old = run.world().secret("demo-admin").unwrap().get("token").unwrap().to_owned();
    let accepting = |run: &Run| {
        let world = run.world();
        world.nodes.processes.values().map(|process| process.mount.accepted.contains(&old)).collect::<Vec<_>>()
    };
    run.world().outage = Some(Outage::Scheduling);
    run.world().delete(PODS, "demo-2");
    assert_eq!(run.rest().await, Ok(()));
    assert_eq!(accepting(&run), [true; 2]);

    run.world().merge(SECRETS, "demo-admin", &json!({"metadata": {"annotations": {"driftkv.io/rotate": "now"}}}));
    assert_eq!(run.rest().await, Ok(()));
    assert_eq!(accepting(&run), [false; 2]);
    assert_eq!(condition(&run.world().get(CLUSTERS, ORIGINAL).unwrap(), "Secured")["status"], "True");

    run.world().outage = None;
    assert_eq!(run.rest().await, Ok(()));
    assert_eq!(accepting(&run), [false; 3]);
}

/// Sets these annotations, whose names lack their prefix. Returns the condition once nothing moves.
async fn annotate(run: &mut Run, annotations: Value) -> String {
    let named =
        annotations.as_object().unwrap().iter().map(|(name, it)| (format!("chaos.driftkv.io/{name}"), it.clone()));
    run.world().perform(ORIGINAL, &Action::Chaos(named.collect()));
    assert_eq!(run.rest().await, Ok(()));
    condition(&run.world().get(CLUSTERS, ORIGINAL).unwrap(), "ChaosActive").to_string()
}

#[tokio::test]
async fn short_annotations_run_once_for_each_time_that_they_are_set() {
    let mut run = secured().await;
    for (annotations, runs) in [
        (json!({"latency": "100ms", "drop": "5%", "for": "10s"}), 1),
        (json!({"drop": null}), 1),
        (json!({"latency": null}), 1),
        (json!({"latency": "100ms"}), 2),
        (json!({"latency": "200ms"}), 3),
        (json!({"for": null}), 3),
    ] {
        let said = annotate(&mut run, annotations.clone()).await;
        assert!(said.contains("ChaosEnded"), "{annotations}: {said}");
        assert_eq!(run.world().nodes.processes["demo-1"].experiments.len(), runs, "{annotations}");
    }
}

#[tokio::test]
async fn a_wrong_short_annotation_says_what_is_right_until_it_is_removed() {
    let mut run = secured().await;
    for (name, value, words) in [
        ("latency", "100", "latency is wrong"),
        ("latency", "1ms, law: pareto", "latency is wrong"),
        ("latency", "", "latency is wrong"),
        ("drop", "5", "drop is wrong"),
        ("drop", "1", "every message"),
        ("for", "2h", "for is wrong"),
        ("for", "2m", "needs a latency or a drop"),
        ("delay", "1s", "no annotation chaos.driftkv.io/delay"),
    ] {
        let said = annotate(&mut run, json!({name: value})).await;
        assert!(["ChaosInvalid", words, "latency=100ms"].iter().all(|part| said.contains(part)), "{said}");
        assert_eq!(annotate(&mut run, json!({name: null})).await, "null");
    }
    let whole = "{id: whole, for: 10s, faults: [{kind: pause, node: demo-0, down: 1s}]}";
    let said = annotate(&mut run, json!({"experiment": whole, "latency": "1ms"})).await;
    assert!(said.contains("ChaosEnded") && said.contains("Ignored: chaos.driftkv.io/latency"), "{said}");
    assert_eq!(Vec::from_iter(run.world().nodes.processes["demo-1"].experiments.keys()), ["whole"]);
}

#[tokio::test]
async fn a_user_returns_to_its_database_after_an_old_manifest_and_can_be_moved() {
    let mut run = secured().await;
    let url = |run: &Run| database_in(run.world().secret("demo-user-app")?.get(REDIS_URL)?);
    let mut both = json!({"databases": [{"number": 0, "bucket": "a", "allow": []}, {"number": 1, "bucket": "sessions", "allow": []}]});
    for (redis, expected) in [(Value::Null, None), (both.clone(), Some(1))] {
        run.world().perform(ORIGINAL, &Action::Spec(json!({"redis": redis})));
        assert_eq!((run.rest().await, url(&run)), (Ok(()), expected));
    }
    for (users, reason, expected) in
        [(json!(["ap"]), "InvalidSpec", 1), (json!(["app"]), "AsSpecified", 0), (json!([]), "AsSpecified", 0)]
    {
        both["databases"][0]["defaultFor"] = users;
        run.world().perform(ORIGINAL, &Action::Spec(json!({"redis": both})));
        assert_eq!((run.rest().await, url(&run)), (Ok(()), Some(expected)));
        assert_eq!(condition(&run.world().get(CLUSTERS, ORIGINAL).unwrap(), "Degraded")["reason"], reason);
    }
}

#[tokio::test]
async fn a_target_is_refused_whichever_member_holds_the_keys() {
    let mut run = secured().await;
    for (done, bucket) in ["demo-0", "demo-1", "demo-2"].into_iter().enumerate() {
        for has_consent in [false, true] {
            let cache = json!({"name": bucket, "evictAbove": {"keys": 5, "includeExisting": has_consent}});
            run.world().perform(ORIGINAL, &Action::Bucket(cache));
            assert_eq!(run.rest().await, Ok(()));
            let caches = run.world().nodes.disk(bucket).layout.as_ref().unwrap().caches.len();
            assert_eq!(caches, done + usize::from(has_consent), "{bucket}");
        }
    }
}
