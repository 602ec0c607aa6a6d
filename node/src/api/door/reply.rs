//! Makes responses.
//! Invariants: no browser guesses the type of a body, and no cache keeps one. What was read counts among the unread
//! replies of its connection until its last byte has left.

use axum::body::Body;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use serde::Serialize;

use super::Problem;
use crate::api::kv::unread;
use crate::api::replies::{Held, Unsent};

pub const JSON: &str = "application/json";
const CONTEXT: HeaderName = HeaderName::from_static("driftkv-context");
/// Larger replies become JSON on another thread, because the engine may share this one.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// A body with its share of the connection's unread replies.
struct Counted {
    bytes: Bytes,
    _held: Option<Held>,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

pub fn with_body(status: StatusCode, kind: &'static str, body: Bytes) -> Response {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// A value as it was stored. The bytes keep `held`, because HTTP/2 queues them and drops their body at once.
pub fn value(bytes: Bytes, held: Option<Held>) -> Response {
    with_body(StatusCode::OK, "application/octet-stream", Bytes::from_owner(Counted { bytes, _held: held }))
}

/// The answer to a write. It is never refused, because the write is applied.
pub fn written(document: &impl Serialize) -> Response {
    with_body(StatusCode::OK, JSON, text(document))
}

/// The JSON of what was `read`. It takes the place of the reply among those that are `unsent`.
pub async fn json<T, D>(
    status: StatusCode,
    read: tonic::Response<T>,
    unsent: &Unsent,
    document: impl FnOnce(&T) -> D + Send + 'static,
) -> Result<Response, Problem>
where
    T: prost::Message + 'static,
    D: Serialize,
{
    let is_small = read.get_ref().encoded_len() <= INLINE_BYTES_MAX;
    let write = move || {
        let bytes = text(&document(read.get_ref()));
        drop(read);
        bytes
    };
    let bytes = match is_small {
        true => write(),
        false => tokio::task::spawn_blocking(write)
            .await
            .map_err(|error| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "INTERNAL", error.to_string()))?,
    };
    let held = unsent.take(bytes.len()).ok_or_else(unread)?;
    Ok(with_body(status, JSON, Bytes::from_owner(Counted { bytes, _held: Some(held) })))
}

/// Adds the header `Driftkv-Context` unless `context` is empty. If `is_tag`, it is the `ETag` too.
pub fn with_context(mut response: Response, context: String, is_tag: bool) -> Response {
    if context.is_empty() {
        return response;
    }
    let tag = is_tag.then(|| (ETAG, format!("\"{context}\"")));
    let headers = tag.into_iter().chain([(CONTEXT, context)]);
    response.headers_mut().extend(headers.filter_map(|(name, text)| Some((name, HeaderValue::try_from(text).ok()?))));
    response
}

fn text(document: &impl Serialize) -> Bytes {
    driftkv_json::text(&driftkv_json::fields(document).into()).into()
}
