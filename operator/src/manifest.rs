//! Reads the manifest of a cluster as strictly as Kubernetes. Errors name the line and column, and
//! list all broken rules at once.
//!
//! Invariant: what `parse_manifest` accepts, the API server accepts too, and the other way round.
//! Reading order:
//! - `value`: the values of a document, as `kubectl` sends them
//! - `strict`: their types
//! - `document`: the fields of a KVCluster
//! - `rules`: the rules beyond types; beside it `patterns` and `amount`
//! - `local`: the smaller defaults of `driftkv up`
//!
//! Not here: running the cluster (`driftkv up`), and applying the manifest to Kubernetes, where the
//! API server checks the same rules by CEL.

use std::fmt;

use driftkv_user_io::copied::explained;
use driftkv_user_io::documents;
use serde::Deserialize;
use serde::de::Error;

use crate::spec::{API_VERSION, KIND, KVClusterSpec};
use document::Document;
use strict::Refusal;
use value::{Placed, Value};

mod document;
mod local;
pub(crate) mod patterns;
mod rules;
mod strict;
mod value;

pub use document::Metadata;
pub use local::{LocalManifest, parse_local_manifest};

/// The longest `metadata.name`. The names of pods and volumes are made from it.
pub const NAME_BYTES_MAX: usize = 40;
/// The longest manifest, in bytes.
pub const TEXT_BYTES_MAX: usize = 1 << 20;
/// The most documents in a manifest.
const DOCUMENTS_MAX: usize = 100;

/// Why a file is not the manifest of a cluster. Nothing was changed. The author of the file must
/// correct it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ManifestError {
    /// The file is not YAML, or has unknown, missing or mistyped fields.
    Syntax {
        /// The file.
        file: String,
        /// The line, counted from 1, or 0 if it is unknown.
        line: u64,
        /// The column, counted from 1, or 0 if it is unknown.
        column: u64,
        /// What is wrong there.
        message: String,
    },
    /// The file does not contain exactly one KVCluster.
    Documents {
        /// The file.
        file: String,
        /// The number of documents in the file.
        documents: usize,
        /// The number of KVClusters among them.
        clusters: usize,
    },
    /// The manifest has the right fields, but breaks rules.
    Invalid {
        /// The file.
        file: String,
        /// One sentence for each broken rule, which starts with the field.
        problems: Vec<String>,
    },
}

impl fmt::Display for ManifestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ManifestError::Syntax { file, line: 0, message, .. } => write!(f, "{file}: {message}"),
            ManifestError::Syntax { file, line, column, message } => write!(f, "{file}:{line}:{column}: {message}"),
            ManifestError::Documents { file, documents: 0, .. } => write!(f, "{file}: is empty; expected one {KIND}"),
            ManifestError::Documents { file, documents, clusters } => {
                write!(f, "{file}: has {documents} documents, {clusters} of them a {KIND}; expected exactly one {KIND}")
            }
            ManifestError::Invalid { file, problems } => write!(f, "{file}: {}", problems.join(&format!("\n{file}: "))),
        }
    }
}

impl std::error::Error for ManifestError {}

/// The manifest of one cluster. It breaks no rule.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The name of the cluster, with its labels and annotations.
    pub metadata: Metadata,
    /// What the cluster should be.
    pub spec: KVClusterSpec,
}

/// An object of a file, with the fields that say what it is.
struct Object {
    api_version: Option<String>,
    kind: Option<String>,
    /// `None` if it is certainly no KVCluster.
    placed: Option<Placed>,
}

impl Object {
    fn is_cluster(&self) -> bool {
        self.kind.as_deref() == Some(KIND)
    }
}

/// Reads the only KVCluster in `text`. Errors call the text `file`.
///
/// The text may contain other objects, also in a `kind: List`. They must be YAML, and are otherwise
/// ignored.
pub fn parse_manifest(text: &str, file: &str) -> Result<Manifest, ManifestError> {
    checked(read(text, file)?.0, file)
}

/// The KVCluster in `text`, whose rules are not checked yet, and its values as they were written.
fn read(text: &str, file: &str) -> Result<(Manifest, Placed), ManifestError> {
    let syntax = |Refusal { at, message }: Refusal| {
        let (line, column) = at.unwrap_or_default();
        ManifestError::Syntax { file: file.to_owned(), line, column, message: explained(message, text) }
    };
    let object = only_cluster(all_objects(text).map_err(syntax)?, file)?;
    refuse(wrong_heads(&object), file)?;
    let Some(placed) = object.placed else { return Err(syntax(Refusal::custom(format!("is no {KIND}")))) };
    check_units(&placed).map_err(syntax)?;
    let Document { metadata, spec, .. } = Document::deserialize(&placed).map_err(syntax)?;
    Ok((Manifest { metadata, spec }, placed))
}

fn checked(manifest: Manifest, file: &str) -> Result<Manifest, ManifestError> {
    refuse(rules::problems(&manifest.metadata, &manifest.spec), file)?;
    Ok(manifest)
}

/// Fails if there are problems.
fn refuse(problems: Vec<String>, file: &str) -> Result<(), ManifestError> {
    match problems.is_empty() {
        true => Ok(()),
        false => Err(ManifestError::Invalid { file: file.to_owned(), problems }),
    }
}

/// Refuses a bare number where a unit is needed. The usual advice to write it in quotes would not help.
fn check_units(cluster: &Placed) -> Result<(), Refusal> {
    let forever = format!("a duration, such as 90s, 1h30m or 7d; {}", rules::NO_TTL);
    let fields: [(&[&str], &str, &str); 3] = [
        (&["spec", "defaultTtl"], "s", &forever),
        (&["spec", "reapAfter"], "s", "a duration, such as 90s, 1h30m or 7d"),
        (&["spec", "tracing", "otlpSample"], "%", "a share, such as 1%"),
    ];
    let find = |path: &[&str]| path.iter().try_fold(cluster, |within, name| within.field(name));
    let buckets = match find(&["spec", "buckets"]).map(|buckets| &buckets.value) {
        Some(Value::List(buckets)) => buckets.as_slice(),
        _ => &[],
    };
    let ttls = buckets.iter().map(|bucket| (bucket.field("defaultTtl"), "s", "never, or a duration, such as 1h30m"));
    for (placed, unit, expected) in
        fields.map(|(path, unit, expected)| (find(path), unit, expected)).into_iter().chain(ttls)
    {
        let Some(placed) = placed else { continue };
        let message = match placed.value {
            Value::Whole(number @ 1..) => format!("{number} needs a unit, as in {number}{unit}; expected {expected}"),
            Value::Whole(_) | Value::Fraction(_) | Value::Bool(_) => format!("expected {expected}"),
            _ => continue,
        };
        return Err(Refusal { at: Some(placed.at), message });
    }
    Ok(())
}

/// The only KVCluster of `objects`, or their only object.
fn only_cluster(objects: Vec<Object>, file: &str) -> Result<Object, ManifestError> {
    let several = objects.len() > 1;
    let clusters = objects.iter().filter(|object| object.is_cluster()).count();
    let error = ManifestError::Documents { file: file.to_owned(), documents: objects.len(), clusters };
    let chosen = objects.into_iter().find(|object| !several || object.is_cluster());
    chosen.filter(|_| !several || clusters == 1).ok_or(error)
}

/// Order: the text is measured before its documents are separated, whose cost is their number times
/// that of lines.
fn all_objects(text: &str) -> Result<Vec<Object>, Refusal> {
    let too_many = |count| Refusal::custom(format!("has {count} documents; allowed is {DOCUMENTS_MAX}"));
    if text.len() > TEXT_BYTES_MAX {
        return Err(Refusal::custom(format!("has {} bytes; allowed is {TEXT_BYTES_MAX}", text.len())));
    }
    let markers = text.lines().filter(|line| line.starts_with("---")).count();
    if markers > DOCUMENTS_MAX {
        return Err(too_many(markers));
    }
    let mut objects = Vec::new();
    for (before, document) in documents::split(text).enumerate() {
        if before > DOCUMENTS_MAX {
            return Err(too_many(before + 1));
        }
        objects.extend(objects_of(&document)?);
    }
    Ok(objects)
}

/// The objects in a document. `kubectl get` prints several as a list.
fn objects_of(document: &str) -> Result<Vec<Object>, Refusal> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Head {
        api_version: Option<String>,
        kind: Option<String>,
    }
    let options = serde_saphyr::options! { with_snippet: false };
    let head: Option<Head> = serde_saphyr::from_str_with_options(document, options)?;
    let Some(Head { api_version, kind }) = head else { return Ok(Vec::new()) };
    match kind.as_deref() {
        Some(KIND) => Ok(vec![Object { api_version, kind, placed: Some(Placed::read(document)?) }]),
        Some(list) if list.ends_with("List") => Ok(items(&Placed::read(document)?)),
        _ => Ok(vec![Object { api_version, kind, placed: None }]),
    }
}

fn items(list: &Placed) -> Vec<Object> {
    let object = |placed: &Placed| Object {
        api_version: placed.text("apiVersion").map(str::to_owned),
        kind: placed.text("kind").map(str::to_owned),
        placed: Some(placed.clone()),
    };
    match list.field("items").map(|items| &items.value) {
        Some(Value::List(items)) => items.iter().map(object).collect(),
        _ => Vec::new(),
    }
}

fn wrong_heads(object: &Object) -> Vec<String> {
    let expected = [("apiVersion", &object.api_version, API_VERSION), ("kind", &object.kind, KIND)];
    let wrong = expected.into_iter().filter(|(_, value, expected)| value.as_deref() != Some(expected));
    wrong
        .map(|(field, value, expected)| match value {
            Some(value) => format!("{field} is {value}; expected {expected}"),
            None => format!("{field} is missing; expected {expected}"),
        })
        .collect()
}

#[cfg(test)]
mod tests;
