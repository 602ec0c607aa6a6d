//! Numbers of things such as `20000`, `20k` or `1.5M`.

use super::{multiplied, split_number};

/// Reads a number of things. A `k` stands for a thousand and an `M` for a million.
///
/// Errors: a sentence that names the text and says what is allowed.
pub fn count(text: &str) -> Result<u64, String> {
    let wrong = || format!("`{text}` is not a number: write digits alone, or with k or M, such as 20000, 20k or 1.5M");
    let (whole, part, unit) = split_number(text.trim()).ok_or_else(wrong)?;
    let unit = match unit {
        "" if part.bytes().all(|digit| digit == b'0') => 1,
        "k" | "K" => 1_000,
        "m" | "M" => 1_000_000,
        _ => return Err(wrong()),
    };
    multiplied(whole, part, unit).ok_or_else(|| format!("`{text}` is too large"))
}

#[cfg(test)]
mod tests {
    use super::count;

    #[test]
    fn numbers_may_be_in_thousands_and_millions() {
        for (text, expected) in [("0", 0), ("20000", 20_000), ("20k", 20_000), ("1.5M", 1_500_000), ("3.0", 3)] {
            assert_eq!(count(text), Ok(expected), "{text}");
        }
        for wrong in ["", "k", "-1", "1.5", "1x", "1 000", "99999999999999999999"] {
            assert!(count(wrong).unwrap_err().contains(&format!("`{wrong}`")), "{wrong}");
        }
    }
}
