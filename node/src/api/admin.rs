//! The `Admin` service of one node: bootstrap, layout, status, digests, stored values, damage and faults.
//! Invariants: a bootstrap that contradicts this node's settings is refused before core sees it.
//! Requests about faults do not pass through the engine, so that an operator can end a pause.
//! Not here: who may call. `admin/gate.rs` checks tokens, and `admin/fence.rs` keeps out operators
//! that have lost their lease. The service has a port of its own, so that a network policy can
//! protect it.

mod expected;
mod fence;
mod gate;
mod store;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use driftkv_core::config::REPLICAS_MAX;
use driftkv_core::effect::{AdminReply, AdminRequest, DamagedKey, NodeState};
use driftkv_core::id::{Incarnation, PartitionId};
use driftkv_core::redis::Databases;
use driftkv_proto::v1::admin_server::{Admin, AdminServer};
use driftkv_proto::{FRAME_BYTES_MAX, v1};
use tonic::{Request, Response, Status};

use crate::config::{Config, unix_ms};
use crate::driver::{Handle, Job};
use crate::faults::{FaultError, Faults};
use crate::peers::{Identity, probe, relocation};
use crate::security::Security;
use crate::store::anew::{self, OldData};
use crate::store::volume::Space;
use driftkv_wire::admin::{self, About};
use driftkv_wire::inspect;
use expected::Expected;
use fence::Fence;

pub use gate::{Gate, Guarded};

/// The largest request. Even a bootstrap with the most members and the longest texts is smaller.
pub const REQUEST_BYTES_MAX: usize = 4 << 20;
/// How long the engine may take to answer an operator.
const ANSWER_MAX: Duration = Duration::from_secs(4);

/// Serves `Admin`.
#[derive(Clone)]
pub struct AdminApi {
    handle: Handle,
    faults: Faults,
    about: About,
    settings: BTreeMap<String, String>,
    expected: Expected,
    fence: Fence,
    identity: Arc<Identity>,
    data: PathBuf,
    databases: Databases,
}

impl AdminApi {
    /// Hands requests to the engine behind `handle`. `identity` is that of the data directory.
    pub fn new(handle: Handle, faults: Faults, config: &Config, identity: Arc<Identity>) -> AdminApi {
        let incarnation = identity.incarnation();
        let zone = config.zone.clone().unwrap_or_default();
        let started_with = expected::started_with(config);
        let about = About { incarnation, name: config.name.clone(), zone, started_with };
        let (expected, fence) = (Expected::new(config, incarnation), Fence::default());
        let settings = expected::shared_settings(config);
        let (data, databases) = (config.data.clone(), config.redis.clone());
        AdminApi { handle, faults, about, settings, expected, fence, identity, data, databases }
    }

    /// The service with its limits for messages.
    pub fn into_service(self) -> AdminServer<AdminApi> {
        AdminServer::new(self).max_decoding_message_size(REQUEST_BYTES_MAX).max_encoding_message_size(FRAME_BYTES_MAX)
    }

    async fn ask(&self, request: AdminRequest) -> Result<AdminReply, Status> {
        let reply = tokio::time::timeout(ANSWER_MAX, self.handle.admin(request)).await.map_err(|_| {
            let seconds = ANSWER_MAX.as_secs();
            Status::deadline_exceeded(format!(
                "the engine did not answer in {seconds} s: a fault pauses it, or its disk stalls; `GetFaults` reports faults"
            ))
        })?;
        match reply {
            Some(AdminReply::Refused(why)) => Err(Status::failed_precondition(why)),
            Some(AdminReply::Unknown(why)) => Err(Status::deadline_exceeded(why)),
            Some(AdminReply::Stalled) => Err(Status::deadline_exceeded(format!(
                "{}: no sync has ended for seconds; check its volume, and whether a fault slows it",
                v1::Health::STALLED_ERROR
            ))),
            Some(reply) => Ok(reply),
            None => Err(Status::unavailable("this node is stopping")),
        }
    }
}

impl AdminApi {
    /// Some of the damaged keys, and the number of all.
    async fn damaged_keys(&self) -> Result<(Vec<DamagedKey>, u64), Status> {
        match self.ask(AdminRequest::Damage).await? {
            AdminReply::Damage { keys, count } => Ok((keys, count)),
            _ => Err(wrong_kind()),
        }
    }

    async fn change_layout(&self, request: AdminRequest) -> Result<Response<v1::EditLayoutReply>, Status> {
        match self.ask(request).await? {
            AdminReply::Proposed { version, hash, is_new } => {
                Ok(Response::new(admin::edit_reply(version, hash, is_new)))
            }
            AdminReply::Layout(preview) => {
                let preview = Some(admin::layout(preview.as_deref()));
                Ok(Response::new(v1::EditLayoutReply { preview, ..v1::EditLayoutReply::default() }))
            }
            AdminReply::Outrun { version } => {
                Err(Status::aborted(format!("the layout has version {version} now; nothing was changed")))
            }
            _ => Err(wrong_kind()),
        }
    }
}

#[tonic::async_trait]
impl Admin for AdminApi {
    async fn bootstrap(&self, request: Request<v1::BootstrapRequest>) -> Result<Response<v1::BootstrapReply>, Status> {
        self.fence.admit(request.metadata())?;
        let layout = admin::bootstrap(request.into_inner()).map_err(Status::invalid_argument)?;
        self.expected.check(&layout).map_err(Status::failed_precondition)?;
        match self.ask(AdminRequest::Bootstrap(layout)).await? {
            AdminReply::Bootstrapped { version, hash, was_adopted } => {
                Ok(Response::new(admin::bootstrap_reply(version, hash, was_adopted)))
            }
            _ => Err(wrong_kind()),
        }
    }

    async fn get_layout(&self, _: Request<v1::GetLayoutRequest>) -> Result<Response<v1::Layout>, Status> {
        match self.ask(AdminRequest::GetLayout).await? {
            AdminReply::Layout(layout) => Ok(Response::new(admin::layout(layout.as_deref()))),
            _ => Err(wrong_kind()),
        }
    }

    async fn get_layouts(&self, _: Request<v1::GetLayoutsRequest>) -> Result<Response<v1::GetLayoutsReply>, Status> {
        match self.ask(AdminRequest::GetLayouts).await? {
            AdminReply::Layouts(layouts) => Ok(Response::new(admin::layouts_reply(&layouts))),
            _ => Err(wrong_kind()),
        }
    }

    async fn edit_layout(
        &self,
        request: Request<v1::EditLayoutRequest>,
    ) -> Result<Response<v1::EditLayoutReply>, Status> {
        self.fence.admit(request.metadata())?;
        let has_newcomers = !request.get_ref().newcomers.is_empty();
        let propose = admin::edit(request.into_inner(), unix_ms()).map_err(Status::invalid_argument)?;
        if let AdminRequest::Propose { order, .. } | AdminRequest::Preview(order) = &propose
            && let Some(declared) = &order.regions
        {
            declared
                .check_databases(&self.databases)
                .map_err(|error| Status::failed_precondition(error.to_string()))?;
        }
        if has_newcomers {
            relocation::check_growth(&self.identity).await.map_err(Status::failed_precondition)?;
        }
        self.change_layout(propose).await
    }

    async fn lead(&self, request: Request<v1::LeadRequest>) -> Result<Response<v1::EditLayoutReply>, Status> {
        self.fence.admit(request.metadata())?;
        let expected_version = request.into_inner().expected_version;
        self.change_layout(AdminRequest::Lead { expected_version }).await
    }

    async fn meet(&self, request: Request<v1::MeetRequest>) -> Result<Response<v1::MeetReply>, Status> {
        self.fence.admit(request.metadata())?;
        let peers = request.into_inner().peers;
        peers
            .iter()
            .try_for_each(|peer| admin::check_address("peer_address", &peer.peer_address))
            .map_err(Status::invalid_argument)?;
        let moves = peers.into_iter().map(|peer| (Incarnation(peer.incarnation), peer.peer_address)).collect();
        relocation::declare(&self.identity, moves).await.map_err(Status::failed_precondition)?;
        Ok(Response::new(v1::MeetReply {}))
    }

    async fn probe(&self, request: Request<v1::ProbeRequest>) -> Result<Response<v1::ProbeReply>, Status> {
        let addresses = request.into_inner().peer_addresses;
        if addresses.len() > REPLICAS_MAX as usize {
            let why = format!("peer_addresses: there are {}; allowed are {REPLICAS_MAX}", addresses.len());
            return Err(Status::invalid_argument(why));
        }
        addresses
            .iter()
            .try_for_each(|address| admin::check_address("peer_address", address))
            .map_err(Status::invalid_argument)?;
        Ok(Response::new(v1::ProbeReply { results: probe::all(&self.identity, addresses).await }))
    }

    async fn start_anew(&self, request: Request<v1::StartAnewRequest>) -> Result<Response<v1::StartAnewReply>, Status> {
        self.fence.admit(request.metadata())?;
        let (me, meant) = (self.about.incarnation, Incarnation(request.into_inner().incarnation));
        let (AdminReply::Status(status), AdminReply::Layout(layout)) =
            (self.ask(AdminRequest::Status).await?, self.ask(AdminRequest::GetLayout).await?)
        else {
            return Err(wrong_kind());
        };
        if me != meant || !matches!(status.state, NodeState::Retired | NodeState::Empty) {
            let state = admin::state(status.state);
            let why = format!("this node is {me} and {state}; only {meant} may start anew, if it is retired or empty");
            return Err(Status::failed_precondition(why));
        }
        let has_handed_over = layout.is_some_and(|layout| layout.former(me).is_some_and(|former| !former.is_lost));
        let (data, old) = (self.data.clone(), if has_handed_over { OldData::Delete } else { OldData::Keep });
        tokio::task::spawn_blocking(move || anew::order(&data, old))
            .await
            .unwrap_or_else(|error| Err(error.into()))
            .map_err(|error| Status::internal(format!("{}: {error}", self.data.display())))?;
        self.handle.send(Job::Stop { until: Instant::now() }).await;
        Ok(Response::new(v1::StartAnewReply {}))
    }

    async fn drain(&self, request: Request<v1::DrainRequest>) -> Result<Response<v1::DrainReply>, Status> {
        self.fence.admit(request.metadata())?;
        let (me, meant) = (self.about.incarnation, Incarnation(request.get_ref().incarnation));
        if me != meant {
            return Err(Status::failed_precondition(format!("this node is {me}, and not {meant}")));
        }
        self.handle.drain().advise(request.get_ref().others_serve);
        Ok(Response::new(v1::DrainReply {}))
    }

    async fn hold(&self, request: Request<v1::HoldRequest>) -> Result<Response<v1::BackupHold>, Status> {
        self.fence.admit(request.metadata())?;
        let v1::HoldRequest { id, for_ms } = request.into_inner();
        match self.ask(AdminRequest::Hold { id, for_ms }).await? {
            AdminReply::Held(hold) => Ok(Response::new(hold.map(admin::hold).unwrap_or_default())),
            _ => Err(wrong_kind()),
        }
    }

    async fn restore(&self, request: Request<v1::RestoreRequest>) -> Result<Response<v1::EditLayoutReply>, Status> {
        self.fence.admit(request.metadata())?;
        self.change_layout(admin::restore(request.into_inner()).map_err(Status::invalid_argument)?).await
    }

    async fn status(&self, _: Request<v1::StatusRequest>) -> Result<Response<v1::StatusReply>, Status> {
        match self.ask(AdminRequest::Status).await? {
            AdminReply::Status(status) => {
                let faults = Some(self.faults.status());
                let disk = self.handle.volume().space().map(|(path, space)| disk(path, space));
                let (syncs, written) = self.handle.metrics().syncs();
                let mut reply = v1::StatusReply {
                    displacement: self.identity.place.displacement().filter(|_| status.state == NodeState::Displaced),
                    security: self.identity.security.as_ref().map(Security::status),
                    requests: Some(self.handle.metrics().requests()),
                    store: Some(store::status(self.handle.monitor(), &status)),
                    clients: Some(self.handle.clients().status()),
                    redis_errors: self.handle.metrics().redis_errors().status(),
                    redis_refusals: self.handle.metrics().redis().status(),
                    faults,
                    disk,
                    settings: self.settings.clone(),
                    syncs,
                    records_synced: written.records,
                    bytes_synced: written.bytes,
                    ..admin::status(&self.about, *status)
                };
                for region in &mut reply.regions {
                    region.has_outdated_ca = self.identity.security.iter().any(|it| it.has_outdated_ca(&region.name));
                }
                Ok(Response::new(reply))
            }
            _ => Err(wrong_kind()),
        }
    }

    async fn digest(&self, request: Request<v1::DigestRequest>) -> Result<Response<v1::DigestReply>, Status> {
        let partition = PartitionId(request.into_inner().partition);
        match self.ask(AdminRequest::Digest(partition)).await? {
            AdminReply::Digest { root, keys, is_built } => Ok(Response::new(admin::digest_reply(root, keys, is_built))),
            _ => Err(wrong_kind()),
        }
    }

    async fn digests(&self, _: Request<v1::DigestsRequest>) -> Result<Response<v1::DigestsReply>, Status> {
        match self.ask(AdminRequest::Digests).await? {
            AdminReply::Digests(digests) => Ok(Response::new(admin::digests_reply(digests))),
            _ => Err(wrong_kind()),
        }
    }

    async fn peek(&self, request: Request<v1::PeekRequest>) -> Result<Response<v1::PeekReply>, Status> {
        may_show(&self.faults)?;
        let keys = admin::peek(request.into_inner()).map_err(Status::invalid_argument)?;
        match self.ask(AdminRequest::Peek(keys)).await? {
            AdminReply::Peeked(peeked) => admin::peek_reply(peeked).map(Response::new).map_err(Status::out_of_range),
            _ => Err(wrong_kind()),
        }
    }

    async fn inspect(&self, request: Request<v1::InspectRequest>) -> Result<Response<v1::InspectReply>, Status> {
        may_show(&self.faults)?;
        let key = inspect::key(request.into_inner()).map_err(Status::invalid_argument)?;
        match self.ask(AdminRequest::Inspect(key)).await? {
            AdminReply::Inspected(inspected) => Ok(Response::new(inspect::reply(*inspected))),
            _ => Err(wrong_kind()),
        }
    }

    async fn buckets(&self, request: Request<v1::BucketsRequest>) -> Result<Response<v1::BucketsReply>, Status> {
        let (monitor, limit) = (self.handle.monitor().clone(), request.into_inner().limit);
        let reply = tokio::task::spawn_blocking(move || store::buckets(&monitor, limit)).await;
        reply.map(Response::new).map_err(|_| Status::unavailable("this node is stopping"))
    }

    async fn damage(&self, _: Request<v1::DamageRequest>) -> Result<Response<v1::DamageReply>, Status> {
        let (keys, count) = self.damaged_keys().await?;
        Ok(Response::new(admin::damage_reply(keys, count)))
    }

    async fn give_up(&self, request: Request<v1::GiveUpRequest>) -> Result<Response<v1::GiveUpReply>, Status> {
        self.fence.admit(request.metadata())?;
        let force = request.get_ref().force;
        let mut positions = admin::give_up(request.into_inner()).map_err(Status::invalid_argument)?;
        if !force {
            let (keys, _) = self.damaged_keys().await?;
            positions.retain(|position| keys.iter().any(|key| key.position == *position && key.is_lost));
        }
        match self.ask(AdminRequest::GiveUp(positions)).await? {
            AdminReply::GaveUp(keys) => Ok(Response::new(v1::GiveUpReply { keys })),
            _ => Err(wrong_kind()),
        }
    }

    async fn sync_region(
        &self,
        request: Request<v1::SyncRegionRequest>,
    ) -> Result<Response<v1::SyncRegionReply>, Status> {
        self.fence.admit(request.metadata())?;
        match self.ask(AdminRequest::SyncRegion(request.into_inner().region)).await? {
            AdminReply::Syncing { is_mutual } => Ok(Response::new(v1::SyncRegionReply { is_mutual })),
            _ => Err(wrong_kind()),
        }
    }

    async fn apply_faults(
        &self,
        request: Request<v1::ApplyFaultsRequest>,
    ) -> Result<Response<v1::FaultStatus>, Status> {
        self.fence.admit(request.metadata())?;
        let v1::ApplyFaultsRequest { experiment, left_ms } = request.into_inner();
        let left = if left_ms == 0 { Duration::MAX } else { Duration::from_millis(left_ms) };
        let status = self.faults.apply_within(&experiment, left).map_err(refused)?;
        Ok(Response::new(status))
    }

    async fn clear_faults(
        &self,
        request: Request<v1::ClearFaultsRequest>,
    ) -> Result<Response<v1::FaultStatus>, Status> {
        self.fence.admit(request.metadata())?;
        let status = self.faults.clear(&request.into_inner().id).map_err(refused)?;
        Ok(Response::new(status))
    }

    async fn get_faults(&self, _: Request<v1::GetFaultsRequest>) -> Result<Response<v1::FaultStatus>, Status> {
        Ok(Response::new(self.faults.status()))
    }
}

fn disk(path: &Path, space: Space) -> v1::DiskStatus {
    v1::DiskStatus {
        path: path.display().to_string(),
        bytes_total: space.total,
        bytes_free: space.free,
        bytes_reserved: space.needed,
        is_full: space.is_full,
    }
}

/// Values are for clients. The admin port shows them only in a cluster for experiments.
fn may_show(faults: &Faults) -> Result<(), Status> {
    let why = "this node does not show what it stores, because it was started without --allow-faults";
    if faults.is_allowed() { Ok(()) } else { Err(Status::failed_precondition(why)) }
}

fn refused(error: FaultError) -> Status {
    let message = error.to_string();
    match error {
        FaultError::Parse(_) => Status::invalid_argument(message),
        FaultError::NotFound { .. } => Status::not_found(message),
        FaultError::TooMany => Status::resource_exhausted(message),
        FaultError::NotAllowed
        | FaultError::Unsupported(_)
        | FaultError::NoMembers
        | FaultError::NoRegion { .. }
        | FaultError::Refused { .. }
        | FaultError::IdTaken { .. } => Status::failed_precondition(message),
    }
}

fn wrong_kind() -> Status {
    Status::internal("the engine's reply does not match the request; this is a bug in driftkv")
}
