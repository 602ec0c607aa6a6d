//! The commands for strings, and for the counters in them.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::expiry::{Unit, moment};
use super::{NO_FLOAT, NO_NUMBER, first, number};
use crate::data::redis::draft::Draft;
use crate::data::redis::{Frame, Type};

/// The options of `SET` and `GETEX`.
#[derive(Default)]
struct Options<'a> {
    condition: Option<Condition<'a>>,
    returns_old: bool,
    lifetime: Option<Lifetime<'a>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition<'a> {
    Missing,
    Present,
    Equal(&'a Bytes),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Lifetime<'a> {
    /// `KEEPTTL` of `SET`, or `PERSIST` of `GETEX`.
    Untimed,
    Timed(Unit, &'a Bytes),
}

impl<'a> Options<'a> {
    /// An option may be repeated, but none may contradict an earlier one.
    fn parse(words: &'a [Bytes], is_set: bool) -> Result<Options<'a>, Frame> {
        let (mut options, mut words) = (Options::default(), words.iter());
        while let Some(word) = words.next() {
            let mut argument = || words.next().ok_or_else(Frame::syntax_error);
            let word = word.to_ascii_uppercase();
            let fits = match (&word[..], is_set) {
                (b"NX", true) => options.require(Condition::Missing),
                (b"XX", true) => options.require(Condition::Present),
                (b"IFEQ", true) => options.condition.replace(Condition::Equal(argument()?)).is_none(),
                (b"GET", true) => {
                    options.returns_old = true;
                    true
                }
                (b"KEEPTTL", true) | (b"PERSIST", false) => {
                    options.lifetime.replace(Lifetime::Untimed).is_none_or(|old| old == Lifetime::Untimed)
                }
                _ => {
                    let unit = Unit::of_option(&word).ok_or_else(Frame::syntax_error)?;
                    let old = options.lifetime.replace(Lifetime::Timed(unit, argument()?));
                    old.is_none_or(|old| matches!(old, Lifetime::Timed(same, _) if same == unit))
                }
            };
            fits.then_some(()).ok_or_else(Frame::syntax_error)?;
        }
        Ok(options)
    }

    fn require(&mut self, condition: Condition<'a>) -> bool {
        self.condition.replace(condition).is_none_or(|old| old == condition)
    }

    fn expires_ms(&self, draft: &Draft, command: &str) -> Result<Option<u64>, Frame> {
        let Some(Lifetime::Timed(unit, amount)) = self.lifetime else { return Ok(None) };
        let amount = number(amount)?;
        let at_ms = moment(draft, unit, amount, command).and_then(|at_ms| match amount {
            1.. => Ok(at_ms),
            _ => Err(super::expiry::invalid_time(command)),
        });
        at_ms.map(Some)
    }
}

fn options_of_set(words: &[Bytes]) -> Options<'_> {
    Options::parse(words.get(1..).unwrap_or_default(), true).unwrap_or_default()
}

/// Whether a `SET` with these words has a condition, or returns the old value.
pub(super) fn has_condition(words: &[Bytes]) -> bool {
    let options = options_of_set(words);
    options.condition.is_some() || options.returns_old
}

pub(super) fn has_get(words: &[Bytes]) -> bool {
    options_of_set(words).returns_old
}

pub(super) fn set(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([value], options) = first(words)?;
    set_with(draft, command, value, &Options::parse(options, true)?)
}

pub(super) fn set_expiring(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([amount, value], _) = first(words)?;
    let lifetime = Some(Lifetime::Timed(Unit::of_command(command), amount));
    set_with(draft, command, value, &Options { lifetime, ..Options::default() })
}

pub(super) fn set_if_missing(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let (([value], _), options) =
        (first(words)?, Options { condition: Some(Condition::Missing), ..Options::default() });
    Ok((set_with(draft, command, value, &options)? == Frame::OK).into())
}

pub(super) fn get_and_set(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([value], _) = first(words)?;
    set_with(draft, command, value, &Options { returns_old: true, ..Options::default() })
}

fn set_with(draft: &mut Draft, command: &str, value: &Bytes, options: &Options) -> Result<Frame, Frame> {
    let expires_ms = options.expires_ms(draft, command)?;
    let old = if options.returns_old { Some(Frame::bulk(draft.string()?)) } else { None };
    let holds = match options.condition {
        None => true,
        Some(Condition::Missing) => draft.value.is_none(),
        Some(Condition::Present) => draft.value.is_some(),
        Some(Condition::Equal(expected)) => draft.string()? == Some(expected),
    };
    if !holds {
        return Ok(old.unwrap_or(Frame::Nil));
    }
    let (fields, keeps_expiry) =
        (BTreeMap::from([(Bytes::new(), value.clone())]), options.lifetime == Some(Lifetime::Untimed));
    if keeps_expiry && draft.string().is_ok() {
        draft.put(Type::String, fields)?;
    } else {
        let expires_ms = if keeps_expiry { draft.expires_ms() } else { expires_ms };
        draft.replace(Type::String, fields, expires_ms)?;
    }
    Ok(old.unwrap_or(Frame::OK))
}

pub(super) fn get(draft: &mut Draft, _: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    Ok(Frame::bulk(draft.string()?))
}

pub(super) fn get_or_nil(draft: &mut Draft, _: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    Ok(draft.string().map_or(Frame::Nil, Frame::bulk))
}

pub(super) fn get_and_delete(draft: &mut Draft, _: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    let old = Frame::bulk(draft.string()?);
    draft.clear();
    Ok(old)
}

pub(super) fn get_and_expire(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let options = Options::parse(words, false)?;
    let expires_ms = options.expires_ms(draft, command)?;
    let Some(value) = draft.string()?.cloned() else { return Ok(Frame::Nil) };
    if options.lifetime.is_some() {
        draft.expire(expires_ms);
    }
    Ok(Frame::Bulk(value))
}

pub(super) fn length(draft: &mut Draft, _: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    Ok(Frame::count(draft.string()?.map_or(0, Bytes::len)))
}

pub(super) fn range(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([start, end], _) = first(words)?;
    let (start, end, value) = (number(start)?, number(end)?, draft.string()?.cloned().unwrap_or_default());
    let place = |at: i64| if at < 0 { value.len().saturating_sub(at.unsigned_abs() as usize) } else { at as usize };
    let (from, to) = (place(start), value.len().min(place(end).saturating_add(1)));
    let is_empty = (end < start && start < 0) || from >= to;
    Ok(Frame::Bulk(if is_empty { Bytes::new() } else { value.slice(from..to) }))
}

pub(super) fn increment(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let amount = words.first().map_or(Ok(1), |word| number(word))?;
    let amount = if command.starts_with("DECR") { amount.checked_neg() } else { Some(amount) };
    let amount = amount.ok_or_else(|| Frame::error("decrement would overflow"))?;
    draft.add(Type::String, &Bytes::new(), amount, NO_NUMBER).map(Frame::Integer)
}

pub(super) fn increment_by_float(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    let ([amount], _) = first(words)?;
    draft.add_decimal(Type::String, &Bytes::new(), amount, NO_FLOAT).map(Frame::Bulk)
}
