//! One line of an export: a key with all its values, as JSON with the field names of `get -o json`.
//! Invariant: a line is read back as the same bytes. Unknown fields are refused, because a misspelt `bucket`
//! would put the key somewhere else.

use bytes::Bytes;
use driftkv_proto::BUCKET_DEFAULT;
use driftkv_proto::v1::ListedKey;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::key::Key;
use crate::{show, style, token};

/// A key with its values.
#[derive(Debug, PartialEq, Eq)]
pub struct Record {
    /// The key and its bucket.
    pub key: Key,
    /// Its siblings, at least one, each with its expiry in milliseconds since 1970, or 0.
    pub values: Vec<(Bytes, u64)>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Line {
    bucket: Option<String>,
    key: Option<String>,
    key_base64: Option<String>,
    siblings: Vec<Sibling>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object with `value` or `valueBase64`")]
struct Sibling {
    value: Option<String>,
    value_base64: Option<String>,
    #[serde(default)]
    expires_at_ms: u64,
}

impl From<ListedKey> for Record {
    fn from(ListedKey { bucket, key, values, expires_at_ms }: ListedKey) -> Record {
        let mut values: Vec<_> =
            values.into_iter().zip(expires_at_ms.into_iter().chain(std::iter::repeat(0))).collect();
        // Equal data gives equal files, whichever nodes wrote it.
        values.sort();
        Record { key: Key { bucket, bytes: key }, values }
    }
}

impl Record {
    /// The line, with its end.
    pub fn line(&self) -> String {
        let sibling = |value: &Bytes| match std::str::from_utf8(value) {
            Ok(text) if !text.contains('\0') => json!({ "value": text }),
            _ => json!({ "valueBase64": token::of_bytes(value) }),
        };
        let mut fields = self.key.json();
        fields.insert(
            "siblings".to_owned(),
            self.values.iter().map(|(value, at_ms)| show::with_expiry(sibling(value), *at_ms)).collect(),
        );
        style::json(&format!("{}\n", Value::from(fields))).into_owned()
    }

    /// Reads a line.
    ///
    /// Errors: a sentence for the person.
    pub fn parse(text: &str) -> Result<Record, String> {
        if !text.trim_start().starts_with('{') {
            return Err("each line must be one JSON object".to_owned());
        }
        let line: Line = serde_json::from_str(text).map_err(|error| match error.is_eof() {
            true => "the line ends within its JSON object; the file was cut short, or is indented".to_owned(),
            false => error.to_string().replace(" at line 1 column ", " at column "),
        })?;
        if line.siblings.is_empty() {
            return Err("`siblings` needs at least one value".to_owned());
        }
        let bucket = line.bucket.filter(|name| !name.is_empty()).unwrap_or_else(|| BUCKET_DEFAULT.to_owned());
        let key = Key { bucket, bytes: either("key", line.key, line.key_base64)? };
        let values = line.siblings.into_iter().map(|sibling| {
            either("value", sibling.value, sibling.value_base64).map(|value| (value, sibling.expires_at_ms))
        });
        Ok(Record { key, values: values.collect::<Result<_, _>>()? })
    }
}

fn either(field: &str, text: Option<String>, base64: Option<String>) -> Result<Bytes, String> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into()),
        (None, Some(word)) => token::to_bytes(&word).map_err(|error| format!("`{field}Base64` is not base64: {error}")),
        _ => Err(format!("exactly one of `{field}` and `{field}Base64` is needed")),
    }
}

#[cfg(test)]
mod tests {
    use super::{Bytes, Key, Record};

    #[test]
    fn any_bytes_are_read_back_from_one_line() {
        for bytes in [&b""[..], b"a\r\nb", b"\0", b"\xff\xfe", "\u{feff}\u{202e}\u{9b}\u{e0001}ö".as_bytes()] {
            let bytes = Bytes::from_static(bytes);
            let record = Record {
                key: Key { bucket: "b\n".to_owned(), bytes: bytes.clone() },
                values: vec![(bytes.clone(), 0), (bytes, 7)],
            };
            assert_eq!(record.line().lines().count(), 1);
            assert_eq!(Record::parse(&record.line()), Ok(record));
        }
    }
}
