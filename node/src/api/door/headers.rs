//! Reads the headers that say what a write replaces, whether it is a repetition, and which form of answer is wanted.
//! Invariant: a condition that cannot be kept is refused. Without it, the write would replace whatever is there.

use axum::http::header::{ACCEPT, CONTENT_ENCODING, CONTENT_RANGE, IF_MATCH};
use axum::http::{HeaderMap, Method, StatusCode};
use bytes::Bytes;
use driftkv_json::words;
use driftkv_proto::REQUEST_ID_BYTES;
use driftkv_proto::v1::Intent;
use ring::digest;

use super::target::Target;
use super::{Call, Operation, Problem};

const ALL: [Header; 5] = [Header::Context, Header::IfMatch, Header::IfNoneMatch, Header::IdempotencyKey, Header::Retry];
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;
const NEEDS_LEADER: &str = "If-Match needs a cluster with a leader. Without one, two writes could both find their ETag \
                            current. Send Driftkv-Context instead, which keeps concurrent writes as siblings";

/// A header that changes what a write does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Header {
    Context,
    IfMatch,
    IfNoneMatch,
    IdempotencyKey,
    Retry,
}

/// What the headers say about a write.
#[derive(Debug)]
pub struct Write {
    pub intent: Intent,
    pub context: Bytes,
    /// Whether the context came as `If-Match`.
    pub is_match: bool,
    /// Empty: the node makes one.
    pub request_id: Bytes,
    pub is_retry: bool,
}

impl Header {
    /// Its name, which has no fixed case.
    pub fn name(self) -> &'static str {
        match self {
            Header::Context => "Driftkv-Context",
            Header::IfMatch => "If-Match",
            Header::IfNoneMatch => "If-None-Match",
            Header::IdempotencyKey => "Idempotency-Key",
            Header::Retry => "Driftkv-Retry",
        }
    }

    fn get(self, headers: &HeaderMap) -> Result<Option<&str>, Problem> {
        let mut all = headers.get_all(self.name()).into_iter();
        match (all.next().map(|value| value.to_str().map(str::trim)), all.next()) {
            (None, _) => Ok(None),
            (Some(Ok(text)), None) if !text.is_empty() => Ok(Some(text)),
            (_, None) => Err(self.wrong("it is empty, or not ASCII")),
            (_, Some(_)) => Err(self.wrong("it is given twice")),
        }
    }

    fn wrong(self, why: &str) -> Problem {
        Problem::invalid(format!("{}: {why}", self.name()))
    }
}

/// Refuses the headers that `operation` would have to ignore. A read may ignore all but `If-Match`.
pub fn check(operation: &Operation, headers: &HeaderMap) -> Result<(), Problem> {
    if operation.method == Method::GET {
        return if headers.contains_key(IF_MATCH) { Err(Header::IfMatch.wrong("only writes take it")) } else { Ok(()) };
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
    if headers.get_all(CONTENT_ENCODING).iter().any(|coding| coding != "identity") {
        let why = "Content-Encoding: a body is taken as it is, so send it without this header";
        return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "INVALID_ARGUMENT", why));
    }
    Ok(())
}

impl Write {
    /// Reads `headers`, which have passed [`check`].
    pub fn read(call: Call, target: &Target, headers: &HeaderMap, has_leader: bool) -> Result<Write, Problem> {
        let (context, tag) = (Header::Context.get(headers)?, Header::IfMatch.get(headers)?);
        let (intent, context) = match (context, tag, Header::IfNoneMatch.get(headers)?) {
            (None, None, None) => (Intent::OverwriteAll, Bytes::new()),
            (Some(context), None, None) => (Intent::WithContext, read_context(context, has_leader)?),
            (None, Some(_), None) if !has_leader => return Err(Problem::invalid(NEEDS_LEADER)),
            (None, Some(tag), None) => (Intent::WithContext, read_tag(tag)?),
            (None, None, Some("*")) => (Intent::CreateOnly, Bytes::new()),
            (None, None, Some(_)) => return Err(Header::IfNoneMatch.wrong("a write takes only *, which creates")),
            _ => return Err(Problem::invalid("send only one of Driftkv-Context, If-Match and If-None-Match")),
        };
        let key = Header::IdempotencyKey.get(headers)?;
        let is_retry = match Header::Retry.get(headers)? {
            // Any attempt may be a repetition. A counter remembers each of those, so it must be told.
            None => key.is_some() && call != Call::Update,
            Some("false") => false,
            Some("true") if key.is_some() => true,
            Some("true") => return Err(Header::Retry.wrong("a retry needs the Idempotency-Key of its first attempt")),
            Some(_) => return Err(Header::Retry.wrong("allowed is true or false")),
        };
        let request_id = key.map(|key| request_id(call, target, key)).transpose()?.unwrap_or_default();
        Ok(Write { intent, context, is_match: tag.is_some(), request_id, is_retry })
    }
}

fn read_context(text: &str, has_leader: bool) -> Result<Bytes, Problem> {
    // A leader gives out no empty context, and would take one as leave to replace anything.
    let context =
        words::to_context(text).ok().filter(|context| !context.is_empty() || (!has_leader && text == "empty"));
    let why = "Driftkv-Context: it is not from this cluster; read the key again and use the context of that answer";
    context.ok_or_else(|| Problem::new(StatusCode::BAD_REQUEST, "BAD_CONTEXT", why))
}

fn read_tag(text: &str) -> Result<Bytes, Problem> {
    let Some(tag) = unquoted(text).filter(|tag| !tag.contains('"')) else {
        return Err(Header::IfMatch.wrong("it takes exactly one ETag, with its quotes"));
    };
    let why = "If-Match: this is no ETag of the key; read the key again and use the ETag of that answer";
    let context = words::to_context(tag).ok().filter(|context| !context.is_empty());
    context.ok_or_else(|| Problem::new(StatusCode::PRECONDITION_FAILED, "BAD_CONTEXT", why))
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

/// Whether `Accept` names JSON, and does not prefer bare bytes (RFC 9110, 12.5.1).
pub fn wants_json(headers: &HeaderMap) -> bool {
    let weight = |wanted: &str| {
        let ranges = headers.get_all(ACCEPT).into_iter().filter_map(|value| value.to_str().ok());
        ranges.flat_map(|ranges| ranges.split(',')).find_map(|range| {
            let mut parts = range.split(';').map(str::trim);
            parts.next().filter(|kind| kind.eq_ignore_ascii_case(wanted))?;
            Some(parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok()).unwrap_or(1.0))
        })
    };
    weight("application/json").is_some_and(|json| json > 0.0 && Some(json) >= weight("application/octet-stream"))
}
