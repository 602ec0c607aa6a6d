//! Compare-and-set in clusters with a leader: the context tokens, and what a put may replace.
//!
//! A token names the put whose value a client has read. So a context stays good when the leader changes,
//! which writes old values again.
//!
//! `2 (u8) | has a value (u8) | request id (16) | checksum (8)`. Leaderless clusters have tokens of version 1.

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader};
use crate::base::id::{ClusterId, Key, RequestId};
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Payload, State, binding};
use crate::data::winner::winner;
use crate::shared::effect::{Failure, Intent, Put};

const VERSION: u8 = 2;

/// What a put replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    Anything,
    /// The value of this put; `None`: the key must be missing.
    Value(Option<RequestId>),
}

/// The token for a key with this value; `None`: the key is missing.
pub(super) fn to_token(value: Option<RequestId>, cluster: ClusterId, key: &Key) -> Bytes {
    let mut out = BytesMut::with_capacity(26);
    out.put_u8(VERSION);
    out.put_u8(u8::from(value.is_some()));
    out.put_u128(value.map_or(0, |request| request.0));
    let sum = binding(&out, cluster, key);
    out.put_u64(sum);
    out.freeze()
}

/// The token for a client that was shown this value, or none.
pub(super) fn token_of(shown: &[Payload], cluster: ClusterId, key: &Key) -> Bytes {
    to_token(shown.first().map(|payload| payload.request), cluster, key)
}

/// Reads a token back.
/// Errors: it is damaged, or was made for another cluster, bucket or key.
pub(crate) fn from_token(token: &Bytes, cluster: ClusterId, key: &Key) -> Result<Option<RequestId>, Malformed> {
    let mut r = Reader::new(token.clone());
    let (version, has_value, request, _checksum) = (r.u8()?, r.u8()?, r.u128()?, r.u64()?);
    r.end()?;
    let value = (has_value == 1).then_some(RequestId(request));
    let is_right = version == VERSION && to_token(value, cluster, key) == *token;
    let why = "context is damaged, or belongs to another cluster, bucket or key";
    if is_right { Ok(value) } else { Err(Malformed(why)) }
}

/// The put whose value a state has; `None` if the key is missing.
fn value_of(state: &State) -> Option<RequestId> {
    winner(state).filter(|(_, payload)| payload.value.is_some()).map(|(_, payload)| payload.request)
}

/// Why `put` must not be written over `state`, if so.
pub(super) fn refusal(put: &Put, expected: Expected, state: &State) -> Option<Failure> {
    let value = value_of(state);
    match (put.write.intent(), expected) {
        (Some(Intent::CreateOnly), _) => value.map(|_| Failure::AlreadyExists { siblings: 1 }),
        (Some(Intent::WithContext), Expected::Value(expected)) if !planted(Bug::ContextNotCompared) => {
            (expected != value).then_some(Failure::Conflict)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_comes_back_and_belongs_to_its_key() {
        let (key, cluster) = (Key::new("b", "k"), ClusterId(7));
        for value in [None, Some(RequestId(0)), Some(RequestId(u128::MAX))] {
            let token = to_token(value, cluster, &key);
            assert_eq!(from_token(&token, cluster, &key), Ok(value));
            assert!(from_token(&token, cluster, &Key::new("b", "l")).is_err());
            assert!(from_token(&token, ClusterId(8), &key).is_err());
            assert!(from_token(&token.slice(1..), cluster, &key).is_err());
        }
    }
}
