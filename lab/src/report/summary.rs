//! The report in a few lines of Markdown, for the summary of a CI job or a pull request.
//! Invariant: texts from users cannot break a table or open markup, so no link hides its address.
//! Not here: figures.

use std::fmt::Write;

use super::html::{badge, verdict};
use super::model::{Expectation, Figure, Kind, Report, SideBySide};

/// The verdict, the answers, the expectations, the warnings, and the command to run it again.
pub fn summary_md(report: &Report) -> String {
    let ((sign, _), verdict) = (badge(report.outcome), verdict(report.outcome));
    let harm: String = report.harm.iter().map(|harm| format!("{}, ", plain(harm))).collect();
    let mut text = format!("# {sign} {}: {harm}{verdict}\n\n{}\n", plain(&report.title), plain(&report.question));
    push_list(&mut text, "", &report.answers);
    for SideBySide { table, .. } in &report.side_by_side {
        let line = |cells: &[String]| cells.iter().map(|cell| format!(" {} |", plain(cell))).collect::<String>();
        let _ = write!(
            text,
            "\n## {}\n\n|{}\n|{}\n",
            plain(&table.title),
            line(&table.head),
            "---|".repeat(table.head.len())
        );
        table.rows.iter().for_each(|row| text += &format!("|{}\n", line(row)));
    }
    if let Some(Figure { title, kind: Kind::Story(story), .. }) = &report.lost_write {
        let _ = writeln!(text, "\n## {}\n", plain(title));
        for (number, event) in story.numbered().filter_map(|(number, event)| Some((number?, event))) {
            let _ = writeln!(text, "{number}. {}", plain(&event.says));
        }
    }
    if !report.expectations.is_empty() {
        text += "\n| Expected | Where | Measured | 95 % interval | Verdict | Why |\n|---|---|---:|---:|---|---|\n";
        for Expectation { expression, cell, measured, interval, outcome, why } in &report.expectations {
            let (sign, word) = badge(*outcome);
            let [expression, cell, measured, interval, why] =
                [expression, cell, measured, interval, why].map(|of| plain(of));
            let _ = writeln!(text, "| {expression} | {cell} | {measured} | {interval} | {sign} {word} | {why} |");
        }
    }
    push_list(&mut text, "\n## Warnings\n", &report.warnings);
    if !report.reproduce.is_empty() {
        let fence = fence(&report.reproduce);
        let _ = write!(text, "\n## Run it again\n\n{fence}\n{}\n{fence}\n", report.reproduce);
    }
    push_list(&mut text, "", &report.caveats);
    text
}

fn push_list(text: &mut String, title: &str, items: &[String]) {
    if items.is_empty() {
        return;
    }
    let _ = writeln!(text, "{title}");
    for item in items {
        let _ = writeln!(text, "- {}", plain(item));
    }
}

/// `words` on one line, with everything escaped that Markdown would interpret.
fn plain(words: &str) -> String {
    let words = words.trim_start();
    let (number, rest) = words.split_at(words.find(|c: char| !c.is_ascii_digit()).unwrap_or(words.len()));
    let mut marker = rest.chars();
    let is_marker = match (marker.next(), marker.next()) {
        // A number with a point begins a list, and a line of signs is a rule.
        (Some('.' | ')'), next) => !number.is_empty() && next.is_none_or(char::is_whitespace),
        (Some(sign @ ('-' | '+' | '=')), next) => {
            number.is_empty() && next.is_none_or(|next| next == sign || next.is_whitespace())
        }
        _ => false,
    };
    let mut text = number.to_owned() + if is_marker { "\\" } else { "" };
    for letter in rest.chars() {
        match letter {
            '&' => text += "&amp;",
            '<' => text += "&lt;",
            '>' => text += "&gt;",
            '\\' | '`' | '*' | '_' | '[' | ']' | '|' | '#' | '~' | '!' => text.extend(['\\', letter]),
            letter if letter.is_control() => text.push(' '),
            letter => text.push(letter),
        }
    }
    text
}

/// A code fence that is longer than any run of backquotes in `words`.
fn fence(words: &str) -> String {
    let longest = words.split(|letter| letter != '`').map(str::len).max().unwrap_or(0);
    "`".repeat((longest + 1).max(3))
}

#[cfg(test)]
mod tests {
    use super::summary_md;
    use crate::report::model::{Expectation, Report};

    #[test]
    fn words_that_look_like_the_beginning_of_a_list_or_a_rule_are_words() {
        for (words, expected) in [
            ("- a", "\\- a"),
            ("1. a", "1\\. a"),
            ("12) a", "12\\) a"),
            ("---", "\\---"),
            ("  + a", "\\+ a"),
            ("1.5 ms", "1.5 ms"),
            ("-5", "-5"),
            ("7", "7"),
            ("", ""),
        ] {
            assert_eq!(super::plain(words), expected);
        }
    }

    #[test]
    fn words_of_others_break_neither_the_table_nor_the_code() {
        let expectation = Expectation {
            expression: "a | b\n<script>".to_owned(),
            cell: "[x](http://y)".to_owned(),
            measured: "1".to_owned(),
            interval: String::new(),
            outcome: driftkv_judge::Verdict::Violated,
            why: String::new(),
        };
        let text = summary_md(&Report {
            expectations: vec![expectation],
            reproduce: "a\n```\nb".to_owned(),
            ..Report::default()
        });
        assert!(text.contains("| a \\| b &lt;script&gt; | \\[x\\](http://y) | 1 |  | ✗ violated |  |"), "{text}");
        assert!(text.contains("````\na\n```\nb\n````"), "{text}");
    }
}
