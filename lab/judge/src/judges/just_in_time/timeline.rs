//! The operations of a register in the order of their ends, with the operations that are pending at
//! each end.
//! All values that nobody reads or expects count as one, because no answer tells them apart.

use foldhash::{HashMap, HashMapExt, HashSet};

use crate::judges::account::{Key, NEVER, OpKind, Operation, Seen, Value};

/// How many known operations may be pending at once. Each has a bit.
const SLOTS: usize = 128;

/// Stands for all values that nobody reads or expects.
const OTHER: u32 = u32::MAX;

/// What an operation does to a register. States are numbers of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Effect {
    Sees(u32),
    Differs(u32),
    Write(u32),
    Swap(u32, u32),
}

impl Effect {
    /// Whether it can take effect in `state` without changing it.
    pub(super) fn is_idle_in(self, state: u32) -> bool {
        match self {
            Self::Sees(value) | Self::Write(value) => value == state,
            Self::Differs(value) => value != state,
            Self::Swap(..) => false,
        }
    }

    /// The state that it makes of `state`. `None` if it is impossible there, or only observes.
    pub(super) fn after(self, state: u32) -> Option<u32> {
        match self {
            Self::Write(value) => Some(value),
            Self::Swap(from, to) => (from == state).then_some(to),
            Self::Sees(_) | Self::Differs(_) => None,
        }
    }

    pub(super) fn is_write(self) -> bool {
        matches!(self, Self::Write(_))
    }

    pub(super) fn has_effect(self) -> bool {
        matches!(self, Self::Write(_) | Self::Swap(..))
    }

    fn from_did(did: &OpKind, number: impl Fn(Value) -> u32) -> Option<Self> {
        Some(match did {
            OpKind::Read(Seen::One(value)) => Self::Sees(number(*value)),
            OpKind::Differs(value) => Self::Differs(number(*value)),
            OpKind::Write(value) => Self::Write(number(*value)),
            OpKind::Swap { from, to } if from == to => Self::Sees(number(*from)),
            OpKind::Swap { from, to } => Self::Swap(number(*from), number(*to)),
            _ => return None,
        })
    }
}

/// A known operation that has begun and not ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pending {
    pub(super) slot: u8,
    pub(super) place: usize,
    pub(super) end: i64,
    pub(super) effect: Effect,
}

impl Pending {
    pub(super) fn bit(&self) -> u128 {
        1 << self.slot
    }
}

/// The end of a known operation, with what is pending then.
#[derive(Debug)]
pub(super) struct Step {
    /// The operation that ends.
    pub(super) goal: Pending,
    /// The operations that began since the step before.
    pub(super) begun: Vec<Pending>,
    /// All pending operations, `goal` included, in the order of their ends.
    pub(super) pending: Vec<Pending>,
    /// The bits of the writes among `pending`.
    pub(super) writes: u128,
}

/// Operations of unknown outcome with the same effect, in the order of their starts.
#[derive(Debug)]
pub(super) struct Class {
    pub(super) effect: Effect,
    /// For each operation the first step at which it may take effect, and its place.
    pub(super) members: Vec<(usize, usize)>,
}

#[derive(Debug)]
pub(super) struct Timeline {
    pub(super) initial: u32,
    pub(super) steps: Vec<Step>,
    pub(super) classes: Vec<Class>,
}

impl Timeline {
    /// Builds the timeline. `None` if there are operations that no register has, or too many at
    /// once.
    pub(super) fn new(key: &Key) -> Option<Self> {
        let observed = observed(&key.operations);
        let number = |value: Value| if observed.contains(&value) { value.0 } else { OTHER };
        let mut events = Vec::new();
        for (place, operation) in key.operations.iter().enumerate() {
            if operation.did == OpKind::Read(Seen::Anything) {
                continue;
            }
            let effect = Effect::from_did(&operation.did, number)?;
            events.push((operation.start, false, place, effect, operation.end));
            if operation.is_known() {
                events.push((operation.end, true, place, effect, operation.end));
            }
        }
        // An operation that begins when another ends is concurrent with it, so starts come first.
        events.sort_unstable_by_key(|(time, is_end, place, ..)| (*time, *is_end, *place));
        let mut timeline = Self { initial: number(key.initial), steps: Vec::new(), classes: Vec::new() };
        let (mut classes, mut pending, mut begun) = (HashMap::new(), Vec::new(), Vec::new());
        for (_, is_end, place, effect, end) in events {
            if is_end {
                timeline.end(place, &mut pending, std::mem::take(&mut begun))?;
            } else if end < NEVER {
                let next = Pending { slot: free_slot(&pending)?, place, end, effect };
                pending.insert(pending.partition_point(|other: &Pending| other.end <= end), next);
                begun.push(next);
            } else if effect.has_effect() {
                timeline.add_unknown(&mut classes, effect, place);
            }
        }
        Some(timeline)
    }

    fn end(&mut self, place: usize, pending: &mut Vec<Pending>, begun: Vec<Pending>) -> Option<()> {
        let at = pending.iter().position(|other| other.place == place)?;
        let writes = pending.iter().filter(|other| other.effect.is_write()).map(Pending::bit).sum();
        let goal = *pending.get(at)?;
        self.steps.push(Step { goal, begun, pending: pending.clone(), writes });
        pending.remove(at);
        Some(())
    }

    fn add_unknown(&mut self, classes: &mut HashMap<Effect, usize>, effect: Effect, place: usize) {
        let class = *classes.entry(effect).or_insert(self.classes.len());
        if class == self.classes.len() {
            self.classes.push(Class { effect, members: Vec::new() });
        }
        let from = self.steps.len();
        self.classes.get_mut(class).into_iter().for_each(|class| class.members.push((from, place)));
    }
}

fn free_slot(pending: &[Pending]) -> Option<u8> {
    let taken: u128 = pending.iter().map(Pending::bit).sum();
    u8::try_from(taken.trailing_ones()).ok().filter(|slot| usize::from(*slot) < SLOTS)
}

fn observed(operations: &[Operation]) -> HashSet<Value> {
    let value = |operation: &Operation| match operation.did {
        OpKind::Read(Seen::One(value)) | OpKind::Swap { from: value, .. } | OpKind::Differs(value) => Some(value),
        _ => None,
    };
    operations.iter().filter_map(value).collect()
}
