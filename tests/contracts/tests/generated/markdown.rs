//! Writes Markdown that mdBook and GitHub show alike.
//! The sources are plain text in which only backticks have a meaning. Everything else that Markdown
//! would act on is escaped.

use std::sync::LazyLock;

use regex::{Captures, Regex};

/// Finds code in backticks, then words that must become code, then characters that must be escaped.
/// Outside of code, mdBook turns the two hyphens of a flag into a dash, and GitHub links an address.
static SPECIAL: LazyLock<Regex> = LazyLock::new(|| {
    let words = r"\B--[a-z][-a-z0-9]*|https?://[^\s`]*[^\s`.,;)]";
    Regex::new(&format!(r"(`[^`]+`)|({words})|[\\`<>*\[\]&~$]|\b_|_\b")).unwrap()
});

/// A page that grows block by block.
pub struct Page {
    blocks: Vec<String>,
}

impl Page {
    /// Begins a page that is generated from `source`. `introduction` is Markdown.
    pub fn new(title: &str, source: &str, introduction: &str) -> Page {
        let notice = format!("<!-- `make fix` writes this page. To change it, change {source}. -->");
        Page { blocks: vec![notice, format!("# {title}"), introduction.to_owned()] }
    }

    /// Adds a block of Markdown, unless it is empty.
    pub fn add(&mut self, block: String) {
        if !block.is_empty() {
            self.blocks.push(block);
        }
    }

    /// Adds a heading, which [`link`] can point to.
    pub fn heading(&mut self, level: usize, title: &str) {
        self.add(format!("{} {title}", "#".repeat(level)));
    }

    /// Adds text whose lines and columns must stay as they are.
    pub fn verbatim(&mut self, text: &str) {
        self.add(format!("```text\n{}\n```", text.trim_end()));
    }

    /// The text of the file.
    pub fn finish(self) -> String {
        self.blocks.join("\n\n") + "\n"
    }
}

/// Plain text as Markdown. Its lines are joined, but paragraphs and the items of lists stay apart.
pub fn prose(text: &str) -> String {
    let lines: Vec<&str> = text.trim().lines().map(str::trim).collect();
    let joined =
        lines.join("\n").replace("\n\n", "\r\r").replace("\n- ", "\r- ").replace('\n', " ").replace('\r', "\n");
    let escape = |found: &Captures<'_>| match (found.get(1), found.get(2)) {
        (Some(_), _) => found[0].to_owned(),
        (_, Some(_)) => code(&found[0]),
        _ => format!("\\{}", &found[0]),
    };
    SPECIAL.replace_all(&joined, escape).into_owned()
}

/// Like [`prose`], with a full stop at the end.
pub fn sentences(text: &str) -> String {
    let text = prose(text);
    if text.is_empty() || text.ends_with(['.', ':']) { text } else { text + "." }
}

/// Text that is shown as it is.
pub fn code(text: &str) -> String {
    format!("`{text}`")
}

/// A link to the heading `title` on the same page.
pub fn link(text: &str, title: &str) -> String {
    let kept = title.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    format!("[{text}](#{})", kept.collect::<String>().to_lowercase().replace(' ', "-"))
}

/// Those of `parts` that are not empty, each on its own line.
pub fn lines(parts: impl IntoIterator<Item = String>) -> String {
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("\n")
}

/// A table whose cells are Markdown. Empty columns are left out, and without rows there is no table.
pub fn table<const N: usize>(headings: [&str; N], rows: &[[String; N]]) -> String {
    let columns: Vec<usize> = (0..N).filter(|column| rows.iter().any(|row| !row[*column].is_empty())).collect();
    let line = |cells: [&str; N]| {
        let cell = |column: &usize| cells[*column].replace('|', "\\|").replace("\n\n", "\n").replace('\n', "<br>");
        format!("| {} |", columns.iter().map(cell).collect::<Vec<_>>().join(" | "))
    };
    let body = rows.iter().map(|row| line(row.each_ref().map(String::as_str)));
    if rows.is_empty() { String::new() } else { lines([line(headings), line(["---"; N])].into_iter().chain(body)) }
}

#[test]
fn only_backticks_keep_their_meaning() {
    assert_eq!(prose("a <b> *c* `<d>*` [e] _f_ g_h"), r"a \<b\> \*c\* `<d>*` \[e\] \_f\_ g_h");
    assert_eq!(prose("Use --rate, or http://HOST:PORT."), "Use `--rate`, or `http://HOST:PORT`.");
    assert_eq!(prose(" one\n two\n- three\n\nfour\n"), "one two\n- three\n\nfour");
}

#[test]
fn no_cell_breaks_its_table() {
    let rows = [["`a|b`".to_owned(), String::new(), "c\n\nd".to_owned()]];
    assert_eq!(table(["A", "B", "C"], &rows), "| A | C |\n| --- | --- |\n| `a\\|b` | c<br>d |");
}
