//! The commands that count, read or remove a range of a sorted set, by rank, by score or by name.

use std::ops::Range;

use bytes::Bytes;

use super::{first, is, number, ranks};
use crate::base::ranked::Ranked;
use crate::data::redis::draft::Draft;
use crate::data::redis::score::{Score, lenient_float};
use crate::data::redis::{Frame, Type};

type Scored = Ranked<(Score, Bytes)>;

/// What the ends of a range are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Name,
}

/// The two ends of a range.
enum Bounds<'a> {
    Ranks(i64, i64),
    Scores(Bound<Score>, Bound<Score>),
    Names(Bound<Name<'a>>, Bound<Name<'a>>),
}

struct Bound<T> {
    at: T,
    is_exclusive: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Name<'a> {
    BeforeAll,
    Exact(&'a [u8]),
    AfterAll,
}

/// The options of `ZRANGE` and its kin.
struct Query {
    by: By,
    is_reversed: bool,
    has_scores: bool,
    offset: i64,
    /// A negative one means all.
    limit: i64,
}

pub(super) fn count(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([low, high], _) = first(words)?;
    let bounds = Bounds::parse(if command == "ZCOUNT" { By::Score } else { By::Name }, low, high)?;
    Ok(Frame::count(bounds.ranks(&draft.fields(Type::SortedSet)?.scored(), false).len()))
}

pub(super) fn remove(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([low, high], _) = first(words)?;
    let (bounds, scored) = (Bounds::parse(By::of(command), low, high)?, draft.fields(Type::SortedSet)?.scored());
    let members = Vec::from_iter(scored.range(bounds.ranks(&scored, false)).map(|(_, member)| member.clone()));
    draft.remove(Type::SortedSet, &members).map(Frame::count)
}

pub(super) fn get(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([start, stop], options) = first(words)?;
    let query = Query::parse(command, options)?;
    let (low, high) = if query.is_reversed && query.by != By::Rank { (stop, start) } else { (start, stop) };
    let (bounds, scored) = (Bounds::parse(query.by, low, high)?, draft.fields(Type::SortedSet)?.scored());
    let mut found = Vec::from_iter(scored.range(query.page(bounds.ranks(&scored, query.is_reversed))));
    if query.is_reversed {
        found.reverse();
    }
    Ok(members_reply(found.into_iter(), query.has_scores))
}

/// These members, with or without their scores.
pub(super) fn members_reply<'a>(members: impl Iterator<Item = &'a (Score, Bytes)>, has_scores: bool) -> Frame {
    match has_scores {
        true => Frame::Pairs(members.flat_map(|(score, name)| [Frame::Bulk(name.clone()), score.reply()]).collect()),
        false => Frame::Array(members.map(|(_, name)| Frame::Bulk(name.clone())).collect()),
    }
}

impl By {
    fn of(command: &str) -> By {
        match command.split_once("BY") {
            Some((_, "SCORE")) => By::Score,
            Some((_, "LEX")) => By::Name,
            _ => By::Rank,
        }
    }
}

impl Query {
    fn parse(command: &str, mut words: &[Bytes]) -> Result<Query, Frame> {
        let (by, is_reversed, is_open) = (By::of(command), command.starts_with("ZREV"), command == "ZRANGE");
        let mut query = Query { by, is_reversed, has_scores: false, offset: 0, limit: -1 };
        while let Some((word, rest)) = words.split_first() {
            words = rest;
            match rest {
                _ if is(word, "WITHSCORES") => query.has_scores = true,
                [offset, limit, rest @ ..] if is(word, "LIMIT") => {
                    (query.offset, query.limit, words) = (number(offset)?, number(limit)?, rest)
                }
                _ if is_open && !query.is_reversed && is(word, "REV") => query.is_reversed = true,
                _ if is_open && query.by == By::Rank && is(word, "BYSCORE") => query.by = By::Score,
                _ if is_open && query.by == By::Rank && is(word, "BYLEX") => query.by = By::Name,
                _ => return Err(Frame::syntax_error()),
            }
        }
        let why = match query.by {
            By::Rank if query.limit != -1 => "LIMIT is only supported in combination with either BYSCORE or BYLEX",
            By::Name if query.has_scores => "WITHSCORES not supported in combination with BYLEX",
            _ => return Ok(query),
        };
        Err(Frame::error(format_args!("syntax error, {why}")))
    }

    /// What `LIMIT` leaves of these ranks.
    fn page(&self, all: Range<usize>) -> Range<usize> {
        let or_all = |count: i64| usize::try_from(count).unwrap_or(usize::MAX);
        let skipped = if self.by == By::Rank { 0 } else { or_all(self.offset).min(all.len()) };
        let taken = or_all(self.limit).min(all.len() - skipped);
        let start = if self.is_reversed { all.end - skipped - taken } else { all.start + skipped };
        start..start + taken
    }
}

impl<'a> Bounds<'a> {
    fn parse(by: By, low: &'a [u8], high: &'a [u8]) -> Result<Bounds<'a>, Frame> {
        Ok(match by {
            By::Rank => Bounds::Ranks(number(low)?, number(high)?),
            By::Score => Bounds::Scores(score_bound(low)?, score_bound(high)?),
            By::Name => Bounds::Names(name_bound(low)?, name_bound(high)?),
        })
    }

    /// The ranks of the members between them, counted from the lowest score.
    fn ranks(&self, scored: &Scored, is_reversed: bool) -> Range<usize> {
        let (start, end) = match self {
            Bounds::Ranks(first, last) => {
                let (Range { start, end }, count) = (ranks(*first, *last, scored.len()), scored.len());
                if is_reversed { (count - end, count - start) } else { (start, end) }
            }
            Bounds::Scores(low, high) => (
                scored.partition_point(|(score, _)| !low.is_below(score)),
                scored.partition_point(|(score, _)| high.is_above(score)),
            ),
            Bounds::Names(low, high) => name_ranks(scored, (low, high), is_reversed),
        };
        start..end.max(start)
    }
}

impl<T: Ord> Bound<T> {
    /// Whether it lets `value` in as the lower end.
    fn is_below(&self, value: &T) -> bool {
        if self.is_exclusive { self.at < *value } else { self.at <= *value }
    }

    fn is_above(&self, value: &T) -> bool {
        if self.is_exclusive { self.at > *value } else { self.at >= *value }
    }
}

/// Names are in order only if all scores are the same. Otherwise this finds what Valkey finds in a small set, which is
/// the first run of members that fit.
fn name_ranks(scored: &Scored, (low, high): (&Bound<Name>, &Bound<Name>), is_reversed: bool) -> (usize, usize) {
    let is_high_enough = |(_, name): &(Score, Bytes)| low.is_below(&Name::Exact(name));
    let is_low_enough = |(_, name): &(Score, Bytes)| high.is_above(&Name::Exact(name));
    let (Some(lowest), Some(highest), count) = (scored.get(0), scored.iter().next_back(), scored.len()) else {
        return (0, 0);
    };
    if lowest.0 == highest.0 {
        (scored.partition_point(|member| !is_high_enough(member)), scored.partition_point(is_low_enough))
    } else if !is_high_enough(highest) || !is_low_enough(lowest) {
        (0, 0)
    } else if is_reversed {
        let end = count - scored.iter().rev().take_while(|member| !is_low_enough(member)).count();
        (end - scored.range(0..end).rev().take_while(|member| is_high_enough(member)).count(), end)
    } else {
        let start = scored.iter().take_while(|member| !is_high_enough(member)).count();
        (start, start + scored.range(start..count).take_while(|member| is_low_enough(member)).count())
    }
}

fn score_bound(word: &[u8]) -> Result<Bound<Score>, Frame> {
    let (text, is_exclusive) = word.strip_prefix(b"(").map_or((word, false), |text| (text, true));
    let at = if text.is_empty() { Some(0.0) } else { lenient_float(text) };
    Ok(Bound { at: Score::new(at.ok_or_else(|| Frame::error("min or max is not a float"))?), is_exclusive })
}

fn name_bound(word: &[u8]) -> Result<Bound<Name<'_>>, Frame> {
    match word {
        b"-" => Ok(Bound { at: Name::BeforeAll, is_exclusive: true }),
        b"+" => Ok(Bound { at: Name::AfterAll, is_exclusive: true }),
        [sign @ (b'(' | b'['), name @ ..] => Ok(Bound { at: Name::Exact(name), is_exclusive: *sign == b'(' }),
        _ => Err(Frame::error("min or max not valid string range item")),
    }
}
