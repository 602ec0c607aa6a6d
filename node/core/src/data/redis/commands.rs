//! The commands that work on keys, and how one for several keys is split into steps for single ones.
//!
//! Each checks its words in the order in which Valkey does, so that it fails with the same kind of error.
//! Invariant: a command that fails changes nothing.
//! Not here: the commands without a key and those that list, which the listener of a node answers.

mod algebra;
mod collections;
mod expiry;
mod lists;
mod pops;
mod random;
mod ranges;
mod sorted_sets;
mod strings;
mod table;

use std::ops::Range;

use bytes::Bytes;

use super::draft::{Draft, state_bytes};
use super::{Allowance, Frame, Step, Type};
use crate::base::feature::Feature;
use Access::{Add, Change, Read, Replace, Take};
use Allowance::Conditions;
use algebra::Algebra;
pub use pops::Pop;
pub use table::COMMANDS;
pub(super) use table::MEMORY_USAGE;

/// Runs the command of this name with the words of its step.
type Run = fn(&mut Draft, &str, &[Bytes]) -> Result<Frame, Frame>;
/// Splits the words after the name of a command. Its error is the reply of the command.
type Parse = fn(&'static Command, &[Bytes]) -> Result<Call, Frame>;

/// One command.
#[derive(Debug)]
pub struct Command {
    /// In capitals.
    pub name: &'static str,
    /// How many words it has with its name, as `COMMAND` says it. A negative number means at least so many.
    pub arity: i32,
    /// What its database must allow in any case.
    pub needs: Option<Allowance>,
    /// How it differs from that of Redis.
    pub note: &'static str,
    /// What the nodes must have, if the first release with Redis keys lacked it.
    feature: Option<Feature>,
    access: Access,
    keys: Keys,
    run: Run,
}

/// What a command does to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Access {
    Read,
    /// It adds no bytes, and its reply depends on what it finds.
    Change,
    /// It may add bytes, and its reply depends on what it finds.
    Add,
    /// Its reply is the same whatever it finds, unless its options have a condition.
    Replace,
    /// It removes members and returns them.
    Take,
}

/// Which words are keys.
#[derive(Clone, Copy, Debug)]
enum Keys {
    First,
    /// All of them, and the reply is the sum of theirs.
    Counted,
    /// All of them, and the reply has one element for each.
    Listed,
    /// Keys and values take turns.
    Pairs,
    /// The first two, which must be the same.
    Moved,
    /// The function finds them. The numbers are those of [`Command::key_range`].
    Parsed(Parse, (i64, i64)),
}

/// A command with its words, as steps for single keys.
#[derive(Clone, Debug)]
pub struct Call {
    /// Each with its key. A key may come several times.
    pub steps: Vec<(Bytes, Step)>,
    /// How their replies become that of the command.
    pub combine: Combine,
}

/// How the replies of steps become that of their command. An error among them is the whole reply.
#[derive(Clone, Debug)]
pub enum Combine {
    /// They are all the same, or there is only one.
    First,
    /// They are added.
    Sum,
    /// They are listed.
    Array,
    /// There are no steps, and this is the reply.
    Fixed(Frame),
    /// They are the members of sets, which are intersected, united or subtracted.
    Algebra(Box<Algebra>),
    /// The steps are tried in turn, until one finds something. In a block or a script, there is only one.
    Pop(Pop),
}

/// The call of `MEMORY USAGE` with the words that follow these two. Errors: there is no key.
pub fn memory_usage(words: Vec<Bytes>) -> Result<Call, Frame> {
    MEMORY_USAGE.call(words)
}

impl PartialEq for Command {
    fn eq(&self, other: &Command) -> bool {
        self.name == other.name
    }
}

impl Eq for Command {}

impl Command {
    /// The command of this name, in any case.
    pub fn find(name: &[u8]) -> Option<&'static Command> {
        COMMANDS.iter().find(|command| command.name.as_bytes().eq_ignore_ascii_case(name))
    }

    /// Whether a command of this `arity` takes so many words after its name.
    pub fn fits(arity: i32, count: usize) -> bool {
        let least = arity.unsigned_abs() as usize;
        count + 1 == least || (arity < 0 && count >= least)
    }

    /// Whether it can change its key.
    pub fn is_write(&self) -> bool {
        self.access != Read
    }

    /// Whether it removes members and returns them. Two sides that do not hear each other can return the same ones.
    pub fn is_pop(&self) -> bool {
        self.access == Take
    }

    /// The place of its last key among its words, and the step between keys, as `COMMAND` says them.
    pub fn key_range(&self) -> (i64, i64) {
        match self.keys {
            Keys::First => (1, 1),
            Keys::Counted | Keys::Listed => (-1, 1),
            Keys::Pairs => (-1, 2),
            Keys::Moved => (2, 1),
            Keys::Parsed(_, range) => range,
        }
    }

    /// Splits the words after the name by key. Errors: they are too few or too many.
    pub fn call(&'static self, mut words: Vec<Bytes>) -> Result<Call, Frame> {
        if !Command::fits(self.arity, words.len()) {
            return Err(Frame::wrong_arity(self.name));
        }
        let step = |words: &[Bytes]| {
            let (key, rest) = words.split_first()?;
            Some((key.clone(), Step::Command(self, rest.to_vec())))
        };
        let (width, combine) = match self.keys {
            Keys::First => {
                let key = words.remove(0);
                return Ok(Call { steps: vec![(key, Step::Command(self, words))], combine: Combine::First });
            }
            Keys::Parsed(parse, _) => return Ok(parse(self, &words).unwrap_or_else(Call::fixed)),
            Keys::Moved if words.first() != words.get(1) => {
                return Err(Frame::error("a move between two keys is beyond the limit of driftkv, which is one key"));
            }
            Keys::Moved => return Ok(pops::call_of_move(self, &words).unwrap_or_else(Call::fixed)),
            Keys::Counted => (1, Combine::Sum),
            Keys::Listed => (1, Combine::Array),
            Keys::Pairs if !words.len().is_multiple_of(2) => return Ok(Call::fixed(Frame::wrong_arity(self.name))),
            Keys::Pairs if self.access == Add && words.iter().step_by(2).all(|key| Some(key) == words.first()) => {
                return Ok(Call {
                    steps: words.rchunks(2).take(1).filter_map(step).collect(),
                    combine: Combine::First,
                });
            }
            Keys::Pairs if self.access == Add => {
                return Err(Frame::error("MSETNX of several keys is beyond the limit of driftkv, which is one key"));
            }
            Keys::Pairs => (2, Combine::First),
        };
        Ok(Call { steps: words.chunks(width).filter_map(step).collect(), combine })
    }

    /// The refusal for a command that some holder of the key does not know yet.
    pub(crate) fn why_unavailable(&self, holder_without: &dyn Fn(Feature) -> Option<String>) -> Option<String> {
        Some(format!("{} is not available yet: {}", self.name, holder_without(self.feature?)?))
    }

    /// What the database must allow for these words, which follow the key.
    pub(super) fn needs_for(&self, words: &[Bytes]) -> Option<Allowance> {
        let has_condition = match self.name {
            "SET" => strings::has_condition(words),
            "ZADD" => sorted_sets::has_condition(words),
            _ => false,
        };
        self.needs.or(has_condition.then_some(Conditions))
    }

    /// Whether two of them that run at different owners could give replies that contradict each other.
    pub(super) fn is_ordered(&self, words: &[Bytes]) -> bool {
        matches!(self.access, Change | Add | Take) || self.needs_for(words).is_some()
    }

    pub(super) fn may_grow(&self) -> bool {
        matches!(self.access, Add | Replace)
    }

    /// Whether its reply can be as large as the key.
    pub(super) fn returns_value(&self, words: &[Bytes]) -> bool {
        matches!(self.access, Read | Take)
            || self.name.starts_with("GET")
            || (self.name == "SET" && strings::has_get(words))
    }

    pub(super) fn run(&self, draft: &mut Draft, words: &[Bytes]) -> Frame {
        draft.is_new = draft.value.is_none();
        draft.has_popped |= self.is_pop() && draft.value.is_some();
        let reply = (self.run)(draft, self.name, words).unwrap_or_else(|error| error);
        // Order: the next command must find the default, because a pipeline may have become one transaction.
        if draft.default_expires_ms.is_some() && draft.is_new && draft.value.is_some() && draft.expires_ms().is_none() {
            draft.expire(draft.default_expires_ms);
        }
        reply
    }
}

impl Call {
    /// One that needs no key.
    pub fn fixed(reply: Frame) -> Call {
        Call { steps: Vec::new(), combine: Combine::Fixed(reply) }
    }
}

impl Combine {
    /// The reply of the command.
    pub fn reply(self, mut replies: Vec<Frame>) -> Frame {
        if let Some(index) = replies.iter().position(|reply| matches!(reply, Frame::Error(_))) {
            return replies.swap_remove(index);
        }
        match self {
            Combine::First | Combine::Pop(_) => replies.into_iter().next().unwrap_or(Frame::Nil),
            Combine::Sum => Frame::count(replies.iter().filter(|reply| **reply == Frame::Integer(1)).count()),
            Combine::Array => Frame::Array(replies),
            Combine::Fixed(reply) => reply,
            Combine::Algebra(algebra) => algebra.reply(replies),
        }
    }
}

/// The number that `text` spells in the only way that Redis accepts.
pub fn integer(text: &[u8]) -> Option<i64> {
    let (sign, digits) = match text {
        [b'0'] | [b'1'..=b'9', ..] => (1, text),
        [b'-', digits @ ..] if matches!(digits, [b'1'..=b'9', ..]) => (-1, digits),
        _ => return None,
    };
    let append = |number: i64, digit: &u8| {
        number.checked_mul(10)?.checked_add(sign * i64::from(char::from(*digit).to_digit(10)?))
    };
    digits.iter().try_fold(0, append)
}

const NO_FLOAT: &str = "value is not a valid float";
const NO_NUMBER: &str = "value is not an integer or out of range";

pub(super) fn number(word: &[u8]) -> Result<i64, Frame> {
    integer(word).ok_or_else(|| Frame::error(NO_NUMBER))
}

/// A number that is at least `least`. `why` is the error for anything else.
fn at_least(least: usize, word: &[u8], why: &str) -> Result<usize, Frame> {
    let count = integer(word).and_then(|count| usize::try_from(count).ok());
    count.filter(|count| *count >= least).ok_or_else(|| Frame::error(why))
}

/// How many members a pop takes.
fn pop_count(word: &[u8]) -> Result<usize, Frame> {
    at_least(0, word, "value is out of range, must be positive")
}

/// A number whose sign chooses between two meanings.
fn signed_count(word: &[u8]) -> Result<i64, Frame> {
    let why = || Frame::error(format_args!("value is out of range, value must between {} and {}", -i64::MAX, i64::MAX));
    Some(number(word)?).filter(|count| *count > i64::MIN).ok_or_else(why)
}

/// The ranks from `first` to `last` among so many. Negative ones count from the end.
fn ranks(first: i64, last: i64, count: usize) -> Range<usize> {
    let place = |at: i64| if at < 0 { at.saturating_add_unsigned(count as u64) } else { at };
    let within = |at: i64| usize::try_from(at).map_or(0, |at| at.min(count));
    let start = within(place(first));
    start..within(place(last).saturating_add(1)).max(start)
}

fn is(word: &[u8], option: &str) -> bool {
    word.eq_ignore_ascii_case(option.as_bytes())
}

fn bulks<'a>(all: impl Iterator<Item = &'a Bytes>) -> Vec<Frame> {
    all.cloned().map(Frame::Bulk).collect()
}

/// The type that a command works on, by the first letter of its name.
fn kind_of(command: &str) -> Type {
    match command.trim_start_matches('B').chars().next() {
        Some('H') => Type::Hash,
        Some('S') => Type::Set,
        Some('Z') => Type::SortedSet,
        _ => Type::List,
    }
}

/// The first words, which a forged transaction could lack.
fn first<const N: usize>(words: &[Bytes]) -> Result<(&[Bytes; N], &[Bytes]), Frame> {
    words.split_first_chunk().ok_or_else(Frame::syntax_error)
}

fn delete(draft: &mut Draft, _: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    let existed = draft.value.is_some();
    draft.clear();
    Ok(existed.into())
}

/// The bytes of one copy of the key's state, if a single write had made it. All fields count, whatever `SAMPLES` says.
fn usage(draft: &mut Draft, _: &str, words: &[Bytes]) -> Result<Frame, Frame> {
    for option in words.chunks(2) {
        match option {
            [name, count] if name.eq_ignore_ascii_case(b"SAMPLES") && number(count)? >= 0 => {}
            _ => return Err(Frame::syntax_error()),
        }
    }
    let bytes = draft.value.as_ref().map(|value| state_bytes((value.fields.len(), value.size())));
    Ok(bytes.map_or(Frame::Nil, Frame::count))
}

fn type_of(draft: &mut Draft, _: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    Ok(Frame::Status(draft.value.as_ref().map_or("none", |value| value.kind.name()).into()))
}
