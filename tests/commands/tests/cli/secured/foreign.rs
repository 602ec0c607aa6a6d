//! Tests the script in `examples/clients`, which calls grpcurl, and the example in Rust.
//! They get only the folder of one user.

use std::path::Path;
use std::process::Command;

use driftkv_harness::command::{Up, copy};
use driftkv_harness::skip;

use super::{SHOP, change, read, secured};

#[path = "../../../../../clients/rust/examples/cart.rs"]
#[expect(dead_code, reason = "its main function reads the arguments of the process")]
mod cart;

const PUT_GET: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/clients/put-get");

/// Has the script put `value` and get it. Returns its stdout, or its stderr if it has failed.
fn put_get(folder: &Path, bucket: &str, value: &str) -> Result<String, String> {
    // A proxy of this machine could not reach the nodes.
    let output = Command::new(PUT_GET).arg(folder).args([bucket, "ada", value]).env("no_proxy", "127.0.0.1").output();
    let (output, text) = (output.unwrap(), |bytes: Vec<u8>| String::from_utf8(bytes).unwrap());
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[test]
fn grpcurl_needs_only_the_folder_of_a_user_even_one_from_before_a_new_ca() {
    if Command::new("grpcurl").arg("-version").output().is_err() {
        return skip::because("the example in examples/clients needs grpcurl, which `make tools` brings");
    }
    let up = Up::start(&secured(1, SHOP));
    let (shop, early) = (up.directory.path().join(".driftkv/users/shop"), up.directory.path().join("early"));
    copy(&shop, &early);
    assert_eq!(put_get(&shop, "carts", "bread"), Ok("bread\n".to_owned()));
    let refusal = put_get(&shop, "catalog", "bread").unwrap_err();
    assert!(refusal.contains("permission denied") && !refusal.contains(&read(shop.join("token"))), "{refusal}");
    change(&up, &secured(1, &format!("caGeneration: 2, {SHOP}")));
    assert!(!read(shop.join("ca.crt")).contains(&read(early.join("ca.crt"))));
    for (folder, value) in [(&shop, "tea"), (&early, "eggs")] {
        assert_eq!(put_get(folder, "carts", value), Ok(format!("{value}\n")));
    }
}

#[tokio::test]
async fn the_example_in_rust_needs_only_the_folder_of_a_user() {
    let up = Up::start(&secured(1, SHOP));
    let client = cart::connect(Vec::new(), Some(up.directory.path().join(".driftkv/users/shop"))).unwrap();
    assert_eq!(
        cart::shop(&client).await.unwrap(),
        ["apples: 2, bread: 1, note: none", "apples: 6, bread: 0, note: ring twice"]
    );
}
