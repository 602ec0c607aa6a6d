//! `driftkv lab check` with a cluster: whether the writes that were acknowledged to runs are still
//! there.

use std::time::Duration;

use driftkv_commands::args::Output;
use driftkv_commands::endpoints::Endpoints;
use driftkv_commands::error::{Exit, Failure, Refusal};
use driftkv_commands::program;
use driftkv_commands::style::{self, count};
use driftkv_lab::check::{self, CheckError, Place, Reading, WriteAudit};

use crate::args::CheckArgs;

/// The default limits: for reading one key with all attempts, and for missing writes to appear. The
/// help of the flags repeats them.
const TIMEOUT: Duration = Duration::from_secs(10);
const SETTLE: Duration = Duration::from_secs(30);

/// Runs the command.
pub async fn run(args: &CheckArgs) -> Result<(), Failure> {
    let verdict = verdict(args).await.map_err(Failure::without_verdict)?;
    match args.output {
        Output::Json | Output::Yaml => {
            let json = serde_json::to_value(&verdict).map_err(|error| Failure::failed(error.to_string()))?;
            style::print_value(args.output, &json).map_err(Failure::without_verdict)?;
        }
        Output::Text => style::print_text(&text(&verdict)).map_err(Failure::without_verdict)?,
    }
    match (verdict.lost_count, verdict.wrong_count) {
        (0, 0) if verdict.unjudged_count > 0 => Err(unjudged(&verdict)),
        (0, 0) => Ok(()),
        (lost, wrong) => {
            let (lost, wrong) = (count(lost, "acknowledged write"), count(wrong, "value"));
            Err(Failure::failed(format!("lost: {lost}; not as they should be: {wrong}")))
        }
    }
}

async fn verdict(args: &CheckArgs) -> Result<WriteAudit, Failure> {
    let found = Endpoints::find(&args.connection)?;
    let endpoints = found.clients()?.to_vec();
    let (timeout, settle) = (args.timeout.unwrap_or(TIMEOUT), args.settle.unwrap_or(SETTLE));
    let reading = Reading { connector: found.connector, endpoints, r: args.r.unwrap_or_default(), timeout, settle };
    check::acknowledged(&args.runs, &reading).await.map_err(|error| failure(&error))
}

fn unjudged(verdict: &WriteAudit) -> Failure {
    let missing = count(verdict.unjudged_count, "acknowledged write");
    let failure = Failure::new(
        Exit::Inconclusive,
        format!("not judged: {missing} missing, which other writers may have replaced"),
    );
    match verdict.unfinished_runs {
        0 => failure.hint("Name all runs that wrote to the bucket: `driftkv lab check RUN RUN…`. A load with its own --bucket has no other writers."),
        _ => failure.hint("A loader was killed before its history was complete. What its last requests wrote is unknown."),
    }
}

fn failure(error: &CheckError) -> Failure {
    match error {
        CheckError::Unreadable { error, .. } if Refusal::of(error).is_some() => Failure::kv(error),
        CheckError::Unreadable { .. } => Failure::unavailable(error.to_string()).hint(format!(
            "Writes that cannot be read cannot be judged. `{}` shows which nodes are reachable.",
            program::command("status")
        )),
        CheckError::History(_) | CheckError::Buckets { .. } | CheckError::Endpoint(_) => {
            Failure::usage(error.to_string())
        }
        CheckError::Broken(_) => Failure::failed(error.to_string()),
    }
}

fn text(verdict: &WriteAudit) -> String {
    let mut text = format!(
        "{}, {}: {} acknowledged, {} of unknown outcome; {} there{}\n",
        count(verdict.runs as u64, "run"),
        count(verdict.keys as u64, "key"),
        count(verdict.acknowledged, "write"),
        verdict.unknown,
        count(verdict.values, "value"),
        if verdict.foreign == 0 { String::new() } else { format!(", {} of others", verdict.foreign) },
    );
    for Place { key, value_id, why } in verdict.lost.iter().chain(&verdict.wrong) {
        text += &format!("{}\n", style::one_line(&format!("{key}: {value_id} {why}")));
    }
    let more = verdict.lost_count + verdict.wrong_count - (verdict.lost.len() + verdict.wrong.len()) as u64;
    if more > 0 {
        text += &format!("and {more} more\n");
    }
    if verdict.late_count > 0 {
        let (late, after) = (count(verdict.late_count, "acknowledged write"), style::duration(verdict.late_ms));
        text += &format!("late: {late} missing at first, the last of them there after {after}\n");
    }
    if verdict.unfinished_runs > 0 {
        let runs = count(verdict.unfinished_runs as u64, "run");
        text += &format!("unfinished: {runs} (the loader was killed); its last requests are not in the history\n");
    }
    if verdict.unjudged_count > 0 {
        let missing = count(verdict.unjudged_count, "acknowledged write");
        text += &format!(
            "not judged: {missing} missing, which other writers or unrecorded requests may have replaced or deleted\n"
        );
    }
    if verdict.lost_count == 0 && verdict.unjudged_count == 0 {
        text += "no acknowledged write is lost\n";
    }
    text
}
