//! The crates in `clients/` against real nodes: the example, updates that race in both modes, and
//! two clusters with different tokens in one process.

#[path = "../../../../clients/rust/examples/cart.rs"]
#[expect(dead_code, reason = "the test takes the place of `main`")]
mod cart;

use std::collections::BTreeSet;

use driftkv_admin::{AdminEndpoint, Error, NodeState, statuses};
use driftkv_client::{Bytes, Caller, Client, Code, Connector, KvError, PutOptions, UpdateOptions, update};
use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use futures_util::future::join_all;
use tempfile::NamedTempFile;

const BUCKET: &str = "default";
const ROUNDS: usize = 5;

fn patient() -> UpdateOptions {
    UpdateOptions::default().with_timeout(SOON)
}

async fn values(cluster: &Cluster, key: &'static str) -> Vec<Bytes> {
    let reply = cluster.client(0).get(BUCKET, key, cluster.newest()).await.unwrap();
    reply.siblings.into_iter().map(|sibling| sibling.value).collect()
}

/// Has one client of each node make `ROUNDS` changes, all clients at the same time.
async fn race(cluster: &Cluster, change: impl AsyncFn(&Client, usize)) {
    let change = &change;
    let rounds = |node| async move {
        let client = cluster.client(node);
        for round in 0..ROUNDS {
            change(&client, node * ROUNDS + round).await;
        }
    };
    join_all((0..cluster.nodes.len()).map(rounds)).await;
}

#[tokio::test]
async fn the_example_keeps_the_changes_of_both_devices() {
    let cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    let client = Connector::default().client(cluster.nodes.iter().map(|node| node.client.to_string())).unwrap();
    assert_eq!(
        cart::shop(&client).await.unwrap(),
        ["apples: 2, bread: 1, note: none", "apples: 6, bread: 0, note: ring twice"]
    );
}

#[tokio::test]
async fn updates_that_race_without_a_leader_lose_no_item() {
    let cluster = Cluster::start(Shape::of(3)).await;
    cluster.all_reach_each_other().await;
    let union = |siblings: &[Bytes], more: Option<u8>| {
        let items: BTreeSet<u8> = siblings.iter().flatten().copied().chain(more).collect();
        Ok::<_, KvError>(Vec::from_iter(items))
    };
    race(&cluster, async |client, item| {
        update(client, BUCKET, "set", patient(), |siblings| union(siblings, Some(item as u8))).await.unwrap();
    })
    .await;
    let at_all = patient().with_r(3).with_w(3);
    let reply = update(&cluster.client(0), BUCKET, "set", at_all, |siblings| union(siblings, None)).await.unwrap();
    assert_eq!(reply.achieved.unwrap().needed, 3);
    assert_eq!(values(&cluster, "set").await, [Vec::from_iter(0..3 * ROUNDS as u8)]);
}

#[tokio::test]
async fn updates_that_race_under_a_leader_each_count_once_also_after_a_delete() {
    let cluster = Cluster::start(Shape::led(3)).await;
    cluster.all_reach_each_other().await;
    let next = |siblings: &[Bytes]| Ok::<_, KvError>(vec![siblings.first().map_or(0, |count| count[0]) + 1]);
    for _ in 0..2 {
        race(&cluster, async |client, _| drop(update(client, BUCKET, "count", patient(), next).await.unwrap())).await;
        assert_eq!(values(&cluster, "count").await, [vec![3 * ROUNDS as u8]]);
        cluster.client(0).delete(BUCKET, "count", PutOptions::default()).await.unwrap();
        assert!(values(&cluster, "count").await.is_empty());
    }
}

#[tokio::test]
async fn a_merge_that_fails_writes_nothing() {
    let cluster = Cluster::start(Shape::of(3)).await;
    let client = cluster.client(0);
    client.put(BUCKET, "key", "old", PutOptions::default()).await.unwrap();
    let refusal = KvError::invalid_argument("this is no cart");
    let outcome = update(&client, BUCKET, "key", patient(), |_| Err::<Bytes, _>(refusal.clone())).await;
    assert_eq!(outcome.unwrap_err(), refusal);
    assert_eq!(values(&cluster, "key").await, ["old"]);
}

#[tokio::test]
async fn one_process_asks_two_clusters_each_with_its_own_token() {
    let launch = |token: &str| {
        let file = NamedTempFile::new().unwrap();
        std::fs::write(file.path(), token).unwrap();
        let cluster = Cluster::launch(Shape::of(3).with("--admin-token-file", file.path().to_str().unwrap()));
        let connector = Connector::default().with_caller(Caller::with_token(token).unwrap());
        (AdminEndpoint::new(&connector, token, cluster.nodes[0].admin.to_string()), cluster, file)
    };
    let (one, other) = (launch("one"), launch("other"));
    let mistaken = AdminEndpoint { connector: one.0.connector.clone(), ..other.0.clone() };
    let nodes = [one.0.clone(), other.0.clone(), mistaken];
    let answers = eventually("both nodes answer", async || {
        let answers: Vec<_> = statuses(&nodes).await.into_iter().map(|(_, answer)| answer).collect();
        let is_refused =
            matches!(&answers[2], Err(Error::Call { status, .. }) if status.code() == Code::Unauthenticated);
        (answers[..2].iter().all(Result::is_ok) && is_refused).then_some(answers)
    });
    for answer in &answers.await[..2] {
        assert_eq!(answer.as_ref().unwrap().state(), NodeState::Empty);
    }
}
