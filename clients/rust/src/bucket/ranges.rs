//! Ranges of the names of a map or a set, one page at a time or as a stream of pages.
//!
//! Invariant: each page comes from one read, and the stream ends after a page that failed.
//! Not here: which names a page has (`NameRange`).

use std::time::{Duration, SystemTime};

use futures_util::{StreamExt, stream};

use super::{Listing, Map, Set};
use crate::v1::{Entry, entry::What};
use crate::{Bytes, Error, NameRange};

/// One page of a range of names.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page<T> {
    /// The entries of a map or the members of a set, in the order of the range.
    pub items: Vec<T>,
    /// What [`NameRange::resume`] takes to get the next page. `None` means that this was the last one.
    pub next_page_token: Option<Bytes>,
}

/// A field, which has a value, or a counter, which has a count. One name can have both, and the field comes first.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MapEntry {
    /// Its name.
    pub name: Bytes,
    /// The value of a field.
    pub value: Option<Bytes>,
    /// The count of a counter.
    pub count: Option<i64>,
    /// When it expires, by the clocks of the nodes. `None` is never.
    pub expires_at: Option<SystemTime>,
}

impl Map {
    /// Returns the first page of `range`.
    pub async fn page(&self, range: NameRange) -> Result<Page<MapEntry>, Error> {
        self.read_page(&range, map_entry).await
    }

    /// Returns all pages of `range`, whose limit is the size of each. A page is read when it is needed.
    pub fn pages(&self, range: NameRange) -> Listing<Page<MapEntry>> {
        self.read_pages(range, map_entry)
    }

    async fn read_page<T>(&self, range: &NameRange, item: fn(Entry) -> Option<T>) -> Result<Page<T>, Error> {
        let reply = self.bucket.read_range(&self.key, range).await?;
        let next_page_token = Some(reply.next).filter(|token| !token.is_empty());
        Ok(Page { items: reply.entries.into_iter().filter_map(item).collect(), next_page_token })
    }

    fn read_pages<T: Send + 'static>(&self, first: NameRange, item: fn(Entry) -> Option<T>) -> Listing<Page<T>> {
        let pages = stream::unfold(Some((self.clone(), first)), move |state: Option<(Map, NameRange)>| async move {
            let (map, range) = state?;
            let page = map.read_page(&range, item).await;
            let token = page.as_ref().ok().and_then(|page| page.next_page_token.clone());
            Some((page, token.map(|token| (map, range.resume(token)))))
        });
        Listing(pages.fuse().boxed())
    }
}

impl Set {
    /// Returns the first page of the members in `range`.
    pub async fn page(&self, range: NameRange) -> Result<Page<Bytes>, Error> {
        self.0.read_page(&range, member).await
    }

    /// Returns all pages of the members in `range`, as [`Map::pages`] does.
    pub fn pages(&self, range: NameRange) -> Listing<Page<Bytes>> {
        self.0.read_pages(range, member)
    }
}

fn map_entry(entry: Entry) -> Option<MapEntry> {
    let (value, count) = match entry.what? {
        What::Value(value) => (Some(value), None),
        What::Count(count) => (None, Some(count)),
    };
    let expires_at = match entry.expires_at_ms {
        0 => None,
        at_ms => SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(at_ms)),
    };
    Some(MapEntry { name: entry.name, value, count, expires_at })
}

fn member(entry: Entry) -> Option<Bytes> {
    matches!(entry.what, Some(What::Value(_))).then_some(entry.name)
}
