//! The states of a value or a map as a stream.
//!
//! Invariant: the stream ends after its first error, and never without one.
//! Not here: bookmarks, retries and connections (`Watcher`), and the choice of nodes (`nodes/watch_route`).

use std::collections::BTreeSet;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};

use super::{Bucket, Counter, Map, MapContent, Set, owned};
use crate::nodes::WatchRoute;
use crate::v1::GetReply;
use crate::v1::watch_reply::Read;
use crate::{Bytes, Code, Destination, Error, GetOptions, KvError, WatchOptions, Watcher};

/// The states of one key: the present one, and then one after each change. States in between may be skipped.
///
/// The first state must come within the timeout. After it, the watch goes on through restarts, moves and rotated
/// tokens. An error is its last item. It asks only while it is polled, and dropping it ends its call.
#[must_use]
pub struct Watch<T>(BoxStream<'static, Result<T, Error>>);

impl Bucket {
    /// Yields what [`Bucket::siblings`] returns, at once and after each change.
    pub fn watch(&self, key: impl AsRef<[u8]>) -> Watch<GetReply> {
        Watch::new(self.watcher(owned(key), false), |read| match read {
            Read::Get(reply) => Some(reply),
            Read::Map(_) => None,
        })
    }

    fn watcher(&self, key: Bytes, is_map: bool) -> Result<Watcher, KvError> {
        self.check_name()?;
        let to = if is_map { Destination::of_map(&self.name, &key) } else { Destination::of_value(&self.name, &key) };
        let route = Arc::new(WatchRoute { nodes: Arc::clone(&self.nodes), info: self.reading(to) });
        let options = GetOptions { mode: self.mode, r: self.r, timeout: Some(self.timeout) };
        let watcher = Watcher::new(route, &self.name, key, options, WatchOptions { is_map, ..WatchOptions::default() });
        match &self.traceparent {
            Some(traceparent) => watcher.traced(traceparent),
            None => Ok(watcher),
        }
    }
}

impl Map {
    /// Yields what [`Map::get`] returns, at once and after each change.
    pub fn watch(&self) -> Watch<MapContent> {
        Watch::new(self.watcher(), content)
    }

    fn watcher(&self) -> Result<Watcher, KvError> {
        self.bucket.watcher(self.key.clone(), true)
    }
}

impl Counter {
    /// Yields the count, at once and after each change of its map.
    pub fn watch(&self) -> Watch<i64> {
        Watch::new(self.0.watcher(), |read| Some(content(read)?.count("")))
    }
}

impl Set {
    /// Yields the members, at once and after each change of its map.
    pub fn watch(&self) -> Watch<BTreeSet<Bytes>> {
        Watch::new(self.0.watcher(), |read| Some(content(read)?.fields.into_keys().collect()))
    }
}

impl<T> Watch<T> {
    fn new(watcher: Result<Watcher, KvError>, state: fn(Read) -> Option<T>) -> Self
    where
        T: Send + 'static,
    {
        let states = stream::unfold(Some(watcher), move |watcher| async move {
            Some(match step(watcher?, state).await {
                Ok((state, watcher)) => (Ok(state), Some(Ok(watcher))),
                Err(error) => (Err(Error::Request(error)), None),
            })
        });
        Self(states.fuse().boxed())
    }

    /// Returns the next state, or `None` after an error. Dropping the future loses no state.
    pub async fn next(&mut self) -> Option<Result<T, Error>> {
        self.0.next().await
    }
}

impl<T> Stream for Watch<T> {
    type Item = Result<T, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl<T> fmt::Debug for Watch<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}

async fn step<T>(watcher: Result<Watcher, KvError>, state: fn(Read) -> Option<T>) -> Result<(T, Watcher), KvError> {
    let mut watcher = watcher?;
    let reply = watcher.next().await?;
    let wrong_kind = || KvError::no_answer(Code::Internal, "the reply is of another kind than the request", false);
    Ok((reply.read.and_then(state).ok_or_else(wrong_kind)?, watcher))
}

fn content(read: Read) -> Option<MapContent> {
    match read {
        Read::Map(reply) => Some(reply.into()),
        Read::Get(_) => None,
    }
}
