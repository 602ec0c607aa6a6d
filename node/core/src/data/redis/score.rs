//! The scores of sorted sets. They are binary floats as in Valkey, and a state holds them as the texts of its replies.
//! Invariant: a score is never NaN, and never a negative zero.

use std::cmp::Ordering;

use bytes::Bytes;

use super::Frame;

/// The place of a member in its sorted set.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Score(f64);

impl Score {
    /// A score that is stored or compared. Its zero has no sign.
    pub(super) fn new(number: f64) -> Score {
        Score::computed(if number == 0.0 { 0.0 } else { number })
    }

    /// The score in a union or an intersection. As in Valkey, NaN counts as zero, and a zero keeps its sign.
    pub(super) fn computed(number: f64) -> Score {
        Score(if number.is_nan() { 0.0 } else { number })
    }

    /// The score in a field.
    pub(super) fn stored(field: &[u8]) -> Score {
        Score::new(lenient_float(field).unwrap_or(0.0))
    }

    pub(super) fn number(self) -> f64 {
        self.0
    }

    pub(super) fn text(self) -> Bytes {
        spell(self.0)
    }

    pub(super) fn reply(self) -> Frame {
        Frame::Double(self.text())
    }
}

impl Ord for Score {
    fn cmp(&self, other: &Score) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Score {
    fn partial_cmp(&self, other: &Score) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Score {
    fn eq(&self, other: &Score) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Score {}

/// The text under which a sorted set stores the score in `text`; `None` if that is no score.
pub(super) fn score_text(text: &[u8]) -> Option<Bytes> {
    float(text).map(|number| Score::new(number).text())
}

/// The number that `text` spells. One that is too large or too near to zero for a float is none.
pub(super) fn float(text: &[u8]) -> Option<f64> {
    let number = lenient_float(text)?;
    let has_digits = || text.iter().take_while(|byte| !b"eE".contains(byte)).any(|byte| (b'1'..=b'9').contains(byte));
    (!((number.is_infinite() || number == 0.0) && has_digits())).then_some(number)
}

/// The same, but such a number becomes infinity or zero, as in the ends of a range.
pub(super) fn lenient_float(text: &[u8]) -> Option<f64> {
    str::from_utf8(text).ok()?.parse().ok().filter(|number: &f64| !number.is_nan())
}

/// The shortest text of a number, with an exponent wherever Valkey has one.
pub(super) fn spell(number: f64) -> Bytes {
    const WHOLE_MAX: f64 = (i64::MAX / 2) as f64;
    if number != 0.0 && number.fract() == 0.0 && number.abs() <= WHOLE_MAX {
        return (number as i64).to_string().into();
    }
    let scientific = format!("{number:e}");
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return scientific.into() };
    let (digits, exponent) =
        (mantissa.bytes().filter(u8::is_ascii_digit).count() as i32, exponent.parse().unwrap_or(0));
    let places = digits - 1 - exponent;
    let is_plain = if places <= 0 { exponent < digits + 7 } else { places < 7 || exponent.abs() < 4 };
    if is_plain { number.to_string().into() } else { format!("{mantissa}e{exponent:+}").into() }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn scores_are_spelt_as_by_valkey() {
        for (text, spelt) in [
            ("+1.50", "1.5"),
            ("-0", "0"),
            ("1e17", "100000000000000000"),
            ("1e21", "1e+21"),
            ("1e-7", "1e-7"),
            ("0.000001", "0.000001"),
            ("1700000000.123456", "1700000000.123456"),
            ("3.0000000000000004", "3.0000000000000004"),
            ("-Infinity", "-inf"),
        ] {
            assert_eq!(score_text(text.as_bytes()), Some(spelt.into()), "{text}");
        }
        for text in ["", " 1", "1 ", "nan", "1e400", "1e-400", "x"] {
            assert_eq!(score_text(text.as_bytes()), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_stored_score_reads_back(bits: u64) {
            let score = Score::new(f64::from_bits(bits));
            prop_assert_eq!(Score::stored(&score.text()), score);
        }
    }
}
