//! Reads the manifest that `up` was given, and words the warnings about it.
//! Not here: its defaults and rules (`driftkv_operator::manifest`).

use std::path::Path;

use driftkv_operator::manifest::{LocalManifest, Manifest, TEXT_BYTES_MAX, parse_local_manifest};

use crate::error::Failure;
use crate::input;
use crate::style::{self, Paint};

const NOT_STARTED: &str = "Nothing was started.";
const EMPTY_SECURITY: &str =
    "`security:` has no value, which leaves the cluster unsecured. `security: {}` asks for a secured one.";

/// The manifest in `file`, and the warnings about it. `copies` is the N of the data, if there is any.
pub fn read(file: &Path, copies: Option<u32>) -> Result<(Manifest, Vec<String>), Failure> {
    let text = input::text(file, TEXT_BYTES_MAX)?;
    let LocalManifest { manifest, keeps_fewer_copies, has_empty_security } =
        parse(&text, &file.display().to_string(), copies)?;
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
