//! The file `access.yaml`, which tells nodes who may do what.
//!
//! Invariant: it holds no token, only their hashes. A token is 32 random bytes, so a fast hash is enough.

use std::fmt;

use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use super::folder::hex;

/// The rights of a cluster.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Access {
    /// Whether callers without TLS or without a token are refused.
    pub mode: Mode,
    /// The secret with which nodes sign the page tokens of users.
    pub page_key: String,
    /// Everyone who has a token, except the administrator.
    pub users: Vec<User>,
}

/// What a node that has keys demands of its callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// A caller with a token is held to its rights. One without may do everything on the client port.
    Optional,
    /// Every caller needs TLS and a token.
    Required,
}

/// One user, with patterns of buckets. A pattern is a name, or the beginning of names followed by `*`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct User {
    /// How messages and the audit log call it.
    pub name: String,
    /// The buckets that it may read.
    pub read: Vec<String>,
    /// The buckets that it may write and read.
    pub write: Vec<String>,
    /// Its valid tokens.
    pub tokens: Vec<TokenHash>,
    /// How many keys the buckets in `write` may have together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_keys: Option<u64>,
    /// How many bytes they may have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
}

/// What nodes know of a token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenHash {
    /// Its number in the manifest.
    pub number: u32,
    /// See [`token_hash`].
    pub sha256: String,
}

/// What a request does to a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Right {
    /// A get of a value or a map, or a listing.
    Read,
    /// A put, a delete or an update.
    Write,
}

impl User {
    /// Whether it has `right` to `bucket`. Writing includes reading, because the reply to a put reveals what exists,
    /// and that to an update has counts.
    pub fn may(&self, right: Right, bucket: &[u8]) -> bool {
        let covers = |pattern: &String| match pattern.strip_suffix('*') {
            Some(beginning) => bucket.starts_with(beginning.as_bytes()),
            None => bucket == pattern.as_bytes(),
        };
        self.write.iter().any(covers) || (right == Right::Read && self.read.iter().any(covers))
    }

    /// Whether it may read every bucket that there can be.
    pub fn may_read_all(&self) -> bool {
        self.read.iter().chain(&self.write).any(|pattern| pattern == "*")
    }
}

/// The user as whom another region calls. It has no right to any bucket, and no manifest can give a user such a name.
pub fn region_user(region: &str) -> String {
    format!("region:{region}")
}

/// The SHA-256 of a token, in hexadecimal digits.
pub fn token_hash(token: &[u8]) -> String {
    hex(digest(&SHA256, token).as_ref())
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").field("mode", &self.mode).field("users", &self.users).finish_non_exhaustive()
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Right::Read { "read" } else { "write" })
    }
}

#[cfg(test)]
mod tests {
    use super::{Right, User};

    #[test]
    fn a_pattern_is_a_whole_name_or_a_beginning() {
        let (read, write) = (vec!["catalog".to_owned()], vec!["carts".to_owned(), "orders-*".to_owned()]);
        let user = User { name: "shop".to_owned(), read, write, tokens: Vec::new(), max_keys: None, max_bytes: None };
        let rights = |bucket: &str| [Right::Read, Right::Write].map(|right| user.may(right, bucket.as_bytes()));
        for bucket in ["carts", "orders-", "orders-2026"] {
            assert_eq!(rights(bucket), [true, true], "{bucket}");
        }
        assert_eq!(rights("catalog"), [true, false]);
        for bucket in ["cart", "carts2", "Carts", "orders", "my-orders-1", "*", ""] {
            assert_eq!(rights(bucket), [false, false], "{bucket}");
        }
        assert!(!user.may_read_all());
    }
}
