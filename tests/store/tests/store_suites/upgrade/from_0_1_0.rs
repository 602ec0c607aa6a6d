//! Starts nodes on what release 0.1.0 stored: a cluster with hints, and a compressed journal.

use std::path::Path;

use bytes::Bytes;
use driftkv_harness::cluster::{Cluster, Shape, eventually};
use driftkv_harness::reaping::keys_stored;
use driftkv_proto::client::{GetOptions, PutOptions, admin};
use driftkv_proto::v1::{PeekRequest, PeekedKey};
use serde::Deserialize;

use super::{bytes, sorted};

/// A key of the stored data, as `expected.json` describes it.
#[derive(Deserialize)]
struct Known {
    bucket: String,
    key: String,
    values: Vec<String>,
    /// The context of the last read. It covers all values.
    context: String,
    /// The context of the first put.
    older: String,
}

impl Known {
    fn all(home: &Path) -> Vec<Known> {
        serde_json::from_slice(&std::fs::read(home.join("expected.json")).unwrap()).unwrap()
    }

    fn key(&self) -> Bytes {
        bytes(&self.key)
    }

    fn values(&self) -> Vec<Bytes> {
        sorted(self.values.iter().map(|value| bytes(value)))
    }

    /// How many siblings there are after a put with the older context.
    fn siblings_beside_older(&self) -> u32 {
        let covers_all = self.older == self.context || self.values.is_empty();
        if covers_all { 1 } else { 2 }
    }
}

/// What node `index` itself stores under `keys`, which are in one bucket.
async fn peek(cluster: &Cluster, index: usize, keys: &[&Known]) -> Vec<PeekedKey> {
    let mut client = admin(&cluster.nodes[index].admin.to_string()).unwrap();
    let request = PeekRequest { bucket: keys[0].bucket.clone(), keys: keys.iter().map(|known| known.key()).collect() };
    client.peek(request).await.unwrap().into_inner().keys
}

/// How many owners of each of `keys` store exactly its values.
async fn copies(cluster: &Cluster, keys: &[&Known]) -> Vec<u32> {
    let mut copies = vec![0; keys.len()];
    for index in 0..cluster.nodes.len() {
        for ((known, peeked), copies) in keys.iter().zip(peek(cluster, index, keys).await).zip(&mut copies) {
            let is_whole = peeked.is_known && sorted(peeked.values.into_iter()) == known.values();
            *copies += u32::from(peeked.is_owned && is_whole);
        }
    }
    copies
}

#[tokio::test]
async fn nothing_that_release_0_1_0_stored_is_missing_and_its_contexts_cover_what_they_did() {
    let (cluster, home) = super::stored::resume("data-0.1.0.tar.gz", Shape { partitions: 256, ..Shape::of(5) });
    let known = Known::all(&home);
    assert_eq!(known.len(), 642);
    cluster.all_serve().await;
    for bucket in ["", "other"] {
        let keys: Vec<&Known> = known.iter().filter(|known| known.bucket == bucket).collect();
        eventually("each owner has what it stored, and the hints that another kept for it", async || {
            copies(&cluster, &keys).await.iter().all(|copies| *copies == 3).then_some(())
        })
        .await;
    }
    let client = cluster.client(0);
    for known in &known {
        let read = client.get(&known.bucket, known.key(), GetOptions::default()).await.unwrap();
        let values = sorted(read.siblings.into_iter().map(|sibling| sibling.value));
        assert_eq!(values, known.values(), "{}", known.key);
    }
    for known in known.iter().filter(|known| !known.context.is_empty()) {
        let (context, siblings) = match known.bucket.as_str() {
            "" => (&known.context, 1),
            _ => (&known.older, known.siblings_beside_older()),
        };
        let options = PutOptions { context: bytes(context), ..PutOptions::default() };
        let put = client.put(&known.bucket, known.key(), "later", options).await.unwrap();
        assert_eq!(put.siblings, siblings, "{} in {:?}", known.key, known.bucket);
    }
}

#[tokio::test]
async fn the_keys_that_release_0_1_0_deleted_are_removed_and_all_others_stay() {
    let (cluster, home) = super::stored::resume(
        "data-0.1.0.tar.gz",
        Shape { partitions: 256, ..Shape::of(5) }.with("--reap-after", "1s"),
    );
    let (deleted, live): (Vec<Known>, Vec<Known>) =
        Known::all(&home).into_iter().partition(|known| known.values.is_empty());
    assert!(!deleted.is_empty());
    cluster.all_serve().await;
    cluster.hints_drained().await;
    eventually("only keys with values are stored", async || {
        (keys_stored(&cluster).await? == 3 * live.len() as u64).then_some(())
    })
    .await;
    let client = cluster.client(0);
    for known in live.iter().chain(&deleted) {
        let read = client.get(&known.bucket, known.key(), GetOptions::default()).await.unwrap();
        assert_eq!(sorted(read.siblings.into_iter().map(|sibling| sibling.value)), known.values(), "{}", known.key);
    }
    for known in deleted {
        let options = PutOptions { context: bytes(&known.context), ..PutOptions::default() };
        assert_eq!(client.put(&known.bucket, known.key(), "later", options).await.unwrap().siblings, 1);
    }
}

/// The store checks a compressed value by compressing it again. This must give the same bytes with
/// every later version of the compressor.
#[tokio::test]
async fn a_journal_of_release_0_1_0_with_compressed_values_still_opens() {
    let alone = Shape::of(1).replicated(1).with("--read-quorum", "1").with("--write-quorum", "1");
    let (cluster, home) = super::stored::resume("journal-0.1.0.tar.gz", alone);
    cluster.all_serve().await;
    let values: Vec<_> = std::fs::read_dir(home.join("values")).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(values.len(), 4);
    for path in values {
        let key = path.file_name().unwrap().to_str().unwrap().to_owned();
        let read = cluster.client(0).get("default", key, GetOptions::default()).await.unwrap();
        assert!(read.siblings[0].value == std::fs::read(&path).unwrap(), "{} has another value", path.display());
    }
}
