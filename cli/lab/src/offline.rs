//! `driftkv lab check` without a cluster: judges runs by their histories alone.

use driftkv_commands::args::Output;
use driftkv_commands::endpoints::Endpoints;
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::style;
use driftkv_judge::Verdict;
use driftkv_judge::run_verdict::{self, RunVerdict};
use serde_json::json;

use crate::args::CheckArgs;

/// Whether to judge by histories alone: no nodes are named, or --expect names properties that only
/// histories show.
pub fn is_meant(args: &CheckArgs) -> bool {
    !args.history.judges.expect.is_empty() || !Endpoints::are_named(&args.connection)
}

/// Runs the command.
pub fn run(args: &CheckArgs) -> Result<(), Failure> {
    let of_reading =
        [("-r", args.r.is_some()), ("--timeout", args.timeout.is_some()), ("--settle", args.settle.is_some())];
    if let Some((flag, _)) = of_reading.iter().find(|(_, is_given)| *is_given) {
        let why = format!("{flag} is for reading the store, but no nodes are named");
        return Err(bad(why).hint("Name them: --data .driftkv, or --endpoint HOST."));
    }
    let judges = &args.history.judges;
    let expected = (!judges.expect.is_empty()).then_some(&judges.expect[..]);
    let beside_deletes = run_verdict::beside_deletes(&args.runs).map_err(|error| bad(error.to_string()))?;
    let judge = |(run, has_deleted): (&std::path::PathBuf, bool)| {
        let verdict = run_verdict::judge_beside(run, has_deleted, expected, &judges.budget(), judges.choice());
        verdict.map_err(|error| bad(error.to_string()))
    };
    let verdicts = args.runs.iter().zip(beside_deletes).map(judge).collect::<Result<Vec<RunVerdict>, Failure>>()?;
    let verdict = verdicts.iter().map(|run| run.verdict).max().unwrap_or_default();
    match args.output {
        Output::Json | Output::Yaml => {
            style::print_value(args.output, &json!({ "verdict": verdict, "runs": verdicts }))
                .map_err(Failure::without_verdict)?
        }
        Output::Text => {
            let texts: Vec<String> = verdicts.iter().map(RunVerdict::to_string).collect();
            style::print_text(&texts.join("\n")).map_err(Failure::without_verdict)?;
            style::note(
                "Whether acknowledged writes are still there is asked of the store: --data .driftkv, or --endpoint HOST.",
            );
        }
    }
    ended(verdict, &verdicts)
}

fn bad(message: impl Into<String>) -> Failure {
    Failure::new(Exit::BadInput, message)
}

fn ended(verdict: Verdict, verdicts: &[RunVerdict]) -> Result<(), Failure> {
    let exit = match verdict {
        Verdict::Holds => return Ok(()),
        Verdict::Unknown => Exit::Inconclusive,
        Verdict::Violated => Exit::Failed,
    };
    let matching = verdicts.iter().filter(|run| run.verdict == verdict);
    let matching: Vec<String> = matching.map(|run| format!("run {}: {}", run.run, run.sentence())).collect();
    Err(Failure::new(exit, matching.join("\n")))
}
