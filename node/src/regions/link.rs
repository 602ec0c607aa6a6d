//! The stream from this node to one other region. It is opened for the first call, and again after each end.
//!
//! Invariants: the engine hears of every end. A node in the mode Required never calls in clear text.

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use driftkv_core::effect::RegionInput;
use driftkv_core::message::RegionCall;
use driftkv_proto::client::Connector;
use driftkv_proto::peer::{REGION_METADATA, dial_region};
use driftkv_proto::security::folder::{self, Files};
use driftkv_proto::security::tls::{self, Tls};
use driftkv_proto::v1::{self, RegionFrame};
use driftkv_wire::regions::{call_to_wire, reply_from_wire};
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tonic::{Code, Request, Status, Streaming};

use super::{CALLS_MAX, Network, frames};
use crate::driver::{Handle, Job};
use crate::security::Security;

/// Where the credentials for another region come from.
const HOW_TO_COPY: &str =
    "copy what `kubectl driftkv region secret` prints there, or what `driftkv secure` writes there";
/// How long opening a stream may take. It needs three round trips.
const OPEN_TIMEOUT: Duration = Duration::from_secs(4);
/// When a silent stream is pinged, and how long the answer may take. On a slow link a ping waits behind megabytes in
/// the socket's buffer. Core notices a dead stream sooner.
const PING_INTERVAL: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_secs(300);
/// A stream is replaced after one to two times this long. Otherwise all would end up at the node that has run longest.
const LIFE: Duration = Duration::from_secs(180);

/// The way to one region.
pub(super) struct Link {
    /// The name of this region.
    pub(super) own: String,
    pub(super) region: String,
    pub(super) address: String,
    pub(super) handle: Handle,
    pub(super) network: Network,
    pub(super) security: Option<(Security, PathBuf)>,
}

type Calls = mpsc::Receiver<Option<RegionCall>>;
type Queue = mpsc::Sender<(Instant, RegionCall)>;

impl Link {
    /// Sends `calls` until the engine drops them. `None` among them closes the stream.
    pub(super) async fn run(self, mut calls: Calls) {
        let mut last_failure = String::new();
        while let Some(first) = calls.recv().await {
            let Some(first) = first else { continue };
            let why = self.talk(first, &mut calls).await.err().unwrap_or_default();
            if !why.is_empty() && why != last_failure {
                tracing::warn!(region = self.region, address = self.address, why, "the stream to a region has failed");
            }
            last_failure.clone_from(&why);
            // What has piled up meanwhile is outdated, and core sends it anew.
            while calls.try_recv().is_ok() {}
            let why = if why.is_empty() { why } else { format!("{} at {}: {why}", self.region, self.address) };
            if !self.handle.send(Job::Region(Box::new(RegionInput::Down { region: self.region.clone(), why }))).await {
                return;
            }
        }
    }

    /// Keeps one stream. Errors: why it has ended, unless this node wanted that.
    async fn talk(&self, first: RegionCall, calls: &mut Calls) -> Result<(), String> {
        let (queue, queued) = mpsc::channel(CALLS_MAX);
        let (arrivals, mut arrived) = mpsc::channel(CALLS_MAX);
        // The stream opens beside `write`, so that core can give up a silent gateway before the timeout.
        let read = async {
            let opened = timeout(OPEN_TIMEOUT, self.open(queued)).await;
            let mut replies = opened.map_err(|_| "no answer; check the address and the network".to_owned())??;
            while let Some(bytes) = frames::join(&mut replies, || false).await.map_err(|status| explain(&status))? {
                let reply = v1::RegionReply::decode(bytes).map_err(|error| error.to_string())?;
                let reply = reply_from_wire(reply).map_err(|error| error.to_string())?;
                if let Some(at) = self.network.arrival(&self.region) {
                    drop(arrivals.send((at, reply)).await);
                }
            }
            Err("it has closed the stream".to_owned())
        };
        let hand_over = async {
            while let Some(reply) = frames::next(&mut arrived).await {
                self.handle
                    .send(Job::Region(Box::new(RegionInput::Reply { region: self.region.clone(), reply })))
                    .await;
            }
        };
        tokio::select! {
            ended = read => ended,
            () = hand_over => Ok(()),
            () = self.write(first, calls, queue) => Ok(()),
        }
    }

    /// Passes calls on until the stream is to be closed. An old one stays while calls pile up behind it, because a large
    /// state that is under way on a slow link would have to begin again each time.
    async fn write(&self, first: RegionCall, calls: &mut Calls, queue: Queue) {
        let (mut call, mut life_ends) = (first, Instant::now() + LIFE.mul_f64(1.0 + rand::random::<f64>()));
        loop {
            if let Some(at) = self.network.departure(&self.region) {
                drop(queue.try_send((at, call)));
            }
            let Some(Some(next)) = calls.recv().await else { return };
            if Instant::now() >= life_ends {
                if queue.capacity() > CALLS_MAX / 8 * 7 {
                    return;
                }
                life_ends += LIFE;
            }
            call = next;
        }
    }

    async fn open(&self, queued: mpsc::Receiver<(Instant, RegionCall)>) -> Result<Streaming<RegionFrame>, String> {
        let (tls, token) = self.credentials().await?.unzip();
        let mut request = Request::new(frames::split(queued, |call| call_to_wire(call).encode_to_vec()));
        let named =
            [(REGION_METADATA, Some(self.own.clone())), ("authorization", token.map(|it| format!("Bearer {it}")))];
        for (name, value) in named.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            let mut value: tonic::metadata::AsciiMetadataValue =
                value.parse().map_err(|_| "its token is not one line of text")?;
            value.set_sensitive(true);
            request.metadata_mut().insert(name, value);
        }
        let connector = Connector::default().with_keep_alive(PING_INTERVAL, PING_TIMEOUT);
        let mut client = dial_region(&connector, &self.address, tls).await.map_err(|error| root_cause(&*error))?;
        Ok(client.exchange(request).await.map_err(|status| explain(&status))?.into_inner())
    }

    /// How to trust the region, and the token that it has given to this one. They are read for each stream, so new ones
    /// need no restart.
    async fn credentials(&self) -> Result<Option<(Tls, String)>, String> {
        let Some((security, path)) = self.security.clone() else { return Ok(None) };
        let [ca, token] = folder::of_region(&self.region);
        let names = [ca.clone(), token.clone()];
        let read = tokio::task::spawn_blocking(move || Files::read(&path, &names.each_ref().map(String::as_str)));
        let files = read.await.map_err(|error| error.to_string())??;
        match (files.get(&ca), files.get(&token)) {
            (Some(pem), Some(token)) => {
                let roots = tls::roots(pem).map_err(|why| format!("{ca} {why}"))?;
                Ok(Some((Tls::new(roots, None).map_err(|error| error.to_string())?, token.trim().to_owned())))
            }
            (None, None) if !security.is_required() => Ok(None),
            _ => {
                Err(format!("this node lacks {ca} or {token}, which that region makes for {}; {HOW_TO_COPY}", self.own))
            }
        }
    }
}

fn explain(status: &Status) -> String {
    match (status.code(), status.source()) {
        (Code::Unimplemented, _) => "that is no client port of driftkv, or its release has no regions".to_owned(),
        (Code::Unauthenticated | Code::PermissionDenied, _) => {
            format!("it refuses this region ({:.300}), so its token is needed anew; {HOW_TO_COPY}", status.message())
        }
        (_, Some(cause)) => root_cause(cause),
        (_, None) => format!("{:.300}", status.message()),
    }
}

/// What the system or TLS has said, below the errors of the libraries.
fn root_cause(error: &(dyn Error + 'static)) -> String {
    std::iter::successors(Some(error), |error| (*error).source()).last().map(ToString::to_string).unwrap_or_default()
}
