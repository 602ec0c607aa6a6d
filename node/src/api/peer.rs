//! The `Peer` service. It accepts the streams of other nodes after a handshake, and reads them.
//! Invariant: nothing is read before the handshake is judged. A refusal gives the reason and ends
//! the stream.

use std::sync::Arc;
use std::time::Duration;

use crate::api::redis::{PubSub, Scripts};
use driftkv_core::id::Incarnation;
use driftkv_core::message::Class;
use driftkv_proto::v1::peer_server::Peer;
use driftkv_proto::v1::{BroadcastAnswer, BroadcastFrame, Handshake, PeerFrame, ScriptReply, ScriptRequest};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::driver::Handle;
use crate::faults::Faults;
use crate::peers::Identity;
use crate::peers::identity::{ANSWERS_MAX, Back};
use crate::peers::inbound::Inbound;

/// How long a caller may take to shake hands.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);

type Answers = ReceiverStream<Result<PeerFrame, Status>>;

/// Serves `Peer`.
pub struct PeerApi {
    identity: Arc<Identity>,
    faults: Faults,
    handle: Handle,
    scripts: Scripts,
    pubsub: Arc<PubSub>,
}

impl PeerApi {
    /// Hands what arrives to the engine behind `handle`.
    pub fn new(
        identity: Arc<Identity>,
        faults: Faults,
        handle: Handle,
        scripts: Scripts,
        pubsub: Arc<PubSub>,
    ) -> PeerApi {
        PeerApi { identity, faults, handle, scripts, pubsub }
    }

    async fn accept(&self, class: Class, mut frames: Streaming<PeerFrame>) -> Result<Response<Answers>, Status> {
        let first = timeout(HANDSHAKE_TIMEOUT, frames.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("no handshake in time"))??;
        let Some(theirs) = first.and_then(|frame| frame.handshake) else {
            return Err(Status::invalid_argument("the first frame of a stream must be a handshake"));
        };
        let (answers, outgoing) = mpsc::channel(ANSWERS_MAX);
        let (from, judged) = (Incarnation(theirs.incarnation), self.identity.judge(&theirs));
        // Order: the handshake is queued before any answer can be. The caller would hang up otherwise.
        let _ = answers.try_send(Ok(hello(self.identity.handshake(from, judged.clone().err().unwrap_or_default()))));
        match judged {
            // This node or a copy of it wants to know who is here.
            Ok(_) if from == self.identity.incarnation() => {}
            Ok(caller) => {
                self.identity.hear_revocations(&theirs, self.handle.health());
                // Those who only ask who is here use the background stream.
                if class == Class::Foreground {
                    self.identity.place.note_call(&theirs);
                }
                self.read(class, from, caller.name, frames, answers);
            }
            // A probe only asks who is here.
            Err(_) if theirs.to == 0 => {}
            Err(why) => tracing::warn!(caller = %from, %why, "a stream was refused"),
        }
        Ok(Response::new(ReceiverStream::new(outgoing)))
    }

    /// Reads in the background until either side ends the stream.
    fn read(
        &self,
        class: Class,
        from: Incarnation,
        name: Option<String>,
        mut frames: Streaming<PeerFrame>,
        answers: Back,
    ) {
        let (identity, faults, handle) = (Arc::clone(&self.identity), self.faults.clone(), self.handle.clone());
        tokio::spawn(async move {
            if class == Class::Foreground {
                identity.called_by(from, answers.clone());
            }
            let mut inbound = Inbound::new(from, name);
            loop {
                tokio::select! {
                    frame = frames.message() => {
                        let Ok(Some(frame)) = frame else { break };
                        if let Err(why) = inbound.take(frame, &faults, &handle).await {
                            let _ = answers.try_send(Err(Status::aborted(why)));
                            break;
                        }
                    }
                    () = answers.closed() => break,
                }
            }
            identity.gone(from, &answers);
        });
    }
}

fn hello(handshake: Handshake) -> PeerFrame {
    PeerFrame { handshake: Some(handshake), ..PeerFrame::default() }
}

#[tonic::async_trait]
impl Peer for PeerApi {
    type ForegroundStream = Answers;
    type BackgroundStream = Answers;
    type BroadcastStream = ReceiverStream<Result<BroadcastAnswer, Status>>;

    async fn foreground(&self, request: Request<Streaming<PeerFrame>>) -> Result<Response<Answers>, Status> {
        self.accept(Class::Foreground, request.into_inner()).await
    }

    async fn background(&self, request: Request<Streaming<PeerFrame>>) -> Result<Response<Answers>, Status> {
        self.accept(Class::Background, request.into_inner()).await
    }

    async fn script(&self, request: Request<ScriptRequest>) -> Result<Response<ScriptReply>, Status> {
        Ok(Response::new(self.scripts.answer(request.get_ref())))
    }

    async fn broadcast(
        &self,
        request: Request<Streaming<BroadcastFrame>>,
    ) -> Result<Response<Self::BroadcastStream>, Status> {
        Arc::clone(&self.pubsub).accept(request.into_inner()).await.map(Response::new)
    }
}
