//! A retry that is refused for its caller must not hear that nothing was applied. An earlier attempt may have been.

use driftkv_harness::cluster::Cluster;
use driftkv_harness::cluster::keyring::Keyring;
use driftkv_operator::spec::SecurityMode::Required;
use driftkv_proto::error::from_status;
use driftkv_proto::security::tls::{self, Tls};
use driftkv_proto::v1::kv_client::KvClient;
use driftkv_proto::v1::{ErrorCode, PutRequest, SessionRequest};

use super::{calls, one_node, spec};

#[tokio::test]
async fn only_a_first_attempt_is_certainly_not_applied_when_its_caller_is_refused() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let tls = Tls::new(tls::roots(&keyring.current.ca_pem()).unwrap(), None).unwrap();
    let mut kv = KvClient::new(calls::channel(cluster.nodes[0].client, Some(tls)));
    for (token, code) in
        [(None, ErrorCode::Unauthenticated), (Some(keyring.token("shop")), ErrorCode::PermissionDenied)]
    {
        for is_retry in [false, true] {
            let (value, request_id) = (vec![7; 1 << 20].into(), vec![1; 16].into());
            let put = PutRequest {
                bucket: "foreign".into(),
                key: "k".into(),
                value,
                request_id,
                is_retry,
                ..Default::default()
            };
            let mut request = tonic::Request::new(put);
            if let Some(token) = &token {
                request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
            }
            let refusal = from_status(&kv.put(request).await.unwrap_err(), true);
            assert_eq!((refusal.code, refusal.maybe_applied), (code, is_retry), "{refusal}");
        }
    }
}

#[tokio::test]
async fn the_end_of_a_session_that_a_proxy_has_repeated_leaves_its_writes_open() {
    let keyring = Keyring::new(spec(Required));
    let cluster = Cluster::start(keyring.secure(one_node())).await;
    let tls = Tls::new(tls::roots(&keyring.current.ca_pem()).unwrap(), None).unwrap();
    let mut kv = KvClient::new(calls::channel(cluster.nodes[0].client, Some(tls)));
    for (count, maybe_applied) in [("1", false), ("2", true)] {
        let revoked = SessionRequest { token: "revoked".to_owned(), ..Default::default() };
        let mut request = tonic::Request::new(tokio_stream::once(revoked));
        request.metadata_mut().insert("authorization", format!("Bearer {}", keyring.token("shop")).parse().unwrap());
        request.metadata_mut().insert("x-envoy-attempt-count", count.parse().unwrap());
        let end = from_status(&kv.session(request).await.unwrap().into_inner().message().await.unwrap_err(), true);
        assert_eq!((end.code, end.maybe_applied), (ErrorCode::Unauthenticated, maybe_applied));
    }
}
