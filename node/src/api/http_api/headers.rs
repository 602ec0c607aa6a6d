//! Reads the headers that say what a write replaces, whether it is a repetition, and which form of answer is wanted.
//! Invariant: a condition that cannot be kept is refused. Without it, the write would replace whatever is there.

use axum::http::header::{ACCEPT, CONTENT_ENCODING, CONTENT_RANGE, IF_MATCH, TRANSFER_ENCODING};
use axum::http::{HeaderMap, Method, StatusCode};
use bytes::Bytes;
use driftkv_json::encoding;
use driftkv_proto::REQUEST_ID_BYTES;
use driftkv_proto::v1::Intent;
use ring::digest;

use super::conditions::Tags;
use super::target::Target;
use super::{Call, Header, Operation, Problem};
use crate::api::metadata::is_repeated;

const ALL: [Header; 5] = [Header::Context, Header::IfMatch, Header::IfNoneMatch, Header::IdempotencyKey, Header::Retry];
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;
const NEEDS_LEADER: &str = "If-Match needs a cluster with a leader. Without one, two writes could both find their ETag \
                            current. Send Driftkv-Context instead, which keeps concurrent writes as siblings";

/// What the headers say about a write.
#[derive(Debug)]
pub struct Write {
    pub condition: Condition,
    /// Empty: the node makes one.
    pub request_id: Bytes,
    pub is_retry: bool,
}

/// What a write replaces, and when.
#[derive(Debug)]
pub enum Condition {
    /// One put with this intent and context says it.
    Plain(Intent, Bytes),
    /// The value must have one of these entity tags.
    OneOf(Vec<String>),
    /// The header must hold for what a read finds.
    AsRead(Header, Tags),
}

/// Refuses the headers that `operation` would have to ignore. A read may ignore all but `If-Match`.
pub fn check(operation: &Operation, headers: &HeaderMap, has_leader: bool) -> Result<(), Problem> {
    // hyper takes the last coding off, and would leave the others in the value.
    let mut codings = members(headers, TRANSFER_ENCODING.as_str());
    if codings.next().is_some_and(|first| !first.eq_ignore_ascii_case("chunked")) || codings.next().is_some() {
        let why = "Transfer-Encoding: only chunked is known here, so send the body without other codings";
        return Err(Problem::new(StatusCode::NOT_IMPLEMENTED, "INVALID_ARGUMENT", why));
    }
    if operation.method == Method::GET {
        let is_kept = !headers.contains_key(IF_MATCH) || (has_leader && operation.call == Call::Get);
        return if is_kept {
            Ok(())
        } else {
            Err(Header::IfMatch.wrong("only values in a cluster with a leader have ETags"))
        };
    }
    for name in headers.keys().map(|name| name.as_str()) {
        let is_it = |header: &Header| header.name().eq_ignore_ascii_case(name);
        if (name.starts_with("driftkv") || ALL.iter().any(is_it)) && !operation.headers.iter().any(is_it) {
            let taken: Vec<&str> = operation.headers.iter().map(|header| header.name()).collect();
            let why = format!("the header {name:.64} is not known here; this request takes {}", taken.join(", "));
            return Err(Problem::invalid(why));
        }
    }
    if headers.contains_key(CONTENT_RANGE) {
        return Err(Problem::invalid("Content-Range: a value can only be written whole"));
    }
    if headers.get_all(CONTENT_ENCODING).iter().any(|coding| !coding.as_bytes().eq_ignore_ascii_case(b"identity")) {
        let why = "Content-Encoding: a body is taken as it is, so send it without this header";
        return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "INVALID_ARGUMENT", why));
    }
    Ok(())
}

impl Write {
    /// Reads `headers`, which have passed [`check`].
    pub fn read(call: Call, target: &Target, headers: &HeaderMap, has_leader: bool) -> Result<Write, Problem> {
        if headers.contains_key(IF_MATCH) && !has_leader {
            return Err(Problem::invalid(NEEDS_LEADER));
        }
        let (wanted, unwanted) = (Tags::read(Header::IfMatch, headers)?, Tags::read(Header::IfNoneMatch, headers)?);
        let condition = match (Header::Context.get(headers)?, wanted, unwanted) {
            (None, None, None) => Condition::Plain(Intent::OverwriteAll, Bytes::new()),
            (Some(context), None, None) => Condition::Plain(Intent::WithContext, read_context(context, has_leader)?),
            (None, Some(Tags::Listed(tags)), None) => Condition::OneOf(tags),
            (None, Some(Tags::Any), None) => Condition::AsRead(Header::IfMatch, Tags::Any),
            (None, None, Some(Tags::Any)) => Condition::Plain(Intent::CreateOnly, Bytes::new()),
            (None, None, Some(tags)) if has_leader => Condition::AsRead(Header::IfNoneMatch, tags),
            (None, None, Some(_)) => {
                return Err(Header::IfNoneMatch.wrong("without a leader, a write takes only *, which creates"));
            }
            _ => return Err(Problem::invalid("send only one of Driftkv-Context, If-Match and If-None-Match")),
        };
        let key = Header::IdempotencyKey.get(headers)?;
        let is_retry = is_retry(call, headers)?;
        let request_id = key.map(|key| request_id(call, target, key)).transpose()?.unwrap_or_default();
        Ok(Write { condition, request_id, is_retry })
    }
}

/// Whether the write with these headers may have been sent before.
pub fn is_retry(call: Call, headers: &HeaderMap) -> Result<bool, Problem> {
    let key = Header::IdempotencyKey.get(headers)?;
    let is_marked = match Header::Retry.get(headers)? {
        // Any attempt may be a repetition. A counter remembers each of those, so it must be told.
        None => key.is_some() && call != Call::Update,
        Some("false") => false,
        Some("true") if key.is_some() => true,
        Some("true") => return Err(Header::Retry.wrong("a retry needs the Idempotency-Key of its first attempt")),
        Some(_) => return Err(Header::Retry.wrong("allowed is true or false")),
    };
    Ok(is_marked || (key.is_some() && is_repeated(headers)))
}

fn read_context(text: &str, has_leader: bool) -> Result<Bytes, Problem> {
    // A leader gives out no empty context, and would take one as leave to replace anything.
    let context =
        encoding::to_context(text).ok().filter(|context| !context.is_empty() || (!has_leader && text == "empty"));
    let why = "Driftkv-Context: it is not from this cluster; read the key again and use the context of that answer";
    context.ok_or_else(|| Problem::new(StatusCode::BAD_REQUEST, "BAD_CONTEXT", why))
}

/// The same word names different writes for different keys. Attempts may reach different releases, so this
/// must never change.
fn request_id(call: Call, target: &Target, word: &str) -> Result<Bytes, Problem> {
    if word.len() > IDEMPOTENCY_KEY_BYTES_MAX {
        return Err(Header::IdempotencyKey.wrong(&format!("it has more than {IDEMPOTENCY_KEY_BYTES_MAX} characters")));
    }
    let kind = if matches!(call, Call::Update | Call::Clear) { "maps" } else { "keys" };
    let mut hash = digest::Context::new(&digest::SHA256);
    for part in [kind.as_bytes(), target.bucket.as_bytes(), &target.key, unquoted(word).unwrap_or(word).as_bytes()] {
        hash.update(&(part.len() as u32).to_be_bytes());
        hash.update(part);
    }
    Ok(hash.finish().as_ref().iter().copied().take(REQUEST_ID_BYTES).collect())
}

fn unquoted(text: &str) -> Option<&str> {
    text.strip_prefix('"')?.strip_suffix('"')
}

/// The members of the list in all lines of a header. A line that is not ASCII is one unknown member.
fn members<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let lines = headers.get_all(name).into_iter().map(|line| line.to_str().unwrap_or("?"));
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|member| !member.is_empty())
}

/// Whether `Accept` prefers JSON to bare bytes (RFC 9110, 12.5.1). With equal weights it does if it names JSON.
pub fn wants_json(headers: &HeaderMap) -> bool {
    let named = |wanted: &str| {
        members(headers, ACCEPT.as_str()).find_map(|range| {
            let mut parts = range.split(';').map(str::trim);
            parts.next().filter(|kind| kind.eq_ignore_ascii_case(wanted))?;
            Some(
                parts
                    .find_map(|part| part.strip_prefix(['q', 'Q'])?.strip_prefix('=')?.parse::<f32>().ok())
                    .unwrap_or(1.0),
            )
        })
    };
    let weight = |kind| [kind, "application/*", "*/*"].into_iter().find_map(named).unwrap_or(0.0);
    let (json, bytes) = (weight("application/json"), weight("application/octet-stream"));
    json > bytes || (json >= bytes && json > 0.0 && named("application/json").is_some())
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderMap, HeaderValue};

    use super::{Call, Target, Write};

    #[test]
    fn an_update_that_a_proxy_repeats_is_a_retry() {
        for (count, has_key, is_retry) in [("1", true, false), ("2", true, true), ("2", false, false)] {
            let mut headers = HeaderMap::new();
            headers.insert("x-envoy-attempt-count", HeaderValue::from_static(count));
            if has_key {
                headers.insert("idempotency-key", HeaderValue::from_static("order-1"));
            }
            let write = Write::read(Call::Update, &Target::default(), &headers, false);
            assert_eq!(write.ok().map(|write| write.is_retry), Some(is_retry), "{count} {has_key}");
        }
    }
}
