//! `grpc.health.v1`, on the ports for clients and for operators.
//! A node is alive while the engine's loop makes progress (`driver/liveness`), in every state. The service ""
//! and `driftkv.v1.Admin` are then SERVING. A node is ready while core takes requests, so it has a
//! layout, has passed the rollback fence and is not stopping, and while its disk keeps up with the
//! syncs. `driftkv.v1.Kv` is then SERVING, unless the node drains (`drain`). A probe of "" therefore never
//! restarts a node that only waits for its peers or its disk.
//! `/livez` and `/readyz` give the same two answers (`api/web`).
//! Not here: when core takes requests, which core decides.

use std::time::Duration;

use driftkv_proto::peer::QUORUM_SERVICE;
use driftkv_proto::v1::{admin_server, kv_server};
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::{Request, Response, Status};
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::{self, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};
use tonic_health::server::{HealthReporter, HealthService};

use crate::drain::Drain;
use crate::driver::Liveness;

/// How often we check that the loop makes progress.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// The services that are SERVING while the node is alive.
const ALIVE: [&str; 2] = ["", admin_server::SERVICE_NAME];
/// The services that are SERVING while the node takes client requests.
const READY: [&str; 1] = [kv_server::SERVICE_NAME];

/// The node's health, as load balancers and probes ask for it.
#[derive(Debug)]
pub struct Health {
    reporter: HealthReporter,
    serving: watch::Receiver<bool>,
    liveness: Liveness,
    syncing: Liveness,
    drain: Drain,
}

impl Health {
    /// Follows `serving`, the engine's `liveness` and that of the sync thread (`syncing`) once
    /// [`Health::watch`] runs. Until then, the node is alive but not ready.
    pub async fn new(serving: watch::Receiver<bool>, liveness: Liveness, syncing: Liveness, drain: Drain) -> Health {
        let health = Health { reporter: HealthReporter::new(), serving, liveness, syncing, drain };
        health.report(&ALIVE, true).await;
        health.report(&READY, false).await;
        health.report(&[QUORUM_SERVICE], false).await;
        health
    }

    /// The health service. Any number of ports may have one.
    pub fn service(&self) -> HealthServer<HealthApi> {
        let reported = HealthService::from_health_reporter(self.reporter.clone());
        HealthServer::new(HealthApi { reported, drain: self.drain.clone() })
    }

    /// Reports every change until the engine ends. Then it reports that the node is neither alive
    /// nor ready.
    pub async fn watch(mut self) {
        let (mut was_alive, mut was_ready, mut had_quorum) = (true, false, false);
        loop {
            let is_alive = !self.liveness.is_stuck();
            let is_serving = *self.serving.borrow_and_update();
            let is_ready = is_alive && is_serving && !self.syncing.is_stuck() && !self.drain.is_urgent();
            let has_quorum = is_ready && !self.drain.is_active() && !self.drain.is_cut_off();
            if has_quorum != had_quorum {
                self.report(&[QUORUM_SERVICE], has_quorum).await;
            }
            if is_alive != was_alive {
                tracing::warn!(alive = is_alive, "the engine's loop is stuck or turns again");
                self.report(&ALIVE, is_alive).await;
            }
            if is_ready != was_ready {
                self.report(&READY, is_ready).await;
            }
            (was_alive, was_ready, had_quorum) = (is_alive, is_ready, has_quorum);
            if matches!(timeout(LOOK_INTERVAL, self.serving.changed()).await, Ok(Err(_))) {
                self.report(&READY, false).await;
                return self.report(&ALIVE, false).await;
            }
        }
    }

    async fn report(&self, services: &[&str], holds: bool) {
        let status = if holds { ServingStatus::Serving } else { ServingStatus::NotServing };
        for service in services {
            self.reporter.set_service_status(*service, status).await;
        }
    }
}

/// Tells only Kubernetes that a full node drains, because the `ping` of released clients asks the same question.
/// A service name of its own would restart all pods, and older nodes would not know it.
/// Istio's sidecar passes the kubelet's user agent on.
#[derive(Debug)]
pub struct HealthApi {
    reported: HealthService,
    drain: Drain,
}

#[tonic::async_trait]
impl health_server::Health for HealthApi {
    type WatchStream = <HealthService as health_server::Health>::WatchStream;

    async fn check(&self, request: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        let is_kubelet =
            request.metadata().get("user-agent").is_some_and(|it| it.as_bytes().starts_with(b"kube-probe/"));
        let is_drained = is_kubelet && READY.contains(&request.get_ref().service.as_str()) && self.drain.is_active();
        let mut response = self.reported.check(request).await?;
        if is_drained {
            response.get_mut().set_status(ServingStatus::NotServing.into());
        }
        Ok(response)
    }

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        self.reported.watch(request).await
    }
}

/// The largest request to health. It has only a name, and it needs no token.
pub(super) const REQUEST_BYTES_MAX: usize = 1 << 10;

/// Whether a call with this path is for health.
pub(super) fn is_health(path: &str) -> bool {
    path.starts_with("/grpc.health.v1.Health/")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::sync::watch;
    use tonic::Code;
    use tonic_health::pb::HealthCheckRequest;
    use tonic_health::pb::health_check_response::ServingStatus;
    use tonic_health::pb::health_client::HealthClient;

    use super::{ALIVE, Drain, Health, READY};
    use crate::api::loopback::{connect, serve, soon};
    use crate::driver::Liveness;

    #[tokio::test]
    async fn ready_follows_the_engine_and_alive_lasts_until_its_end() {
        let (state, serving) = watch::channel(false);
        let health = Health::new(serving, Liveness::default(), Liveness::default(), Drain::default()).await;
        let address = serve(health.service()).await;
        let watching = tokio::spawn(health.watch());
        let mut client = HealthClient::new(connect(&address).await);
        let ask = |service: &str| HealthCheckRequest { service: service.to_owned() };
        let unknown = soon(client.check(ask("no.such.Service"))).await.unwrap_err();
        assert_eq!(unknown.code(), Code::NotFound);
        let mut watch = async |services: &[&str]| {
            let mut streams = Vec::new();
            for service in services {
                streams.push(soon(client.watch(ask(service))).await.unwrap().into_inner());
            }
            streams
        };
        let (mut alive, mut ready) = (watch(&ALIVE).await, watch(&READY).await);
        let expect = async |seen: &mut Vec<tonic::Streaming<_>>, expected| {
            for stream in seen {
                let reported: tonic_health::pb::HealthCheckResponse = soon(stream.message()).await.unwrap().unwrap();
                assert_eq!(reported.status(), expected);
            }
        };
        expect(&mut alive, ServingStatus::Serving).await;
        expect(&mut ready, ServingStatus::NotServing).await;
        state.send_replace(true);
        expect(&mut ready, ServingStatus::Serving).await;
        state.send_replace(false);
        expect(&mut ready, ServingStatus::NotServing).await;
        drop(state);
        // If the node had stopped being alive earlier, that change would come first.
        expect(&mut alive, ServingStatus::NotServing).await;
        soon(watching).await.unwrap();
    }

    #[tokio::test]
    async fn a_stuck_loop_is_neither_alive_nor_ready_until_it_turns_again() {
        let (_state, serving) = watch::channel(true);
        let liveness = Liveness::stuck();
        let health = Health::new(serving, liveness.clone(), Liveness::default(), Drain::default()).await;
        let address = serve(health.service()).await;
        tokio::spawn(health.watch());
        let mut client = HealthClient::new(connect(&address).await);
        let mut expect = async |expected: ServingStatus| {
            for service in [ALIVE[0], READY[0]] {
                let ask = HealthCheckRequest { service: service.to_owned() };
                let mut reported = soon(client.watch(ask)).await.unwrap().into_inner();
                while soon(reported.message()).await.unwrap().unwrap().status() != expected {}
            }
        };
        expect(ServingStatus::NotServing).await;
        liveness.rest();
        expect(ServingStatus::Serving).await;
    }

    #[tokio::test]
    async fn a_node_whose_disk_stalls_is_alive_and_not_ready() {
        let (_state, serving) = watch::channel(true);
        let syncing = Liveness::stuck();
        syncing.rest();
        let health = Health::new(serving, Liveness::default(), syncing.clone(), Drain::default()).await;
        let address = serve(health.service()).await;
        tokio::spawn(health.watch());
        let mut client = HealthClient::new(connect(&address).await);
        let ask = |service: &str| HealthCheckRequest { service: service.to_owned() };
        let mut ready = soon(client.watch(ask(READY[0]))).await.unwrap().into_inner();
        let mut expect = async |expected: ServingStatus| {
            while soon(ready.message()).await.unwrap().unwrap().status() != expected {}
        };
        expect(ServingStatus::Serving).await;
        syncing.stick();
        expect(ServingStatus::NotServing).await;
        assert_eq!(soon(client.check(ask(ALIVE[0]))).await.unwrap().into_inner().status(), ServingStatus::Serving);
    }
}
