//! Reads the manifest that `up` was given, and words the warnings about it.
//! Not here: its defaults and rules (`driftkv_operator::manifest`).

use std::path::Path;

use driftkv_operator::manifest::{LocalManifest, Manifest, ManifestError, TEXT_BYTES_MAX, parse_local_manifest};
use driftkv_operator::spec::KIND;
use driftkv_user_io::documents;
use serde::Deserialize;

use crate::error::Failure;
use crate::input;
use crate::style::{self, Paint};

const NOT_STARTED: &str = "Nothing was started.";
const EMPTY_SECURITY: &str =
    "`security:` has no value, which leaves the cluster unsecured. `security: {}` asks for a secured one.";

/// The text of one manifest.
pub struct Source {
    /// How errors call its file.
    pub file: String,
    /// It has the line numbers of that file.
    pub text: String,
}

/// The text of each KVCluster in `file`. Unless there are several, the only one is the whole file.
pub fn sources(file: &Path) -> Result<Vec<Source>, Failure> {
    Ok(split(input::text(file, TEXT_BYTES_MAX)?, &file.display().to_string()))
}

/// Like [`sources`], for a `text` that was read from `file`.
pub fn split(text: String, file: &str) -> Vec<Source> {
    #[derive(Deserialize)]
    struct Head {
        kind: String,
    }
    let source = |text| Source { file: file.to_owned(), text };
    // This also limits the number of documents, and finds those that are no YAML.
    let Err(ManifestError::Documents { clusters: 2.., .. }) = parse_local_manifest(&text, file, None) else {
        return vec![source(text)];
    };
    let is_cluster = |document: &String| serde_saphyr::from_str::<Head>(document).is_ok_and(|head| head.kind == KIND);
    let clusters: Vec<Source> = documents::split(&text).filter(is_cluster).map(source).collect();
    if clusters.len() > 1 { clusters } else { vec![source(text)] }
}

/// The only manifest in `file`, and the warnings about it. `copies` is the N of the data, if there is any.
pub fn read(file: &Path, copies: Option<u32>) -> Result<(Manifest, Vec<String>), Failure> {
    read_source(&Source { file: file.display().to_string(), text: input::text(file, TEXT_BYTES_MAX)? }, copies)
}

/// Like [`read`], for one manifest of a file.
pub fn read_source(source: &Source, copies: Option<u32>) -> Result<(Manifest, Vec<String>), Failure> {
    let LocalManifest { manifest, keeps_fewer_copies, has_empty_security } = parse(&source.text, &source.file, copies)?;
    let mut warnings = Vec::new();
    if keeps_fewer_copies {
        warnings.push(fewer_copies(&manifest));
    }
    if has_empty_security {
        warnings.push(EMPTY_SECURITY.to_owned());
    }
    Ok((manifest, warnings))
}

/// The manifest in `text`. Errors call it `file`.
pub fn parse(text: &str, file: &str, copies: Option<u32>) -> Result<LocalManifest, Failure> {
    parse_local_manifest(text, file, copies).map_err(|error| {
        let hint = match copies.filter(|_| parse_local_manifest(text, file, None).is_ok()) {
            Some(copies) => format!("The data has replicationFactor {copies}, which cannot change. {NOT_STARTED}"),
            None => NOT_STARTED.to_owned(),
        };
        Failure::usage(error.to_string()).hint(hint)
    })
}

/// Prints the warnings on stderr.
pub fn warn(warnings: &[String]) {
    for warning in warnings {
        style::note(&format!("{} {warning}", Paint::stderr().yellow("warning:")));
    }
}

fn fewer_copies(Manifest { metadata, spec }: &Manifest) -> String {
    let (name, replicas, copies) = (&metadata.name, spec.replicas, spec.replication_factor);
    format!(
        "{name} has {replicas} nodes, but its replicationFactor stays {copies}, because the number of copies is fixed.\n  \
         For more copies, `driftkv export` and `import` take the data to a new cluster.\n  \
         `replicationFactor: {copies}` in the manifest ends this warning."
    )
}
