//! The operations that show a finding, and the finding in words. A witness names the value that is
//! wrong, and the write that did the damage.

use foldhash::HashMap;

use super::Property;
use super::measures::Example;
use crate::judges::account::{CheckedHistory, Key, OpKind, Operation, Seen, Value};
use crate::judges::linearizable::{Shown, shown};
use crate::judges::sessions::{Guarantee, Sessions, Violation};
use crate::judges::staleness::{Revived, Stale, StaleRead, Staleness, Strange, Wrong};

/// How many examples of each kind are kept.
const EXAMPLES_MAX: usize = 3;
/// How many writes of returned values are shown beside a stale read.
const WRITES_MAX: usize = 2;

/// What is known of a run.
pub(super) struct Witnesses<'a> {
    /// The keys that were judged, and the names of all values.
    pub(super) account: &'a CheckedHistory,
    /// The keys with values of other runs.
    pub(super) shared: &'a [Key],
    /// The lines of refused writes.
    pub(super) refused: &'a HashMap<Value, u64>,
}

impl Witnesses<'_> {
    /// Reads that returned what they never should.
    pub(super) fn of_values(&self, staleness: &Staleness) -> Vec<Example> {
        let strange = staleness.strange.iter().take(EXAMPLES_MAX).filter_map(|strange| self.strange(strange));
        strange.chain(staleness.revived_shown.iter().take(EXAMPLES_MAX).filter_map(|back| self.revived(back))).collect()
    }

    fn strange(&self, Strange { key, read, value, why }: &Strange) -> Option<Example> {
        let (key, name) = (self.key(key)?, self.account.names.name(*value));
        let damaged = name.strip_prefix("damaged ");
        let (written_to, write) =
            self.write(*value).map_or((None, None), |(key, write)| (Some(&key.name), Some(write)));
        let mut operations = shown(self.account, key, &[*read]);
        let why = match (why, damaged, self.refused.get(value), written_to) {
            (Wrong::Unwritten, Some(name), ..) => {
                format!("the read returned the value of {name} damaged: its bytes differ from what was written")
            }
            (Wrong::Unwritten, _, Some(line), _) => {
                format!("the read returned {name}, though the write of it was refused (line {line})")
            }
            (Wrong::Unwritten, _, _, Some(other)) => {
                operations.splice(0..0, write);
                format!("the read returned {name}, which was written to another key, {other}")
            }
            (Wrong::Unwritten, ..) => format!("the read returned {name}, which nobody wrote"),
            (Wrong::Early, ..) => {
                operations.extend(write);
                format!("the read returned {name}, though the write of it began only later")
            }
            (Wrong::Doubled, ..) => {
                operations.splice(0..0, write);
                format!("the read returned {name} more than once, though it was written once")
            }
            (Wrong::Misnamed, ..) => {
                operations.splice(0..0, write);
                format!("the read returned {name}, but with the request id of another write")
            }
        };
        Some(Example { property: Property::Written, key: key.name.clone(), why, operations })
    }

    fn revived(&self, Revived { key, write, by, gone, read }: &Revived) -> Option<Example> {
        let key = self.key(key)?;
        let [old, new] = [*write, *by].map(|place| self.name(key, place));
        let since = if gone.is_some() { ", and which an earlier read no longer returned" } else { "" };
        let why = format!("a replaced value is back: the read returned {old}, which {new} had replaced{since}");
        let places: Vec<usize> = [*write, *by].into_iter().chain(*gone).chain([*read]).collect();
        Some(self.example(Property::Fresh, key, why, &places))
    }

    /// Stale reads, each with the writes of what it returned and the first write that it misses.
    pub(super) fn of_stale(&self, stale: &Stale) -> Vec<Example> {
        stale.shown.iter().filter_map(|stale| self.stale(stale)).collect()
    }

    fn stale(&self, StaleRead { key, read, missed, behind, is_explained_once }: &StaleRead) -> Option<Example> {
        let key = self.key(key)?;
        let operation = key.operations.get(*read)?;
        let name = self.name(key, *missed);
        let age_ms = (operation.start - key.operations.get(*missed)?.end) as f64 / 1e6;
        let why = match is_explained_once {
            false => format!(
                "the read misses {behind} or more newer writes, the first of them, {name}, acknowledged {age_ms:.3} ms before"
            ),
            true => format!(
                "the read misses {name}, acknowledged {age_ms:.3} ms before; no delete is left to explain that, because each attempt takes effect at most once"
            ),
        };
        let returned = match &operation.did {
            OpKind::Read(Seen::Many(values)) => values.as_ref(),
            OpKind::Read(Seen::One(value)) => std::slice::from_ref(value),
            _ => &[],
        };
        let wrote = |operation: &Operation| written(operation).is_some_and(|value| returned.contains(&value));
        let writes = key.operations.iter().enumerate().filter(|(_, operation)| wrote(operation));
        let mut places: Vec<usize> = writes.map(|(place, _)| place).take(WRITES_MAX).chain([*missed]).collect();
        places.sort_by_key(|place| key.operations.get(*place).map(|operation| operation.start));
        places.push(*read);
        Some(self.example(Property::Fresh, key, why, &places))
    }

    /// Violations of the session guarantees.
    pub(super) fn of_sessions(&self, sessions: &Sessions) -> Vec<Example> {
        let kinds: [(Property, &str, &Guarantee); 5] = [
            (
                Property::ReadYourWrites,
                "read your writes violated: a session does not see its own acknowledged write",
                &sessions.read_your_writes,
            ),
            (
                Property::MonotonicReads,
                "monotonic reads violated: a session no longer sees a write that it saw before",
                &sessions.monotonic_reads,
            ),
            (
                Property::MonotonicForAll,
                "monotonic reads for all violated: a session does not see a write that another one saw before",
                &sessions.monotonic_for_all,
            ),
            (
                Property::MonotonicWrites,
                "monotonic writes violated: a session sees a write, but not what its writer had written before",
                &sessions.monotonic_writes,
            ),
            (
                Property::WritesFollowReads,
                "writes follow reads violated: a session sees a write, but not what its writer had read before",
                &sessions.writes_follow_reads,
            ),
        ];
        let of = |(property, message, guarantee): &(Property, &str, &Guarantee)| {
            let some = guarantee.shown.iter().take(EXAMPLES_MAX);
            some.filter_map(|violation| self.violation(*property, message, violation)).collect::<Vec<_>>()
        };
        kinds.iter().flat_map(of).collect()
    }

    fn violation(&self, property: Property, message: &str, violation: &Violation) -> Option<Example> {
        let Violation { key, read, missed, is_back, seen, beside } = violation;
        let key = self.key(key)?;
        let name = self.name(key, *missed);
        if *is_back {
            let why = format!("the read returned {name}, though an earlier read had found it replaced");
            let places: Vec<usize> = [Some(*missed), self.replaced_at(property, key, *read, *missed), Some(*read)]
                .into_iter()
                .flatten()
                .collect();
            return Some(self.example(property, key, why, &places));
        }
        let Some((other, there)) = beside else {
            let earlier = self.earlier_read(property, key, *read, *missed);
            let places: Vec<usize> = [Some(*missed), *seen, earlier, Some(*read)].into_iter().flatten().collect();
            return Some(self.example(property, key, format!("{message}. The read misses {name}"), &places));
        };
        let why =
            format!("{message}. The read misses {name}, though its session had seen the last one, of key {other}");
        let mut of_both = self.example(property, key, why, &[*missed, *read]);
        of_both.operations.extend(shown(self.account, self.key(other)?, &[*there]));
        Some(of_both)
    }

    /// The last read before `read` that did not return the write at `back`.
    fn replaced_at(&self, property: Property, key: &Key, read: usize, back: usize) -> Option<usize> {
        let (last, value) = (key.operations.get(read)?, written(key.operations.get(back)?)?);
        let is_without = |(_, earlier): &(usize, &Operation)| {
            let is_same = property == Property::MonotonicForAll || earlier.process == last.process;
            let is_without = matches!(&earlier.did, OpKind::Read(Seen::Many(values)) if !values.contains(&value));
            is_same && is_without && earlier.precedes(last)
        };
        let earlier = key.operations.iter().enumerate().filter(is_without);
        earlier.max_by_key(|(_, earlier)| earlier.end).map(|(place, _)| place)
    }

    /// The read that had returned the missed write, where that is the reason why it must be seen.
    fn earlier_read(&self, property: Property, key: &Key, read: usize, missed: usize) -> Option<usize> {
        let (last, value) = (key.operations.get(read)?, written(key.operations.get(missed)?)?);
        let is_it = |earlier: &Operation| {
            let is_same = property == Property::MonotonicForAll || earlier.process == last.process;
            let has_it = matches!(&earlier.did, OpKind::Read(Seen::Many(values)) if values.contains(&value));
            is_same && has_it && earlier.precedes(last)
        };
        let is_about_reads = matches!(property, Property::MonotonicReads | Property::MonotonicForAll);
        is_about_reads.then(|| key.operations.iter().position(is_it)).flatten()
    }

    fn example(&self, property: Property, key: &Key, why: String, places: &[usize]) -> Example {
        Example { property, key: key.name.clone(), why, operations: shown(self.account, key, places) }
    }

    fn key(&self, name: &str) -> Option<&Key> {
        // Keys are in the order of their names.
        let find = |keys: &'_ [Key]| keys.binary_search_by(|other| other.name.as_str().cmp(name)).ok();
        match find(&self.account.keys) {
            Some(place) => self.account.keys.get(place),
            None => self.shared.get(find(self.shared)?),
        }
    }

    /// The name of the write at `place`.
    fn name(&self, key: &Key, place: usize) -> &str {
        let value = key.operations.get(place).and_then(written);
        value.map_or("a write", |value| self.account.names.name(value))
    }

    /// The write of `value` and its key.
    fn write(&self, value: Value) -> Option<(&Key, Shown)> {
        let place = |key: &Key| key.operations.iter().position(|operation| written(operation) == Some(value));
        let mut keys = self.account.keys.iter().chain(self.shared);
        keys.find_map(|key| Some((key, shown(self.account, key, &[place(key)?]).pop()?)))
    }
}

fn written(operation: &Operation) -> Option<Value> {
    match &operation.did {
        OpKind::Replace { id: value, .. } | OpKind::Write(value) => Some(*value),
        _ => None,
    }
}
