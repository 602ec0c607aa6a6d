//! Reads a command line, and tells a person who got it wrong what to write instead.
//! Invariant: in an error, words of the command line are text that a terminal only shows.
//! Not here: the commands and flags (`args`).

use std::ffi::OsString;

use clap::Parser;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

use crate::style::{name, shell};

/// How the value of a put is called in errors.
const VALUE: &str = "<VALUE>";

/// Reads the command line of this process.
///
/// Errors: a word is wrong, or help or the version was asked for.
pub fn parse<A: Parser>() -> Result<A, Error> {
    read(&std::env::args_os().collect::<Vec<_>>())
}

fn read<A: Parser>(words: &[OsString]) -> Result<A, Error> {
    let error = match A::try_parse_from(words) {
        Ok(args) => return Ok(args),
        Err(error) => error,
    };
    // An error quotes words. So it is made again, from words that a terminal can show.
    let shown: Vec<String> = words.iter().map(|word| name(word.as_encoded_bytes())).collect();
    let mut error = A::try_parse_from(&shown).err().unwrap_or(error);
    let advice = advice(&error, words);
    if !advice.is_empty() {
        let advice = advice.into_iter().map(Into::into).collect();
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(advice));
    }
    Err(error)
}

/// What to write instead, where clap has no advice or a wrong one.
fn advice(error: &Error, words: &[OsString]) -> Vec<String> {
    match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::UnknownArgument, Some(ContextValue::String(flag))) if !flag.starts_with("--") && has_tip(error) => {
            // clap takes `-abc` for the flags -a, -b and -c, and speaks of the first.
            let is_meant = |word: &&[u8]| word.len() > flag.len() && word.starts_with(flag.as_bytes());
            let word = words.iter().map(|word| word.as_encoded_bytes()).find(is_meant);
            word.map(|word| format!("to pass '{}' as a value, use '-- {}'", name(word), shell(word)))
                .into_iter()
                .collect()
        }
        (ErrorKind::UnknownArgument, Some(ContextValue::String(word))) if is_manifest_of_up(word, words) => {
            vec![format!("to run a manifest, use '-f {}'", shell(word))]
        }
        (ErrorKind::MissingRequiredArgument, Some(ContextValue::Strings(missing)))
            if missing.iter().any(|argument| argument == VALUE) =>
        {
            vec![
                "to write what comes from stdin, use '-' as the value; for a file, use '-f FILE'".to_owned(),
                "a value that begins with a hyphen comes last, after '--'".to_owned(),
            ]
        }
        (ErrorKind::InvalidUtf8, _) => {
            let word = words.iter().find(|word| word.to_str().is_none());
            let message = |word: &OsString| format!("'{}' is not text in UTF-8", name(word.as_encoded_bytes()));
            word.map(message).into_iter().collect()
        }
        _ => Vec::new(),
    }
}

/// Whether `word` looks like the manifest that `driftkv up` should run.
fn is_manifest_of_up(word: &str, words: &[OsString]) -> bool {
    let is_file = [".yaml", ".yml", ".json"].iter().any(|end| word.ends_with(end));
    is_file && words.get(1).is_some_and(|command| command == "up")
}

/// Whether clap has advice. It has none on a flag that cannot have been meant as a value.
fn has_tip(error: &Error) -> bool {
    matches!(error.get(ContextKind::Suggested), Some(ContextValue::StyledStrs(tips)) if !tips.is_empty())
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;
    use std::os::unix::ffi::OsStringExt;

    use clap::error::Error;

    use super::read;
    use crate::args::Command;

    fn refused(words: &[&[u8]]) -> Option<Error> {
        let words = [b"driftkv".as_slice()].into_iter().chain(words.iter().copied());
        let words: Vec<OsString> = words.map(|word| OsString::from_vec(word.to_vec())).collect();
        read::<Command>(&words).err()
    }

    /// The error for these words, without colours.
    fn message(words: &[&str]) -> String {
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        refused(&words).map(|error| error.render().to_string()).unwrap_or_default()
    }

    #[test]
    fn a_value_that_looks_like_flags_is_named_whole() {
        let about_value = message(&["put", "celsius", "-x100"]);
        assert!(about_value.contains("to pass '-x100' as a value, use '-- -x100'"), "{about_value}");
        assert!(!message(&["status", "-x100"]).contains("as a value"), "status takes no value");
        let about_flag = message(&["get", "k", "--tiemout", "1s"]);
        assert!(about_flag.contains("'--timeout'") && !about_flag.contains("as a value"), "{about_flag}");
    }

    #[test]
    fn a_manifest_without_its_flag_is_told_the_flag() {
        assert!(message(&["up", "m.yaml"]).contains("use '-f m.yaml'"), "{}", message(&["up", "m.yaml"]));
        assert!(!message(&["status", "m.yaml"]).contains("-f m.yaml"));
    }

    #[test]
    fn a_put_without_a_value_says_how_to_read_stdin() {
        assert!(message(&["put", "k"]).contains("use '-' as the value"), "{}", message(&["put", "k"]));
        assert!(!message(&["get"]).contains("stdin"));
    }

    #[test]
    fn a_wrong_word_cannot_command_the_terminal() {
        let cases: [&[&[u8]]; 4] = [
            &[b"get", b"k", b"--timeout", b"\x1b[2J5"],
            &[b"get", b"k", b"--\x1b[2J"],
            &[b"\x1b[2J"],
            &[b"status", b"--endpoint", b"\xff\x1b[2J"],
        ];
        for words in cases {
            let message = refused(words).map(|error| error.render().ansi().to_string()).unwrap_or_default();
            assert!(message.contains("u{1b}[2J") && !message.contains("\x1b[2J"), "{message:?}");
        }
    }
}
