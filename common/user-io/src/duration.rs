//! Durations such as `500ms`, `1.5s`, `8h` or `1m30s`.
//! Invariant: `ms(written(x)) == x`. A number without a unit is refused, except 0, because nobody
//! knows whether 20 means ms or s.

use super::{multiplied, split_number};

/// The units from large to small, in milliseconds.
const UNITS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// The longest duration, in milliseconds: about 31 years.
const MS_MAX: u64 = 1_000_000_000_000;

/// Reads a duration as milliseconds, rounded.
///
/// Errors: a sentence that names the text and says what is allowed. A duration above zero, but
/// below a millisecond, is refused. Rounding would change it too much.
pub fn ms(text: &str) -> Result<u64, String> {
    ms_up_to(text, MS_MAX)
}

/// Like [`ms`], with a limit of its own, which is many days.
pub fn ms_up_to(text: &str, ms_max: u64) -> Result<u64, String> {
    let too_long = || format!("`{text}` is too long; the limit is {} days", ms_max / 86_400_000);
    let wrong =
        || format!("`{text}` is not a duration: write numbers with ms, s, m, h or d, such as 500ms, 5s or 1m30s");
    let mut rest = text.trim();
    if rest == "0" {
        return Ok(0);
    }
    let mut units = UNITS.iter();
    let mut total_us: u64 = 0;
    let mut is_zero = true;
    while !rest.is_empty() || units.len() == UNITS.len() {
        let (whole, part, after) = split_number(rest).ok_or_else(wrong)?;
        let after = after.trim_start();
        let end = after.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(after.len());
        let (unit, next) = after.split_at(end);
        // Each unit must be smaller than the one before it.
        let (_, unit_ms) = units.find(|(name, _)| *name == unit).ok_or_else(wrong)?;
        is_zero &= whole.bytes().chain(part.bytes()).all(|digit| digit == b'0');
        let amount = multiplied(whole, part, unit_ms * 1_000).and_then(|amount| total_us.checked_add(amount));
        total_us = amount.filter(|total| total.div_ceil(1_000) <= ms_max).ok_or_else(too_long)?;
        rest = next.trim_start();
    }
    match total_us {
        0..1_000 if !is_zero => Err(format!("`{text}` is less than 1ms")),
        _ => Ok((total_us + 500) / 1_000),
    }
}

/// Writes a duration in the largest unit that keeps it exact: 60000 is `1m`, 1500 is `1500ms`.
pub fn written(ms: u64) -> String {
    let fits = |(_, unit_ms): &&(&str, u64)| ms.is_multiple_of(*unit_ms);
    match ms {
        0 => "0s".to_owned(),
        // Days are read, but hours are what other programs understand.
        _ => UNITS
            .iter()
            .skip(1)
            .find(fits)
            .map_or_else(String::new, |(name, unit_ms)| format!("{}{name}", ms / unit_ms)),
    }
}

#[cfg(test)]
mod tests {
    use super::{ms, written};

    #[test]
    fn durations_are_read_as_other_tools_read_them() {
        let cases = [
            ("20ms", 20),
            ("5s", 5_000),
            ("1.5s", 1_500),
            ("1.5m", 90_000),
            ("8h", 28_800_000),
            ("1m30s", 90_000),
            ("1h 30m", 5_400_000),
            ("1.s", 1_000),
            (" 1h0m0.5s ", 3_600_500),
            ("2d", 172_800_000),
            ("5 s", 5_000),
            ("0s", 0),
            ("0", 0),
            ("1.5ms", 2),
            ("1000000000s", 1_000_000_000_000),
        ];
        for (text, expected) in cases {
            assert_eq!(ms(text), Ok(expected), "{text}");
        }
        for text in ["0.0004s", "0.5ms", "0.9ms", "0.0000001ms", "0s0.5ms"] {
            assert!(ms(text).unwrap_err().contains("less than 1ms"), "{text}");
        }
    }

    #[test]
    fn a_refusal_names_the_text() {
        for wrong in ["", "5", "s", "-5s", "5w", "1e3s", "infs", "0.1ms", "1.2.3s", "30s1m", "1m1m", "1s5", ".5s"] {
            assert!(ms(wrong).unwrap_err().contains(&format!("`{wrong}`")), "{wrong}");
        }
        assert!(ms("99999999999h").unwrap_err().ends_with("too long; the limit is 11574 days"));
    }

    #[test]
    fn what_is_written_is_read_back() {
        for x in [0, 1, 20, 1_500, 5_000, 60_000, 90_000, 3_600_000, 86_400_000] {
            assert_eq!(ms(&written(x)), Ok(x));
        }
        assert_eq!((written(90_000), written(172_800_000)), ("90s".to_owned(), "48h".to_owned()));
    }
}
