//! A node that its peer cannot dial yet. That happens after every restart of a pod, until the name of the pod
//! leads to its new address.

use driftkv_harness::cluster::{Cluster, Shape, eventually, free_address};
use driftkv_proto::client::{PutOptions, admin};
use driftkv_proto::v1::{MeetRequest, PeerAddress};

#[tokio::test]
async fn a_follower_is_answered_by_a_leader_that_still_dials_its_old_address() {
    let mut cluster = Cluster::start(Shape::led(3)).await;
    let incarnation = cluster.nodes[2].status().await.unwrap().incarnation;
    let peers = vec![PeerAddress { incarnation, peer_address: free_address().to_string() }];
    admin(&cluster.nodes[0].admin.to_string()).unwrap().meet(MeetRequest { peers }).await.unwrap();
    cluster.nodes[2].stop();
    cluster.nodes[2].start();
    cluster.all_serve().await;
    eventually("the leader has no stream to the follower", async || {
        let peers = cluster.nodes[0].status().await?.peers;
        peers.into_iter().find(|peer| peer.incarnation == incarnation && !peer.is_connected)
    })
    .await;
    let follower = cluster.client_of(2);
    follower.put("b", "k", "v", PutOptions::default()).await.unwrap();
    assert_eq!(follower.get("b", "k", cluster.newest()).await.unwrap().siblings.len(), 1);
}
