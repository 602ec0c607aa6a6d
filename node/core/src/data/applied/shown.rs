//! The requests whose items a large state shows, so that a put is looked for without a pass over them.

use std::collections::BTreeMap;

use twox_hash::XxHash3_64;

use crate::base::id::RequestId;
use crate::data::causality::Pages;

/// About how much memory one request takes.
const REQUEST_BYTES: usize = 24;

/// How many items each request has, by the hash of its id.
#[derive(Debug, Default)]
pub(crate) struct ShownRequests(BTreeMap<u64, u32>);

impl ShownRequests {
    /// Those of a whole state, which takes more than linear time.
    pub(crate) fn of(pages: &Pages) -> ShownRequests {
        let mut requests = ShownRequests::default();
        pages.items().for_each(|(_, payload)| requests.note(payload.request, true));
        requests
    }

    /// About how much memory they take.
    pub(crate) fn size(&self) -> usize {
        REQUEST_BYTES * self.0.len()
    }

    /// Whether the state may show an item of this request or of its retry.
    pub(crate) fn may_have(&self, request: RequestId) -> bool {
        [request, request.inverted()].iter().any(|request| self.0.contains_key(&hash_of(*request)))
    }

    /// Notes an item that comes or goes.
    pub(crate) fn note(&mut self, request: RequestId, comes: bool) {
        let count = self.0.entry(hash_of(request)).or_default();
        *count = if comes { *count + 1 } else { count.saturating_sub(1) };
        if *count == 0 {
            self.0.remove(&hash_of(request));
        }
    }
}

fn hash_of(request: RequestId) -> u64 {
    XxHash3_64::oneshot(&request.0.to_be_bytes())
}
