//! Refuses gRPC writes that no handler has read. Such a write has had no effect. But if it is a retry, another node may
//! have applied an earlier attempt, and a caller who hears "not applied" would send it anew.
//!
//! Invariant: a refusal says "not applied" only to a write that is known to be a first attempt.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use bytes::{Buf, Bytes};
use driftkv_proto::error::from_status;
use driftkv_proto::v1;
use hyper::body::Body as _;
use prost::decode_length_delimiter;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;

use super::metadata::is_repeated;
use super::request_budget::PREFIX_BYTES;
use super::status::status;

/// How long the rest of a refused write is awaited.
const SKIM_TIMEOUT: Duration = Duration::from_secs(1);
/// How many bytes of tags and lengths are looked at. That is enough for an update with the most changes.
const HEAD_BYTES_MAX: usize = 8 << 10;
/// The wire types of protobuf that writes have.
const VARINT: usize = 0;
const DELIMITED: usize = 2;

/// The number of the field `is_retry`, if this is the path of a unary write.
pub fn retry_field(path: &str) -> Option<usize> {
    match path.strip_prefix("/driftkv.v1.Kv/")? {
        "Put" => Some(7),
        "Delete" | "Update" => Some(6),
        _ => None,
    }
}

/// The answer that refuses `request`.
pub async fn refuse(refusal: Status, request: http::Request<Body>) -> http::Response<Body> {
    let (path, is_repeated) = (request.uri().path(), is_repeated(request.headers()));
    let (field, is_session) = (retry_field(path), path.ends_with("/Session"));
    // The headers must take no memory while the body is awaited.
    let body = request.into_body();
    let may_be_retry = match field {
        Some(_) if is_repeated => true,
        Some(field) => tokio::time::timeout(SKIM_TIMEOUT, skim(body, field)).await != Ok(Some(false)),
        None => is_session && is_repeated,
    };
    if may_be_retry { of_retry(&refusal) } else { refusal }.into_http()
}

/// The same refusal for a write that may be a retry.
pub fn of_retry(refusal: &Status) -> Status {
    status(&v1::Error { maybe_applied: true, ..from_status(refusal, true).into() }, None)
}

/// The boolean `field` of the message in `body`, or `None` if that cannot be read.
async fn skim(mut body: Body, field: usize) -> Option<bool> {
    let mut skimmer = Skimmer { field, to_skip: PREFIX_BYTES, ..Skimmer::default() };
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        skimmer.take(frame.ok()?.into_data().unwrap_or_default())?;
    }
    (skimmer.to_skip == 0 && skimmer.head.is_empty()).then_some(skimmer.is_set)
}

/// Finds one boolean field of a message that comes in pieces. Prost needs the whole message, but the caller may be a
/// stranger, whose bytes must take no memory.
#[derive(Default)]
struct Skimmer {
    field: usize,
    is_set: bool,
    to_skip: usize,
    /// What has come of the next tag, and of the number or length that follows it.
    head: Vec<u8>,
    head_bytes: usize,
}

impl Skimmer {
    fn take(&mut self, mut piece: Bytes) -> Option<()> {
        loop {
            let skipped = self.to_skip.min(piece.len());
            piece.advance(skipped);
            self.to_skip -= skipped;
            let Ok(byte) = piece.try_get_u8() else { return Some(()) };
            self.head_bytes = Some(self.head_bytes + 1).filter(|bytes| *bytes <= HEAD_BYTES_MAX)?;
            self.head.push(byte);
            let mut head = self.head.as_slice();
            if let (Ok(tag), Ok(number)) = (decode_length_delimiter(&mut head), decode_length_delimiter(&mut head)) {
                match (tag >> 3, tag & 7) {
                    (field, VARINT) if field == self.field => self.is_set = number != 0,
                    (_, VARINT) => {}
                    (_, DELIMITED) => self.to_skip = number,
                    _ => return None,
                }
                self.head.clear();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_core::map::CHANGES_MAX;
    use prost::Message;

    use super::*;

    fn skimmed(method: &str, message: &[u8], piece_bytes: usize) -> Option<bool> {
        let field = retry_field(&format!("/driftkv.v1.Kv/{method}")).unwrap();
        let mut skimmer = Skimmer { field, ..Skimmer::default() };
        message.chunks(piece_bytes).try_for_each(|piece| skimmer.take(Bytes::copy_from_slice(piece)))?;
        Some(skimmer.is_set)
    }

    #[test]
    fn the_mark_of_a_retry_is_found_in_each_write_however_it_is_cut() {
        for (is_retry, piece_bytes) in [false, true].into_iter().flat_map(|it| [1, 7, 1 << 20].map(|bytes| (it, bytes)))
        {
            // These bytes look like the mark of a put, and like that of the others.
            let (decoy, ttl_ms) = (Bytes::from([0x38, 1, 0x30, 1].repeat(100)), Some(u64::MAX));
            let change = v1::Change { name: decoy.clone(), ..Default::default() };
            let put = v1::PutRequest { value: decoy.clone(), is_retry, ttl_ms, is_import: true, ..Default::default() };
            let delete = v1::DeleteRequest { context: decoy, is_retry, ..Default::default() };
            let update = v1::UpdateRequest { changes: vec![change; CHANGES_MAX], is_retry, ..Default::default() };
            let writes =
                [("Put", put.encode_to_vec()), ("Delete", delete.encode_to_vec()), ("Update", update.encode_to_vec())];
            for (method, message) in writes {
                assert_eq!(skimmed(method, &message, piece_bytes), Some(is_retry), "{method} in {piece_bytes}");
            }
        }
    }

    #[test]
    fn a_flood_of_fields_is_given_up() {
        assert_eq!(skimmed("Put", &[0x08, 0].repeat(HEAD_BYTES_MAX), 1 << 20), None);
    }
}
