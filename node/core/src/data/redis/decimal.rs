//! The numbers of `INCRBYFLOAT`. They have 17 decimal places, which is as many as Valkey prints.
//!
//! Unlike binary floats, they add up to the same in any order, so replicas agree and compaction changes no digit.
//! A state holds one as two counts: its whole part, and its *fraction* in units of the last place.

use std::fmt;

const PLACES: usize = 17;
const ONE: i128 = 10i128.pow(PLACES as u32);
/// Texts with a longer whole part are too large.
const WHOLE_DIGITS_MAX: usize = 18;
/// Valkey takes no longer text for a number.
const TEXT_BYTES_MAX: usize = 5 * 1024 - 1;

/// A number, in units of its last place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Decimal(i128);

/// Why a text is no [`Decimal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unfit {
    NoNumber,
    Infinite,
    TooLarge,
}

impl Decimal {
    pub(super) fn new(whole: i64, fraction: i64) -> Decimal {
        Decimal(i128::from(whole) * ONE + i128::from(fraction))
    }

    /// Reads a text such as `-1.5e3`, and rounds it to the last place.
    pub(super) fn parse(text: &[u8]) -> Result<Decimal, Unfit> {
        let text = Some(text).filter(|text| text.len() <= TEXT_BYTES_MAX).and_then(|text| str::from_utf8(text).ok());
        // The standard library checks the syntax, but its floats have too few digits for the value.
        let text = text.filter(|text| text.parse::<f64>().is_ok_and(|it| !it.is_nan())).ok_or(Unfit::NoNumber)?;
        let unsigned = text.trim_start_matches(['+', '-']);
        if unsigned.starts_with(['i', 'I']) {
            return Err(Unfit::Infinite);
        }
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let exponent: i16 = exponent.parse().map_err(|_| Unfit::NoNumber)?;
        let (whole, places) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = whole.bytes().chain(places.bytes()).skip_while(|digit| *digit == b'0');
        let count = digits.clone().count();
        // One more place decides the rounding.
        let kept = (count + PLACES + 1).saturating_add_signed(isize::from(exponent) - places.len().cast_signed());
        if count == 0 {
            return Ok(Decimal(0));
        } else if kept > WHOLE_DIGITS_MAX + PLACES + 1 {
            return Err(Unfit::TooLarge);
        }
        let padded = digits.chain(std::iter::repeat(b'0')).take(kept);
        let units = (padded.fold(0, |sum, digit| sum * 10 + i128::from(digit - b'0')) + 5) / 10;
        Ok(Decimal(if text.starts_with('-') { -units } else { units }))
    }

    pub(super) fn plus(self, other: Decimal) -> Decimal {
        Decimal(self.0 + other.0)
    }

    /// Its whole part and its fraction. Both have its sign.
    pub(super) fn parts(self) -> (i64, i64) {
        ((self.0 / ONE) as i64, (self.0 % ONE) as i64)
    }

    /// Whether it is at most so far from zero.
    pub(super) fn is_within(self, bound: u64) -> bool {
        self.0.abs() <= i128::from(bound) * ONE
    }
}

/// As in Valkey, there is no exponent, and no zero ends the decimal places.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, units) = (if self.0 < 0 { "-" } else { "" }, self.0.abs());
        let places = format!(".{:0PLACES$}", units % ONE);
        write!(f, "{sign}{}{}", units / ONE, places.trim_end_matches(['0', '.']))
    }
}
