//! The commands for lists. `list` has the names of their elements, and `pops` splits the pops that name several keys.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{at_least, bulks, first, is, number, pop_count, ranks, signed_count};
use crate::data::redis::draft::Draft;
use crate::data::redis::list::{End, next_names};
use crate::data::redis::{Fields, Frame, Type};

const RANK_ZERO: &str = "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use \
    negative to start from the end of the list";

/// The end that a word such as `LEFT` names.
pub(super) fn end_named(word: &[u8]) -> Result<End, Frame> {
    let found = [("LEFT", End::Left), ("RIGHT", End::Right)].into_iter().find(|(name, _)| is(word, name));
    found.map(|(_, end)| end).ok_or_else(Frame::syntax_error)
}

pub(super) fn push(draft: &mut Draft, command: &str, elements: &[Bytes]) -> Result<Frame, Frame> {
    if !(draft.fields(Type::List)?.is_empty() && command.ends_with('X')) {
        push_to(draft, end_of(command), elements)?;
    }
    Ok(Frame::count(draft.fields(Type::List)?.len()))
}

pub(super) fn pop(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let count = match words {
        [] => return Ok(Frame::bulk(take(draft, end_of(command), 1)?.first())),
        [count] => pop_count(count)?,
        _ => return Err(Frame::wrong_arity(command)),
    };
    if draft.fields(Type::List)?.is_empty() {
        return Ok(Frame::NilArray);
    }
    Ok(Frame::Array(bulks(take(draft, end_of(command), count)?.iter())))
}

/// A step of `BLPOP` or `BRPOP`. Its word is its key.
pub(super) fn pop_with_key(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (([key], _), taken) = (first(words)?, take(draft, end_of(command), 1)?);
    Ok(taken.first().map_or(Frame::NilArray, |element| Frame::Array(bulks([key, element].into_iter()))))
}

/// A step of `LMPOP` or `BLMPOP`.
pub(super) fn pop_many(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([key, end, count], _) = first(words)?;
    let taken = bulks(take(draft, end_named(end)?, pop_count(count)?)?.iter());
    Ok(if taken.is_empty() {
        Frame::NilArray
    } else {
        Frame::Array(vec![Frame::Bulk(key.clone()), Frame::Array(taken)])
    })
}

/// A step of `LMOVE` and its kin, whose source is their destination.
pub(super) fn rotate(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([from, to], _) = first(words)?;
    let (from, to, list) = (end_named(from)?, end_named(to)?, draft.fields(Type::List)?);
    let Some((name, element)) = list.iter().next().filter(|_| list.len() == 1) else {
        let taken = take(draft, from, 1)?;
        push_to(draft, to, &taken)?;
        return Ok(Frame::bulk(taken.first()));
    };
    // Without its only element, the key would lose its expiry.
    let (name, element) = (name.clone(), element.clone());
    draft.put(Type::List, BTreeMap::from([(name, element.clone())])).map(|_| Frame::Bulk(element))
}

pub(super) fn range(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([start, stop], _) = first(words)?;
    let (start, stop, list) = (number(start)?, number(stop)?, draft.fields(Type::List)?);
    Ok(Frame::Array(bulks(list.range(ranks(start, stop, list.len())).map(|(_, element)| element))))
}

pub(super) fn get(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (([index], _), list) = (first(words)?, draft.fields(Type::List)?);
    Ok(if list.is_empty() { Frame::Nil } else { Frame::bulk(at(list, number(index)?).map(|(_, element)| element)) })
}

pub(super) fn set(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (([index, element], _), list) = (first(words)?, draft.fields(Type::List)?);
    if list.is_empty() {
        return Err(Frame::error("no such key"));
    }
    let (name, _) = at(list, number(index)?).ok_or_else(|| Frame::error("index out of range"))?;
    draft.put(Type::List, BTreeMap::from([(name.clone(), element.clone())])).map(|_| Frame::OK)
}

pub(super) fn trim(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([start, stop], _) = first(words)?;
    let (start, stop, list) = (number(start)?, number(stop)?, draft.fields(Type::List)?);
    let kept = ranks(start, stop, list.len());
    let gone = list.range(0..kept.start).chain(list.range(kept.end..list.len()));
    let names = Vec::from_iter(gone.map(|(name, _)| name.clone()));
    draft.remove(Type::List, &names).map(|_| Frame::OK)
}

pub(super) fn remove(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([count, wanted], _) = first(words)?;
    let (count, list) = (signed_count(count)?, draft.fields(Type::List)?);
    let equal =
        from_end(list, if count < 0 { End::Right } else { End::Left }).filter(|(_, element)| *element == wanted);
    let names = Vec::from_iter(equal.take(zero_is_all(count.unsigned_abs() as usize)).map(|(name, _)| name.clone()));
    draft.remove(Type::List, &names).map(Frame::count)
}

/// `LPOS`.
pub(super) fn find(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (([wanted], options), mut rank, mut count, mut searched) = (first(words)?, 1, None, 0);
    for option in options.chunks(2) {
        match option {
            [name, word] if is(name, "RANK") => {
                rank = Some(signed_count(word)?).filter(|rank| *rank != 0).ok_or_else(|| Frame::error(RANK_ZERO))?
            }
            [name, word] if is(name, "COUNT") => count = Some(at_least(0, word, "COUNT can't be negative")?),
            [name, word] if is(name, "MAXLEN") => searched = at_least(0, word, "MAXLEN can't be negative")?,
            _ => return Err(Frame::syntax_error()),
        }
    }
    let list = draft.fields(Type::List)?;
    let elements = from_end(list, if rank < 0 { End::Right } else { End::Left }).take(zero_is_all(searched));
    let equal = elements.enumerate().filter(|(_, (_, element))| *element == wanted);
    let index = |(steps, _)| Frame::count(if rank < 0 { list.len() - 1 - steps } else { steps });
    let mut found = equal.skip(rank.unsigned_abs() as usize - 1).map(index);
    Ok(match count {
        Some(count) => Frame::Array(found.take(zero_is_all(count)).collect()),
        None => found.next().unwrap_or(Frame::Nil),
    })
}

fn end_of(command: &str) -> End {
    if command.trim_start_matches('B').starts_with('L') { End::Left } else { End::Right }
}

fn push_to(draft: &mut Draft, end: End, elements: &[Bytes]) -> Result<(), Frame> {
    let names = next_names(draft.fields(Type::List)?, end, draft.wall_ms, draft.tag);
    draft.put(Type::List, names.zip(elements.iter().cloned()).collect()).map(drop)
}

/// Removes up to `count` elements, and returns them.
fn take(draft: &mut Draft, end: End, count: usize) -> Result<Vec<Bytes>, Frame> {
    let taken = from_end(draft.fields(Type::List)?, end).take(count);
    let (names, elements): (Vec<Bytes>, _) = taken.map(|(name, element)| (name.clone(), element.clone())).unzip();
    draft.remove(Type::List, &names).map(|_| elements)
}

fn from_end(list: &Fields, end: End) -> impl Iterator<Item = (&Bytes, &Bytes)> {
    let mut all = list.iter();
    std::iter::from_fn(move || if end == End::Left { all.next() } else { all.next_back() })
}

fn at(list: &Fields, index: i64) -> Option<(&Bytes, &Bytes)> {
    list.range(ranks(index, index, list.len())).next()
}

fn zero_is_all(count: usize) -> usize {
    if count == 0 { usize::MAX } else { count }
}
