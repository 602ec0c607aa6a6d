//! Grows, shrinks, heals, enlarges and backs up a cluster, and fails each call of the operator once.
//! After each call that changes something, the operator also crashes once.
//! Invariant: the cluster ends Ready with the members of its spec, and the operator deletes no pod.
//! Not here: real nodes and their data (`make e2e`).

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{DeleteParams, ListParams, ObjectMeta, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};

use crate::driver;
use crate::plane::Plane;
use crate::share::Share;
use crate::site::{IMAGES, Journey, TestCluster};
use crate::storage::{api_of, settle, uids, until};
use crate::wire::{Call, Fault};

/// What happens to a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Grow,
    Shrink,
    LoseVolume,
    Enlarge,
    BackUp,
}

/// Each of these can be repeated on one cluster.
const ROUNDS: [&[Change]; 4] =
    [&[Change::Grow, Change::Shrink], &[Change::LoseVolume], &[Change::Enlarge], &[Change::BackUp]];

/// Tries all of it. Panics if something is wrong.
pub async fn all(plane: &Plane) -> String {
    driver::install(plane);
    let client = plane.client().await;
    deletes_claims_only_of_nodes_that_left(&client).await;
    let workers = ROUNDS.map(|round| tokio::spawn(fail_each_call(client.clone(), round)));
    let mut counts = BTreeMap::new();
    for worker in workers {
        counts.extend(worker.await.expect("trials that converge"));
    }
    format!("the operator converged after so many faults, one at a time: {counts:?}")
}

/// A cluster that is Ready, and whose volumes can grow.
pub async fn site(client: &Client, namespace: &str) -> TestCluster {
    let mut site = TestCluster::new(client, namespace).await;
    site.create_with(IMAGES[0], json!({"storage": {"className": driver::CLASS}})).await;
    settle(&site).await;
    site
}

async fn fail_each_call(client: Client, round: &'static [Change]) -> BTreeMap<Change, usize> {
    let mut site = site(&client, &format!("{:?}", round[0]).to_lowercase()).await;
    site.has_driver = matches!(round[0], Change::Enlarge | Change::BackUp);
    let (mut counts, mut serial) = (BTreeMap::new(), 10);
    let share = Share::chosen();
    let mut armed = (share.first, Fault::Refusal(500));
    loop {
        let mut fired = Vec::new();
        for change in round {
            serial += 1;
            let call = attempt(&site, *change, serial, armed).await;
            *counts.entry(*change).or_default() += usize::from(call.is_some());
            fired.extend(call);
        }
        let changes =
            |call: &Call| call.verb != "GET" && !["status", "layout"].iter().any(|it| call.path.starts_with(it));
        armed = match armed {
            (_, Fault::Refusal(_)) if fired.is_empty() => return counts,
            (at, Fault::Refusal(_)) if fired.iter().any(changes) => (at, Fault::CrashAfter),
            (at, _) => (at + share.step, Fault::Refusal(500)),
        };
    }
}

/// Returns the call at which the fault happened. `serial` is greater in each attempt.
async fn attempt(site: &TestCluster, change: Change, serial: u32, armed: (usize, Fault)) -> Option<Call> {
    let first = uids(site).await.remove(0);
    match change {
        Change::Grow => site.change(json!({"spec": {"replicas": 4}})).await,
        Change::Shrink => site.change(json!({"spec": {"replicas": 3}})).await,
        Change::LoseVolume => lose_volume(site).await,
        Change::Enlarge => site.change(json!({"spec": {"storage": {"size": format!("{serial}Gi")}}})).await,
        Change::BackUp => {
            site.change(json!({"metadata": {"annotations": {"driftkv.io/backup": format!("b{serial}")}}})).await;
        }
    }
    let (operator, mut journey) = (site.operator(Some(armed)), Journey::default());
    let wire = Arc::clone(&operator.wire);
    site.converge(operator, &mut journey).await;
    let trial = format!("{change:?} with {armed:?} at {:?}", wire.fired());
    let wrong = [journey.wrong, site.nodes.breaches(), site.nodes.deletions()].concat();
    assert!(wrong.is_empty(), "{trial}: {}", wrong.join("; "));
    let (cluster, pods) = (site.get().await.expect("the KVCluster"), uids(site).await);
    let (replicas, status) = (cluster.spec.replicas as usize, cluster.status.unwrap());
    assert_eq!((site.nodes.census(), pods.len(), &pods[0]), ((replicas, 0), replicas, &first), "{trial}");
    assert_eq!(status.volume_size, Some(cluster.spec.storage.size), "{trial}");
    if change == Change::BackUp {
        let done = format!("Backup b{serial} is ready to use. It has 3 VolumeSnapshots.");
        assert!(status.conditions.iter().any(|it| it.message == done), "{trial}: {:?}", status.conditions);
        let deleted = driver::snapshots(site).delete_collection(&DeleteParams::default(), &ListParams::default()).await;
        deleted.expect("no snapshots");
    }
    wire.fired()
}

/// Gives demo-1 another claim and another pod.
pub async fn lose_volume(site: &TestCluster) {
    let (claims, name) = (api_of::<PersistentVolumeClaim>(site), "data-demo-1");
    let old = claims.get(name).await.expect("a claim");
    claims.delete(name, &DeleteParams::default()).await.expect("a deletion");
    let free = Patch::Merge(json!({"metadata": {"finalizers": Value::Null}}));
    claims.patch(name, &PatchParams::default(), &free).await.expect("no claim");
    let metadata = ObjectMeta { name: old.metadata.name, labels: old.metadata.labels, ..ObjectMeta::default() };
    let new = PersistentVolumeClaim { metadata, spec: old.spec, status: None };
    claims.create(&PostParams::default(), &new).await.expect("another claim");
    api_of::<Pod>(site).delete("demo-1", &DeleteParams::default()).await.expect("no pod");
    site.nodes.lose_volume("demo-1");
    site.machines.step().await;
}

async fn deletes_claims_only_of_nodes_that_left(client: &Client) {
    let site = site(client, "shedding").await;
    for (replicas, deletes) in [(7, false), (5, false), (3, true)] {
        site.change(json!({"spec": {"replicas": replicas, "storage": {"deleteWhenScaled": deletes}}})).await;
        settle(&site).await;
    }
    let since = std::time::Instant::now();
    loop {
        let claims = api_of::<PersistentVolumeClaim>(&site).list(&ListParams::default()).await.expect("the claims");
        let names: Vec<String> = claims.iter().map(ResourceExt::name_any).collect();
        if names == [0, 1, 2, 5, 6].map(|ordinal| format!("data-demo-{ordinal}")) {
            break;
        }
        assert!(since.elapsed().as_secs() < 60, "{names:?}");
        until(&site, &site.operator(None), "three pods are left", |status| status.replicas == Some(3)).await;
    }
    let scale = site.api().get_scale("demo").await.expect("the subresource").status.unwrap();
    assert_eq!((scale.replicas, scale.selector.is_some()), (3, true));
}
