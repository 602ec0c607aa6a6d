//! The keys of the Redis API, as far as the other APIs reach them: reading one, and writing a whole one.
//!
//! Invariant: the map that a node of an older release returns instead is never taken for a Redis key.
//! Not here: the commands of Redis, which have a port of their own.

use bytes::Bytes;
use tonic::Code;

use super::{Client, GetOptions, PutOptions};
use crate::NameRange;
use crate::error::KvError;
use crate::v1::{self, ErrorCode, MapReply, RedisImport, RedisType, UpdateRequest};

/// How a node that does not know the field `redis` begins its refusal of the update that is left.
const NO_CHANGES: &str = "changes: there are 0";

impl Client {
    /// Returns the type and the entries of a key of the Redis API. A missing key has neither.
    pub async fn get_redis(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        options: GetOptions,
    ) -> Result<MapReply, KvError> {
        let reply = self.get_entries(bucket, key.into(), true, &NameRange::new(), options).await?;
        let is_map = reply.redis_type() == RedisType::Unspecified && !reply.entries.is_empty();
        if is_map { Err(without_redis()) } else { Ok(reply) }
    }

    /// Writes a whole key of the Redis API. `was_kept` in the reply says that a key was there, and stays as it is.
    /// After a retry, that may be the key of an earlier attempt.
    ///
    /// Errors as for [`Client::update_map`]. It is safe to repeat the call.
    pub async fn import_redis(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        import: RedisImport,
        options: PutOptions,
    ) -> Result<MapReply, KvError> {
        let options = options.identified();
        let update = super::MapUpdate::new().request(bucket, key.into(), &options, None)?;
        let reply = self.send_update(UpdateRequest { redis: Some(import), ..update }, &options).await;
        reply.map_err(|error| match error.code == ErrorCode::InvalidArgument && error.message.contains(NO_CHANGES) {
            true => KvError { maybe_applied: error.maybe_applied, ..without_redis() },
            false => error,
        })
    }

    /// Deletes a key of the Redis API, as `DEL` does.
    ///
    /// Errors as for [`Client::import_redis`].
    pub async fn delete_redis(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<MapReply, KvError> {
        self.import_redis(bucket, key, RedisImport { overwrites: true, ..RedisImport::default() }, options).await
    }
}

/// What a node of a release without the Redis API would say if it could.
fn without_redis() -> KvError {
    let message = "this node runs a release that has no Redis API; upgrade all nodes of the cluster".to_owned();
    let error = v1::Error { code: ErrorCode::NotReady.into(), message, ..v1::Error::default() };
    KvError { grpc: Code::Unimplemented, ..error.into() }
}
