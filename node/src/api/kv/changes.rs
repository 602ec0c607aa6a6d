//! Refuses an update with a flood of changes before it is decoded.
//! An empty change takes two bytes on the wire and 72 in memory, so one request of the usual limit could take
//! hundreds of megabytes.
//! Not here: updates with a few too many changes, which core refuses without ending their session.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use driftkv_core::effect::Failure;
use driftkv_core::map::CHANGES_MAX;
use hyper::body::Frame;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use crate::api::request_budget::PREFIX_BYTES;
use crate::api::status;

/// So many changes are decoded. They take about a megabyte.
const DECODED_MAX: usize = 16 * CHANGES_MAX;

/// An `UpdateRequest` whose changes take no memory.
#[derive(Message)]
struct Update {
    #[prost(message, repeated, tag = "3")]
    changes: Vec<()>,
}

/// The same for a `SessionRequest`.
#[derive(Message)]
struct InSession {
    #[prost(message, optional, tag = "7")]
    update: Option<Update>,
}

/// The body of a unary update. It relies on `request_budget`, which hands on the request as one frame.
pub struct Counted(pub Body);

impl hyper::body::Body for Counted {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let checked = |frame: Frame<Bytes>| {
            let message = frame.data_ref().and_then(|data| data.get(PREFIX_BYTES..)).unwrap_or_default();
            check(skim::<Update>(message).changes.len())?;
            Ok(frame)
        };
        Pin::new(&mut self.0).poll_frame(cx).map(|next| next.map(|frame| frame.and_then(checked)))
    }
}

/// Errors: `message`, an encoded `SessionRequest`, must not be decoded.
pub fn check_in_session(message: &[u8]) -> Result<(), Status> {
    check(skim::<InSession>(message).update.map_or(0, |update| update.changes.len()))
}

/// Reads `message` if it is long enough to matter.
fn skim<T: Message + Default>(message: &[u8]) -> T {
    let mut read = T::default();
    if message.len() > 2 * DECODED_MAX {
        // What comes before a mistake counts too, because the real decoder would get that far.
        let _ = read.merge(message);
    }
    read
}

fn check(changes: usize) -> Result<(), Status> {
    if changes <= DECODED_MAX {
        return Ok(());
    }
    let why = format!("changes: there are {changes}; allowed is at most {CHANGES_MAX}");
    Err(status::failed(Failure::InvalidArgument(why)))
}
