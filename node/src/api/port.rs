//! The services of one port: `Kv` or `Admin`, and beside it health and reflection. The path of a
//! call says which one it is for.
//! Invariant: at most `STREAMS_MAX` streams are open, because each of them may rest for ever.
//! Not here: the socket, and what the services do.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use driftkv_proto::v1::{kv_server, regions_server};
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::NamedService;
use tonic_health::pb::health_server::HealthServer;
use tonic_reflection::server::{v1, v1alpha};

use super::health::HealthApi;
use super::reflection::Reflection;
use super::request_budget::STREAMS;
use super::{replies, status};
use crate::fairness::Shares;
use crate::security::AuthContext;

/// The largest request to reflection. It has only a name, and on an unsecured node it needs no token.
const QUESTION_BYTES_MAX: usize = 16 << 10;
/// How many sessions, watches of health and streams of reflection a port has open at most.
const STREAMS_MAX: usize = 16_384;

type Request = http::Request<Body>;
type Response = http::Response<Body>;

/// A port that serves `S`, health and reflection.
pub struct Port<S, R: v1::ServerReflection, A: v1alpha::ServerReflection> {
    service: S,
    health: HealthServer<HealthApi>,
    reflection: Reflection<R, A>,
    streams: Arc<Semaphore>,
    shares: Shares,
}

impl<S, R: v1::ServerReflection, A: v1alpha::ServerReflection> Port<S, R, A> {
    /// Serves all three.
    pub fn new(service: S, health: HealthServer<HealthApi>, reflection: Reflection<R, A>) -> Self {
        let reflection = Reflection {
            v1: reflection.v1.max_decoding_message_size(QUESTION_BYTES_MAX),
            v1alpha: reflection.v1alpha.max_decoding_message_size(QUESTION_BYTES_MAX),
        };
        let streams = Arc::new(Semaphore::new(STREAMS_MAX));
        Port {
            service,
            health: health.max_decoding_message_size(super::health::REQUEST_BYTES_MAX),
            reflection,
            streams,
            shares: Shares::lasting(STREAMS_MAX),
        }
    }
}

impl<S: Clone, R: v1::ServerReflection, A: v1alpha::ServerReflection> Clone for Port<S, R, A> {
    /// A derived `Clone` would demand that `R` and `A` can be cloned too.
    fn clone(&self) -> Self {
        let (reflection, streams) = (self.reflection.clone(), Arc::clone(&self.streams));
        Port {
            service: self.service.clone(),
            health: self.health.clone(),
            reflection,
            streams,
            shares: self.shares.clone(),
        }
    }
}

impl<S, R, A> Service<Request> for Port<S, R, A>
where
    S: NamedService + Service<Request, Response = Response, Error = Infallible>,
    S::Future: Send + 'static,
    R: v1::ServerReflection,
    A: v1alpha::ServerReflection,
{
    type Response = Response;
    type Error = Infallible;
    type Future = BoxFuture<Response, Infallible>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // Health and reflection are always ready.
        self.service.poll_ready(cx)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let path = request.uri().path();
        let method = path.rsplit('/').next().unwrap_or_default();
        // The watches of keys are unary, and have a limit of their own.
        let is_stream = STREAMS.contains(&method) || (method == "Watch" && super::health::is_health(path));
        if !is_stream {
            return self.route(request);
        }
        let tenant = request.extensions().get::<AuthContext>().and_then(AuthContext::tenant);
        let share = tenant.map_or(Some(None), |tenant| self.shares.take(tenant, 1).map(Some));
        let Some(place) = share.zip(Arc::clone(&self.streams).try_acquire_owned().ok()) else {
            let message = format!(
                "this port takes {STREAMS_MAX} streams, and has none left for this caller; close some, or use unary calls"
            );
            return Box::pin(std::future::ready(Ok(status::overloaded(message).into_http())));
        };
        let response = self.route(request);
        Box::pin(async move { response.await.map(|response| replies::tie(response, place)) })
    }
}

impl<S, R, A> Port<S, R, A>
where
    S: NamedService + Service<Request, Response = Response, Error = Infallible>,
    S::Future: Send + 'static,
    R: v1::ServerReflection,
    A: v1alpha::ServerReflection,
{
    fn route(&mut self, request: Request) -> BoxFuture<Response, Infallible> {
        let name = request.uri().path().split('/').nth(1).unwrap_or_default();
        if name == S::NAME || (name == regions_server::SERVICE_NAME && S::NAME == kv_server::SERVICE_NAME) {
            return Box::pin(self.service.call(request));
        }
        if name == HealthServer::<HealthApi>::NAME {
            return self.health.call(request);
        }
        if name == v1::ServerReflectionServer::<R>::NAME {
            return self.reflection.v1.call(request);
        }
        if name == v1alpha::ServerReflectionServer::<A>::NAME {
            return self.reflection.v1alpha.call(request);
        }
        let message = format!("this port does not serve {name:?}; it serves {}, health and reflection", S::NAME);
        Box::pin(std::future::ready(Ok(Status::unimplemented(message).into_http())))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_core::config::ClusterConfig;
    use driftkv_proto::error::from_status;
    use driftkv_proto::v1::admin_client::AdminClient;
    use driftkv_proto::v1::kv_client::KvClient;
    use driftkv_proto::v1::{ErrorCode, GetRequest, SessionRequest, StatusRequest, kv_server};
    use tokio::sync::watch;
    use tonic::Code;
    use tonic_health::pb::HealthCheckRequest;
    use tonic_health::pb::health_client::HealthClient;

    use super::{Port, STREAMS_MAX};
    use crate::api::entry::KvApi;
    use crate::api::health::Health;
    use crate::api::loopback::{connect, serve, soon};
    use crate::api::reflection::reflection;
    use crate::driver::{Handle, Liveness};

    #[tokio::test]
    async fn a_port_serves_its_own_service_and_health_and_says_what_it_does_not_serve() {
        let (handle, _inbox) = Handle::new();
        let (_state, serving) = watch::channel(true);
        let health = Health::new(serving, Liveness::default(), Liveness::default(), Default::default()).await;
        let kv = KvApi::new(handle, ClusterConfig::default()).into_service();
        let address = serve(Port::new(kv, health.service(), reflection(kv_server::SERVICE_NAME).unwrap())).await;
        let channel = connect(&address).await;
        let wrong = GetRequest { mode: 9, ..Default::default() };
        let kv = soon(KvClient::new(channel.clone()).get(wrong)).await.unwrap_err();
        assert_eq!(kv.code(), Code::InvalidArgument, "it reached Kv");
        soon(HealthClient::new(channel.clone()).check(HealthCheckRequest::default())).await.unwrap();
        let unknown = soon(AdminClient::new(channel).status(StatusRequest {})).await.unwrap_err();
        assert_eq!(unknown.code(), Code::Unimplemented);
        let message = "this port does not serve \"driftkv.v1.Admin\"; it serves driftkv.v1.Kv, health and reflection";
        assert_eq!(unknown.message(), message);
    }

    #[tokio::test]
    async fn a_port_that_is_full_of_streams_serves_unary_calls_and_takes_a_stream_when_one_has_ended() {
        let (handle, _inbox) = Handle::new();
        let (_state, serving) = watch::channel(true);
        let health = Health::new(serving, Liveness::default(), Liveness::default(), Default::default()).await;
        let kv = KvApi::new(handle, ClusterConfig::default()).into_service();
        let port = Port::new(kv, health.service(), reflection(kv_server::SERVICE_NAME).unwrap());
        let streams = port.streams.clone();
        streams.forget_permits(STREAMS_MAX - 2);
        let channel = connect(&serve(port).await).await;
        let (mut kv, mut health) = (KvClient::new(channel.clone()), HealthClient::new(channel));
        let silence = tokio_stream::pending::<SessionRequest>;
        let _session = soon(kv.session(silence())).await.unwrap();
        let watching = soon(health.watch(HealthCheckRequest::default())).await.unwrap();
        let refusal = from_status(&soon(kv.session(silence())).await.unwrap_err(), true);
        assert_eq!((refusal.code, refusal.maybe_applied), (ErrorCode::Overloaded, false));
        soon(health.check(HealthCheckRequest::default())).await.unwrap();
        drop(watching);
        drop(soon(streams.acquire()).await.unwrap());
        soon(kv.session(silence())).await.unwrap();
    }
}
