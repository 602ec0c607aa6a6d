//! Stories in the model that need more than two of the usual operations.

use serde_json::json;

use crate::operations::Operation;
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

#[tokio::test]
async fn the_operator_rests_while_the_annotation_of_an_experiment_stays() {
    let mut run = secured().await;
    run.world().nodes.has_experiment = true;
    let annotations =
        json!({"chaos.driftkv.io/experiment": "{id: one, for: 5s, faults: [{kind: pause, node: demo-0, down: 1s}]}"});
    run.world().merge(CLUSTERS, ORIGINAL, &json!({"metadata": {"annotations": annotations}}));
    assert_eq!(run.rest().await, Ok(()));
    assert_eq!(condition(&run.world().get(CLUSTERS, ORIGINAL).unwrap(), "ChaosActive")["reason"], "ChaosNotPermitted");
}
