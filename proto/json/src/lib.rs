//! The JSON that the command prints with `-o json`, and that nodes speak over HTTP. Both use these types, so they
//! cannot differ. The OpenAPI document takes its schemas from them, with their comments.
//!
//! Invariant: bytes that are text stand in a field such as `key`, and all others in `keyBase64`.

pub mod encoding;
mod export;
mod redis;
mod replies;
mod update;

use std::borrow::Cow;
use std::fmt::Write as _;

use driftkv_user_io::shell::is_command;
use serde::Serialize;
use serde_json::{Map, Value};

pub use export::ExportLine;
pub use redis::{RedisTypeName, RedisValue};
pub use replies::{Entry, Key, MapRead, MapWritten, Page, Problem, Read, RedisRead, Written};
pub use update::Update;

/// The fields of one of this crate's types.
pub fn fields(document: &impl Serialize) -> Map<String, Value> {
    match serde_json::to_value(document) {
        Ok(Value::Object(fields)) => fields,
        _ => Map::new(),
    }
}

/// `value` with indentation, sorted fields and a last line break.
pub fn text(value: &Value) -> String {
    let text = format!("{value:#}\n");
    match printable(&text) {
        Cow::Owned(escaped) => escaped,
        Cow::Borrowed(_) => text,
    }
}

/// JSON that means the same as `text`, and that a terminal only shows. The usual writer of JSON
/// escapes no more than the first 32 characters.
pub fn printable(text: &str) -> Cow<'_, str> {
    let is_escaped = |c: char| is_command(c) && c != '\n';
    if !text.contains(is_escaped) {
        return text.into();
    }
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_escaped(c) {
            let _ = write!(out, "\\u{:04x}", u32::from(c));
        } else {
            out.push(c);
        }
    }
    out.into()
}
