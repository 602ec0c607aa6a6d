//! Makes every call of the gRPC contract, and that of reflection, on all ports of a node, without a token.
//! It dials the pod from its own machine, where no NetworkPolicy applies. So each refusal is that of the node.

use std::time::Duration;

use driftkv_proto::security::tls::{self, Tls};
use driftkv_proto::{ADMIN_PORT, CLIENT_PORT, FILE_DESCRIPTOR_SET, METRICS_PORT, PEER_PORT};
use prost::Message as _;
use prost_types::FileDescriptorSet;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tonic::Code;
use tonic::body::Body;
use tonic::codegen::Service as _;
use tonic::codegen::http::Request;
use tonic::transport::Endpoint;

const HEALTH: &str = "/grpc.health.v1.Health/Check";
const ANSWER_MAX: Duration = Duration::from_secs(20);

/// Checks that the node at `ip`, whose CA is `ca`, answers nothing but health and metrics. Returns the number of
/// calls that it has refused.
pub async fn gets_only_health_and_metrics(ip: &str, ca: &str) -> usize {
    let (tls, mut refused) = (Tls::new(tls::roots(ca).unwrap(), None).unwrap(), 0);
    for port in [CLIENT_PORT, PEER_PORT, ADMIN_PORT, METRICS_PORT] {
        let direct = format!("{ip}:{port}");
        let ways = [("with TLS", through_tls(tls.clone(), direct.clone()).await), ("in clear text", direct)];
        for (how, address) in ways {
            let is_for_callers = [CLIENT_PORT, ADMIN_PORT].contains(&port);
            assert!(!is_for_callers || call(&address, HEALTH).await == Some(Code::Ok), "health on {port} {how}");
            for path in paths() {
                let code = call(&address, &path).await;
                let is_refused = match code {
                    Some(code) => [Code::Unauthenticated, Code::Unimplemented].contains(&code),
                    None => !is_for_callers,
                };
                assert!(is_refused, "{path} on {port} {how}: {code:?}");
                refused += 1;
            }
        }
    }
    let (mut stream, mut page) = (TcpStream::connect((ip, METRICS_PORT)).await.unwrap(), String::new());
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n").await.unwrap();
    stream.read_to_string(&mut page).await.unwrap();
    assert!(crate::kube::counted(&page, "driftkv_refusals_total", "") > 0, "the refusals are counted");
    refused
}

fn paths() -> Vec<String> {
    use tonic_reflection::pb::{v1, v1alpha};
    let sets = [FILE_DESCRIPTOR_SET, v1::FILE_DESCRIPTOR_SET, v1alpha::FILE_DESCRIPTOR_SET];
    let mut paths = Vec::new();
    for file in sets.into_iter().flat_map(|set| FileDescriptorSet::decode(set).unwrap().file) {
        for service in &file.service {
            let methods = service.method.iter();
            paths.extend(methods.map(|method| format!("/{}.{}/{}", file.package(), service.name(), method.name())));
        }
    }
    paths
}

/// A local address whose connections go on to `address` with TLS.
async fn through_tls(tls: Tls, address: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let local = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            let (tls, address) = (tls.clone(), address.clone());
            tokio::spawn(async move { copy_bidirectional(&mut near, &mut tls.connect(&address).await?).await });
        }
    });
    local
}

/// Sends an empty message. Returns `Ok` if the node begins to answer, and `None` if it ends the connection.
async fn call(address: &str, path: &str) -> Option<Code> {
    let ask = async {
        let mut channel = Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.ok()?;
        std::future::poll_fn(|context| channel.poll_ready(context)).await.ok()?;
        let request = Request::post(path).header("content-type", "application/grpc").header("te", "trailers");
        let reply = channel.call(request.body(Body::new("\0".repeat(5))).unwrap()).await.ok()?;
        Some(reply.headers().get("grpc-status").map_or(Code::Ok, |code| Code::from_bytes(code.as_bytes())))
    };
    tokio::time::timeout(ANSWER_MAX, ask).await.unwrap_or_else(|_| panic!("{path} at {address} hangs"))
}
