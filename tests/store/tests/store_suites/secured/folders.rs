//! Folders that are damaged, early or late.

use std::fs;
use std::sync::Arc;

use driftkv_client::v1::ErrorCode;
use driftkv_client::{Connector, Credentials, GetOptions};
use driftkv_harness::cluster::keyring::{Keyring, now, write};
use driftkv_harness::cluster::{Cluster, SOON, Shape, eventually};
use driftkv_harness::page::{self, Page};
use driftkv_operator::spec::SecurityMode::Required;
use driftkv_proto::security::folder::{ACCESS, CA, CERTIFICATE, EXTERNAL_CERTIFICATE, EXTERNAL_KEY, Files, KEY, TOKEN};
use driftkv_proto::security::tls;
use driftkv_proto::v1::SecurityStatus;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{DAY, one_node, reported, spec};

async fn get(cluster: &Cluster, connector: Connector) -> Result<(), driftkv_client::KvError> {
    connector
        .session(&cluster.nodes[0].client.to_string(), 1)
        .await?
        .get("carts", "k", GetOptions::default())
        .await
        .map(drop)
}

#[tokio::test]
async fn a_damaged_file_prevents_a_start_and_changes_nothing_later() {
    let (keyring, foreign) = (Keyring::new(spec(Required)), Keyring::new(spec(Required)).current.node_files());
    let mut cluster = Cluster::start(keyring.secure(one_node())).await;
    let (good, folder) = (keyring.current.node_files(), keyring.folder("n0"));
    let half = |name: &str| good.get(name).map(|text| text[..text.len() / 2].to_owned()).unwrap();
    let damages = [
        (ACCESS, half(ACCESS), "access.yaml is damaged"),
        (KEY, half(KEY), "tls.crt comes without a whole private key"),
        (KEY, foreign.get(KEY).unwrap().to_owned(), "tls.crt cannot be used with its key"),
        (CA, foreign.get(CA).unwrap().to_owned(), "tls.crt is not one that ca.crt has given to nodes"),
        (CERTIFICATE, String::new(), "tls.crt has no certificate"),
    ];
    for (name, text, words) in &damages {
        write(&folder, &Files::from([(*name, text.clone())]));
        let status = reported(&cluster.nodes[0], words, |status| status.problem.contains(words)).await;
        assert_eq!(status.folder_hash, keyring.current.folder_hash());
        get(&cluster, keyring.connector("shop")).await.unwrap();
        keyring.hand_to("n0");
    }
    cluster.nodes[0].stop();
    for (name, text, words) in damages {
        write(&folder, &Files::from([(name, text)]));
        cluster.nodes[0].start();
        assert_eq!(cluster.nodes[0].ended(SOON).code(), Some(2));
        assert!(cluster.nodes[0].log().lines().last().unwrap().contains(words), "{words}");
        keyring.hand_to("n0");
    }
    let page_key = serde_json::from_str::<serde_json::Value>(good.get(ACCESS).unwrap()).unwrap()["pageKey"].take();
    let key = good.get(KEY).unwrap().lines().nth(1).unwrap();
    assert!(![page_key.as_str().unwrap(), key].iter().any(|secret| cluster.nodes[0].log().contains(secret)));

    // A copy that went through Windows is the same folder.
    good.0.iter().for_each(|(name, text)| {
        fs::write(folder.join(name), format!("\u{FEFF}{}", text.replace('\n', "\r\n"))).unwrap()
    });
    cluster.nodes[0].start();
    keyring.confirmed_by(&cluster.nodes[0]).await;
}

#[tokio::test]
async fn a_certificate_from_the_future_waits_and_delays_no_revocation() {
    let mut keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let (shop, ends_at) = (keyring.connector("shop"), keyring.current.certificate_ends_at());
    keyring.spec.users.clear();
    keyring.step(&cluster).await;
    keyring.current = keyring.current.clone().renewed(now() + 100 * DAY).unwrap();
    keyring.hand_to("n0");
    let status = reported(&cluster.nodes[0], "it complains", |status| status.problem.contains("not valid yet")).await;
    assert!(status.certificate_ends_ms == ends_at * 1_000 && status.folder_hash != keyring.current.folder_hash());
    assert_eq!(get(&cluster, shop).await.unwrap_err().code, ErrorCode::Unauthenticated);
    assert_eq!(Page::fetch(&cluster, 0).await.sum("driftkv_security_problem", &[]), 1.0);
    keyring.settle(&cluster).await;
    assert_eq!(reported(&cluster.nodes[0], "it answers", |_| true).await.problem, "");
}

#[tokio::test]
async fn open_connections_outlast_the_certificate_and_a_node_starts_with_an_expired_one() {
    let mut keyring = Keyring::made_at(spec(Required), now() - 365 * DAY + 8);
    let mut cluster = Cluster::start(keyring.secure(one_node())).await;
    let session = keyring.connector("shop").session(&cluster.nodes[0].client.to_string(), 1).await.unwrap();
    let refused =
        eventually("new connections fail", async || get(&cluster, keyring.connector("shop")).await.err()).await;
    assert!(refused.to_string().contains("expired"), "{refused}");
    session.get("carts", "k", GetOptions::default()).await.unwrap();

    cluster.nodes[0].stop();
    cluster.nodes[0].start();
    let is_ready = async || page::get(cluster.nodes[0].metrics, "/readyz").await.filter(|(code, _)| *code == 200);
    eventually("it is ready", is_ready).await;
    let end = Page::fetch(&cluster, 0).await.sum("driftkv_certificate_end_timestamp_seconds", &[]);
    assert_eq!(end, keyring.current.certificate_ends_at() as f64);
    keyring.current = keyring.current.clone().renewed(now()).unwrap();
    keyring.hand_to("n0");
    keyring.confirmed_by(&cluster.nodes[0]).await;
    get(&cluster, keyring.connector("shop")).await.unwrap();
}

#[tokio::test]
async fn wrong_credentials_are_explained() {
    let (keyring, foreign) = (Keyring::new(spec(Required)), Keyring::new(spec(Required)));
    let (closed, open) = (Cluster::start(keyring.secure(one_node())).await, Cluster::start(one_node()).await);
    let wrong_ca = get(&closed, foreign.connector("shop")).await.unwrap_err().to_string();
    assert!(wrong_ca.contains("ca.crt is of this cluster"), "{wrong_ca}");
    eventually("the node reports it", async || closed.nodes[0].log().contains("UnknownCA").then_some(())).await;
    let needless = get(&open, keyring.connector("shop")).await.unwrap_err().to_string();
    assert!(needless.contains("its cluster is unsecured"), "{needless}");
    let of_a_node = Credentials::from_folder(keyring.folder("n0")).unwrap_err().to_string();
    assert!(of_a_node.contains("n0/token") && of_a_node.contains("users/NAME"), "{of_a_node}");
}

#[tokio::test]
async fn the_external_certificate_is_shown_on_the_client_port_for_names_that_the_own_one_lacks() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let node = &cluster.nodes[0];
    let accepts = async |address, ca: &str, name: &'static str| {
        let config =
            ClientConfig::builder_with_provider(tls::provider()).with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(tls::roots(ca).unwrap()).with_no_client_auth();
        let stream = TcpStream::connect(address).await.unwrap();
        TlsConnector::from(Arc::new(config)).connect(name.try_into().unwrap(), stream).await.is_ok()
    };
    // The second one is a renewal.
    for _ in 0..2 {
        let made = rcgen::generate_simple_self_signed(["kv.example.com".to_owned(), "localhost".to_owned()]).unwrap();
        let (pem, key) = (made.cert.pem(), made.signing_key.serialize_pem());
        write(&keyring.folder("n0"), &Files::from([(EXTERNAL_CERTIFICATE, pem.clone()), (EXTERNAL_KEY, key)]));
        eventually("it is shown", async || accepts(node.client, &pem, "kv.example.com").await.then_some(())).await;
        assert!(
            !accepts(node.admin, &pem, "kv.example.com").await && !accepts(node.peer, &pem, "kv.example.com").await
        );
        for name in ["localhost", "127.0.0.1", tls::NODE_NAME] {
            assert!(accepts(node.client, &keyring.current.ca_pem(), name).await, "{name}");
        }
    }
    keyring.confirmed_by(node).await;
}

#[tokio::test]
async fn an_unreadable_file_delays_no_revocation_and_an_external_one_prevents_no_start() {
    let mut keyring = Keyring::new(spec(Required));
    let mut cluster = Cluster::start(keyring.secure(one_node())).await;
    let (shop, folder) = (keyring.connector("shop"), keyring.folder("n0"));
    fs::write(folder.join(EXTERNAL_CERTIFICATE), [0x30, 0x82, 0, 0xff, 0]).unwrap();
    keyring.spec.users.clear();
    keyring.step(&cluster).await;
    keyring.hand_to("n0");
    fs::remove_file(folder.join(KEY)).unwrap();
    let names_both = |problem: &str| problem.contains(KEY) && problem.contains(EXTERNAL_CERTIFICATE);
    reported(&cluster.nodes[0], "both files", |status| names_both(&status.problem)).await;
    assert_eq!(get(&cluster, shop).await.unwrap_err().code, ErrorCode::Unauthenticated);
    keyring.hand_to("n0");
    cluster.nodes[0].stop();
    cluster.nodes[0].start();
    reported(&cluster.nodes[0], "the node runs", |status| status.problem.contains(EXTERNAL_CERTIFICATE)).await;
}

#[tokio::test]
async fn a_damaged_file_of_admin_tokens_grants_nothing_and_the_last_good_token_stays() {
    let keyring = Keyring::new(spec(Required));
    let (accepted, stranger) = (keyring.folder("accepted"), keyring.folder("stranger"));
    fs::write(&accepted, &keyring.admin_token).unwrap();
    let flags = one_node().with("--admin-token-file", accepted.to_str().unwrap()).flags;
    let cluster = Cluster::start(Shape { flags, ..keyring.secure(one_node()) }).await;
    for (damaged, words) in [(&keyring.admin_token[..20], "cut short"), ("$DRIFTKV_ADMIN_TOKEN", "a template")] {
        fs::write(&accepted, damaged).unwrap();
        reported(&cluster.nodes[0], words, |status| status.problem.contains(words)).await;
        write(&stranger, &Files::from([(CA, keyring.current.ca_pem()), (TOKEN, damaged.to_owned())]));
        assert_eq!(get(&cluster, keyring.connector("stranger")).await.unwrap_err().code, ErrorCode::Unauthenticated);
    }
    fs::remove_file(&accepted).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(&accepted).status().unwrap().success());
    reported(&cluster.nodes[0], "the pipe", |status| status.problem.contains("no regular file")).await;
    assert_eq!(Page::fetch(&cluster, 0).await.sum("driftkv_security_problem", &[]), 1.0);
}

#[tokio::test]
async fn an_external_certificate_that_is_untimely_or_hidden_is_reported() {
    let mut spec = spec(Required);
    spec.names.push("own.example.com".to_owned());
    let keyring = Keyring::new(spec);
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let mut ends = Vec::new();
    for (name, years, words) in [
        ("*.example.com", [2000, 2500], ""),
        ("own.example.com", [2000, 3000], "is not shown for own.example.com"),
        ("kv.example.com", [2000, 2001], "external.crt has expired"),
        ("kv.example.com", [2999, 3001], "external.crt is not valid yet"),
    ] {
        let (mut wanted, key) =
            (rcgen::CertificateParams::new([name.to_owned()]).unwrap(), rcgen::KeyPair::generate().unwrap());
        [wanted.not_before, wanted.not_after] = years.map(|year| rcgen::date_time_ymd(year, 1, 1));
        let (chain, key) = (wanted.self_signed(&key).unwrap().pem().trim().repeat(2), key.serialize_pem());
        assert_eq!(tls::identity(&chain, &key).unwrap().cert.len(), 2, "a chain without line breaks is whole");
        write(&keyring.folder("n0"), &Files::from([(EXTERNAL_CERTIFICATE, chain), (EXTERNAL_KEY, key)]));
        let is_seen = |status: &SecurityStatus| status.external_ends_ms > 0 && status.problem.contains(words);
        let status = reported(&cluster.nodes[0], words, is_seen).await;
        assert_eq!(status.problem.is_empty(), words.is_empty(), "{}", status.problem);
        assert!(cluster.nodes[0].log().contains("is not shown for own.example.com"));
        ends.push(status.external_ends_ms);
    }
    assert_eq!(ends[1..], [32_503_680_000_000; 3], "the valid one stays");
    let end = Page::fetch(&cluster, 0).await.sum("driftkv_external_certificate_end_timestamp_seconds", &[]);
    assert_eq!(end, 32_503_680_000.0);
}

#[tokio::test]
async fn a_ca_from_the_future_is_reported_with_advice_that_helps() {
    let mut keyring = Keyring::made_at(spec(Required), now() + 3 * DAY);
    keyring.current = keyring.current.clone().renewed(now()).unwrap();
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    reported(&cluster.nodes[0], "the advice", |status| status.problem.contains("raise spec.security.caGeneration"))
        .await;
    keyring.spec.ca_generation += 1;
    keyring.settle(&cluster).await;
    reported(&cluster.nodes[0], "no problem", |status| status.problem.is_empty()).await;
}
