//! Holds every place that names the version to that of the workspace, in the top `Cargo.toml`.
//! Two releases with one version cannot be told apart, and an upgrade between them replaces no node.
//! Not here: the image that Helm renders from `appVersion`, which the tests of the chart compare.

use std::process::Command;

use regex::Regex;
use serde_json::Value;

use crate::commands::programs;
use crate::{keep, read, root};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The files that repeat the version, each with a pattern whose two groups stand before and behind it.
const COPIES: [(&str, &str); 8] = [
    ("charts/driftkv/Chart.yaml", r#"(?m)^(version: |appVersion: ")[^"\s]+("?)$"#),
    ("packaging/krew/driftkv.yaml", r"(?m)(version: v|/kubectl-driftkv-v)\d\S*?(-[a-z]+-[a-z0-9]+\.tar\.gz|$)"),
    ("examples/kubernetes/application.yaml", r"(image: driftkv:)\S+(\s)"),
    ("examples/kubernetes/load.yaml", r"(image: &image driftkv:)\S+(\s)"),
    ("examples/kubernetes/export-to-s3.yaml", r"(image: &image driftkv:)\S+(\s)"),
    ("examples/kubernetes/import-from-s3.yaml", r"(image: &image driftkv:)\S+(\s)"),
    ("clients/python/src/driftkv/__init__.py", r#"(__version__ = ")[^"]+(")"#),
    ("docs/install.md", r"(REGISTRY/driftkv:)\d\S*(\s)"),
];

#[test]
fn the_chart_the_plugin_and_the_examples_have_the_version() {
    for (path, pattern) in COPIES {
        let (text, pattern) = (read(path), Regex::new(pattern).unwrap());
        assert!(pattern.is_match(&text), "{path} names no version");
        keep(path, &pattern.replace_all(&text, format!("${{1}}{VERSION}${{2}}")));
    }
}

#[test]
fn every_crate_has_the_version() {
    let words = ["metadata", "--no-deps", "--offline", "--format-version", "1"];
    let output = Command::new(env!("CARGO")).args(words).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: Value = serde_json::from_slice(&output.stdout).unwrap();
    for package in metadata["packages"].as_array().unwrap() {
        assert_eq!(package["version"], VERSION, "{} needs `version.workspace = true`", package["name"]);
    }
}

#[test]
fn every_program_says_the_version() {
    for program in programs() {
        assert_eq!(program.render_version(), format!("{} {VERSION}\n", program.get_name()));
    }
}

#[test]
fn the_operator_gives_nodes_the_image_of_the_version() {
    let [.., operator] = programs();
    let image = operator.get_arguments().find(|flag| flag.get_id() == "image").unwrap();
    assert_eq!(image.get_default_values(), [format!("driftkv:{VERSION}").as_str()]);
}

#[test]
fn the_changelog_begins_with_the_version() {
    let changelog = read("CHANGELOG.md");
    let newest = Regex::new(r"(?m)^## (\d\S*)").unwrap().captures(&changelog).unwrap();
    assert_eq!(&newest[1], VERSION, "CHANGELOG.md needs a section for this version");
}
