//! Finds the states that are worth a move. These are the states in which an operation that must be
//! over can take effect, and the states from which swaps of unknown outcome lead there.

use std::collections::BTreeMap;

use super::config::{Config, Target};
use super::timeline::{Class, Effect, Step};

#[derive(Debug, Default)]
pub(super) struct Needed {
    /// An operation needs the state to change, no matter to what.
    is_any: bool,
    by_way: Vec<u32>,
    at_once: Vec<u32>,
}

impl Needed {
    /// Finds the states that `config` needs at step `at`.
    pub(super) fn new(
        step: &Step,
        at: usize,
        config: &Config,
        classes: &[Class],
        targets: &BTreeMap<u32, Target>,
    ) -> Self {
        let mut needed = Self::default();
        for pending in &step.pending {
            let is_owed = config.free & pending.bit() == 0;
            match pending.effect {
                Effect::Sees(value) if is_owed => needed.by_way.push(value),
                Effect::Differs(_) if is_owed => needed.is_any = true,
                Effect::Swap(from, _) if config.left & pending.bit() != 0 => needed.by_way.push(from),
                _ => {}
            }
        }
        needed.by_way.sort_unstable();
        needed.by_way.dedup();
        needed.at_once.clone_from(&needed.by_way);
        if !needed.is_any {
            // A write followed by a swap achieves no more than a write of the swap's new value, if
            // there is one.
            let has_write =
                |target: &Target| target.write.is_some_and(|class| config.next_of(classes, class, at).is_some());
            let is_left = |class: usize| config.next_of(classes, class, at).is_some();
            widen(&mut needed.by_way, classes, targets, is_left, |_| false);
            widen(&mut needed.at_once, classes, targets, is_left, has_write);
        }
        needed
    }

    /// Whether `state` is worth a known write, or a swap of unknown outcome.
    pub(super) fn is_by_way(&self, state: u32) -> bool {
        self.is_any || self.by_way.contains(&state)
    }

    /// Whether `state` is worth a write of unknown outcome.
    pub(super) fn is_at_once(&self, state: u32) -> bool {
        self.is_any || self.at_once.contains(&state)
    }
}

/// Adds the states from which unused swaps lead to `states`. Leaves out swaps to a state that
/// `is_direct`.
fn widen(
    states: &mut Vec<u32>,
    classes: &[Class],
    targets: &BTreeMap<u32, Target>,
    is_left: impl Fn(usize) -> bool,
    is_direct: impl Fn(&Target) -> bool,
) {
    let mut place = 0;
    while let Some(state) = states.get(place).copied() {
        place += 1;
        let Some(target) = targets.get(&state).filter(|target| !is_direct(target)) else { continue };
        for class in target.swaps.iter().copied().filter(|class| is_left(*class)) {
            if let Some(Effect::Swap(from, _)) = classes.get(class).map(|class| class.effect)
                && !states.contains(&from)
            {
                states.push(from);
            }
        }
    }
}
