//! What tells a client that its ring is old.

use driftkv_harness::cluster::{Cluster, NodeProcess, Shape, eventually};
use driftkv_proto::v1::session_reply::Reply;
use driftkv_proto::v1::session_request::Request;
use driftkv_proto::v1::{self, EditLayoutRequest, kv_client::KvClient};

use crate::secured::calls::channel;

driftkv_harness::in_both_modes! { every_reply_names_the_version_of_the_ring(3) }

async fn every_reply_names_the_version_of_the_ring(shape: Shape) {
    let cluster = Cluster::start(shape).await;
    cluster.all_reach_each_other().await;
    for step in 1..=2 {
        let version = cluster.layout().await.unwrap().version;
        for node in &cluster.nodes {
            let ring = async || {
                let ring = KvClient::new(channel(node.client, None)).get_ring(v1::RingRequest {}).await;
                Some(ring.unwrap().into_inner().version)
            };
            // A new leader may add a version at any time.
            eventually(&format!("{} names version {version} or a later one", node.name), async || {
                let ring = ring().await.filter(|ring| *ring >= version)?;
                (versions(node).await? == [ring; 8]).then_some(())
            })
            .await;
        }
        cluster.change(EditLayoutRequest { move_bytes_per_second: Some(step << 20), ..Default::default() }).await;
        assert!(cluster.layout().await.unwrap().version > version);
    }
}

/// The versions in the replies to five unary calls, and to three requests of a session.
async fn versions(node: &NodeProcess) -> Option<Vec<u64>> {
    let mut kv = KvClient::new(channel(node.client, None));
    let intent = v1::Intent::OverwriteAll.into();
    let get = v1::GetRequest { key: "k".into(), ..Default::default() };
    let put = v1::PutRequest { key: "k".into(), intent, ..Default::default() };
    let delete = v1::DeleteRequest { key: "k".into(), intent, ..Default::default() };
    let update = v1::UpdateRequest { key: "k".into(), clear: true, ..Default::default() };
    let mut versions = vec![
        kv.get(get.clone()).await.ok()?.into_inner().layout_version,
        kv.put(put.clone()).await.ok()?.into_inner().layout_version,
        kv.delete(delete).await.ok()?.into_inner().layout_version,
        kv.update(update.clone()).await.ok()?.into_inner().layout_version,
        kv.get_map(get.clone()).await.ok()?.into_inner().layout_version,
    ];
    let requests = [Request::Get(get), Request::Put(put), Request::Update(update)];
    let requests = requests.map(|request| v1::SessionRequest { request: Some(request), ..Default::default() });
    let mut replies = kv.session(tokio_stream::iter(requests)).await.ok()?.into_inner();
    while let Some(reply) = replies.message().await.ok()? {
        versions.push(match reply.reply? {
            Reply::Get(reply) => reply.layout_version,
            Reply::Put(reply) => reply.layout_version,
            Reply::Map(reply) => reply.layout_version,
            Reply::Error(_) => return None,
        });
    }
    Some(versions)
}
