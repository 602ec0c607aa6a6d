//! The names of the elements of a list: `position (8) | tag (8)`. A list shows its fields in the order of their names.
//!
//! A push takes a position beyond its end of the list, and no nearer to the middle than its time. So the elements that
//! two sides have pushed merge by their times. The tag comes from the first dot of the push, or two concurrent pushes
//! to one position would hide each other.

use bytes::Bytes;

use super::fields::Fields;
use crate::base::planted::{Bug, planted};

const NAME_BYTES: usize = 16;
const MIDDLE: u64 = 1 << 63;
/// Each millisecond has room for so many pushes, before later ones run ahead of the clock.
const POSITIONS_PER_MS: u64 = 1 << 16;
/// A clock that is further ahead counts as this, so that positions never run out.
const WALL_MS_MAX: u64 = 1 << 46;

/// An end of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Left,
    Right,
}

/// The names for elements that are pushed one after another at `wall_ms`.
pub(super) fn next_names(list: &Fields, end: End, wall_ms: u64, tag: u64) -> impl Iterator<Item = Bytes> + use<> {
    let is_dated = !planted(Bug::PositionAlone);
    let (distance, tag) = if is_dated { (wall_ms.min(WALL_MS_MAX) * POSITIONS_PER_MS, tag) } else { (0, 0) };
    let position = |name: &Bytes| name.first_chunk().map(|position| u64::from_be_bytes(*position));
    let taken = match end {
        End::Left => list.keys().next().and_then(position).unwrap_or(MIDDLE).min(MIDDLE - distance),
        End::Right => list.keys().next_back().and_then(position).unwrap_or(MIDDLE).max(MIDDLE + distance),
    };
    (1..).map(move |n| name(if end == End::Left { taken.saturating_sub(n) } else { taken.saturating_add(n) }, tag))
}

/// The name of an element that an import brings. Equal imports that miss each other thus give one list.
pub(super) fn imported_name(index: usize) -> Bytes {
    name(MIDDLE + index as u64, 0)
}

pub(super) fn is_name(name: &Bytes) -> bool {
    name.len() == NAME_BYTES
}

/// A name as people see it who look into a replica: its position from the middle.
pub(super) fn describe(name: &[u8]) -> Bytes {
    let position = name.first_chunk().map(|position| u64::from_be_bytes(*position).wrapping_sub(MIDDLE).cast_signed());
    position.map(|position| format!("{position:+}").into()).unwrap_or_default()
}

fn name(position: u64, tag: u64) -> Bytes {
    Bytes::copy_from_slice([position.to_be_bytes(), tag.to_be_bytes()].as_flattened())
}
