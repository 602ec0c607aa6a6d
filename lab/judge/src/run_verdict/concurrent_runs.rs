//! Finds the runs beside which another one has deleted. A delete leaves no value by which a history
//! would show its sender, so only the other history can tell.
//! Runs are compared by their wall clocks. A run counts from its start until its last answer.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use crate::history::{self, Header, ReadError, Reader, Status, read_all};

/// For each of `runs`, whether another one may have deleted in its bucket while it ran.
///
/// Errors: a history cannot be read.
pub fn beside_deletes(runs: &[PathBuf]) -> Result<Vec<bool>, ReadError> {
    let header = |run: &PathBuf| Ok(Reader::open(&history_of(run))?.header().clone());
    let headers = runs.iter().map(header).collect::<Result<Vec<Header>, ReadError>>()?;
    let deletes_in =
        |other: &Header, own: &Header| other.run != own.run && other.bucket() == own.bucket() && other.has_deletes();
    let mut spans = Vec::new();
    for (run, own) in runs.iter().zip(&headers) {
        // Histories are long, so only those are read whose times matter.
        let matters = headers.iter().any(|other| deletes_in(other, own) || deletes_in(own, other));
        spans.push(matters.then(|| span_ms(run)).transpose()?);
    }
    let all = || headers.iter().zip(&spans);
    let overlap = |one: &Option<Span>, other: &Option<Span>| {
        one.as_ref().zip(other.as_ref()).is_some_and(|(a, b)| a.start() <= b.end() && b.start() <= a.end())
    };
    Ok(all().map(|(own, ours)| all().any(|(other, theirs)| deletes_in(other, own) && overlap(ours, theirs))).collect())
}

/// The history of the run in `directory`, which may also be the path of that history.
pub(super) fn history_of(directory: &Path) -> PathBuf {
    if directory.is_file() { directory.to_owned() } else { directory.join(history::FILE) }
}

type Span = RangeInclusive<u64>;

/// When the requests of a run may have had an effect, in milliseconds since 1970. There is no end if a
/// delete got no answer, or if the last requests have no line.
fn span_ms(run: &Path) -> Result<Span, ReadError> {
    let (mut last_ns, mut is_open) = (0, false);
    let reader = read_all(Reader::open(&history_of(run))?, |_, record| {
        last_ns = record.recv_ns.max(last_ns);
        is_open |= record.op == history::Op::Delete && record.status == Status::Info;
    })?;
    let began = reader.header().started_unix_ms;
    let lasted = if is_open || reader.is_unfinished() { u64::MAX } else { last_ns.div_ceil(1_000_000) };
    Ok(began..=began.saturating_add(lasted))
}
