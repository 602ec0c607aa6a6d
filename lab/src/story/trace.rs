//! Follows one lost write through the operations on its key.
//! Invariant: a read counts as the one in which the write is gone only if it began after the last
//! read that showed the write, or anything that may have replaced it in good order.
//! Not here: words and positions (`events`).

use std::collections::{HashMap, HashSet};

use driftkv_judge::history::{Answer, ContextIn, Entries, Intent, Op, Record, Status, answer};

use super::Scene;

/// What a read showed.
#[derive(Clone, Debug)]
pub(super) enum Shown<'a> {
    /// The names of its values.
    Values(Vec<&'a str>),
    /// The members and counters of a map.
    Entries(&'a Entries),
}

/// What the history knows about one lost write.
pub(super) struct Trace<'a> {
    pub(super) lost: &'a Record,
    /// Whether it was acknowledged while the network was cut.
    is_during_cut: bool,
    /// The reads that showed it, in the order of their ends.
    pub(super) seen: Vec<&'a Record>,
    /// How many acknowledged writes had seen it, directly or through others.
    pub(super) descendants: usize,
    /// The first read that should have shown it and did not. If there is none, only the final read tells.
    pub(super) gone: Option<&'a Record>,
    /// What the final read showed, if there was one.
    pub(super) at_the_end: Option<Shown<'a>>,
    pub(super) winner: Option<Winner<'a>>,
}

/// The write that is there instead.
pub(super) struct Winner<'a> {
    pub(super) write: &'a Record,
    /// Whether the lost write had seen and replaced it. Otherwise neither had seen the other.
    pub(super) is_older: bool,
    /// The reads that showed it before the lost write was found to be gone.
    pub(super) seen: Vec<&'a Record>,
}

impl<'a> Trace<'a> {
    /// Follows `lost` through `records`, which are all operations on its key. `None` if no read shows the loss.
    pub(super) fn new(
        lost: &'a Record,
        mut records: Vec<&'a Record>,
        at_the_end: Option<Shown<'a>>,
        scene: &Scene<'a>,
    ) -> Option<Self> {
        records.retain(|record| record.sent_ns.is_some() && record.status != Status::Fail);
        records.sort_by_key(|record| record.recv_ns);
        let family = Family::new(lost, &records);
        let (reads, writes): (Vec<&Record>, Vec<&Record>) = records.iter().partition(|record| is_read(record));
        let showing = |write: &'a Record| reads.iter().copied().filter(move |read| Shown::of(read).has(write));
        let seen: Vec<&Record> = showing(lost).collect();
        let last = reads.iter().rfind(|read| family.lives_in(&Shown::of(read))).map(|read| read.recv_ns);
        let last_ns = last.unwrap_or_default().max(lost.recv_ns);
        let first_after = |at_ns: u64| reads.iter().copied().find(|read| read.sent_ns > Some(at_ns));
        // During a cut, a read that misses the write may just be on the other side.
        let cut = scene.cut_at(lost.recv_ns);
        let healed_ns = cut.map_or(0, |cut| cut.to_ns.unwrap_or(u64::MAX));
        let gone =
            first_after(last_ns.max(healed_ns)).or_else(|| first_after(last_ns).filter(|_| at_the_end.is_none()));
        let instead = gone.map(Shown::of).or_else(|| at_the_end.clone())?;

        // A map shows many changes. Only one that was made elsewhere meanwhile can have displaced the lost one.
        let is_rival = |write: &&Record| {
            let from_ns = cut.map_or(lost.sent_ns.unwrap_or_default(), |cut| cut.from_ns);
            let is_meanwhile = write.recv_ns >= from_ns && write.sent_ns < Some(last_ns.max(healed_ns));
            let is_apart = || !seen.iter().any(|read| Shown::of(read).has(write));
            lost.change.is_none() || (is_meanwhile && scene.answerer(write) != scene.answerer(lost) && is_apart())
        };
        let winner = writes.iter().copied().rfind(|write| instead.has(write) && is_rival(write)).map(|write| Winner {
            write,
            is_older: family.ancestors.contains(name(write)),
            seen: showing(write).filter(|read| gone.is_none_or(|gone| read.recv_ns < gone.recv_ns)).collect(),
        });
        let is_descendant = |write: &&&Record| write.status == Status::Ok && family.descendants.contains(name(write));
        Some(Self {
            lost,
            is_during_cut: cut.is_some(),
            seen,
            descendants: writes.iter().filter(is_descendant).count(),
            gone,
            at_the_end,
            winner,
        })
    }

    /// Ranks stories: those of a cut first, then those with all parts, then the plain ones, then those with
    /// more witnesses.
    pub(super) fn clarity(&self) -> impl Ord + use<> {
        let parts = [self.gone.is_some(), !self.seen.is_empty(), self.winner.is_some()];
        let is_rival = self.winner.as_ref().is_some_and(|winner| !winner.is_older);
        (
            self.is_during_cut,
            parts.into_iter().filter(|is_there| *is_there).count(),
            is_rival,
            self.descendants == 0,
            self.seen.len(),
        )
    }
}

/// The writes that are related to the lost one by what they had seen. Changes of a map have no such relatives.
struct Family<'a> {
    lost: &'a Record,
    /// The writes that it had seen.
    ancestors: HashSet<&'a str>,
    /// The writes that had seen it.
    descendants: HashSet<&'a str>,
    /// The writes that may have seen it, because the history does not say what they replaced.
    possible_descendants: HashSet<&'a str>,
}

impl<'a> Family<'a> {
    fn new(lost: &'a Record, records: &[&'a Record]) -> Self {
        let mut shown: HashMap<Answer, Vec<&str>> = HashMap::new();
        for record in records.iter().filter(|record| record.status == Status::Ok) {
            let names = record.returned.iter().map(|value| value.value_id.as_str()).chain(record.value_id.as_deref());
            shown.entry(answer(record.seq, record.ctx_out.as_deref().unwrap_or_default())).or_default().extend(names);
        }
        let had_seen = |write: &Record| match &write.ctx_in {
            None | Some(ContextIn { intent: Intent::AddSibling, .. }) => Some([].as_slice()),
            Some(ContextIn { intent: Intent::WithContext, seq: Some(seq), ctx }) => {
                shown.get(&answer(*seq, ctx)).map(Vec::as_slice)
            }
            Some(ContextIn { intent: Intent::WithContext, ctx, .. }) if ctx.is_empty() => Some([].as_slice()),
            Some(_) => None,
        };
        let mut writes: Vec<&Record> = records.iter().copied().filter(|record| !is_read(record)).collect();
        writes.sort_by_key(|write| write.sent_ns);
        let [ancestors, descendants, possible_descendants] = [(); 3].map(|()| HashSet::new());
        let mut family = Self { lost, ancestors, descendants, possible_descendants };
        for write in writes.iter().filter(|write| name(write) != name(lost)) {
            let any = |names: &HashSet<&str>| had_seen(write).into_iter().flatten().any(|seen| names.contains(seen));
            let may_be_later = write.status == Status::Info || Some(write.recv_ns) >= lost.sent_ns;
            if any(&family.descendants) || had_seen(write).is_some_and(|seen| seen.contains(&name(lost))) {
                family.descendants.insert(name(write));
            } else if any(&family.possible_descendants) || (had_seen(write).is_none() && may_be_later) {
                family.possible_descendants.insert(name(write));
            }
        }
        for write in writes.iter().rev() {
            if name(write) == name(lost) || family.ancestors.contains(name(write)) {
                family.ancestors.extend(had_seen(write).unwrap_or_default());
            }
        }
        family
    }

    /// Whether a read shows the lost write, or one that may have replaced it.
    fn lives_in(&self, shown: &Shown<'_>) -> bool {
        let is_descendant = |name: &&str| self.descendants.contains(name) || self.possible_descendants.contains(name);
        shown.has(self.lost) || matches!(shown, Shown::Values(names) if names.iter().any(is_descendant))
    }
}

impl<'a> Shown<'a> {
    pub(super) fn of(read: &'a Record) -> Self {
        let values = || Self::Values(read.returned.iter().map(|value| value.value_id.as_str()).collect());
        read.entries.as_ref().map_or_else(values, Self::Entries)
    }

    /// Whether it has what `write` wrote. Each increment of a counter is one digit of the count in base 4.
    pub(super) fn has(&self, write: &Record) -> bool {
        match (self, &write.change) {
            (Self::Values(names), None) => names.contains(&name(write)),
            (Self::Entries(entries), Some(change)) => match change.amount {
                None => write.op == Op::Add && entries.members.contains(&change.name),
                Some(amount) => {
                    let digits = entries.counts.get(&change.name).and_then(|count| count.checked_div(amount));
                    digits.is_some_and(|digits| digits % 4 > 0)
                }
            },
            _ => false,
        }
    }
}

pub(super) fn is_read(record: &Record) -> bool {
    matches!(record.op, Op::Get | Op::RmwGet)
}

fn name(write: &Record) -> &str {
    write.value_id.as_deref().unwrap_or_default()
}
