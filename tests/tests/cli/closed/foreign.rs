//! Tests the programs in `examples/clients`, which `tests/clients/build` has built, and the example in Rust.
//! They get only the folder of one user.

use std::path::{Path, PathBuf};
use std::process::Command;

use driftkv_tests::skip;

use super::{SHOP, change, read, secured};
use crate::harness::{Up, copy};

#[path = "../../../../clients/rust/examples/cart.rs"]
#[expect(dead_code, reason = "its main function reads the arguments of the process")]
mod cart;

/// Has a program put `value` and get it. Returns its stdout, or its stderr if it has failed.
fn put_get(built: &Path, language: &str, folder: &Path, bucket: &str, value: &str) -> Result<String, String> {
    let mut command = Command::new(built.join(if language == "python" {
        ".venv/bin/python".to_owned()
    } else {
        format!("{language}/put-get")
    }));
    command.args((language == "python").then(|| built.join("python/put_get.py")));
    // A proxy of this machine could not reach the nodes.
    let output = command.arg(folder).args([bucket, language, value]).env("no_proxy", "127.0.0.1").output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[test]
fn python_go_and_grpcurl_need_only_the_folder_of_a_user_even_one_from_before_a_new_ca() {
    let Some(built) = std::env::var_os("DRIFTKV_CLIENTS").map(PathBuf::from) else {
        return skip::because("the clients in other languages need python3, go and grpcurl, and `make test`");
    };
    let up = Up::start(&secured(1, SHOP));
    let (shop, early) = (up.directory.path().join(".driftkv/users/shop"), up.directory.path().join("early"));
    copy(&shop, &early);
    let languages = ["python", "go", "grpcurl"];
    for language in languages {
        assert_eq!(put_get(&built, language, &shop, "carts", "bread"), Ok("bread\n".to_owned()), "{language}");
        let refusal = put_get(&built, language, &shop, "catalog", "bread").unwrap_err();
        assert!(refusal.contains("permission denied") && !refusal.contains(&read(shop.join("token"))), "{refusal}");
    }
    change(&up, &secured(1, &format!("caGeneration: 2, {SHOP}")));
    assert!(!read(shop.join("ca.crt")).contains(&read(early.join("ca.crt"))));
    for language in languages {
        for (folder, value) in [(&shop, "tea"), (&early, "eggs")] {
            assert_eq!(put_get(&built, language, folder, "carts", value), Ok(format!("{value}\n")), "{language}");
        }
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
