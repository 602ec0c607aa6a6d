//! The messages of a session as gRPC frames them: a flag, a length, and that many bytes of protobuf.
//!
//! tonic could do this, but it keeps two buffers for each stream that never shrink. A session would
//! then hold its largest request and its largest reply for as long as it is open.
//! Invariant: a session that rests holds no bytes of earlier messages.
//! Not here: the memory for half-sent requests, which `api/request_budget` bounds.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use driftkv_proto::REPLY_BYTES_MAX;
use driftkv_proto::v1::{SessionReply, SessionRequest};
use hyper::body::{Body as _, Frame};
use prost::Message;
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::codegen::http::HeaderMap;
use tonic::{Code, Status};

use super::Session;
use crate::api::kv::changes;
use crate::api::request_budget::{PREFIX_BYTES, length};

/// Replies that are ready together leave together, until they have so many bytes.
const BATCH_BYTES: usize = 32 << 10;

/// The requests in the body of a call. Nothing may be read after an error.
pub struct Requests {
    body: Body,
    /// What has arrived and was not handed on yet. It begins with a message.
    unread: BytesMut,
    message_bytes_max: usize,
    /// The bytes of the messages that were handed on since somebody last set this to 0.
    pub(super) consumed_bytes: usize,
}

impl Requests {
    /// Reads `body`. A message above `message_bytes_max` is refused as `OutOfRange`, as gRPC does it.
    pub fn new(body: Body, message_bytes_max: usize) -> Requests {
        Requests { body, unread: BytesMut::new(), message_bytes_max, consumed_bytes: 0 }
    }

    /// The next request, if all of it has arrived.
    fn take_whole(&mut self) -> Result<Option<SessionRequest>, Status> {
        let Some(length) = length(&self.unread) else { return Ok(None) };
        if self.unread.first() != Some(&0) {
            return Err(Status::internal("a message is marked as compressed, but the session has no encoding"));
        }
        if length > self.message_bytes_max {
            return Err(Status::out_of_range(format!("a message of {length} bytes is too large")));
        }
        if self.unread.len() < PREFIX_BYTES + length {
            return Ok(None);
        }
        self.consumed_bytes += PREFIX_BYTES + length;
        self.unread.advance(PREFIX_BYTES);
        let message = self.unread.split_to(length).freeze();
        if self.unread.is_empty() {
            // Even an empty rest would keep the memory of the message alive.
            self.unread = BytesMut::new();
        }
        changes::check_in_session(&message)?;
        SessionRequest::decode(message).map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Stream for Requests {
    type Item = Result<SessionRequest, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let requests = self.get_mut();
        loop {
            if let Some(request) = requests.take_whole().transpose() {
                return Poll::Ready(Some(request));
            }
            match ready!(Pin::new(&mut requests.body).poll_frame(cx)) {
                Some(Ok(frame)) => requests.unread.extend_from_slice(&frame.into_data().unwrap_or_default()),
                Some(Err(status)) if status.code() == Code::Cancelled => return Poll::Ready(None),
                Some(Err(status)) => return Poll::Ready(Some(Err(status))),
                None if requests.unread.is_empty() => return Poll::Ready(None),
                None => return Poll::Ready(Some(Err(Status::internal("the session ended inside a message")))),
            }
        }
    }
}

/// The body of the response: the replies of a session, and then its status as trailers.
pub struct Replies {
    /// `None` once the session has ended.
    session: Option<Session>,
    /// How it has ended, until that is sent.
    end: Option<Status>,
}

impl Replies {
    /// Sends what `session` answers.
    pub fn new(session: Session) -> Replies {
        Replies { session: Some(session), end: None }
    }
}

impl hyper::body::Body for Replies {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let (replies, mut batch) = (self.get_mut(), BytesMut::new());
        while batch.len() < BATCH_BYTES
            && let Some(session) = &mut replies.session
            && let Poll::Ready(next) = Pin::new(session).poll_next(cx)
        {
            let next = next.unwrap_or_else(|| Err(Status::ok("")));
            if let Err(end) = next.and_then(|reply| append(&reply, &mut batch)) {
                (replies.session, replies.end) = (None, Some(end));
            }
        }
        replies.session.iter_mut().for_each(|session| session.account(!batch.is_empty()));
        if !batch.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(batch.freeze()))));
        }
        match replies.session {
            Some(_) => Poll::Pending,
            None => Poll::Ready(replies.end.take().map(|end| trailers(&end))),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.session.is_none() && self.end.is_none()
    }
}

fn append(reply: &SessionReply, batch: &mut BytesMut) -> Result<(), Status> {
    let length = reply.encoded_len();
    if length > REPLY_BYTES_MAX {
        return Err(Status::out_of_range(format!("a reply has {length} bytes, and the limit is {REPLY_BYTES_MAX}")));
    }
    batch.reserve(PREFIX_BYTES + length);
    batch.extend_from_slice(&[0]);
    batch.extend_from_slice(&(length as u32).to_be_bytes());
    reply.encode(batch).map_err(|error| Status::internal(error.to_string()))
}

fn trailers(end: &Status) -> Result<Frame<Bytes>, Status> {
    let mut fields = HeaderMap::new();
    end.add_header(&mut fields)?;
    Ok(Frame::trailers(fields))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use tokio_stream::StreamExt;

    use super::*;

    /// A body that arrives in these pieces.
    struct Pieces(std::vec::IntoIter<Bytes>);

    impl hyper::body::Body for Pieces {
        type Data = Bytes;
        type Error = Status;

        fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
            Poll::Ready(self.0.next().map(|piece| Ok(Frame::data(piece))))
        }
    }

    fn requests(bytes: &[u8], piece_bytes: usize) -> Requests {
        let pieces: Vec<Bytes> = bytes.chunks(piece_bytes).map(Bytes::copy_from_slice).collect();
        Requests::new(Body::new(Pieces(pieces.into_iter())), 100)
    }

    fn framed(id: u64) -> Vec<u8> {
        let message = SessionRequest { id, ..SessionRequest::default() }.encode_to_vec();
        [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat()
    }

    #[tokio::test]
    async fn requests_are_read_however_they_are_cut() {
        let ids = [7, 0, u64::MAX];
        let bytes = ids.map(framed).concat();
        for piece_bytes in 1..=bytes.len() {
            let read: Vec<u64> = requests(&bytes, piece_bytes).map(|request| request.unwrap().id).collect().await;
            assert_eq!(read, ids, "pieces of {piece_bytes}");
        }
    }

    #[tokio::test]
    async fn a_message_that_cannot_be_read_is_refused_after_those_before_it() {
        let wrong: [(&[u8], Code, &str); 4] = [
            (&[1, 0, 0, 0, 0], Code::Internal, "compressed"),
            (&[0, 0, 0, 0, 101], Code::OutOfRange, "too large"),
            (&[0, 0, 0, 0, 1, 0xff], Code::Internal, "decode"),
            (&[0, 0, 0, 0, 2, 8], Code::Internal, "ended inside"),
        ];
        for (bytes, code, expected) in wrong {
            let mut requests = requests(&[&framed(7)[..], bytes].concat(), 100);
            assert_eq!(requests.next().await.unwrap().unwrap().id, 7);
            let refusal = requests.next().await.unwrap().unwrap_err();
            assert!(refusal.code() == code && refusal.message().contains(expected), "{refusal:?}");
        }
    }
}
