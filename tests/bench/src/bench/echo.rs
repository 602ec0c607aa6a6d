//! Measures what bare gRPC costs on this machine. A server in its own process speaks the client
//! contract but stores nothing. It answers a put with the value as the context, so as many bytes go
//! back as came.
//! A unary call shows what any store pays that speaks plain gRPC. The stream shows what remains
//! when many calls share one.

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use driftkv_harness::cluster::{eventually, free_address};
use driftkv_harness::usage::Usage;
use driftkv_proto::client::{Client, PutOptions, Session};
use driftkv_proto::v1::kv_server::{Kv, KvServer};
use driftkv_proto::v1::{
    DeleteRequest, GetReply, GetRequest, MapReply, PutReply, PutRequest, SessionReply, SessionRequest, UpdateRequest,
    WatchReply, WatchRequest, session_reply, session_request,
};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

/// The first argument of the process that runs the echo server.
pub const ECHO_ARGUMENT: &str = "echo";
const REPLIES_MAX: usize = 1_024;

/// What one call of the echo costs.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// Processor time of the server in microseconds.
    pub server_cpu_us: f64,
    /// Processor time of the client in microseconds.
    pub client_cpu_us: f64,
    /// Calls a second.
    pub per_second: f64,
}

/// The costs of both kinds of call.
#[derive(Clone, Copy, Debug)]
pub struct Calibration {
    /// One gRPC call for each request.
    pub unary: Cost,
    /// Many requests on one stream.
    pub stream: Cost,
}

struct Echo;

fn echo(put: PutRequest) -> PutReply {
    PutReply { context: put.value, siblings: 1, ..PutReply::default() }
}

#[tonic::async_trait]
impl Kv for Echo {
    type SessionStream = ReceiverStream<Result<SessionReply, Status>>;

    async fn get(&self, _: Request<GetRequest>) -> Result<Response<GetReply>, Status> {
        Err(Status::unimplemented("the echo answers puts"))
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutReply>, Status> {
        Ok(Response::new(echo(request.into_inner())))
    }

    async fn delete(&self, _: Request<DeleteRequest>) -> Result<Response<PutReply>, Status> {
        Err(Status::unimplemented("the echo answers puts"))
    }

    async fn update(&self, _: Request<UpdateRequest>) -> Result<Response<MapReply>, Status> {
        Err(Status::unimplemented("the echo answers puts"))
    }

    async fn get_map(&self, _: Request<GetRequest>) -> Result<Response<MapReply>, Status> {
        Err(Status::unimplemented("the echo answers puts"))
    }

    async fn get_ring(
        &self,
        _: Request<driftkv_proto::v1::RingRequest>,
    ) -> Result<Response<driftkv_proto::v1::RingReply>, Status> {
        Err(Status::unimplemented("this server has no ring"))
    }

    async fn watch(&self, _: Request<WatchRequest>) -> Result<Response<WatchReply>, Status> {
        Err(Status::unimplemented("the echo answers puts"))
    }

    async fn list(
        &self,
        _: tonic::Request<driftkv_proto::v1::ListRequest>,
    ) -> Result<tonic::Response<driftkv_proto::v1::ListReply>, Status> {
        Err(Status::unimplemented("nobody lists keys here"))
    }

    async fn session(
        &self,
        request: Request<Streaming<SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let mut requests = request.into_inner();
        let (replies, stream) = mpsc::channel(REPLIES_MAX);
        tokio::spawn(async move {
            while let Ok(Some(SessionRequest { id, request, .. })) = requests.message().await {
                let Some(session_request::Request::Put(put)) = request else { return };
                let reply = SessionReply { id, reply: Some(session_reply::Reply::Put(echo(put))) };
                if replies.send(Ok(reply)).await.is_err() {
                    return;
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

/// Serves the echo on `address` until the process is killed.
pub async fn serve(address: SocketAddr) -> Result<(), Box<dyn std::error::Error>> {
    let incoming = TcpIncoming::from(TcpListener::bind(address).await?).with_nodelay(Some(true));
    Server::builder().serve_with_incoming(KvServer::new(Echo), incoming).await?;
    Ok(())
}

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Measures each kind of call for `time`, with `in_flight` calls of `value_bytes` in flight.
pub async fn calibrate(in_flight: usize, value_bytes: usize, time: Duration) -> Calibration {
    let address = free_address();
    let me = std::env::current_exe().expect("this executable");
    let child = Command::new(me).args([ECHO_ARGUMENT, &address.to_string()]).stdin(Stdio::null()).spawn();
    let server = Process(child.expect("the echo starts"));
    let endpoint = address.to_string();
    let session = eventually("the echo answers", async || Session::connect(&endpoint, in_flight).await.ok()).await;
    let client = Client::connect(vec![endpoint.clone()]).expect("an address");
    let value = Bytes::from(vec![7_u8; value_bytes]);
    let pid = server.0.id();
    let sent = value.clone();
    let unary = cost(pid, in_flight, time, move || {
        let (client, value) = (client.clone(), sent.clone());
        async move { client.put("b", "key", value, PutOptions::default()).await.is_ok() }
    });
    let unary = unary.await;
    let stream = cost(pid, in_flight, time, move || {
        let (session, value) = (session.clone(), value.clone());
        async move { session.put("b", "key", value, PutOptions::default()).await.is_ok() }
    });
    Calibration { unary, stream: stream.await }
}

/// What one `call` costs if `in_flight` tasks make it over and over for `time`. Panics if a call
/// fails, because then the figures would mean nothing.
async fn cost<F, Call>(server: u32, in_flight: usize, time: Duration, call: F) -> Cost
where
    F: Fn() -> Call + Clone + Send + 'static,
    Call: Future<Output = bool> + Send,
{
    let before = [server, std::process::id()].map(Usage::read);
    let (start, calls) = (Instant::now(), Arc::new(AtomicU64::new(0)));
    let mut tasks = JoinSet::new();
    for _ in 0..in_flight {
        let (call, calls) = (call.clone(), Arc::clone(&calls));
        tasks.spawn(async move {
            while start.elapsed() < time {
                assert!(call().await, "the echo failed");
                calls.fetch_add(1, Ordering::Relaxed);
            }
        });
    }
    tasks.join_all().await;
    let elapsed = start.elapsed().as_secs_f64();
    let calls = calls.load(Ordering::Relaxed) as f64;
    let [server, client] = [server, std::process::id()].map(Usage::read);
    Cost {
        server_cpu_us: (server - before[0]).cpu_us as f64 / calls,
        client_cpu_us: (client - before[1]).cpu_us as f64 / calls,
        per_second: calls / elapsed,
    }
}
