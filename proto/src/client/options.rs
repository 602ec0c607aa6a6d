//! What a caller may ask for in one request, and the message that this becomes. Zero, absent and
//! empty mean the default of the bucket or of the cluster, as on the wire.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use crate::error::KvError;
use crate::v1::{self, DeleteRequest, ErrorCode, GetRequest, Intent, PutRequest, ReadMode};
use crate::{FRAME_BYTES_MAX, REQUEST_ID_BYTES};

/// How long a request may take, with all retries, unless its options say otherwise.
pub const TIMEOUT_DEFAULT: Duration = Duration::from_secs(5);

/// Options of a get.
#[derive(Debug, Clone, Default)]
pub struct GetOptions {
    /// How consistent the read is; eventual by default.
    pub mode: ReadMode,
    /// How many replicas to read; 0 means the default of the bucket or of the cluster.
    pub r: u32,
    /// How long the request may take, with all retries; `None` means [`TIMEOUT_DEFAULT`].
    pub timeout: Option<Duration>,
}

/// What a watch waits for. Its [`GetOptions`] say how the key is read.
#[derive(Debug, Clone, Default)]
pub struct WatchOptions {
    /// Whether the map of the key is watched instead of its value.
    pub is_map: bool,
    /// The bookmark of an earlier reply, or the context of a get or put. If it is empty, the first reply comes at once.
    pub since: Bytes,
    /// How long one call waits for a change; `None` means 30 s. More than five minutes count as five minutes.
    pub wait: Option<Duration>,
}

/// Options of a put, a delete, or an update of a map.
#[derive(Debug, Clone, Default)]
pub struct PutOptions {
    /// The context of the get that this write follows. The write replaces what it covers.
    pub context: Bytes,
    /// What happens to the values that are there already.
    pub intent: Intent,
    /// How many replicas to read, for intents that read; 0 means the default of the bucket or of the cluster.
    pub r: u32,
    /// How many replicas must have the write on disk; 0 means the default of the bucket or of the cluster.
    pub w: u32,
    /// How long the request may take, with all retries; `None` means [`TIMEOUT_DEFAULT`].
    pub timeout: Option<Duration>,
    /// The request id, of 16 bytes; `None` means a new random one.
    pub request_id: Option<Bytes>,
    /// Whether the same request id was sent before and its outcome is not known.
    pub is_retry: bool,
}

impl GetOptions {
    pub(super) fn request(&self, bucket: &str, key: Bytes, timeout_ms: u32) -> GetRequest {
        let options = Some(v1::Options { r: self.r, w: 0, timeout_ms });
        GetRequest { bucket: bucket.to_owned(), key, mode: self.mode.into(), options, ..GetRequest::default() }
    }
}

impl PutOptions {
    pub(super) fn put_request(&self, bucket: &str, key: Bytes, value: Bytes, timeout_ms: u32) -> PutRequest {
        PutRequest {
            bucket: bucket.to_owned(),
            key,
            value,
            ttl_ms: None,
            is_import: false,
            context: self.context.clone(),
            intent: self.intent.into(),
            request_id: self.request_id.clone().unwrap_or_default(),
            is_retry: self.is_retry,
            options: self.wire(timeout_ms),
            wait_for: Vec::new(),
        }
    }

    pub(super) fn delete_request(&self, bucket: &str, key: Bytes, timeout_ms: u32) -> DeleteRequest {
        DeleteRequest {
            bucket: bucket.to_owned(),
            key,
            context: self.context.clone(),
            intent: self.intent.into(),
            request_id: self.request_id.clone().unwrap_or_default(),
            is_retry: self.is_retry,
            options: self.wire(timeout_ms),
            wait_for: Vec::new(),
        }
    }

    /// The same options, with a request id if they had none.
    pub(super) fn identified(mut self) -> Self {
        self.request_id.get_or_insert_with(|| Bytes::copy_from_slice(&rand::random::<[u8; REQUEST_ID_BYTES]>()));
        self
    }

    pub(super) fn wire(&self, timeout_ms: u32) -> Option<v1::Options> {
        Some(v1::Options { r: self.r, w: self.w, timeout_ms })
    }
}

/// A time to live on the wire. It is rounded up, because 0 means for ever.
pub(super) fn ttl_ms(ttl: Duration) -> u64 {
    u64::try_from(ttl.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

/// A timeout or a wait on the wire. It is at least 1, because 0 means the default.
pub(super) fn time_ms(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX).max(1)
}

/// Refuses a message that no node would take. In a session, one such message would end the stream
/// for all calls.
pub(super) fn check_size(message: &impl Message) -> Result<(), KvError> {
    let bytes = message.encoded_len();
    if bytes <= FRAME_BYTES_MAX {
        return Ok(());
    }
    let message = format!("the request has {bytes} bytes; at most {FRAME_BYTES_MAX} are allowed");
    Err(KvError::from(v1::Error { code: ErrorCode::TooLarge.into(), message, ..v1::Error::default() }))
}

/// The timeout to send to a node if this side waits for `wait`. It is a little shorter, so that the
/// node's own account of what was missing arrives in time.
pub(super) fn node_timeout_ms(wait: Duration) -> u32 {
    let grace = (wait / 10).min(Duration::from_millis(50));
    time_ms(wait - grace)
}
