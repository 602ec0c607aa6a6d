//! The commands that work on keys, and how one for several keys is split into steps for single ones.
//!
//! Each checks its words in the order in which Valkey does, so that it fails with the same kind of error.
//! Invariant: a command that fails changes nothing.
//! Not here: the commands without a key and those that list, which the listener of a node answers.

mod collections;
mod expiry;
mod strings;

use bytes::Bytes;

use super::draft::Draft;
use super::{Allowance, Frame, Step};
use crate::base::feature::Feature;
use Access::{Add, Change, Read, Replace};
use Allowance::{Conditions, Counters};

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
    run: fn(&mut Draft, &str, &[Bytes]) -> Result<Frame, Frame>,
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
}

/// Which words are keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Keys {
    First,
    /// All of them, and the reply is the sum of theirs.
    Counted,
    /// All of them, and the reply has one element for each.
    Listed,
    /// Keys and values take turns.
    Pairs,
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
}

const fn command(
    name: &'static str,
    arity: i32,
    access: Access,
    run: fn(&mut Draft, &str, &[Bytes]) -> Result<Frame, Frame>,
) -> Command {
    Command { name, arity, needs: None, note: "", feature: None, access, keys: Keys::First, run }
}

/// All commands for keys. The most frequent ones come first.
pub static COMMANDS: &[Command] = &[
    command("GET", 2, Read, strings::get),
    command("SET", -3, Replace, strings::set).noting("NX, XX, IFEQ and GET need Conditions"),
    command("INCR", 2, Add, strings::increment).needing(Counters),
    command("INCRBY", 3, Add, strings::increment).needing(Counters),
    command("DECR", 2, Add, strings::increment).needing(Counters),
    command("DECRBY", 3, Add, strings::increment).needing(Counters),
    command("INCRBYFLOAT", 3, Add, strings::increment_by_float).of_floats(),
    command("SETEX", 4, Replace, strings::set_expiring),
    command("PSETEX", 4, Replace, strings::set_expiring),
    command("SETNX", 3, Add, strings::set_if_missing).needing(Conditions),
    command("GETSET", 3, Add, strings::get_and_set).needing(Conditions),
    command("GETDEL", 2, Change, strings::get_and_delete).needing(Conditions),
    command("GETEX", -2, Change, strings::get_and_expire),
    command("GETRANGE", 4, Read, strings::range),
    command("STRLEN", 2, Read, strings::length),
    command("MGET", -2, Read, strings::get_or_nil).of(Keys::Listed).noting("no snapshot"),
    command("MSET", -3, Replace, strings::set).of(Keys::Pairs).noting("several keys need ManyKeys"),
    command("MSETNX", -3, Add, strings::set_if_missing).of(Keys::Pairs).needing(Conditions).noting("one key"),
    command("DEL", -2, Change, delete).of(Keys::Counted),
    command("UNLINK", -2, Change, delete).of(Keys::Counted),
    command("EXISTS", -2, Read, |draft, _, _| Ok(draft.value.is_some().into())).of(Keys::Counted),
    command("TYPE", 2, Read, type_of),
    command("EXPIRE", -3, Change, expiry::expire),
    command("PEXPIRE", -3, Change, expiry::expire),
    command("EXPIREAT", -3, Change, expiry::expire),
    command("PEXPIREAT", -3, Change, expiry::expire),
    command("PERSIST", 2, Change, expiry::persist),
    command("TTL", 2, Read, expiry::time_to_live),
    command("PTTL", 2, Read, expiry::time_to_live),
    command("EXPIRETIME", 2, Read, expiry::time_to_live),
    command("PEXPIRETIME", 2, Read, expiry::time_to_live),
    command("HSET", -4, Add, collections::put_fields),
    command("HMSET", -4, Add, collections::put_fields),
    command("HSETNX", 4, Add, collections::put_if_missing).needing(Conditions),
    command("HINCRBY", 4, Add, collections::increment).needing(Counters),
    command("HINCRBYFLOAT", 4, Add, collections::increment_by_float).of_floats(),
    command("HDEL", -3, Change, collections::remove),
    command("HGET", 3, Read, collections::get),
    command("HMGET", -3, Read, collections::get_many),
    command("HGETALL", 2, Read, collections::all),
    command("HKEYS", 2, Read, collections::all),
    command("HVALS", 2, Read, collections::all),
    command("HEXISTS", 3, Read, collections::has),
    command("HLEN", 2, Read, collections::count),
    command("HSTRLEN", 3, Read, collections::length),
    command("HSCAN", -3, Read, collections::scan).noting("one page has all"),
    command("SADD", -3, Add, collections::put_members),
    command("SREM", -3, Change, collections::remove),
    command("SMEMBERS", 2, Read, collections::all),
    command("SISMEMBER", 3, Read, collections::has),
    command("SMISMEMBER", -3, Read, collections::has_many),
    command("SCARD", 2, Read, collections::count),
    command("SSCAN", -3, Read, collections::scan).noting("one page has all"),
];

/// It is not among [`COMMANDS`], because its key is not its first word.
pub(super) static MEMORY_USAGE: Command =
    Command { feature: Some(Feature::MemoryUsage), ..command("MEMORY|USAGE", -2, Read, usage) };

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
    const fn needing(self, allowance: Allowance) -> Command {
        Command { needs: Some(allowance), ..self }
    }

    const fn noting(self, note: &'static str) -> Command {
        Command { note, ..self }
    }

    const fn of_floats(self) -> Command {
        Command {
            feature: Some(Feature::FloatCounts),
            ..self.needing(Counters).noting("17 decimal places, within ±2^53")
        }
    }

    const fn of(self, keys: Keys) -> Command {
        Command { keys, ..self }
    }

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

    /// The place of its last key among its words, and the step between keys, as `COMMAND` says them.
    pub fn key_range(&self) -> (i64, i64) {
        match self.keys {
            Keys::First => (1, 1),
            Keys::Counted | Keys::Listed => (-1, 1),
            Keys::Pairs => (-1, 2),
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
        self.needs.or((self.name == "SET" && strings::has_condition(words)).then_some(Conditions))
    }

    /// Whether two of them that run at different owners could give replies that contradict each other.
    pub(super) fn is_ordered(&self, words: &[Bytes]) -> bool {
        matches!(self.access, Change | Add) || self.needs_for(words).is_some()
    }

    pub(super) fn may_grow(&self) -> bool {
        matches!(self.access, Add | Replace)
    }

    /// Whether its reply can be as large as the key.
    pub(super) fn returns_value(&self, words: &[Bytes]) -> bool {
        self.access == Read || self.name.starts_with("GET") || (self.name == "SET" && strings::has_get(words))
    }

    pub(super) fn run(&self, draft: &mut Draft, words: &[Bytes]) -> Frame {
        draft.is_new = draft.value.is_none();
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
            Combine::First => replies.into_iter().next().unwrap_or(Frame::Nil),
            Combine::Sum => Frame::count(replies.iter().filter(|reply| **reply == Frame::Integer(1)).count()),
            Combine::Array => Frame::Array(replies),
            Combine::Fixed(reply) => reply,
        }
    }
}

/// The number that `text` spells in the only way that Redis accepts.
pub fn integer(text: &[u8]) -> Option<i64> {
    let is_plain = matches!(text, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]) && text.len() <= 20;
    str::from_utf8(text).ok().filter(|_| is_plain)?.parse().ok()
}

const NO_FLOAT: &str = "value is not a valid float";
const NO_NUMBER: &str = "value is not an integer or out of range";

pub(super) fn number(word: &[u8]) -> Result<i64, Frame> {
    integer(word).ok_or_else(|| Frame::error(NO_NUMBER))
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
    const STATE_BYTES: usize = 109;
    const FIELD_BYTES: usize = 67;
    for option in words.chunks(2) {
        match option {
            [name, count] if name.eq_ignore_ascii_case(b"SAMPLES") && number(count)? >= 0 => {}
            _ => return Err(Frame::syntax_error()),
        }
    }
    let bytes = draft.value.as_ref().map(|value| STATE_BYTES + FIELD_BYTES * value.fields.len() + value.size());
    Ok(bytes.map_or(Frame::Nil, Frame::count))
}

fn type_of(draft: &mut Draft, _: &str, _: &[Bytes]) -> Result<Frame, Frame> {
    Ok(Frame::Status(draft.value.as_ref().map_or("none", |value| value.kind.name()).into()))
}
