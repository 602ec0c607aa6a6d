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

/// The keys or items of a bucket, in the order of the ring. It is no snapshot.
#[must_use]
pub struct Listing<T>(BoxStream<'static, Result<T, Error>>);

impl Bucket {
    /// Lists the keys that begin with `prefix` and have a value. Maps are left out.
    pub fn keys(&self, prefix: impl AsRef<[u8]>) -> Listing<Bytes> {
        self.listing(owned(prefix), false, |listed| Ok(listed.key))
    }

    /// Lists the same keys with their values. A key with siblings is an [`Error::Siblings`], after which the
    /// listing goes on.
    pub fn items(&self, prefix: impl AsRef<[u8]>) -> Listing<(Bytes, Bytes)> {
        self.listing(owned(prefix), true, |ListedKey { key, values, .. }| {
            only_value(&key, values).map(|value| (key, value.unwrap_or_default()))
        })
    }

    fn listing<T: Send + 'static>(
        &self,
        prefix: Bytes,
        with_values: bool,
        item: fn(ListedKey) -> Result<T, Error>,
    ) -> Listing<T> {
        // A node refuses to leave out maps silently where values are asked for.
        let (bucket, with_maps) = (self.name.to_string(), with_values);
        let first = ListRequest { bucket, prefix, with_values, with_maps, r: self.r, ..ListRequest::default() };
        let pages = stream::unfold(Some((self.clone(), first)), move |state| async move {
            let (bucket, request) = state?;
            Some(match bucket.page(&request).await {
                Ok(page) => {
                    let items = page.keys.into_iter().filter(|listed| !listed.is_map).map(item).collect();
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
