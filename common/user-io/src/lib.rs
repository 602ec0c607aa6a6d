//! Reads what people type and save, in one way for every flag and every file: text in its usual
//! encodings, YAML with several documents, numbers, durations and sizes. Also the variables that a
//! platform sets for all its programs, and words of commands that people may paste. `file`
//! writes the files that people name.
//!
//! Errors say what is wrong and what is allowed. The caller adds the name of the flag or the file.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod copied;
pub mod count;
pub mod documents;
pub mod duration;
pub mod file;
pub mod otel;
pub mod shell;
pub mod size;
pub mod terminal;
pub mod text;
pub mod workers;

/// Splits `text` after the number at its beginning, which has digits and at most one point. No
/// digit need follow the point.
///
/// Returns the digits before the point, those after it, and the rest of the text. `None`: the text
/// does not begin with a digit.
fn split_number(text: &str) -> Option<(&str, &str, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, rest) = text.split_at(end);
    let (whole, part) = number.split_once('.').unwrap_or((number, ""));
    let is_number = !whole.is_empty() && !part.contains('.');
    is_number.then_some((whole, if part.is_empty() { "0" } else { part }, rest))
}

/// `whole.part * unit`, rounded to a whole number. `None`: it is too large.
fn multiplied(whole: &str, part: &str, unit: u64) -> Option<u64> {
    // More digits than these change no result.
    let part = part.get(..15).unwrap_or(part);
    let tenths = 10_u128.pow(u32::try_from(part.len()).ok()?);
    let fraction = part.parse::<u128>().ok()? * u128::from(unit);
    let rounded = u64::try_from((fraction + tenths / 2) / tenths).ok()?;
    whole.parse::<u64>().ok()?.checked_mul(unit)?.checked_add(rounded)
}
