//! A valid request for everything that a node serves, with the right that it takes, and a way to send it as anyone.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use bytes::{Buf, BufMut, Bytes};
use driftkv_proto::security::tls::{Stream, Tls};
use driftkv_proto::v1::session_request::Request as Asked;
use driftkv_proto::v1::{self, session_reply::Reply};
use hyper_util::rt::TokioIo;
use prost::Message;
use prost_types::FileDescriptorSet;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::{BoxFuture, Service};
use tonic::metadata::AsciiMetadataKey;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Code, Request, Status};
use tonic_reflection::pb::v1::{ServerReflectionRequest, server_reflection_request::MessageRequest};

pub const SESSION: &str = "/driftkv.v1.Kv/Session";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Needs {
    Nothing,
    /// Any identity that the port takes.
    Identity,
    Read(&'static str),
    Write(&'static str),
    ReadAll,
    Admin,
    Membership,
    /// The token of the region that the caller names.
    Region,
}

pub struct Row {
    pub path: String,
    /// The field of a session's request, or what else tells this row from others of its path.
    pub kind: &'static str,
    pub needs: Needs,
    /// The answer to a caller who may.
    pub served: Code,
    message: Bytes,
}

fn row(path: &str, kind: &'static str, needs: Needs, message: impl Message) -> Row {
    Row { path: format!("/{path}"), kind, needs, served: Code::Ok, message: message.encode_to_vec().into() }
}

pub fn rows(bootstrap: v1::BootstrapRequest, token: String) -> Vec<Row> {
    let check = tonic_health::pb::HealthCheckRequest::default();
    let list = MessageRequest::ListServices(String::new());
    let reflect = ServerReflectionRequest { message_request: Some(list), ..Default::default() };
    let probe = v1::PeerFrame { handshake: Some(v1::Handshake::default()), ..Default::default() };
    let hello = v1::BroadcastFrame { handshake: Some(v1::Handshake::default()), ..Default::default() };
    let garbled = v1::RegionFrame { data: Bytes::from_static(&[0xff]), has_more: false };
    let mut rows = vec![
        row("grpc.health.v1.Health/Check", "", Needs::Nothing, check.clone()),
        row("grpc.health.v1.Health/Watch", "", Needs::Nothing, check),
        row("grpc.reflection.v1.ServerReflection/ServerReflectionInfo", "", Needs::Identity, reflect.clone()),
        row("grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", "", Needs::Identity, reflect),
        Row { served: Code::InvalidArgument, ..row("driftkv.v1.Regions/Exchange", "", Needs::Region, garbled) },
        row("driftkv.v1.Peer/Foreground", "", Needs::Membership, probe.clone()),
        row("driftkv.v1.Peer/Background", "", Needs::Membership, probe),
        row("driftkv.v1.Peer/Broadcast", "", Needs::Membership, hello),
        row("driftkv.v1.Peer/Script", "", Needs::Membership, v1::ScriptRequest { sha1: vec![0; 20].into() }),
    ];
    rows.extend(kv_rows(token));
    rows.extend(admin_rows(bootstrap));
    rows
}

fn kv_rows(token: String) -> Vec<Row> {
    let (key, intent) = (Bytes::from("secret-key"), v1::Intent::OverwriteAll.into());
    let kv = |method: &str, kind, needs, message: Vec<u8>| Row {
        message: message.into(),
        ..row(&format!("driftkv.v1.Kv/{method}"), kind, needs, ())
    };
    let session = |request| v1::SessionRequest { id: 1, request: Some(request), ..Default::default() };
    let mut rows = Vec::new();
    for (said, meant) in [("orders-1", "orders-1"), ("", "default")] {
        let (bucket, read, write) = (said.to_owned(), Needs::Read(meant), Needs::Write(meant));
        let get = v1::GetRequest { bucket: bucket.clone(), key: key.clone(), ..Default::default() };
        let delete = v1::DeleteRequest { bucket: bucket.clone(), key: key.clone(), intent, ..Default::default() };
        let value = Bytes::from("secret-value");
        let put = v1::PutRequest { bucket: bucket.clone(), key: key.clone(), value, intent, ..Default::default() };
        let changes = vec![v1::Change { name: "secret-name".into(), what: Some(v1::change::What::Add(1)) }];
        let update = v1::UpdateRequest { bucket: bucket.clone(), key: key.clone(), changes, ..Default::default() };
        let redis = Some(v1::RedisImport { overwrites: true, ..Default::default() });
        let import = v1::UpdateRequest { bucket: bucket.clone(), key: key.clone(), redis, ..Default::default() };
        let watch = |is_map| v1::WatchRequest { get: Some(get.clone()), is_map, ..Default::default() }.encode_to_vec();
        let list = v1::ListRequest { bucket, ..Default::default() };
        let maps = v1::ListRequest { with_maps: true, with_values: true, ..list.clone() };
        let local = v1::ListRequest { this_node_only: true, ..list.clone() };
        rows.extend([
            kv("Get", "", read, get.encode_to_vec()),
            kv("Delete", "", write, delete.encode_to_vec()),
            kv("Put", "", write, put.encode_to_vec()),
            kv("Update", "", write, update.encode_to_vec()),
            kv("Update", "redis", write, import.encode_to_vec()),
            kv("GetMap", "is_redis", read, v1::GetRequest { is_redis: true, ..get.clone() }.encode_to_vec()),
            kv("GetMap", "", read, get.encode_to_vec()),
            kv("Watch", "is_map", read, watch(true)),
            kv("Watch", "", read, watch(false)),
            kv("List", "with_maps", read, maps.encode_to_vec()),
            kv("List", "", read, list.encode_to_vec()),
            kv("List", "this_node_only", Needs::ReadAll, local.encode_to_vec()),
            kv("Session", "update", write, session(Asked::Update(update)).encode_to_vec()),
            kv("Session", "get_map", read, session(Asked::GetMap(get.clone())).encode_to_vec()),
            kv("Session", "get", read, session(Asked::Get(get)).encode_to_vec()),
            kv("Session", "delete", write, session(Asked::Delete(delete)).encode_to_vec()),
            kv("Session", "put", write, session(Asked::Put(put)).encode_to_vec()),
        ]);
    }
    let all = v1::ListRequest { all_buckets: true, ..Default::default() };
    rows.push(kv("GetRing", "", Needs::Identity, Vec::new()));
    rows.push(kv("List", "all_buckets", Needs::ReadAll, all.encode_to_vec()));
    rows.push(kv(
        "Session",
        "token",
        Needs::Identity,
        v1::SessionRequest { token, ..Default::default() }.encode_to_vec(),
    ));
    rows
}

fn admin_rows(bootstrap: v1::BootstrapRequest) -> Vec<Row> {
    let admin = |method: &str, served, message: Vec<u8>| Row {
        served,
        message: message.into(),
        ..row(&format!("driftkv.v1.Admin/{method}"), "", Needs::Admin, ())
    };
    let edit = v1::EditLayoutRequest {
        expected_version: 1,
        dry_run: true,
        move_bytes_per_second: Some(1 << 20),
        ..Default::default()
    };
    let peek = v1::PeekRequest { keys: vec!["secret-key".into()], ..Default::default() };
    let inspect = v1::InspectRequest { key: "secret-key".into(), ..Default::default() };
    let restored = v1::RestoredMember { member: bootstrap.members.first().cloned(), ..Default::default() };
    let restore = v1::RestoreRequest { members: vec![restored], ..Default::default() };
    let experiment =
        "id: slow\nfor: 1s\nfaults:\n- {kind: delay, from: n0, to: \"*\", law: exponential, mean: 1ms}\n".to_owned();
    let empty = ["GetLayout", "GetLayouts", "Meet", "Probe", "Status", "Digest", "Digests", "ClearFaults", "GetFaults"];
    let mut rows = Vec::from(empty.map(|method| admin(method, Code::Ok, Vec::new())));
    rows.extend(["Buckets", "Damage", "GiveUp"].map(|method| admin(method, Code::Ok, Vec::new())));
    rows.extend([
        admin("Bootstrap", Code::Ok, bootstrap.encode_to_vec()),
        admin("EditLayout", Code::Ok, edit.encode_to_vec()),
        admin("Hold", Code::Ok, v1::HoldRequest { id: 1, for_ms: 0 }.encode_to_vec()),
        admin("Peek", Code::Ok, peek.encode_to_vec()),
        admin("Inspect", Code::Ok, inspect.encode_to_vec()),
        admin("ApplyFaults", Code::Ok, v1::ApplyFaultsRequest { experiment, left_ms: 0 }.encode_to_vec()),
        // A leaderless node that serves has reasons of its own to refuse these.
        admin("Lead", Code::FailedPrecondition, v1::LeadRequest { expected_version: 1 }.encode_to_vec()),
        admin("SyncRegion", Code::FailedPrecondition, Vec::new()),
        admin("Drain", Code::FailedPrecondition, Vec::new()),
        admin("StartAnew", Code::FailedPrecondition, v1::StartAnewRequest { incarnation: 1 }.encode_to_vec()),
        admin("Restore", Code::FailedPrecondition, restore.encode_to_vec()),
    ]);
    rows
}

/// The path of every method, and beside that of a session every field that makes it do something.
pub fn offered() -> BTreeSet<(String, String)> {
    let sets = [
        driftkv_proto::FILE_DESCRIPTOR_SET,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let mut offered = BTreeSet::new();
    for file in sets.into_iter().flat_map(|set| FileDescriptorSet::decode(set).unwrap().file) {
        for service in &file.service {
            let path = |method: &str| format!("/{}.{}/{method}", file.package(), service.name());
            offered.extend(service.method.iter().map(|method| (path(method.name()), String::new())));
        }
        let fields =
            file.message_type.iter().filter(|message| message.name() == "SessionRequest").flat_map(|m| &m.field);
        let kinds = fields.map(|field| field.name()).filter(|name| !["id", "traceparent"].contains(name));
        offered.extend(kinds.map(|kind| (SESSION.to_owned(), kind.to_owned())));
    }
    offered.remove(&(SESSION.to_owned(), String::new()));
    offered
}

/// A channel that connects when it is used.
pub fn channel(address: SocketAddr, tls: Option<Tls>) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    match tls {
        Some(tls) => endpoint.connect_with_connector_lazy(Dial(tls, address)),
        None => endpoint.connect_lazy(),
    }
}

impl Row {
    /// Sends the request, and returns the error in the first reply or at the end of the call.
    pub async fn send(&self, channel: &Channel, token: Option<&str>) -> Result<(), Status> {
        let mut request = Request::new(tokio_stream::once(self.message.clone()));
        request.metadata_mut().insert(driftkv_proto::peer::REGION_METADATA, "us".parse().unwrap());
        if let Some(token) = token {
            request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
        }
        let mut grpc = tonic::client::Grpc::new(channel.clone());
        grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
        let first = grpc.streaming(request, self.path.parse().unwrap(), Raw).await?.into_inner().message().await?;
        match first.filter(|_| self.path == SESSION).map(|bytes| v1::SessionReply::decode(bytes).unwrap().reply) {
            Some(Some(Reply::Error(error))) => Err(driftkv_proto::error::to_status(&error)),
            _ => Ok(()),
        }
    }
}

/// Begins a call with so many empty headers and without a token, and never sends its request. Returns how it ends.
pub async fn half_sent(channel: &Channel, path: &str, headers: usize) -> Option<Status> {
    let mut request = Request::new(tokio_stream::pending());
    for number in 0..headers {
        request.metadata_mut().insert(format!("{number:x}").parse::<AsciiMetadataKey>().unwrap(), "".parse().unwrap());
    }
    let mut grpc = tonic::client::Grpc::new(channel.clone());
    grpc.ready().await.unwrap();
    grpc.streaming(request, path.parse().unwrap(), Raw).await.err()
}

struct Dial(Tls, SocketAddr);

impl Service<Uri> for Dial {
    type Response = TokioIo<Box<dyn Stream>>;
    type Error = std::io::Error;
    type Future = BoxFuture<Self::Response, Self::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let (tls, address) = (self.0.clone(), self.1.to_string());
        Box::pin(async move { tls.connect(&address).await.map(TokioIo::new) })
    }
}

/// Passes messages through as bytes.
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Raw;
    type Decoder = Raw;

    fn encoder(&mut self) -> Raw {
        Raw
    }

    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put(item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}
