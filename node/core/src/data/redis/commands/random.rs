//! The commands that choose members of a hash, a set or a sorted set at random.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{bulks, is, kind_of, pop_count, signed_count};
use crate::data::redis::draft::Draft;
use crate::data::redis::{Frame, Type};

/// A negative count allows repeats, so the size of the key would not bound the reply.
const REPEATS_MAX: usize = 100_000;

/// `HRANDFIELD`, `SRANDMEMBER` and `ZRANDMEMBER`.
pub(super) fn members(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let kind = kind_of(command);
    let (count, has_values) = match (words, kind) {
        ([], _) => return Ok(Frame::bulk(distinct(draft, kind, 1)?.first())),
        ([_, _, ..], Type::Set) => return Err(Frame::syntax_error()),
        ([count, options @ ..], _) => match (signed_count(count)?, options) {
            (count, []) => (count, false),
            (count, [option]) if is(option, if kind == Type::Hash { "WITHVALUES" } else { "WITHSCORES" }) => {
                (count, true)
            }
            _ => return Err(Frame::syntax_error()),
        },
    };
    if has_values && count.abs() > i64::MAX / 2 {
        return Err(Frame::error("value is out of range"));
    }
    let names = if count < 0 { repeated } else { distinct }(draft, kind, count.unsigned_abs() as usize)?;
    let (fields, reply) = (draft.fields(kind)?, if kind == Type::Hash { Frame::Bulk } else { Frame::Double });
    let pair = |name: &Bytes| [Frame::Bulk(name.clone()), fields.get(name).cloned().map_or(Frame::Nil, reply)];
    Ok(if has_values { Frame::Pairs(names.iter().flat_map(pair).collect()) } else { Frame::Array(bulks(names.iter())) })
}

/// `SPOP`.
pub(super) fn pop(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let count = match words {
        [] => None,
        [count] => Some(pop_count(count)?),
        _ => return Err(Frame::syntax_error()),
    };
    let names = distinct(draft, Type::Set, count.unwrap_or(1))?;
    draft.remove(Type::Set, &names)?;
    Ok(if count.is_some() { Frame::Set(bulks(names.iter())) } else { Frame::bulk(names.first()) })
}

/// Up to `count` different names. These are the first steps of a shuffle, which notes only the ranks that it has moved.
fn distinct(draft: &mut Draft, kind: Type, count: usize) -> Result<Vec<Bytes>, Frame> {
    let (fields, mut moved) = (draft.fields(kind)?.clone(), BTreeMap::new());
    let draw = |drawn: usize| {
        let place = drawn + draft.random_below(fields.len() - drawn);
        let passed_over = moved.remove(&drawn).unwrap_or(drawn);
        let rank = if place == drawn { passed_over } else { moved.insert(place, passed_over).unwrap_or(place) };
        fields.at(rank).map(|(name, _)| name.clone())
    };
    Ok((0..count.min(fields.len())).filter_map(draw).collect())
}

fn repeated(draft: &mut Draft, kind: Type, count: usize) -> Result<Vec<Bytes>, Frame> {
    let fields = draft.fields(kind)?.clone();
    if count > REPEATS_MAX && !fields.is_empty() {
        return Err(
            draft.exceed(format_args!("the reply is beyond the limit of driftkv, which is {REPEATS_MAX} members"))
        );
    }
    let draw = |_| fields.at(draft.random_below(fields.len())).map(|(name, _)| name.clone());
    Ok((0..count).take_while(|_| !fields.is_empty()).filter_map(draw).collect())
}
