//! Intersections, unions and differences of sets and sorted sets. Each key is read by itself, as in `MGET`, and the
//! listener combines the replies.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::ranges::members_reply;
use super::{Call, Combine, Command, at_least, bulks, first, is, kind_of, number};
use crate::data::redis::draft::Draft;
use crate::data::redis::score::{Score, float};
use crate::data::redis::{Frame, Step, Type};

type Members = BTreeMap<Bytes, f64>;

/// How the members of several keys become one reply.
#[derive(Clone, Debug)]
pub struct Algebra {
    command: &'static str,
    /// The words after the keys. Valkey reads those of sorted sets only after it has checked the types.
    options: Vec<Bytes>,
}

struct Options {
    weights: Vec<f64>,
    aggregate: fn(f64, f64) -> f64,
    has_scores: bool,
    /// The highest count that `SINTERCARD` and `ZINTERCARD` return.
    limit: usize,
}

pub(super) fn call(command: &'static Command, words: &[Bytes]) -> Result<Call, Frame> {
    let (([count], rest), name) = (first(words)?, command.name);
    let (keys, options) = match name {
        "SINTER" | "SUNION" | "SDIFF" => (words, &[][..]),
        "SINTERCARD" => {
            let split = rest.split_at_checked(at_least(1, count, "numkeys should be greater than 0")?);
            let (keys, options) =
                split.ok_or_else(|| Frame::error("Number of keys can't be greater than number of args"))?;
            Options::parse(name, keys.len(), options).map(|_| (keys, options))?
        }
        _ => {
            let why =
                || Frame::error(format_args!("at least 1 input key is needed for '{}' command", name.to_lowercase()));
            let count = usize::try_from(number(count)?).ok().filter(|count| *count > 0).ok_or_else(why)?;
            rest.split_at_checked(count).ok_or_else(Frame::syntax_error)?
        }
    };
    let steps = keys.iter().map(|key| (key.clone(), Step::Command(command, Vec::new()))).collect();
    Ok(Call { steps, combine: Combine::Algebra(Box::new(Algebra { command: name, options: options.to_vec() })) })
}

/// The step for one key. It replies with the members of a set, or with those of a sorted set and their scores.
pub(super) fn source(draft: &mut Draft, command: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    match draft.fields(Type::SortedSet) {
        Ok(members) if kind_of(command) == Type::SortedSet => {
            Ok(Frame::Pairs(bulks(members.iter().flat_map(|(name, score)| [name, score]))))
        }
        _ => Ok(Frame::Set(bulks(draft.fields(Type::Set)?.keys()))),
    }
}

impl Algebra {
    /// The reply of the command, from those of [`source`].
    pub(super) fn reply(&self, sources: Vec<Frame>) -> Frame {
        let options = match Options::parse(self.command, sources.len(), &self.options) {
            Ok(options) => options,
            Err(error) => return error,
        };
        let members = self.combine(sources.iter().map(members_of).collect(), &options);
        if self.command.ends_with("CARD") {
            return Frame::count(members.len().min(options.limit));
        }
        if kind_of(self.command) == Type::Set {
            return Frame::Set(bulks(members.keys()));
        }
        let mut scored = Vec::from_iter(members.into_iter().map(|(name, score)| (Score::computed(score), name)));
        // The sort is stable, so members with equal scores stay in the order of their names.
        scored.sort_by_key(|(score, _)| Score::new(score.number()));
        members_reply(scored.iter(), options.has_scores)
    }

    fn combine(&self, sources: Vec<Members>, options: &Options) -> Members {
        let (is_difference, is_union) = (self.command.ends_with("DIFF"), self.command.ends_with("UNION"));
        let mut weighted = Vec::from_iter(sources.into_iter().zip(&options.weights));
        // A sum of floats depends on its order, and Valkey begins with the smallest key.
        weighted.sort_by_key(|(members, _)| if is_difference { 0 } else { members.len() });
        let mut result = Members::new();
        for (index, (members, weight)) in weighted.into_iter().enumerate() {
            if index == 0 || is_union {
                for (name, score) in members {
                    let score = Score::computed(score * weight).number();
                    result.entry(name).and_modify(|old| *old = (options.aggregate)(*old, score)).or_insert(score);
                }
                continue;
            }
            result.retain(|name, old| {
                let found = members.get(name);
                *old = found.map_or(*old, |score| (options.aggregate)(*old, score * weight));
                found.is_none() == is_difference
            });
        }
        result
    }
}

impl Options {
    fn parse(command: &str, key_count: usize, mut words: &[Bytes]) -> Result<Options, Frame> {
        let sum = |a: f64, b: f64| Score::computed(a + b).number();
        let mut options =
            Options { weights: vec![1.0; key_count], aggregate: sum, has_scores: false, limit: usize::MAX };
        let (counts, aggregates) = (command.ends_with("CARD"), matches!(command, "ZINTER" | "ZUNION"));
        while let Some((word, rest)) = words.split_first() {
            words = match (rest, rest.split_at_checked(key_count)) {
                (_, Some((weights, rest))) if aggregates && is(word, "WEIGHTS") => {
                    let weights = weights.iter().map(|weight| float(weight)).collect::<Option<_>>();
                    options.weights = weights.ok_or_else(|| Frame::error("weight value is not a float"))?;
                    rest
                }
                ([how, rest @ ..], _) if aggregates && is(word, "AGGREGATE") => {
                    options.aggregate = match &how.to_ascii_uppercase()[..] {
                        b"SUM" => sum,
                        b"MIN" => |old, new| if new < old { new } else { old },
                        b"MAX" => |old, new| if new > old { new } else { old },
                        _ => return Err(Frame::syntax_error()),
                    };
                    rest
                }
                ([limit, rest @ ..], _) if counts && is(word, "LIMIT") => {
                    let limit = at_least(0, limit, "LIMIT can't be negative")?;
                    options.limit = if limit == 0 { usize::MAX } else { limit };
                    rest
                }
                _ if !counts && is(word, "WITHSCORES") => {
                    options.has_scores = true;
                    rest
                }
                _ => return Err(Frame::syntax_error()),
            };
        }
        Ok(options)
    }
}

/// The members of a set have the score 1.
fn members_of(source: &Frame) -> Members {
    let member = |words: &[Frame]| match words {
        [Frame::Bulk(name)] => Some((name.clone(), 1.0)),
        [Frame::Bulk(name), Frame::Bulk(score)] => Some((name.clone(), Score::stored(score).number())),
        _ => None,
    };
    match source {
        Frame::Set(words) => words.chunks(1).filter_map(member).collect(),
        Frame::Pairs(words) => words.chunks(2).filter_map(member).collect(),
        _ => Members::new(),
    }
}
