//! Says an expectation in words, with each number in the unit of the metric beside it.
//! Invariant: the words group `and`, `or` and sums as the text does.

use super::{Comparison, Expression, Node, Term};
use crate::metrics::{self, Metric, unit_word};

impl Expression {
    /// The expectation for people: `lost.count == 0` is `acknowledged writes that were lost: none`.
    pub fn describe(&self) -> String {
        self.root.describe()
    }
}

impl Node {
    fn describe(&self) -> String {
        match self {
            Self::Or(a, b) => format!("{}, or {}", a.within(self), b.within(self)),
            Self::And(a, b) => format!("{}, and {}", a.within(self), b.within(self)),
            Self::Not(inner) => format!("not ({})", inner.describe()),
            Self::Compare(a, comparison, b) => compared(a, *comparison, b),
        }
    }

    fn within(&self, outer: &Self) -> String {
        match (self, outer) {
            (Self::Or(..), Self::And(..)) | (Self::And(..), Self::Or(..)) => format!("({})", self.describe()),
            _ => self.describe(),
        }
    }
}

fn compared(a: &Term, comparison: Comparison, b: &Term) -> String {
    let mut names = Vec::new();
    a.add_names(&mut names);
    let is_measured = names.iter().any(|name| name.contains('.'));
    b.add_names(&mut names);
    let unit = names.into_iter().find(|name| name.contains('.')).unwrap_or_default();
    let relation = match comparison {
        Comparison::Less => "less than ",
        Comparison::LessOrEqual => "at most ",
        Comparison::Greater => "more than ",
        Comparison::GreaterOrEqual => "at least ",
        Comparison::Equal => "",
        Comparison::NotEqual => "not ",
    };
    let is_zero = *b == Term::Number(0.0) && matches!(unit_word(unit), "" | "%");
    let (a, b) = (a.describe(unit), b.describe(unit));
    match (is_measured, comparison) {
        (true, Comparison::Equal) if is_zero => format!("{a}: none"),
        (true, Comparison::Greater) if is_zero => format!("{a}: some"),
        (true, _) => format!("{a}: {relation}{b}"),
        (false, _) => format!("{a} is {relation}{b}"),
    }
}

impl Term {
    /// Numbers get the unit of the metric `unit`, unless they are factors.
    fn describe(&self, unit: &str) -> String {
        match self {
            Self::Number(value) if unit_word(unit).is_empty() => value.to_string(),
            Self::Number(value) => Metric::new(*value).value_text(unit),
            Self::Time { text, .. } => text.clone(),
            Self::Name(name) if matches!(name.as_str(), "n" | "r" | "w") => name.to_uppercase(),
            Self::Name(name) => metrics::label(name),
            Self::Operation(a, operator, b) => {
                let unit = if matches!(operator, '+' | '-') { unit } else { "" };
                let part = |term: &Self| match term {
                    Self::Operation(..) => format!("({})", term.describe(unit)),
                    _ => term.describe(unit),
                };
                format!("{} {} {}", part(a), if *operator == '*' { '×' } else { *operator }, part(b))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::Expression;

    #[test]
    fn an_expectation_is_said_with_the_units_of_its_metrics() {
        for (text, words) in [
            ("values.phantom == 0", "reads of a value that nobody wrote: none"),
            ("lost.count > 0", "acknowledged writes that were lost: some"),
            ("lost.count < 0.5", "acknowledged writes that were lost: less than 0.5"),
            ("phase.cut.availability.ratio > 90%", "requests answered in time, in the phase “cut”: more than 90 %"),
            ("convergence.all_s <= 500ms", "time until the copies of all partitions agree: at most 0.5 s"),
            ("leaders.together.max_s == 0", "longest time with two leaders: 0 s"),
            (
                "throughput.ok_per_s > 0.99 * throughput.offered_per_s",
                "operations answered: more than 0.99 × operations offered",
            ),
            (
                "late.max_ms >= 2 * (late.count + 1)",
                "longest wait for a missing write: at least 2 × (writes that were missing at first and appeared later + 1)",
            ),
            ("r + w > n", "R + W is more than N"),
            ("r == 1 and (w == 1 or not cluster != leader)", "R is 1, and (W is 1, or not (cluster is not leader))"),
        ] {
            assert_eq!(Expression::parse(text).unwrap().describe(), words);
        }
    }
}
