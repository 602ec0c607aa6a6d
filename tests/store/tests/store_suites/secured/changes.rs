//! Certificates, tokens and the mode change while a cluster serves.

use std::process::Command;

use driftkv_client::v1::{ErrorCode, GetRequest, Intent, ReadMode};
use driftkv_client::{Connector, Credentials, GetOptions, PutOptions, Session};
use driftkv_harness::cluster::keyring::{Keyring, now};
use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::workload::{Progress, Workload};
use driftkv_operator::spec::SecurityMode::{Disabled, Optional, Required};
use driftkv_proto::security::tls::{self, Tls};
use driftkv_proto::v1::kv_client::KvClient;

use super::{DAY, calls, one_node, reported, spec};

driftkv_harness::in_both_modes!(no_request_fails_while_everything_changes(4));

fn overwrite() -> PutOptions {
    PutOptions { intent: Intent::OverwriteAll, ..PutOptions::default() }
}

/// Writes and reads on one session, which repeats nothing. Returns how often.
async fn keep_writing(session: Session, name: String, newest: GetOptions, progress: Progress) -> u64 {
    let mut round = 0;
    while progress.is_running() {
        let (key, value) = (format!("{name}-{}", round % 16), round.to_string());
        session.put("carts", key.clone(), value.clone(), overwrite()).await.expect("a put");
        let read = session.get("carts", key, newest.clone()).await.expect("a get");
        assert!(read.siblings.iter().any(|sibling| sibling.value == value), "{read:?}");
        round += 1;
    }
    round
}

/// Makes each get on a new connection, with the CA of the beginning and the newest token.
async fn keep_connecting(
    address: std::net::SocketAddr,
    ca: String,
    token: std::path::PathBuf,
    progress: Progress,
) -> u64 {
    let (tls, mut round) = (Tls::new(tls::roots(&ca).unwrap(), None).unwrap(), 0);
    while progress.is_running() {
        let get = GetRequest {
            bucket: "carts".to_owned(),
            key: "k".into(),
            mode: ReadMode::Eventual.into(),
            ..Default::default()
        };
        let mut request = tonic::Request::new(get);
        let bearer = format!("Bearer {}", std::fs::read_to_string(&token).unwrap());
        request.metadata_mut().insert("authorization", bearer.parse().unwrap());
        KvClient::new(calls::channel(address, Some(tls.clone()))).get(request).await.expect("a get");
        round += 1;
    }
    round
}

async fn no_request_fails_while_everything_changes(shape: Shape) {
    let _heavy = crate::HEAVY.lock().await;
    let mut keyring = Keyring::made_at(spec(Optional), now() - 91 * DAY);
    let cluster =
        Cluster::start(keyring.secure(shape.with_variable("DRIFTKV_LOG_LEVEL", "info,driftkv_node::peers=debug")))
            .await;
    cluster.all_reach_each_other().await;
    let (first_ca, token) = (keyring.current.ca_pem(), keyring.folder("shop").join("token"));
    let mut load = Workload::start(1, |_, progress| {
        keep_connecting(cluster.nodes[0].client, first_ca.clone(), token.clone(), progress)
    });
    for node in &cluster.nodes {
        let session = keyring.connector("shop").session(&node.client.to_string(), 8).await.unwrap();
        load.add(|progress| keep_writing(session, node.name.clone(), cluster.newest(), progress));
    }

    keyring.settle(&cluster).await;
    let renewed = reported(&cluster.nodes[0], "it answers", |_| true).await.certificate_ends_ms / 1_000;
    assert!(renewed > now() + 364 * DAY && renewed == keyring.current.certificate_ends_at());

    keyring.spec.mode = Required;
    keyring.settle(&cluster).await;
    let stranger = Connector::default().session(&cluster.nodes[0].client.to_string(), 1).await;
    assert_eq!(stranger.unwrap_err().code, ErrorCode::Unauthenticated);

    keyring.spec.ca_generation = 2;
    keyring.settle(&cluster).await;
    assert!(!keyring.current.ca_pem().contains(&first_ca));

    keyring.spec.users[0].tokens = vec![1, 2];
    keyring.settle(&cluster).await;
    for node in &cluster.nodes {
        reported(node, "the session has the new token", |now| now.tokens.iter().map(|token| token.sessions).eq([0, 1]))
            .await;
    }
    keyring.spec.users[0].tokens = vec![2];
    keyring.settle(&cluster).await;

    let rounds = load.finish().await;
    println!("rounds without a failure: {rounds:?}");
    assert!(rounds.iter().all(|rounds| *rounds > 20), "{rounds:?}");
    for node in &cluster.nodes {
        assert!(node.log().contains("stream open") && !node.log().contains("stream lost"), "{} lost a link", node.name);
    }
}

#[tokio::test]
async fn a_revoked_token_ends_sessions_and_a_lost_right_does_not() {
    let mut keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let fixed = Credentials::new(&keyring.current.ca_pem(), Some(&keyring.token("shop"))).unwrap();
    let (connector, address) = (Connector::default().with_credentials(fixed), cluster.nodes[0].client.to_string());
    let (resting, busy) =
        (connector.session(&address, 1).await.unwrap(), connector.session(&address, 1).await.unwrap());
    busy.put("carts", "k", "v", overwrite()).await.unwrap();

    keyring.spec.users[0] = super::user("shop", &["carts"], &[]);
    keyring.settle(&cluster).await;
    let denied = busy.put("carts", "k", "w", overwrite()).await.unwrap_err();
    assert!(denied.to_string().contains("the user shop may not write the bucket \"carts\""), "{denied}");
    assert_eq!(busy.get("carts", "k", GetOptions::default()).await.unwrap().siblings[0].value, "v");

    keyring.spec.users[0] =
        driftkv_operator::spec::UserSpec { tokens: vec![2], ..super::user("shop", &[], &["carts"]) };
    keyring.settle(&cluster).await;
    eventually("both sessions end", async || (resting.is_closed() && busy.is_closed()).then_some(())).await;
    let ended = busy.put("carts", "k", "w", overwrite()).await.unwrap_err();
    assert_eq!((ended.code, ended.maybe_applied), (ErrorCode::Unauthenticated, false));
    keyring.connector("shop").client([address]).unwrap().put("carts", "k", "w", overwrite()).await.unwrap();
}

#[tokio::test]
async fn an_unsecured_cluster_is_secured_node_by_node_and_opened_again_only_through_optional() {
    let mut keyring = Keyring::new(spec(Optional));
    let mut cluster = Cluster::start(keyring.guard_admin_port(Shape::of(3))).await;
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.client.to_string()).collect();
    let anonymous = Connector::default().client(addresses.clone()).unwrap();
    for index in 0..3 {
        let node = &mut cluster.nodes[index];
        keyring.hand_to(&node.name);
        node.stop();
        node.folder = Some(keyring.folder(&node.name));
        node.start();
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
        anonymous.put("carts", "k", index.to_string(), PutOptions { w: 3, ..overwrite() }).await.unwrap();
    }
    let session = Connector::default().session(&addresses[0], 1).await.unwrap();
    let seen = reported(&cluster.nodes[0], "it answers", |_| true).await;
    assert_eq!(seen.anonymous[0].address, "127.0.0.1");

    keyring.spec.mode = Required;
    keyring.settle(&cluster).await;
    eventually("the anonymous session ends", async || session.is_closed().then_some(())).await;
    let refused = anonymous.get("carts", "k", GetOptions::default()).await.unwrap_err();
    assert!(refused.to_string().contains("needs TLS") && refused.to_string().contains("ca.crt"), "{refused}");

    let node = &mut cluster.nodes[0];
    node.stop();
    let folder = node.folder.take();
    node.start();
    assert_eq!(node.ended(driftkv_harness::cluster::SOON).code(), Some(2));
    assert!(node.log().contains("run it in the mode Optional first"));
    node.folder = folder;
    node.start();

    keyring.spec.mode = Disabled;
    keyring.settle(&cluster).await;
    assert_eq!(keyring.current.mode(), Disabled);
    for index in 0..3 {
        cluster.nodes[index].stop();
        cluster.nodes[index].folder = None;
        cluster.nodes[index].start();
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
    }
    assert_eq!(anonymous.get("carts", "k", GetOptions::default()).await.unwrap().siblings[0].value, "2");
}

#[tokio::test]
async fn a_node_that_returns_refuses_a_revoked_token_before_it_has_the_new_folder() {
    let mut keyring = Keyring::new(spec(Required));
    let mut cluster = Cluster::start(keyring.secure(Shape::of(3))).await;
    cluster.all_reach_each_other().await;
    let old = Credentials::new(&keyring.current.ca_pem(), Some(&keyring.token("shop"))).unwrap();
    let (old, absent) = (Connector::default().with_credentials(old), &cluster.nodes[0]);
    let open = async || old.session(&absent.client.to_string(), 1).await;
    let signal =
        |name: &str| assert!(Command::new("kill").args([name, &absent.pid().to_string()]).status().unwrap().success());
    keyring.spec.users[0].tokens = vec![2];
    assert!(keyring.step(&cluster).await && open().await.is_ok());

    signal("-STOP");
    for node in &cluster.nodes[1..] {
        keyring.hand_to(&node.name);
        keyring.confirmed_by(node).await;
        eventually("the link has broken", async || node.status().await?.peers.into_iter().find(|it| !it.is_connected))
            .await;
    }
    signal("-CONT");
    eventually("the token is refused", async || open().await.err().filter(|it| it.code == ErrorCode::Unauthenticated))
        .await;

    for restarted in 0..3 {
        cluster.nodes[restarted].stop();
        cluster.nodes[restarted].start_with(&[]);
        cluster.all_serve().await;
        cluster.all_reach_each_other().await;
        let refusal = old.session(&cluster.nodes[0].client.to_string(), 1).await.err();
        assert_eq!(refusal.map(|it| it.code), Some(ErrorCode::Unauthenticated), "after a restart of n{restarted}");
    }
    let absent = &cluster.nodes[0];
    assert!(absent.status().await.unwrap().security.unwrap().problem.contains("a peer has revoked"));
    keyring.hand_to(&absent.name);
    keyring.confirmed_by(absent).await;
    keyring.connector("shop").session(&absent.client.to_string(), 1).await.unwrap();
}
