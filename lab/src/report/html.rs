//! The report as one HTML page of at most two megabytes, for light and dark screens and for print.
//! The page first shows the question with its answers, the story of a lost write, the expectations, the
//! promises, the warnings, and the command to run the experiment again. The facts, the figures with their
//! tables, and the other tables follow. It speaks in words, and its last section has the names for files.
//! Invariants: all words are escaped. The page loads nothing from the network, and its content
//! security policy forbids it; it has no script and no font of its own. If the page would be too
//! large, drawings become coarser and tables shorter, and the page says so.
//! Reading order:
//! - `html/table.rs`: any table
//! - `html/verdicts.rs`: expectations and promises
//! - `html/data.rs`: the tables behind the figures
//!
//! Not here: plots (`svg`).

use std::borrow::Cow;
use std::fmt::Write;

use driftkv_judge::Verdict;

use super::escape::escape;
use super::model::{Expectation, Figure, Kind, Report, SideBySide};
use super::svg::{self, Detail};
use table::Rows;

mod data;
mod table;
mod verdicts;

/// The largest size of a page.
pub const BYTES_MAX: usize = 2_000_000;
const STYLE: &str = include_str!("html/style.css");
/// The most letters of a title, a sentence or a cell. `report.json` has longer texts in full.
const LETTERS_MAX: usize = 2_000;

/// Draws `report` as a page.
///
/// The cost is linear in its points. A report that does not fit is drawn again, each time with half
/// the detail.
pub fn html(report: &Report) -> String {
    let mut limits = Limits { detail: Detail::FULL, rows: 400, figures: usize::MAX };
    loop {
        let page = page(report, &limits);
        if page.len() <= BYTES_MAX || limits.rows == 0 {
            return page;
        }
        limits = limits.halved();
    }
}

/// How much of the report the page shows.
struct Limits {
    detail: Detail,
    rows: usize,
    figures: usize,
}

impl Limits {
    fn halved(&self) -> Self {
        let rows = self.rows / 2;
        Self { detail: self.detail.coarser(), rows, figures: if rows < 30 { rows } else { usize::MAX } }
    }
}

/// The sign and the word for an outcome. The word is also the class that gives it its colour.
pub(super) fn badge(outcome: Verdict) -> (&'static str, &'static str) {
    match outcome {
        Verdict::Holds => ("✓", "holds"),
        Verdict::Unknown => ("?", "unknown"),
        Verdict::Violated => ("✗", "violated"),
    }
}

/// The verdict on the whole experiment. It is about the expectations, and not about the store.
pub(super) fn verdict(outcome: Verdict) -> &'static str {
    match outcome {
        Verdict::Holds => "expectations met",
        Verdict::Unknown => "inconclusive",
        Verdict::Violated => "expectations not met",
    }
}

fn page(report: &Report, limits: &Limits) -> String {
    let mut page = format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'; img-src data:\">\n\
         <link rel=\"icon\" href=\"data:,\">\n<title>{title}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n\
         <a class=\"skip\" href=\"#answers\">Skip to the answers</a>\n<a class=\"skip\" href=\"#figures\">Skip to the figures</a>\n\
         <header>\n<h1>{title}</h1>\n",
        title = words(&report.title),
    );
    page += &badges(report, limits);
    page += "</header>\n";
    page += &contents(report);
    page += "<main>\n";
    push_first_page(&mut page, report, limits);
    if !report.facts.is_empty() {
        page += "<section id=\"facts\">\n<h2>The experiment</h2>\n";
        let rows: Vec<Vec<String>> =
            report.facts.iter().map(|(name, value)| vec![name.clone(), value.clone()]).collect();
        page += &Rows { caption: "", head: &[], rows: &rows, most: limits.rows }.html();
        page += "</section>\n";
    }
    push_figures(&mut page, report, limits);
    if !report.tables.is_empty() {
        page += "<section id=\"tables\">\n<h2>Tables</h2>\n";
        for table in report.tables.iter().take(limits.figures) {
            let _ = writeln!(page, "<h3>{}</h3>\n<p class=\"says\">{}</p>", words(&table.title), words(&table.says));
            page += &Rows { caption: "", head: &table.head, rows: &table.rows, most: limits.rows }.html();
        }
        page += "</section>\n";
    }
    push_names(&mut page, report, limits);
    page + "</main>\n</body>\n</html>\n"
}

/// The harm that the runs did, and the verdict. It is green only if they did none.
fn badges(report: &Report, limits: &Limits) -> String {
    let harm =
        |harm: &String| format!("<p class=\"verdict harm\"><span aria-hidden=\"true\">!</span> {}</p>\n", words(harm));
    let (sign, class) = badge(report.outcome);
    let class = if report.outcome == Verdict::Holds && !report.harm.is_empty() { "plain" } else { class };
    let verdict = verdict(report.outcome);
    report.harm.iter().take(limits.rows).map(harm).collect::<String>()
        + &format!("<p class=\"verdict {class}\"><span aria-hidden=\"true\">{sign}</span> {verdict}</p>\n")
}

/// Whether the report says its expectations in words. That of an earlier release does not.
fn is_worded(report: &Report) -> bool {
    !report.worded.is_empty() || report.promises.is_some()
}

fn expected(report: &Report) -> &[Expectation] {
    if is_worded(report) { &report.worded } else { &report.expectations }
}

fn push_verdicts(page: &mut String, report: &Report, limits: &Limits) {
    let rows = expected(report);
    if !rows.is_empty() {
        *page += "<section id=\"expectations\">\n<h2>What the experiment expected</h2>\n";
        if !report.harm.is_empty() {
            *page += "<p class=\"says\">An experiment may expect harm. So “holds” does not say that all is well, only that it went as expected.</p>\n";
        }
        *page += &verdicts::expectations(rows, !is_worded(report), limits.rows);
        *page += "</section>\n";
    }
    if let Some(promises) = &report.promises {
        *page += "<section id=\"promises\">\n<h2>What the store promised</h2>\n<p class=\"says\">The settings of a cluster \
                  decide what it promises. Every run must keep those promises. The others may fail, and the table says \
                  how often they did.</p>\n";
        *page += &verdicts::promises(promises, limits.rows);
        *page += "</section>\n";
    }
}

fn push_names(page: &mut String, report: &Report, limits: &Limits) {
    if report.names.is_empty() {
        return;
    }
    *page += "<section id=\"names\">\n<h2>Names for expectations and files</h2>\n<p class=\"says\">This page says in words \
              what an experiment file, results.json and cells.csv call by name.</p>\n\
              <details class=\"names\"><summary>Measurements and folders</summary>\n";
    let rows: Vec<Vec<String>> = report.names.iter().map(|(said, name)| vec![said.clone(), name.clone()]).collect();
    let head = ["On this page", "In files"].map(str::to_owned);
    *page += &Rows { caption: "", head: &head, rows: &rows, most: limits.rows }.html();
    *page += "</details>\n<details><summary>Expectations and promises</summary>\n";
    *page += &verdicts::expectations(&report.expectations, true, limits.rows);
    *page += "</details>\n</section>\n";
}

/// Links to the sections that the page has.
fn contents(report: &Report) -> String {
    let parts = [
        ("answers", "Answers", true),
        ("lost", "A lost write", report.lost_write.is_some()),
        ("expectations", "Expectations", !expected(report).is_empty()),
        ("promises", "Promises", report.promises.is_some()),
        ("warnings", "Warnings", !report.warnings.is_empty()),
        ("again", "Run it again", !report.reproduce.is_empty()),
        ("facts", "The experiment", !report.facts.is_empty()),
        ("figures", "Figures", !report.figures.is_empty()),
        ("tables", "Tables", !report.tables.is_empty()),
        ("names", "Names", !report.names.is_empty()),
    ];
    let link = |(id, name, _): &(&str, &str, bool)| format!("<a href=\"#{id}\">{name}</a>\n");
    let links: String = parts.iter().filter(|(.., is_there)| *is_there).map(link).collect();
    format!("<nav aria-label=\"Contents\">\n{links}</nav>\n")
}

fn push_first_page(page: &mut String, report: &Report, limits: &Limits) {
    let list = |items: &[String]| -> String {
        let shown = items.iter().take(limits.rows.max(1));
        let left = items.len().saturating_sub(limits.rows.max(1));
        let more = if left > 0 { format!("<li>… and {left} more in report.json</li>\n") } else { String::new() };
        shown.map(|item| format!("<li>{}</li>\n", words(item))).collect::<String>() + &more
    };
    let _ = write!(
        page,
        "<section id=\"answers\">\n<h2>Question and answers</h2>\n<p class=\"question\">{}</p>\n<ul class=\"answers\">\n{}</ul>\n</section>\n",
        words(&report.question),
        list(&report.answers)
    );
    report.side_by_side.iter().for_each(|compared| push_side_by_side(page, compared, limits));
    report.lost_write.iter().for_each(|figure| push_story(page, figure, limits));
    push_verdicts(page, report, limits);
    if !report.warnings.is_empty() {
        *page += "<section id=\"warnings\">\n<h2>Warnings</h2>\n";
        for warning in report.warnings.iter().take(limits.rows) {
            let _ = writeln!(page, "<p class=\"warn\"><strong>Warning:</strong> {}</p>", words(warning));
        }
        if report.warnings.len() > limits.rows {
            let _ = writeln!(page, "<p>… and {} more in report.json</p>", report.warnings.len() - limits.rows);
        }
        *page += "</section>\n";
    }
    if !report.reproduce.is_empty() || !report.caveats.is_empty() {
        let _ = write!(
            page,
            "<section id=\"again\">\n<h2>Run it again</h2>\n<pre><code>{}</code></pre>\n<ul>\n{}</ul>\n</section>\n",
            words(&report.reproduce),
            list(&report.caveats)
        );
    }
}

fn push_side_by_side(page: &mut String, SideBySide { table, bars, leaders }: &SideBySide, limits: &Limits) {
    let _ = writeln!(page, "<section>\n<h2>{}</h2>", words(&table.title));
    let mut rows = table.rows.as_slice();
    if let Some(bars) = bars {
        // The bars are low, so that they and the words below them fit on the first screen.
        let _ = writeln!(
            page,
            "<div class=\"scroll compared\">{}",
            svg::drawn(bars, Detail { bars_height: 170.0, ..limits.detail })
        );
        // A first row without a question says what each column stands for. It belongs under its bars.
        if let Some((about, others)) = rows.split_first().filter(|(row, _)| row.first().is_some_and(String::is_empty)) {
            let columns: String = about.iter().skip(1).map(|text| format!("<p>{}</p>", words(text))).collect();
            let _ = writeln!(page, "<div class=\"about\">{columns}</div>");
            rows = others;
        }
        *page += "</div>\n";
    }
    let _ = writeln!(page, "<p class=\"says\">{}</p>", words(&table.says));
    *page += &Rows { caption: "", head: &table.head, rows, most: limits.rows }.html();
    leaders.iter().for_each(|figure| push_figure(page, figure, limits));
    *page += "</section>\n";
}

fn push_story(page: &mut String, figure: &Figure, limits: &Limits) {
    let Kind::Story(story) = &figure.kind else { return push_figure(page, figure, limits) };
    let steps = story.events.iter().filter(|event| !event.says.is_empty()).take(limits.rows);
    let _ = write!(
        page,
        "<section id=\"lost\">\n<h2>{}</h2>\n<p class=\"says\">{}</p>\n<figure>\n<div class=\"scroll\">{}</div>\n\
         <figcaption><ol class=\"steps\">\n{}</ol></figcaption>\n</figure>\n{}</section>\n",
        words(&figure.title),
        words(&figure.says),
        svg::drawn(figure, limits.detail),
        steps.map(|step| format!("<li>{}</li>\n", words(&step.says))).collect::<String>(),
        data::details(figure, limits.rows / 5),
    );
}

fn push_figures(page: &mut String, report: &Report, limits: &Limits) {
    if report.figures.is_empty() {
        return;
    }
    *page += "<section id=\"figures\">\n<h2>Figures</h2>\n\
              <p class=\"print-only\">The numbers behind the figures are in report.json.</p>\n";
    for (index, figure) in report.figures.iter().take(limits.figures).enumerate() {
        // Figures of a report may share an id, but ids on a page must differ.
        push_figure(page, &Figure { id: format!("{index}-{}", figure.id), ..figure.clone() }, limits);
    }
    if report.figures.len() > limits.figures {
        let left = report.figures.len() - limits.figures;
        let _ =
            writeln!(page, "<p>{left} more figures are in report.json. With them this page would be too large.</p>");
    }
    if limits.detail.column > Detail::FULL.column {
        *page += "<p>The figures show less detail than was measured, to keep this page small.</p>\n";
    }
    *page += "</section>\n";
}

fn push_figure(page: &mut String, figure: &Figure, limits: &Limits) {
    let _ = write!(
        page,
        "<figure id=\"{}\">\n<figcaption><h3>{}</h3>\n<p class=\"says\">{}</p></figcaption>\n<div class=\"scroll\">{}</div>\n{}</figure>\n",
        svg::plain_id(&figure.id),
        words(&figure.title),
        words(&figure.says),
        svg::drawn(figure, limits.detail),
        data::details(figure, limits.rows / 5),
    );
}

/// `text`, escaped and cut to a length that suits a page.
fn words(text: &str) -> String {
    escape(&clipped(text))
}

fn clipped(text: &str) -> Cow<'_, str> {
    if text.len() <= LETTERS_MAX {
        return text.into();
    }
    let clipped: String = text.chars().take(LETTERS_MAX).collect();
    if clipped.len() < text.len() { clipped + "…" } else { clipped }.into()
}
