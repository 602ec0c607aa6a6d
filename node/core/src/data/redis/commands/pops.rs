//! Splits the pops that name several keys or a timeout into one step for each key.
//!
//! Such a step never waits, and replies with nil if its key is empty. The listener tries the steps in turn, and waits.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;

use super::{Call, Combine, Command, at_least, first, is, kind_of, lists, sorted_sets};
use crate::data::redis::score::lenient_float;
use crate::data::redis::{Frame, Step, Type};

/// Valkey refuses a timeout whose end does not fit into 63 bits of milliseconds.
const TIMEOUT_MS_MAX: f64 = 9.223_37e18;

/// What a pop waits for.
#[derive(Clone, Copy, Debug)]
pub struct Pop {
    /// The type of its keys.
    pub kind: Type,
    /// How long it waits. It is zero for a pop that does not block, and `Duration::MAX` for one that never gives up.
    pub wait: Duration,
}

/// `BLPOP` and its kin, whose keys are followed by a timeout.
pub(super) fn call_with_timeout(command: &'static Command, words: &[Bytes]) -> Result<Call, Frame> {
    let (wait, keys) = words.split_last().ok_or_else(Frame::syntax_error)?;
    Ok(call(command, keys, timeout(wait)?, |key| vec![key.clone()]))
}

/// `LMPOP` and its kin, which count their keys.
pub(super) fn call_with_count(command: &'static Command, words: &[Bytes]) -> Result<Call, Frame> {
    let (wait, words) = words.split_at(usize::from(command.name.starts_with('B')));
    let ([key_count], words) = first(words)?;
    let key_count = at_least(1, key_count, "numkeys should be greater than 0")?;
    let Some((keys, [end, options @ ..])) = words.split_at_checked(key_count) else {
        return Err(Frame::syntax_error());
    };
    if kind_of(command.name) == Type::List {
        lists::end_named(end).map(drop)
    } else {
        sorted_sets::is_max(end).map(drop)
    }?;
    let (count, rest) = match options {
        [name, count, rest @ ..] if is(name, "COUNT") => (at_least(1, count, "count should be greater than 0")?, rest),
        rest => (1, rest),
    };
    if !rest.is_empty() {
        return Err(Frame::syntax_error());
    }
    let wait = wait.first().map_or(Ok(Duration::ZERO), |word| timeout(word))?;
    Ok(call(command, keys, wait, |key| vec![key.clone(), end.clone(), count.to_string().into()]))
}

/// `LMOVE` and its kin, whose two keys are the same.
pub(super) fn call_of_move(command: &'static Command, words: &[Bytes]) -> Result<Call, Frame> {
    let ([key, _], rest) = first(words)?;
    let (ends, wait) = match rest {
        [from, to, wait @ ..] => (vec![from.clone(), to.clone()], wait),
        wait => (vec!["RIGHT".into(), "LEFT".into()], wait),
    };
    ends.iter().try_for_each(|end| lists::end_named(end).map(drop))?;
    let wait = wait.first().map_or(Ok(Duration::ZERO), |word| timeout(word))?;
    Ok(call(command, std::slice::from_ref(key), wait, |_| ends.clone()))
}

fn call(command: &'static Command, keys: &[Bytes], wait: Duration, words: impl Fn(&Bytes) -> Vec<Bytes>) -> Call {
    let mut seen = BTreeSet::new();
    let steps =
        keys.iter().filter(|key| seen.insert(*key)).map(|key| (key.clone(), Step::Command(command, words(key))));
    Call { steps: steps.collect(), combine: Combine::Pop(Pop { kind: kind_of(command.name), wait }) }
}

/// Reads seconds, of which 0 means for ever.
fn timeout(word: &[u8]) -> Result<Duration, Frame> {
    let hexadecimal = || u64::from_str_radix(str::from_utf8(word.strip_prefix(b"0x")?).ok()?, 16).ok();
    let seconds = lenient_float(word).or_else(|| hexadecimal().map(|seconds| seconds as f64));
    match (seconds.ok_or_else(|| Frame::error("timeout is not a float or out of range"))? * 1_000.0).ceil() {
        ms if ms > TIMEOUT_MS_MAX => Err(Frame::error("timeout is out of range")),
        ms if ms < 0.0 => Err(Frame::error("timeout is negative")),
        0.0 => Ok(Duration::MAX),
        ms => Ok(Duration::from_millis(ms as u64)),
    }
}
