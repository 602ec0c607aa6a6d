//! Limits the client requests that are queued or in flight. They may have 256 MiB together.
//! On a secured node, users have shares of their number and their bytes, and the records that they read count too.
//! Watches count for none of this, and users have shares of their own of them. So do puts that wait for regions.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use driftkv_core::effect::{Failure, Reply, Request};
use driftkv_core::map::Content;
use driftkv_core::node::Node;
use driftkv_core::store::Store;
use driftkv_core::watch::WATCHES_MAX;

use crate::fairness::{Lease, Shares, Tenant, named};

const BYTES_MAX: usize = 256 << 20;
/// The bytes of which users are sure. They are few, because everybody waits until the disks have written them.
const BYTES_RESERVED: usize = BYTES_MAX / 16;

/// What is in flight. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Admission {
    used: Arc<AtomicUsize>,
    requests: Shares,
    bytes: Shares,
    watches: Shares,
    region_waits: Shares,
}

/// What one request holds. Dropping it gives that back.
#[derive(Debug)]
pub struct Budget {
    bytes: usize,
    used: Arc<AtomicUsize>,
    /// Its place among its user's requests, and its bytes.
    leases: Option<(Lease, Lease)>,
}

impl Admission {
    pub(super) fn new(requests_max: usize) -> Admission {
        let (requests, bytes) = (Shares::new(requests_max, requests_max / 4), Shares::new(BYTES_MAX, BYTES_RESERVED));
        let (watches, region_waits) = (Shares::lasting(WATCHES_MAX), Shares::lasting(requests_max));
        Admission { used: Arc::default(), requests, bytes, watches, region_waits }
    }

    /// Takes a place for a watch. Errors: its user has more than its share.
    pub(super) fn take_watch(&self, tenant: Option<Tenant>) -> Result<Option<Lease>, Failure> {
        tenant
            .map(|tenant| self.watches.take(&tenant, 1).ok_or_else(|| over_share(&tenant.user, "watches")))
            .transpose()
    }

    /// The same for a put that will wait for other regions.
    pub(super) fn take_region_wait(&self, tenant: &Tenant) -> Result<Lease, Failure> {
        self.region_waits.take(tenant, 1).ok_or_else(|| over_share(&tenant.user, "waits for regions"))
    }

    /// Makes space for `request`. `None`: the node has none. Errors: its user has more than its share.
    pub(super) fn take(&self, request: &Request, tenant: Option<Tenant>) -> Result<Option<Budget>, Failure> {
        let bytes = request_bytes(request);
        let lease = |tenant: Tenant| {
            let place = self.requests.take(&tenant, 1).ok_or_else(|| over_share(&tenant.user, "requests"))?;
            Ok::<_, Failure>((place, self.bytes.take(&tenant, bytes).ok_or_else(|| over_share(&tenant.user, "bytes"))?))
        };
        let leases = tenant.map(lease).transpose()?;
        let before = self.used.fetch_add(bytes, Ordering::Relaxed);
        let budget = Budget { bytes, used: Arc::clone(&self.used), leases };
        // A request that is alone always fits, however large it is. Core checks its size.
        Ok((before == 0 || before.saturating_add(bytes) <= BYTES_MAX).then_some(budget))
    }
}

impl Budget {
    /// Adds the record that `request` will read. If only others own it, it is taken to be like the user's last replies.
    /// Errors: its user has more than its share.
    pub(super) fn add_record(&mut self, request: &Request, node: &Node, store: &dyn Store) -> Result<(), Failure> {
        let Some((_, lease)) = &mut self.leases else { return Ok(()) };
        let entry = store.entry(store.id_of(&request.key().storage_key()));
        let is_known = matches!(request, Request::Put(_)) || node.is_owner(request.key());
        if lease.grow(is_known.then(|| entry.map_or(0, |entry| entry.bytes as usize))) {
            return Ok(());
        }
        let failure = over_share(lease.user(), "bytes");
        Err(if request.is_retry() { failure.of_retry() } else { failure })
    }

    pub(super) fn has_priority(&self) -> bool {
        self.leases.as_ref().is_some_and(|(place, _)| place.has_priority())
    }

    pub(super) fn answered(&self, reply: &Reply) {
        self.leases.iter().for_each(|(_, lease)| lease.needed(reply_bytes(reply)));
    }
}

impl Drop for Budget {
    fn drop(&mut self) {
        self.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// About how much memory a reply takes.
pub(super) fn reply_bytes(reply: &Reply) -> usize {
    let field_bytes = |content: &Content| if let Content::Value(value) = content { value.len() } else { 0 };
    let content_bytes = match reply {
        Reply::Get { siblings, context, .. } => {
            context.len() + siblings.iter().flat_map(|sibling| &sibling.value).map(|value| value.len()).sum::<usize>()
        }
        Reply::Put { context, .. } => context.len(),
        Reply::Redis { outcome, .. } => outcome.size(),
        Reply::Map { entries, .. } => {
            entries.iter().map(|it| size_of_val(it) + it.name.len() + field_bytes(&it.content)).sum()
        }
    };
    size_of_val(reply) + content_bytes
}

fn request_bytes(request: &Request) -> usize {
    let key_bytes = request.key().key().len() + request.key().bucket().len();
    match request {
        Request::Get(_) => key_bytes,
        Request::Put(put) => key_bytes + put.write.size(),
    }
}

fn over_share(user: &str, what: &str) -> Failure {
    let who = named(user);
    Failure::OverShare(format!("{who} has more than its share of the {what} in flight; try again when some have ended"))
}
