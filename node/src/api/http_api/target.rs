//! Reads the bucket, the key and the parameters from the path and the query of a request.
//! Invariants: a key is the bytes that were sent, with slashes and dots as they are. A parameter that is unknown,
//! repeated or wrong is refused.

use axum::http::Uri;
use bytes::Bytes;
use driftkv_json::encoding;
use driftkv_proto::{NameRange, TTL_MS_MAX, v1};
use driftkv_user_io::duration;

use super::{Operation, Problem};

/// How the paths of keys, maps and listings begin.
pub const BUCKETS: &str = "/v1/buckets/";

/// A parameter of the query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Parameter {
    R,
    W,
    Mode,
    MaxAge,
    Ttl,
    Timeout,
    Prefix,
    Limit,
    PageToken,
    Values,
    Base64,
    Format,
    Wait,
    WaitFor,
    From,
    To,
    Reverse,
}

/// What the path and the query say. What they leave out has the default of gRPC.
#[derive(Debug, Default)]
pub struct Target {
    pub bucket: String,
    pub key: Bytes,
    pub options: v1::Options,
    pub mode: v1::ReadMode,
    pub max_age_ms: u32,
    pub ttl_ms: Option<u64>,
    pub prefix: Bytes,
    pub limit: u32,
    pub page_token: Bytes,
    pub with_values: bool,
    /// `None` leaves the form of the answer to the header `Accept`.
    pub wants_json: Option<bool>,
    pub wait_ms: u32,
    pub wait_for: Vec<String>,
    from: Bytes,
    to: Bytes,
    is_reverse: bool,
    is_bucket_base64: bool,
    is_key_base64: bool,
}

impl Parameter {
    /// Its name in a query.
    pub fn name(self) -> &'static str {
        match self {
            Parameter::R => "r",
            Parameter::W => "w",
            Parameter::Mode => "mode",
            Parameter::MaxAge => "maxAge",
            Parameter::Ttl => "ttl",
            Parameter::Timeout => "timeout",
            Parameter::Prefix => "prefix",
            Parameter::Limit => "limit",
            Parameter::PageToken => "pageToken",
            Parameter::Values => "values",
            Parameter::Base64 => "base64",
            Parameter::Format => "format",
            Parameter::Wait => "wait",
            Parameter::WaitFor => "waitFor",
            Parameter::From => "from",
            Parameter::To => "to",
            Parameter::Reverse => "reverse",
        }
    }
}

impl Target {
    /// Reads `uri`, which the router has matched with the path of `operation`.
    pub fn read(operation: &Operation, uri: &Uri) -> Result<Target, Problem> {
        let mut target = Target::default();
        target.read_query(operation.parameters, uri.query().unwrap_or_default()).map_err(Problem::invalid)?;
        if let Some(rest) = uri.path().strip_prefix(BUCKETS) {
            target.read_path(rest).map_err(Problem::invalid)?;
        }
        Ok(target)
    }

    /// The names of a map that the query asks for.
    pub fn range(&self) -> NameRange {
        let range = NameRange::new().start(&self.from).end(&self.to).prefix(&self.prefix).limit(self.limit);
        let range = if self.is_reverse { range.reverse() } else { range };
        range.resume(&self.page_token)
    }

    fn read_query(&mut self, known: &[Parameter], query: &str) -> Result<(), String> {
        let mut seen = Vec::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let pair = pair.replace('+', " ");
            let (name, value) = pair.split_once('=').unwrap_or((&pair, ""));
            let spelt = decoded(name)?;
            let Some(parameter) = known.iter().find(|known| known.name().as_bytes() == spelt) else {
                let names: Vec<&str> = known.iter().map(|known| known.name()).collect();
                let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
                return Err(format!("the parameter `{name:.64}` is not known here; this request takes {names}"));
            };
            if seen.contains(parameter) {
                return Err(format!("the parameter {} is given twice", parameter.name()));
            }
            seen.push(*parameter);
            let set = decoded(value).and_then(|value| self.set(*parameter, value));
            set.map_err(|why| format!("{}: {why}", parameter.name()))?;
        }
        Ok(())
    }

    fn set(&mut self, parameter: Parameter, value: Bytes) -> Result<(), String> {
        let text = &*String::from_utf8_lossy(&value);
        let wrong = |allowed: &str| format!("it is `{text:.64}`; allowed is {allowed}");
        let count = || {
            let number = text.parse::<u32>().ok().filter(|number| *number > 0 && !text.starts_with('+'));
            number.ok_or_else(|| wrong("a whole number from 1 on"))
        };
        let span = |allowed| {
            let ms = duration::ms_up_to(text, TTL_MS_MAX).ok().filter(|ms| *ms > 0);
            ms.filter(|_| !text.contains(char::is_whitespace)).ok_or_else(|| wrong(allowed))
        };
        let short_span = || span("a time from 1ms on, such as 500ms or 2s").map(|ms| ms.try_into().unwrap_or(u32::MAX));
        match (parameter, text) {
            (Parameter::R, _) => self.options.r = count()?,
            (Parameter::W, _) => self.options.w = count()?,
            (Parameter::Limit, _) => self.limit = count()?,
            (Parameter::Timeout, _) => self.options.timeout_ms = short_span()?,
            (Parameter::MaxAge, _) => self.max_age_ms = short_span()?,
            (Parameter::Wait, _) => self.wait_ms = short_span()?,
            (Parameter::WaitFor, _) => self.wait_for = text.split(',').map(str::to_owned).collect(),
            (Parameter::Format, "json" | "raw") => self.wants_json = Some(text == "json"),
            (Parameter::Format, _) => return Err(wrong("json or raw")),
            (Parameter::Ttl, "never") => self.ttl_ms = Some(0),
            (Parameter::Ttl, _) => self.ttl_ms = Some(span("a time from 1ms to 36500d, such as 1h30m, or never")?),
            (Parameter::Mode, "eventual") => self.mode = v1::ReadMode::Eventual,
            (Parameter::Mode, "monotonic") => self.mode = v1::ReadMode::Monotonic,
            (Parameter::Mode, "linearizable") => self.mode = v1::ReadMode::Linearizable,
            (Parameter::Mode, _) => return Err(wrong("eventual, monotonic or linearizable")),
            (Parameter::Prefix, _) => self.prefix = value.clone(),
            (Parameter::From, _) => self.from = value.clone(),
            (Parameter::To, _) => self.to = value.clone(),
            (Parameter::Reverse, _) => self.is_reverse = text.parse().map_err(|_| wrong("true or false"))?,
            (Parameter::PageToken, _) => {
                self.page_token = encoding::to_bytes(text).map_err(|_| wrong("the nextPageToken of the last page"))?;
            }
            (Parameter::Values, _) => self.with_values = text.parse().map_err(|_| wrong("true or false"))?,
            (Parameter::Base64, "key" | "bucket" | "both") => {
                (self.is_bucket_base64, self.is_key_base64) = (text != "key", text != "bucket");
            }
            (Parameter::Base64, _) => return Err(wrong("key, bucket or both")),
        }
        Ok(())
    }

    /// `path` is `BUCKET/keys`, `BUCKET/keys/KEY`, `BUCKET/maps/KEY` or `BUCKET/redis/KEY`.
    fn read_path(&mut self, path: &str) -> Result<(), String> {
        let mut parts = path.splitn(3, '/');
        let read = |what: &str, part: Option<&str>, is_base64: bool| match decoded(part.unwrap_or_default()) {
            Ok(bytes) if is_base64 => encoding::to_bytes(&String::from_utf8_lossy(&bytes))
                .map_err(|_| format!("the {what} is not base64, although the parameter base64 says so")),
            bytes => bytes.map_err(|why| format!("the {what}: {why}")),
        };
        let bucket = read("bucket", parts.next(), self.is_bucket_base64)?;
        self.key = read("key", parts.nth(1), self.is_key_base64)?;
        self.bucket = String::from_utf8(bucket.into()).map_err(|_| "the name of a bucket must be text in UTF-8")?;
        if self.bucket.is_empty() {
            return Err("the name of the bucket is empty; the usual one is called default".to_owned());
        }
        Ok(())
    }
}

/// Undoes percent-encoding (RFC 3986, 2.1). The usual decoders let a lone `%` pass, so `100%` and `100%25` would be
/// one key.
fn decoded(text: &str) -> Result<Bytes, String> {
    let (mut bytes, mut out) = (text.bytes(), Vec::with_capacity(text.len()));
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            out.push(byte);
            continue;
        }
        let mut digit = || char::from(bytes.next()?).to_digit(16);
        let (high, low) =
            digit().zip(digit()).ok_or("a % needs two hexadecimal digits; write %25 for the sign itself")?;
        out.push((high * 16 + low) as u8);
    }
    Ok(out.into())
}
