//! The commands that write, find and pop single members of a sorted set. `ranges` has those for ranges.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{NO_FLOAT, first, is, pop_count};
use crate::data::redis::draft::Draft;
use crate::data::redis::fields::scored_rank;
use crate::data::redis::score::{Score, float, spell};
use crate::data::redis::{Frame, Type};

/// The options of `ZADD`.
#[derive(Default)]
struct Options {
    only_new: bool,
    only_known: bool,
    only_greater: bool,
    only_less: bool,
    increments: bool,
    counts_changes: bool,
}

impl Options {
    /// Returns them with the words that follow.
    fn parse(mut words: &[Bytes]) -> (Options, &[Bytes]) {
        let mut options = Options::default();
        while let Some((word, rest)) = words.split_first() {
            *match &word.to_ascii_uppercase()[..] {
                b"NX" => &mut options.only_new,
                b"XX" => &mut options.only_known,
                b"GT" => &mut options.only_greater,
                b"LT" => &mut options.only_less,
                b"INCR" => &mut options.increments,
                b"CH" => &mut options.counts_changes,
                _ => break,
            } = true;
            words = rest;
        }
        (options, words)
    }

    fn check(&self, pair_count: usize) -> Result<(), Frame> {
        let why = if self.only_new && self.only_known {
            "XX and NX options at the same time are not compatible"
        } else if [self.only_new, self.only_greater, self.only_less].into_iter().filter(|is_set| *is_set).count() > 1 {
            "GT, LT, and/or NX options at the same time are not compatible"
        } else if self.increments && pair_count > 1 {
            "INCR option supports a single increment-element pair"
        } else {
            return Ok(());
        };
        Err(Frame::error(why))
    }

    /// The score that a member gets; `None` if it stays as it is.
    fn next_score(&self, old: Option<f64>, given: f64) -> Result<Option<f64>, Frame> {
        let Some(old) = old else { return Ok((!self.only_known).then_some(given)) };
        let new = if self.increments { old + given } else { given };
        if new.is_nan() && !self.only_new {
            return Err(Frame::error("resulting score is not a number (NaN)"));
        }
        let is_refused = self.only_new || (self.only_greater && new <= old) || (self.only_less && new >= old);
        Ok((!is_refused).then_some(new))
    }
}

/// Whether what a `ZADD` with these words writes depends on what it finds.
pub(super) fn has_condition(words: &[Bytes]) -> bool {
    let (options, _) = Options::parse(words);
    options.only_new || options.only_known || options.only_greater || options.only_less || options.increments
}

/// Whether a word such as `MIN` names the end with the highest scores.
pub(super) fn is_max(word: &[u8]) -> Result<bool, Frame> {
    (is(word, "MIN") || is(word, "MAX")).then(|| is(word, "MAX")).ok_or_else(Frame::syntax_error)
}

pub(super) fn add(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (mut options, words) = Options::parse(words);
    options.increments |= command == "ZINCRBY";
    let (pairs @ [_, ..], []) = words.as_chunks() else { return Err(Frame::syntax_error()) };
    options.check(pairs.len())?;
    let given = pairs.iter().map(|[score, member]| Ok((member, float(score).ok_or_else(|| Frame::error(NO_FLOAT))?)));
    let (given, members) = (given.collect::<Result<Vec<_>, Frame>>()?, draft.fields(Type::SortedSet)?);
    let (mut written, mut changes, mut last) = (BTreeMap::<Bytes, Bytes>::new(), 0, None);
    for (member, score) in given {
        let old = written.get(member).or_else(|| members.get(member)).map(|field| Score::stored(field).number());
        last = options.next_score(old, score)?;
        changes += usize::from(last.is_some() && last != old);
        written.extend(last.map(|score| (member.clone(), Score::new(score).text())));
    }
    let added = draft.put(Type::SortedSet, written)?;
    Ok(match options.increments {
        true => last.map_or(Frame::Nil, |score| Frame::Double(spell(score))),
        false => Frame::count(if options.counts_changes { changes } else { added }),
    })
}

pub(super) fn scores(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let members = draft.fields(Type::SortedSet)?;
    let mut scores = words.iter().map(|member| members.get(member).cloned().map_or(Frame::Nil, Frame::Double));
    Ok(if command == "ZSCORE" { scores.next().unwrap_or(Frame::Nil) } else { Frame::Array(scores.collect()) })
}

pub(super) fn rank(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (member, has_score) = match words {
        [member] => (member, false),
        [member, option] if is(option, "WITHSCORE") => (member, true),
        [_, _] => return Err(Frame::syntax_error()),
        _ => return Err(Frame::wrong_arity(command)),
    };
    let members = draft.fields(Type::SortedSet)?;
    let Some(score) = members.get(member) else { return Ok(if has_score { Frame::NilArray } else { Frame::Nil }) };
    let rank = scored_rank(&members.scored(), Score::stored(score), member);
    let rank = Frame::count(if command == "ZRANK" { rank } else { members.len() - 1 - rank });
    Ok(if has_score { Frame::Array(vec![rank, Frame::Double(score.clone())]) } else { rank })
}

pub(super) fn pop(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    match words {
        [] => take(draft, command.ends_with("MAX"), 1).map(|taken| Frame::Array(taken.into_flattened())),
        [count] => take(draft, command.ends_with("MAX"), pop_count(count)?).map(|it| Frame::Pairs(it.into_flattened())),
        _ => Err(Frame::syntax_error()),
    }
}

/// A step of `BZPOPMIN` or `BZPOPMAX`. Its word is its key.
pub(super) fn pop_with_key(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (([key], _), mut taken) = (first(words)?, take(draft, command.ends_with("MAX"), 1)?);
    Ok(taken
        .pop()
        .map_or(Frame::NilArray, |[member, score]| Frame::Array(vec![Frame::Bulk(key.clone()), member, score])))
}

/// A step of `ZMPOP` or `BZMPOP`.
pub(super) fn pop_many(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([key, end, count], _) = first(words)?;
    let taken = take(draft, is_max(end)?, pop_count(count)?)?;
    let pairs = Vec::from_iter(taken.into_iter().map(|pair| Frame::Array(pair.into())));
    Ok(if pairs.is_empty() {
        Frame::NilArray
    } else {
        Frame::Array(vec![Frame::Bulk(key.clone()), Frame::Array(pairs)])
    })
}

/// Removes up to `count` members, and returns each with its score.
fn take(draft: &mut Draft, is_max: bool, count: usize) -> Result<Vec<[Frame; 2]>, Frame> {
    let scored = draft.fields(Type::SortedSet)?.scored();
    let taken: Vec<_> =
        if is_max { scored.iter().rev().take(count).collect() } else { scored.iter().take(count).collect() };
    draft.remove(Type::SortedSet, &Vec::from_iter(taken.iter().map(|(_, member)| member.clone())))?;
    Ok(taken.into_iter().map(|(score, member)| [Frame::Bulk(member.clone()), score.reply()]).collect())
}
