//! What one read may show of one counter or member.
//! A remove *can* have seen a change unless it ended before the change began. It *must* have seen a
//! change that was acknowledged before it began, if their quorums overlap.
//! Invariant: a finding that a correct store could explain is marked as uncertain.

use super::{Change, Name, Request, Witness};
use crate::history::Status;
use crate::judges::account::NEVER;
use crate::judges::promise::Promise;

/// The line of the final read, which has none. It overlaps with every write that any read does.
pub(super) const FINAL_LINE: u64 = 0;

/// What is wrong with a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wrong {
    /// It holds what nobody had sent, or counts an increment more often than it was sent.
    Unwritten,
    /// It misses an acknowledged change that no remove can have seen.
    Missed,
    /// It shows a change that was sent once and then removed.
    Revived,
    /// It counts a retried increment more than once. Only the final read must not.
    Twice,
}

/// Which requests may have no line, because the load client was killed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Gaps {
    /// Increments and additions.
    pub has_changes: bool,
    /// Removes.
    pub has_removes: bool,
}

/// A name, prepared for judging many reads.
pub(super) struct Rules<'a> {
    name: &'a Name,
    changes: Vec<Fate<'a>>,
    promise: &'a dyn Promise,
    gaps: Gaps,
}

/// What the removes mean for a change.
struct Fate<'a> {
    change: &'a Change,
    /// The start of the first remove that can have seen it.
    removable_from: i64,
    /// The first acknowledged remove that began after its acknowledgement.
    removed_by: Option<&'a Request>,
    /// The first of these that must have seen it.
    seen_by: Option<&'a Request>,
}

/// Something that is wrong with a read.
pub(super) struct Finding<'a> {
    pub(super) wrong: Wrong,
    /// Whether the quorums of its operations forbid it.
    pub(super) is_broken: bool,
    /// Whether the history proves it.
    pub(super) is_certain: bool,
    pub(super) change: Option<&'a Change>,
    name: &'a Name,
    remove: Option<&'a Request>,
    read: Request,
    count: i64,
}

impl<'a> Rules<'a> {
    pub(super) fn new(name: &'a Name, promise: &'a dyn Promise, gaps: Gaps) -> Self {
        let fate = |change: &'a Change| {
            let sent = &change.request;
            // An attempt that was given up may still take effect after a later one was answered.
            let can_see = name.removes.iter().filter(|remove| remove.attempts > 1 || remove.end >= sent.start);
            let later = || name.removes.iter().filter(|remove| remove.status == Status::Ok && remove.start > sent.end);
            let must_see = |remove: &&Request| {
                promise.finds_everything() && promise.overlaps(sent.line) && promise.overlaps(remove.line)
            };
            Fate {
                change,
                removable_from: can_see.map(|remove| remove.start).min().unwrap_or(NEVER),
                removed_by: later().min_by_key(|remove| remove.end),
                seen_by: later().filter(must_see).min_by_key(|remove| remove.end),
            }
        };
        Self { name, changes: name.changes.iter().map(fate).collect(), promise, gaps }
    }

    /// Reports what is wrong if `read` showed `count` for this name.
    pub(super) fn judge(&self, read: Request, count: i64, report: &mut impl FnMut(Finding<'a>)) {
        let name = self.name;
        let found =
            |wrong| Finding { wrong, is_broken: true, is_certain: true, change: None, name, remove: None, read, count };
        let explained = name.changes.iter().map(|change| change.times(count) * change.amount());
        if explained.fold(0, i64::saturating_add) != count {
            // The digits of such a count say nothing about the increments.
            let has_carry = |change: &Change| self.may_carry(change.digit) && (count >> (2 * change.digit + 2)) & 3 > 0;
            let is_certain = count < 0 || !(self.gaps.has_changes || name.changes.iter().any(has_carry));
            return report(Finding { is_certain, ..found(Wrong::Unwritten) });
        }
        let overlaps = read.line == FINAL_LINE || self.promise.overlaps(read.line);
        for Fate { change, removable_from, removed_by, seen_by } in &self.changes {
            let (sent, times) = (&change.request, change.times(count));
            let found = |wrong| {
                let has_carry = match wrong {
                    Wrong::Missed => self.may_carry(change.digit) && (count >> (2 * change.digit + 2)) & 3 > 0,
                    _ => change.digit.checked_sub(1).is_some_and(|below| self.may_carry(below)),
                };
                let is_certain = !(has_carry || wrong == Wrong::Missed && self.gaps.has_removes);
                Finding { change: Some(change), is_certain, ..found(wrong) }
            };
            let is_over = |remove: &&Request| remove.end < read.start;
            if times > self.times_max(sent, &read) {
                report(found(Wrong::Unwritten));
            } else if times > 1 {
                report(found(Wrong::Twice));
            } else if times == 0 && sent.status == Status::Ok && sent.end < read.start && *removable_from > read.end {
                report(Finding { is_broken: overlaps && self.promise.overlaps(sent.line), ..found(Wrong::Missed) });
            } else if times == 1 && sent.attempts == 1 && removed_by.filter(is_over).is_some() {
                let seen_by = seen_by.filter(is_over);
                let (is_broken, remove) = (overlaps && seen_by.is_some(), seen_by.or(*removed_by));
                report(Finding { is_broken, remove, ..found(Wrong::Revived) });
            }
        }
    }

    /// How often `read` may count a change.
    fn times_max(&self, sent: &Request, read: &Request) -> i64 {
        match sent.status == Status::Fail || sent.start > read.end {
            true => 0,
            false if self.name.is_counter => sent.attempts.into(),
            false => 1,
        }
    }

    /// Whether this digit can overflow into the next one, because its increment had four attempts or more.
    fn may_carry(&self, digit: u32) -> bool {
        let is_it = |change: &Change| change.digit == digit && change.request.status != Status::Fail;
        self.name.is_counter && self.name.changes.iter().any(|change| is_it(change) && change.request.attempts > 3)
    }
}

impl Finding<'_> {
    pub(super) fn witness(&self, key: &str) -> Witness {
        let Self { name, read, count, .. } = self;
        let change = self.change.map(|change| name.show_change(change));
        let remove = self.remove.map(|remove| name.show_remove(remove));
        let is_final = read.line == FINAL_LINE;
        let operations = [change, remove, (!is_final).then(|| name.show_read(read, *count))];
        let why = format!("{} {}", if is_final { "the final read" } else { "the read" }, self.describe());
        Witness {
            key: key.to_owned(),
            name: name.text.clone(),
            why,
            operations: operations.into_iter().flatten().collect(),
        }
    }

    fn describe(&self) -> String {
        let Self { name, count, .. } = self;
        let Some(change) = self.change else {
            return match name.is_counter {
                true => format!("shows {} = {count}, which is no sum of the increments that were sent", name.text),
                false => format!("shows {}, which nobody sent", name.text),
            };
        };
        let (what, sent, times) = (name.describe(change), &change.request, change.times(*count));
        match self.wrong {
            Wrong::Unwritten if sent.status == Status::Fail => format!("shows {what}, though it was refused"),
            Wrong::Unwritten if sent.start > self.read.end => format!("shows {what}, though it was sent only later"),
            Wrong::Unwritten => format!("counts {what} {times} times, which is more often than it was sent"),
            Wrong::Missed => format!("misses {what}, which was acknowledged, and which no remove can have seen"),
            Wrong::Revived => format!("shows {what}, though a later remove of it was acknowledged"),
            Wrong::Twice => format!("counts {what} {times} times"),
        }
    }
}
