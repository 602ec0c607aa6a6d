//! The tables of expectations and of promises.
//! Invariant: every verdict has a sign and a word, so that it does not depend on colour.

use std::fmt::Write;

use super::table::measured;
use super::{badge, words};
use crate::report::model::{Expectation, Kept, Promises};

/// A table of at most `most` expectations. `are_code` if they are written as in the file.
pub(super) fn expectations(expectations: &[Expectation], are_code: bool, most: usize) -> String {
    let has_cells = expectations.iter().any(|of| !of.cell.is_empty());
    let cell = if has_cells { "<th scope=\"col\">Where</th>" } else { "" };
    // The verdict comes first, so that a narrow screen shows it without scrolling.
    let mut table = format!(
        "<div class=\"scroll\"><table class=\"verdicts\"><thead><tr><th scope=\"col\">Verdict</th><th scope=\"col\">Expected</th>{cell}\
         <th scope=\"col\" class=\"n\">Measured</th></tr></thead><tbody>\n"
    );
    // Expectations that hold are left out first.
    let mut shown: Vec<&Expectation> = expectations.iter().collect();
    if shown.len() > most {
        shown.sort_by_key(|of| std::cmp::Reverse(of.outcome));
        shown.truncate(most);
    }
    let class = if are_code { " class=\"code\"" } else { "" };
    for Expectation { expression, cell, measured: value, interval, outcome, why } in shown {
        let (sign, word) = badge(*outcome);
        let cell = if has_cells { format!("<td>{}</td>", words(cell)) } else { String::new() };
        let value = if value.is_empty() { "not measured".to_owned() } else { measured(value) };
        let interval = if interval.is_empty() {
            String::new()
        } else {
            format!("<small>95 % interval: {}</small>", measured(interval))
        };
        let _ = writeln!(
            table,
            "<tr><td class=\"{word}\">{sign} {word}</td><td{class}>{}{}</td>{cell}<td class=\"n\">{value}{interval}</td></tr>",
            words(expression),
            small(why),
        );
    }
    table += "</tbody></table></div>\n";
    if expectations.len() > most {
        let _ = writeln!(table, "<p>These are the worst. {} more are in report.json.</p>", expectations.len() - most);
    }
    table
}

/// A table with a row for each promise and a column for each place.
pub(super) fn promises(Promises { places, rows }: &Promises, most: usize) -> String {
    let head: String = places.iter().map(|place| format!("<th scope=\"col\">{}</th>", words(place))).collect();
    let mut table = format!(
        "<div class=\"scroll\"><table class=\"promises\"><thead><tr><th scope=\"col\">Promise</th>{head}</tr></thead><tbody>\n"
    );
    for row in rows.iter().take(most) {
        let cells: String = row.kept.iter().map(|kept| format!("<td>{}</td>", cell(kept.as_ref()))).collect();
        let _ = writeln!(table, "<tr><td>{}</td>{cells}</tr>", words(&row.what));
    }
    table + "</tbody></table></div>\n"
}

fn cell(kept: Option<&Kept>) -> String {
    match kept {
        None => "–".to_owned(),
        Some(Kept { outcome: None, word, says }) => words(word) + &small(says),
        Some(Kept { outcome: Some(outcome), word, says }) => {
            let (sign, class) = badge(*outcome);
            format!("<strong class=\"{class}\">{sign} {}</strong>{}", words(word), small(says))
        }
    }
}

fn small(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("<small>{}</small>", words(text)) }
}
