//! The requests of a selftest. Each key is put, read, replaced, read, deleted and read.
//! Every read must return exactly what was written last. Two of three replicas take part in every
//! request, so a read always meets the last write.
//! Not here: how the cluster is made (`selftest.rs`).

use std::time::Duration;

use driftkv_client::{Client, Connector, GetOptions, PutOptions};
use driftkv_proto::v1::{ErrorCode, GetReply};

const BUCKET: &str = "selftest";
const KEYS: u32 = 20;
/// With N=3, two quorums of two always share a node.
const QUORUM: u32 = 2;

/// Sends all requests to the cluster at `address`.
///
/// `within`: the time for each request, with its attempts at other nodes.
/// Errors: the first request that failed, or returned something else than was written.
pub(super) async fn through_quorums(connector: &Connector, address: &str, within: Duration) -> Result<(), String> {
    let client = connector.client([address]).map_err(|error| format!("{address}: {error}"))?;
    for number in 0..KEYS {
        one(&client, &format!("key-{number}"), within).await?;
    }
    Ok(())
}

/// Errors: the cluster does not refuse a read in clear text.
pub(super) async fn unauthenticated(address: &str, within: Duration) -> Result<(), String> {
    let client = Connector::default().client([address]).map_err(|error| format!("{address}: {error}"))?;
    match client.get(BUCKET, "key-0", GetOptions { timeout: Some(within), ..GetOptions::default() }).await {
        Err(error) if error.code == ErrorCode::Unauthenticated => Ok(()),
        Err(error) => Err(format!("a get without a token failed, but was not refused: {error}")),
        Ok(_) => Err("a get without TLS and token was answered, although the mode is Required".to_owned()),
    }
}

async fn one(client: &Client, key: &str, within: Duration) -> Result<(), String> {
    put(client, key, "first", PutOptions::default(), within).await?;
    let seen = expect(client, key, &["first"], within).await?;
    let after = |reply: GetReply| PutOptions { context: reply.context, ..PutOptions::default() };
    put(client, key, "second", after(seen), within).await?;
    let seen = expect(client, key, &["second"], within).await?;
    let options = PutOptions { w: QUORUM, timeout: Some(within), ..after(seen) };
    client.delete(BUCKET, key.to_owned(), options).await.map_err(|error| format!("delete {key}: {error}"))?;
    expect(client, key, &[], within).await.map(drop)
}

async fn put(client: &Client, key: &str, value: &str, options: PutOptions, within: Duration) -> Result<(), String> {
    let options = PutOptions { w: QUORUM, timeout: Some(within), ..options };
    let put = client.put(BUCKET, key.to_owned(), value.to_owned(), options).await;
    put.map(drop).map_err(|error| format!("put {key}: {error}"))
}

async fn expect(client: &Client, key: &str, values: &[&str], within: Duration) -> Result<GetReply, String> {
    let options = GetOptions { r: QUORUM, timeout: Some(within), ..GetOptions::default() };
    let reply = client.get(BUCKET, key.to_owned(), options).await.map_err(|error| format!("get {key}: {error}"))?;
    let found: Vec<String> =
        reply.siblings.iter().map(|sibling| String::from_utf8_lossy(&sibling.value).into_owned()).collect();
    if found == values { Ok(reply) } else { Err(format!("get {key}: returned {found:?}, but {values:?} was written")) }
}
