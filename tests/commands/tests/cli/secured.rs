//! Tests secured clusters without Kubernetes. This file has what those tests share.

mod commands;
mod foreign;
mod machines;
mod mistakes;
mod up;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use driftkv_harness::command::{Up, manifest};

/// A user who may write the bucket `carts`, as a part of `security`.
const SHOP: &str = "users: [{name: shop, write: [carts], read: [catalog]}]";
const AS_SHOP: &str = "--credentials .driftkv/users/shop";

/// A manifest with these fields under `security`.
fn secured(replicas: u32, fields: &str) -> String {
    let alone = "  replicationFactor: 1\n  readQuorum: 1\n  writeQuorum: 1\n";
    manifest(replicas, &format!("{}  security: {{{fields}}}\n", if replicas == 1 { alone } else { "" }))
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

#[track_caller]
fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.as_ref().display()))
}

/// All files below `directory`, sorted.
fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let mut all: Vec<_> = paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    all.sort();
    all
}

/// Changes the manifest of a running `up`, and waits until its nodes use the credentials that follow.
#[track_caller]
fn change(up: &Up, manifest: &str) {
    let count = || up.lines().iter().filter(|line| line.contains("all nodes use the newest credentials")).count();
    let before = count();
    fs::write(up.directory.path().join("cluster.yaml"), manifest).unwrap();
    driftkv_harness::command::wait_for("the new credentials", || {
        if count() > before { Ok(()) } else { Err(up.lines().join("\n")) }
    });
}

/// The tokens and private keys that a cluster has had.
#[derive(Default)]
struct Secrets(BTreeSet<String>);

impl Secrets {
    /// Adds those in the `keys.json` of `directory`.
    fn note(&mut self, directory: &Path) {
        let text = read(directory.join("keys.json"));
        let texts = || text.split('"');
        let tokens = texts().filter(|text| text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit()));
        // The first line of a key is mostly the same for all keys.
        let keys = texts().filter(|text| text.contains("PRIVATE KEY")).map(|key| key.split("\\n").nth(2).unwrap());
        self.0.extend(tokens.chain(keys).map(str::to_owned));
    }

    #[track_caller]
    fn are_not_in(&self, what: &str, text: &str) {
        assert!(self.0.len() >= 5, "the secrets were not found");
        assert!(
            !text.contains("PRIVATE KEY") && self.0.iter().all(|secret| !text.contains(secret)),
            "{what} has a secret"
        );
    }

    #[track_caller]
    fn are_not_in_files(&self, files: impl IntoIterator<Item = PathBuf>) {
        for file in files {
            let bytes = fs::read(&file).unwrap();
            let mut text = String::from_utf8_lossy(&bytes).into_owned();
            if file.extension().is_some_and(|ending| ending == "gz") {
                let unpacked = std::process::Command::new("gzip").arg("-dc").arg(&file).output().unwrap();
                text = String::from_utf8_lossy(&unpacked.stdout).into_owned();
            }
            self.are_not_in(&file.display().to_string(), &text);
        }
    }
}
