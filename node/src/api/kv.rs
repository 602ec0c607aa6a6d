//! The gRPC service `Kv`: unary calls for values, maps, watches and listings, and sessions with many requests at once.
//! Invariant: every refusal has its code, its numbers and the field that is wrong.
//! Not here: what the unary calls do (`entry`).

mod changes;
mod oversize;
mod service;
mod session;
#[cfg(test)]
mod tests;

use driftkv_proto::v1::kv_server::Kv;
use driftkv_proto::{FRAME_BYTES_MAX, v1};
use tonic::{Request, Response, Status, Streaming};

use super::entry::{CallInfo, KvApi, Reserved};
use super::metadata::call_info;
pub use service::KvService;

/// How many bytes a request may have besides its bucket, key and value, for the context, ids and
/// framing.
const REQUEST_BYTES_MORE: usize = 4 << 20;

impl KvApi {
    /// The largest message that gRPC accepts.
    ///
    /// This is a little more than twice the size that the limits of the cluster allow. So core refuses most requests
    /// that are too large, its error has all numbers, and a session goes on.
    /// gRPC itself refuses larger requests, which ends the call or the session (`oversize`).
    pub fn request_bytes_max(&self) -> usize {
        let limits = self.cluster.limits;
        let largest = (limits.value_bytes_max as usize).saturating_add(limits.key_bytes_max as usize);
        largest.saturating_mul(2).saturating_add(REQUEST_BYTES_MORE).min(FRAME_BYTES_MAX)
    }

    /// The gRPC service with its limits for messages.
    pub fn into_service(self) -> KvService {
        KvService::new(self)
    }
}

/// The unary calls, as the generated server makes them.
#[derive(Debug)]
struct Unary(KvApi);

#[tonic::async_trait]
impl Kv for Unary {
    type SessionStream = tokio_stream::Empty<Result<v1::SessionReply, Status>>;

    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::GetReply>, Status> {
        let (call, request) = split(request);
        Ok(response(self.0.get(call, request).await?))
    }

    async fn put(&self, request: Request<v1::PutRequest>) -> Result<Response<v1::PutReply>, Status> {
        let is_repeated = is_repeated(&request, &request.get_ref().request_id);
        let (call, mut request) = split(request);
        request.is_retry |= is_repeated;
        Ok(Response::new(self.0.put(call, request).await?))
    }

    async fn delete(&self, request: Request<v1::DeleteRequest>) -> Result<Response<v1::PutReply>, Status> {
        let is_repeated = is_repeated(&request, &request.get_ref().request_id);
        let (call, mut request) = split(request);
        request.is_retry |= is_repeated;
        Ok(Response::new(self.0.delete(call, request).await?))
    }

    async fn update(&self, request: Request<v1::UpdateRequest>) -> Result<Response<v1::MapReply>, Status> {
        let is_repeated = is_repeated(&request, &request.get_ref().request_id);
        let (call, mut request) = split(request);
        request.is_retry |= is_repeated;
        Ok(Response::new(self.0.update(call, request).await?))
    }

    async fn get_map(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::MapReply>, Status> {
        let (call, request) = split(request);
        Ok(response(self.0.get_map(call, request).await?))
    }

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Result<Response<v1::WatchReply>, Status> {
        let (call, request) = split(request);
        Ok(response(self.0.watch(call, request).await?))
    }

    async fn get_ring(&self, request: Request<v1::RingRequest>) -> Result<Response<v1::RingReply>, Status> {
        let (call, _) = split(request);
        Ok(Response::new(self.0.get_ring(call).await?))
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListReply>, Status> {
        let (call, request) = split(request);
        Ok(response(self.0.list(call, request).await?))
    }

    async fn session(
        &self,
        _: Request<Streaming<v1::SessionRequest>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        // `KvService` takes sessions before they get here.
        Err(Status::internal("a session has reached the generated server; this is a bug in driftkv"))
    }
}

fn is_repeated<T>(request: &Request<T>, request_id: &[u8]) -> bool {
    !request_id.is_empty() && super::metadata::is_repeated(request.metadata().as_ref())
}

fn split<T>(request: Request<T>) -> (CallInfo, T) {
    let (metadata, extensions, message) = request.into_parts();
    (call_info(&metadata.into_headers(), extensions), message)
}

/// The response carries the reservation to `replies::meter`.
fn response<T>(Reserved { reply, held }: Reserved<T>) -> Response<T> {
    let mut response = Response::new(reply);
    if let Some(held) = held {
        response.extensions_mut().insert(held);
    }
    response
}
