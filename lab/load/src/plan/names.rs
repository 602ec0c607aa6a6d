//! Chooses the counter or member that an operation on a map changes.
//! Invariant: no two changes of a key look alike, so a read shows how often each one counts. Each
//! member has the name of its operation. Increment n of worker w is number `n * workers + w` of its
//! key, so workers share counters without knowing of each other.

use std::collections::{HashMap, VecDeque};
use std::fmt;

use driftkv_judge::history::{self, INCREMENTS_MAX};

use super::{Action, ValueId};

/// A name in a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name {
    /// A counter, by its number in the map.
    Counter(u64),
    /// A member, by the operation that adds it.
    Member(ValueId),
}

/// What an operation changes in its map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// The counter or member.
    pub name: Name,
    /// What an increment adds. It is a power of 4.
    pub amount: Option<i64>,
}

/// What one worker has done to each key.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    keys: HashMap<u64, Used>,
}

#[derive(Clone, Debug, Default)]
struct Used {
    increments: u64,
    /// The names that the worker has changed and not removed since, the oldest first.
    live: VecDeque<Name>,
}

impl Names {
    /// The change of the operation `id`, or `None` if `action` changes no map. A remove takes the
    /// worker's oldest name. If it has none, it removes a name that nobody adds.
    pub(super) fn next(&mut self, action: Action, key: u64, id: ValueId, workers: u32) -> Option<Change> {
        let own = Change { name: Name::Member(id), amount: None };
        let change = match action {
            Action::Get | Action::Put | Action::Delete | Action::Rmw => return None,
            Action::Remove => {
                let oldest = self.keys.get_mut(&key).and_then(|used| used.live.pop_front());
                return Some(Change { name: oldest.unwrap_or(own.name), ..own });
            }
            Action::Add => own,
            Action::Count => {
                let used = self.keys.entry(key).or_default();
                let number = ValueId { counter: used.increments, ..id }.seq(workers);
                used.increments += 1;
                let (counter, digit) = (number / u64::from(INCREMENTS_MAX), number % u64::from(INCREMENTS_MAX));
                Change { name: Name::Counter(counter), amount: Some(1 << (2 * digit)) }
            }
        };
        let live = &mut self.keys.entry(key).or_default().live;
        if live.back() != Some(&change.name) {
            live.push_back(change.name);
        }
        Some(change)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Counter(number) => write!(out, "c{number}"),
            Self::Member(id) => id.fmt(out),
        }
    }
}

impl From<Change> for history::Change {
    fn from(Change { name, amount }: Change) -> Self {
        Self { name: name.to_string(), amount }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeSet;

    use crate::plan::{Action, Mix, Pace, Plan, Request, Until, Workload, Writes, in_order, lines};

    fn plan(mix: &str, writes: Writes) -> Plan {
        let workload = Workload { keys: 3, workers: 5, mix: mix.parse().unwrap(), writes, ..Workload::default() };
        Plan { seed: 1, workload, pace: Pace::Closed { until: Until::Ops(9) }, request: Request::default() }
    }

    #[test]
    fn no_two_changes_look_alike_and_removes_take_what_the_worker_has_changed() {
        let (mut changes, mut own, mut hits) = (BTreeSet::new(), BTreeSet::new(), 0);
        for op in in_order(&plan("count=3,add=1,remove=1", Writes::Context), 3).take(5_000) {
            let change = op.change.unwrap();
            let name = (op.key, change.name.to_string());
            if op.action == Action::Remove {
                hits += u32::from(own.contains(&(op.id.worker, name)));
                continue;
            }
            assert!(change.amount.is_none_or(|amount| amount <= 1 << 50));
            assert!(changes.insert((name.clone(), change.amount)), "{op:?}");
            own.insert((op.id.worker, name));
        }
        assert!(hits > 800, "{hits} of about 1,000 removes");
    }

    #[test]
    fn a_plan_without_maps_says_nothing_of_them() {
        let text: String = lines(&plan("get=1,put=1", Writes::Context), 3).collect();
        assert!(!text.contains("count") && !text.contains("change"), "{text}");
        let old: Mix = serde_json::from_str(r#"{"get":1,"put":1,"delete":0,"rmw":0}"#).unwrap();
        assert_eq!(old, Mix::gets_and_puts(1, 1));
        assert!(lines(&plan("count=1", Writes::Context), 3).skip(1).all(|line| line.contains("\"amount\":")));
    }

    #[test]
    fn maps_and_values_do_not_mix_and_a_union_has_only_members() {
        let wrong = |mix, writes| plan(mix, writes).check().err().map(|error| error.field);
        assert_eq!(wrong("put=1,count=1", Writes::Context), Some("mix"));
        assert_eq!(wrong("add=1,count=1", Writes::Union), Some("writes"));
        assert_eq!(wrong("get=1,put=1", Writes::Union), Some("writes"));
        assert_eq!(wrong("get=1,add=1,remove=1", Writes::Union), None);
    }
}
