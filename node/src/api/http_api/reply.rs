//! Makes responses.

use std::sync::Arc;

use axum::http::header::{CACHE_CONTROL, ETAG};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use serde::Serialize;

use super::Problem;
use super::body::with_body;
use crate::api::entry::Reserved;
use crate::api::refusal::Refusal;
use crate::fairness::{Client, FairSemaphore, ReplyReservation, UserName};

pub const JSON: &str = "application/json";
const CONTEXT: HeaderName = HeaderName::from_static("driftkv-context");
/// Larger replies become JSON on another thread, because the engine may share this one.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// Who waits for a reply.
pub struct Reader {
    pub client: Option<Client>,
    pub user: UserName,
    pub encodings: FairSemaphore,
}

/// A value as it was stored, with the space that was reserved for it.
pub fn value(bytes: Bytes, held: Option<Arc<ReplyReservation>>) -> Response {
    with_reservation(with_body(StatusCode::OK, "application/octet-stream", bytes), held)
}

/// The answer to a read whose client has the value already.
pub fn not_modified() -> Response {
    (StatusCode::NOT_MODIFIED, [(CACHE_CONTROL, "no-store")]).into_response()
}

fn with_reservation(mut response: Response, held: Option<Arc<ReplyReservation>>) -> Response {
    if let Some(held) = held {
        response.extensions_mut().insert(held);
    }
    response
}

/// The answer to a write. It is never refused, because the write is applied.
pub fn written(document: &impl Serialize) -> Response {
    with_body(StatusCode::OK, JSON, text(document))
}

/// The JSON of what was `read`. It takes the place of the reply among the unread ones.
pub async fn json<T, D>(
    status: StatusCode,
    read: Reserved<T>,
    reader: &Reader,
    document: impl FnOnce(&T) -> D + Send + 'static,
) -> Result<Response, Problem>
where
    T: prost::Message + 'static,
    D: Serialize,
{
    let is_small = read.reply.encoded_len() <= INLINE_BYTES_MAX;
    let turn =
        if is_small { None } else { Some(reader.encodings.take(&reader.user).await.map_err(Refusal::overloaded)?) };
    let write = move || {
        let bytes = text(&document(&read.reply));
        drop((read, turn));
        bytes
    };
    let bytes = match is_small {
        true => write(),
        false => tokio::task::spawn_blocking(write)
            .await
            .map_err(|error| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "INTERNAL", error.to_string()))?,
    };
    let held = reader.client.as_ref().map(|client| client.reserve_unary(bytes.len()).map(Arc::new));
    Ok(with_reservation(with_body(status, JSON, bytes), held.transpose().map_err(Refusal::overloaded)?))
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
