//! Prints a comparison: the verdict, every difference with its numbers, and how many metrics do not
//! differ.
//! Invariant: what could not be compared is counted and reported, never left out silently.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use super::{Change, Comparison, OutcomeChange, Row};
use crate::metrics::{Metric, unit_word};
use crate::report::number;

/// If more metrics than this do not differ, they are only counted.
const NAMED_MAX: usize = 12;

impl Change {
    /// The verdict in words.
    pub fn name(self) -> &'static str {
        match self {
            Self::Regression => "regression",
            Self::Changed => "changed",
            Self::Improvement => "improvement",
            Self::NotComparable => "not comparable",
            Self::NoDifference => "no difference",
        }
    }
}

/// Prints a table of the differences. Rows without a difference are only counted, at the end.
impl Display for Comparison {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for difference in &self.spec_differences {
            writeln!(f, "spec differs: {difference}")?;
        }
        for OutcomeChange { what, before, after, is_worse } in &self.outcomes {
            let word = if *is_worse { "regression" } else { "changed" };
            writeln!(f, "{word}: {what}: {}, then {}", before.word(), after.word())?;
        }
        let is_listed = |row: &&Row| row.verdict != Change::NoDifference;
        let mut lines =
            vec![["verdict", "cell", "metric", "before", "after", "difference (95 %)", "p", "by"].map(str::to_owned)];
        lines.extend(self.rows.iter().filter(is_listed).map(line));
        if lines.len() > 1 {
            print(f, &lines)?;
        }
        let (listed, rest): (Vec<&Row>, Vec<&Row>) = self.rows.iter().partition(is_listed);
        let mut same: BTreeSet<&str> = rest.iter().map(|row| row.metric.as_str()).collect();
        same.retain(|metric| listed.iter().all(|row| row.metric != *metric));
        if !same.is_empty() && same.len() <= NAMED_MAX {
            writeln!(f, "without a difference: {}", same.into_iter().collect::<Vec<_>>().join(", "))?;
        }
        for name in &self.only_in_one {
            writeln!(f, "{name}")?;
        }
        for note in &self.notes {
            writeln!(f, "note: {note}")?;
        }
        writeln!(
            f,
            "{}: {} regressions, {} improvements, {} changed, {} without a difference, {} not comparable",
            if self.is_regression() { "regression" } else { "no regression" },
            self.count(Change::Regression),
            self.count(Change::Improvement),
            self.count(Change::Changed),
            self.count(Change::NoDifference),
            self.count(Change::NotComparable),
        )
    }
}

fn line(row: &Row) -> [String; 8] {
    let value = |value: f64| Metric::new(value).value_text(&row.metric);
    [
        row.verdict.name().to_owned(),
        row.cell.clone(),
        row.metric.clone(),
        value(row.a),
        value(row.b),
        difference(row),
        row.p_adjusted
            .or(row.p)
            .map(|p| if p < 1e-4 { "< 0.0001".to_owned() } else { format!("{p:.4}") })
            .unwrap_or_default(),
        row.why.clone(),
    ]
}

/// The difference in words, such as `+11.32 ms (+201.6 %), 6.832 to 38.68`. Shares differ by
/// points.
fn difference(row: &Row) -> String {
    let (scale, unit) = match unit_word(&row.metric) {
        "%" => (100.0, " points".to_owned()),
        unit if unit.is_empty() || unit.starts_with('/') => (1.0, unit.to_owned()),
        unit => (1.0, format!(" {unit}")),
    };
    let sign = if row.difference > 0.0 { "+" } else { "" };
    let absolute = format!("{sign}{}{unit}", number(scale * row.difference));
    // A relative difference of shares would only confuse.
    let has_relative = row.a != 0.0 && scale == 1.0;
    let relative =
        if has_relative { format!(" ({:+.1} %)", 100.0 * row.difference / row.a.abs()) } else { String::new() };
    let interval = row.interval.map(|(lo, hi)| format!(", {} to {}", number(scale * lo), number(scale * hi)));
    format!("{absolute}{relative}{}", interval.unwrap_or_default())
}

fn print<const N: usize>(f: &mut Formatter<'_>, lines: &[[String; N]]) -> fmt::Result {
    let width = |column: usize| {
        lines.iter().filter_map(|line| line.get(column)).map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    for line in lines {
        let padded = line.iter().enumerate().map(|(column, cell)| format!("{cell:<width$}", width = width(column)));
        writeln!(f, "{}", padded.collect::<Vec<_>>().join("  ").trim_end())?;
    }
    Ok(())
}
