//! How rates, fractions and durations with a sign are read and written in the vocabulary of faults.
//!
//! Invariant: `parse(format(x)) == x`.

use driftkv_user_io::duration;

/// Reads a duration that may have a sign, such as `-5s`, as milliseconds.
pub(super) fn signed_duration_ms(text: &str) -> Result<i64, String> {
    let (sign, magnitude) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    Ok(sign * i64::try_from(duration::ms(magnitude)?).unwrap_or(i64::MAX))
}

/// Reads a probability, such as `5%` or `0.05`. It is above 0 and at most 1.
pub(super) fn rate(text: &str) -> Result<f64, String> {
    let wrong =
        || format!("`{text}` is not a rate: a percentage such as 5%, or a number above 0 and at most 1 such as 0.05");
    let rate = match text.strip_suffix('%') {
        Some(percent) => plain_number(percent).ok_or_else(wrong)? / 100.0,
        None => plain_number(text).ok_or_else(wrong)?,
    };
    if rate > 0.0 && rate <= 1.0 { Ok(rate) } else { Err(wrong()) }
}

/// Reads a number of digits with at most one point: no sign, no exponent, no `inf`.
pub(super) fn plain_number(text: &str) -> Option<f64> {
    let is_plain =
        text.chars().all(|c| c.is_ascii_digit() || c == '.') && text.starts_with(|c: char| c.is_ascii_digit());
    if is_plain { text.parse().ok() } else { None }
}

/// Writes a percentage if that is exact, otherwise the number.
pub(super) fn format_rate(rate: f64) -> String {
    let percent = format!("{}%", (rate * 1e11).round() / 1e9);
    if self::rate(&percent) == Ok(rate) { percent } else { rate.to_string() }
}

#[cfg(test)]
mod tests {
    use super::{format_rate, rate, signed_duration_ms};

    #[test]
    fn a_duration_may_have_a_sign() {
        assert_eq!(signed_duration_ms("-5s"), Ok(-5_000));
        assert_eq!(signed_duration_ms("+1m30s"), Ok(90_000));
        assert!(signed_duration_ms("--5s").is_err());
    }

    #[test]
    fn rates_are_percentages_or_numbers_up_to_one() {
        assert_eq!(rate("5%"), Ok(0.05));
        assert_eq!(rate("0.05"), Ok(0.05));
        assert_eq!(rate("100%"), Ok(1.0));
        for wrong in ["0", "0%", "101%", "1.5", "-1%", "5 %", "nan", "five"] {
            assert!(rate(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn what_is_written_is_read_back() {
        for x in [0.05, 0.07, 0.1, 1.0, 0.001, 0.123_456_789, 1e-9] {
            assert_eq!(rate(&format_rate(x)), Ok(x));
        }
    }
}
