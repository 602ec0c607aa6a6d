//! Linearizability of any model, by search within a budget (Wing & Gong 1993, Lowe 2017).
//! A configuration is the set of operations that have taken effect, and the state. Configurations
//! that lead nowhere are remembered. The next operation can be any that started before the first
//! end among the remaining known operations.
//!
//! These rules keep the search small and change no verdict:
//! - A known operation that only observes takes effect as soon as it is possible. Moving it to the
//!   front of an order leaves the rest as it is. This does not hold for a write of the current
//!   value, because a later read may need it where it stood.
//! - Among operations of unknown outcome with the same effect, the one that started first comes
//!   first. They have no end, so they are interchangeable.
//! - An operation of unknown outcome that would change nothing does not come now. It may as well
//!   come later or never.
//! - Texts and sets only grow until something replaces them. A state that contradicts the next
//!   known reads is not entered.
//! - In registers without refused swaps, an operation of unknown outcome never takes effect if
//!   nobody reads or expects its value. With siblings it is not dropped, because it may have hidden
//!   a sibling.
//!
//! When no operation is pending, configurations differ only in their state and in operations of
//! unknown outcome. So the memory carries only the possible states across such a point.
//!
//! The witness (`Stuck`) shows where the longest order ends, with the first read that nothing then
//! explains, in at most ten operations. It explains the verdict; unlike the witness of `zones` it
//! is not a proof by itself.
//! Invariant: `Ordered` and `Impossible` are exact. A search that used up its budget gives up.

use std::time::Instant;

use super::account::{Key, NEVER, OpKind, Operation, Seen, Value};
use super::states::{Model, States};

mod config;

use config::Config;
use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

/// The memory that a remembered configuration takes besides its words.
const ENTRY_BYTES: usize = 48;

/// How a search for an order of all operations ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Searched {
    /// An order explains every answer.
    Ordered,
    /// No order explains every answer.
    Impossible(Stuck),
    /// The budget was used up first.
    GaveUp(Limit),
}

/// The part of the budget that was used up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The time.
    Time,
    /// The memory.
    Memory,
}

/// Where the longest order ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stuck {
    /// The number of operations in it.
    pub ordered: usize,
    /// Its last operations, by their places.
    pub last: Vec<usize>,
    /// The state after them.
    pub state: String,
    /// Operations that could come next by their times. Each is impossible here, or leads to a state
    /// that contradicts a later read. The first such read is among them.
    pub next: Vec<usize>,
}

/// How many operations `Stuck` names on either side of the end.
const SHOWN_MAX: usize = 5;

/// Searches for an order of `key`'s operations in which `model` explains all answers. `name` gives
/// the names of values.
pub fn check(
    key: &Key,
    model: Model,
    deadline: Instant,
    memory_bytes: usize,
    name: &dyn Fn(Value) -> String,
) -> Searched {
    let mut states = States::new(key, model);
    let state = states.initial(key);
    let mut search = Search {
        config: Config::new(key, model, state),
        states,
        visited: HashSet::new(),
        visited_bytes: 0,
        frames: Vec::new(),
        candidates: Vec::new(),
        stuck: None,
    };
    search.run(deadline, memory_bytes, name)
}

/// A choice in the search: where it was made, and what is left to try.
struct Frame {
    mark: config::Mark,
    /// Where its candidates begin on the stack of candidates. They reach to the top once those of
    /// later frames are gone.
    from: usize,
}

struct Search<'a> {
    config: Config<'a>,
    states: States,
    visited: HashSet<Box<[u64]>>,
    visited_bytes: usize,
    frames: Vec<Frame>,
    /// What may take effect next, and the state that it leads to.
    candidates: Vec<(config::Move, u32)>,
    stuck: Option<Stuck>,
}

impl Search<'_> {
    fn run(&mut self, deadline: Instant, memory_bytes: usize, name: &dyn Fn(Value) -> String) -> Searched {
        loop {
            // One step may look at thousands of candidates with a large state each. Reading the
            // clock is cheap beside it.
            if Instant::now() >= deadline {
                return Searched::GaveUp(Limit::Time);
            }
            if self.bytes() > memory_bytes {
                return Searched::GaveUp(Limit::Memory);
            }
            let from = self.candidates.len();
            self.config.observe(&mut self.states, &mut self.candidates);
            if self.config.is_done() {
                return Searched::Ordered;
            }
            match self.candidates.len() - from {
                0 => self.note_stuck(name),
                1 => {
                    // There is no choice here. Going back to the frame below undoes this step too.
                    self.advance();
                    continue;
                }
                _ if self.is_new() => self.frames.push(Frame { mark: self.config.mark(), from }),
                _ => self.candidates.truncate(from),
            }
            if !self.try_next() {
                return Searched::Impossible(self.stuck.take().unwrap_or_default());
            }
        }
    }

    /// The approximate memory use of what is remembered and of the current order.
    fn bytes(&self) -> usize {
        let candidates = self.candidates.len() * size_of::<(config::Move, u32)>();
        let way = self.frames.len() * size_of::<Frame>() + self.config.ordered() * size_of::<config::Move>();
        self.visited_bytes + self.states.bytes() + candidates + way
    }

    /// Goes back to the last choice that has candidates left, and takes one. Returns false if there
    /// is none.
    fn try_next(&mut self) -> bool {
        while let Some(frame) = self.frames.last() {
            self.config.back_to(&frame.mark);
            if self.candidates.len() > frame.from {
                return self.advance();
            }
            self.frames.pop();
        }
        // Steps before the first choice need not be undone.
        false
    }

    fn advance(&mut self) -> bool {
        self.candidates.pop().map(|(next, state)| self.config.apply(next, state)).is_some()
    }

    fn is_new(&mut self) -> bool {
        let words = self.config.words();
        let bytes = words.len() * size_of::<u64>() + ENTRY_BYTES;
        let is_new = self.visited.insert(words);
        self.visited_bytes += if is_new { bytes } else { 0 };
        is_new
    }

    fn note_stuck(&mut self, name: &dyn Fn(Value) -> String) {
        let ordered = self.config.ordered();
        if self.stuck.as_ref().is_none_or(|stuck| stuck.ordered < ordered) {
            let mut next = self.config.waiting(SHOWN_MAX);
            // Some of these operations are possible, but contradict a read that follows soon. Show
            // that read.
            if let Some(read) = self.config.next_read().filter(|read| !next.contains(read)) {
                next.truncate(SHOWN_MAX - 1);
                next.push(read);
            }
            let state = self.states.describe(self.config.state(), name);
            self.stuck = Some(Stuck { ordered, last: self.config.last(SHOWN_MAX), state, next });
        }
    }
}

/// Groups operations of unknown outcome by their effect, each group in the order of the starts.
fn groups(operations: &[Operation], model: Model) -> Vec<Vec<usize>> {
    let mut numbers: HashMap<&OpKind, usize> = HashMap::new();
    let mut groups: Vec<Vec<usize>> = Vec::new();
    let observed = observed(operations, model);
    let is_needed = |operation: &Operation| match (&operation.did, &observed) {
        (OpKind::Write(value) | OpKind::Swap { to: value, .. }, Some(observed)) => observed.contains(value),
        _ => true,
    };
    let mut unknown: Vec<(usize, &Operation)> = operations.iter().enumerate().collect();
    unknown.retain(|(_, operation)| operation.end >= NEVER && is_needed(operation));
    unknown.sort_by_key(|(_, operation)| operation.start);
    for (place, operation) in unknown {
        let number = *numbers.entry(&operation.did).or_insert(groups.len());
        match groups.get_mut(number) {
            Some(group) => group.push(place),
            None => groups.push(vec![place]),
        }
    }
    groups
}

/// The values of a register that somebody reads or expects. `None` if other values matter too.
fn observed(operations: &[Operation], model: Model) -> Option<HashSet<Value>> {
    let is_register = matches!(model, Model::Register | Model::CasRegister);
    let is_plain = is_register && !operations.iter().any(|operation| matches!(operation.did, OpKind::Differs(_)));
    let value = |operation: &Operation| match operation.did {
        OpKind::Read(Seen::One(value)) | OpKind::Swap { from: value, .. } => Some(value),
        _ => None,
    };
    is_plain.then(|| operations.iter().filter_map(value).collect())
}
