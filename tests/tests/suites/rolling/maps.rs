//! What maps and the default time to live do while a cluster of release 0.2.0 is upgraded.

use driftkv_client::v1::ErrorCode;
use driftkv_client::{Code, Connector, GetOptions, MapUpdate, PutOptions};
use driftkv_tests::cluster::{Cluster, SOON, Shape};

use super::released;

#[tokio::test]
#[ignore = "needs the programs of release 0.2.0: make test T=rolling"]
async fn maps_wait_for_the_last_old_member_and_the_default_time_to_live_does_not() {
    for shape in [Shape::of(3), Shape::led(3)] {
        let shape = Shape { program: Some(released("driftkv-node")), ..shape.with("--default-ttl", "1h") };
        let mut cluster = Cluster::start(shape).await;
        cluster.all_reach_each_other().await;
        an_old_node_is_named_as_such(&cluster).await;
        for upgraded in 0..3 {
            values_expire(&cluster, upgraded).await;
            for node in 0..upgraded {
                let session = Connector::default().session(&cluster.nodes[node].client.to_string(), 1).await.unwrap();
                let refusal = session.update_map("b", "k", increment(), PutOptions::default()).await.unwrap_err();
                assert!(refusal.message.contains("release") && !refusal.maybe_applied, "n{node}: {refusal}");
            }
            assert!(cluster.nodes[upgraded].stop().success());
            cluster.nodes[upgraded].program = None;
            cluster.nodes[upgraded].start();
            cluster.all_serve().await;
            cluster.all_reach_each_other().await;
        }
        values_expire(&cluster, 3).await;
        for node in 0..3 {
            let reply = cluster.client_of(node).update_map("b", "k", increment(), patient()).await.unwrap();
            assert!(reply.count("") == node as i64 + 1 && reply.entries[0].expires_at_ms > 0, "{reply:?}");
        }
    }
}

fn increment() -> MapUpdate {
    MapUpdate::new().add("", 1)
}

fn patient() -> PutOptions {
    PutOptions { timeout: Some(SOON), ..PutOptions::default() }
}

async fn an_old_node_is_named_as_such(cluster: &Cluster) {
    let client = cluster.client(0);
    let session = Connector::default().session(&cluster.nodes[0].client.to_string(), 1).await.unwrap();
    let outcomes = [
        client.update_map("b", "k", increment(), patient()).await,
        client.get_map("b", "k", GetOptions::default()).await,
        session.update_map("b", "k", increment(), patient()).await,
        session.get_map("b", "k", GetOptions::default()).await,
    ];
    for error in outcomes.map(Result::unwrap_err) {
        assert_eq!((error.code, error.grpc, error.maybe_applied), (ErrorCode::NotReady, Code::Unimplemented, false));
        assert!(error.message.ends_with("upgrade all nodes of the cluster"), "{error}");
    }
}

async fn values_expire(cluster: &Cluster, stage: usize) {
    for node in 0..3 {
        let (client, key) = (cluster.client_of(node), format!("{stage}-{node}"));
        client.put("b", key.clone(), "v", patient()).await.unwrap();
        let read = client.get("b", key, cluster.newest()).await.unwrap();
        assert!(read.siblings[0].expires_at_ms > 0, "at n{node}, with {stage} nodes upgraded");
    }
}
