//! Tests that keep the layers of this crate apart, and `Node` from growing. They read the source text as
//! `cargo fmt` leaves it, without comments and tests.
//!
//! - A *layer* is a file at the top of `src` with its folder. A *module* is a file in such a folder, again with
//!   its own folder, for example `serve/lead`. All of `node` is one module, and so is `admin`.
//! - A file *imports* each layer that it names after `crate::`.
//! - A module *calls* another if one of its `impl Node` blocks uses a method that a block of the other defines,
//!   as in `self.method(`, `node.method(` or `Node::method`. Two modules that call each other are a *pair*.
//!
//! Not here: the fields of `Node`, which each of its methods can reach.
#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// From the bottom up.
const LAYERS: [&[&str]; 8] =
    [&["base"], &["data"], &["placement"], &["shared"], &["serve"], &["repair"], &["cluster"], &["node", "admin"]];
/// Lower this when `impl Node` shrinks. A new protocol owns its state and borrows `Shared`.
const NODE_LINES_MAX: usize = 3_200;

struct Source {
    /// Below `src`, and without `.rs`.
    path: String,
    code: String,
}

impl Source {
    fn new(path: &str, text: &str) -> Source {
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let lines: Vec<&str> = text.lines().map(|line| line.split("//").next().unwrap()).collect();
        Source { path: path.to_owned(), code: lines.join("\n") }
    }

    fn layer(&self) -> &str {
        self.path.split('/').next().unwrap()
    }

    fn module(&self) -> String {
        let depth = if self.layer() == "node" { 1 } else { 2 };
        self.path.split('/').take(depth).collect::<Vec<_>>().join("/")
    }

    /// The lines inside its `impl Node` blocks. Blank lines and those of comments count too.
    fn node_lines(&self) -> Vec<&str> {
        let (mut lines, mut is_inside) = (Vec::new(), false);
        for line in self.code.lines() {
            is_inside &= line != "}";
            lines.extend(is_inside.then_some(line));
            is_inside |= line.starts_with("impl") && (line.ends_with(" Node {") || line.ends_with("::Node {"));
        }
        lines
    }

    /// The imports that lead to a higher layer, or that hide their layer.
    fn upward_imports(&self) -> Vec<String> {
        let own = height(self.layer());
        let is_allowed = |path: &&str| {
            let is_node = path.starts_with("node::Node;") && own >= height("serve");
            is_node || height(first_word(path)).is_some_and(|height| Some(height) <= own)
        };
        let upward = self.code.split("crate::").skip(1).filter(|path| !is_allowed(path));
        let to_root = "super::".repeat(self.path.split('/').count());
        let paths = upward.chain(self.code.split(&to_root).skip(1));
        paths.map(|path| format!("{}: {}", self.path, path.lines().next().unwrap())).collect()
    }
}

fn height(layer: &str) -> Option<usize> {
    LAYERS.iter().position(|names| names.contains(&layer))
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap()
}

/// All files of the crate, except its root and its tests.
fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut folders, mut sources) = (vec![root.clone()], Vec::new());
    while let Some(folder) = folders.pop() {
        for file in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let path = file.strip_prefix(&root).unwrap().with_extension("");
            let path = path.to_str().unwrap();
            if path.ends_with("/tests") || ["lib", "layers"].contains(&path) {
                continue;
            }
            if file.is_dir() {
                folders.push(file);
            } else if file.extension().is_some_and(|extension| extension == "rs") {
                sources.push(Source::new(path, &fs::read_to_string(&file).unwrap()));
            }
        }
    }
    sources
}

fn pairs(sources: &[Source]) -> Vec<(String, String)> {
    let mut homes = BTreeMap::new();
    for source in sources {
        let methods = source.node_lines().into_iter().filter_map(|line| line.split_once(" fn "));
        homes.extend(methods.map(|(_, rest)| (first_word(rest), source.module())));
    }
    let mut calls = BTreeSet::new();
    for source in sources {
        // A chain of calls may be spread over several lines.
        let code: String = source.node_lines().into_iter().map(str::trim).collect();
        let after = |receiver| code.split(receiver).skip(1);
        let is_call = |rest: &&str| rest.strip_prefix(first_word(rest)).is_some_and(|rest| rest.starts_with('('));
        let uses = after("self.").chain(after("node.")).filter(is_call).chain(after("Node::")).chain(after("Self::"));
        calls.extend(uses.filter_map(|rest| Some((source.module(), homes.get(first_word(rest))?.clone()))));
    }
    calls.iter().filter(|(from, to)| from < to && calls.contains(&(to.clone(), from.clone()))).cloned().collect()
}

#[test]
fn no_import_runs_upwards() {
    let sources = sources();
    assert!(sources.iter().all(|source| height(source.layer()).is_some()), "a file belongs to no layer");
    assert_eq!(sources.iter().flat_map(Source::upward_imports).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn impl_node_does_not_grow() {
    let count: usize = sources().iter().map(|source| source.node_lines().len()).sum();
    assert!(count <= NODE_LINES_MAX, "`impl Node` has {count} lines; let the new code own its state");
}

#[test]
fn no_modules_call_each_other() {
    assert_eq!(pairs(&sources()), [], "what two modules both need belongs into a layer below them");
}

#[test]
fn an_import_from_above_is_found_however_it_is_written() {
    let found = |path, text| Source::new(path, text).upward_imports().len();
    for upward in [
        "use crate::serve::lead::Task;",
        "use crate::node::Node;",
        "use crate::admission::DiskAdmission;",
        "use crate::{base, serve};",
        "use super::super::serve;",
    ] {
        assert_eq!(found("data/record", upward), 1, "{upward}");
    }
    assert_eq!(found("serve/lead", "use crate::node::Node;\nuse crate::data::record; // crate::cluster"), 0);
}
