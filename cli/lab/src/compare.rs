//! `driftkv lab compare`: two results of one experiment, and whether the second is worse.

use std::path::Path;

use driftkv_commands::args::Output;
use driftkv_commands::error::{Exit, Failure};
use driftkv_commands::style;
use driftkv_lab::compare::{Comparison, compare, compare_only};
use driftkv_lab::report::results::ResultsDocument;
use serde_json::Value;

use super::run::local;
use crate::args::{CompareArgs, FailOn};

/// Runs the command.
pub fn run(args: &CompareArgs) -> Result<(), Failure> {
    let (before, after) = (read(&args.before)?, read(&args.after)?);
    let is_chosen = |name: &str| args.metric.iter().any(|metric| name.starts_with(metric.as_str()));
    let comparison = match args.metric.is_empty() {
        true => compare(&before, &after),
        false => compare_only(&before, &after, is_chosen),
    };
    match args.output {
        Output::Json | Output::Yaml => {
            let json = serde_json::to_value(&comparison).map_err(|error| Failure::failed(error.to_string()))?;
            style::print_value(args.output, &json).map_err(Failure::without_verdict)?;
        }
        Output::Text => style::print_text(&comparison.to_string()).map_err(Failure::without_verdict)?,
    }
    if comparison.rows.is_empty() && !args.metric.is_empty() {
        let why = format!("no metric that both have begins with {}", args.metric.join(", "));
        return Err(Failure::new(Exit::Inconclusive, why));
    }
    match args.fail_on {
        Some(FailOn::Regression) => gate(&comparison),
        None => Ok(()),
    }
}

fn gate(comparison: &Comparison) -> Result<(), Failure> {
    let inconclusive = |why: &str| Err(Failure::new(Exit::Inconclusive, why));
    if comparison.is_regression() {
        return Err(Failure::failed("something became worse"));
    }
    if !comparison.spec_differences.is_empty() {
        return inconclusive("the two experiments did not do the same, so regressions are unknown");
    }
    if comparison.is_incomplete {
        return inconclusive(
            "the second result lacks something that the first has, or does not know whether something still holds, so regressions there are unknown",
        );
    }
    match comparison.decides_anything() {
        true => Ok(()),
        false => {
            inconclusive("no metric could be decided: there are too few runs, or neither has the compared metrics")
        }
    }
}

fn read(path: &Path) -> Result<ResultsDocument, Failure> {
    let bad = |error: &dyn std::fmt::Display| {
        Failure::new(Exit::BadInput, error.to_string())
            .hint("Name a folder that `driftkv lab run` made, or its results.json.")
    };
    let file = if path.is_dir() { path.join("results.json") } else { path.to_owned() };
    let mut results = ResultsDocument::read(&file).map_err(|error| bad(&error))?;
    // Default values count as equal, whether or not the file states them.
    if let Some(cluster) = results.spec.get_mut("cluster").and_then(Value::as_object_mut) {
        *cluster = local::all_fields(cluster);
    }
    Ok(results)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::{compare, read};

    fn results(cluster: &Value) -> Value {
        let spec = json!({"name": "x", "cluster": cluster});
        json!({"schema_version": 1, "experiment": "x", "tool": {"name": "driftkv", "version": "0"}, "started_unix_ms": 0, "seed": 1,
               "spec": spec, "outcome": "holds", "cells": []})
    }

    #[test]
    fn what_a_cluster_is_anyway_makes_no_difference_when_it_is_said() {
        let home = tempfile::tempdir().unwrap();
        let differences = |name: &str, cluster: Value| {
            let (short, long) = (home.path().join("short.json"), home.path().join(name));
            std::fs::write(&short, results(&json!({"replicas": 3})).to_string()).unwrap();
            std::fs::write(&long, results(&cluster).to_string()).unwrap();
            compare(&read(&short).unwrap(), &read(&long).unwrap()).spec_differences
        };
        let same = json!({"name": "lab", "replicas": 3, "readQuorum": 2, "sloppy": true, "allowFaults": true});
        assert_eq!(differences("same.json", same), Vec::<String>::new());
        let other = differences("other.json", json!({"replicas": 3, "sloppy": false}));
        assert_eq!(other, ["cluster.sloppy: true, then false"]);
        let few = differences("few.json", json!({"replicas": 3, "getsAskAll": false}));
        assert_eq!(few, ["cluster.getsAskAll: true, then false"]);
    }
}
