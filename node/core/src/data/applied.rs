//! What is known of puts that were applied. With it a retry is recognised, and so is another put
//! that uses the same request id. See `docs/design.md`, Put.
//!
//! A state names the put of each value that it shows. When a later write covers the value, the
//! state forgets that name, and [`Covered`] remembers it on disk. So a replica that has ever held a
//! put can say so.
//!
//! Invariant: what a node knows of a put counts only together with a state that knows the put's
//! dot. Otherwise a node could vouch for a write that nobody holds. The exception is a dot whose writer was
//! reaped from a key that lives on, because all members have agreed that nothing of it is needed.

use bytes::{BufMut, Bytes, BytesMut};
use twox_hash::XxHash3_64;

use crate::base::codec::{Malformed, Reader};
use crate::base::id::RequestId;
use crate::base::planted::{Bug, planted};
use crate::data::causality::{Dot, Payload, State, put_actor, read_actor};

mod covered;
mod shown;
pub use covered::Regrouper;
pub(crate) use covered::{Covered, is_dedup_record};
pub(crate) use shown::ShownRequests;

const VERSION: u8 = 1;
/// The bytes of the version and the count before a list.
const HEAD_BYTES: usize = 5;
/// The bytes of one put in a message: its request id, the hash of its value, and its dot.
const PUT_BYTES: usize = 16 + 8 + 28;
/// The most puts that one list may name.
const PUTS_MAX: usize = 256;

/// A put that a replica has applied. Its value may be covered by now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AppliedPut {
    pub(crate) request: RequestId,
    /// The hash of the value that it wrote, or of its update; 0 for a tombstone.
    pub(crate) value_hash: u64,
    pub(crate) dot: Dot,
}

/// What came before a put that has the same request id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Earlier {
    /// Nothing that anybody knows of.
    Nothing,
    /// An earlier attempt of this put.
    ThisPut,
    /// A put that wrote something else.
    AnotherPut,
}

/// What replicas say about one request id.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    /// Whether a replica has applied a put with this id.
    pub(crate) was_applied: bool,
    /// The puts with this id, each perhaps several times.
    pub(crate) puts: Vec<AppliedPut>,
}

impl Evidence {
    /// Compares a put that writes `value` with what is known.
    pub(crate) fn judge(&self, value: Option<&Bytes>) -> Earlier {
        let hash = value_hash(value);
        let is_same = self.puts.iter().any(|put| put.value_hash == hash) || planted(Bug::ValueHashIgnored);
        match self.puts.is_empty() {
            false if is_same => Earlier::ThisPut,
            false => Earlier::AnotherPut,
            // A node of version 0.1.0 does not say which value was written.
            true if self.was_applied => Earlier::ThisPut,
            true => Earlier::Nothing,
        }
    }
}

impl AppliedPut {
    pub(crate) fn new(dot: Dot, payload: &Payload) -> AppliedPut {
        let value_hash = payload.item().map_or_else(|| value_hash(payload.value.as_ref()), |item| item.update_hash);
        AppliedPut { request: payload.request, value_hash, dot }
    }

    /// Appends everything except the request id.
    fn write(&self, out: &mut BytesMut) {
        out.put_u64(self.value_hash);
        put_actor(out, self.dot.actor);
        out.put_u64(self.dot.counter);
    }

    fn read(request: RequestId, r: &mut Reader) -> Result<AppliedPut, Malformed> {
        let (value_hash, actor) = (r.u64()?, read_actor(r)?);
        Ok(AppliedPut { request, value_hash, dot: Dot { actor, counter: r.u64()? } })
    }
}

pub(crate) fn value_hash(value: Option<&Bytes>) -> u64 {
    value.map_or(0, |value| XxHash3_64::oneshot(value).max(1))
}

/// The puts with this id whose values `state` shows. The items of a retried update have the inverted id.
pub(crate) fn shown_in(state: &State, request: RequestId) -> impl Iterator<Item = AppliedPut> {
    let shown = state.dots().filter(move |(_, payload)| {
        payload.request == request || (payload.request == request.inverted() && payload.item().is_some())
    });
    shown.map(|(dot, payload)| AppliedPut::new(dot, payload))
}

/// The form in messages. No puts have no bytes.
pub(crate) fn encode(puts: &[AppliedPut]) -> Bytes {
    if puts.is_empty() {
        return Bytes::new();
    }
    let puts = puts.get(..PUTS_MAX).unwrap_or(puts);
    let mut out = BytesMut::with_capacity(HEAD_BYTES + puts.len() * PUT_BYTES);
    out.put_u8(VERSION);
    out.put_u32(puts.len() as u32);
    for put in puts {
        out.put_u128(put.request.0);
        put.write(&mut out);
    }
    out.freeze()
}

/// Reads the form in messages.
pub(crate) fn decode(bytes: Bytes) -> Result<Vec<AppliedPut>, Malformed> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let mut r = Reader::new(bytes);
    if r.u8()? != VERSION {
        return Err(Malformed("unknown version of applied puts"));
    }
    let count = r.count(PUT_BYTES)?;
    if count > PUTS_MAX {
        return Err(Malformed("too many applied puts"));
    }
    let mut puts = Vec::with_capacity(count);
    for _ in 0..count {
        let request = RequestId(r.u128()?);
        puts.push(AppliedPut::read(request, &mut r)?);
    }
    r.end()?;
    Ok(puts)
}

/// Any number of puts, as full lists and then one with the rest.
pub(crate) fn encode_all(puts: &[AppliedPut]) -> Bytes {
    puts.chunks(PUTS_MAX).flat_map(encode).collect()
}

/// Reads what [`encode_all`] has written.
pub(crate) fn decode_all(bytes: &Bytes) -> Result<Vec<AppliedPut>, Malformed> {
    let lists = bytes.chunks(HEAD_BYTES + PUTS_MAX * PUT_BYTES).map(|list| decode(bytes.slice_ref(list)));
    Ok(lists.collect::<Result<Vec<_>, _>>()?.concat())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;
    use crate::base::id::Incarnation;
    use crate::data::causality::{Actor, Epoch};

    fn put(n: u64, value: Option<&'static str>) -> AppliedPut {
        let actor = Actor { incarnation: Incarnation(n), epoch: Epoch { boot: 1, number: 2 } };
        let payload = Payload {
            request: RequestId(n.into()),
            value: value.map(Bytes::from),
            expires_ms: None,
            kind: Default::default(),
        };
        AppliedPut::new(Dot { actor, counter: 3 }, &payload)
    }

    #[test]
    fn puts_read_back_and_damaged_ones_are_refused() {
        let puts = [put(1, Some("a")), put(2, None)];
        let bytes = encode(&puts);
        assert_eq!(decode(bytes.clone()).unwrap(), puts);
        assert!(encode(&[]).is_empty() && decode(Bytes::new()).unwrap().is_empty());
        for len in 1..bytes.len() {
            assert!(decode(bytes.slice(..len)).is_err(), "{len} bytes");
        }
        let many = vec![puts[0]; PUTS_MAX + 1];
        assert_eq!(decode(encode(&many)).unwrap().len(), PUTS_MAX);
        assert_eq!(decode_all(&encode_all(&many)).unwrap(), many);
    }

    #[test]
    fn one_known_put_with_the_same_value_is_enough() {
        let judge = |was_applied, puts: &[AppliedPut], value: Option<&'static str>| {
            Evidence { was_applied, puts: puts.to_vec() }.judge(value.map(Bytes::from).as_ref())
        };
        let (a, b, delete) = (put(1, Some("a")), put(1, Some("b")), put(1, None));
        assert_eq!(judge(true, &[b, a], Some("a")), Earlier::ThisPut);
        assert_eq!(judge(true, &[b], Some("a")), Earlier::AnotherPut);
        assert_eq!(judge(true, &[delete], Some("")), Earlier::AnotherPut);
        assert_eq!(judge(true, &[a], None), Earlier::AnotherPut);
        assert_eq!(judge(true, &[delete], None), Earlier::ThisPut);
        assert_eq!(judge(true, &[], Some("a")), Earlier::ThisPut);
        assert_eq!(judge(false, &[], Some("a")), Earlier::Nothing);
    }
}
