//! Colour, tables and numbers as people read them. Invariant: control characters from values or
//! nodes never reach a terminal (`foreign`). Not here: what is shown (each command).

use std::io::{ErrorKind, Write as _};

use anstyle::{AnsiColor, Style};
use driftkv_user_io::terminal::has_colours;

use crate::args::Output;
use crate::error::Failure;

mod foreign;

pub use driftkv_user_io::shell::quoted as shell;
pub use driftkv_user_io::terminal::can_draw;
pub use foreign::{hex, is_plain, json, lines, name, one_line, value, word};

/// Colours text, or leaves it alone.
#[derive(Clone, Copy, Debug)]
pub struct Paint {
    is_on: bool,
}

impl Paint {
    /// For stdout: on only if that can be drawn on, and without `NO_COLOR`.
    pub fn stdout() -> Self {
        Self { is_on: has_colours(&std::io::stdout()) }
    }

    /// For stderr: on only if that can be drawn on, and without `NO_COLOR`.
    pub fn stderr() -> Self {
        Self { is_on: has_colours(&std::io::stderr()) }
    }

    /// Never colours.
    pub fn off() -> Self {
        Self { is_on: false }
    }

    /// For headings.
    pub fn bold(self, text: &str) -> String {
        self.wrap(Style::new().bold(), text)
    }

    /// For details that a reader can skip.
    pub fn dim(self, text: &str) -> String {
        self.wrap(Style::new().dimmed(), text)
    }

    /// For failures.
    pub fn red(self, text: &str) -> String {
        self.wrap(AnsiColor::Red.on_default(), text)
    }

    /// For what is in order.
    pub fn green(self, text: &str) -> String {
        self.wrap(AnsiColor::Green.on_default(), text)
    }

    /// For what deserves a look.
    pub fn yellow(self, text: &str) -> String {
        self.wrap(AnsiColor::Yellow.on_default(), text)
    }

    /// Gives each of many things its own colour, chosen by its `name`.
    pub fn one_of_many(self, text: &str, name: &str) -> String {
        use AnsiColor::{Blue, BrightCyan, BrightMagenta, Cyan, Green, Magenta};
        const COLOURS: [AnsiColor; 6] = [Cyan, Magenta, Blue, Green, BrightCyan, BrightMagenta];
        let sum = name.bytes().fold(0_usize, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
        self.wrap(COLOURS.get(sum % COLOURS.len()).unwrap_or(&Cyan).on_default(), text)
    }

    fn wrap(self, style: Style, text: &str) -> String {
        if self.is_on { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }
}

/// Writes to stdout. A reader that went away (`driftkv ring | head`) is not a failure.
pub fn print(text: impl AsRef<[u8]>) -> Result<(), Failure> {
    print_to_reader(text).map(drop)
}

/// Like `print`, and returns whether there is still a reader.
pub fn print_to_reader(text: impl AsRef<[u8]>) -> Result<bool, Failure> {
    let mut stdout = std::io::stdout().lock();
    match stdout.write_all(text.as_ref()).and_then(|()| stdout.flush()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::failed(format!("stdout: {error}"))),
    }
}

/// Like `print`, for text without colours of ours. What a terminal would obey is escaped.
pub fn print_text(text: &str) -> Result<(), Failure> {
    print(lines(text))
}

/// Writes a line to stderr. If nobody can read it, the command goes on and ends as it would
/// otherwise.
pub fn note(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Prints a failure on stderr.
pub fn report(failure: &Failure) {
    let paint = Paint::stderr();
    if !failure.message.is_empty() {
        note(&format!("{} {}", paint.red("driftkv:"), failure.message));
    }
    for line in failure.hint.lines() {
        note(&format!("  {line}"));
    }
}

/// Writes a value for programs to stdout.
pub fn print_value(output: Output, value: &serde_json::Value) -> Result<(), Failure> {
    print(for_programs(output, value)?)
}

/// A value as YAML if `output` says so, else as indented JSON.
pub fn for_programs(output: Output, value: &serde_json::Value) -> Result<String, Failure> {
    match output {
        Output::Yaml => {
            let yaml = serde_saphyr::to_string(value).map_err(|error| Failure::failed(format!("YAML: {error}")))?;
            // JSON is YAML too, and it can escape every character.
            if json(&yaml) == yaml { Ok(yaml) } else { for_programs(Output::Json, value) }
        }
        Output::Json | Output::Text => Ok(driftkv_json::text(value)),
    }
}

/// Rows under headings. Each column is as wide as its widest cell, and two spaces separate columns.
/// Lines have no trailing spaces.
///
/// A column that is empty in all rows is left out. Cells are text without colours.
pub fn table(paint: Paint, headings: &[&str], rows: &[Vec<String>]) -> String {
    let rows: Vec<Vec<String>> = rows.iter().map(|row| row.iter().map(|cell| one_line(cell)).collect()).collect();
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count());
        let heading = headings.get(column).map_or(0, |heading| heading.chars().count());
        cells.max().filter(|widest| *widest > 0).map(|widest| widest.max(heading))
    };
    let widths: Vec<Option<usize>> = (0..headings.len()).map(width).collect();
    let line = |cells: Vec<&str>| {
        let padded = cells.iter().zip(&widths).filter_map(|(cell, width)| Some(format!("{cell:<0$}", (*width)?)));
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    let mut out = format!("{}\n", paint.bold(&line(headings.to_vec())));
    for row in &rows {
        out += &line(row.iter().map(String::as_str).collect());
        out.push('\n');
    }
    out
}

/// A value that is one of many: JSON on one line, or YAML as a document.
pub fn one_for_programs(output: Output, value: &serde_json::Value) -> Result<String, Failure> {
    match output {
        Output::Yaml => Ok(format!("---\n{}", for_programs(output, value)?)),
        Output::Json | Output::Text => Ok(json(&format!("{value}\n")).into_owned()),
    }
}

/// How many columns a picture may use: those of the terminal, but at least 60 and at most 120.
/// Without a terminal, 100.
pub fn columns() -> usize {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).map_or(0, |size| usize::from(size.ws_col));
    if size == 0 { 100 } else { size.clamp(60, 120) }
}

/// Breaks text between words into lines of at most `width` columns. Lines after the first begin
/// with `indent` spaces.
pub fn wrap(text: &str, width: usize, indent: usize) -> String {
    let start = text.len() - text.trim_start().len();
    let mut out = text.get(..start).unwrap_or_default().to_owned();
    let mut column = start;
    for word in text.trim_start().split_inclusive(' ') {
        let columns = word.trim_end().chars().count();
        if column + columns > width && column > indent {
            out = format!("{}\n{}", out.trim_end(), " ".repeat(indent));
            column = indent;
        }
        out += word;
        column += word.chars().count();
    }
    out.trim_end().to_owned() + "\n"
}

/// Shortens text to at most `columns` columns, and marks the cut with an ellipsis.
pub fn shorten(text: &str, columns: usize) -> String {
    if text.chars().count() <= columns {
        return text.to_owned();
    }
    text.chars().take(columns.saturating_sub(1)).chain(['…']).collect()
}

/// `1 node`, `2 nodes`.
pub fn count(number: u64, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {noun}s") }
}

/// `512 B`, `1.5 KiB`, `2.0 GiB`.
pub fn bytes(number: u64) -> String {
    let mut value = number as f64;
    let mut unit = "B";
    for next in ["KiB", "MiB", "GiB", "TiB"] {
        if value < 1024.0 {
            break;
        }
        value /= 1024.0;
        unit = next;
    }
    if unit == "B" { format!("{number} B") } else { format!("{value:.1} {unit}") }
}

/// `1.5s`, `2m 5s`, `1h 0m`.
pub fn duration(ms: u64) -> String {
    let s = ms / 1000;
    match s {
        0..10 => format!("{:.1}s", ms as f64 / 1000.0),
        10..60 => format!("{s}s"),
        60..3600 => format!("{}m {}s", s / 60, s % 60),
        _ => format!("{}h {}m", s / 3600, s % 3600 / 60),
    }
}

/// The day in UTC that is `seconds` after 1970, such as `2027-01-31`.
pub fn date(seconds: u64) -> String {
    // A node may name any time, and the format ends with the year 9999.
    let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds.min(253_402_300_799));
    humantime::format_rfc3339_seconds(time).to_string().chars().take_while(|c| *c != 'T').collect()
}

#[cfg(test)]
mod tests {
    use super::{Output, Paint, bytes, duration, for_programs, table};

    #[test]
    fn each_style_ends_with_its_text() {
        let paint = Paint { is_on: true };
        let painted = [Paint::bold, Paint::dim, Paint::red, Paint::green, Paint::yellow].map(|style| style(paint, "a"));
        assert_eq!(painted, [1, 2, 31, 32, 33].map(|code| format!("\x1b[{code}ma\x1b[0m")));
        assert_eq!(Paint::off().red("a"), "a");
    }

    #[test]
    fn a_value_for_programs_cannot_command_the_terminal() {
        let value = serde_json::json!({ "a": "\u{202e}b\u{9b}2J" });
        for output in [Output::Json, Output::Yaml] {
            let text = for_programs(output, &value).unwrap_or_default();
            assert!(text.contains("2J") && !text.contains(['\u{202e}', '\u{9b}']), "{text:?}");
        }
    }

    #[test]
    fn a_table_is_as_wide_as_its_widest_cells_and_has_no_trailing_spaces() {
        let rows = [vec!["demo-0".to_owned(), "a".to_owned()], vec!["d".to_owned(), String::new()]];
        assert_eq!(table(Paint::off(), &["NODE", "ZONE"], &rows), "NODE    ZONE\ndemo-0  a\nd\n");
    }

    #[test]
    fn a_column_without_content_is_left_out() {
        let rows = [vec!["a".to_owned(), String::new(), "b".to_owned()], vec!["c".to_owned()]];
        assert_eq!(table(Paint::off(), &["NODE", "ZONE", "LOG"], &rows), "NODE  LOG\na     b\nc\n");
    }

    #[test]
    fn columns_are_counted_in_characters() {
        let rows = [vec!["███".to_owned(), "x".to_owned()], vec!["a".to_owned(), "y".to_owned()]];
        assert_eq!(table(Paint::off(), &["B", "C"], &rows), "B    C\n███  x\na    y\n");
    }

    #[test]
    fn numbers_read_well() {
        assert_eq!([bytes(0), bytes(1023), bytes(1536), bytes(2 << 30)], ["0 B", "1023 B", "1.5 KiB", "2.0 GiB"]);
        assert_eq!([duration(1500), duration(42_000), duration(125_000)], ["1.5s", "42s", "2m 5s"]);
    }
}
