//! Reads Jepsen's log, in which an event is a line such as
//! `INFO  jepsen.util - 3 :invoke :cas [1 2]`, with spaces or tabs.
//! A message about something else may have many lines, such as Jepsen's command line and the map of
//! its test. All of them are counted.
//! Invariant: a line that is only nearly an event is an error, and so are two events on one line.

use super::datum::Datum;
use super::edn::Reader;
use super::effect::{Builder, Dialect};
use super::event::{self, Event, Kind, Pairs};
use super::{ImportError, Imported};
use crate::judges::linearizable::Model;

const LEVELS: [&str; 6] = ["TRACE", "DEBUG", "INFO", "WARN", "ERROR", "FATAL"];

/// The logger of events.
const LOGGER: &str = "jepsen.util";

/// The last lines of Jepsen, which have no logger's prefix.
const ENDS: [&str; 3] = ["Everything looks good!", "Analysis invalid!", "Errors occurred during analysis"];

/// Reads a log.
pub(super) fn read(text: &str, model: Model, initial: Option<&str>) -> Result<Imported, ImportError> {
    let initial = initial.map(event::initial).transpose()?.unwrap_or(Datum::Nil);
    let mut pairs = Pairs::new(Builder::new(model, Dialect::PORCUPINE, initial));
    let mut goes_on = false;
    for (number, text) in (1..).zip(text.lines()) {
        match (Line { number, text, words: words(text) }).read(goes_on)? {
            Meaning::Event(event, has_remark) => {
                pairs.add(event)?;
                goes_on = has_remark;
            }
            Meaning::Other => {
                pairs.builder.other_line();
                goes_on = true;
            }
            Meaning::Nothing => {}
        }
    }
    pairs.finish()
}

enum Meaning {
    /// An event, and whether a remark follows it, which may go on in the next line.
    Event(Event, bool),
    Other,
    Nothing,
}

struct Word<'a> {
    /// From 1, in characters.
    column: u64,
    /// In bytes.
    from: usize,
    text: &'a str,
}

impl Word<'_> {
    fn kind(&self) -> Option<Kind> {
        Kind::parse(self.text.strip_prefix(':')?)
    }

    fn is_process(&self) -> bool {
        self.text.parse::<u32>().is_ok()
    }

    fn is_logger(&self) -> bool {
        self.text.trim_end_matches(':') == LOGGER
    }
}

fn words(line: &str) -> Vec<Word<'_>> {
    let mut words = Vec::new();
    let mut start = None;
    for (column, (place, char)) in (1..).zip(line.char_indices().chain([(line.len(), ' ')])) {
        match (char.is_whitespace(), start) {
            (false, None) => start = Some((column, place)),
            (true, Some((column, from))) => {
                words.push(Word { column, from, text: line.get(from..place).unwrap_or_default() });
                start = None;
            }
            _ => {}
        }
    }
    words
}

struct Line<'a> {
    number: u64,
    text: &'a str,
    words: Vec<Word<'a>>,
}

impl Line<'_> {
    /// `goes_on` says that the line may belong to the message before it.
    fn read(&self, goes_on: bool) -> Result<Meaning, ImportError> {
        let Some(first) = self.words.first() else { return Ok(Meaning::Nothing) };
        let Some((place, kind)) = self.words.iter().enumerate().find_map(|(place, word)| Some((place, word.kind()?)))
        else {
            let what = "is no event: `PROCESS :invoke|:ok|:fail|:info :f VALUE` is expected";
            return if self.is_other(goes_on) { Ok(Meaning::Other) } else { Err(self.wrong(first.column, what)) };
        };
        let Some(process) = place.checked_sub(1).and_then(|place| self.words.get(place)) else {
            let what = "the event has no process";
            return if goes_on { Ok(Meaning::Other) } else { Err(self.wrong(first.column, what)) };
        };
        let is_bare = place == 1 || (place == 2 && first.text == "-");
        let is_event = match self.has_level() {
            true => process.is_process() || self.has_logger(),
            // The message before it may have lost its line break.
            false => is_bare || !goes_on || (process.is_process() && self.has_logger()),
        };
        if process.text.starts_with(':') {
            // This is an event of the nemesis, behind which one of a client may stand.
            let behind: Vec<&Word<'_>> = self.words.iter().skip(place + 1).collect();
            return self.refuse_another(None, &behind, &Datum::Nil).map(|()| Meaning::Other);
        }
        if !is_event {
            return Ok(Meaning::Other);
        }
        let number = process.text.parse().map_err(|_| {
            let what = format!("the process `{}` is no number from 0 to {}", process.text, u32::MAX);
            self.wrong(process.column, what)
        })?;
        self.event(place, kind, number)
    }

    /// Reads the event whose kind stands at `place` among the words.
    fn event(&self, place: usize, kind: Kind, process: u32) -> Result<Meaning, ImportError> {
        let column = |place: usize| self.words.get(place).map_or(1, |word| word.column);
        let f = match self.words.get(place + 1) {
            Some(f) if f.text.starts_with(':') && f.text.len() > 1 => f.text.trim_start_matches(':').to_owned(),
            Some(f) => {
                let what = format!("`{}` is no operation: a word such as `:read` is expected", f.text);
                return Err(self.wrong(f.column, what));
            }
            None => return Err(self.wrong(column(place), "the event has no operation")),
        };
        let Some(value) = self.words.get(place + 2) else {
            return Err(self.wrong(column(place + 1), "the event has no value"));
        };
        let mut reader = Reader::new(self.text.get(value.from..).unwrap_or_default(), self.number, value.column);
        let value = reader.form()?;
        let before = self.words.iter().take(place);
        let behind: Vec<&Word<'_>> = self.words.iter().filter(|word| word.column >= reader.here().1).collect();
        self.refuse_another(before.filter(|word| word.is_logger()).nth(1), &behind, &value)?;
        // An error behind the value is the reason of the failure. The operation then says nothing
        // about the current value.
        let has_remark = !behind.is_empty();
        let value = if kind == Kind::Fail && has_remark { Datum::Nil } else { value };
        let at = (self.number, column(0));
        Ok(Meaning::Event(Event { at, process, kind, f, key: String::new(), value }, has_remark))
    }

    /// Refuses a line that holds more than its event. Two writers of one log can lose a line break.
    ///
    /// `before`: the second logger before the event. `behind`: the words behind its value.
    fn refuse_another(
        &self,
        before: Option<&Word<'_>>,
        behind: &[&Word<'_>],
        value: &Datum,
    ) -> Result<(), ImportError> {
        let mut pairs = behind.iter().zip(behind.iter().skip(1));
        let event = pairs.find(|(process, kind)| process.is_process() && kind.kind().is_some());
        let logger = behind.iter().find(|word| word.is_logger());
        let level = |word: &str| LEVELS.iter().any(|level| word != *level && word.ends_with(level));
        let is_swallowed = matches!(value, Datum::Plain(word) | Datum::Keyword(word) if level(word));
        let second = before
            .or(logger.or(event.map(|(process, _)| process)).copied())
            .or(behind.first().copied().filter(|_| is_swallowed));
        match second {
            Some(word) => Err(self.wrong(word.column, "a second message is on this line: a line break is missing")),
            None => Ok(()),
        }
    }

    /// Whether a line without an event is about something else.
    fn is_other(&self, goes_on: bool) -> bool {
        let word = |place: usize| self.words.get(place);
        if self.has_level() {
            // The logger of events has other messages too, but none of them begins with a number.
            let logger = self.words.iter().position(Word::is_logger);
            let said = logger.and_then(|place| self.words.iter().skip(place + 1).find(|word| word.text != "-"));
            return logger.is_none() || said.is_some_and(|word| !word.is_process());
        }
        let is_torn = word(0).is_some_and(Word::is_process) && word(1).is_some_and(|word| word.text.starts_with(':'));
        (goes_on && !is_torn) || self.is_trace() || ENDS.iter().any(|end| self.text.starts_with(end))
    }

    /// Whether the line begins with a logger's prefix.
    fn has_level(&self) -> bool {
        self.words.iter().take(8).any(|word| LEVELS.contains(&word.text))
    }

    fn has_logger(&self) -> bool {
        self.words.iter().any(Word::is_logger)
    }

    /// Whether the line belongs to a stack trace of Java.
    fn is_trace(&self) -> bool {
        let word = |place: usize| self.words.get(place).map_or("", |word| word.text);
        match (word(0), word(1)) {
            ("at", place) => place.contains('('),
            ("Caused" | "Suppressed:", _) | ("...", _) => true,
            (first, _) => {
                let name = first.trim_end_matches(':');
                name.contains('.') && (name.ends_with("Exception") || name.ends_with("Error"))
            }
        }
    }

    fn wrong(&self, column: u64, what: impl Into<String>) -> ImportError {
        ImportError::at((self.number, column), what)
    }
}
