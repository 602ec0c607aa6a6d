//! Takes a JSON text apart into its operations: the items of an array, or values that follow each
//! other. Each has its line and column. A comma may follow any of them, because programs that print
//! one operation after the other leave one at the end.
//! Invariant: only one operation is in memory as a tree.

use serde_json::Value as Json;

use super::ImportError;

/// Iterates over the operations of a text. Nothing of use follows an error.
pub(super) struct Values<'a> {
    rest: &'a str,
    at: (u64, u64),
    is_array: bool,
    is_first: bool,
}

impl<'a> Values<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let mut values = Self { rest: text, at: (1, 1), is_array: false, is_first: true };
        values.is_array = values.takes("[");
        values
    }

    /// Takes `wanted` if it comes next, and any white space around it.
    fn takes(&mut self, wanted: &str) -> bool {
        self.skip_space();
        let is_next = self.rest.starts_with(wanted);
        if is_next {
            self.skip(wanted.len());
            self.skip_space();
        }
        is_next
    }

    fn skip_space(&mut self) {
        self.skip(self.rest.len() - self.rest.trim_start_matches([' ', '\t', '\n', '\r']).len());
    }

    fn skip(&mut self, length: usize) {
        let (gone, rest) = self.rest.split_at_checked(length).unwrap_or((self.rest, ""));
        let lines = gone.bytes().filter(|byte| *byte == b'\n').count() as u64;
        let columns = (gone.len() - gone.rfind('\n').map_or(0, |end| end + 1)) as u64;
        self.at = if lines == 0 { (self.at.0, self.at.1 + columns) } else { (self.at.0 + lines, columns + 1) };
        self.rest = rest;
    }

    fn value(&mut self) -> Result<((u64, u64), Json), ImportError> {
        let at = self.at;
        let mut values = serde_json::Deserializer::from_str(self.rest).into_iter::<Json>();
        let value = values.next().ok_or_else(|| ImportError::at(at, "ends where an operation is expected"))?;
        let value = value.map_err(|error| ImportError::at(place(at, &error), message(&error)))?;
        self.skip(values.byte_offset());
        Ok((at, value))
    }
}

impl Iterator for Values<'_> {
    type Item = Result<((u64, u64), Json), ImportError>;

    fn next(&mut self) -> Option<Self::Item> {
        let is_first = std::mem::replace(&mut self.is_first, false);
        let may_follow = is_first || self.takes(",");
        if !self.is_array {
            self.skip_space();
            return (!self.rest.is_empty()).then(|| self.value());
        }
        if self.takes("]") {
            self.is_array = false;
            let follows = || Err(ImportError::at(self.at, "something follows the end of the history"));
            return (!self.rest.is_empty()).then(follows);
        }
        if may_follow && !self.rest.is_empty() {
            return Some(self.value());
        }
        let what =
            if self.rest.is_empty() { "ends before the `]` that closes the history" } else { "`,` or `]` is missing" };
        Some(Err(ImportError::at(self.at, what)))
    }
}

/// The place of an error in a value that begins at `at`.
fn place((line, column): (u64, u64), error: &serde_json::Error) -> (u64, u64) {
    let (lines, columns) = (error.line().max(1) as u64 - 1, error.column().max(1) as u64);
    if lines == 0 { (line, column + columns - 1) } else { (line + lines, columns) }
}

/// The message of serde without the place, which is reported separately.
fn message(error: &serde_json::Error) -> String {
    let message = error.to_string();
    message.split(" at line ").next().unwrap_or(&message).to_owned()
}
