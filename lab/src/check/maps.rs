//! Reads the maps of a run at the end, and has the judges account for each change.
//! The reads are monotonic, so they ask a majority and repair what they find. While a change is
//! missing, back or counted twice, all maps are read again, until `Reading::settle` is over.

use std::time::Instant;

use driftkv_client::GetOptions;
use driftkv_judge::history::{FinalRead, Status};
use driftkv_judge::judges::maps::{Ending, Wrong};
use driftkv_judge::run_verdict::MapRun;
use driftkv_load::client::{entries, union};
use driftkv_proto::v1::ReadMode;

use super::{CheckError, PAUSE, Place, Reading, SHOWN_MAX, WriteAudit};

/// Adds the maps of `run` to `audit`.
pub(super) async fn add(audit: &mut WriteAudit, run: &MapRun, reading: &Reading) -> Result<(), CheckError> {
    let mut read = read_all(run, reading).await?;
    let (since, mut ending) = (Instant::now(), run.judge(&read));
    let lost = |ending: &Ending| places(run, ending, true).count() as u64;
    let at_first = lost(&ending);
    while places(run, &ending, true).chain(places(run, &ending, false)).next().is_some()
        && since.elapsed() < reading.settle
    {
        tokio::time::sleep(PAUSE).await;
        read = read_all(run, reading).await?;
        let again = run.judge(&read);
        if lost(&again) < lost(&ending) {
            audit.late_ms = audit.late_ms.max(u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX));
        }
        ending = again;
    }
    audit.keys += read.len();
    audit.acknowledged += run.maps.writes(Status::Ok);
    audit.unknown += run.maps.writes(Status::Info);
    audit.values += ending.entries;
    audit.unjudged_count += ending.undecided_keys;
    audit.late_count += at_first.saturating_sub(lost(&ending));
    audit.lost_count += lost(&ending);
    audit.wrong_count += places(run, &ending, false).count() as u64;
    for (shown, is_lost) in [(&mut audit.lost, true), (&mut audit.wrong, false)] {
        shown.extend(places(run, &ending, is_lost));
        shown.truncate(SHOWN_MAX);
    }
    let missed = ending.findings.iter().filter(|(wrong, ..)| *wrong == Wrong::Missed);
    let lines = missed.filter_map(|(.., witness)| Some((witness.key.clone(), witness.operations.first()?.source)));
    audit.lost_changes.extend(lines.take(SHOWN_MAX));
    audit.maps.extend(read);
    Ok(())
}

/// The lost changes, or the wrong ones. A change that is back is wrong only if the remove must have seen it.
fn places<'a>(run: &'a MapRun, ending: &'a Ending, is_lost: bool) -> impl Iterator<Item = Place> + 'a {
    let wanted = ending.findings.iter().filter(move |(wrong, is_broken, _)| match wrong {
        Wrong::Missed => is_lost,
        Wrong::Revived => !is_lost && *is_broken && !run.header.is_by_union(),
        Wrong::Unwritten | Wrong::Twice => !is_lost,
    });
    wanted.map(|(_, _, witness)| {
        let lines: String = witness.operations.iter().map(|shown| format!("; line {}", shown.source)).collect();
        Place { key: witness.key.clone(), value_id: witness.name.clone(), why: format!("({}{lines})", witness.why) }
    })
}

async fn read_all(run: &MapRun, reading: &Reading) -> Result<FinalRead, CheckError> {
    let client = reading.connector.client(&reading.endpoints).map_err(CheckError::Endpoint)?;
    let options = GetOptions { mode: ReadMode::Monotonic, r: reading.r, timeout: Some(reading.timeout) };
    let (bucket, mut read) = (run.header.bucket(), FinalRead::new());
    for key in run.maps.keys() {
        let shown = match run.header.is_by_union() {
            true => client.get(bucket, key.clone(), options.clone()).await.map(|reply| union(&reply.siblings)),
            false => client.get_map(bucket, key.clone(), options.clone()).await.map(|reply| entries(&reply.entries)),
        };
        read.insert(key.clone(), shown.map_err(|error| CheckError::Unreadable { key: key.clone(), error })?);
    }
    Ok(read)
}
