//! The service `Regions` on the client port, which makes this node the gateway for a node of another region.
//!
//! Invariants: on a secured node, a caller speaks only for the region whose token it shows, and its stream ends when
//! that token does. The calls that wait for their replies are limited in number and size, and no more are read meanwhile.
//! Only a caller that core has greeted as linked can send more than one frame at a time.
//! Not here: which regions and buckets are heard, which core decides.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use driftkv_core::effect::RegionInput;
use driftkv_core::id::RegionId;
use driftkv_core::message::{RegionAnswer, RegionCall, RegionReply};
use driftkv_core::regions::check_name;
use driftkv_proto::peer::REGION_METADATA;
use driftkv_proto::v1::regions_server::{Regions, RegionsServer};
use driftkv_proto::v1::{self, RegionFrame};
use driftkv_wire::regions::{ITEMS_MAX, call_from_wire, reply_to_wire};
use futures_util::stream::{self, Stream, StreamExt};
use prost::Message;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming};

use super::metadata::take_pass;
use super::request_budget::Trickle;
use super::status;
use crate::driver::{Handle, Job};
use crate::regions::{Caller, Network, frames};
use crate::security::AuthContext;

/// How many streams are served. A region needs one for each of its nodes.
const STREAMS_MAX: usize = 1_024;
/// How many calls of one stream may wait for their replies.
const CALLS_MAX: usize = 256;
/// How large those of all streams may be. A larger one counts as this much.
const BYTES_MAX: usize = 32 << 20;
/// How often core hears that a call is still arriving.
const TRICKLE_INTERVAL: Duration = Duration::from_secs(1);

type Replies = mpsc::Sender<(Instant, RegionReply)>;

/// Serves `Regions`.
#[derive(Clone, Debug)]
pub struct RegionApi {
    handle: Handle,
    network: Network,
    streams: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
}

impl RegionApi {
    /// The service that hands calls to the engine behind `handle`.
    pub fn service(handle: Handle, network: Network) -> RegionsServer<RegionApi> {
        let [streams, bytes] = [STREAMS_MAX, BYTES_MAX].map(|permits| Arc::new(Semaphore::new(permits)));
        RegionsServer::new(RegionApi { handle, network, streams, bytes })
    }

    /// Serves one stream. Errors: what its caller is told at the end.
    async fn serve(
        &self,
        region: &str,
        pass: AuthContext,
        request: Request<Streaming<RegionFrame>>,
        replies: Replies,
        is_linked: &AtomicBool,
    ) -> Result<(), Status> {
        let (trickle, from) = (request.extensions().get().cloned().unwrap_or_default(), OnceLock::new());
        let mut calls = request.into_inner();
        let ((arrivals, mut arrived), mut serving) = (mpsc::channel(CALLS_MAX), self.handle.serving());
        let read = async {
            while let Some(call) = self.read(&mut calls, is_linked).await? {
                from.get_or_init(|| call.0.from);
                if let Some(at) = self.network.arrival(region) {
                    drop(arrivals.send((at, call)).await);
                }
            }
            Ok(())
        };
        let hand_over = async {
            while let Some((call, budget)) = frames::next(&mut arrived).await
                && let Ok(to) = replies.clone().reserve_owned().await
            {
                let caller = Caller { region: region.to_owned(), to, _budget: budget };
                self.handle.send(Job::RegionCall { call: Box::new(call), caller }).await;
            }
        };
        tokio::select! {
            ended = read => ended,
            () = hand_over => Ok(()),
            () = self.report_trickle(trickle, region, &from) => Ok(()),
            refusal = revocation(pass, region) => Err(refusal),
            () = async { while serving.changed().await.is_ok() {} } => Err(Status::unavailable("the node that answers has stopped")),
        }
    }

    /// On a slow link, a large call holds up all others. Its region must not look lost meanwhile. This never ends.
    async fn report_trickle(&self, Trickle(parts): Trickle, region: &str, from: &OnceLock<RegionId>) {
        loop {
            parts.notified().await;
            if let Some(from) = from.get().copied().filter(|_| self.network.arrival(region).is_some()) {
                self.handle.send(Job::Region(Box::new(RegionInput::Calling { caller: region.to_owned(), from }))).await;
            }
            tokio::time::sleep(TRICKLE_INTERVAL).await;
        }
    }

    async fn read(
        &self,
        calls: &mut Streaming<RegionFrame>,
        is_linked: &AtomicBool,
    ) -> Result<Option<(RegionCall, OwnedSemaphorePermit)>, Status> {
        let Some(bytes) = frames::join(calls, || is_linked.load(Ordering::Relaxed)).await? else { return Ok(None) };
        check_size(&bytes)?;
        let budget = Arc::clone(&self.bytes).acquire_many_owned(bytes.len().min(BYTES_MAX) as u32).await;
        let call = v1::RegionCall::decode(bytes).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let call = call_from_wire(call).map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(budget.ok().map(|budget| (call, budget)))
    }
}

#[tonic::async_trait]
impl Regions for RegionApi {
    type ExchangeStream = Pin<Box<dyn Stream<Item = Result<RegionFrame, Status>> + Send>>;

    async fn exchange(
        &self,
        mut request: Request<Streaming<RegionFrame>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let region =
            request.metadata().get(REGION_METADATA).and_then(|name| name.to_str().ok()).unwrap_or_default().to_owned();
        check_name(&region).map_err(|error| Status::invalid_argument(format!("{REGION_METADATA}: {error:.200}")))?;
        let mut pass = take_pass(request.extensions_mut());
        pass.permit_region(&region).map_err(|error| status::status(&error, None))?;
        let place = Arc::clone(&self.streams).try_acquire_owned();
        let place =
            place.map_err(|_| status::overloaded(format!("this node serves {STREAMS_MAX} streams of regions")))?;
        let (api, (replies, queued)) = (self.clone(), mpsc::channel(CALLS_MAX));
        let is_linked = Arc::<AtomicBool>::default();
        let was_greeted = Arc::clone(&is_linked);
        let served = tokio::spawn(async move {
            let _place = place;
            api.serve(&region, pass, request, replies, &is_linked).await
        });
        let encode = move |reply: RegionReply| {
            if let RegionAnswer::Greeting(greeting) = &reply.answer {
                was_greeted.store(greeting.buckets.values().any(|bucket| bucket.is_linked), Ordering::Relaxed);
            }
            reply_to_wire(reply).encode_to_vec()
        };
        let end = stream::once(served).filter_map(|ended| async { ended.ok()?.err().map(Err) });
        Ok(Response::new(Box::pin(frames::split(queued, encode).map(Ok).chain(end))))
    }
}

/// A `RegionCall` whose states and grants take no memory.
#[derive(Message)]
struct Skimmed {
    #[prost(message, optional, tag = "6")]
    states: Option<SkimmedStates>,
    #[prost(message, optional, tag = "7")]
    grants: Option<SkimmedGrants>,
}

#[derive(Message)]
struct SkimmedStates {
    #[prost(message, repeated, tag = "2")]
    all: Vec<()>,
}

#[derive(Message)]
struct SkimmedGrants {
    #[prost(message, repeated, tag = "1")]
    all: Vec<()>,
}

/// Refuses a flood of states or grants before it is decoded. An empty one takes two bytes here, and a hundred in memory.
fn check_size(call: &[u8]) -> Result<(), Status> {
    let mut read = Skimmed::default();
    // What comes before a mistake counts too, because the real decoder would get that far.
    let _ = read.merge(call);
    let count = read.states.map_or(0, |it| it.all.len()) + read.grants.map_or(0, |it| it.all.len());
    if count <= ITEMS_MAX { Ok(()) } else { Err(Status::invalid_argument("a call has too many keys")) }
}

/// Completes when the caller may no longer speak for `region`.
async fn revocation(mut pass: AuthContext, region: &str) -> Status {
    while let Some(change) = pass.change() {
        change.await;
        if let Err(error) = pass.permit_region(region) {
            return status::status(&error, None);
        }
    }
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use v1::region_call::Request::{Grants, States};

    #[test]
    fn a_call_with_too_many_states_or_grants_is_refused_unread() {
        for count in [ITEMS_MAX, ITEMS_MAX + 1] {
            let states = v1::RegionStates { states: vec![Default::default(); count], ..Default::default() };
            for request in [States(states), Grants(v1::RegionGrants { grants: vec![Default::default(); count] })] {
                let call = v1::RegionCall { request: Some(request), ..Default::default() };
                assert_eq!(check_size(&call.encode_to_vec()).is_ok(), count == ITEMS_MAX);
            }
        }
    }
}
