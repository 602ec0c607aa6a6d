//! The commands for hashes and sets. A set is a hash whose fields are empty, so many serve both, and some
//! serve lists and sorted sets too.

use std::collections::BTreeMap;

use bytes::Bytes;
use twox_hash::XxHash3_64;

use super::{NO_FLOAT, bulks, first, kind_of, number};
use crate::data::redis::decimal::{Decimal, Unfit};
use crate::data::redis::draft::Draft;
use crate::data::redis::{Frame, ScanOptions, Type};

/// The most steps that the patterns of one transaction may take, because the node does nothing else meanwhile.
const MATCH_STEPS_MAX: usize = 4 << 20;
/// A page has about so many names, unless `COUNT` asks for more. Each page costs a pass over all names.
const PAGE_NAMES: (u64, u64) = (1_000, 10_000);
/// It has fewer if they would have much more than this size.
const PAGE_BYTES: u64 = 1 << 20;
/// All cursors are below this, so that JavaScript can hold them.
const CURSOR_END: u64 = 1 << 53;

pub(super) fn put_fields(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (pairs @ [_, ..], []) = words.as_chunks() else { return Err(Frame::wrong_arity(command)) };
    let added = draft.put(Type::Hash, pairs.iter().map(|[name, value]| (name.clone(), value.clone())).collect())?;
    Ok(if command == "HSET" { Frame::count(added) } else { Frame::OK })
}

pub(super) fn put_members(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    draft.put(Type::Set, words.iter().map(|member| (member.clone(), Bytes::new())).collect()).map(Frame::count)
}

pub(super) fn put_if_missing(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([name, value], _) = first(words)?;
    if draft.fields(Type::Hash)?.contains(name) {
        return Ok(false.into());
    }
    draft.put(Type::Hash, BTreeMap::from([(name.clone(), value.clone())])).map(Frame::count)
}

pub(super) fn increment(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([name, amount], _) = first(words)?;
    draft.add(Type::Hash, name, number(amount)?, "hash value is not an integer").map(Frame::Integer)
}

pub(super) fn increment_by_float(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([name, amount], _) = first(words)?;
    match Decimal::parse(amount) {
        Err(Unfit::NoNumber) => Err(Frame::error(NO_FLOAT)),
        Err(Unfit::Infinite) => Err(Frame::error("value is NaN or Infinity")),
        _ => draft.add_decimal(Type::Hash, name, amount, "hash value is not a float").map(Frame::Bulk),
    }
}

pub(super) fn remove(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    draft.remove(kind_of(command), words).map(Frame::count)
}

pub(super) fn get(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([name], _) = first(words)?;
    Ok(Frame::bulk(draft.fields(Type::Hash)?.get(name)))
}

pub(super) fn get_many(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let fields = draft.fields(Type::Hash)?;
    Ok(Frame::Array(words.iter().map(|name| Frame::bulk(fields.get(name))).collect()))
}

pub(super) fn length(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([name], _) = first(words)?;
    Ok(Frame::count(draft.fields(Type::Hash)?.get(name).map_or(0, Bytes::len)))
}

pub(super) fn has(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([name], _) = first(words)?;
    Ok(draft.fields(kind_of(command))?.contains(name).into())
}

pub(super) fn has_many(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let members = draft.fields(Type::Set)?;
    Ok(Frame::Array(words.iter().map(|member| members.contains(member).into()).collect()))
}

pub(super) fn count(draft: &mut Draft, command: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    Ok(Frame::count(draft.fields(kind_of(command))?.len()))
}

pub(super) fn all(draft: &mut Draft, command: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    let fields = draft.fields(kind_of(command))?;
    Ok(match command {
        "HGETALL" => Frame::Map(bulks(fields.iter().flat_map(|(name, value)| [name, value]))),
        "HKEYS" => Frame::Array(bulks(fields.keys())),
        "HVALS" => Frame::Array(bulks(fields.values())),
        _ => Frame::Set(bulks(fields.keys())),
    })
}

/// A cursor is a place among the hashes of the names, so a name that stays is returned once whatever else changes.
pub(super) fn scan(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (([cursor], options), kind) = (first(words)?, kind_of(command));
    let (cursor, fields) = (ScanOptions::cursor(cursor)?, draft.fields(kind)?.clone());
    let options = if fields.is_empty() { ScanOptions::default() } else { ScanOptions::parse(options)? };
    let has_wrong_option =
        (options.omits_values && kind != Type::Hash) || (options.omits_scores && kind != Type::SortedSet);
    if options.kind.is_some() || has_wrong_option {
        return Err(Frame::syntax_error());
    }
    let wanted = options.count.unwrap_or(0).clamp(PAGE_NAMES.0, PAGE_NAMES.1);
    let pages = (fields.len() as u64).div_ceil(wanted).max(fields.size() as u64 / PAGE_BYTES).max(1);
    let end = cursor.saturating_add(CURSOR_END.div_ceil(pages));
    let is_on_page = |name: &Bytes| (cursor..end).contains(&(XxHash3_64::oneshot(name) % CURSOR_END));
    let page = Vec::from_iter(fields.iter().filter(|(name, _)| is_on_page(name)));
    let steps = options.pattern.iter().flat_map(|pattern| page.iter().map(|(name, _)| pattern.cost(name.len())));
    draft.match_steps += steps.sum::<usize>();
    if draft.match_steps > MATCH_STEPS_MAX {
        return Err(draft.exceed("matching these names is beyond the limit of driftkv; use a shorter pattern, or none"));
    }
    let width = if kind == Type::Set || options.omits_values || options.omits_scores { 1 } else { 2 };
    let found = page.into_iter().filter(|(name, _)| options.takes(name));
    let found = bulks(found.flat_map(|(name, value)| [name, value].into_iter().take(width)));
    let next = if end < CURSOR_END { end } else { 0 };
    Ok(Frame::Array(vec![Frame::Bulk(next.to_string().into()), Frame::Array(found)]))
}
