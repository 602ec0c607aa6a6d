//! `driftkv lab check --format`: judges a history that another tool recorded, by its operations
//! alone.

use std::path::Path;

use driftkv_commands::args::Output;
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::input;
use driftkv_commands::style::{self, count};
use driftkv_judge::Verdict;
use driftkv_judge::import::{self, Format, ImportError, Imported};
use driftkv_judge::judges::Budget;
use driftkv_judge::judges::linearizable::{self, Choice, Finding, Model, Report, Shown};
use serde_json::json;

use crate::args::CheckArgs;
use crate::args::{HistoryFormat, HistoryModel, JudgeArgs};

/// The largest history that is read, unpacked.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// Runs the command.
pub fn run(args: &CheckArgs) -> Result<(), Failure> {
    let (Some(format), Some(model)) = (args.history.format, args.history.model) else {
        return Err(bad("--format and --model belong together".to_owned()));
    };
    let [file] = &args.runs[..] else { return Err(bad("with --format, name exactly one file".to_owned())) };
    let text = input::unpacked_text(file, BYTES_MAX).map_err(|failure| Failure { exit: Exit::BadInput, ..failure })?;
    let model = self::model(model);
    let imported = import::read(&text, self::format(format), model, args.history.initial.as_deref());
    let imported = imported.map_err(|error| bad(wrong(file, &error)))?;
    drop(text);
    let judges = &args.history.judges;
    let report = linearizable::check(&imported.account, model, &judges.budget(), judges.choice());
    show(args, &imported, &report)?;
    match report.verdict {
        Verdict::Holds => Ok(()),
        Verdict::Violated => Err(Failure::failed("not linearizable")),
        Verdict::Unknown => Err(Failure::new(Exit::Inconclusive, "unknown: the budget was used up")
            .hint("--budget 10m gives the search more time, --budget-memory 8192 more memory.")),
    }
}

/// Says what is wrong with the file, or with `--initial`, which has no line.
fn wrong(file: &Path, error: &ImportError) -> String {
    if error.line == 0 { error.what.clone() } else { format!("{}: {error}", input::name(file).display()) }
}

fn bad(message: String) -> Failure {
    Failure::new(Exit::BadInput, message)
}

impl JudgeArgs {
    /// The limits of the search.
    pub(super) fn budget(&self) -> Budget {
        let memory_bytes = usize::try_from(u64::from(self.budget_memory) << 20).unwrap_or(usize::MAX);
        Budget { time: self.budget, memory_bytes }
    }

    /// Which algorithms judge.
    pub(super) fn choice(&self) -> Choice {
        if self.search_only { Choice::SearchOnly } else { Choice::Fastest }
    }
}

fn format(format: HistoryFormat) -> Format {
    match format {
        HistoryFormat::JepsenEdn => Format::JepsenEdn,
        HistoryFormat::JepsenJson => Format::JepsenJson,
        HistoryFormat::JepsenLog => Format::JepsenLog,
        HistoryFormat::PorcupineKv => Format::PorcupineKv,
        HistoryFormat::PorcupineJson => Format::PorcupineJson,
    }
}

fn model(model: HistoryModel) -> Model {
    match model {
        HistoryModel::Register => Model::Register,
        HistoryModel::CasRegister => Model::CasRegister,
        HistoryModel::Append => Model::Append,
        HistoryModel::Set => Model::Set,
    }
}

fn show(args: &CheckArgs, imported: &Imported, report: &Report) -> Result<(), Failure> {
    match args.output {
        Output::Json | Output::Yaml => {
            let output = serde_json::to_value(report).map_err(|error| Failure::failed(error.to_string()))?;
            let left_out = json!({ "left_out": imported.left_out, "other_lines": imported.other_lines });
            style::print_value(args.output, &json!({ "linearizable": output, "input": left_out }))
                .map_err(Failure::without_verdict)
        }
        Output::Text => style::print_text(&text(imported, report)).map_err(Failure::without_verdict),
    }
}

fn text(imported: &Imported, report: &Report) -> String {
    let verdict = match report.verdict {
        Verdict::Holds => "linearizable",
        Verdict::Violated => "not linearizable",
        Verdict::Unknown => "unknown",
    };
    let mut text = format!(
        "{verdict}: {} of {}; {} linearizable, {} not, {} unknown ({} by zones, {} by inclusion, the others by search)\n",
        count(report.operations as u64, "operation"),
        count((report.valid + report.invalid + report.unknown) as u64, "key"),
        report.valid,
        report.invalid,
        report.unknown,
        report.by_zones,
        report.by_inclusion,
    );
    if imported.left_out > 0 {
        text += &format!("left out: {} that prove nothing (not done, or reads without an answer)\n", imported.left_out);
    }
    if imported.other_lines > 0 {
        text += &format!("left out: {} about something else\n", count(imported.other_lines, "line"));
    }
    for Finding { key, why, witness, .. } in &report.findings {
        let output = if key.is_empty() { why.clone() } else { format!("key {key}: {why}") };
        text += &format!("{}\n", style::one_line(&output));
        witness.iter().for_each(|shown| text += &line(shown));
    }
    text
}

fn line(shown: &Shown) -> String {
    let Shown { process, source, start, end, what, .. } = shown;
    let end = end.map_or_else(|| "?".to_owned(), |end| end.to_string());
    let (when, what) = (format!("{start}..{end}"), style::one_line(what));
    format!("  line {source:<6} process {process:<4} {when:>12}  {what}\n")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_judge::import::{Format, read};
    use driftkv_judge::judges::Budget;
    use driftkv_judge::judges::linearizable::{Choice, Model, check};

    use super::text;

    #[test]
    fn a_key_with_line_breaks_cannot_pass_for_a_verdict() {
        let read_at = |kind: &str| {
            format!(r#"{{:process 0, :type :{kind}, :f :get, :key "k\nlinearizable", :value "v\nlinearizable"}}"#)
        };
        let history = format!("{}\n{}\n", read_at("invoke"), read_at("ok"));
        let imported = read(&history, Format::PorcupineKv, Model::Append, None).unwrap();
        let report = check(&imported.account, Model::Append, &Budget::default(), Choice::Fastest);
        let text = text(&imported, &report);
        assert!(text.starts_with("not linearizable") && text.contains(r"key k\nlinearizable: "), "{text}");
        assert!(text.contains(r"read v\nlinearizable"), "{text}");
        assert!(!text.lines().any(|line| line.starts_with("linearizable")), "{text}");
    }
}
