//! A table of texts. Columns of numbers are aligned to the right. Rows beyond a limit are counted
//! and not shown.
//! Invariants: all texts are escaped. A table fits the page: lines may break between numbers, and a
//! table with too many columns is continued below.
//! Not here: which tables the page has.

use std::fmt::Write;

use super::{clipped, words};
use crate::report::escape::escape;

/// The most columns that stand side by side, besides the first.
const COLUMNS_MAX: usize = 6;
/// A value with more letters may break.
const VALUE_MAX: usize = 16;

/// The rows of a table, with its headings.
pub(super) struct Rows<'a> {
    /// The caption. May be empty.
    pub(super) caption: &'a str,
    /// The column headings. If there are none, the first cell of each row is the heading of that
    /// row.
    pub(super) head: &'a [String],
    pub(super) rows: &'a [Vec<String>],
    /// The most rows that are shown.
    pub(super) most: usize,
}

impl Rows<'_> {
    pub(super) fn html(&self) -> String {
        let width = self.shown().map(Vec::len).chain([self.head.len()]).max().unwrap_or(0);
        let others: Vec<usize> = (1..width).collect();
        let parts = others.len().div_ceil(COLUMNS_MAX);
        let mut table = match parts {
            0 => self.part(&[]),
            _ => others.chunks(others.len().div_ceil(parts)).map(|columns| self.part(columns)).collect(),
        };
        if self.rows.len() > self.most {
            let left = self.rows.len() - self.most;
            let _ = writeln!(
                table,
                "<p class=\"says\">{left} of {} rows are not shown. report.json has all of them.</p>",
                self.rows.len()
            );
        }
        table
    }

    fn shown(&self) -> impl Iterator<Item = &Vec<String>> {
        self.rows.iter().take(self.most)
    }

    /// A table of the first column and `others`.
    fn part(&self, others: &[usize]) -> String {
        let columns = [0].iter().chain(others).map(|column| (*column, holds_numbers(self.shown(), *column)));
        let columns: Vec<(usize, bool)> = columns.collect();
        let mut table = "<div class=\"scroll\"><table>".to_owned();
        if !self.caption.is_empty() {
            let _ = write!(table, "<caption>{}</caption>", words(self.caption));
        }
        if !self.head.is_empty() {
            table += "<thead><tr>";
            for (name, is_number) in columns.iter().filter_map(|(at, is)| Some((self.head.get(*at)?, *is))) {
                let class = if is_number { " class=\"n\"" } else { "" };
                let _ = write!(table, "<th scope=\"col\"{class}>{}</th>", words(name));
            }
            table += "</tr></thead>";
        }
        table += "<tbody>\n";
        for row in self.shown() {
            table += "<tr>";
            for (column, is_number) in &columns {
                let _ = match row.get(*column) {
                    None => Ok(()),
                    Some(cell) if *column == 0 && self.head.is_empty() => {
                        write!(table, "<th scope=\"row\">{}</th>", words(cell))
                    }
                    Some(cell) if *is_number => write!(table, "<td class=\"n\">{}</td>", measured(cell)),
                    Some(cell) => write!(table, "<td>{}</td>", words(cell)),
                };
            }
            table += "</tr>\n";
        }
        table + "</tbody></table></div>\n"
    }
}

/// Numbers with their units, escaped. A line breaks between a share and its counts, or between two values.
pub(super) fn measured(text: &str) -> String {
    let apart = clipped(text).replace(" (", "\n(").replace(", ", ",\n").replace(" to ", " to\n");
    let piece = |piece: &str| match piece.len() <= VALUE_MAX {
        true => format!("<span>{}</span>", escape(piece)),
        false => words(piece),
    };
    apart.lines().map(piece).collect::<Vec<_>>().join(" ")
}

/// Whether a column holds numbers: at least one cell has text, and every such cell starts like a
/// number.
fn holds_numbers<'a>(rows: impl Iterator<Item = &'a Vec<String>>, column: usize) -> bool {
    let is_number = |cell: &str| {
        let digits = cell.trim_start_matches(['-', '+', '<', '>', '=', '≥', '≤', '~', ' ']);
        digits.starts_with(|letter: char| letter.is_ascii_digit())
    };
    let mut cells =
        rows.filter_map(|row| row.get(column)).filter(|cell| !matches!(cell.as_str(), "" | "-" | "–")).peekable();
    cells.peek().is_some() && cells.all(|cell| is_number(cell))
}

#[cfg(test)]
mod tests {
    use super::holds_numbers;

    #[test]
    fn lower_bounds_and_rules_of_three_are_numbers() {
        let rows = |cells: &[&str]| cells.iter().map(|cell| vec![(*cell).to_owned()]).collect::<Vec<_>>();
        assert!(holds_numbers(rows(&[">= 962.3 ms", "< 0.8 % (0 of 347)", "", "-3"]).iter(), 0));
        assert!(!holds_numbers(rows(&["12", "none"]).iter(), 0));
    }
}
