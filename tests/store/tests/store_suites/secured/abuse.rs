//! What unauthenticated callers and curious users can still try.

use std::net::SocketAddr;

use driftkv_client::v1::{ErrorCode, ListRequest};
use driftkv_client::{GetOptions, MapUpdate, PutOptions};
use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, SOON, within};
use driftkv_harness::usage::Usage;
use driftkv_operator::spec::SecurityMode::{Optional, Required};
use driftkv_proto::error::from_status;
use driftkv_proto::security::folder::{CERTIFICATE, KEY};
use driftkv_proto::security::tls::{self, Tls};
use futures_util::future::try_join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use super::{calls, one_node, spec};

/// The greeting of HTTP/2 with empty settings.
const GREETING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// The kinds and flags of its frames (RFC 9113, section 6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const FRAME_BYTES_MAX: usize = 16 << 10;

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
        (0..100).map(|_| calls::half_sent(&channel, "/grpc.health.v1.Health/Check", 0)).collect();
    while checks.len() > 16 {
        let refusal = checks.next().await.flatten().unwrap();
        assert!(refusal.message().contains("half sent"), "{refusal}");
    }
    let refusal = from_status(&calls::half_sent(&channel, "/driftkv.v1.Kv/Put", 0).await.unwrap(), true);
    assert_eq!((refusal.code, refusal.maybe_applied), (ErrorCode::Unauthenticated, true));
}

#[tokio::test]
async fn half_sent_calls_of_health_do_not_keep_their_headers() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let node = &cluster.nodes[0];
    let channels = [(); 2].map(|()| calls::channel(node.client, None));
    let before = Usage::read(node.pid()).resident_bytes;
    // The one that is refused shows that the port has all others.
    let watch = |channel| calls::half_sent(channel, "/grpc.health.v1.Health/Watch", 900);
    let mut watches: FuturesUnordered<_> = channels.iter().cycle().take(1_025).map(watch).collect();
    let refusal = watches.next().await.flatten().unwrap();
    assert!(refusal.message().contains("watches of health"), "{refusal}");
    let grown = Usage::read(node.pid()).resident_bytes.saturating_sub(before);
    assert!(grown < 48 << 20, "the node has grown by {grown} bytes");
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Skips what the node sends, up to the headers of its next reply.
async fn await_reply(stream: &mut TcpStream) {
    let mut head = [0; 9];
    while head[3] != HEADERS {
        stream.read_exact(&mut head).await.unwrap();
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        stream.read_exact(&mut vec![0; length as usize]).await.unwrap();
    }
}

/// The header block of a check of health.
fn check_headers(encoding: &str) -> Vec<u8> {
    let headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/grpc.health.v1.Health/Check"),
        ("content-type", "application/grpc"),
        ("grpc-encoding", encoding),
    ];
    let mut block = Vec::new();
    for (name, value) in headers {
        // This is a literal of HPACK (RFC 7541, 6.2.2), whose lengths go on as varints from 127.
        block.extend([&[0, name.len() as u8], name.as_bytes(), &[value.len().min(127) as u8]].concat());
        if let Some(rest) = value.len().checked_sub(127) {
            prost::encode_length_delimiter(rest, &mut block).unwrap();
        }
        block.extend(value.as_bytes());
    }
    block
}

/// Sends checks of health whose refusals quote an encoding of `bytes`, and reads nothing.
async fn leave_refusals_unread(address: SocketAddr, count: u32, bytes: usize) -> TcpStream {
    let block = check_headers(&"a".repeat(bytes));
    let mut sent = GREETING.to_vec();
    for stream in (1..2 * count).step_by(2) {
        for (index, part) in block.chunks(FRAME_BYTES_MAX).enumerate() {
            let (kind, flags) = if index == 0 { (HEADERS, END_STREAM) } else { (CONTINUATION, 0) };
            let flags = if part.len() < FRAME_BYTES_MAX { flags | END_HEADERS } else { flags };
            sent.extend(frame(kind, flags, stream, part));
        }
    }
    let socket = TcpSocket::new_v4().unwrap();
    // The system would otherwise let these buffers grow until they hold all calls and refusals.
    socket.set_recv_buffer_size(64 << 10).and_then(|()| socket.set_send_buffer_size(64 << 10)).unwrap();
    let mut stream = socket.connect(address).await.unwrap();
    // The node may close the connection.
    let _ = timeout(SOON, stream.write_all(&sent)).await.expect("the node reads or closes");
    stream
}

#[tokio::test]
async fn refusals_that_a_stranger_leaves_unread_count_against_the_budget_of_their_port() {
    let keyring = Keyring::new(spec(Optional));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let unread_bytes = async || {
        let users = cluster.nodes[0].status().await.unwrap().clients.unwrap().users;
        users.iter().map(|user| user.unread_bytes).sum::<u64>()
    };
    // The server queues refusals that need two frames, and encodes smaller ones into its buffer.
    let mut queued = leave_refusals_unread(cluster.nodes[0].client, 300, 30_000).await;
    within(SOON / 6, "queued refusals count", async || (unread_bytes().await > 4 << 20).then_some(())).await;
    let read = tokio::spawn(async move { queued.read_to_end(&mut Vec::new()).await });
    within(SOON / 6, "they are read", async || (unread_bytes().await == 0).then_some(())).await;
    assert!(!read.is_finished(), "the connection was closed");
    let _buffered = leave_refusals_unread(cluster.nodes[0].client, 1_000, 15_000).await;
    within(SOON / 6, "buffered refusals count", async || (unread_bytes().await > 4 << 20).then_some(())).await;

    let mut endless = leave_refusals_unread(cluster.nodes[0].client, 3_000, 15_000).await;
    assert!(is_closed_soon(&mut endless).await);

    let mut strangers = Vec::new();
    for _ in 0..5 {
        strangers.push(leave_refusals_unread(cluster.nodes[0].admin, 1_000, 15_000).await);
    }
    let mut closed: FuturesUnordered<_> = strangers.iter_mut().map(is_closed_soon).collect();
    assert_eq!(closed.next().await, Some(true));
}

#[tokio::test]
async fn a_connection_without_an_accepted_call_ends_when_its_replies_pile_up() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    for port in [cluster.nodes[0].client, cluster.nodes[0].admin] {
        assert!(is_closed_soon(&mut leave_refusals_unread(port, 1_500, 15_000).await).await);
    }
    let channel = calls::channel(cluster.nodes[0].client, None);
    let check = || async { HealthClient::new(channel.clone()).check(HealthCheckRequest::default()).await };
    for _ in 0..100 {
        try_join_all((0..10).map(|_| check())).await.unwrap();
    }
}

#[tokio::test]
async fn unread_answers_of_health_count_on_the_admin_port_too() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    // Streams begin without a window, so the node must keep the body of each answer.
    let mut sent = [GREETING, &frame(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 0])].concat();
    for stream in (1..1_000).step_by(2) {
        sent.extend(frame(HEADERS, END_HEADERS, stream, &check_headers("identity")));
        sent.extend(frame(DATA, END_STREAM, stream, &[0; 5]));
    }
    let mut stream = TcpStream::connect(cluster.nodes[0].admin).await.unwrap();
    // The node may close the connection.
    let _ = stream.write_all(&sent).await;
    assert!(is_closed_soon(&mut stream).await);
}

#[tokio::test]
async fn a_burst_of_frames_without_a_token_leaves_its_connection_small() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let node = &cluster.nodes[0];
    let mut burst = [GREETING, &frame(HEADERS, END_HEADERS, 1, &check_headers("identity"))].concat();
    burst.extend(frame(DATA, 0, 1, &[0xff]).repeat(10_000));
    let before = Usage::read(node.pid()).resident_bytes;
    let mut strangers = Vec::new();
    for _ in 0..50 {
        let mut stream = TcpStream::connect(node.client).await.unwrap();
        stream.write_all(&burst).await.unwrap();
        timeout(SOON, await_reply(&mut stream)).await.expect("the node refuses the check");
        strangers.push(stream);
    }
    let grown = Usage::read(node.pid()).resident_bytes.saturating_sub(before);
    assert!(grown < 32 << 20, "the node has grown by {grown} bytes");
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
