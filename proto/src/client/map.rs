//! Maps: what an update asks for, how a reply is read, and the calls of a [`Client`].
//!
//! Invariant: an update keeps its request id through all attempts, as a put does. That is what
//! makes a retried increment count once.
//! Not here: the limits of maps, which the node checks.

use bytes::Bytes;
use tonic::{Code, Status};

use super::connector::KvAs;
use super::options::check_size;
use super::{Attempt, Client, GetOptions, PutOptions};
use crate::NameRange;
use crate::error::{KvError, from_status, to_status};
use crate::v1::{self, Change, ErrorCode, GetRequest, Imported, Intent, MapReply, UpdateRequest, change, entry};

/// How a node without maps begins its refusal of their requests in a session.
const UNKNOWN_IN_SESSION: &str = "request: neither a get, a put nor a delete is set";

/// Changes to one map, which take effect together. Each name may occur once.
///
/// ```
/// # use driftkv_proto::client::MapUpdate;
/// let update = MapUpdate::new().add("apples", 2).put("note", "ring twice").remove("bread");
/// ```
#[derive(Clone, Debug, Default)]
pub struct MapUpdate {
    changes: Vec<Change>,
    is_clear: bool,
}

impl MapUpdate {
    /// An update without changes. It needs at least one before it is sent.
    pub fn new() -> Self {
        Self::default()
    }

    /// An update that removes all names. It takes no further changes.
    pub fn clear() -> Self {
        Self { is_clear: true, ..Self::default() }
    }

    /// Replaces the field `name`. The members of a set are fields with empty values.
    #[must_use]
    pub fn put(self, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        self.with(name.into(), change::What::Put(value.into()))
    }

    /// Adds `amount`, which may be negative, to the counter `name`. A counter begins at 0.
    #[must_use]
    pub fn add(self, name: impl Into<Bytes>, amount: i64) -> Self {
        self.with(name.into(), change::What::Add(amount))
    }

    /// Removes the field and the counter `name`, if there are any.
    #[must_use]
    pub fn remove(self, name: impl Into<Bytes>) -> Self {
        self.with(name.into(), change::What::Remove(true))
    }

    /// Brings back a field or a count from an export. See [`Imported`]. It needs nodes of release 0.4.0.
    #[must_use]
    pub fn import(self, name: impl Into<Bytes>, imported: Imported) -> Self {
        self.with(name.into(), change::What::Imported(imported))
    }

    /// How many bytes its changes have in a request.
    pub fn size_bytes(&self) -> usize {
        self.changes.iter().map(prost::Message::encoded_len).sum()
    }

    fn with(mut self, name: Bytes, what: change::What) -> Self {
        self.changes.push(Change { name, what: Some(what) });
        self
    }

    /// The request, still without its timeout.
    /// Errors: `options` have a condition, which an update would not honour.
    pub(super) fn request(
        self,
        bucket: &str,
        key: Bytes,
        options: &PutOptions,
        ttl_ms: Option<u64>,
    ) -> Result<UpdateRequest, KvError> {
        if !options.context.is_empty() || options.intent != Intent::default() {
            return Err(KvError::invalid_argument("an update of a map takes no context and no intent"));
        }
        Ok(UpdateRequest {
            bucket: bucket.to_owned(),
            key,
            changes: self.changes,
            clear: self.is_clear,
            request_id: options.request_id.clone().unwrap_or_default(),
            is_retry: options.is_retry,
            options: options.wire(0),
            ttl_ms,
            redis: None,
            wait_for: Vec::new(),
        })
    }
}

impl MapReply {
    /// The counter `name`, or 0 if the reply has none.
    pub fn count(&self, name: impl AsRef<[u8]>) -> i64 {
        let count = self.named(name.as_ref(), |what| match what {
            entry::What::Count(count) => Some(*count),
            entry::What::Value(_) => None,
        });
        count.unwrap_or(0)
    }

    /// The field `name`. The reply to an update has no fields.
    pub fn field(&self, name: impl AsRef<[u8]>) -> Option<&Bytes> {
        self.named(name.as_ref(), |what| match what {
            entry::What::Value(value) => Some(value),
            entry::What::Count(_) => None,
        })
    }

    fn named<'a, T>(&'a self, name: &[u8], pick: impl Fn(&'a entry::What) -> Option<T>) -> Option<T> {
        self.entries.iter().filter(|entry| entry.name == name).find_map(|entry| pick(entry.what.as_ref()?))
    }
}

impl Client {
    /// Changes a map. It needs no read and no context. Returns the counters that it added to, after
    /// W replicas have the change on disk.
    ///
    /// Errors: with `maybe_applied` the change may be visible, or become so later. Repeat the update
    /// with the same `request_id` and with `is_retry`, or an increment may count twice. So choose
    /// the `request_id` yourself if you will repeat it. A `context` or an `intent` is refused.
    pub async fn update_map(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        update: MapUpdate,
        options: PutOptions,
    ) -> Result<MapReply, KvError> {
        let options = options.identified();
        let update = update.request(bucket, key.into(), &options, self.ttl_ms)?;
        self.send_update(update, &options).await
    }

    pub(super) async fn send_update(&self, update: UpdateRequest, options: &PutOptions) -> Result<MapReply, KvError> {
        let update = UpdateRequest { wait_for: self.wait_for.to_vec(), ..update };
        check_size(&update)?;
        let call = |mut kv: KvAs, Attempt { is_retry, timeout_ms }| {
            let request = self.request(UpdateRequest { is_retry, options: options.wire(timeout_ms), ..update.clone() });
            async move { kv.update(request).await.map_err(explain_unary) }
        };
        self.attempts(self.writing(options), call).await
    }

    /// Returns the fields and counters of a map, in the order of their names. A map that does not
    /// exist has none.
    pub async fn get_map(&self, bucket: &str, key: impl Into<Bytes>, options: GetOptions) -> Result<MapReply, KvError> {
        self.get_entries(bucket, key.into(), false, &NameRange::new(), options).await
    }

    /// Returns the first page of a range of a map's names. While the reply has `next`, give that to
    /// [`NameRange::resume`] to get the range of the next page.
    pub async fn get_map_range(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        range: &NameRange,
        options: GetOptions,
    ) -> Result<MapReply, KvError> {
        self.get_entries(bucket, key.into(), false, range, options).await
    }

    pub(super) async fn get_entries(
        &self,
        bucket: &str,
        key: Bytes,
        is_redis: bool,
        range: &NameRange,
        options: GetOptions,
    ) -> Result<MapReply, KvError> {
        check_size(&range.request(options.request(bucket, key.clone(), 0)))?;
        let call = |mut kv: KvAs, attempt: Attempt| {
            let get =
                range.request(GetRequest { is_redis, ..options.request(bucket, key.clone(), attempt.timeout_ms) });
            let request =
                self.request(GetRequest { reply_bytes_max: self.reply_bytes_max, max_age_ms: self.max_age_ms, ..get });
            async move { kv.get_map(request).await.map_err(explain_unary) }
        };
        let mut reply = self.attempts(self.reading(&options), call).await?;
        // A node that does not know ranges returns the whole map.
        range.apply(&mut reply);
        Ok(reply)
    }
}

/// What a node of a release without maps would say if it could. Another node may have them.
fn without_maps() -> v1::Error {
    let message = "this node runs a release that has no maps; upgrade all nodes of the cluster".to_owned();
    v1::Error { code: ErrorCode::NotReady.into(), message, ..v1::Error::default() }
}

fn explain_unary(status: Status) -> Status {
    // A proxy's 404 has the same code until it is read as an error page.
    if from_status(&status, false).grpc != Code::Unimplemented {
        return status;
    }
    let explained = to_status(&without_maps());
    Status::with_metadata(Code::Unimplemented, explained.message(), explained.metadata().clone())
}

/// The same error as for a unary call, if the node of a session does not know maps.
pub(super) fn explain_in_session(error: KvError) -> KvError {
    if error.code != ErrorCode::InvalidArgument || !error.message.starts_with(UNKNOWN_IN_SESSION) {
        return error;
    }
    KvError { grpc: Code::Unimplemented, maybe_applied: error.maybe_applied, ..without_maps().into() }
}
