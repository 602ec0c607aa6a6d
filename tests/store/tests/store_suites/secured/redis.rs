//! The Redis API of a secured node: TLS, tokens as passwords, and rights that change while a connection is open.

use std::sync::Arc;

use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, eventually};
use driftkv_harness::resp::Connection;
use driftkv_operator::spec::SecurityMode::{Optional, Required};
use driftkv_operator::spec::{SecuritySpec, UserSpec};
use driftkv_proto::security::tls;
use driftkv_proto::v1::SecurityStatus;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::{one_node, reported, spec, user};

async fn open(keyring: &Keyring, address: &str) -> Connection<TlsStream<TcpStream>> {
    open_tls(&keyring.current.ca_pem(), address).await.unwrap()
}

/// Errors: the port is closed, or the handshake fails.
pub async fn open_tls(ca_pem: &str, address: &str) -> std::io::Result<Connection<TlsStream<TcpStream>>> {
    let roots = tls::roots(ca_pem).unwrap();
    let config = ClientConfig::builder_with_provider(tls::provider()).with_safe_default_protocol_versions().unwrap();
    let tls = TlsConnector::from(Arc::new(config.with_root_certificates(roots).with_no_client_auth()));
    let stream = TcpStream::connect(address).await?;
    Ok(Connection::over(tls.connect("localhost".try_into().unwrap(), stream).await?))
}

#[tokio::test]
async fn each_command_needs_tls_a_valid_token_and_the_right_to_its_bucket() {
    let mut keyring = Keyring::new(spec(Required));
    let shape = one_node().with_redis(&["0,bucket=carts,allow=ManyKeys", "1,bucket=orders,allow=ManyKeys"]);
    let cluster = Cluster::start(keyring.secure(shape)).await;
    let (address, token) = (cluster.redis_address(0), keyring.token("shop"));
    let in_clear = Connection::open(&address).await.call(&["AUTH", &token]).await.to_string();
    assert!(in_clear.starts_with("WRONGPASS this cluster needs TLS"), "{in_clear}");

    let large = open(&keyring, &address).await.call(&["AUTH", &"x".repeat(20_000)]).await.to_string();
    assert!(large.contains("beyond the limit"), "{large}");
    let mut connection = open(&keyring, &address).await;
    let mut expect = async |lines: &[(&str, &str)]| {
        for (line, wanted) in lines {
            let line = line.replace("TOKEN", &token);
            let reply = connection.call(&Vec::from_iter(line.split(' '))).await.to_string();
            assert_eq!(reply.split(' ').next(), Some(*wanted), "{line}: {reply}");
        }
    };
    let strangers = ["GET k", "PING", "INFO", "HELLO 2", "MULTI", "SCAN 0", "SELECT 1", "EVAL return(1) 0"];
    expect(&strangers.map(|line| (line, "NOAUTH"))).await;
    expect(&[("AUTH wrong", "WRONGPASS"), ("AUTH other TOKEN", "WRONGPASS"), ("GET k", "NOAUTH")]).await;
    expect(&[("AUTH shop TOKEN", "OK"), ("AUTH default TOKEN", "OK"), ("AUTH wrong", "WRONGPASS")]).await;
    let members = Vec::from_iter((0..1_500).map(|number| number.to_string())).join(" ");
    expect(&[(&format!("SADD large {members}"), "1500")]).await;
    expect(&[("SET k v", "OK"), ("FLUSHALL", "NOPERM"), ("SELECT 1", "OK")]).await;
    expect(&["GET k", "SET k v", "SCAN 0", "DBSIZE", "RENAME k l"].map(|line| (line, "NOPERM"))).await;

    keyring.spec.users[0] = user("shop", &["carts"], &[]);
    keyring.settle(&cluster).await;
    expect(&[("SELECT 0", "OK"), ("GET k", "v"), ("DEL k", "NOPERM"), ("GETEX k PX 1", "NOPERM")]).await;
    expect(&[("SCARD large", "1500"), ("SREM large 1", "NOPERM")]).await;
    keyring.spec.users[0].tokens = vec![2];
    keyring.settle(&cluster).await;
    expect(&[("GET k", "NOAUTH"), ("PING", "NOAUTH")]).await;
    assert!(!cluster.nodes[0].log().contains(&token));
}

#[tokio::test]
async fn info_has_only_the_databases_of_its_user_and_strangers_are_not_counted() {
    let mut keyring = Keyring::new(spec(Required));
    let shape = one_node().with_redis(&["0,bucket=carts,allow=none"]);
    let cluster = Cluster::start(keyring.secure(shape)).await;
    let mut connection = open(&keyring, &cluster.redis_address(0)).await;
    for words in [&["XADD"][..], &["AUTH", &keyring.token("shop")], &["SET", "k", "v"]] {
        connection.call(words).await;
    }
    assert_eq!(cluster.nodes[0].status().await.unwrap().redis_errors, []);
    let mut info = async || connection.call(&["INFO", "keyspace"]).await.to_string();
    eventually("INFO has the key", async || info().await.contains("db0:keys=1").then_some(())).await;
    keyring.spec.users[0] = user("shop", &["orders"], &[]);
    keyring.settle(&cluster).await;
    assert_eq!(info().await.trim(), "# Keyspace");
}

#[tokio::test]
async fn an_idle_connection_counts_as_a_session_of_its_token_during_a_rotation() {
    let mut keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node().with_redis(&["0,bucket=carts,allow=none"]))).await;
    let sessions = async |what, wanted: [u32; 2]| {
        let counts = |now: &SecurityStatus| now.tokens.iter().map(|token| token.sessions).eq(wanted);
        reported(&cluster.nodes[0], what, counts).await;
    };
    let mut connection = open(&keyring, &cluster.redis_address(0)).await;
    assert_eq!(connection.call(&["AUTH", &keyring.token("shop")]).await.to_string(), "OK");
    keyring.spec.users[0].tokens = vec![1, 2];
    keyring.settle(&cluster).await;
    sessions("the connection has the old token", [1, 0]).await;
    assert_eq!(connection.call(&["AUTH", &keyring.token("shop")]).await.to_string(), "OK");
    sessions("the connection has the new token", [0, 1]).await;
    drop(connection);
    sessions("the connection has ended", [0, 0]).await;
}

#[tokio::test]
async fn a_connection_that_needs_no_tls_may_wait_long_for_its_first_command() {
    let shape = one_node().with_redis(&["0,bucket=carts,allow=none"]);
    let cluster = Cluster::start(Keyring::new(spec(Optional)).secure(shape)).await;
    let mut early = Connection::open(&cluster.redis_address(0)).await;
    // This one has begun a handshake later, so its end shows that the time for one has passed.
    let mut stalled = Connection::open(&cluster.redis_address(0)).await;
    stalled.send(&[22]).await.unwrap();
    assert!(stalled.receive().await.is_err());
    assert_eq!(early.call(&["PING"]).await.to_string(), "PONG");
}

#[tokio::test]
async fn a_connection_that_finds_no_room_ends_before_it_can_use_the_wrong_database() {
    let databases = ["0,bucket=carts,allow=none", "1,bucket=orders,allow=none"];
    let shape = one_node().with("--connections-max", "16").with_redis(&databases);
    let cluster = Cluster::start(Keyring::new(spec(Optional)).secure(shape)).await;
    let mut held = Vec::new();
    let (refusal, mut refused) = loop {
        let mut connection = Connection::open(&cluster.redis_address(0)).await;
        connection.send(b"SELECT 1\r\nGET k\r\n").await.unwrap();
        match connection.receive().await.unwrap().to_string() {
            reply if reply == "OK" => held.push(connection),
            refusal => break (refusal, connection),
        }
    };
    assert!(refusal.starts_with("ERR max number of clients reached"), "{refusal}");
    assert!(refused.receive().await.is_err());
}

#[tokio::test]
async fn a_user_at_its_limits_leaves_connections_and_keys_to_another() {
    let users = vec![UserSpec { max_keys: Some(2), ..user("greedy", &[], &["*"]) }, user("modest", &[], &["*"])];
    let keyring = Keyring::new(SecuritySpec { users, ..SecuritySpec::default() });
    let shape = one_node().with("--connections-max", "16").with_redis(&["0,bucket=carts,allow=none"]);
    let cluster = Cluster::start(keyring.secure(shape)).await;
    let log_in = async |name| {
        let mut connection = open(&keyring, &cluster.redis_address(0)).await;
        (connection.call(&["AUTH", &keyring.token(name)]).await.to_string(), connection)
    };
    let mut held = Vec::new();
    let refusal = loop {
        match log_in("greedy").await {
            (reply, connection) if reply == "OK" => held.push(connection),
            (refusal, _) => break refusal,
        }
    };
    assert!(held.len() == 12 && refusal.starts_with("ERR max number of clients reached"), "{}: {refusal}", held.len());
    for (key, wanted) in [("a", "OK"), ("b", "OK"), ("c", "OOM not applied")] {
        let reply = held[0].call(&["SET", key, "v"]).await.to_string();
        assert!(reply.starts_with(wanted), "{key}: {reply}");
    }
    let (reply, mut modest) = log_in("modest").await;
    assert_eq!([reply, modest.call(&["SET", "c", "v"]).await.to_string()], ["OK", "OK"]);
}
