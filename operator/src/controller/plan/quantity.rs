//! Compares quantities by amount, because the API server rewrites them. `1000m` becomes `1`, and
//! `1024Mi` becomes `1Gi`. Of processors and memory it keeps thousandths and rounds up, so `0.0625`
//! becomes `63m`.

use crate::amount::billionths;

/// Whether the API server keeps both texts as the same amount.
pub(super) fn is_same(a: &str, b: &str) -> bool {
    amount(a).is_some_and(|a| Some(a) == amount(b))
}

/// Whether `a` is a smaller amount than `b`. A text that is no quantity is never smaller.
pub(crate) fn is_less(a: &str, b: &str) -> bool {
    amount(a).zip(amount(b)).is_some_and(|(a, b)| a < b)
}

/// The amount in thousandths of the unit, rounded up. Amounts that are too large count as equal.
///
/// `None`: the text is no quantity, or it is below zero.
fn amount(text: &str) -> Option<u128> {
    billionths(text).filter(|_| !text.starts_with('-')).map(|billionths| billionths.div_ceil(1_000_000))
}

#[cfg(test)]
mod tests {
    use super::{is_less, is_same};

    #[test]
    fn the_same_amount_in_other_notation_is_the_same() {
        for (a, b) in [("1000m", "1"), ("0.5", "500m"), ("1024Mi", "1Gi"), ("1.5Gi", "1536Mi"), ("2k", "2000")] {
            assert!(is_same(a, b), "{a} {b}");
        }
        for (a, b) in [("1", "2"), ("1Gi", "1G"), ("100m", "1"), ("a", "b"), ("1x", "1x"), ("", ""), ("-1", "-1")] {
            assert!(!is_same(a, b), "{a} {b}");
        }
    }

    /// The second of each pair is what a StatefulSet contains after the first was applied.
    #[test]
    fn amounts_are_rounded_as_the_api_server_rounds_them() {
        let kept = [
            ("0.0625", "63m"),
            ("0.3333", "334m"),
            ("0.1250", "125m"),
            ("1.2345Gi", "1325534281728m"),
            ("1000e6", "1e9"),
            ("100u", "1m"),
            ("1n", "1m"),
            (".5", "500m"),
            ("5.", "5"),
            ("+2", "2"),
            ("1E3", "1k"),
            ("2E", "2000P"),
            ("1e-9", "1m"),
            ("0e99", "0"),
        ];
        for (written, kept) in kept {
            assert!(is_same(written, kept), "{written} {kept}");
        }
        assert!(!is_same("0.0625", "62m") && !is_same("0.001", "0"));
        for wrong in [".", "+", "1.2.3", "1e", "1e1.5", "1 Gi", "1ki", "1mi"] {
            assert!(!is_same(wrong, wrong), "{wrong}");
        }
        assert!(is_same("1e90", "1e91"), "both are more than there is");
    }

    #[test]
    fn smaller_amounts_are_reported_whatever_their_units() {
        assert!(is_less("1Gi", "5Gi") && is_less("1G", "1Gi") && is_less("1023Mi", "1Gi"));
        assert!(!is_less("1024Mi", "1Gi") && !is_less("2Gi", "1500Mi") && !is_less("x", "1Gi"));
    }
}
