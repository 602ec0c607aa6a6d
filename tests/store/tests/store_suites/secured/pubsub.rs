//! Pub/sub on secured nodes: the rights to a database's channels, and streams between nodes whose CA changes.

use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::cluster::{Cluster, Shape};
use driftkv_harness::page::Page;
use driftkv_harness::resp::Connection;
use driftkv_operator::spec::SecuritySpec;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::redis::open_tls;
use super::{one_node, user};
use crate::redis::pubsub::all_await_each_other;

type Secured = Connection<TlsStream<TcpStream>>;

const DATABASES: [&str; 2] = ["0,bucket=carts,allow=none", "1,bucket=orders,allow=none"];

fn shop_and_viewer() -> Keyring {
    let users = vec![user("shop", &[], &["carts"]), user("viewer", &["carts"], &[])];
    Keyring::new(SecuritySpec { users, ..SecuritySpec::default() })
}

async fn log_in(keyring: &Keyring, cluster: &Cluster, node: usize, user: &str) -> Secured {
    let mut connection = open_tls(&keyring.current.ca_pem(), &cluster.redis_address(node)).await.unwrap();
    expect(&mut connection, &[(&format!("AUTH {}", keyring.token(user)), "OK")]).await;
    connection
}

/// Compares the beginning of each reply.
async fn expect(connection: &mut Secured, lines: &[(&str, &str)]) {
    for (line, wanted) in lines {
        let reply = connection.call(&Vec::from_iter(line.split(' '))).await.to_string();
        assert!(reply.starts_with(wanted), "{line}: {reply}");
    }
}

#[tokio::test]
async fn subscribing_needs_the_right_to_read_for_as_long_as_it_lasts_and_publishing_that_to_write() {
    let mut keyring = shop_and_viewer();
    let cluster = Cluster::start(keyring.secure(one_node().with_redis(&DATABASES))).await;
    let (mut shop, mut viewer) =
        (log_in(&keyring, &cluster, 0, "shop").await, log_in(&keyring, &cluster, 0, "viewer").await);
    let all = ["PUBLISH c m", "SPUBLISH c m", "SUBSCRIBE c", "PSUBSCRIBE *", "SSUBSCRIBE c", "PUBSUB CHANNELS"];
    expect(&mut shop, &[("SELECT 1", "OK")]).await;
    expect(&mut shop, &all.map(|line| (line, "NOPERM"))).await;
    expect(&mut shop, &[("RESET", "RESET")]).await;
    expect(&mut shop, &all.map(|line| (line, "NOAUTH"))).await;
    expect(
        &mut viewer,
        &[("PUBLISH c m", "NOPERM"), ("MULTI", "OK"), ("PUBLISH c m", "NOPERM"), ("EXEC", "EXECABORT")],
    )
    .await;
    expect(&mut viewer, &[("PUBSUB NUMPAT", "0"), ("SUBSCRIBE c", "[subscribe")]).await;
    let (mut shop, mut listener) =
        (log_in(&keyring, &cluster, 0, "shop").await, log_in(&keyring, &cluster, 0, "shop").await);
    expect(&mut listener, &[("SUBSCRIBE c", "[subscribe")]).await;

    keyring.spec.users[1] = user("viewer", &["orders"], &[]);
    keyring.settle(&cluster).await;
    assert!(viewer.receive().await.is_err());
    expect(&mut shop, &[("PUBLISH c m", "1")]).await;
    assert_eq!(listener.receive().await.unwrap().to_string(), "[message, c, m]");
    keyring.spec.users[0].tokens = vec![2];
    keyring.settle(&cluster).await;
    assert!(listener.receive().await.is_err());
    expect(&mut shop, &[("PUBLISH c m", "NOAUTH")]).await;
    let closed = Page::fetch(&cluster, 0).await.sum("driftkv_pubsub_subscribers_closed_total", &["reason=\"revoked\""]);
    assert_eq!(closed, 2.0);
}

#[tokio::test]
async fn a_quiet_subscriber_keeps_its_place_when_idle_connections_make_room_for_another_user() {
    let keyring = shop_and_viewer();
    let cluster =
        Cluster::start(keyring.secure(one_node().with("--connections-max", "16").with_redis(&DATABASES))).await;
    let (mut listener, mut held) = (log_in(&keyring, &cluster, 0, "viewer").await, Vec::new());
    expect(&mut listener, &[("SUBSCRIBE c", "[subscribe")]).await;
    for _ in 0..11 {
        held.push(log_in(&keyring, &cluster, 0, "viewer").await);
    }
    expect(&mut log_in(&keyring, &cluster, 0, "shop").await, &[("PUBLISH c m", "1")]).await;
    assert_eq!(listener.receive().await.unwrap().to_string(), "[message, c, m]");
}

#[tokio::test]
async fn no_message_is_lost_while_the_nodes_move_to_a_new_ca() {
    let mut keyring = shop_and_viewer();
    let cluster =
        Cluster::start(keyring.secure(Shape::of(3).with("--replica-timeout", "4s").with_redis(&DATABASES))).await;
    all_await_each_other(&cluster).await;
    let (mut shop, mut viewer) =
        (log_in(&keyring, &cluster, 0, "shop").await, log_in(&keyring, &cluster, 1, "viewer").await);
    expect(&mut viewer, &[("SUBSCRIBE c", "[subscribe")]).await;
    let is_rotated = std::cell::Cell::new(false);
    let rotate = async {
        keyring.spec.ca_generation += 1;
        keyring.settle(&cluster).await;
        is_rotated.set(true);
    };
    let publish = async {
        for number in (0..).take_while(|_| !is_rotated.get()) {
            expect(&mut shop, &[(&format!("PUBLISH c {number}"), "1")]).await;
            assert_eq!(viewer.receive().await.unwrap().to_string(), format!("[message, c, {number}]"));
        }
    };
    tokio::join!(rotate, publish);
}
