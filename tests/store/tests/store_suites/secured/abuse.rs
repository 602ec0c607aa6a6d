//! What unauthenticated callers and curious users can still try.

use driftkv_client::v1::{ErrorCode, ListRequest};
use driftkv_client::{GetOptions, MapUpdate, PutOptions};
use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, SOON};
use driftkv_operator::spec::SecurityMode::Required;
use driftkv_proto::error::from_status;
use driftkv_proto::security::folder::{CERTIFICATE, KEY};
use driftkv_proto::security::tls::{self, Tls};
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{calls, one_node, spec};

/// The greeting of HTTP/2 with empty settings.
const GREETING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

async fn is_closed_soon(stream: &mut (impl AsyncRead + Unpin)) -> bool {
    timeout(SOON / 6, stream.read_to_end(&mut Vec::new())).await.is_ok()
}

#[tokio::test]
async fn a_user_cannot_make_up_a_page_token() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let shop = keyring.connector("shop").client([cluster.nodes[0].client.to_string()]).unwrap();
    for key in ["a", "b", "c"] {
        shop.put("carts", key, "v", PutOptions::default()).await.unwrap();
        shop.update_map("carts", key, MapUpdate::new().add("", 1), PutOptions::default()).await.unwrap();
    }
    let page = |page_token| ListRequest {
        bucket: "carts".to_owned(),
        limit: 1,
        page_token,
        with_maps: true,
        ..Default::default()
    };
    let (mut next, mut count) = (Default::default(), 0);
    loop {
        let reply = shop.list(page(next)).await.unwrap();
        (next, count) = (reply.next_page_token, count + reply.keys.len());
        if next.is_empty() {
            break;
        }
    }
    assert_eq!(count, 6);
    let unsigned = cluster.client_of(0).list(page(next.clone())).await.unwrap().next_page_token;
    let mut changed = shop.list(page(next)).await.unwrap().next_page_token.to_vec();
    changed[5] ^= 1;
    for token in [unsigned, changed.into()] {
        assert_eq!(shop.list(page(token)).await.unwrap_err().code, ErrorCode::InvalidArgument);
    }
}

#[tokio::test]
async fn connections_without_an_accepted_call_give_way_to_each_other_and_not_to_users() {
    crate::connections::allow_many_files(1_200);
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let address = cluster.nodes[0].client;
    let session = keyring.connector("shop").session(&address.to_string(), 1).await.unwrap();
    let mut anonymous = Vec::new();
    for _ in 0..1_100 {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(GREETING).await.unwrap();
        // The server has it when its settings come.
        stream.read_exact(&mut [0; 9]).await.unwrap();
        anonymous.push(stream);
    }
    for oldest in &mut anonymous[..76] {
        assert!(is_closed_soon(oldest).await);
    }
    session.get("carts", "k", GetOptions::default()).await.unwrap();
    keyring.connector("shop").session(&address.to_string(), 1).await.unwrap();
}

#[tokio::test]
async fn a_connection_has_few_half_sent_calls_without_a_token() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let tls = Tls::new(tls::roots(&keyring.current.ca_pem()).unwrap(), None).unwrap();
    let channel = calls::channel(cluster.nodes[0].client, Some(tls));
    let mut checks: FuturesUnordered<_> =
        (0..100).map(|_| calls::half_sent(&channel, "/grpc.health.v1.Health/Check")).collect();
    while checks.len() > 16 {
        let refusal = checks.next().await.flatten().unwrap();
        assert!(refusal.message().contains("half sent"), "{refusal}");
    }
    let refusal = from_status(&calls::half_sent(&channel, "/driftkv.v1.Kv/Put").await.unwrap(), true);
    assert_eq!((refusal.code, refusal.maybe_applied), (ErrorCode::Unauthenticated, true));
}

#[tokio::test]
async fn a_stolen_key_loses_its_connection_when_the_ca_is_replaced() {
    let mut keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let stolen = keyring.current.node_files();
    let identity = tls::identity(stolen.get(CERTIFICATE).unwrap(), stolen.get(KEY).unwrap()).unwrap();
    let thief = Tls::new(tls::roots(&keyring.current.ca_pem()).unwrap(), Some(identity)).unwrap();
    let channel = calls::channel(cluster.nodes[0].peer, Some(thief));
    let rows = calls::rows(Default::default(), String::new());
    let call = rows.iter().find(|row| row.path.ends_with("/Foreground")).unwrap();
    call.send(&channel, None).await.unwrap();
    keyring.spec.ca_generation = 2;
    keyring.settle(&cluster).await;
    // The channel keeps its connection for as long as the node does, and gets no new one.
    driftkv_harness::cluster::eventually("the thief is out", async || call.send(&channel, None).await.err()).await;
    call.send(&channel, None).await.unwrap_err();
}
