//! Compares each generated file of the repository with what its source gives today.
//! `make fix` writes them anew: it runs these tests with `DRIFTKV_WRITE=1`.
//! They live in this crate because it is the only one that can see the flags of all programs.
//! Not here: the code of the gRPC contract (`proto/tests/generated.rs`). Its generator must build
//! even while the other crates do not.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic)]

mod chart;
mod commands;
mod grpc;
mod kvcluster;
mod markdown;
mod openapi;
mod redis;
mod schema;
mod versions;

use std::path::{Path, PathBuf};
use std::{env, fs};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The text of a file of the repository.
fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Fails unless the file at `path` has this text. With `DRIFTKV_WRITE`, it gets the text first.
fn keep(path: &str, text: &str) {
    // An unchanged file keeps its time, so that cargo does not build again what includes it.
    if env::var_os("DRIFTKV_WRITE").is_some() && fs::read(root().join(path)).ok().as_deref() != Some(text.as_bytes()) {
        fs::write(root().join(path), text).unwrap();
    }
    let kept = read(path);
    let line = kept.lines().zip(text.lines()).take_while(|(old, new)| old == new).count() + 1;
    assert!(kept == text, "{path} is stale from line {line} on: `make fix` writes it anew");
}

#[test]
fn the_crd_and_its_copy_in_the_chart_are_those_of_the_types() {
    let crd = driftkv_operator::crd::crd_yaml().unwrap();
    keep("crds/driftkv.io_kvclusters.yaml", &crd);
    // Helm reads no file outside of its chart.
    keep("charts/driftkv/files/kvclusters.yaml", &crd);
    let crd = driftkv_operator::crd::backup_crd_yaml().unwrap();
    keep("crds/driftkv.io_kvbackups.yaml", &crd);
    keep("charts/driftkv/files/kvbackups.yaml", &crd);
}

#[test]
fn the_schema_of_results_is_that_of_the_types() {
    keep("lab/schema/results-v1.json", &driftkv_lab::report::results::schema_text());
}

#[test]
fn the_reference_of_the_commands_is_that_of_their_flags() {
    keep("docs/reference/commands.md", &commands::page());
}

#[test]
fn the_reference_of_the_kvcluster_is_that_of_the_crd() {
    let (cluster, backup) = (driftkv_operator::crd::crd_yaml(), driftkv_operator::crd::backup_crd_yaml());
    keep("docs/reference/kvcluster.md", &kvcluster::page(&cluster.unwrap()));
    keep("docs/reference/kvbackup.md", &kvcluster::page(&backup.unwrap()));
}

#[test]
fn the_reference_of_the_chart_is_that_of_its_values() {
    keep("docs/reference/chart.md", &chart::page());
}

#[test]
fn the_reference_of_the_contract_is_that_of_the_proto_files() {
    keep("docs/reference/grpc.md", &grpc::page());
}

#[test]
fn the_table_of_redis_commands_is_that_of_the_code() {
    keep("docs/reference/redis-commands.md", &redis::page());
}

#[test]
fn the_openapi_document_is_that_of_the_routes_and_types() {
    keep("docs/reference/openapi.json", &openapi::document());
}
