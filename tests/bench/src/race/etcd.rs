//! Three members of etcd, as Debian's package `etcd-server` has them. It syncs its log before it
//! acknowledges a put, and its reads are linearizable, unless it is told otherwise.

use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use driftkv_harness::cluster::free_address;
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

use super::processes::Processes;
use super::store::{Store, missing, name};

/// The fields that are needed of `RangeRequest` and `PutRequest` in etcd's contract (`rpc.proto`).
#[derive(Clone, PartialEq, Message)]
struct Asked {
    #[prost(string, tag = "1")]
    key: String,
    /// Only puts have one.
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// The fields that are needed of `RangeResponse`. `PutResponse` has none of them.
#[derive(Clone, PartialEq, Message)]
struct Answer {
    #[prost(message, repeated, tag = "2")]
    found: Vec<Found>,
}

/// The fields that are needed of `KeyValue`.
#[derive(Clone, PartialEq, Message)]
struct Found {
    #[prost(bytes = "bytes", tag = "5")]
    value: Bytes,
}

const GET: &str = "/etcdserverpb.KV/Range";
const PUT: &str = "/etcdserverpb.KV/Put";

async fn call(member: &Channel, method: &'static str, asked: Asked) -> Result<Answer, Status> {
    let mut client = Grpc::new(member.clone());
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let codec = ProstCodec::<Asked, Answer>::default();
    let answer = client.unary(Request::new(asked), PathAndQuery::from_static(method), codec).await?;
    Ok(answer.into_inner())
}

/// Three members of etcd.
pub struct Etcd {
    pub(super) processes: Processes,
    version: String,
    members: Vec<Channel>,
}

impl Etcd {
    /// Starts the members. Errors: there is no program `etcd`.
    pub async fn start() -> Result<Self, String> {
        let version = version()?;
        let mut processes = Processes::new()?;
        let address = || format!("http://{}", free_address());
        let members: Vec<[String; 3]> = (0..3).map(|number| [format!("e{number}"), address(), address()]).collect();
        let peers: Vec<String> = members.iter().map(|[name, peer, _]| format!("{name}={peer}")).collect();
        for [name, peer, client] in &members {
            let mut command = Command::new("etcd");
            let flags = [
                ("--name", name.as_str()),
                ("--listen-peer-urls", peer),
                ("--initial-advertise-peer-urls", peer),
                ("--listen-client-urls", client),
                ("--advertise-client-urls", client),
                ("--initial-cluster", &peers.join(",")),
                // The default of 2 GB would be used up by a long run.
                ("--quota-backend-bytes", "8589934592"),
            ];
            flags.iter().for_each(|(flag, value)| _ = command.args([flag, value]));
            command.arg("--data-dir").arg(processes.home().join(name));
            processes.start(command)?;
        }
        let mut channels = Vec::new();
        for [.., client] in &members {
            channels.push(connect(&mut processes, client).await?);
        }
        Ok(Self { processes, version, members: channels })
    }
}

/// Connects to a member once it answers.
async fn connect(processes: &mut Processes, address: &str) -> Result<Channel, String> {
    let endpoint = Endpoint::from_shared(address.to_owned()).map_err(|error| error.to_string())?;
    let channel = endpoint.tcp_nodelay(true).connect_lazy();
    let answers = async || {
        let asked = Asked { key: "key".to_owned(), ..Asked::default() };
        let answer = tokio::time::timeout(Duration::from_secs(1), call(&channel, GET, asked)).await;
        answer.ok()?.ok()
    };
    processes.ready(answers).await?;
    Ok(channel)
}

impl Etcd {
    /// Each key has its member, as a worker that writes it would have.
    fn member(&self, key: u64) -> &Channel {
        &self.members[key as usize % self.members.len()]
    }
}

fn version() -> Result<String, String> {
    let reported = Command::new("etcd").arg("--version").output();
    let reported =
        reported.map_err(|error| format!("there is no program `etcd` ({error}); Debian has it in etcd-server"))?;
    let text = String::from_utf8_lossy(&reported.stdout).into_owned();
    Ok(text.lines().next().and_then(|line| line.rsplit(' ').next()).unwrap_or("?").to_owned())
}

impl Store for Etcd {
    fn settings(&self) -> String {
        format!("etcd {}: three members, linearizable reads, every put synced by two members", self.version)
    }

    fn pids(&self) -> Vec<u32> {
        self.processes.pids()
    }

    async fn put(&self, key: u64, value: Bytes) -> Result<(), String> {
        let answer = call(self.member(key), PUT, Asked { key: name(key), value }).await;
        answer.map(|_| ()).map_err(|error| error.to_string())
    }

    async fn get(&self, key: u64) -> Result<(), String> {
        let asked = Asked { key: name(key), ..Asked::default() };
        let answer = call(self.member(key), GET, asked).await.map_err(|error| error.to_string())?;
        if answer.found.is_empty() { Err(missing(key)) } else { Ok(()) }
    }
}
