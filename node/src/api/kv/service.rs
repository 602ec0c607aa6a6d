//! Gives each call of `Kv` to what serves it. The generated server takes the unary calls, and a
//! session reads and writes its own frames (`session/frames` says why). The calls of other regions come to the same port.
//! Not here: what the calls do.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use driftkv_proto::REPLY_BYTES_MAX;
use driftkv_proto::v1::kv_server::{KvServer, SERVICE_NAME};
use driftkv_proto::v1::regions_server::RegionsServer;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::metadata::GRPC_CONTENT_TYPE;
use tonic::server::NamedService;

use super::Unary;
use super::changes::Counted;
use super::oversize::Explained;
use super::session::{Replies, Requests, Session};
use crate::api::entry::KvApi;
use crate::api::metadata::{is_repeated, take_pass};
use crate::api::regions::RegionApi;
use crate::connections::ConnectInfo;

const SESSION_PATH: &str = "/driftkv.v1.Kv/Session";
const UPDATE_PATH: &str = "/driftkv.v1.Kv/Update";
const EXCHANGE_PATH: &str = "/driftkv.v1.Regions/Exchange";

/// The service with its limits for messages.
#[derive(Clone, Debug)]
pub struct KvService {
    /// Each call clones the service.
    api: Arc<KvApi>,
    generated: Explained<KvServer<Unary>>,
    regions: Option<RegionsServer<RegionApi>>,
}

impl KvService {
    pub(super) fn new(api: KvApi) -> KvService {
        let generated = KvServer::new(Unary(api.clone()))
            .max_decoding_message_size(api.request_bytes_max())
            .max_encoding_message_size(REPLY_BYTES_MAX);
        KvService { generated: Explained::new(generated, api.cluster.limits), api: Arc::new(api), regions: None }
    }

    /// The same service on a node that other regions can call.
    pub fn with_regions(self, regions: RegionsServer<RegionApi>) -> KvService {
        KvService { regions: Some(regions), ..self }
    }

    /// What serves the calls.
    pub fn into_api(self) -> KvApi {
        Arc::unwrap_or_clone(self.api)
    }

    fn session(&self, mut request: http::Request<Body>) -> http::Response<Body> {
        let pass = take_pass(request.extensions_mut());
        let client = request.extensions().get::<ConnectInfo>().map(|connection| connection.client.clone());
        let is_repeated = is_repeated(request.headers());
        let requests = Requests::new(request.into_body(), self.api.request_bytes_max());
        let session = Session::new(requests, &self.api, pass, client, is_repeated);
        let mut response = http::Response::new(Body::new(Replies::new(session)));
        response.headers_mut().insert(http::header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
        response
    }
}

impl NamedService for KvService {
    const NAME: &'static str = SERVICE_NAME;
}

impl Service<http::Request<Body>> for KvService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<http::Response<Body>, Infallible>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.generated.poll_ready(cx)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        // The generated server refuses compression in the way that clients know.
        let is_plain = request.headers().get("grpc-encoding").is_none_or(|encoding| encoding == "identity");
        if is_plain && request.uri().path() == SESSION_PATH {
            return Box::pin(std::future::ready(Ok(self.session(request))));
        }
        if let Some(regions) = self.regions.as_mut().filter(|_| request.uri().path() == EXCHANGE_PATH) {
            return regions.call(request);
        }
        if request.uri().path() == UPDATE_PATH {
            return self.generated.call(request.map(|body| Body::new(Counted(body))));
        }
        self.generated.call(request)
    }
}
