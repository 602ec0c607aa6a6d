//! Calls that send most of a large request and then stop, on each port of a node.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use driftkv_harness::cluster::SOON;
use driftkv_proto::client::PutOptions;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::unary::{END_HEADERS, HEADERS, SETTINGS, field, frame};
use super::{growth_bytes, serves, with_large_value};

const DATA: u8 = 0;
const WINDOW_UPDATE: u8 = 8;
const FRAME_BYTES: usize = 16 << 10;
/// Each call announces a message of this size, and sends all but its last bytes.
const CALL_BYTES: usize = 2 << 20;
const CALLS: u32 = 256;
/// The ports keep 64 MiB each, and that of peers 128 MiB. The allocator needs some more. Without a
/// bound the node would keep 512 MiB for each round.
const GROWTH_BYTES_MAX: u64 = 320 << 20;

/// Sends the calls to `path`, and counts them in `sent`. Returns the connection, which keeps them open.
async fn half_send(address: SocketAddr, path: &str, sent: &AtomicUsize) -> TcpStream {
    let mut socket = TcpStream::connect(address).await.unwrap();
    socket.set_nodelay(true).unwrap();
    socket
        .write_all(&[b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(SETTINGS, 0, 0, &[])].concat())
        .await
        .unwrap();
    let fields = [(":method", "POST"), (":scheme", "http"), (":path", path), ("content-type", "application/grpc")];
    let headers: Vec<u8> = fields.iter().flat_map(|(name, value)| field(name, value)).collect();
    let mut message = vec![0; CALL_BYTES];
    message[1..5].copy_from_slice(&(CALL_BYTES as u32).to_be_bytes());
    let mut window = 0;
    for stream in (0..CALLS).map(|number| 2 * number + 1) {
        while window < CALL_BYTES {
            window += next_window(&mut socket).await;
        }
        window -= CALL_BYTES;
        socket.write_all(&frame(HEADERS, END_HEADERS, stream, &headers)).await.unwrap();
        for piece in message.chunks(FRAME_BYTES) {
            socket.write_all(&frame(DATA, 0, stream, piece)).await.unwrap();
        }
        sent.fetch_add(1, Ordering::Relaxed);
    }
    socket
}

/// Reads one frame, and acknowledges settings and pings. Returns by how much it widens the window of the connection.
async fn next_window(socket: &mut TcpStream) -> usize {
    const PING: u8 = 6;
    const ACK: u8 = 1;
    let mut head = [0; 9];
    socket.read_exact(&mut head).await.unwrap();
    let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
    socket.read_exact(&mut payload).await.unwrap();
    match head[3..] {
        [WINDOW_UPDATE, _, 0, 0, 0, 0] => return u32::from_be_bytes(payload.try_into().unwrap()) as usize,
        [SETTINGS, 0, ..] => socket.write_all(&frame(SETTINGS, ACK, 0, &[])).await.unwrap(),
        [PING, 0, ..] => socket.write_all(&frame(PING, ACK, 0, &payload)).await.unwrap(),
        _ => {}
    }
    0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn half_sent_requests_cost_each_port_bounded_memory_and_others_are_served_meanwhile() {
    let _alone = crate::HEAVY.lock().await;
    let (cluster, client, before) = with_large_value(1 << 20).await;
    let (node, other) = (&cluster.nodes[0], cluster.client_of(1));
    let rounds = [
        (node.client, "/driftkv.v1.Kv/Put"),
        (node.client, "/driftkv.v1.Kv/Session"),
        (node.admin, "/grpc.health.v1.Health/Check"),
        (node.peer, "/driftkv.v1.Peer/Foreground"),
    ];
    for (round, (address, path)) in rounds.into_iter().enumerate() {
        let (sent, mut most) = (AtomicUsize::new(0), 0);
        let watch = async {
            while sent.load(Ordering::Relaxed) < CALLS as usize {
                most = most.max(growth_bytes(node, before));
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let all = tokio::time::timeout(SOON, async { tokio::join!(half_send(address, path, &sent), watch) });
        let (_stalled, ()) = all.await.expect("the node goes on reading");
        // The port is full now. All three nodes must take these values, which arrive in many frames.
        for (name, client) in [("direct", &client), ("by-peer", &other)] {
            let options = PutOptions { w: 3, timeout: Some(SOON), ..PutOptions::default() };
            client.put("b", format!("{name}-{round}"), vec![7; 1 << 20], options).await.unwrap();
        }
        serves(&client, &format!("small-{round}"), 2).await;
        assert!(node.status().await.is_some());
        println!("{path}: the node held {} MiB more", most >> 20);
        assert!(most < GROWTH_BYTES_MAX, "{path}: half-sent requests cost the node {} MiB", most >> 20);
    }
}
