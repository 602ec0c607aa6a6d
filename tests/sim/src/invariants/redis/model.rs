//! One key of a single Redis server, with the few commands that the clients of the simulator send.
//! It shares no code with the commands of core. Besides the value, it keeps what a transaction has done to it.

use std::collections::BTreeMap;

use bytes::Bytes;
use driftkv_core::map::Content;
use driftkv_core::redis::{Command, Frame, Script, Step, Transaction, Type, Value};

/// The transaction with these commands, which leave out their key. Example: `INCRBY 4; PEXPIRE 90 NX`.
pub fn transaction(text: &str) -> Transaction {
    let step = |text: &str| {
        let words = text.split_whitespace().map(|word| Bytes::from(word.to_owned()));
        match text.starts_with("EVAL") {
            true => Step::Script(Script { text: Bytes::new(), key_count: 1, arguments: words.skip(1).collect() }),
            false => command(words),
        }
    };
    Transaction { steps: text.split(';').map(step).collect(), watched: None }
}

fn command(mut words: impl Iterator<Item = Bytes>) -> Step {
    let command = words.next().and_then(|name| Command::find(&name)).expect("a known command");
    Step::Command(command, words.collect())
}

/// A simulated script calls the one command in its arguments, as in `EVAL SET key v`. This returns that command.
pub fn without_script(step: Step) -> Step {
    let Step::Script(Script { mut arguments, .. }) = step else { return step };
    arguments.remove(1);
    command(arguments.into_iter())
}

/// The number that these bytes spell, if any.
pub fn number(text: &[u8]) -> Option<i64> {
    str::from_utf8(text).ok()?.parse().ok()
}

/// A key after a transaction.
#[derive(Clone, Debug, Default)]
pub struct Model {
    /// `None` if the key is missing.
    pub value: Option<Value>,
    /// Of an error, only the first word.
    pub replies: Vec<Frame>,
    /// Whether all that the transaction found is gone.
    pub is_cleared: bool,
    /// The names that it has removed or overwritten.
    pub removed: Vec<Bytes>,
    /// The fields and increments that it has written, and has not removed again.
    pub added: Vec<(Bytes, Content)>,
    /// Whether it has chosen a time to live, or chosen to have none.
    pub has_chosen_expiry: bool,
    wall_ms: u64,
    /// The names under which a node has stored the elements that the transaction pushes.
    names: BTreeMap<Bytes, Bytes>,
}

impl Model {
    /// Runs the steps on `value`, while the clock shows `wall_ms`.
    pub fn run(value: Option<Value>, steps: &[Step], wall_ms: u64) -> Model {
        Model::run_as_stored(value, steps, wall_ms, BTreeMap::new())
    }

    /// The same, but a pushed element takes its name from `names`, if that puts it at the right end of its list.
    pub fn run_as_stored(value: Option<Value>, steps: &[Step], wall_ms: u64, names: BTreeMap<Bytes, Bytes>) -> Model {
        let mut model = Model { value, wall_ms, names, ..Model::default() };
        for step in steps {
            let Step::Command(command, words) = step else { unreachable!("clients send only commands") };
            let reply = model.command(command.name, words).unwrap_or_else(|kind| Frame::Error(kind.into()));
            model.replies.push(reply);
        }
        model
    }

    /// Whether the transaction has done nothing to the key.
    pub fn is_idle(&self) -> bool {
        !self.is_cleared && !self.has_chosen_expiry && self.removed.is_empty() && self.added.is_empty()
    }

    /// Whether a client that hears these replies has heard the right ones.
    pub fn has_replies(&self, replies: &[Frame]) -> bool {
        let is_same = |(own, other): (&Frame, &Frame)| match (own, other) {
            (Frame::Error(kind), Frame::Error(text)) => text.starts_with(kind),
            _ => own == other,
        };
        self.replies.len() == replies.len() && self.replies.iter().zip(replies).all(is_same)
    }

    fn command(&mut self, command: &str, words: &[Bytes]) -> Result<Frame, &'static str> {
        let (exists, expires) = (self.value.is_some(), self.expires_ms().is_some());
        let is_done = match (command, words) {
            ("SET", [_, option, ..]) if option == "NX" && exists => return Ok(Frame::Nil),
            ("SET", [value, options @ ..]) => return self.set(value, options),
            ("INCRBY", [amount]) => return self.add(Type::String, &Bytes::new(), amount),
            ("HINCRBY", [name, amount]) => return self.add(Type::Hash, name, amount),
            ("HSET", [name, value]) => self.put(Type::Hash, name, value)?,
            ("SADD", [name]) => self.put(Type::Set, name, &Bytes::new())?,
            ("HDEL", [name]) => self.remove(Type::Hash, name)?,
            ("SREM", [name]) => self.remove(Type::Set, name)?,
            ("ZADD", [score, name]) => self.put(Type::SortedSet, name, score)?,
            ("ZREM", [name]) => self.remove(Type::SortedSet, name)?,
            ("ZPOPMIN", []) => return self.pop_lowest(),
            ("LPUSH" | "RPUSH", [element]) => return self.push(command == "LPUSH", element),
            ("LPOP" | "RPOP", []) => return self.pop(command == "LPOP"),
            ("DEL", []) => {
                self.clear();
                exists
            }
            ("PERSIST", []) => self.expire(None) && expires,
            ("PEXPIRE" | "PEXPIREAT", [_, option]) if option == "NX" && expires => false,
            ("PEXPIRE" | "PEXPIREAT", [time, ..]) => self.expire(Some(self.deadline(command.as_bytes(), time))),
            _ => unreachable!("the model lacks {command} {words:?}"),
        };
        Ok(Frame::Integer(is_done.into()))
    }

    fn set(&mut self, value: &Bytes, options: &[Bytes]) -> Result<Frame, &'static str> {
        let keeps_ttl = options.last().is_some_and(|option| option == "KEEPTTL");
        let expires_ms = match options {
            [.., unit, time] => Some(self.deadline(unit, time)),
            _ => self.expires_ms().filter(|_| keeps_ttl),
        };
        let is_anew = !keeps_ttl || self.field(Type::String, &Bytes::new()).is_err();
        if is_anew {
            self.clear();
        }
        self.put(Type::String, &Bytes::new(), value)?;
        if is_anew {
            self.expire(expires_ms);
        }
        Ok(Frame::OK)
    }

    fn push(&mut self, is_left: bool, element: &Bytes) -> Result<Frame, &'static str> {
        let end = self.end(is_left)?.map(|(name, _)| name);
        let is_beyond = |name: &&Bytes| end.as_ref().is_none_or(|end| if is_left { *name < end } else { *name > end });
        let number = end.as_ref().and_then(|end| end.first_chunk()).map_or(1 << 127, |end| u128::from_be_bytes(*end));
        let own = Bytes::copy_from_slice(&if is_left { number - 1 } else { number + 1 }.to_be_bytes());
        let name = self.names.get(element).filter(is_beyond).cloned().unwrap_or(own);
        self.store(Type::List, &name, element.clone(), Content::Value(element.clone()));
        Ok(Frame::count(self.value.as_ref().map_or(0, |list| list.fields.len())))
    }

    fn pop(&mut self, is_left: bool) -> Result<Frame, &'static str> {
        let Some((name, element)) = self.end(is_left)? else { return Ok(Frame::Nil) };
        self.remove(Type::List, &name).map(|_| Frame::Bulk(element))
    }

    /// The name and the element at one end of the list.
    fn end(&self, is_left: bool) -> Result<Option<(Bytes, Bytes)>, &'static str> {
        self.field(Type::List, &Bytes::new())?;
        let mut all = self.value.iter().flat_map(|list| list.fields.iter());
        Ok(if is_left { all.next() } else { all.next_back() }.map(|(name, element)| (name.clone(), element.clone())))
    }

    fn pop_lowest(&mut self) -> Result<Frame, &'static str> {
        self.field(Type::SortedSet, &Bytes::new())?;
        let lowest = self.value.iter().flat_map(|it| it.fields.iter()).min_by_key(|(_, score)| number(score));
        let Some((name, score)) = lowest.map(|(name, score)| (name.clone(), score.clone())) else {
            return Ok(Frame::Array(Vec::new()));
        };
        self.remove(Type::SortedSet, &name).map(|_| Frame::Array(vec![Frame::Bulk(name), Frame::Double(score)]))
    }

    /// Returns whether the name is new.
    fn put(&mut self, kind: Type, name: &Bytes, value: &Bytes) -> Result<bool, &'static str> {
        let is_new = self.field(kind, name)?.is_none();
        self.forget(name);
        self.store(kind, name, value.clone(), Content::Value(value.clone()));
        Ok(is_new)
    }

    fn add(&mut self, kind: Type, name: &Bytes, amount: &Bytes) -> Result<Frame, &'static str> {
        let count = self.field(kind, name)?.map_or(Some(0), |field| number(field)).ok_or("ERR")?;
        let amount = number(amount).ok_or("ERR")?;
        self.store(kind, name, (count + amount).to_string().into(), Content::Count(amount));
        Ok(Frame::Integer(count + amount))
    }

    /// Returns whether the name was there.
    fn remove(&mut self, kind: Type, name: &Bytes) -> Result<bool, &'static str> {
        if self.field(kind, name)?.is_none() {
            return Ok(false);
        }
        self.forget(name);
        if self.value.as_ref().is_some_and(|value| value.fields.is_empty()) {
            self.clear();
        }
        Ok(true)
    }

    /// Returns whether the key existed.
    fn expire(&mut self, expires_ms: Option<u64>) -> bool {
        let Some(value) = &mut self.value else { return false };
        (value.expires_ms, self.has_chosen_expiry) = (expires_ms, true);
        if expires_ms.is_some_and(|at_ms| at_ms <= self.wall_ms) {
            self.clear();
        }
        true
    }

    fn clear(&mut self) {
        (self.value, self.added, self.is_cleared, self.has_chosen_expiry) = (None, Vec::new(), true, false);
    }

    fn store(&mut self, kind: Type, name: &Bytes, field: Bytes, content: Content) {
        let value = self.value.get_or_insert_with(|| Value::new(kind, BTreeMap::new(), None));
        value.fields.insert(name.clone(), field);
        self.added.push((name.clone(), content));
    }

    fn forget(&mut self, name: &Bytes) {
        self.value.iter_mut().for_each(|value| _ = value.fields.remove(name));
        self.added.retain(|(other, _)| other != name);
        self.removed.push(name.clone());
    }

    fn field(&self, kind: Type, name: &Bytes) -> Result<Option<&Bytes>, &'static str> {
        match &self.value {
            Some(value) if value.kind != kind => Err("WRONGTYPE"),
            value => Ok(value.as_ref().and_then(|value| value.fields.get(name))),
        }
    }

    fn expires_ms(&self) -> Option<u64> {
        self.value.as_ref()?.expires_ms
    }

    /// `word` is the command or the option that `time` follows.
    fn deadline(&self, word: &[u8], time: &[u8]) -> u64 {
        let zero_ms = if word.ends_with(b"AT") { 0 } else { self.wall_ms };
        zero_ms + number(time).expect("clients send times as numbers").unsigned_abs()
    }
}
