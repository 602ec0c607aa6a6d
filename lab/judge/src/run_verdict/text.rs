//! The verdict as text: first whether it holds, then each property, the measures, and examples.
//! Invariant: names from the history stay on their line, so that none can pass for a verdict.

use std::fmt::{self, Write as _};

use super::{
    Distance, End, Example, Judged, Leaders, MapVerdict, Property, RunVerdict, Spread, StaleReads, Twice, Values,
};
use crate::Verdict;
use crate::judges::linearizable::{Finding, Report, Shown};

/// How many examples of each broken promise are printed. JSON has more.
const EXAMPLES_MAX: usize = 3;

impl fmt::Display for RunVerdict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "run {}: {}", one_line(&self.run), self.sentence())?;
        writeln!(out, "{}", one_line(&self.asked()))?;
        self.left(out)?;
        writeln!(out)?;
        for judged in &self.properties {
            writeln!(out, "{}", line(judged, self.maps.is_some()))?;
        }
        if let Some(found) = &self.maps {
            maps(out, found)?;
            return self.witnesses(out);
        }
        writeln!(out)?;
        stale(out, "stale in real time", &self.stale_in_real_time)?;
        stale(out, "causally stale", &self.stale_by_causes)?;
        if self.values.conflicts > 0 {
            writeln!(
                out,
                "siblings: {} of {} reads returned more than one value",
                self.values.conflicts, self.values.reads
            )?;
        }
        self.revived(out)?;
        report(out, "plain registers, by zones", &self.registers)?;
        report(out, "siblings or deletes, by search", &self.siblings)?;
        report(out, "  leniently (a read need only show the newest)", &self.siblings_leniently)?;
        distance(out, &self.distance)?;
        self.leaders.iter().try_for_each(|reported| leaders(out, reported))?;
        self.witnesses(out)
    }
}

impl RunVerdict {
    /// The verdict in one sentence.
    pub fn sentence(&self) -> String {
        let of = |outcome| {
            let some = self
                .properties
                .iter()
                .filter(move |judged| judged.verdict() == outcome && judged.is_expected != Some(false));
            some.map(|judged| judged.property.name()).collect::<Vec<_>>().join(", ")
        };
        let unpromised = self.properties.iter().filter(|judged| judged.is_expected == Some(false));
        let violated = unpromised.filter(|judged| judged.outcome == Verdict::Violated);
        let violated: Vec<&str> = violated.map(|judged| judged.property.name()).collect();
        match self.verdict {
            Verdict::Holds if violated.is_empty() => format!("holds ({})", of(Verdict::Holds)),
            Verdict::Holds => {
                format!(
                    "no promise is broken ({}); violated without a promise: {}",
                    of(Verdict::Holds),
                    violated.join(", ")
                )
            }
            Verdict::Violated => format!("violated ({})", of(Verdict::Violated)),
            Verdict::Unknown => format!("unknown ({})", of(Verdict::Unknown)),
        }
    }

    /// Shows what was found, first what breaks a promise. Of the rest, one example of each property is
    /// enough.
    fn witnesses(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_broken = |property: Property| {
            let mut judged = self.properties.iter().filter(|judged| judged.property == property);
            judged.any(|judged| judged.verdict() == Verdict::Violated)
        };
        let (broken, others): (Vec<_>, Vec<_>) =
            self.found().into_iter().partition(|(property, _)| is_broken(*property));
        let mut shown = Vec::new();
        for (property, text) in broken.into_iter().chain(others) {
            let most = if is_broken(property) { EXAMPLES_MAX } else { 1 };
            if shown.iter().filter(|other| **other == property).count() < most {
                write!(out, "\n{text}")?;
                shown.push(property);
            }
        }
        Ok(())
    }

    /// All examples in words, with the properties that they are about.
    fn found(&self) -> Vec<(Property, String)> {
        // Most reads that are stale by one definition are also stale by the other.
        let kinds = [&self.stale_in_real_time.examples, &self.stale_by_causes.examples];
        let stale = kinds.into_iter().find(|examples| !examples.is_empty()).into_iter().flatten();
        let reported = self.value_examples.iter().chain(stale).chain(&self.session_examples);
        let reported =
            reported.chain(self.leaders.iter().flat_map(|reported| &reported.examples)).chain(&self.distance.worst);
        let reported = reported.chain(self.maps.iter().flat_map(|maps| &maps.examples));
        let reported = reported.map(|shown| (shown.property, example(shown)));
        let findings = [&self.registers, &self.siblings].into_iter().flat_map(|report| &report.findings);
        let findings = findings.map(|found| (Property::Linearizable, finding(found)));
        reported.chain(findings).collect()
    }

    fn asked(&self) -> String {
        let reported = |count: Option<u32>| count.map_or_else(|| "?".to_owned(), |count| count.to_string());
        let conditions = &self.conditions;
        let mut text = format!(
            "{} operations of {} keys; {} reads, N={} R={} W={}",
            self.operations,
            self.keys,
            conditions.read_mode,
            reported(conditions.n),
            reported(conditions.r),
            reported(conditions.w),
        );
        if conditions.sloppy_answers > 0 {
            // Writing to a string does not fail.
            let _ = write!(text, "; {} answers of sloppy quorums, which promise nothing", conditions.sloppy_answers);
        }
        text
    }

    fn revived(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Values { revived, revived_broken, .. } = self.values;
        if revived == 0 {
            return Ok(());
        }
        write!(out, "revived: {revived} reads returned a value that an acknowledged write had replaced")?;
        match revived - revived_broken.min(revived) {
            0 => writeln!(out),
            excused => {
                writeln!(out, "; for {excused}, a retried write or a quorum without a promise may be the reason")
            }
        }
    }

    fn left(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let left = &self.left_out;
        if left.is_unfinished {
            writeln!(
                out,
                "the history has no end (the loader was killed): its last requests are unknown and violate nothing"
            )?;
        }
        let reported = [
            (left.operations, "operations that say nothing (not done, or reads without an answer)"),
            (
                left.keys_of_others - left.keys_without_lines.min(left.keys_of_others),
                if left.is_unfinished {
                    "keys with values of other runs, or that a delete without a line may have emptied"
                } else {
                    "keys with values of other runs, or that these may have emptied (a bucket of its own has none)"
                },
            ),
            (left.keys_without_lines, "keys with values that no line explains"),
            (left.keys_too_large, "keys with too many writes to judge causes and sessions"),
            (left.torn_bytes, "bytes of a last line that is cut off"),
        ];
        reported
            .iter()
            .filter(|(count, _)| *count > 0)
            .try_for_each(|(count, what)| writeln!(out, "left out: {count} {what}"))
    }
}

fn line(judged: &Judged, has_maps: bool) -> String {
    let outcome = judged.outcome.word();
    let is_undecided = judged.outcome == Verdict::Unknown && judged.unknown_keys == 0;
    let unknown = |why: &str| format!("{:<20} unknown   {why}", judged.property.name());
    let what = match judged.property {
        Property::Revived | Property::Once if !has_maps => return unknown("the history has no maps"),
        Property::Once if is_undecided => return unknown("the run has no final read of counters"),
        _ if has_maps && is_undecided => return unknown("these maps have nothing to judge it by"),
        Property::Once => "increments",
        Property::Linearizable if has_maps => "counters",
        Property::Linearizable => "keys",
        Property::MonotonicWrites | Property::WritesFollowReads => "chances",
        Property::OneLeader if is_undecided => return unknown("the history has no terms"),
        Property::OneLeader => "answers",
        _ => "reads",
    };
    let mut text =
        format!("{:<20} {outcome:<9} {} of {} {what}", judged.property.name(), judged.violations, judged.opportunities);
    if judged.unknown_keys > 0 {
        let what = if what == "counters" { what } else { "keys" };
        let _ = write!(text, ", {} {what} not judged", judged.unknown_keys);
    }
    if judged.excused > 0 {
        let _ = write!(text, "; {} more where an answer promised nothing", judged.excused);
    }
    text + match (judged.is_expected, judged.outcome) {
        (Some(true), _) | (_, Verdict::Holds) => "",
        (Some(false), _) => "; not promised",
        (None, _) => "; the history does not tell N, R or W, so nobody knows whether it was promised",
    }
}

fn ms(ns: u64) -> String {
    format!("{:.3} ms", ns as f64 / 1e6)
}

fn spread(spread: Spread, show: impl Fn(u64) -> String) -> String {
    format!("p50 {}, p99 {}, max {}", show(spread.p50), show(spread.p99), show(spread.max))
}

fn stale(out: &mut fmt::Formatter<'_>, title: &str, stale: &StaleReads) -> fmt::Result {
    let (Some(rate), Some((low, high))) = (stale.rate, stale.rate_interval) else {
        return writeln!(out, "{title}: no read had an acknowledged write before it");
    };
    let interval = match stale.stale {
        // Without a stale read, the rule of three is simpler than the interval and says the same.
        0 => format!("below {:.2e} with 95 %", (3.0 / stale.reads as f64).min(1.0)),
        _ => format!("{:.4} %, {:.4} to {:.4} % with 95 %", rate * 1e2, low * 1e2, high * 1e2),
    };
    writeln!(out, "{title}: {} of {} reads ({interval})", stale.stale, stale.reads)?;
    if stale.maybe_deleted > 0 {
        writeln!(out, "  and {} returned an older value, which a delete may explain", stale.maybe_deleted)?;
    }
    if let Some(age) = stale.age_ns {
        writeln!(out, "  age: {}", spread(age, ms))?;
    }
    if let Some(behind) = stale.versions_behind {
        writeln!(out, "  versions behind, at least: {}", spread(behind, |count| count.to_string()))?;
    }
    match stale.versions_behind_at_most {
        Some(most) if stale.versions_behind != Some(most) => {
            writeln!(out, "  versions behind, at most: {}", spread(most, |count| count.to_string()))
        }
        _ => Ok(()),
    }
}

fn report(out: &mut fmt::Formatter<'_>, title: &str, report: &Report) -> fmt::Result {
    let keys = report.valid + report.invalid + report.unknown;
    if keys == 0 {
        return Ok(());
    }
    writeln!(
        out,
        "{title}: {keys} keys, {} linearizable, {} not, {} unknown",
        report.valid, report.invalid, report.unknown
    )
}

fn distance(out: &mut fmt::Formatter<'_>, distance: &Distance) -> fmt::Result {
    let (Some(gamma), Some(delta)) = (distance.gamma_ns, distance.delta_ns) else { return Ok(()) };
    writeln!(
        out,
        "gamma: {} of {} clusters above 0, {}\ndelta: {} of {} keys above 0, {}",
        distance.positive_clusters,
        distance.clusters,
        spread(gamma, ms),
        distance.positive_keys,
        distance.keys,
        spread(delta, ms),
    )
}

fn maps(out: &mut fmt::Formatter<'_>, found: &MapVerdict) -> fmt::Result {
    writeln!(out)?;
    if let Some(Twice { retried, increments, reads, for_ns, .. }) = &found.twice {
        writeln!(
            out,
            "counted twice: {increments} of {retried} retried increments, by {reads} of {} reads",
            found.reads
        )?;
        for_ns.iter().try_for_each(|time| writeln!(out, "  for how long: {}", spread(*time, ms)))?;
    }
    match found.end {
        Some(End { lost, back, twice }) => {
            writeln!(out, "final read: {lost} changes lost, {back} back after a remove, {twice} counted twice")
        }
        None => writeln!(out, "final read: none"),
    }
}

fn leaders(out: &mut fmt::Formatter<'_>, reported: &Leaders) -> fmt::Result {
    let by = match reported.is_client_only {
        true => "judged by the answers to clients alone, without samples of the nodes".to_owned(),
        false if reported.together_ns > 0 => format!("two nodes led at once for at least {}", ms(reported.together_ns)),
        false => "judged by the answers to clients and samples of the nodes".to_owned(),
    };
    writeln!(out, "leaders: {}; {} terms; {by}", reported.sentence(), reported.terms)
}

fn example(example: &Example) -> String {
    let head = match example.key.is_empty() {
        true => example.why.clone(),
        false => format!("key {}: {}", example.key, example.why),
    };
    one_line(&head) + "\n" + &example.operations.iter().map(operation).collect::<String>()
}

fn finding(finding: &Finding) -> String {
    let verdict = if finding.verdict == Verdict::Violated { "not linearizable" } else { "unknown" };
    let head = format!("key {}: {verdict}: {}", finding.key, finding.why);
    one_line(&head) + "\n" + &finding.witness.iter().map(operation).collect::<String>()
}

fn operation(shown: &Shown) -> String {
    let time = |ns: i64| format!("{:.3}", ns as f64 / 1e6);
    let end = shown.end.map_or_else(|| "?".to_owned(), time);
    let when = format!("{}..{end} ms", time(shown.start));
    let asked = shown.asked.as_ref().map_or_else(String::new, |node| format!("  (asked {node})"));
    let what = one_line(&format!("{}{asked}", shown.what));
    format!("  line {:<7} session {:<4} {when:>26}  {what}\n", shown.source, shown.process)
}

/// `text` with its control characters escaped.
fn one_line(text: &str) -> String {
    text.chars().flat_map(|c| if c.is_control() { c.escape_default().collect() } else { vec![c] }).collect()
}
