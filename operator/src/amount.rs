//! Amounts of CPU and memory as Kubernetes writes them, such as `2`, `500m`, `1.5Gi` or `1e3`.
//! Manifests are read without the crates of Kubernetes, so this parser needs none of them.
//! Not here: how the API server rounds amounts (`controller/plan/quantity.rs`).

/// The amount in billionths, rounded up. An amount below 0 counts like its opposite.
///
/// `None`: the text is no amount. Amounts beyond all reason count as the greatest number.
pub(crate) fn billionths(text: &str) -> Option<u128> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (whole, rest) = split(digits);
    let (part, unit) = rest.strip_prefix('.').map_or(("", rest), split);
    let (factor, exponent) = unit_of(unit).filter(|_| !(whole.is_empty() && part.is_empty()))?;
    let number = format!("0{whole}{part}").parse::<u128>().unwrap_or(u128::MAX).saturating_mul(factor);
    let exponent = exponent.saturating_add(9).saturating_sub(i32::try_from(part.len()).unwrap_or(i32::MAX));
    let power = 10_u128.checked_pow(exponent.unsigned_abs()).unwrap_or(u128::MAX);
    Some(if exponent < 0 { number.div_ceil(power) } else { number.saturating_mul(power) })
}

/// Splits `text` behind the digits with which it begins.
fn split(text: &str) -> (&str, &str) {
    text.split_at(text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len()))
}

/// A unit as a factor and a power of ten.
fn unit_of(unit: &str) -> Option<(u128, i32)> {
    Some(match unit {
        "n" => (1, -9),
        "u" => (1, -6),
        "m" => (1, -3),
        "" => (1, 0),
        "k" => (1, 3),
        "M" => (1, 6),
        "G" => (1, 9),
        "T" => (1, 12),
        "P" => (1, 15),
        "E" => (1, 18),
        "Ki" => (1 << 10, 0),
        "Mi" => (1 << 20, 0),
        "Gi" => (1 << 30, 0),
        "Ti" => (1 << 40, 0),
        "Pi" => (1 << 50, 0),
        "Ei" => (1 << 60, 0),
        _ => (1, unit.strip_prefix(['e', 'E'])?.parse().ok()?),
    })
}

#[cfg(test)]
mod tests {
    use super::billionths;

    #[test]
    fn amounts_are_those_of_kubernetes() {
        for (text, expected) in [
            ("2", 2_000_000_000),
            ("500m", 500_000_000),
            ("0.5", 500_000_000),
            ("-1.5", 1_500_000_000),
            ("1e3", 1_000_000_000_000),
            ("1E-3", 1_000_000),
            ("1.5Ki", 1_536_000_000_000),
            ("100u", 100_000),
            ("0.0000000001", 1),
        ] {
            assert_eq!(billionths(text), Some(expected), "{text}");
        }
        assert_eq!(billionths("9e99"), Some(u128::MAX));
        for wrong in ["", "+", ".", "m", "Gi", "two", "1GB", "1 Gi", "1gi", "1,5", "1.5.5", "1e", "0x10", "10%"] {
            assert_eq!(billionths(wrong), None, "{wrong}");
        }
    }
}
