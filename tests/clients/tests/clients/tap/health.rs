//! gRPC health at a tap, which shares its port with `Kv` as that of a node does.

use std::convert::Infallible;
use std::future::pending;
use std::task::{Context, Poll};

use driftkv_client::v1::kv_server::{self, KvServer};
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::{Request, Response, Streaming};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use super::serve::{Answer, passed_on};
use super::{Role, Tap};

/// Both services of a tap. The path of a call says which one it is for.
#[derive(Clone)]
pub(super) struct WithHealth {
    kv: KvServer<Tap>,
    health: HealthServer<Tap>,
}

impl WithHealth {
    pub(super) fn new(tap: Tap) -> WithHealth {
        WithHealth { kv: KvServer::new(tap.clone()), health: HealthServer::new(tap) }
    }
}

impl Service<http::Request<Body>> for WithHealth {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<http::Response<Body>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let is_health = request.uri().path().starts_with("/grpc.health.v1.Health/");
        if is_health { self.health.call(request) } else { self.kv.call(request) }
    }
}

#[tonic::async_trait]
impl Health for Tap {
    type WatchStream = Streaming<HealthCheckResponse>;

    async fn check(&self, request: Request<HealthCheckRequest>) -> Answer<HealthCheckResponse> {
        let request = request.into_inner();
        let is_unready = self.shared.script.lock().unwrap().is_unready;
        if self.role == Role::Silent {
            return pending().await;
        }
        if is_unready && request.service == kv_server::SERVICE_NAME {
            return Ok(Response::new(HealthCheckResponse { status: ServingStatus::NotServing.into() }));
        }
        Ok(Response::new(self.health.clone().check(request).await.map_err(passed_on)?.into_inner()))
    }

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Answer<Self::WatchStream> {
        Ok(Response::new(self.health.clone().watch(request.into_inner()).await.map_err(passed_on)?.into_inner()))
    }
}
