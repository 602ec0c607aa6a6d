//! Proves that nodes refuse new keys before their index exceeds its limit, and go on with everything else.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=full_index`.

use std::time::Duration;

use driftkv_harness::cluster::{Cluster, Shape, eventually, within};
use driftkv_harness::page::Page;
use driftkv_proto::client::PutOptions;
use driftkv_proto::error::{KvError, from_status};
use driftkv_proto::v1::kv_client::KvClient;
use driftkv_proto::v1::{ErrorCode, IndexStatus, Intent, PutRequest};
use tokio::task::JoinSet;
use tonic::transport::Channel;

driftkv_harness::in_both_modes!(far_above_its_limit_a_cluster_restarts_and_refuses_only_new_keys(3));

/// How many puts are in flight while the index fills.
const WRITERS: usize = 32;

/// One attempt to put a value. The client of driftkv would try again.
async fn put(mut kv: KvClient<Channel>, key: String) -> Result<(), KvError> {
    let (bucket, key, value, intent) = ("b".into(), key.into(), "v".into(), Intent::OverwriteAll.into());
    let request = PutRequest { bucket, key, value, intent, ..PutRequest::default() };
    kv.put(request).await.map(drop).map_err(|status| from_status(&status, true))
}

async fn kv(cluster: &Cluster, node: usize) -> KvClient<Channel> {
    KvClient::connect(format!("http://{}", cluster.nodes[node].client)).await.unwrap()
}

async fn index(cluster: &Cluster, node: usize) -> IndexStatus {
    eventually("the node reports its index", async || cluster.nodes[node].status().await?.index).await
}

async fn restart_with_limit(cluster: &mut Cluster, bytes_max: u64) {
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.nodes.iter_mut().for_each(|node| node.start_with(&["--index-bytes-max", &bytes_max.to_string()]));
    cluster.all_serve().await;
    cluster.all_reach_each_other().await;
}

async fn far_above_its_limit_a_cluster_restarts_and_refuses_only_new_keys(shape: Shape) {
    let mut cluster = Cluster::start(shape).await;
    cluster.all_reach_each_other().await;
    for key in ["kept", "doomed"] {
        cluster.client(0).put("b", key, "old", PutOptions::default()).await.unwrap();
    }
    cluster.replicas_identical().await;
    restart_with_limit(&mut cluster, 1).await;

    let client = cluster.client(0);
    let following = async |key: &'static str| {
        let read = eventually("the key can be read", async || client.get("b", key, cluster.newest()).await.ok()).await;
        PutOptions { context: read.context, ..PutOptions::default() }
    };
    client.put("b", "kept", "new", following("kept").await).await.unwrap();
    client.delete("b", "doomed", following("doomed").await).await.unwrap();
    for node in 0..3 {
        let refused = put(kv(&cluster, node).await, "more".to_owned()).await.unwrap_err();
        assert_eq!((refused.code, refused.maybe_applied), (ErrorCode::DiskFull, false), "{refused}");
        let words = refused.to_string();
        assert!(words.starts_with("index full: n") && words.contains("--index-bytes-max"), "{words}");
        let page = Page::fetch(&cluster, node).await;
        assert_eq!([page.sum("driftkv_index_full", &[]), page.sum("driftkv_index_bytes", &["limit"])], [1.0; 2]);
        assert!(cluster.nodes[node].log().contains("the index is full"));
    }
    for (key, count) in [("kept", 1), ("doomed", 0), ("more", 0)] {
        assert_eq!(client.get("b", key, cluster.newest()).await.unwrap().siblings.len(), count, "{key}");
    }
}

#[tokio::test]
async fn new_keys_are_refused_before_the_index_exceeds_its_limit() {
    let mut cluster = Cluster::start(Shape::of(3)).await;
    let usual = index(&cluster, 0).await;
    assert!(!usual.is_full && usual.bytes_max > 64 << 20, "{usual:?}");
    let bytes_max = (usual.bytes + (64 << 10)) * 10 / 9;
    restart_with_limit(&mut cluster, bytes_max).await;

    let (kv, mut sent, mut taken) = (kv(&cluster, 0).await, 0, 0);
    within(Duration::from_secs(120), "a new key is refused", async || {
        let puts: JoinSet<_> = (sent..sent + WRITERS).map(|n| put(kv.clone(), format!("k{n}"))).collect();
        sent += WRITERS;
        let outcomes = puts.join_all().await;
        taken += outcomes.iter().filter(|outcome| outcome.is_ok()).count();
        outcomes.into_iter().filter_map(Result::err).find(KvError::is_index_full)
    })
    .await;
    assert!(taken > 100, "only {taken} keys were taken");
    assert!(index(&cluster, 0).await.is_full);
    for node in 0..3 {
        let index = index(&cluster, node).await;
        assert!(index.bytes > usual.bytes && index.bytes <= bytes_max && index.bytes_max == bytes_max, "{index:?}");
    }
    put(kv, "k0".to_owned()).await.unwrap();
}
