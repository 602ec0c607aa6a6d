//! Judges one stored run. The history is read once, each judge gets everything that it can judge,
//! and the rest is counted.
//! Order: judges that need siblings come first. Then keys that are plain registers are converted
//! and judged as such, and all others are searched.

use std::path::Path;
use std::time::Instant;

use foldhash::{HashSet, HashSetExt};
use serde::Serialize;

use super::concurrent_runs::history_of;
use super::coordinators::Coordinators;
use super::findings::{self, Findings};
use super::leaders::{self, Leaders};
use super::maps::{self, MapVerdict, OfMaps};
use super::measures::{Distance, Example, StaleReads, Values};
use super::register::{as_register, is_register};
use super::terms::Terms;
use super::witnesses::Witnesses;
use super::{Conditions, Judged, Property, Quorums};
use crate::Verdict;
use crate::history::{ReadError, Record, final_read};
use crate::import::{self, RunHistory};
use crate::judges::account::{CheckedHistory, Key, Names, OpKind, Seen, Value};
use crate::judges::linearizable::{self, Choice, Model, Report};
use crate::judges::maps::Maps;
use crate::judges::promise::Promise;
use crate::judges::sessions::{self, Guarantee, Sessions};
use crate::judges::siblings;
use crate::judges::staleness::{self, Staleness};
use crate::judges::{self, Budget};

/// Everything that is found about one run.
#[derive(Clone, Debug, Serialize)]
pub struct RunVerdict {
    /// The name of the run, as in its history.
    pub run: String,
    /// The greatest verdict among the properties that were promised or expected.
    pub verdict: Verdict,
    /// How the run asked.
    pub conditions: Conditions,
    /// Operations that were judged.
    pub operations: usize,
    /// Keys that were judged.
    pub keys: usize,
    /// What was not judged.
    pub left_out: Left,
    /// Each property, in the order of [`Property::ALL`].
    pub properties: Vec<Judged>,
    /// What reads returned.
    pub values: Values,
    /// Some reads of phantom, future and revived values.
    pub value_examples: Vec<Example>,
    /// Stale reads in real time, as for a regular register.
    pub stale_in_real_time: StaleReads,
    /// Causally stale reads, as for siblings.
    pub stale_by_causes: StaleReads,
    /// The session guarantees.
    pub sessions: Sessions,
    /// Some violations of the session guarantees.
    pub session_examples: Vec<Example>,
    /// The linearizability of the keys that are plain registers, by zones.
    pub registers: Report,
    /// The linearizability of all other keys, by search. They are sets of siblings, and a read must
    /// show all of them.
    pub siblings: Report,
    /// The same keys with a more lenient rule: a read need only show the newest value. No property
    /// depends on it.
    pub siblings_leniently: Report,
    /// Gamma and Delta of the registers.
    pub distance: Distance,
    /// The verdict on the leaders. `None` if the history has no terms and no samples.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leaders: Option<Leaders>,
    /// What was found about maps. If the keys are maps, the fields about values are empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maps: Option<MapVerdict>,
}

/// What was not judged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Left {
    /// Operations that say nothing, because they were not done or are reads without an answer.
    pub operations: u64,
    /// Keys with values of other runs, or of nobody, and all keys if others wrote at the same time.
    /// Nobody knows what else was written to them, so they are judged only for phantom, future and
    /// revived values.
    pub keys_of_others: u64,
    /// Keys with too many writes to be judged for causal staleness and for sessions.
    pub keys_too_large: u64,
    /// The length of a torn last line, which a killed load client leaves.
    pub torn_bytes: u64,
    /// Whether the history has no end. Then the load client was killed, and its last requests have
    /// no line.
    pub is_unfinished: bool,
    /// Keys of an unfinished history with values that no line explains. `keys_of_others` includes
    /// them.
    pub keys_without_lines: u64,
}

/// Judges the run in `directory`, which may also be the path of its history. `expected` names what
/// must hold, instead of what the run's quorums promise.
///
/// Errors: the history cannot be read.
pub fn judge(
    directory: &Path,
    expected: Option<&[Property]>,
    budget: &Budget,
    choice: Choice,
) -> Result<RunVerdict, ReadError> {
    judge_beside(directory, false, expected, budget, choice)
}

/// Like [`judge`]. If another run `has_deleted` beside this one, any key may have been emptied.
pub fn judge_beside(
    directory: &Path,
    has_deleted: bool,
    expected: Option<&[Property]>,
    budget: &Budget,
    choice: Choice,
) -> Result<RunVerdict, ReadError> {
    read_and_judge(directory, has_deleted, expected, budget, choice, |_, _| {}).map(|(verdict, _)| verdict)
}

/// Like [`judge`], and also shows each record with its line number to `look`. So the file is read
/// only once.
pub fn judge_with(
    directory: &Path,
    expected: Option<&[Property]>,
    budget: &Budget,
    choice: Choice,
    look: impl FnMut(u64, &Record),
) -> Result<(RunVerdict, Findings), ReadError> {
    read_and_judge(directory, false, expected, budget, choice, look)
}

fn read_and_judge(
    directory: &Path,
    is_beside_deletes: bool,
    expected: Option<&[Property]>,
    budget: &Budget,
    choice: Choice,
    mut look: impl FnMut(u64, &Record),
) -> Result<(RunVerdict, Findings), ReadError> {
    let path = history_of(directory);
    let mut conditions = Conditions::default();
    let (mut uncertain, mut known) = (HashSet::new(), judges::leaders::Leaders::default());
    let (mut asked, mut quorums, mut maps) = (Coordinators::default(), Quorums::default(), Maps::default());
    let mut history = import::read_run(&path, |line, record| {
        conditions.add(line, record, &mut quorums);
        if record.attempts > 1 {
            uncertain.insert(line);
        }
        leaders::note(&mut known, line, record);
        if record.term.is_some() {
            quorums.note_leader();
        }
        asked.note(line, record);
        maps.add(line, record);
        look(line, record);
    })?;
    if is_beside_deletes {
        history.note_unseen_deletes();
    }
    conditions.read_mode.clone_from(&history.header.read_mode);
    let has_samples = leaders::add_samples(&mut known, &path, &history.header.run)?;
    let leaders = leaders::summarise(&history.imported.account, &known, has_samples);
    let promises = quorums.promises(conditions.n, conditions.read_mode != "eventual");
    let terms = Terms { conditions, promises, expected };
    let header = &history.header;
    let gaps = maps::gaps(header, history.is_unfinished);
    let of_maps = match header.has_maps() {
        true => Some(maps::judge(&maps, header, gaps, final_read(&path)?.as_ref(), &terms, budget)),
        false => None,
    };
    let (mut verdict, mut findings) = judged(history, terms, &uncertain, leaders, budget, choice);
    if let Some(OfMaps { verdict: maps, properties, operations, keys }) = of_maps {
        let worst = properties.iter().map(Judged::verdict).max().unwrap_or_default();
        // The harm that an old leader does is judged by values, of which this run has none.
        verdict =
            RunVerdict { verdict: worst, properties, operations, keys, maps: Some(maps), leaders: None, ..verdict };
    }
    asked.annotate_all(&mut verdict);
    let around = findings.nearby.iter_mut().flat_map(|nearby| &mut nearby.operations);
    around.for_each(|near| asked.annotate(&mut near.shown));
    Ok((verdict, findings))
}

fn judged(
    history: RunHistory,
    terms: Terms<'_>,
    uncertain: &HashSet<u64>,
    leaders: Option<Leaders>,
    budget: &Budget,
    choice: Choice,
) -> (RunVerdict, Findings) {
    let RunHistory { header, imported, torn_bytes, is_unfinished, keys_without_lines, refused } = history;
    let CheckedHistory { keys, names } = imported.account;
    let (operations, key_count) = (keys.iter().map(|key| key.operations.len()).sum(), keys.len());
    let (own, others): (Vec<Key>, Vec<Key>) = keys.into_iter().partition(|key| key.foreign.is_empty());
    let shared = CheckedHistory { keys: others, ..CheckedHistory::default() };
    let values_of_shared = staleness::check(&shared, terms.promise());
    let keys_with_foreign_values = shared.keys.iter().filter(|key| shows_foreign_values(key)).count() as u64;
    let account = CheckedHistory { keys: own, names };
    let (staleness, sessions) = staleness_and_sessions(&account, terms.promise());
    let left_out = Left {
        operations: imported.left_out,
        keys_of_others: shared.keys.len() as u64,
        keys_too_large: staleness.undecided_keys,
        torn_bytes: torn_bytes.unwrap_or_default(),
        is_unfinished,
        keys_without_lines,
    };
    let values = Values::from_staleness(&staleness) + Values::from_staleness(&values_of_shared);
    let witnesses = Witnesses { account: &account, shared: &shared.keys, refused: &refused };
    let stale_in_real_time = StaleReads::new(&staleness.real_time, witnesses.of_stale(&staleness.real_time));
    let stale_by_causes = StaleReads::new(&staleness.causal, witnesses.of_stale(&staleness.causal));
    let value_examples = [witnesses.of_values(&staleness), witnesses.of_values(&values_of_shared)].concat();
    let session_examples = witnesses.of_sessions(&sessions);
    let of_key = |key: &Key| siblings::false_siblings(key, &|source| uncertain.contains(&source));
    let false_siblings = account.keys.iter().chain(&shared.keys).map(of_key).sum();
    drop(shared.keys);
    let linearizability = Linearizability::judge(account, budget, choice);
    let mut properties =
        properties(&terms, &staleness, (&values, keys_with_foreign_values), &sessions, &linearizability, &left_out);
    properties.extend(one_leader(&terms, leaders.as_ref(), &left_out));
    properties.extend(of_maps_alone(&terms));
    if operations == 0 {
        // Nothing was done, so no promise was kept.
        let not_judged =
            |judged: &Judged| Judged { is_expected: judged.is_expected, ..Judged::not_judged(judged.property) };
        properties = properties.iter().map(not_judged).collect();
    }
    let Linearizability { registers, siblings, siblings_leniently, distance, judged } = linearizability;
    let verdict = RunVerdict {
        run: header.run.clone(),
        verdict: properties.iter().map(Judged::verdict).max().unwrap_or_default(),
        conditions: terms.conditions,
        operations,
        keys: key_count,
        left_out,
        properties,
        values,
        value_examples,
        stale_in_real_time,
        stale_by_causes,
        sessions,
        session_examples,
        registers,
        siblings,
        siblings_leniently,
        distance,
        leaders,
        maps: None,
    };
    let nearby = findings::nearby(&verdict, &judged);
    (verdict, Findings { header, real_time: staleness.real_time, false_siblings, nearby })
}

/// Judges both at the same time, because each takes long.
fn staleness_and_sessions(account: &CheckedHistory, promise: &dyn Promise) -> (Staleness, Sessions) {
    std::thread::scope(|scope| {
        let sessions = scope.spawn(|| sessions::check(account, promise));
        let staleness = staleness::check(account, promise);
        (staleness, sessions.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

struct Linearizability {
    registers: Report,
    siblings: Report,
    siblings_leniently: Report,
    distance: Distance,
    /// All keys. Plain registers are in the form that zones take.
    judged: CheckedHistory,
}

impl Linearizability {
    fn judge(account: CheckedHistory, budget: &Budget, choice: Choice) -> Self {
        let CheckedHistory { keys, names } = account;
        let (plain, mut others): (Vec<Key>, Vec<Key>) = keys.into_iter().partition(is_register);
        let plain = plain.into_iter().map(as_register).collect();
        // Small keys come first, because a large one may use up the time for all.
        others.sort_by_key(|key| key.operations.len());
        let began = Instant::now();
        let check = |keys: Vec<Key>, names: Names, model: Model| {
            let account = CheckedHistory { keys, names };
            (linearizable::check(&account, model, budget, choice), account)
        };
        let (registers, plain) = check(plain, names, Model::Register);
        let distance = Distance::measure(&plain);
        let (siblings, mut judged) = check(others, plain.names, Model::Siblings);
        let budget = Budget { time: budget.time.saturating_sub(began.elapsed()), ..*budget };
        let siblings_leniently = leniently(&mut judged, &siblings, &budget, choice);
        judged.keys.extend(plain.keys);
        Self { registers, siblings, siblings_leniently, distance, judged }
    }
}

/// Judges the keys by the lenient rule. A key that holds strictly also holds leniently, so only the
/// others are judged again, if `strictly` names them all.
fn leniently(judged: &mut CheckedHistory, strictly: &Report, budget: &Budget, choice: Choice) -> Report {
    let names: HashSet<&str> = strictly.findings.iter().map(|found| found.key.as_str()).collect();
    let is_all = names.len() == strictly.invalid + strictly.unknown;
    let (uncertain, valid): (Vec<Key>, Vec<Key>) =
        std::mem::take(&mut judged.keys).into_iter().partition(|key| !is_all || names.contains(key.name.as_str()));
    judged.keys = uncertain;
    let found = linearizable::check(judged, Model::AnySibling, budget, choice);
    let more = if is_all { strictly.valid } else { 0 };
    judged.keys.extend(valid);
    Report { valid: found.valid + more, operations: strictly.operations, ..found }
}

fn properties(
    terms: &Terms<'_>,
    staleness: &Staleness,
    (values, keys_with_foreign_values): (&Values, u64),
    sessions: &Sessions,
    linearizability: &Linearizability,
    left: &Left,
) -> Vec<Judged> {
    let Linearizability { registers, siblings, .. } = linearizability;
    let (real_time, causal) = (&staleness.real_time, &staleness.causal);
    let unjudged = left.keys_of_others + left.keys_too_large;
    let own = |of: &Guarantee| (of.opportunities, [of.violations, of.broken], unjudged);
    let across = |of: &Guarantee| (of.opportunities, [of.violations; 2], unjudged + sessions.undecided_across);
    let of = |property| {
        Some(match property {
            Property::Written => {
                (values.reads, [values.phantom + values.future + values.odd; 2], keys_with_foreign_values)
            }
            Property::Fresh => {
                // One read may be wrong by several definitions. The definition that finds most of
                // them counts.
                let all = real_time.stale.max(causal.stale).max(values.revived);
                let broken = real_time.broken.max(causal.broken).max(values.revived_broken);
                (real_time.reads.max(causal.reads), [all, broken], unjudged)
            }
            Property::ReadYourWrites => own(&sessions.read_your_writes),
            Property::MonotonicReads => own(&sessions.monotonic_reads),
            Property::MonotonicForAll => own(&sessions.monotonic_for_all),
            Property::MonotonicWrites => across(&sessions.monotonic_writes),
            Property::WritesFollowReads => across(&sessions.writes_follow_reads),
            Property::Linearizable => {
                let [valid, invalid, unknown] = [
                    registers.valid + siblings.valid,
                    registers.invalid + siblings.invalid,
                    registers.unknown + siblings.unknown,
                ]
                .map(|count| count as u64);
                (valid + invalid + unknown, [invalid; 2], unknown + left.keys_of_others)
            }
            // Only some runs have them.
            Property::OneLeader | Property::Revived | Property::Once => return None,
        })
    };
    let judged = |property| {
        let (opportunities, violations, unknown) = of(property)?;
        Some(terms.judged(property, opportunities, violations, unknown))
    };
    Property::ALL.into_iter().filter_map(judged).collect()
}

/// Whether a read returned a value that another run, or nobody, wrote.
fn shows_foreign_values(key: &Key) -> bool {
    let is_foreign = |value: &Value| key.foreign.binary_search(value).is_ok();
    key.operations.iter().any(|operation| match &operation.did {
        OpKind::Read(Seen::Many(values)) => values.iter().any(is_foreign),
        _ => false,
    })
}

/// The expected properties that only maps have. They are unknown of values.
fn of_maps_alone(terms: &Terms<'_>) -> Vec<Judged> {
    let expected = [Property::Revived, Property::Once].into_iter();
    let expected = expected.filter(|property| terms.expected.is_some_and(|expected| expected.contains(property)));
    expected.map(|property| Judged { is_expected: Some(true), ..Judged::not_judged(property) }).collect()
}

/// The verdict on leaders. `None` if nothing is known about leaders and nobody expects a verdict.
fn one_leader(terms: &Terms<'_>, leaders: Option<&Leaders>, left: &Left) -> Option<Judged> {
    let property = Property::OneLeader;
    let is_expected = terms.expected.is_some_and(|expected| expected.contains(&property));
    match leaders {
        Some(reported) => {
            Some(terms.judged(property, reported.answered, [reported.violations(); 2], left.keys_of_others))
        }
        None => is_expected.then(|| Judged { is_expected: Some(true), ..Judged::not_judged(property) }),
    }
}
