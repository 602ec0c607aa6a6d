//! The rights of a watch are those of the moment of its answer.

use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, eventually};
use driftkv_harness::page::Page;
use driftkv_operator::spec::SecurityMode::Required;
use driftkv_proto::client::{GetOptions, WatchOptions};
use driftkv_proto::v1::ErrorCode;

use super::{one_node, spec, user};

#[tokio::test]
async fn a_watch_ends_when_its_user_loses_the_right() {
    let mut keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let client = keyring.connector("shop").client([cluster.nodes[0].client.to_string()]).unwrap();
    let first = client.watch("carts", "k", GetOptions::default(), &WatchOptions::default()).await.unwrap();
    let options = WatchOptions { since: first.bookmark, ..WatchOptions::default() };
    let waiting = tokio::spawn(async move { client.watch("carts", "k", GetOptions::default(), &options).await });
    let is_waiting = async || Page::fetch(&cluster, 0).await.sum("driftkv_watches", &[]) == 1.0;
    eventually("the watch waits", async || is_waiting().await.then_some(())).await;

    keyring.spec.users[0] = user("shop", &["orders"], &[]);
    keyring.settle(&cluster).await;
    assert_eq!(waiting.await.unwrap().unwrap_err().code, ErrorCode::PermissionDenied);
    eventually("its place is free", async || (!is_waiting().await).then_some(())).await;
}
