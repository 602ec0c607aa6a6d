//! Forwarded requests and their outcomes as bytes. What older releases know keeps its bytes.

use bytes::{BufMut, Bytes, BytesMut};

use crate::base::codec::{Malformed, Reader, put_bytes};
use crate::base::id::{Incarnation, Key, RegionId, RequestId};
use crate::data::causality::{Kind, Payload};
use crate::data::map::{Content, EncodedUpdate, Entry};
use crate::data::redis::{EncodedTransaction, Outcome};
use crate::shared::effect::{Achieved, Answerer, Failure, Get, Intent, Put, ReadMode, Reply, ValueWrite, Write};

const VERSION: u8 = 1;
/// The first byte of a get, where a put has its version.
const GET_VERSION: u8 = 2;
/// The bit beside the tag of a value which says that the last write wins. Older releases refuse it.
const IS_TIMED: u8 = 0x80;

pub(crate) fn encode_get(key: &Key) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(GET_VERSION);
    put_bytes(&mut out, key.bucket());
    put_bytes(&mut out, key.key());
    out.freeze()
}

/// The strict get in a `Forward`, if it holds one.
pub(crate) fn decode_get(bytes: &Bytes) -> Option<Get> {
    let mut r = Reader::new(bytes.clone());
    let is_get = r.u8().ok()? == GET_VERSION;
    let key = Key::new(r.bytes().ok()?, r.bytes().ok()?);
    is_get.then_some(Get {
        key,
        mode: ReadMode::Linearizable,
        max_age_ms: 0,
        r: 0,
        timeout_ms: 0,
        wanted: Default::default(),
    })
}

pub(crate) fn encode_put(put: &Put) -> Bytes {
    let mut out = BytesMut::with_capacity(64 + put.write.size());
    out.put_u8(VERSION);
    put_bytes(&mut out, put.key.bucket());
    put_bytes(&mut out, put.key.key());
    put_write(&mut out, &put.write);
    out.put_u128(put.request.0);
    out.put_u8(u8::from(put.is_retry));
    out.put_u32(put.r);
    out.put_u32(put.w);
    if put.ttl_ms > Some(0) || !put.user.is_empty() {
        out.put_u64(put.ttl_ms.unwrap_or(0));
    }
    if !put.user.is_empty() {
        put_bytes(&mut out, &put.user);
    }
    out.freeze()
}

/// Reads the put in a `Forward`.
/// Errors: the bytes are no put; nothing was changed.
pub fn decode_forwarded_put(bytes: Bytes) -> Result<Put, Malformed> {
    let mut r = Reader::new(bytes);
    if r.u8()? != VERSION {
        return Err(Malformed("unknown version of a forwarded put"));
    }
    let key = Key::new(r.bytes()?, r.bytes()?);
    let put = Put {
        key,
        write: read_write(&mut r)?,
        request: RequestId(r.u128()?),
        is_retry: r.u8()? == 1,
        r: r.u32()?,
        w: r.u32()?,
        ttl_ms: Some(if r.is_empty() { 0 } else { r.u64()? }),
        user: if r.is_empty() { Bytes::new() } else { r.bytes()? },
        timeout_ms: 0,
    };
    r.end()?;
    Ok(put)
}

/// `has bytes (u8) | bytes | context | tag (u8)`. A merge has the id of its region in the place of the context.
fn put_write(out: &mut BytesMut, write: &Write) {
    out.put_u8(u8::from(!write.is_delete()));
    put_bytes(out, write.bytes().map_or(&[], |bytes| bytes));
    match write {
        Write::Merge { from, .. } => put_bytes(out, &from.0.to_be_bytes()),
        _ => put_bytes(out, write.context()),
    }
    let tag = match write {
        Write::Value(ValueWrite { intent: Intent::WithContext, .. }) => 0,
        Write::Value(ValueWrite { intent: Intent::AddSibling, .. }) => 1,
        Write::Value(ValueWrite { intent: Intent::CreateOnly, .. }) => 2,
        Write::Value(ValueWrite { intent: Intent::OverwriteAll, .. }) => 3,
        Write::Update(_) => 4,
        Write::Value(ValueWrite { intent: Intent::Import, .. }) => 5,
        Write::Transaction(_) => 6,
        Write::Merge { .. } => 7,
    };
    out.put_u8(tag | if write.is_timed() { IS_TIMED } else { 0 });
}

fn read_write(r: &mut Reader) -> Result<Write, Malformed> {
    let (has_bytes, bytes, context, tag) = (r.u8()? == 1, r.bytes()?, r.bytes()?, r.u8()?);
    let intent = match tag & !IS_TIMED {
        0 => Intent::WithContext,
        1 => Intent::AddSibling,
        2 => Intent::CreateOnly,
        3 => Intent::OverwriteAll,
        4 => return Ok(Write::Update(EncodedUpdate(bytes))),
        5 => Intent::Import,
        6 => return Ok(Write::Transaction(EncodedTransaction(bytes))),
        7 => return Ok(Write::Merge { state: bytes, from: RegionId(Reader::new(context).u64()?) }),
        _ => return Err(Malformed("unknown intent")),
    };
    Ok(Write::Value(ValueWrite { value: has_bytes.then_some(bytes), context, intent, is_timed: tag & IS_TIMED != 0 }))
}

/// `version | kind | fields`, and after a success who answered. A get is only forwarded to a leader.
pub(crate) fn encode_outcome(outcome: &Result<Reply, Failure>) -> Bytes {
    encode_with(outcome, false)
}

/// The flag of a refusal says that the outcome is unknown. Where a refusal has its text, a success has
/// the nodes that took part. Older releases ignore both.
fn encode_with(outcome: &Result<Reply, Failure>, is_outcome_unknown: bool) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    let mut counts = |kind: u8, numbers: [u64; 3], flag: bool, text: &str| {
        out.put_u8(kind);
        numbers.iter().for_each(|n| out.put_u64(*n));
        out.put_u8(u8::from(flag || is_outcome_unknown));
        match outcome {
            Ok(reply) => put_nodes(&mut out, &reply.achieved().nodes),
            Err(_) => put_bytes(&mut out, text.as_bytes()),
        }
    };
    match outcome {
        Ok(Reply::Put { context, siblings, achieved, was_applied, by }) => {
            let numbers = [u64::from(*siblings), u64::from(achieved.primaries), u64::from(achieved.fallbacks)];
            counts(0, numbers, *was_applied, "");
            out.put_u8(u8::from(achieved.is_strict));
            put_bytes(&mut out, context);
            put_answerer(&mut out, by.as_deref());
        }
        Ok(Reply::Get { siblings, context, achieved, by }) => {
            // A leader shows one value at most.
            let expires_ms = siblings.first().and_then(|sibling| sibling.expires_ms).unwrap_or(0);
            counts(15, [siblings.len() as u64, u64::from(achieved.primaries), expires_ms], achieved.is_strict, "");
            put_bytes(&mut out, context);
            for sibling in siblings {
                out.put_u128(sibling.request.0);
                put_bytes(&mut out, sibling.value.as_deref().unwrap_or_default());
            }
            put_answerer(&mut out, by.as_deref());
        }
        Ok(Reply::Map { entries, achieved, was_applied, by }) => {
            counts(18, [entries.len() as u64, achieved.primaries.into(), achieved.fallbacks.into()], *was_applied, "");
            out.put_u8(u8::from(achieved.is_strict));
            entries.iter().for_each(|entry| put_entry(&mut out, entry));
            put_answerer(&mut out, by.as_deref());
        }
        Ok(Reply::Redis { outcome, achieved, by }) => {
            counts(19, [0, achieved.primaries.into(), achieved.fallbacks.into()], achieved.is_strict, "");
            outcome.write(&mut out);
            put_answerer(&mut out, by.as_deref());
        }
        Err(Failure::TooManyNames { names, names_max }) => {
            counts(17, [(*names).into(), (*names_max).into(), 0], false, "")
        }
        Err(Failure::QuorumNotReached { needed, primaries, fallbacks, maybe_applied }) => {
            counts(1, [u64::from(*needed), u64::from(*primaries), u64::from(*fallbacks)], *maybe_applied, "");
        }
        Err(Failure::DeadlineExceeded { needed, primaries, fallbacks, maybe_applied }) => {
            counts(2, [u64::from(*needed), u64::from(*primaries), u64::from(*fallbacks)], *maybe_applied, "");
        }
        // Earlier releases read this as a quorum that was not reached.
        Err(Failure::Damaged { needed, primaries, fallbacks, maybe_applied }) => {
            counts(1, [*needed, *primaries, *fallbacks].map(u64::from), *maybe_applied, "damaged")
        }
        Err(Failure::Overloaded { in_flight }) => counts(3, [u64::from(*in_flight), 0, 0], false, ""),
        Err(Failure::OverShare(_)) => counts(3, [0; 3], false, ""),
        Err(Failure::RegionSilent(_)) => counts(2, [0; 3], true, ""),
        Err(Failure::InvalidArgument(text)) => counts(4, [0; 3], false, text),
        Err(Failure::TooLarge { what, bytes, bytes_max }) => counts(5, [*bytes, *bytes_max, 0], false, what),
        Err(Failure::BadContext(text)) => counts(6, [0; 3], false, text),
        Err(Failure::TooManySiblings { siblings, siblings_max }) => {
            counts(7, [u64::from(*siblings), u64::from(*siblings_max), 0], false, "");
        }
        Err(Failure::AlreadyExists { siblings }) => counts(8, [u64::from(*siblings), 0, 0], false, ""),
        Err(Failure::NotReady(text)) => counts(9, [0; 3], false, text),
        Err(Failure::NotResponsible) => counts(10, [0; 3], false, ""),
        Err(Failure::ShuttingDown { maybe_applied }) => counts(11, [0; 3], *maybe_applied, ""),
        Err(Failure::DiskFull { bytes_free, bytes_reserved }) => {
            counts(12, [*bytes_free, *bytes_reserved, 0], false, "");
        }
        // Earlier releases read this as full disks of other nodes.
        Err(Failure::IndexFull { node, bytes_max }) => counts(12, [0, 0, *bytes_max], false, node),
        Err(Failure::QuotaExceeded(which)) => counts(12, [1, 0, 0], false, which),
        Err(Failure::RequestIdReused) => counts(13, [0; 3], false, ""),
        Err(Failure::Conflict) => counts(14, [0; 3], false, ""),
        Err(Failure::InDoubt(cause)) => return encode_with(&Err(*cause.clone()), true),
        Err(Failure::TooOld { age_ms, max_age_ms }) => {
            counts(16, [age_ms.unwrap_or_default(), u64::from(*max_age_ms), 0], age_ms.is_some(), "");
        }
    }
    out.freeze()
}

fn put_nodes(out: &mut BytesMut, nodes: &[Incarnation]) {
    out.put_u32(size_of_val(nodes) as u32);
    nodes.iter().for_each(|node| out.put_u64(node.0));
}

fn read_nodes(bytes: &[u8]) -> Vec<Incarnation> {
    bytes.as_chunks().0.iter().map(|node| Incarnation(u64::from_be_bytes(*node))).collect()
}

fn put_entry(out: &mut BytesMut, Entry { name, content, expires_ms }: &Entry) {
    put_bytes(out, name);
    out.put_u64(expires_ms.unwrap_or(0));
    out.put_u8(u8::from(matches!(content, Content::Count(_))));
    match content {
        Content::Value(value) => put_bytes(out, value),
        Content::Count(count) => out.put_i64(*count),
    }
}

fn read_entry(r: &mut Reader) -> Result<Entry, Malformed> {
    let (name, expires_ms) = (r.bytes()?, Some(r.u64()?).filter(|at| *at > 0));
    let content = if r.flag()? { Content::Count(r.u64()?.cast_signed()) } else { Content::Value(r.bytes()?) };
    Ok(Entry { name, content, expires_ms })
}

fn put_answerer(out: &mut BytesMut, by: Option<&Answerer>) {
    if let Some(Answerer { node, term, is_leader, is_unsafe, age_ms }) = by {
        put_bytes(out, node.as_bytes());
        out.put_u64(*term);
        out.put_u8(u8::from(*is_leader));
        out.put_u8(u8::from(*is_unsafe));
        out.put_u64(age_ms.map_or(u64::MAX, |age| age.min(u64::MAX - 1)));
    }
}

fn read_answerer(r: &mut Reader) -> Result<Option<Box<Answerer>>, Malformed> {
    if r.is_empty() {
        return Ok(None);
    }
    let node = String::from_utf8_lossy(&r.bytes()?).into_owned();
    let (term, is_leader, is_unsafe, age_ms) = (r.u64()?, r.flag()?, r.flag()?, r.u64()?);
    let age_ms = (age_ms != u64::MAX).then_some(age_ms);
    Ok(Some(Box::new(Answerer { node, term, is_leader, is_unsafe, age_ms })))
}

/// Reads the outcome of a forwarded put in a `ForwardReply`.
/// Errors: the bytes are no outcome, and the put may have been applied.
pub fn decode_forwarded_outcome(bytes: Bytes) -> Result<Result<Reply, Failure>, Malformed> {
    let mut r = Reader::new(bytes);
    if r.u8()? != VERSION {
        return Err(Malformed("unknown version of an outcome"));
    }
    let kind = r.u8()?;
    let (x, y, z) = (r.u64()?, r.u64()?, r.u64()?);
    let (a, b, c) = (x as u32, y as u32, z as u32);
    let flag = r.u8()? == 1;
    let said = r.bytes()?;
    let text = || String::from_utf8_lossy(&said).into_owned();
    let achieved = |fallbacks, is_strict| Achieved { primaries: b, fallbacks, is_strict, nodes: read_nodes(&said) };
    let failure = match kind {
        0 => {
            let achieved = achieved(c, r.u8()? == 1);
            let (context, by) = (r.bytes()?, read_answerer(&mut r)?);
            return Ok(Ok(Reply::Put { siblings: a, achieved, was_applied: flag, context, by }));
        }
        1 if !said.is_empty() => Failure::Damaged { needed: a, primaries: b, fallbacks: c, maybe_applied: flag },
        1 => Failure::QuorumNotReached { needed: a, primaries: b, fallbacks: c, maybe_applied: flag },
        2 => Failure::DeadlineExceeded { needed: a, primaries: b, fallbacks: c, maybe_applied: flag },
        3 => Failure::Overloaded { in_flight: a },
        4 => Failure::InvalidArgument(text()),
        5 => Failure::TooLarge { what: text(), bytes: x, bytes_max: y },
        6 => Failure::BadContext(text()),
        7 => Failure::TooManySiblings { siblings: a, siblings_max: b },
        8 => Failure::AlreadyExists { siblings: a },
        9 => Failure::NotReady(text()),
        10 => Failure::NotResponsible,
        11 => Failure::ShuttingDown { maybe_applied: flag },
        12 if !said.is_empty() && x == 1 => Failure::QuotaExceeded(text()),
        12 if !said.is_empty() => Failure::IndexFull { node: text(), bytes_max: z },
        12 => Failure::DiskFull { bytes_free: x, bytes_reserved: y },
        13 => Failure::RequestIdReused,
        14 => Failure::Conflict,
        15 => {
            let achieved = achieved(0, flag);
            let context = r.bytes()?;
            let mut siblings = Vec::new();
            for _ in 0..a {
                siblings.push(Payload {
                    request: RequestId(r.u128()?),
                    value: Some(r.bytes()?),
                    expires_ms: (z > 0).then_some(z),
                    kind: Kind::Plain,
                });
            }
            let by = read_answerer(&mut r)?;
            return Ok(Ok(Reply::Get { siblings, context, achieved, by }));
        }
        16 => return Ok(Err(Failure::TooOld { age_ms: flag.then_some(x), max_age_ms: b })),
        17 => Failure::TooManyNames { names: a, names_max: b },
        18 => {
            let achieved = achieved(c, r.flag()?);
            let entries = (0..a).map(|_| read_entry(&mut r)).collect::<Result<_, _>>()?;
            return Ok(Ok(Reply::Map { entries, achieved, was_applied: flag, by: read_answerer(&mut r)? }));
        }
        19 => {
            let (outcome, by) = (Outcome::read(&mut r)?, read_answerer(&mut r)?);
            return Ok(Ok(Reply::Redis { outcome, achieved: achieved(c, flag), by }));
        }
        _ => return Err(Malformed("unknown outcome")),
    };
    Ok(Err(if flag { failure.with_unknown_outcome() } else { failure }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_write_has_the_bytes_of_earlier_releases() {
        let value = |intent, is_timed| {
            Write::Value(ValueWrite { value: Some("v".into()), context: "c".into(), intent, is_timed })
        };
        let writes: [(Write, &[u8]); 9] = [
            (Write::value(None), b"\0\0\0\0\0\0\0\0\0\0"),
            (value(Intent::WithContext, true), b"\x01\0\0\0\x01v\0\0\0\x01c\x80"),
            (value(Intent::AddSibling, false), b"\x01\0\0\0\x01v\0\0\0\x01c\x01"),
            (value(Intent::CreateOnly, false), b"\x01\0\0\0\x01v\0\0\0\x01c\x02"),
            (value(Intent::OverwriteAll, false), b"\x01\0\0\0\x01v\0\0\0\x01c\x03"),
            (Write::Update(EncodedUpdate("u".into())), b"\x01\0\0\0\x01u\0\0\0\0\x04"),
            (value(Intent::Import, false), b"\x01\0\0\0\x01v\0\0\0\x01c\x05"),
            (Write::Transaction(EncodedTransaction("t".into())), b"\x01\0\0\0\x01t\0\0\0\0\x06"),
            (Write::Merge { state: "s".into(), from: RegionId(9) }, b"\x01\0\0\0\x01s\0\0\0\x08\0\0\0\0\0\0\0\x09\x07"),
        ];
        for (write, bytes) in writes {
            let put = Put { ttl_ms: Some(0), ..Put::new(Key::new("b", "k"), write, RequestId(0)) };
            assert_eq!(encode_put(&put), [b"\x01\0\0\0\x01b\0\0\0\x01k", bytes, &[0; 25]].concat());
            assert_eq!(decode_forwarded_put(encode_put(&put)), Ok(put));
        }
    }

    #[test]
    fn each_kind_of_success_keeps_the_nodes_that_took_part() {
        let nodes = vec![Incarnation(u64::MAX), Incarnation(0x80)];
        let achieved = || Achieved { primaries: 2, fallbacks: 0, is_strict: true, nodes: nodes.clone() };
        for reply in [
            Reply::Put { context: "c".into(), siblings: 1, achieved: achieved(), was_applied: false, by: None },
            Reply::Get { siblings: Vec::new(), context: "c".into(), achieved: achieved(), by: None },
            Reply::Map { entries: Vec::new(), achieved: achieved(), was_applied: false, by: None },
        ] {
            let outcome = Ok(reply);
            assert_eq!(decode_forwarded_outcome(encode_outcome(&outcome)), Ok(outcome));
        }
    }
}
