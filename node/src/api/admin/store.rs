//! What the admin port says about the store: the figures of the log, and the sizes of buckets.
//! Invariant: a reply fits into the 4 MiB that gRPC clients accept, however many buckets there are.
//! Not here: damaged keys, which core knows (`driftkv_wire::admin`).

use std::time::UNIX_EPOCH;

use driftkv_core::effect::Status;
use driftkv_proto::v1;
use driftkv_wire::admin::REPLY_BYTES_MAX;
use prost::Message;

use crate::store::monitor::Monitor;

/// How many buckets a reply names if the request does not say.
const BUCKETS_DEFAULT: u32 = 1_000;

/// The log's part of the status.
pub fn status(monitor: &Monitor, status: &Status) -> v1::StoreStatus {
    let stats = monitor.stats();
    let last_scrub = monitor.last_scrub().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    let folder = |(path, bytes): (std::path::PathBuf, u64)| v1::AsideFolder { path: path.display().to_string(), bytes };
    v1::StoreStatus {
        live_bytes: stats.live_bytes,
        garbage_bytes: stats.garbage_bytes,
        spare_bytes: stats.spare_bytes,
        compacted_bytes: stats.compacted_bytes,
        compacted_segments: stats.compacted_segments,
        scrubbed_bytes: stats.scrubbed_bytes,
        last_scrub_ms: last_scrub.map_or(0, |since| since.as_millis() as u64),
        damage_found: stats.damaged_live + stats.damaged_dead + stats.damaged_metadata,
        keys_damaged: status.keys_damaged,
        keys_lost: status.keys_lost,
        aside: monitor.aside().into_iter().map(folder).collect(),
    }
}

/// The `limit` largest buckets, as far as they fit into a reply. It blocks.
pub fn buckets(monitor: &Monitor, limit: u32) -> v1::BucketsReply {
    let found = monitor.buckets(if limit == 0 { BUCKETS_DEFAULT } else { limit } as usize);
    let (other_keys, other_bytes) = (found.other_keys, found.other_bytes);
    let (mut reply, mut bytes) = (v1::BucketsReply { buckets: Vec::new(), other_keys, other_bytes }, 0);
    for bucket in found.largest {
        let name = String::from_utf8_lossy(&bucket.name).into_owned();
        let size = v1::BucketSize { name, keys: bucket.keys, bytes: bucket.bytes };
        bytes += size.encoded_len();
        if bytes <= REPLY_BYTES_MAX {
            reply.buckets.push(size);
        } else {
            reply.other_keys += size.keys;
            reply.other_bytes += size.bytes;
        }
    }
    reply
}
