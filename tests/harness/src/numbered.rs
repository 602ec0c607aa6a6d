//! Numbered keys whose values follow from their number and a version, so that a test need not remember them.
//! A value repeats its own mark, such as `<0000017 0000002>`, so a test can also tell whose bytes a sector holds.
//! Not here: a load that goes on while nodes fail (`overwrites`).

use std::time::Duration;

use bytes::Bytes;
use driftkv_proto::client::{Client, GetOptions, PutOptions};
use driftkv_proto::error::KvError;
use driftkv_proto::v1::Intent;
use futures_util::{StreamExt, stream};

/// The length of a mark.
const MARK_BYTES: usize = 17;
/// Requests are sent together until their values have so many bytes.
const IN_FLIGHT_BYTES: usize = 128 << 10;
const PATIENCE: Duration = Duration::from_secs(60);

/// The keys of one bucket, which all have values of one size.
#[derive(Clone, Copy, Debug)]
pub struct Keys {
    /// Their bucket.
    pub bucket: &'static str,
    /// The length of a key, which is at least 8.
    pub key_bytes: usize,
    /// The length of a value.
    pub value_bytes: usize,
}

impl Keys {
    /// Short keys in `bucket`.
    pub const fn of(bucket: &'static str, value_bytes: usize) -> Keys {
        Keys { bucket, key_bytes: 8, value_bytes }
    }

    /// The key with this number.
    pub fn key(&self, number: usize) -> String {
        format!("k{number:07}{}", "x".repeat(self.key_bytes - 8))
    }

    /// Its value in this version.
    pub fn value(&self, number: usize, version: usize) -> Bytes {
        let marks = format!("<{number:07} {version:07}>").repeat(self.value_bytes.div_ceil(MARK_BYTES));
        Bytes::from(marks).slice(..self.value_bytes)
    }

    /// Replaces whatever the key holds.
    pub async fn put(&self, client: &Client, number: usize, version: usize) -> Result<(), KvError> {
        client.put(self.bucket, self.key(number), self.value(number, version), overwriting()).await.map(drop)
    }

    /// Deletes whatever the key holds.
    pub async fn delete(&self, client: &Client, number: usize) -> Result<(), KvError> {
        client.delete(self.bucket, self.key(number), overwriting()).await.map(drop)
    }

    /// The values of the key.
    pub async fn get(&self, client: &Client, number: usize, options: GetOptions) -> Result<Vec<Bytes>, KvError> {
        let read = client.get(self.bucket, self.key(number), options).await?;
        Ok(read.siblings.into_iter().map(|sibling| sibling.value).collect())
    }

    /// Puts this version of all these keys. Panics if a put fails.
    pub async fn put_all(&self, client: &Client, numbers: impl IntoIterator<Item = usize>, version: usize) {
        let put = |number| async move {
            let put = self.put(client, number, version).await;
            put.unwrap_or_else(|error| panic!("the put of key {number} has failed: {error}"));
        };
        stream::iter(numbers).for_each_concurrent(self.in_flight(), put).await;
    }

    /// Panics unless each of these keys is read with just this version.
    pub async fn check_all(&self, client: &Client, numbers: impl IntoIterator<Item = usize>, version: usize) {
        let check = |number| async move {
            let read = self.get(client, number, GetOptions { timeout: Some(PATIENCE), ..GetOptions::default() }).await;
            let values = read.unwrap_or_else(|error| panic!("the get of key {number} has failed: {error}"));
            assert!(values == [self.value(number, version)], "key {number} has {:?}", starts(&values));
        };
        stream::iter(numbers).for_each_concurrent(self.in_flight(), check).await;
    }

    fn in_flight(&self) -> usize {
        (IN_FLIGHT_BYTES / self.value_bytes).clamp(2, 128)
    }
}

/// The options of a write that replaces whatever the key holds.
pub fn overwriting() -> PutOptions {
    PutOptions { intent: Intent::OverwriteAll, timeout: Some(PATIENCE), ..PutOptions::default() }
}

/// The first mark of each value, for a message.
pub fn starts(values: &[Bytes]) -> Vec<Bytes> {
    values.iter().map(|value| value.slice(..value.len().min(MARK_BYTES))).collect()
}

/// The numbers of the keys that have a whole mark in `bytes`.
pub fn marked(bytes: &[u8]) -> impl Iterator<Item = usize> {
    let marks = bytes.windows(MARK_BYTES).filter(|mark| mark[0] == b'<' && mark[MARK_BYTES - 1] == b'>');
    marks.filter_map(|mark| str::from_utf8(&mark[1..8]).ok()?.parse().ok())
}
