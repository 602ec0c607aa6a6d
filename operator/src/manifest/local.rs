//! Reads a manifest for a cluster on one machine, where `replicas: 1` or `2` needs no other field.
//! The API server cannot make one default depend on another field, so on Kubernetes N, R and W stay explicit.
//! Invariant: for a new cluster, a manifest that Kubernetes accepts means the same here.

use super::value::Value;
use super::{Manifest, ManifestError, checked, read};
use crate::spec::Mode;

/// A manifest for `driftkv up`, and what its author may not expect.
#[derive(Clone, Debug, PartialEq)]
pub struct LocalManifest {
    /// The manifest with its defaults.
    pub manifest: Manifest,
    /// Whether it does not name N, and its data has fewer copies than a new cluster would get.
    pub keeps_fewer_copies: bool,
    /// Whether it has `security:` without a value, which counts as no security.
    pub has_empty_security: bool,
}

/// Like [`super::parse_manifest`], but the defaults of N, R and W shrink until they fit.
///
/// `copies`: the N of the data that the cluster already has. The default of N does not grow beyond it.
pub fn parse_local_manifest(text: &str, file: &str, copies: Option<u32>) -> Result<LocalManifest, ManifestError> {
    let (mut manifest, placed) = read(text, file)?;
    let is_null = |name: &str| Some(matches!(placed.field("spec")?.field(name)?.value, Value::Null));
    let is_left_out = |name: &str| is_null(name).unwrap_or(true);
    let spec = &mut manifest.spec;
    let mut keeps_fewer_copies = false;
    if is_left_out("replicationFactor") {
        let if_new = fitted(spec.replication_factor, spec.replicas);
        // A cluster with a leader cannot grow, and `driftkv up` says that more clearly than a broken rule would.
        let kept = copies.filter(|_| spec.mode == Mode::Leaderless);
        spec.replication_factor = fitted(if_new, kept.unwrap_or(if_new));
        keeps_fewer_copies = spec.replication_factor < if_new;
    }
    if is_left_out("readQuorum") {
        spec.read_quorum = fitted(spec.read_quorum, spec.replication_factor);
    }
    if is_left_out("writeQuorum") {
        spec.write_quorum = fitted(spec.write_quorum, spec.replication_factor);
    }
    let has_empty_security = is_null("security").unwrap_or(false);
    Ok(LocalManifest { manifest: checked(manifest, file)?, keeps_fewer_copies, has_empty_security })
}

/// A default never shrinks to 0, so that no error names a field that the author has not written.
fn fitted(default: u32, bound: u32) -> u32 {
    default.min(bound.max(1))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{LocalManifest, parse_local_manifest};
    use crate::manifest::parse_manifest;

    fn text(spec: &str) -> String {
        format!("apiVersion: driftkv.io/v1alpha1\nkind: KVCluster\nmetadata: {{name: a}}\nspec: {{{spec}}}\n")
    }

    fn parse(spec: &str, copies: Option<u32>) -> Result<LocalManifest, String> {
        parse_local_manifest(&text(spec), "a.yaml", copies).map_err(|error| error.to_string())
    }

    #[test]
    fn only_the_numbers_that_are_left_out_shrink() {
        for (spec, quorums) in [
            ("replicas: 1", [1, 1, 1]),
            ("replicas: 2", [2, 2, 2]),
            ("replicas: 1, mode: Leader", [1, 1, 1]),
            ("replicas: 1, replicationFactor: null, readQuorum: 1", [1, 1, 1]),
            ("replicas: 2, writeQuorum: 1", [2, 2, 1]),
            ("replicas: 5, replicationFactor: 1", [1, 1, 1]),
        ] {
            assert_eq!(parse(spec, None).unwrap().manifest.spec.quorums(), quorums, "{spec}");
        }
        for (spec, start) in [
            ("replicas: 1, readQuorum: 2", "a.yaml: spec.readQuorum is 2; "),
            ("replicas: 2, replicationFactor: 3", "a.yaml: spec.replicationFactor is 3; "),
            ("replicas: 3, replicationFactor: 0", "a.yaml: spec.replicationFactor is 0; "),
        ] {
            let error = parse(spec, None).unwrap_err();
            assert!(error.starts_with(start), "{error}");
        }
    }

    #[test]
    fn what_kubernetes_accepts_means_the_same() {
        for spec in
            ["replicas: 3", "replicas: 9", "replicas: 2, replicationFactor: 2", "replicas: 5, replicationFactor: 5"]
        {
            assert_eq!(parse(spec, None).unwrap().manifest, parse_manifest(&text(spec), "a.yaml").unwrap(), "{spec}");
        }
    }

    #[test]
    fn a_grown_cluster_keeps_the_copies_of_its_data() {
        for (spec, copies, expected) in [
            ("replicas: 3", 1, ([1, 1, 1], true)),
            ("replicas: 5, readQuorum: 1", 2, ([2, 1, 2], true)),
            ("replicas: 2", 2, ([2, 2, 2], false)),
            ("replicas: 3, replicationFactor: 1", 1, ([1, 1, 1], false)),
            ("replicas: 3, replicationFactor: 3", 1, ([3, 2, 2], false)),
            ("replicas: 5", 5, ([3, 2, 2], false)),
        ] {
            let local = parse(spec, Some(copies)).unwrap();
            assert_eq!((local.manifest.spec.quorums(), local.keeps_fewer_copies), expected, "{spec}");
        }
    }

    #[test]
    fn security_without_a_value_is_noticed() {
        let is_empty = |spec: &str| parse(spec, None).unwrap().has_empty_security;
        assert!(is_empty("replicas: 3, security: null"));
        assert!(!is_empty("replicas: 3, security: {}") && !is_empty("replicas: 3"));
    }
}
