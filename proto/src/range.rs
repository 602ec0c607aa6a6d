//! A range of a map's names, and the page of a reply that it selects. Nodes and clients both apply it.
//!
//! Invariants: applying a range to its own page changes nothing, so a client need not know whether its node has
//! applied it. The field and the counter of one name are on the same page.
//! Not here: which calls take a range, which the node checks.

use bytes::Bytes;

use crate::v1::{GetRequest, MapReply};

/// Which names of a map are read, and in which order. Names are compared by their bytes.
///
/// Each bound narrows the range, so bounds and a prefix can be combined. An empty one changes nothing.
///
/// ```
/// # use driftkv_proto::NameRange;
/// let latest_of_may = NameRange::new().prefix("2026-05-").reverse().limit(20);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct NameRange {
    from: Bytes,
    /// Empty means that there is no upper bound.
    to: Bytes,
    is_reverse: bool,
    /// 0 means that there is no limit.
    limit: u32,
}

impl NameRange {
    /// All names, in ascending order and on one page.
    pub fn new() -> Self {
        Self::default()
    }

    /// The range that `request` asks for. It keeps no part of the request alive.
    pub fn of(request: &GetRequest) -> Self {
        Self { is_reverse: request.reverse, limit: request.limit, ..Self::new() }.start(&request.from).end(&request.to)
    }

    /// Keeps only `name` and the names above it.
    pub fn start(mut self, name: impl AsRef<[u8]>) -> Self {
        self.from = Ord::max(self.from, Bytes::copy_from_slice(name.as_ref()));
        self
    }

    /// Keeps only the names below `name`.
    pub fn end(mut self, name: impl AsRef<[u8]>) -> Self {
        let name = Bytes::copy_from_slice(name.as_ref());
        if !name.is_empty() && (self.to.is_empty() || name < self.to) {
            self.to = name;
        }
        self
    }

    /// Keeps only the names that begin with `prefix`.
    pub fn prefix(self, prefix: impl AsRef<[u8]>) -> Self {
        let prefix: &[u8] = prefix.as_ref();
        self.start(prefix).end(above_prefix(prefix))
    }

    /// Reads the highest names first. The start is still the low end.
    pub fn reverse(self) -> Self {
        Self { is_reverse: true, ..self }
    }

    /// Ends a page after `limit` names. A field and a counter of one name count once. 0 means no limit.
    pub fn limit(self, limit: u32) -> Self {
        Self { limit, ..self }
    }

    /// What is left of this range after a page that had this token, which is `next` in a [`MapReply`].
    /// Call it after [`NameRange::reverse`], because the direction says which end moves.
    pub fn resume(self, page_token: impl AsRef<[u8]>) -> Self {
        if self.is_reverse { self.end(page_token) } else { self.start(page_token) }
    }

    /// Whether this is the whole map in its usual order.
    pub fn is_whole(&self) -> bool {
        *self == Self::new()
    }

    /// `request`, but for this range.
    pub fn request(&self, request: GetRequest) -> GetRequest {
        let (from, to) = (self.from.clone(), self.to.clone());
        GetRequest { from, to, reverse: self.is_reverse, limit: self.limit, ..request }
    }

    /// Cuts `reply` down to the first page of this range, and sets its `next` if more names follow.
    pub fn apply(&self, reply: &mut MapReply) {
        if self.is_whole() {
            return;
        }
        reply.entries.retain(|entry| entry.name >= self.from && (self.to.is_empty() || entry.name < self.to));
        // The sort is stable, so a field stays before the counter of its name in both directions.
        reply.entries.sort_by(|a, b| if self.is_reverse { b.name.cmp(&a.name) } else { a.name.cmp(&b.name) });
        if self.limit == 0 {
            return;
        }
        let names = reply.entries.chunk_by(|a, b| a.name == b.name);
        let count: usize = names.take(self.limit as usize).map(|entries| entries.len()).sum();
        let (page, rest) = reply.entries.split_at(count);
        if let (Some(last), Some(following)) = (page.last(), rest.first()) {
            // Both bounds are the higher one of two names, so neither is empty.
            reply.next = if self.is_reverse { last.name.clone() } else { following.name.clone() };
        }
        reply.entries.truncate(count);
    }
}

/// The lowest name above all that begin with `prefix`. It is empty if there is none.
fn above_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut name = prefix.to_vec();
    while let Some(last) = name.pop() {
        if let Some(higher) = last.checked_add(1) {
            name.push(higher);
            break;
        }
    }
    name
}
