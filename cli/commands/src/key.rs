//! A key and its bucket: read from a command line, and written so that a person, a shell or a
//! program can read them.
//! A key is any bytes. A shell passes most of them as they are, and `--key-base64` is for the rest.
//! A bucket has a name in UTF-8, because the wire contract says so.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use driftkv_admin::RecordKind;
use driftkv_proto::BUCKET_DEFAULT;
use serde_json::{Map, Value};

use crate::args::KeyArgs;
use crate::error::Failure;
use crate::style::{name, shell};
use crate::token;

/// A key in its bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    /// The bucket's name.
    pub bucket: String,
    /// The key itself.
    pub bytes: Bytes,
}

impl Key {
    /// The key that `args` name.
    pub fn of(args: &KeyArgs) -> Result<Self, Failure> {
        Self::new(&args.bucket, args.key.as_deref().unwrap_or_default(), args.key_base64)
    }

    /// The key of these words, as the shell passed them.
    ///
    /// Errors: the bucket is not text, or the key is not base64 although it should be.
    pub fn new(bucket: &OsStr, key: &OsStr, is_base64: bool) -> Result<Self, Failure> {
        let Some(text) = bucket.to_str() else {
            let shown = name(bucket.as_bytes());
            return Err(Failure::usage(format!("--bucket {shown}: the name of a bucket is text in UTF-8"))
                .hint("Keys may have any other bytes."));
        };
        let bytes = match is_base64 {
            true => token::to_key(key)?,
            false => Bytes::copy_from_slice(key.as_bytes()),
        };
        Ok(Self { bucket: text.to_owned(), bytes })
    }

    /// The position on the ring of one of its records.
    pub fn position(&self, kind: RecordKind) -> u128 {
        kind.position(&self.bucket, &self.bytes)
    }

    /// The full name of one of its records, such as `the map of key "cart" of bucket "shop"`.
    pub fn record_name(&self, kind: RecordKind) -> String {
        match kind {
            RecordKind::Value => self.full_name(),
            RecordKind::Map => format!("the map of {}", self.full_name()),
            RecordKind::Redis => format!("the Redis {}", self.full_name()),
        }
    }

    /// `key "cart" of bucket "shop"`.
    pub fn full_name(&self) -> String {
        format!("key \"{}\" of bucket \"{}\"", name(&self.bytes), name(self.bucket.as_bytes()))
    }

    /// `key "cart"`, with its bucket unless that is the default one.
    pub fn short_name(&self) -> String {
        if self.bucket == BUCKET_DEFAULT { format!("key \"{}\"", name(&self.bytes)) } else { self.full_name() }
    }

    /// The key, and the bucket unless it is the default one, as words of a command line.
    pub fn words(&self) -> String {
        let key = match std::str::from_utf8(&self.bytes) {
            Ok(text) if name(&self.bytes) == text && !text.starts_with('-') => shell(text),
            _ => format!("--key-base64 {}", token::of_bytes(&self.bytes)),
        };
        match self.bucket.as_str() {
            BUCKET_DEFAULT => key,
            bucket if bucket.starts_with('-') => format!("--bucket={} {key}", shell(bucket)),
            bucket => format!("-b {} {key}", shell(bucket)),
        }
    }

    /// `bucket`, and `key` or `keyBase64`, for programs.
    pub fn json(&self) -> Map<String, Value> {
        driftkv_json::fields(&self.for_programs())
    }

    /// The key as a part of a reply for programs.
    pub fn for_programs(&self) -> driftkv_json::Key {
        driftkv_json::Key::new(&self.bucket, &self.bytes)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;

    use super::Key;

    fn key(bucket: &[u8], word: &[u8], is_base64: bool) -> Key {
        Key::new(OsStr::from_bytes(bucket), OsStr::from_bytes(word), is_base64).unwrap()
    }

    #[test]
    fn a_key_of_any_bytes_is_given_raw_or_in_base64() {
        let raw = key(b"default", b"caf\xe9", false);
        assert_eq!(raw.bytes, b"caf\xe9".as_slice());
        for word in ["Y2Fm6Q==", "Y2Fm6Q"] {
            assert_eq!(key(b"default", word.as_bytes(), true), raw, "{word}");
        }
        assert_eq!(key(b"default", b"_w", true), key(b"default", b"/w==", true), "both alphabets are read");
        assert!(Key::new(OsStr::new("b"), OsStr::new("no base64"), true).is_err());
    }

    #[test]
    fn a_bucket_that_is_not_text_is_refused_and_shown_as_text() {
        let failure = Key::new(OsStr::from_bytes(b"\xff\x1b[2J"), OsStr::new("k"), false).unwrap_err();
        assert!(failure.message.starts_with("--bucket \\xff\\u{1b}[2J: "), "{}", failure.message);
    }

    #[test]
    fn a_key_is_shown_as_text_and_as_words_that_can_be_pasted() {
        let shown = |bucket: &[u8], word: &[u8]| {
            let key = key(bucket, word, false);
            (key.short_name(), key.words())
        };
        let expected = |name: &str, words: &str| (name.to_owned(), words.to_owned());
        assert_eq!(shown(b"default", b"c 1"), expected("key \"c 1\"", "'c 1'"));
        assert_eq!(shown(b"b", b"k"), expected("key \"k\" of bucket \"b\"", "-b b k"));
        assert_eq!(shown(b"-b", b"k"), expected("key \"k\" of bucket \"-b\"", "--bucket=-b k"));
        assert_eq!(shown(b"default", b"\x1b[2J"), expected("key \"\\u{1b}[2J\"", "--key-base64 G1sySg=="));
        assert_eq!(shown(b"default", b"\xff"), expected("key \"\\xff\"", "--key-base64 /w=="));
        assert_eq!(shown(b"default", b"-w"), expected("key \"-w\"", "--key-base64 LXc="));
    }

    #[test]
    fn programs_get_a_key_that_is_not_text_in_base64() {
        let fields = |word: &[u8]| serde_json::Value::from(key(b"b", word, false).json());
        assert_eq!(fields(b"k"), serde_json::json!({ "bucket": "b", "key": "k" }));
        assert_eq!(fields(b"\xff"), serde_json::json!({ "bucket": "b", "keyBase64": "/w==" }));
    }
}
