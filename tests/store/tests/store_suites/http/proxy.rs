//! Runs the configuration of nginx from `docs/http.md` in front of a secured node.

use std::fs;
use std::net::SocketAddr;

use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, eventually};
use driftkv_harness::http::Http;
use driftkv_harness::{ports, skip};
use driftkv_operator::spec::SecuritySpec;
use hyper::Version;
use tokio::net::TcpStream;
use tokio::process::Command;

use super::one_node;

const MANUAL: &str = include_str!("../../../../../docs/http.md");

#[tokio::test]
async fn nginx_as_the_manual_sets_it_up_leaves_keys_values_and_hosts_alone() {
    let is_there = |program: &&str| std::process::Command::new(program).arg("-v").output().is_ok();
    let Some(program) = ["nginx", "/usr/sbin/nginx"].into_iter().find(is_there) else {
        return skip::because("nginx is missing");
    };
    let keyring =
        Keyring::new(SecuritySpec { mode: driftkv_operator::spec::SecurityMode::Optional, ..Default::default() });
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let (home, address) = (tempfile::tempdir().unwrap(), SocketAddr::from(([127, 0, 0, 1], ports::free_base_port())));
    let site = MANUAL.split("```nginx\n").nth(1).unwrap().split("```").next().unwrap();
    assert!(site.contains("proxy_next_upstream off;"), "nginx would repeat a PUT at the next address of the name");
    let site = site.replace("demo.db.svc:7400", &cluster.nodes[0].client.to_string());
    let site = site
        .replace("127.0.0.1:8080", &address.to_string())
        .replace("/etc/driftkv", keyring.folder("n0").to_str().unwrap());
    let paths =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|name| format!("{name}_temp_path tmp;")).concat();
    let whole =
        format!("daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths} {site} }}");
    fs::write(home.path().join("nginx.conf"), whole).unwrap();
    let mut nginx = Command::new(program);
    let _nginx =
        nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(home.path()).kill_on_drop(true).spawn().unwrap();
    eventually("nginx listens", async || TcpStream::connect(address).await.ok()).await;

    let (mut http, token) = (Http::open(address, Version::HTTP_11).await, format!("Bearer {}", keyring.token("app")));
    let (app, key) =
        ([("authorization", token.as_str())], "/v1/buckets/carts/keys/x%2F..%2F..%2F..%2Forders%2Fkeys%2Fvictim");
    http.send(&format!("PUT {key}"), &app, vec![7; 1 << 20]).await.is(204);
    assert_eq!(http.send(&format!("GET {key}"), &app, "").await.is(200).body.len(), 1 << 20);
    http.send("GET /v1/buckets/orders/keys/victim", &app, "").await.is(404);
    let missing = http.send("GET /v1/buckets/carts/keys/..%2F..%2F..%2F..%2Findex.html", &app, "").await;
    missing.problem(404, "NOT_FOUND");
    let listed = http.send("GET /v1/buckets/carts/keys", &app, "").await.json();
    assert_eq!(listed["keys"][0]["key"], "x/../../../orders/keys/victim");
    http.send(&format!("GET {key}"), &[("host", "foreign.example")], "").await.problem(403, "FOREIGN_HOST");
}
