//! The keys of a bucket as a stream, which fetches each page when it is needed.
//!
//! Invariant: the stream ends after a page that failed. An item with siblings does not end it.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};

use super::{Bucket, owned};
use crate::error::only_value;
use crate::v1::{ListRequest, ListedKey};
use crate::{Bytes, Error};

/// The keys or items of a bucket, in the order of the ring, or the pages of a map. It is no snapshot.
#[must_use]
pub struct Listing<T>(pub(super) BoxStream<'static, Result<T, Error>>);

impl Bucket {
    /// Lists the keys that begin with `prefix` and have a value. Maps and Redis keys are left out.
    pub fn keys(&self, prefix: impl AsRef<[u8]>) -> Listing<Bytes> {
        self.listing(self.first_page(prefix), |listed| (!listed.is_map).then_some(Ok(listed.key)))
    }

    /// Lists the keys that begin with `prefix` and have a map, a counter or a set.
    pub fn maps(&self, prefix: impl AsRef<[u8]>) -> Listing<Bytes> {
        let first = ListRequest { with_maps: true, ..self.first_page(prefix) };
        self.listing(first, |listed| listed.is_map.then_some(Ok(listed.key)))
    }

    /// Lists what [`Bucket::keys`] does, with the values. A key with siblings is an [`Error::Siblings`], after which
    /// the listing goes on.
    pub fn items(&self, prefix: impl AsRef<[u8]>) -> Listing<(Bytes, Bytes)> {
        // A node refuses to leave out maps and Redis keys silently where values are asked for.
        let first = ListRequest {
            with_values: true,
            with_maps: true,
            with_redis: true,
            with_redis_collections: true,
            ..self.first_page(prefix)
        };
        self.listing(first, |ListedKey { key, values, is_map, is_redis, .. }| {
            (!is_map && !is_redis).then(|| only_value(&key, values).map(|value| (key, value.unwrap_or_default())))
        })
    }

    pub(super) fn first_page(&self, prefix: impl AsRef<[u8]>) -> ListRequest {
        ListRequest { bucket: self.name.to_string(), prefix: owned(prefix), r: self.r, ..ListRequest::default() }
    }

    fn listing<T: Send + 'static>(
        &self,
        first: ListRequest,
        item: fn(ListedKey) -> Option<Result<T, Error>>,
    ) -> Listing<T> {
        let pages = stream::unfold(Some((self.clone(), first)), move |state| async move {
            let (bucket, request) = state?;
            Some(match bucket.page(&request).await {
                Ok(page) => {
                    let items = page.keys.into_iter().filter_map(item).collect();
                    let next = ListRequest { page_token: page.next_page_token, ..request };
                    (items, (!next.page_token.is_empty()).then_some((bucket, next)))
                }
                Err(error) => (vec![Err(error.into())], None),
            })
        });
        Listing(pages.flat_map(stream::iter).fuse().boxed())
    }
}

impl<T> Listing<T> {
    /// Returns the next one, or `None` at the end.
    pub async fn next(&mut self) -> Option<Result<T, Error>> {
        self.0.next().await
    }
}

impl<T> Stream for Listing<T> {
    type Item = Result<T, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl<T> fmt::Debug for Listing<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listing").finish_non_exhaustive()
    }
}
