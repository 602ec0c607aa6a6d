//! What is judged: the operations of each key, with their intervals and effects, whatever tool
//! recorded them.
//! Times are on one scale without a unit, and intervals are closed. `a` precedes `b` only if `a`
//! ended before `b` started; equal stamps are concurrent.
//! Invariant: operations that certainly had no effect are not here, and neither are reads without
//! an answer.

use foldhash::fast::RandomState;
use foldhash::{HashMap, HashMapExt};
use indexmap::IndexSet;
use serde::Serialize;

/// Before everything else: the time at which the initial value was written.
pub const BEFORE_ALL: i64 = i64::MIN / 8;
/// After everything else: the end of a write of unknown outcome, which may still take effect.
pub const NEVER: i64 = i64::MAX / 8;
/// The furthest that a recorded time may be from zero. Sums then stay between the two constants
/// above.
pub const TIME_MAX: i64 = i64::MAX / 32;

/// A value, by its number among the values of a history. In the append model it is a node of the
/// key's `Texts`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Value(pub u32);

/// The first symbol that stands for a value of a list. Smaller ones are characters of a text.
pub const LIST_SYMBOLS: u32 = 1 << 21;

/// No value: the key was never written, or the text is empty.
pub const NIL: Value = Value(0);

/// What a read returned.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Seen {
    /// The answer is not known, so it agrees with everything.
    Anything,
    /// One value.
    One(Value),
    /// A set of values, in ascending order and without duplicates.
    Many(Box<[Value]>),
}

/// What an operation does.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum OpKind {
    /// Reads the key.
    Read(Seen),
    /// Replaces any value.
    Write(Value),
    /// Replaces `from` by `to`, and does nothing if another value is there.
    Swap {
        /// The expected value.
        from: Value,
        /// The new value.
        to: Value,
    },
    /// A compare-and-set that was refused because another value than this one was there.
    Differs(Value),
    /// Appends symbols.
    Append(Box<[u32]>),
    /// Adds an element to a set.
    Add(Value),
    /// Puts a value or a tombstone in the place of siblings.
    Replace {
        /// The name of the write. A tombstone has one too, though no read shows it.
        id: Value,
        /// Whether it is a tombstone.
        is_delete: bool,
        /// What it replaces.
        covers: Covers,
    },
}

/// What a write replaces.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Covers {
    /// What the writer had seen, in ascending order.
    These(Box<[Value]>),
    /// Everything that is there.
    Everything,
}

/// What may be wrong with a value in an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Odd {
    /// The answer has the value of one write more than once.
    Doubled,
    /// The answer says that another request wrote it.
    Misnamed,
}

impl Key {
    /// Whether the write that made `value` was sent more than once.
    pub fn is_repeated(&self, value: Value) -> bool {
        self.attempts(value) > 1
    }

    /// How often the write that made `value` was sent.
    pub fn attempts(&self, value: Value) -> u32 {
        let place = self.repeated.binary_search_by_key(&value, |(value, _)| *value);
        place.ok().and_then(|place| self.repeated.get(place)).map_or(1, |(_, attempts)| *attempts)
    }

    /// The moments at which a delete of everything may have removed all that was there, each by its
    /// earliest time. Every attempt has one. More than there are operations would explain nothing
    /// more.
    pub fn moments(&self, delete: Value, start: i64) -> impl Iterator<Item = i64> + use<> {
        let attempts = usize::try_from(self.attempts(delete)).unwrap_or(usize::MAX);
        std::iter::repeat_n(start, attempts.min(self.operations.len()))
    }
}

impl OpKind {
    /// Whether it never changes a state.
    pub fn only_observes(&self) -> bool {
        match self {
            Self::Read(_) | Self::Differs(_) => true,
            Self::Swap { from, to } => from == to,
            _ => false,
        }
    }
}

/// One operation of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The client process, or session, that did it.
    pub process: u32,
    /// Where it begins in its file: a line or a position.
    pub source: u64,
    /// It took effect at this time or later.
    pub start: i64,
    /// It took effect at this time or earlier; `NEVER` if the outcome is unknown.
    pub end: i64,
    /// What it did.
    pub did: OpKind,
}

impl Operation {
    /// Whether an answer says that it happened.
    pub fn is_known(&self) -> bool {
        self.end < NEVER
    }

    /// Whether it ended before `other` started.
    pub fn precedes(&self, other: &Self) -> bool {
        self.end < other.start
    }
}

/// The operations of one key.
#[derive(Clone, Debug, Default)]
pub struct Key {
    /// The name as recorded; empty if the history has only one key.
    pub name: String,
    /// The value at the beginning.
    pub initial: Value,
    /// In the set model, the elements at the beginning, in ascending order and without duplicates.
    /// A single element may stand in `initial` instead.
    pub initial_elements: Vec<Value>,
    /// The operations, in any order.
    pub operations: Vec<Operation>,
    /// The texts of the append model.
    pub texts: Texts,
    /// Values that were there before the history or that others wrote meanwhile, in ascending
    /// order.
    pub foreign: Vec<Value>,
    /// Writes that were sent more than once, in ascending order, each with the number of attempts.
    /// A late attempt may apply one of them again at any time.
    pub repeated: Vec<(Value, u32)>,
    /// Values that are wrong whoever wrote them, with the places of their reads in ascending order.
    pub odd: Vec<(usize, Value, Odd)>,
    /// Whether a write carried a context whose meaning the history does not say.
    pub has_unknown_contexts: bool,
}

/// Everything that is judged together.
#[derive(Clone, Debug, Default)]
pub struct CheckedHistory {
    /// The keys, in the order of their names.
    pub keys: Vec<Key>,
    /// The names of the values.
    pub names: Names,
}

/// Gives names numbers.
#[derive(Clone, Debug)]
pub struct Names {
    names: IndexSet<Box<str>, RandomState>,
}

impl Default for Names {
    fn default() -> Self {
        Self { names: IndexSet::from_iter(["nil".into()]) }
    }
}

impl Names {
    /// Returns the number of `name` and assigns one if it is new. `nil` is [`NIL`].
    pub fn value(&mut self, name: &str) -> Value {
        let number = self.names.get_index_of(name).unwrap_or_else(|| self.names.insert_full(name.into()).0);
        Value(u32::try_from(number).unwrap_or(u32::MAX))
    }

    /// The words for a symbol of a text, which is a character or a value of a list.
    pub fn symbol(&self, symbol: u32) -> String {
        match symbol.checked_sub(LIST_SYMBOLS) {
            Some(value) => format!("{} ", self.name(Value(value))),
            None => char::from_u32(symbol).unwrap_or('?').to_string(),
        }
    }

    /// The name of `value`.
    pub fn name(&self, value: Value) -> &str {
        self.names.get_index(value.0 as usize).map_or("?", |name| name)
    }
}

/// Stores texts as paths of a tree. Equal texts are the same node, and appending walks on from
/// there. Node 0 is the empty text.
#[derive(Clone, Debug)]
pub struct Texts {
    nodes: Vec<Node>,
    next: HashMap<(u32, u32), u32>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Node {
    parent: u32,
    /// The last symbol of the text.
    symbol: u32,
    /// The number of symbols.
    length: u32,
    /// A prefix of the text. It is so much shorter that any prefix is found in a logarithmic number
    /// of steps.
    jump: u32,
}

impl Default for Texts {
    fn default() -> Self {
        Self { nodes: vec![Node::default()], next: HashMap::new() }
    }
}

impl Texts {
    /// Returns the text `from` followed by `symbols`.
    pub fn append(&mut self, from: Value, symbols: &[u32]) -> Value {
        let mut node = from.0;
        for symbol in symbols {
            let fresh = u32::try_from(self.nodes.len()).unwrap_or(u32::MAX);
            let next = *self.next.entry((node, *symbol)).or_insert(fresh);
            if next == fresh {
                let (length, jump) = (self.length(node) + 1, self.jump_of(node));
                self.nodes.push(Node { parent: node, symbol: *symbol, length, jump });
            }
            node = next;
        }
        Value(node)
    }

    /// Like [`Texts::append`], but adds no text. `None` if the text is not there.
    pub fn find(&self, from: Value, symbols: &[u32]) -> Option<Value> {
        let next = |node: u32, symbol: &u32| self.next.get(&(node, *symbol)).copied();
        symbols.iter().try_fold(from.0, next).map(Value)
    }

    /// The symbols of `text`.
    pub fn symbols(&self, text: Value) -> Vec<u32> {
        let mut symbols = Vec::new();
        let mut node = text.0;
        while node != 0 {
            let Some(Node { parent, symbol, .. }) = self.nodes.get(node as usize) else { break };
            symbols.push(*symbol);
            node = *parent;
        }
        symbols.reverse();
        symbols
    }

    /// Whether `text` begins with `start`.
    pub fn begins_with(&self, text: Value, start: Value) -> bool {
        let (mut node, length) = (text.0, self.length(start.0));
        while let Some(Node { parent, jump, .. }) = self.nodes.get(node as usize).filter(|node| node.length > length) {
            node = if self.length(*jump) >= length { *jump } else { *parent };
        }
        node == start.0
    }

    /// The jump of a child of `node`. Two jumps of equal length become one of twice the length
    /// (Myers 1983).
    fn jump_of(&self, node: u32) -> u32 {
        let jump = |node: u32| self.nodes.get(node as usize).map_or(0, |node| node.jump);
        let (first, second) = (jump(node), jump(jump(node)));
        let is_equal = self.length(node) - self.length(first) == self.length(first) - self.length(second);
        if is_equal { second } else { node }
    }

    fn length(&self, node: u32) -> u32 {
        self.nodes.get(node as usize).map_or(0, |node| node.length)
    }

    /// Whether any text but the empty one exists.
    pub fn is_used(&self) -> bool {
        self.nodes.len() > 1
    }

    /// The approximate memory use.
    pub fn bytes(&self) -> usize {
        self.nodes.len() * 32
    }
}
