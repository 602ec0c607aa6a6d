//! A `GET` with the parameter `wait` or the header `Driftkv-Since` is a watch. It answers like the plain `GET`, or with
//! 304 if its time is up, and names the next bookmark.

use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use driftkv_json::encoding;
use driftkv_proto::v1;

use super::target::Target;
use super::{Header, Problem};

const BOOKMARK: HeaderName = HeaderName::from_static("driftkv-bookmark");

/// The watch that a request asks for, if it does. Its get is still missing.
pub fn asked(target: &Target, headers: &HeaderMap) -> Result<Option<v1::WatchRequest>, Problem> {
    // A loop in a shell begins with an empty variable.
    let is_blank = headers.get_all(Header::Since.name()).iter().map(HeaderValue::is_empty).eq([true]);
    let since = if is_blank { Some("") } else { Header::Since.get(headers)? };
    if since.is_none() && target.wait_ms == 0 {
        return Ok(None);
    }
    if headers.contains_key(IF_MATCH) || headers.contains_key(IF_NONE_MATCH) {
        return Err(Problem::invalid("a watch has no conditions; send the last Driftkv-Bookmark as Driftkv-Since"));
    }
    let why = "Driftkv-Since: it is no bookmark or context; send the Driftkv-Bookmark of the last answer, or none";
    let since = encoding::to_context(since.unwrap_or_default())
        .map_err(|_| Problem::new(StatusCode::BAD_REQUEST, "BAD_CONTEXT", why))?;
    Ok(Some(v1::WatchRequest { since, wait_ms: target.wait_ms, ..v1::WatchRequest::default() }))
}

/// Adds the header `Driftkv-Bookmark`.
pub fn with_bookmark(mut response: Response, bookmark: &[u8]) -> Response {
    response.headers_mut().extend(HeaderValue::try_from(encoding::of_context(bookmark)).map(|text| (BOOKMARK, text)));
    response
}
