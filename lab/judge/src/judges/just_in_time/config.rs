//! A configuration: the state of the register, and which of the pending operations have taken
//! effect.

use super::timeline::{Class, Effect, Step};

/// How many of the last operations are kept, to show how the state came about.
const LAST: usize = 5;

/// A configuration at some step. Among those with the same step and state, one that owes less and
/// has more left can do whatever another can.
#[derive(Clone, Debug)]
pub(super) struct Config {
    pub(super) state: u32,
    /// Bits of the pending operations that need not take effect any more. They did, or could have
    /// done so where nobody would notice.
    pub(super) free: u128,
    /// Bits of the pending operations that may still change the state.
    pub(super) left: u128,
    /// How many operations of each class of unknown outcome took effect.
    pub(super) used: Box<[u16]>,
    /// The last operations that changed the state, the newest last, as places plus one.
    last: [u32; LAST],
    /// Whether the operations that began before the end of this step are included.
    pub(super) has_begun: bool,
}

impl Config {
    pub(super) fn new(state: u32, classes: usize) -> Self {
        Self { state, free: 0, left: 0, used: vec![0; classes].into(), last: [0; LAST], has_begun: false }
    }

    /// The approximate memory use.
    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.used.len() * size_of::<u16>()
    }

    /// The configuration after the operation at `place` took effect. `held` is the bit of the
    /// ending write if this operation must not hide it.
    pub(super) fn after(&self, step: &Step, effect: Effect, state: u32, place: usize, held: u128) -> Self {
        let mut next = self.clone();
        next.state = state;
        if effect.is_write() {
            // Any other pending write may take effect right before this one, and nobody notices.
            next.free |= step.writes & next.left & !held;
        }
        next.last.rotate_left(1);
        next.last.last_mut().into_iter().for_each(|last| *last = u32::try_from(place + 1).unwrap_or(u32::MAX));
        next
    }

    /// Lets every pending operation take effect that changes nothing.
    pub(super) fn settle(&mut self, step: &Step, held: u128) {
        for pending in &step.pending {
            if pending.bit() & (self.free | held) == 0 && pending.effect.is_idle_in(self.state) {
                self.free |= pending.bit();
            }
        }
    }

    /// The place of the next operation of `class`, if it may take effect at step `at`.
    pub(super) fn next_of(&self, classes: &[Class], class: usize, at: usize) -> Option<usize> {
        let used = usize::from(*self.used.get(class)?);
        classes.get(class)?.members.get(used).filter(|(from, _)| *from <= at).map(|(_, place)| *place)
    }

    /// The places of the last operations that changed the state, the newest last.
    pub(super) fn last(&self) -> Vec<usize> {
        self.last.iter().filter_map(|last| last.checked_sub(1)).map(|place| place as usize).collect()
    }
}

/// The classes of unknown outcome that lead to one state: a write, if there is one, and swaps.
#[derive(Debug, Default)]
pub(super) struct Target {
    pub(super) write: Option<usize>,
    pub(super) swaps: Vec<usize>,
}

/// Whether `one` can do whatever `other` can. Both have the same step and state.
pub(super) fn covers<'a>(one: &Config, other: &Config, mut targets: impl Iterator<Item = &'a Target>) -> bool {
    let has_more = |one: u128, other: u128| one & other == other;
    let used = |config: &Config, class: usize| config.used.get(class).copied().map_or(0, i32::from);
    has_more(one.free, other.free)
        && has_more(one.left, other.left)
        && targets.all(|target| {
            // An unused write can replace a swap that is used up.
            let spare = target.write.map_or(0, |class| used(other, class) - used(one, class));
            let missing = target.swaps.iter().map(|class| (used(one, *class) - used(other, *class)).max(0));
            missing.sum::<i32>() <= spare
        })
}
