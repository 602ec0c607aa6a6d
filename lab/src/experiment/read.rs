//! Reads the file of an experiment strictly, and then checks the rules that several fields share.
//! The file is read twice. Typed fields give errors their line and column. Plain values can be
//! changed by dotted paths, as `set` and axes need.
//! Invariant: every cell of the grid is read and checked before anything starts.

use std::collections::BTreeSet;
use std::fmt;

use driftkv_user_io::copied::explained;
use driftkv_user_io::documents;
use serde_json::{Map, Value};

use super::grid::{Grid, check_name, set};
use super::location::Places;
use super::refused::{Origins, Refused, settings};
use super::schedule;
use super::spec::Spec;

mod known;
#[cfg(test)]
mod tests;

/// The largest accepted file, in bytes.
pub const TEXT_BYTES_MAX: usize = 256 << 10;

/// Why a file is refused. Nothing was started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpecError {
    /// The name of the file.
    pub file: String,
    /// Line and column from 1, if the error has a place in the file.
    pub place: Option<(u64, u64)>,
    /// What is wrong there.
    pub why: String,
}

impl fmt::Display for SpecError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.place {
            Some((line, column)) => write!(out, "{}:{line}:{column}: {}", self.file, self.why),
            None => write!(out, "{}: {}", self.file, self.why),
        }
    }
}

impl std::error::Error for SpecError {}

/// An experiment with all of its cells.
#[derive(Clone, Debug)]
pub struct Experiment {
    /// The settings that all cells start from, with the changes of the command applied.
    pub spec: Spec,
    /// The cells to run.
    pub grid: Grid,
    /// Whether this is the short form (`--quick`).
    pub is_quick: bool,
    /// The file as plain values, with `manifest`, `--quick` and the other flags applied.
    pub resolved: Value,
}

/// Where fields of `cluster` come from that the file leaves out.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    /// The file that `manifest` names. It contains a KVCluster.
    Manifest(&'a str),
    /// The field `kubernetes`, if it names an existing KVCluster.
    Kubernetes(&'a Value),
}

/// What the program that creates clusters knows and the laboratory does not.
#[derive(Clone, Copy)]
pub struct Host<'a> {
    /// Returns the fields of a KVCluster that `cluster` only names. An error says why that is
    /// impossible.
    pub given: &'a Given<'a>,
    /// Checks whether a cluster with these fields can be created or found. An error names the
    /// refused field and the reason. An empty path means all fields together.
    pub check: &'a Check<'a>,
}

/// See [`Host::given`].
pub type Given<'a> = dyn Fn(Source<'_>) -> Result<Map<String, Value>, String> + 'a;
/// See [`Host::check`].
pub type Check<'a> = dyn Fn(&Map<String, Value>) -> Result<(), Refused> + 'a;

/// Changes that the flags of the command make to an experiment before its cells are read.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// `--quick`.
    pub is_quick: bool,
    /// `--repetitions`.
    pub repetitions: Option<u32>,
    /// `--seed`.
    pub seed: Option<u64>,
    /// `--kubernetes`: fields to set in `cluster.kubernetes`.
    pub kubernetes: Option<Map<String, Value>>,
}

impl Experiment {
    /// Reads `text` with `changes` applied. Errors call the file `file`.
    pub fn read(text: &str, file: &str, changes: Changes, host: Host<'_>) -> Result<Self, SpecError> {
        let wrong = |why: String| SpecError { file: file.to_owned(), place: None, why };
        if text.len() > TEXT_BYTES_MAX {
            return Err(wrong(format!("has {} bytes; allowed is {TEXT_BYTES_MAX}", text.len())));
        }
        let document = documents::only(text).map_err(|line| {
            let why = "a second document begins here; write one experiment in each file".to_owned();
            SpecError { file: file.to_owned(), place: Some((line, 1)), why }
        })?;
        if document.is_empty() {
            return Err(wrong("is empty; expected an experiment".to_owned()));
        }
        Self::read_document(&document, file, changes, host)
    }

    fn read_document(text: &str, file: &str, changes: Changes, host: Host<'_>) -> Result<Self, SpecError> {
        let typed: Spec = parse(text, file)?;
        let mut value: Value = parse(text, file)?;
        let is_quick = changes.is_quick;
        let (spec, grid) = cells(&mut value, &typed, changes, host).map_err(|refused| SpecError {
            file: file.to_owned(),
            place: Places::parse(text).find(&refused.at),
            why: refused.why,
        })?;
        if typed.quick.is_some() && !is_quick {
            // Check the short form now, so that a mistake in it does not wait for the first
            // `--quick`.
            let quick = Changes { is_quick: true, ..Changes::default() };
            Self::read_document(text, file, quick, host)
                .map_err(|error| SpecError { why: format!("quick: {}", error.why), ..error })?;
        }
        Ok(Self { spec, grid, is_quick, resolved: value })
    }
}

/// Applies `changes` to `value`, then reads and checks all of its cells.
fn cells(value: &mut Value, typed: &Spec, changes: Changes, host: Host<'_>) -> Result<(Spec, Grid), Refused> {
    let mut origins = Origins::default();
    change(value, &mut origins, typed, changes)?;
    work_in(value, &mut origins, host)?;
    let spec = settings(value).map_err(|refused| refused.given(&origins))?;
    check(&spec).map_err(|refused| refused.given(&origins))?;
    let grid = Grid::new(&spec, value, &origins)?;
    for cell in &grid.cells {
        let of_cluster = |refused: Refused| refused.within("cluster").prefixed("cluster");
        let checked = check(&cell.spec).and_then(|()| schedule::check(&cell.spec));
        checked.and_then(|()| (host.check)(&cell.spec.cluster).map_err(of_cluster)).map_err(|refused| {
            let refused = refused.given(&cell.origins);
            if spec.grid.is_empty() { refused } else { refused.prefixed(&format!("cell {}", cell.name)) }
        })?;
    }
    known::check(&spec, &grid).map_err(|refused| refused.given(&origins))?;
    Ok((spec, grid))
}

fn parse<T: serde::de::DeserializeOwned>(text: &str, file: &str) -> Result<T, SpecError> {
    let options = serde_saphyr::options! { strict_booleans: true, with_snippet: false };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| {
        let place = error.location().map(|place| (place.line(), place.column()));
        let why = serde_saphyr::UserMessageFormatter;
        let why = serde_saphyr::MessageFormatter::format_message(&why, error.without_snippet()).into_owned();
        SpecError { file: file.to_owned(), place, why: explained(in_words(&why), text) }
    })
}

/// Replaces the terms of the YAML parser by what people call it.
fn in_words(why: &str) -> String {
    match why {
        "invalid u32" | "invalid u64" | "invalid usize" => "expected a whole number, 0 or more".to_owned(),
        "invalid floating point" => "expected a number".to_owned(),
        "null is not allowed here" => "expected a value".to_owned(),
        _ => why
            .replace("expected mapping start", "expected fields, such as {name: value}")
            .replace("expected sequence start", "expected a list, such as [a, b]")
            .replace("expected string scalar", "expected a single value")
            .replace("invalid type: unit value, ", ""),
    }
}

/// Adds the fields of the KVCluster that `cluster` names. Fields that the file has itself win.
fn work_in(value: &mut Value, origins: &mut Origins, host: Host<'_>) -> Result<(), Refused> {
    let Some(cluster) = value.get_mut("cluster").and_then(Value::as_object_mut) else { return Ok(()) };
    let mut fields = Map::new();
    if let Some(place) = cluster.get("kubernetes").filter(|place| place.get("cluster").is_some()) {
        fields = (host.given)(Source::Kubernetes(place)).map_err(|why| Refused::at("cluster.kubernetes", why))?;
    }
    if let Some(file) = cluster.remove("manifest") {
        let at = "cluster.manifest";
        let file = file.as_str().ok_or_else(|| Refused::at(at, format!("{at}: expected the name of a file")))?;
        fields.extend((host.given)(Source::Manifest(file)).map_err(|why| Refused::at(at, why))?);
    }
    for (name, field) in fields {
        if !cluster.contains_key(&name) {
            origins.add(&format!("cluster.{name}"), vec!["cluster".to_owned(), "manifest".to_owned()]);
            cluster.insert(name, field);
        }
    }
    Ok(())
}

fn change(value: &mut Value, origins: &mut Origins, typed: &Spec, changes: Changes) -> Result<(), Refused> {
    let flag = |value: &mut Value, origins: &mut Origins, path: &str, field: Value| {
        origins.add(path, Vec::new());
        set(value, path, field).map_err(|why| Refused::at("", why))
    };
    if changes.is_quick {
        let missing = "--quick: the file has no field `quick`, which says what to shorten";
        let quick = typed.quick.as_ref().ok_or_else(|| Refused::at("", missing))?;
        for (path, field) in &quick.set {
            let at = vec!["quick".to_owned(), "set".to_owned(), path.clone()];
            set(value, path, field.clone())
                .map_err(|why| Refused { at: at.clone(), why: format!("quick.set: {why}") })?;
            origins.add(path, at);
        }
        if let Some(repetitions) = quick.repetitions {
            flag(value, origins, "repetitions", repetitions.into())?;
            origins.add("repetitions", vec!["quick".to_owned(), "repetitions".to_owned()]);
        }
    }
    if let Some(repetitions) = changes.repetitions {
        flag(value, origins, "repetitions", repetitions.into())?;
    }
    if let Some(seed) = changes.seed {
        flag(value, origins, "seed", seed.into())?;
    }
    if let Some(place) = changes.kubernetes {
        let is_there = value.pointer("/cluster/kubernetes").is_some_and(Value::is_object);
        if !is_there {
            flag(value, origins, "cluster.kubernetes", Map::new().into())?;
        }
        for (name, field) in place {
            flag(value, origins, &format!("cluster.kubernetes.{name}"), field)?;
        }
    }
    Ok(())
}

fn check(spec: &Spec) -> Result<(), Refused> {
    check_name("name", &spec.name).map_err(|why| Refused::at("name", why))?;
    if spec.question.trim().is_empty() {
        return Err(Refused::at("question", "question: say what is asked, in words"));
    }
    if spec.repetitions == 0 || spec.repetitions > 1_000 {
        let why = format!("repetitions: {} is not between 1 and 1000", spec.repetitions);
        return Err(Refused::at("repetitions", why));
    }
    if spec.seed.checked_add(spec.repetitions.into()).is_none() {
        let (seed, repetitions) = (spec.seed, spec.repetitions);
        let why = format!("seed: {seed} leaves no room for {repetitions} repetitions, each with a seed of its own");
        return Err(Refused::at("seed", why));
    }
    let mut names = BTreeSet::new();
    for (index, phase) in spec.phases.iter().enumerate() {
        let wrong = |why: String| Refused::at(&format!("phases.{index}.name"), why);
        check_name("phase", &phase.name).map_err(wrong)?;
        if !names.insert(&phase.name) {
            return Err(wrong(format!("phase `{}` is there twice", phase.name)));
        }
    }
    match spec.phases.is_empty() {
        true => Err(Refused::at("phases", "phases: there must be one or more")),
        false => Ok(()),
    }
}
