//! What keeps foreign web pages out. All names here are only sent as `Host` to a node on loopback.

use driftkv_harness::cluster::eventually;
use driftkv_harness::cluster::keyring::Keyring;
use driftkv_harness::http::VERSIONS;
use driftkv_operator::spec::{SecurityMode, SecuritySpec};
use driftkv_proto::v1::{EditLayoutRequest, MemberEdit};

use super::{User, one_node};

#[tokio::test]
async fn a_request_of_a_web_page_is_refused() {
    let keyring = Keyring::new(SecuritySpec { mode: SecurityMode::Optional, ..SecuritySpec::default() });
    for shape in [one_node(), keyring.secure(one_node())] {
        let mut user = User::of(shape).await;
        for origin in ["https://page.example", "null", "http://localhost"] {
            for line in ["PUT keys/k", "OPTIONS keys/k", "POST /driftkv.v1.Kv/Put"] {
                let refusal = user.send(line, &[("origin", origin)], "").await;
                refusal.problem(403, "FOREIGN_ORIGIN");
                assert!(!refusal.headers.keys().any(|name| name.as_str().starts_with("access-control")));
            }
        }
        for _ in VERSIONS {
            user.send("PUT keys/k", &[("host", "page.example:7400")], "v").await.problem(403, "FOREIGN_HOST");
        }
        let made_up = user.send("PUT keys/k", &[("host", "page.example"), ("authorization", "Bearer any")], "v").await;
        assert!([401, 403].contains(&made_up.status), "{made_up:?}");
        user.read("keys/k", &[]).await.problem(404, "NOT_FOUND");
    }
}

#[tokio::test]
async fn a_node_takes_the_client_addresses_in_its_layout() {
    let mut user = User::of(one_node()).await;
    let host = [("host", "n0.kv.test")];
    user.send("GET keys", &host, "").await.problem(403, "FOREIGN_HOST");
    let incarnation = user.cluster.nodes[0].member().await.incarnation;
    let edit = MemberEdit { incarnation, client_address: Some("n0.kv.test:7400".into()), ..MemberEdit::default() };
    user.cluster.change(EditLayoutRequest { edits: vec![edit], ..EditLayoutRequest::default() }).await;
    eventually("the name is known", async || (user.send("GET keys", &host, "").await.status == 200).then_some(()))
        .await;
}
