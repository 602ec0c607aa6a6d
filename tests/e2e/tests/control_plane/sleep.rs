//! Puts a cluster to sleep and wakes it, with a fault at each call of the operator.
//! Invariant: the same nodes wake on the same claims, although claims are deleted when the cluster shrinks.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::json;

use driftkv_operator::crd::Phase;

use crate::plane::Plane;
use crate::site::{IMAGES, TestCluster};
use crate::storage::{api_of, settle, uids};
use crate::wire::Fault;

/// Tries it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    let mut site = TestCluster::new(&plane.client().await, "sleep").await;
    site.create_with(IMAGES[0], json!({"storage": {"deleteWhenScaled": true}})).await;
    settle(&site).await;
    site.nodes.allow_sleep();
    let (before, mut faults) = (identity(&site).await, 0);
    for fault in [Fault::Refusal(500), Fault::CrashAfter] {
        for (asleep, phase, pods) in [(true, Phase::Asleep, 0), (false, Phase::Running, 3)] {
            site.change(json!({"spec": {"asleep": asleep}})).await;
            faults += site.stumble(fault).await.len();
            settle(&site).await;
            let status = site.get().await.unwrap().status.unwrap();
            assert_eq!((status.phase, uids(&site).await.len()), (phase, pods), "{fault}");
            assert_eq!(identity(&site).await, before, "{fault}");
        }
    }
    assert_eq!(site.nodes.formation().0, [1, 1, 1], "no node was bootstrapped again");
    format!("a cluster slept and woke twice on its claims, with {faults} faults")
}

/// The id of the cluster, the UIDs of its claims, and those that the status remembers.
async fn identity(site: &TestCluster) -> Vec<Option<String>> {
    let status = site.get().await.unwrap().status.unwrap();
    let claims = api_of::<PersistentVolumeClaim>(site).list(&ListParams::default()).await.expect("the claims");
    let claims = claims.iter().filter(|claim| claim.owner_references().is_empty()).map(ResourceExt::uid);
    claims.chain(status.nodes.into_iter().map(|node| node.claim_uid)).chain([status.cluster_id]).collect()
}
