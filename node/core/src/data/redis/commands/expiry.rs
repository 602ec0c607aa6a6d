//! The commands that choose and show when a key expires.

use bytes::Bytes;

use super::{first, number};
use crate::data::redis::Frame;
use crate::data::redis::draft::Draft;

/// How a command or an option counts time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Unit {
    ms: i64,
    /// Whether it counts from 1970, and not from now.
    is_absolute: bool,
}

impl Unit {
    pub(super) fn of_option(word: &[u8]) -> Option<Unit> {
        let is_option = matches!(word, b"EX" | b"PX" | b"EXAT" | b"PXAT");
        is_option.then(|| Unit { ms: if word.starts_with(b"P") { 1 } else { 1_000 }, is_absolute: word.len() > 2 })
    }

    pub(super) fn of_command(name: &str) -> Unit {
        let is_absolute = name.ends_with("AT") || name.ends_with("TIME");
        Unit { ms: if name.starts_with('P') { 1 } else { 1_000 }, is_absolute }
    }

    fn zero_ms(self, draft: &Draft) -> u64 {
        if self.is_absolute { 0 } else { draft.wall_ms }
    }
}

/// The time that `amount` means, in milliseconds since 1970.
pub(super) fn moment(draft: &Draft, unit: Unit, amount: i64, command: &str) -> Result<u64, Frame> {
    let at_ms = amount.checked_mul(unit.ms).and_then(|ms| ms.checked_add_unsigned(unit.zero_ms(draft)));
    Ok(at_ms.ok_or_else(|| invalid_time(command))?.max(0).cast_unsigned())
}

pub(super) fn invalid_time(command: &str) -> Frame {
    Frame::error(format_args!("invalid expire time in '{}' command", command.to_ascii_lowercase()))
}

pub(super) fn expire(draft: &mut Draft, command: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    const OPTIONS: [&[u8]; 4] = [b"NX", b"XX", b"GT", b"LT"];
    let ([amount], options) = first(words)?;
    if let Some(word) = options.iter().find(|word| !OPTIONS.iter().any(|known| known.eq_ignore_ascii_case(word))) {
        let beginning = String::from_utf8_lossy(word.get(..128).unwrap_or(word));
        return Err(Frame::error(format_args!("Unsupported option {beginning}")));
    }
    let [nx, xx, gt, lt] = OPTIONS.map(|known| options.iter().any(|word| known.eq_ignore_ascii_case(word)));
    if nx && (xx || gt || lt) {
        return Err(Frame::error("NX and XX, GT or LT options at the same time are not compatible"));
    }
    if gt && lt {
        return Err(Frame::error("GT and LT options at the same time are not compatible"));
    }
    let new = moment(draft, Unit::of_command(command), number(amount)?, command)?;
    let old = draft.expires_ms().unwrap_or(u64::MAX);
    let is_refused = (nx && old < u64::MAX) || (xx && old == u64::MAX) || (gt && new <= old) || (lt && new >= old);
    let is_chosen = draft.value.is_some() && !is_refused;
    if is_chosen {
        draft.expire(Some(new));
    }
    Ok(is_chosen.into())
}

pub(super) fn persist(draft: &mut Draft, _: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    let had_expiry = draft.expires_ms().is_some();
    draft.expire(None);
    Ok(had_expiry.into())
}

pub(super) fn time_to_live(draft: &mut Draft, command: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    let Some(at_ms) = draft.expires_ms() else {
        return Ok(Frame::Integer(if draft.value.is_some() { -1 } else { -2 }));
    };
    let unit = Unit::of_command(command);
    let (ms, unit_ms) = (at_ms.saturating_sub(unit.zero_ms(draft)), unit.ms.cast_unsigned());
    Ok(Frame::Integer(i64::try_from(ms.saturating_add(unit_ms / 2) / unit_ms).unwrap_or(i64::MAX)))
}
