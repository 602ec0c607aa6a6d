//! The handle of a bucket, its options, and the calls for one value.
//!
//! Invariant: a put or delete of a handle replaces all that the key holds, so it never adds a sibling
//! to what was there before it.
//! Not here: how a request travels (`request`), and the other calls (`update`, `many`, `listing`, `map`, `ranges`,
//! `watch`).

mod expiries;
mod listing;
mod many;
mod map;
mod ranges;
mod request;
mod update;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use crate::error::only_value;
use crate::nodes::{Nodes, Turn};
use crate::v1::{GetReply, Intent, ReadMode};
use crate::{BoxError, Bytes, Error};
pub use expiries::Expiries;
pub use listing::Listing;
pub use map::{Counter, Map, MapContent, Set};
pub use ranges::{MapEntry, Page};
use request::Write;
pub use watch::Watch;

/// How long a value lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ttl {
    /// This long from the moment of the write. A write refuses zero, so that a computed rest never means for ever.
    For(Duration),
    /// For ever, whatever the default of the bucket is.
    Forever,
}

impl From<Duration> for Ttl {
    fn from(time: Duration) -> Self {
        Self::For(time)
    }
}

/// The keys of one bucket. A handle is cheap to clone, and each `with_` method returns one with another option.
#[derive(Clone, Debug)]
#[must_use]
pub struct Bucket {
    nodes: Arc<Nodes>,
    name: Arc<str>,
    r: u32,
    w: u32,
    mode: ReadMode,
    timeout: Duration,
    ttl: Option<Ttl>,
    wait_for: Arc<[String]>,
    traceparent: Option<Arc<str>>,
    /// It is set while the handle works on one key of a batch, whose requests travel in Sessions.
    batch: Option<Arc<Turn>>,
}

impl Bucket {
    pub(crate) fn new(nodes: Arc<Nodes>, name: &str, timeout: Duration) -> Self {
        let (name, mode) = (name.into(), ReadMode::Eventual);
        Self {
            nodes,
            name,
            r: 0,
            w: 0,
            mode,
            timeout,
            ttl: None,
            wait_for: Arc::default(),
            traceparent: None,
            batch: None,
        }
    }

    /// The name of the bucket.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Reads `r` replicas instead of the bucket's default.
    pub fn with_r(&self, r: u32) -> Self {
        Self { r, ..self.clone() }
    }

    /// Waits until `w` replicas have a write instead of the bucket's default.
    pub fn with_w(&self, w: u32) -> Self {
        Self { w, ..self.clone() }
    }

    /// Reads in this mode instead of the eventual one.
    pub fn with_read_mode(&self, mode: ReadMode) -> Self {
        Self { mode, ..self.clone() }
    }

    /// Lets a call, or one page of a listing, take this long with all its retries.
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    /// Lets the values and fields that it writes, and the counters that it begins, live this long.
    pub fn with_ttl(&self, ttl: impl Into<Ttl>) -> Self {
        Self { ttl: Some(ttl.into()), ..self.clone() }
    }

    /// Lets a write return only when these other regions have it too. They must share the bucket. A write whose time
    /// runs out fails with `maybe_applied`, and still reaches them later.
    pub fn with_wait_for(&self, regions: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { wait_for: regions.into_iter().map(Into::into).collect(), ..self.clone() }
    }

    /// Makes its requests part of this span (W3C `traceparent`).
    pub fn with_traceparent(&self, traceparent: &str) -> Self {
        Self { traceparent: Some(traceparent.into()), ..self.clone() }
    }

    /// Returns the value of a key, if it has one.
    ///
    /// Errors: [`Error::Siblings`] if it has several.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        let key = owned(key);
        value_of(&key, self.read(&key).await?)
    }

    /// The same as [`Bucket::get`], but siblings go through `merge`. Its result is not written.
    pub async fn get_merging(
        &self,
        key: impl AsRef<[u8]>,
        merge: impl FnOnce(Vec<Bytes>) -> Result<Bytes, BoxError>,
    ) -> Result<Option<Bytes>, Error> {
        match self.get(key).await {
            Err(Error::Siblings { values, .. }) => merge(values).map(Some).map_err(Error::Aborted),
            other => other,
        }
    }

    /// Returns all values of a key with their expiries, and the context that covers them.
    pub async fn siblings(&self, key: impl AsRef<[u8]>) -> Result<GetReply, Error> {
        Ok(self.read(&owned(key)).await?)
    }

    /// Replaces all that the key holds. To change a value, use [`Bucket::update`].
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Result<(), Error> {
        Ok(self.write(Write::new(owned(key), Some(value.into()), Intent::OverwriteAll)).await?)
    }

    /// Writes a key that has no value. Without a leader, two clients may both succeed and leave siblings.
    ///
    /// Errors: the code `AlreadyExists` if it has one.
    pub async fn create(&self, key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Result<(), Error> {
        Ok(self.write(Write::new(owned(key), Some(value.into()), Intent::CreateOnly)).await?)
    }

    /// Deletes all values of a key. Its map stays.
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<(), Error> {
        Ok(self.write(Write::new(owned(key), None, Intent::OverwriteAll)).await?)
    }
}

fn value_of(key: &Bytes, reply: GetReply) -> Result<Option<Bytes>, Error> {
    only_value(key, reply.siblings.into_iter().map(|sibling| sibling.value))
}

fn owned(bytes: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(bytes.as_ref())
}
