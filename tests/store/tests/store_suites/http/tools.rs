//! The HTTP API beside the programs that people use with it: the command and curl.

use std::process::Command;

use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::{binaries, skip};
use driftkv_operator::spec::SecuritySpec;

use super::{JSON, User, context, one_node};

driftkv_harness::in_both_modes! { json_is_byte_for_byte_what_the_command_prints(3) }

async fn json_is_byte_for_byte_what_the_command_prints(shape: Shape) {
    let mut user = User::of(shape).await;
    let missing = user.read("keys/two", &[]).await;
    user.send("PUT keys/two?w=3", &[], "first").await.is(204);
    user.send("PUT keys/two?w=3", &[context(&missing)], &b"\xff"[..]).await;
    user.send("PUT keys/one?w=3&ttl=1h", &[], "é \"\0\u{9b}\u{202e}\n").await.is(204);
    user.send("PATCH maps/m?w=3", &[], r#"{"changes": [{"name": "a", "add": 1}, {"name": "b", "put": ""}]}"#).await;
    let endpoint = user.cluster.nodes[0].client.to_string();
    for (command, path, status) in [
        ("get one", "keys/one", 200),
        ("get two", "keys/two", if user.has_leader { 200 } else { 300 }),
        ("get --key-base64 /w==", "keys/%FF", 404),
        ("map get m", "maps/m", 200),
    ] {
        // Which nodes have answered may differ from one read to the next.
        eventually(&format!("`{command}` prints the same"), async || {
            let flags = ["-b", "b", "--mode", "monotonic", "-o", "json", "--endpoint", &endpoint];
            let printed = Command::new(binaries::program("driftkv")).args(command.split(' ')).args(flags).output();
            let (printed, answer) = (printed.unwrap(), user.read(path, &[JSON]).await.is(status));
            assert!(!printed.stdout.is_empty(), "{printed:?}");
            assert_eq!(answer.header("content-type"), Some("application/json"));
            (answer.body == printed.stdout).then_some(())
        })
        .await;
    }
    for (accept, is_json) in [
        ("*/*", false),
        ("application/json, */*", true),
        ("application/json;q=0.1, */*", false),
        ("application/octet-stream;Q=0, application/*", true),
        ("text/plain, Application/JSON;q=0.5", true),
        ("application/json;q=0", false),
        ("application/json;q=0.5, application/octet-stream", false),
    ] {
        assert_eq!(user.read("keys/one", &[("accept", accept)]).await.body.starts_with(b"{"), is_json, "{accept}");
    }
}

#[tokio::test]
async fn the_node_serves_the_committed_openapi_document() {
    let served = User::of(one_node()).await.send("GET /v1/openapi.json", &[], "").await.is(200);
    let committed = std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/openapi.json")).unwrap();
    assert!(served.body == committed && served.json()["openapi"] == "3.1.0");
}

#[tokio::test]
async fn curl_reaches_a_secured_cluster_in_both_versions_and_every_key() {
    if Command::new("curl").arg("--version").output().is_err() {
        return skip::because("curl is missing");
    }
    let keyring = Keyring::new(SecuritySpec::default());
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let (port, token) = (cluster.nodes[0].client.port(), format!("Authorization: Bearer {}", keyring.token("app")));
    let curl = |flags: &[&str], path: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-q", "-sSv", "--noproxy", "*", "-m", "30", "-H", &token, "-w", " %{http_code} %{http_version}"]);
        curl.args(["--resolve", &format!("localhost:{port}:{}", cluster.nodes[0].client.ip())]);
        curl.arg("--cacert").arg(keyring.folder("app").join("ca.crt")).args(flags);
        let output = curl.arg(format!("https://localhost:{port}/v1/buckets/b/{path}")).output().unwrap();
        (String::from_utf8(output.stdout).unwrap(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    assert_eq!(curl(&["-X", "PUT", "-d", "hello"], "keys/Li4?base64=key").0, " 204 2");
    let (read, reported) = curl(&["--http1.1", "--path-as-is"], "keys/..");
    assert_eq!(read, "hello 200 1.1");
    assert!(reported.lines().any(|line| line.contains("accepted") && line.contains("http/1.1")), "{reported}");
    assert_eq!(curl(&["--no-alpn"], "keys/Li4?base64=key").0, "hello 200 1.1");
    assert_eq!(curl(&["-H", "Host: any.example"], "keys/Li4?base64=key").0, "hello 200 2", "a token allows any host");
    assert!(curl(&["-X", "DELETE"], "keys/..").0.contains("NO_ROUTE"), "curl removes the dots");
}
