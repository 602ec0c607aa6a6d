//! The settings of buckets: quorums, time to live, and last write wins.

use std::time::{Duration, SystemTime};

use driftkv_client::v1::{ClearFaultsRequest, ErrorCode, ListRequest};
use driftkv_client::{Bytes, GetOptions, PutOptions};
use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_proto::error::from_status;
use driftkv_proto::v1::kv_client::KvClient;

use super::{BUCKET, add, list, patient, start};
use crate::faults::inject;
use crate::secured::calls::channel;

const MINUTE_MS: u64 = 60_000;

/// In how many minutes something expires, to the nearest ten; `None` is never.
fn minutes_left(expires_at_ms: u64) -> Option<u64> {
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
    (expires_at_ms > 0).then(|| (expires_at_ms - now_ms + 5 * MINUTE_MS) / (10 * MINUTE_MS) * 10)
}

async fn values(cluster: &Cluster, node: usize, bucket: &str, key: &'static str) -> Option<Vec<Bytes>> {
    let read = cluster.client_of(node).get(bucket, key, GetOptions { r: 3, ..GetOptions::default() }).await.ok()?;
    Some(read.siblings.into_iter().map(|sibling| sibling.value).collect())
}

#[tokio::test]
async fn the_quorums_of_a_request_come_before_those_of_its_bucket_and_these_before_the_clusters() {
    let shape = Shape::of(3).with("--bucket", "all,read-quorum=3,write-quorum=3").with("--sloppy", "false");
    let mut cluster = start(shape.with("--bucket", "one,read-quorum=1,write-quorum=1")).await;
    let client = cluster.client_of(0);
    let needed = async |bucket: &str, asked: u32| {
        let timeout = Some(Duration::from_secs(if bucket == "all" && asked == 0 { 1 } else { 30 }));
        let put = PutOptions { r: asked, w: asked, timeout, ..PutOptions::default() };
        let get = GetOptions { r: asked, timeout, ..GetOptions::default() };
        let (put, update, get, map) = tokio::join!(
            client.put(bucket, "k", "v", put.clone()),
            client.update_map(bucket, "k", add("", 1), put),
            client.get(bucket, "k", get.clone()),
            client.get_map(bucket, "k", get),
        );
        [put.map(|it| it.achieved), update.map(|it| it.achieved), get.map(|it| it.achieved), map.map(|it| it.achieved)]
            .map(|outcome| outcome.map(|achieved| achieved.unwrap().needed).map_err(|error| error.needed))
    };
    eventually("three nodes take part", async || (needed("all", 0).await == [Ok(3); 4]).then_some(())).await;
    assert_eq!(needed(BUCKET, 0).await, [Ok(2); 4]);
    cluster.nodes[2].kill();
    eventually("the third node is missed", async || (needed("all", 0).await == [Err(3); 4]).then_some(())).await;
    assert_eq!(needed("all", 2).await, [Ok(2); 4]);
    cluster.nodes[1].kill();
    assert_eq!(needed("one", 0).await, [Ok(1); 4]);
    let listing = |bucket: &str, r| ListRequest { bucket: bucket.to_owned(), r, ..ListRequest::default() };
    assert_eq!(list(&client, listing("one", 0)).await.unwrap().len(), 1);
    assert_eq!(list(&client, listing("all", 1)).await.unwrap().len(), 1);
    // A client would go on trying for seconds.
    let mut kv = KvClient::new(channel(cluster.nodes[0].client, None));
    let refusal = from_status(&kv.list(listing("all", 0)).await.unwrap_err(), false);
    assert_eq!((refusal.code, refusal.needed), (ErrorCode::QuorumNotReached, 3));
}

#[tokio::test]
async fn the_time_to_live_of_a_request_comes_before_that_of_its_bucket_and_this_before_the_clusters() {
    for shape in [Shape::of(4), Shape::led(3)] {
        let shape = shape.with("--default-ttl", "20m").with("--bucket", "hour,default-ttl=1h");
        let cluster = start(shape.with("--bucket", "kept,default-ttl=never")).await;
        let cases = [(BUCKET, None, Some(20)), ("hour", None, Some(60)), ("kept", None, None), ("hour", Some(0), None)];
        for (index, (bucket, asked, expected)) in cases.into_iter().enumerate() {
            for node in 0..cluster.nodes.len() {
                let (client, key) = (cluster.client_of(node), format!("{index}-{node}"));
                let client = asked.map_or(client.clone(), |seconds| client.with_ttl(Duration::from_secs(seconds)));
                client.put(bucket, key.clone(), "v", patient()).await.unwrap();
                let counter = &client.update_map(bucket, key.clone(), add("", 1), patient()).await.unwrap().entries[0];
                let value = &client.get(bucket, key, cluster.newest()).await.unwrap().siblings[0];
                let left = [value.expires_at_ms, counter.expires_at_ms].map(minutes_left);
                assert_eq!(left, [expected; 2], "{bucket} at n{node}");
            }
        }
    }
}

#[tokio::test]
async fn the_last_write_wins_at_a_slow_clock_and_after_a_cut() {
    let shape = Shape::of(3).with("--sloppy", "false").with("--bucket", "last,conflicts=LastWriteWins,default-ttl=1h");
    let cluster = start(shape).await;
    let put = async |node: usize, bucket: &str, key: &'static str, value: &'static str, quorum: u32| {
        let options = PutOptions { r: quorum, w: quorum, ..patient() };
        cluster.client_of(node).put(bucket, key, value, options).await.unwrap();
    };
    inject(&cluster, "ahead", "10m", "{kind: clock-skew, node: n0, by: 30m}").await;
    put(0, "last", "session", "earlier", 2).await;
    let earlier = cluster.client_of(1).get("last", "session", GetOptions::default()).await.unwrap();
    assert_eq!(minutes_left(earlier.siblings[0].expires_at_ms), Some(90), "the clock of n0 is ahead");
    put(1, "last", "session", "later", 2).await;
    for node in 0..3 {
        assert_eq!(eventually("all answer", async || values(&cluster, node, "last", "session").await).await, ["later"]);
    }

    inject(&cluster, "cut", "10m", "{kind: partition, groups: [[n1], [n0, n2]]}").await;
    for bucket in ["last", BUCKET] {
        put(0, bucket, "raced", "by the fast clock", 1).await;
        put(1, bucket, "raced", "by the slow clock", 1).await;
    }
    for node in &cluster.nodes {
        node.operator().clear_faults(ClearFaultsRequest { id: "cut".to_owned() }).await.unwrap();
    }
    for node in 0..3 {
        let shown =
            async |bucket| eventually("all answer", async || values(&cluster, node, bucket, "raced").await).await;
        assert_eq!(shown("last").await, ["by the fast clock"]);
        assert_eq!(shown(BUCKET).await.len(), 2, "another bucket keeps both");
    }
}
