//! Serves a watch.
//! Invariant: a watch shows nothing to a caller who has lost its right to the bucket while it waited.

use std::pin::pin;
use std::sync::Arc;

use driftkv_core::check_key;
use driftkv_core::effect::Request;
use driftkv_proto::v1;
use driftkv_proto::v1::session_reply::Reply as Wire;
use driftkv_proto::v1::watch_reply::Read;
use driftkv_wire::answer::{self, Quorum};
use driftkv_wire::client;

use super::{CallInfo, KvApi, Reserved};
use crate::api::refusal::Refusal;

/// The most that a call with a deadline keeps back from its wait, for the last read.
const LAST_READ_MS: u32 = 1_000;

impl KvApi {
    /// Waits until a key or a map shows something else than the client has seen, or until the time is up.
    pub async fn watch(
        &self,
        mut call: CallInfo,
        watch: v1::WatchRequest,
    ) -> Result<Reserved<v1::WatchReply>, Refusal> {
        let reply_bytes_max = watch.get.as_ref().map_or(0, |get| get.reply_bytes_max);
        let mut watch = client::watch(watch)?;
        // The queue has no budget for the bytes of watches, so this cannot wait for the first read.
        check_key(self.cluster.limits, &watch.get.key)?;
        if let Some(left_ms) = call.left_ms {
            watch.wait_ms = watch.wait_ms.min(left_ms - LAST_READ_MS.min(left_ms / 2));
        }
        let (key, quorum) =
            (watch.get.key.clone(), Quorum::of(&Request::Get(watch.get.clone()), &self.cluster, &self.buckets));
        let mut waiting = pin!(self.handle.watch(call.pass.permit_watch(watch)?, call.trace));
        let watched = loop {
            let outcome = match call.pass.change() {
                None => Some(waiting.as_mut().await),
                Some(rules_change) => tokio::select! {
                    outcome = &mut waiting => Some(outcome),
                    () = rules_change => None,
                },
            };
            call.pass.may_watch(&key)?;
            if let Some(outcome) = outcome {
                break outcome?;
            }
        };
        let read = match answer::reply(Arc::unwrap_or_clone(watched.reply), None, quorum, self.handle.ring_version()) {
            Wire::Get(reply) => Read::Get(reply),
            Wire::Map(reply) => Read::Map(reply),
            Wire::Error(error) => return Err(error.into()),
            Wire::Put(_) => return Err(Refusal::WrongReply),
        };
        let reply = v1::WatchReply { read: Some(read), is_changed: watched.is_changed, bookmark: watched.bookmark };
        call.reserve_within(reply, reply_bytes_max)
    }
}
