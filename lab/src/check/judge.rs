//! Accounts for every acknowledged write. A write is accounted for if it is there, or if a write
//! that had seen it is accounted for. Otherwise it is lost.
//!
//! The rule is lenient only where nobody can know:
//! - A delete leaves no value by which to recognise it, so every delete that was not refused counts
//!   as there.
//! - The history does not contain what an `overwrite_all` found. It may have replaced everything
//!   that was sent before it ended. So may any put where the last write wins.
//! - If somebody else wrote to the key or deleted it, that may have replaced the missing writes.
//!   They are not judged.
//!
//! A key without any trace was not touched by anybody else, so its missing writes are lost.
//!
//! The reverse is checked too. A value that an acknowledged write had seen and replaced must not be
//! there. This reveals a lost delete, because the deleted value is back.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, HashMap, HashSet};

use driftkv_judge::history::Status;

use super::final_read::DELETED;
use super::writes::{Covers, Write, Written};
use super::{Found, Place, SHOWN_MAX, WriteAudit};

/// Judges `keys`. Also returns the keys worth reading again, because a write is missing or a
/// replaced value is still there. A key that others may have written is read again only once.
pub(super) fn judge<'a>(
    written: &Written,
    keys: impl Iterator<Item = &'a String>,
    found: &Found,
) -> (WriteAudit, Vec<String>) {
    let mut verdict = WriteAudit { runs: written.runs, keys: written.keys.len(), ..WriteAudit::default() };
    let mut missing = Vec::new();
    for (key, writes) in keys.filter_map(|key| written.keys.get_key_value(key)) {
        let there = found.there.get(key).map(Vec::as_slice).unwrap_or_default();
        let before = found.before.get(key).into_iter().flatten().filter(|name| !there.contains(name));
        let before: BTreeSet<&str> = before.map(String::as_str).collect();
        let unjudged_before = verdict.unjudged_count;
        let may_get_better = judge_key(&mut verdict, key, writes, (there, &before), Known::from_written(written));
        // The first reading may be stale. Under a leader, a key that a follower still lacks even looks deleted.
        if may_get_better || (verdict.unjudged_count > unjudged_before && !found.before.contains_key(key)) {
            missing.push(key.clone());
        }
    }
    (verdict, missing)
}

/// What is known about writes that have no line in the histories.
#[derive(Clone, Copy, Debug, Default)]
struct Known {
    /// Whether nobody else writes to this bucket.
    is_alone: bool,
    /// Whether only load clients write to it.
    is_for_loads: bool,
    /// Whether a history has no end, so that some writes have no line. They may have replaced what
    /// is missing, but not without a trace: a put leaves a value, and a delete leaves a context.
    is_unfinished: bool,
}

impl Known {
    fn from_written(written: &Written) -> Self {
        let Written { is_alone, is_for_loads, unfinished, .. } = *written;
        Self { is_alone, is_for_loads, is_unfinished: unfinished > 0 }
    }

    /// Whether it is certain that nobody wrote the value `name` to this key. The caller knows that
    /// no line of the key has it. Values that were written to another key count as written by
    /// nobody here.
    fn is_of_nobody(self, name: &str) -> bool {
        let is_unknown = name.starts_with("unknown ");
        if is_unknown { self.is_alone || self.is_for_loads } else { self.is_alone && !self.is_unfinished }
    }
}

/// Judges one key. `there` is what the last reading found. `before` is what only earlier readings
/// found, which accounts for nothing. Returns whether a later reading may look better.
fn judge_key(
    verdict: &mut WriteAudit,
    key: &str,
    writes: &[Write],
    (there, before): (&[String], &BTreeSet<&str>),
    known: Known,
) -> bool {
    let by_id: HashMap<&str, &Write> = writes.iter().map(|write| (write.id.as_str(), write)).collect();
    let (replaced, lost_before) = (replaced(writes, &by_id), verdict.lost_count);
    let mut is_back = false;
    let once: BTreeSet<&str> = there.iter().map(String::as_str).collect();
    for (name, is_there) in once.iter().map(|name| (*name, true)).chain(before.iter().map(|name| (*name, false))) {
        let is_sent_once = by_id.get(name).is_some_and(|write| !write.is_repeated);
        if is_sent_once && there.iter().filter(|other| *other == name).count() > 1 {
            wrong(verdict, key, name, "is there more than once, though it was written once");
            continue;
        }
        match by_id.get(name) {
            _ if name == DELETED => {}
            _ if name.starts_with("damaged") => wrong(verdict, key, name, "differs from what was written"),
            Some(write) if write.status == Status::Fail => wrong(verdict, key, name, "was refused and is there"),
            Some(write) if write.is_delete => wrong(verdict, key, name, "is a delete and has a value"),
            Some(write) if is_there && !write.is_repeated && replaced.contains_key(name) => {
                is_back = true;
                let by = replaced.get(name).copied().unwrap_or_default();
                wrong(verdict, key, name, &format!("is there, though the acknowledged write {by} had replaced it"));
            }
            Some(_) => verdict.values += u64::from(is_there),
            None if known.is_of_nobody(name) => wrong(verdict, key, name, "was written by nobody"),
            None => verdict.foreign += u64::from(is_there),
        }
    }
    let accounted = accounted(writes, &by_id, there);
    let names = || there.iter().map(String::as_str).chain(before.iter().copied());
    let has_own_delete = writes.iter().any(|write| write.is_delete && write.status != Status::Fail);
    let is_of_others = |name: &str| match name {
        // In a bucket of the run's own, an unknown delete is possible only if some writes have no
        // line.
        DELETED => !has_own_delete && (!known.is_alone || known.is_unfinished),
        name => !name.starts_with("damaged") && !by_id.contains_key(name) && !known.is_of_nobody(name),
    };
    let is_shared = names().any(is_of_others) || (known.is_unfinished && !there.is_empty());
    for write in writes {
        verdict.acknowledged += u64::from(write.status == Status::Ok);
        verdict.unknown += u64::from(write.status == Status::Info);
        match write.status == Status::Ok && !accounted.contains(write.id.as_str()) {
            true if is_shared => verdict.unjudged_count += 1,
            true => {
                verdict.lost_count += 1;
                note(&mut verdict.lost, key, &write.id, "was acknowledged and is lost");
            }
            false => {}
        }
    }
    is_back || verdict.lost_count > lost_before
}

/// Everything that acknowledged writes had replaced: what they had seen, and what that had seen. Each
/// with one of those writes. An `overwrite_all` adds nothing, since nobody knows what it had seen.
fn replaced<'a>(writes: &'a [Write], by_id: &HashMap<&str, &'a Write>) -> HashMap<&'a str, &'a str> {
    let acknowledged = writes.iter().filter(|write| write.status == Status::Ok);
    let mut left: Vec<(&Write, &str)> = acknowledged.map(|write| (write, write.id.as_str())).collect();
    let mut replaced = HashMap::new();
    while let Some((write, by)) = left.pop() {
        let Covers::These(seen) = &write.covers else { continue };
        for id in seen {
            if let Entry::Vacant(place) = replaced.entry(id.as_str()) {
                place.insert(by);
                left.extend(by_id.get(id.as_str()).map(|seen| (*seen, by)));
            }
        }
    }
    replaced
}

/// Whether the values `there` account for every write that was acknowledged by `until_ns`.
pub(super) fn covers(writes: &[Write], there: &[String], until_ns: u128) -> bool {
    let by_id: HashMap<&str, &Write> = writes.iter().map(|write| (write.id.as_str(), write)).collect();
    let accounted = accounted(writes, &by_id, there);
    let mut due = writes.iter().filter(|write| write.status == Status::Ok && write.ended_ns <= until_ns);
    due.all(|write| accounted.contains(write.id.as_str()))
}

/// The writes that are there, and everything that they had seen.
fn accounted<'a>(writes: &'a [Write], by_id: &HashMap<&str, &'a Write>, there: &'a [String]) -> HashSet<&'a str> {
    let mut by_sent: Vec<&Write> = writes.iter().filter(|write| write.sent_ns.is_some()).collect();
    by_sent.sort_by_key(|write| write.sent_ns);
    let deletes = writes.iter().filter(|write| write.is_delete && write.status != Status::Fail);
    let mut left: Vec<&str> = there.iter().map(String::as_str).chain(deletes.map(|write| write.id.as_str())).collect();
    let mut accounted: HashSet<&str> = left.iter().copied().collect();
    // How many writes of `by_sent` are accounted for. Each `overwrite_all` covers all writes up to
    // some place in this list, so only those after `prefix` can be new.
    let mut prefix = 0;
    while let Some(id) = left.pop() {
        // A value of somebody else says nothing about the writes of these runs.
        let Some(write) = by_id.get(id) else { continue };
        match &write.covers {
            Covers::These(ids) => left.extend(ids.iter().map(String::as_str).filter(|id| accounted.insert(id))),
            Covers::AnythingBefore => {
                let longer =
                    by_sent.partition_point(|before| before.sent_ns.is_some_and(|sent| sent <= write.ended_ns));
                let new = by_sent.get(prefix..longer).unwrap_or_default();
                left.extend(new.iter().map(|before| before.id.as_str()).filter(|id| accounted.insert(id)));
                prefix = prefix.max(longer);
            }
        }
    }
    accounted
}

fn wrong(verdict: &mut WriteAudit, key: &str, name: &str, why: &str) {
    verdict.wrong_count += 1;
    note(&mut verdict.wrong, key, name, why);
}

fn note(places: &mut Vec<Place>, key: &str, value_id: &str, why: &str) {
    if places.len() < SHOWN_MAX {
        places.push(Place { key: key.to_owned(), value_id: value_id.to_owned(), why: why.to_owned() });
    }
}

#[cfg(test)]
mod tests {
    use super::{BTreeSet, Covers, DELETED, Found, Known, Status, Write, WriteAudit, Written, judge_key};

    fn write(id: &str, covers: &[&str], status: Status, from: u128) -> Write {
        let covers = Covers::These(covers.iter().map(|id| (*id).to_owned()).collect());
        let (id, sent_ns, ended_ns) = (id.to_owned(), Some(from), from + 5);
        Write { id, is_delete: false, status, sent_ns, ended_ns, is_repeated: false, covers }
    }

    fn judge(writes: &[Write], there: &[&str]) -> WriteAudit {
        let mut verdict = WriteAudit::default();
        let there: Vec<String> = there.iter().map(|id| (*id).to_owned()).collect();
        judge_key(&mut verdict, "k", writes, (&there, &BTreeSet::new()), Known::default());
        verdict
    }

    fn lost(writes: &[Write], there: &[&str]) -> Vec<String> {
        let verdict = judge(writes, there);
        assert_eq!(verdict.lost_count as usize, verdict.lost.len());
        verdict.lost.into_iter().map(|place| place.value_id).collect()
    }

    #[test]
    fn a_replica_covers_what_was_acknowledged_until_then_by_what_it_holds_and_what_that_had_seen() {
        let writes = [
            write("a", &[], Status::Ok, 10),
            write("b", &["a"], Status::Ok, 20),
            write("c", &[], Status::Ok, 30),
            write("u", &[], Status::Info, 12),
        ];
        let covers = |there: &[&str], until: u128| {
            let there: Vec<String> = there.iter().map(|name| (*name).to_owned()).collect();
            super::covers(&writes, &there, until)
        };
        assert!(covers(&[], 14), "nothing was acknowledged yet");
        assert!(covers(&["a"], 15) && covers(&["b"], 15) && !covers(&[], 15) && !covers(&["u"], 15));
        assert!(covers(&["b"], 25) && !covers(&["a"], 25));
        assert!(covers(&["b", "c"], 35) && !covers(&["b"], 35) && !covers(&["c"], 35));
    }

    #[test]
    fn a_lost_write_is_distinguished_from_one_that_was_replaced() {
        let chain = [
            write("r/1", &[], Status::Ok, 0),
            write("r/2", &["r/1"], Status::Info, 10),
            write("r/3", &["r/2"], Status::Ok, 20),
        ];
        assert!(lost(&chain, &["r/3"]).is_empty());
        assert!(lost(&chain, &["r/3", "r/1"]).is_empty(), "two was replaced before it arrived");
        assert_eq!(lost(&chain, &["r/1"]), ["r/3"]);
        assert_eq!(lost(&chain, &["r/2"]), ["r/3"]);
        assert_eq!(lost(&chain, &[]), ["r/1", "r/3"]);
        let beside = [write("r/1", &[], Status::Ok, 0), write("r/2", &[], Status::Ok, 10)];
        assert_eq!(lost(&beside, &["r/2"]), ["r/1"], "two had not seen one");
    }

    #[test]
    fn what_an_overwrite_found_is_what_was_sent_before_it_ended() {
        let overwrite =
            |status, ended_ns| Write { covers: Covers::AnythingBefore, ended_ns, ..write("r/2", &[], status, 10) };
        let early = || write("r/1", &[], Status::Ok, 3);
        let late = || write("r/3", &[], Status::Ok, 30);
        assert_eq!(lost(&[early(), overwrite(Status::Ok, 20), late()], &["r/2"]), ["r/3"]);
        assert!(lost(&[early(), overwrite(Status::Info, u128::MAX), late()], &["r/2"]).is_empty());
        let unseen = [early(), overwrite(Status::Info, u128::MAX), late()];
        assert_eq!(lost(&unseen, &[]), ["r/1", "r/3"], "an overwrite that is not there replaced nothing");
    }

    #[test]
    fn a_delete_that_was_not_refused_accounts_for_what_it_had_seen() {
        let delete = |status| Write { is_delete: true, ..write("r/2", &["r/1"], status, 10) };
        assert!(lost(&[write("r/1", &[], Status::Ok, 0), delete(Status::Info)], &[]).is_empty());
        assert_eq!(lost(&[write("r/1", &[], Status::Ok, 0), delete(Status::Fail)], &[]), ["r/1"]);
    }

    /// A delete always counts as there, so only a deleted value that is back reveals a lost delete.
    #[test]
    fn what_an_acknowledged_write_had_replaced_must_not_be_there() {
        let first = || write("r/1", &[], Status::Ok, 0);
        let wrong = |writes: &[Write]| {
            let verdict = judge(writes, &["r/1"]);
            (verdict.wrong_count, verdict.wrong.into_iter().next().map(|place| place.why))
        };
        let delete = |status| Write { is_delete: true, ..write("r/2", &["r/1"], status, 10) };
        let is_back = (1, Some("is there, though the acknowledged write r/2 had replaced it".to_owned()));
        assert_eq!(wrong(&[first(), delete(Status::Ok)]), is_back);
        assert_eq!(wrong(&[first(), delete(Status::Info)]), (0, None), "it may never have been applied");
        let again = Write { is_repeated: true, ..first() };
        assert_eq!(wrong(&[again, delete(Status::Ok)]), (0, None), "one of its attempts may have come late");
        let unseen = Write { is_delete: true, ..write("r/2", &[], Status::Ok, 10) };
        assert_eq!(wrong(&[first(), unseen]), (0, None), "it had not seen it");
        let by_way_of = [first(), write("r/2", &["r/1"], Status::Info, 10), write("r/3", &["r/2"], Status::Ok, 20)];
        assert_eq!(judge(&by_way_of, &["r/1", "r/3"]).wrong_count, 1);
        let found = Found { there: [("k".to_owned(), vec!["r/1".to_owned()])].into(), ..Found::default() };
        let written =
            Written { keys: [("k".to_owned(), vec![first(), delete(Status::Ok)])].into(), ..Written::default() };
        assert_eq!(super::judge(&written, written.keys.keys(), &found).1, ["k"], "it may be on its way: read it again");
    }

    #[test]
    fn a_value_of_somebody_else_hides_nothing_of_what_a_sibling_of_it_had_seen() {
        let chain = [write("r/1", &[], Status::Ok, 0), write("r/2", &["r/1"], Status::Ok, 10)];
        for there in [["other/1", "r/2"], ["r/2", "other/1"]] {
            assert!(lost(&chain, &there).is_empty(), "{there:?}");
        }
    }

    /// The other write may have replaced the missing one, for example if a second run uses the same
    /// keys.
    #[test]
    fn what_is_missing_where_somebody_else_wrote_is_not_judged() {
        let chain = [write("r/1", &[], Status::Ok, 0), write("r/2", &["r/1"], Status::Ok, 10)];
        for there in ["other/1", "unknown 77", "r/3"] {
            let verdict = judge(&chain, &[there]);
            assert_eq!((verdict.lost_count, verdict.unjudged_count, verdict.foreign), (0, 2, 1), "{there}");
        }
        let damaged = judge(&chain, &["damaged r/2"]);
        assert_eq!((damaged.lost_count, damaged.unjudged_count, damaged.wrong_count), (2, 0, 1));
        let beside = judge(&chain, &["other/1", "r/1"]);
        assert_eq!((beside.lost_count, beside.unjudged_count), (0, 1), "the last is missing, the first is there");
    }

    /// For example, a person may run `driftkv delete` after the load.
    #[test]
    fn what_somebody_else_deleted_is_not_judged_and_what_left_no_trace_is_lost() {
        let chain = [write("r/1", &[], Status::Ok, 0), write("r/2", &["r/1"], Status::Ok, 10)];
        let verdict = judge(&chain, &[DELETED]);
        assert_eq!((verdict.lost_count, verdict.unjudged_count, verdict.foreign, verdict.values), (0, 2, 0, 0));
        assert_eq!(judge(&chain, &[]).lost_count, 2);
        let early = Write { is_delete: true, ..write("r/0", &[], Status::Ok, 0) };
        let own = judge(&[early, write("r/1", &[], Status::Ok, 10)], &[DELETED]);
        assert_eq!((own.lost_count, own.unjudged_count), (1, 0), "an own delete that had not seen it takes nothing");
    }

    #[test]
    fn what_seems_replaced_by_somebody_else_is_read_once_more_before_it_stays_unjudged() {
        let writes = vec![write("r/1", &[], Status::Ok, 0)];
        let written = Written { keys: [("k".to_owned(), writes)].into(), ..Written::default() };
        let after = |readings: &[&str]| {
            let mut found = Found::default();
            readings.iter().for_each(|name| found.add([("k".to_owned(), vec![(*name).to_owned()])].into()));
            let (verdict, again) = super::judge(&written, written.keys.keys(), &found);
            (verdict.unjudged_count, verdict.lost_count, again.len())
        };
        for stale in [DELETED, "other/1"] {
            assert_eq!(
                [after(&[stale]), after(&[stale, "r/1"]), after(&[stale, stale])],
                [(1, 0, 1), (0, 0, 0), (1, 0, 0)]
            );
        }
    }

    /// Writes without a line leave a value or a context. A key with neither has lost its writes.
    #[test]
    fn of_an_unfinished_run_a_key_without_any_trace_is_lost() {
        let chain = [write("r/1", &[], Status::Ok, 0), write("r/2", &["r/1"], Status::Ok, 10)];
        for (there, lost, unjudged) in
            [(vec![], 2, 0), (vec![DELETED.to_owned()], 0, 2), (vec!["r/1".to_owned()], 0, 1)]
        {
            let mut verdict = WriteAudit::default();
            let known = Known { is_unfinished: true, ..Known::default() };
            judge_key(&mut verdict, "k", &chain, (&there, &BTreeSet::new()), known);
            assert_eq!((verdict.lost_count, verdict.unjudged_count), (lost, unjudged), "{there:?}");
        }
    }

    #[test]
    fn what_was_wrong_in_an_earlier_reading_stays_wrong_and_accounts_for_nothing() {
        let mut verdict = WriteAudit::default();
        let writes = [write("r/1", &[], Status::Ok, 0), write("r/2", &[], Status::Fail, 9)];
        let before = BTreeSet::from(["damaged r/1", "r/1", "r/2"]);
        judge_key(&mut verdict, "k", &writes, (&[], &before), Known::default());
        assert_eq!((verdict.lost_count, verdict.wrong_count, verdict.values), (1, 2, 0));
        let mut verdict = WriteAudit::default();
        judge_key(&mut verdict, "k", &writes, (&[], &BTreeSet::from(["other/1"])), Known::default());
        assert_eq!((verdict.lost_count, verdict.unjudged_count, verdict.foreign), (0, 1, 0), "others wrote meanwhile");
    }

    /// `lab run` gives each run a bucket of its own. If a value there has no line, the store made
    /// it up or took it from another key.
    #[test]
    fn in_a_bucket_of_the_runs_own_a_foreign_value_is_wrong_and_excuses_nothing() {
        let writes = [write("r/1", &[], Status::Ok, 0)];
        let alone = |is_unfinished, there: &[&str]| {
            let mut verdict = WriteAudit::default();
            let there: Vec<String> = there.iter().map(|id| (*id).to_owned()).collect();
            let known = Known { is_alone: true, is_for_loads: true, is_unfinished };
            judge_key(&mut verdict, "k", &writes, (&there, &BTreeSet::new()), known);
            [verdict.wrong_count, verdict.lost_count, verdict.unjudged_count, verdict.foreign]
        };
        for foreign_value in ["other/1", "unknown 77", "r/9"] {
            assert_eq!(alone(false, &[foreign_value]), [1, 1, 0, 0], "{foreign_value}");
            assert_eq!(alone(false, &[foreign_value, "r/1"]), [1, 0, 0, 0], "{foreign_value}");
        }
        assert_eq!(alone(false, &[DELETED]), [0, 1, 0, 0], "nobody deleted it");
        assert_eq!(alone(true, &["r/9"]), [0, 0, 1, 1], "it may be of a line that is missing");
        assert_eq!(alone(true, &["unknown 77"]), [1, 0, 1, 0], "no value of a run has this form");
    }

    #[test]
    fn what_should_not_be_there_is_reported() {
        let verdict = judge(&[write("r/1", &[], Status::Fail, 0)], &["r/1", "damaged r/2", "other/1"]);
        assert_eq!((verdict.wrong_count, verdict.foreign, verdict.values), (2, 1, 0));
    }
}
