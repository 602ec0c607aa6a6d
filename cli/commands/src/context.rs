//! The causal context that a write was given: as a word, in a file, or on stdin.
//! A context can be longer than a word of a command line may be. So a file may hold one, alone or
//! within the answer of a read.
//! Not here: how a context is encoded (`token`).

use std::ffi::OsStr;
use std::io::IsTerminal;
use std::path::Path;

use bytes::Bytes;
use driftkv_proto::FRAME_BYTES_MAX;
use serde_json::Value;

use crate::args::WriteArgs;
use crate::error::Failure;
use crate::{input, program, style, token};

impl WriteArgs {
    /// Whether a flag gives a context.
    pub fn has_context(&self) -> bool {
        self.context.is_some() || self.context_file.is_some()
    }

    /// Whether the context comes from stdin.
    pub fn reads_stdin(&self) -> bool {
        let file = self.context_file.as_deref().map(Path::as_os_str);
        is_stdin(self.context.as_deref().map(OsStr::new).or(file))
    }
}

/// Whether this word of a command line stands for stdin.
pub fn is_stdin(word: Option<&OsStr>) -> bool {
    word.is_some_and(|word| word == input::STDIN)
}

/// Tells a person at a terminal that the command waits for them, if `file` is stdin.
pub fn announce(file: &Path, what: &str) {
    if is_stdin(Some(file.as_os_str())) && std::io::stdin().is_terminal() {
        style::note(&style::Paint::stderr().dim(&format!("reading the {what} from the terminal; end with Ctrl-D")));
    }
}

/// The context that the flags give, or an empty one.
pub fn read(write: &WriteArgs) -> Result<Bytes, Failure> {
    let file = match (&write.context, &write.context_file) {
        (Some(word), _) if word != input::STDIN => return of_text(&program::context_flag(), word),
        (Some(_), _) => Path::new(input::STDIN),
        (None, Some(file)) => file.as_path(),
        (None, None) => return Ok(Bytes::new()),
    };
    announce(file, "context");
    of_text(&input::name(file).display().to_string(), &input::text(file, FRAME_BYTES_MAX)?)
}

/// Reads a context that stands alone or within the answer of a command. `source` is where it comes
/// from, in messages.
fn of_text(source: &str, text: &str) -> Result<Bytes, Failure> {
    let answer = serde_json::from_str::<Value>(text).ok().or_else(|| serde_saphyr::from_str(text).ok());
    let context: &str = match &answer {
        Some(Value::Object(answer)) => answer.get("context").and_then(Value::as_str).unwrap_or_default(),
        // A program such as jq may have taken the context out of the answer, and left its quotes.
        Some(Value::String(context)) => context,
        Some(Value::Null) => "",
        _ => text,
    };
    if context.trim().is_empty() {
        return Err(Failure::usage(format!("{source}: there is no context in it"))
            .hint("It is for what `get -o json` or `put` printed. If a put printed nothing, read the key again."));
    }
    token::to_context(context).map_err(|_| {
        Failure::usage(format!("{source} is not a valid context"))
            .hint("Pass one context exactly as `get` or `put` printed it, or the whole output of one `get -o json`.")
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::read;
    use crate::args::WriteArgs;

    #[test]
    fn a_context_comes_alone_or_within_the_answer_of_a_read_from_a_file_or_as_a_word() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let in_file = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            let context_file = Some(file.path().to_owned());
            read(&WriteArgs {
                w: None,
                r: None,
                context: None,
                context_file,
                request_id: None,
                regions: Default::default(),
            })
        };
        let as_word = |text: &str| {
            let context = Some(text.to_owned());
            read(&WriteArgs {
                w: None,
                r: None,
                context,
                context_file: None,
                request_id: None,
                regions: Default::default(),
            })
        };
        let both = |text: &str| [in_file(text), as_word(text)];
        let answers = ["{\"context\": \"AQID\", \"siblings\": []}\n", "siblings: []\ncontext: AQID\n"];
        for text in ["AQID\n", "AQID\r\n", "\"AQID\"\n"].into_iter().chain(answers) {
            for context in both(text) {
                assert_eq!(context.unwrap(), [1, 2, 3].as_slice(), "{text}");
            }
        }
        for context in both("{\"context\": \"empty\"}") {
            assert_eq!(context.unwrap(), b"".as_slice());
        }
        let nothing = ["", " ", "null", "{\"context\": \"\"}", "{\"context\": null}", "{\"value\": 1}"];
        let wrong = ["a+b", "[\"AQID\"]", "{\"context\": \"AQID\"}\n{\"context\": \"AQID\"}"];
        for (texts, said) in [(&nothing[..], "there is no context in it"), (&wrong[..], "is not a valid context")] {
            for failure in texts.iter().flat_map(|text| both(text)).map(Result::unwrap_err) {
                assert!(failure.message.ends_with(said), "{}", failure.message);
            }
        }
    }
}
