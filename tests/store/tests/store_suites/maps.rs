//! Proves that maps, counters and buckets keep their promises on real nodes, with and without a leader.
//! It starts `driftkv-node` processes on loopback. Run it with `make test T=maps`.
//! `storm` and `size` say which variables make them run at their full size.

mod buckets;
pub mod busy;
mod calls;
mod large;
mod members;
mod ranges;
mod size;
mod storm;

use std::time::Duration;

use driftkv_client::v1::{ListRequest, ListedKey, MapReply, entry};
use driftkv_client::{Bytes, Client, KvError, MapUpdate, PutOptions};
use driftkv_harness::cluster::{Cluster, SOON, Shape};

const BUCKET: &str = "b";

async fn start(shape: Shape) -> Cluster {
    let cluster = Cluster::start(shape).await;
    cluster.all_reach_each_other().await;
    cluster
}

/// Options that a busy machine does not make fail.
fn patient() -> PutOptions {
    PutOptions { timeout: Some(SOON), ..PutOptions::default() }
}

/// Options with a request id, so that the update can be sent again.
fn named(timeout: Duration) -> PutOptions {
    let request_id = Some(Bytes::copy_from_slice(&rand::random::<u128>().to_be_bytes()));
    PutOptions { request_id, timeout: Some(timeout), ..PutOptions::default() }
}

fn add(name: &'static str, amount: i64) -> MapUpdate {
    MapUpdate::new().add(name, amount)
}

async fn update(client: &Client, key: &str, update: MapUpdate) -> MapReply {
    client.update_map(BUCKET, key.to_owned(), update, patient()).await.unwrap()
}

/// A map with all that was acknowledged.
async fn read(cluster: &Cluster, key: &str) -> MapReply {
    let options = driftkv_client::GetOptions { timeout: Some(SOON), ..cluster.newest() };
    cluster.client(0).get_map(BUCKET, key.to_owned(), options).await.unwrap()
}

/// Entries as text, such as `apples:2 note=ring`.
fn text(entries: &[driftkv_client::v1::Entry]) -> String {
    let shown = entries.iter().map(|entry| match entry.what.as_ref().unwrap() {
        entry::What::Count(count) => format!("{}:{count}", entry.name.escape_ascii()),
        entry::What::Value(value) => format!("{}={}", entry.name.escape_ascii(), value.escape_ascii()),
    });
    shown.collect::<Vec<_>>().join(" ")
}

/// All pages of a listing, in the order of the keys. A value comes before the map of its key.
async fn list(client: &Client, mut request: ListRequest) -> Result<Vec<ListedKey>, KvError> {
    let mut keys = Vec::new();
    loop {
        let page = client.list(request.clone()).await?;
        keys.extend(page.keys);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            keys.sort_by_key(|listed| (listed.bucket.clone(), listed.key.clone(), listed.is_map));
            return Ok(keys);
        }
    }
}
