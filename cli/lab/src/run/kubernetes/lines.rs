//! What the pod of a run reports to the command that started it: one JSON object per line, on its
//! stdout.
//! Invariant: any other line, such as a panic or a message of a library, is passed on as it is.

use driftkv_commands::error::Failure;
use driftkv_commands::style;
use driftkv_load::client::Progress;
use serde::{Deserialize, Serialize};

/// One line of the pod's output.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PodEvent {
    /// A sentence for a person.
    Say(String),
    /// How the load is doing.
    Progress(Progress),
    /// The run is judged, and its files can be fetched.
    Over,
    /// The run failed.
    Failed {
        /// Why it failed.
        message: String,
        /// What to do about it.
        hint: String,
    },
}

impl PodEvent {
    /// Reads a line. A line that is no JSON of ours becomes a sentence.
    pub fn parse(line: &str) -> Self {
        serde_json::from_str(line).unwrap_or_else(|_| Self::Say(style::one_line(line)))
    }

    /// Writes it to stdout.
    pub fn print(&self) -> Result<(), Failure> {
        let line = serde_json::to_string(self).map_err(|error| Failure::failed(error.to_string()))?;
        style::print(line + "\n")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::PodEvent;

    #[test]
    fn lines_are_read_as_written_and_what_is_no_line_of_ours_is_passed_on() {
        let failed = PodEvent::Failed { message: "no".to_owned(), hint: String::new() };
        let line = serde_json::to_string(&failed).unwrap();
        assert!(matches!(PodEvent::parse(&line), PodEvent::Failed { message, .. } if message == "no"));
        assert!(matches!(PodEvent::parse(&serde_json::to_string(&PodEvent::Over).unwrap()), PodEvent::Over));
        assert!(matches!(PodEvent::parse("thread panicked\x1b[2J"), PodEvent::Say(text) if !text.contains('\x1b')));
    }
}
