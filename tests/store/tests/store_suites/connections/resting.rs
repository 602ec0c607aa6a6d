//! Sessions that have carried a large request and a large reply, and then stay open without a word.

use driftkv_harness::cluster::SOON;
use driftkv_proto::client::{Connector, GetOptions, PutOptions};
use driftkv_proto::v1::ErrorCode;

use super::{growth_bytes, serves, with_large_value};

const SESSIONS: usize = 192;
/// The largest value that the cluster takes.
const VALUE_BYTES: usize = 1 << 20;
/// A node that kept the requests would need 192 MiB, and as much again for the replies.
const GROWTH_BYTES_MAX: u64 = 128 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_that_rest_keep_neither_their_largest_request_nor_their_largest_reply() {
    let _alone = crate::HEAVY.lock().await;
    let (cluster, client, before) = with_large_value(VALUE_BYTES).await;
    let (address, timeout, mut sessions) = (cluster.nodes[0].client.to_string(), Some(SOON), Vec::new());
    for _ in 0..SESSIONS {
        let session = Connector::default().session(&address, 1).await.unwrap();
        let read = session.get("b", "large", GetOptions { timeout, ..GetOptions::default() }).await.unwrap();
        assert_eq!(read.siblings[0].value.len(), VALUE_BYTES);
        // The put is refused, so that the store does not grow.
        let put = session.put("b", "k", vec![7; VALUE_BYTES + 1], PutOptions { timeout, ..PutOptions::default() });
        assert_eq!(put.await.unwrap_err().code, ErrorCode::TooLarge);
        sessions.push(session);
    }
    let growth = growth_bytes(&cluster.nodes[0], before);
    println!("{SESSIONS} sessions cost the node {} MiB", growth >> 20);
    assert!(growth < GROWTH_BYTES_MAX, "{SESSIONS} resting sessions cost the node {} MiB", growth >> 20);
    assert!(sessions.iter().all(|session| !session.is_closed()));
    serves(&client, "beside", 2).await;
}
