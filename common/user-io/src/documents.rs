//! Separates the documents of a YAML file, so that errors still name the right line of the file.
//!
//! A line with `---` begins a document, `...` ends one, and a line with `%` before `---` is a
//! directive. Generators write all three. JSON objects in a row, as `jq` prints them, have nothing
//! between them.

use std::iter::Peekable;
use std::str::Lines;

/// Returns each document with content. Comments and empty lines are no content.
///
/// Empty lines stand in for everything before a document. So its cost grows with its place in the
/// file, and a caller must limit either the number of documents or that of lines.
pub fn split(text: &str) -> impl Iterator<Item = String> {
    Documents { lines: text.lines().peekable(), number: 0 }
}

/// Returns the document of a file that may have only one. It is empty if the file has no content.
///
/// Errors: the line, from 1, on which the content of a second document begins.
pub fn only(text: &str) -> Result<String, u64> {
    let mut documents = split(text);
    let first = documents.next().unwrap_or_default();
    match documents.next() {
        Some(second) => Err(second.lines().take_while(|line| !has_content(line)).count() as u64 + 1),
        None => Ok(first),
    }
}

struct Documents<'a> {
    lines: Peekable<Lines<'a>>,
    /// The number of lines that were taken.
    number: usize,
}

impl Iterator for Documents<'_> {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let mut document = "\n".repeat(self.number);
        // The first and the last line with content.
        let mut content: Option<(&str, &str)> = None;
        while let Some(line) = self.lines.peek().copied() {
            let begin = behind(line, "---");
            let is_marker = begin.is_some() || behind(line, "...").is_some();
            if content.is_some_and(|(first, last)| is_marker || is_next_object(first, last, line)) {
                // This line belongs to the next document.
                return Some(document);
            }
            let text = match begin {
                // The document may begin behind its marker, as in `--- {a: 1}`.
                Some(rest) => {
                    document.push_str("   ");
                    rest
                }
                None if is_marker || (content.is_none() && line.starts_with('%')) => "",
                None => line,
            };
            document.push_str(text);
            document.push('\n');
            if has_content(text) {
                content = Some((content.map_or(text, |(first, _)| first), text));
            }
            self.number += 1;
            self.lines.next();
        }
        content.map(|_| document)
    }
}

/// Whether `line` begins another JSON object. Within one object, a comma would be between both
/// braces.
fn is_next_object(first: &str, last: &str, line: &str) -> bool {
    first.trim_start().starts_with('{') && last.trim_end().ends_with('}') && line.starts_with('{')
}

/// What stands behind `marker`, if the line begins with it.
fn behind<'a>(line: &'a str, marker: &str) -> Option<&'a str> {
    line.strip_prefix(marker).filter(|rest| rest.is_empty() || rest.starts_with([' ', '\t']))
}

fn has_content(line: &str) -> bool {
    let line = line.trim_start();
    !line.is_empty() && !line.starts_with('#')
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing)]
    use super::{only, split};

    fn documents(text: &str) -> Vec<String> {
        split(text).collect()
    }

    #[test]
    fn markers_comments_and_directives_make_no_document() {
        for text in [
            "a: 1\n",
            "---\na: 1\n",
            "a: 1\n---\n",
            "# by a generator\n---\na: 1\n...\n",
            "%YAML 1.2\n---\na: 1\n",
            "---\n# Source: x\n---\na: 1\n--- # the end\n",
        ] {
            let documents = documents(text);
            assert_eq!(documents.len(), 1, "{text:?}: {documents:?}");
            assert!(documents[0].trim_end().ends_with("a: 1"), "{text:?}: {documents:?}");
            assert_eq!(only(text), Ok(documents[0].clone()));
        }
        for text in ["", "---\n# nothing\n...\n", "%YAML 1.2\n---\n"] {
            assert_eq!((documents(text).len(), only(text)), (0, Ok(String::new())), "{text:?}");
        }
    }

    #[test]
    fn a_document_keeps_the_lines_and_columns_of_its_file() {
        assert_eq!(documents("a: 1\n--- {b: 2}\n---\nc: 3\n"), ["a: 1\n", "\n    {b: 2}\n", "\n\n   \nc: 3\n"]);
        assert_eq!(only("a: 1\n---\n# more\nb: 2\n"), Err(4));
        assert_eq!(only("a: 1\n...\n--- {b: 2}\n"), Err(3));
    }

    #[test]
    fn json_objects_in_a_row_are_documents() {
        assert_eq!(documents("{\"a\": {\n}}\n\n{\"b\": 2}\n{}\n").len(), 3);
        assert_eq!(documents("{\"a\": 1}\n{\"b\": 2}\n"), ["{\"a\": 1}\n", "\n{\"b\": 2}\n"]);
        for text in ["{a: [\n{b: 1},\n{c: 2}]}\n", "{a: {b: 1}\n, c: {\nd: 2}}\n", "a: {b: 1}\n"] {
            assert_eq!(documents(text), [text]);
        }
    }

    #[test]
    fn what_only_looks_like_a_marker_is_content() {
        for text in ["text: |\n  x\n%y\n", "a: |\n  ---\n  ...\n", "----\n", "...x: 1\n"] {
            assert_eq!(documents(text), [text]);
        }
    }

    #[test]
    fn markers_without_documents_cost_no_more_than_their_lines() {
        assert_eq!(documents(&"---\n".repeat(200_000)).len(), 0);
    }
}
