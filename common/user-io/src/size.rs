//! Amounts of bytes such as `4096`, `1KB`, `1KiB` or `4Mi`.
//! Units with an `i` count in 1,024s and the others in 1,000s, as in the SI and in Kubernetes.

use super::{multiplied, split_number};

const UNITS: [(&str, u64); 9] = [
    ("", 1),
    ("k", 1_000),
    ("m", 1_000_000),
    ("g", 1_000_000_000),
    ("t", 1_000_000_000_000),
    ("ki", 1 << 10),
    ("mi", 1 << 20),
    ("gi", 1 << 30),
    ("ti", 1 << 40),
];

/// Reads an amount of bytes. Upper and lower case mean the same, and so do `4Mi` and `4MiB`.
///
/// Errors: a sentence that names the text and says what is allowed.
pub fn bytes(text: &str) -> Result<u64, String> {
    let wrong =
        || format!("`{text}` is not a size: write a number of bytes, or one with a unit, such as 1KB, 64KiB or 4Mi");
    let (whole, part, unit) = split_number(text.trim()).ok_or_else(wrong)?;
    let unit = unit.trim_start().to_ascii_lowercase();
    let name = unit.strip_suffix('b').unwrap_or(&unit);
    let (_, unit_bytes) = UNITS.iter().find(|(known, _)| *known == name).ok_or_else(wrong)?;
    if *unit_bytes == 1 && part.bytes().any(|digit| digit != b'0') {
        return Err(wrong());
    }
    multiplied(whole, part, *unit_bytes).ok_or_else(|| format!("`{text}` is too large"))
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn sizes_are_read_as_other_tools_read_them() {
        let cases = [
            ("0", 0),
            ("4096", 4_096),
            ("512B", 512),
            ("1KB", 1_000),
            ("1k", 1_000),
            ("1KiB", 1_024),
            ("64Ki", 65_536),
            ("1.5 MB", 1_500_000),
            ("4Mi", 4_194_304),
            ("2GiB", 2_147_483_648),
            ("1.0", 1),
        ];
        for (text, expected) in cases {
            assert_eq!(bytes(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_refusal_names_the_text() {
        for wrong in ["", "KB", "-1", "1.5", "1XB", "1e3", "1,000", "1KBB", "99999999999999999999", "99999999Ti"] {
            assert!(bytes(wrong).unwrap_err().contains(&format!("`{wrong}`")), "{wrong}");
        }
    }
}
