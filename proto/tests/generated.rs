//! Compares the generated code of the contract with `proto/driftkv/v1/*.proto`, so that builds need no compiler of protobuf.
//! `make fix` writes it anew: it runs this test with `DRIFTKV_WRITE=1`.
#![allow(clippy::unwrap_used)]

use std::path::Path;
use std::{env, fs};

use prost::Message;

const FILES: [&str; 4] =
    ["driftkv/v1/kv.proto", "driftkv/v1/region.proto", "driftkv/v1/peer.proto", "driftkv/v1/admin.proto"];
/// The messages, clients and servers, and the descriptors that server reflection hands out.
const GENERATED: [&str; 2] = ["driftkv.v1.rs", "driftkv.bin"];

fn generate(to: &Path) {
    let descriptors = protox::compile(FILES, ["proto"]).unwrap();
    fs::write(to.join("driftkv.bin"), descriptors.encode_to_vec()).unwrap();
    tonic_prost_build::configure()
        .client_mod_attribute(".", "#[cfg(feature = \"grpc\")]")
        .server_mod_attribute(".", "#[cfg(feature = \"grpc\")]")
        .bytes(".")
        .btree_map(".")
        .out_dir(to)
        .compile_fds(descriptors)
        .unwrap();
}

#[test]
fn the_generated_code_is_that_of_the_contract() {
    let kept = Path::new("src/generated");
    let directory = tempfile::tempdir().unwrap();
    generate(directory.path());
    for name in GENERATED {
        let [old, new] = [kept, directory.path()].map(|at| fs::read(at.join(name)).unwrap());
        // A file that is written again without need would make every crate compile again.
        if old != new {
            let may_write = env::var_os("DRIFTKV_WRITE").is_some();
            assert!(may_write, "proto/src/generated/{name} is stale: make fix writes it anew");
            fs::write(kept.join(name), new).unwrap();
        }
    }
}
