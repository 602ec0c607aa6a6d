//! Read, merge, change and write, for a handle. It follows Dynamo (SOSP 2007) 4.4.
//!
//! Invariants: a write is made anew only after a definite refusal, so one call changes a
//! key at most once. A value that would have expired never becomes one that lives for ever.

use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep};

use super::request::Write;
use super::{Bucket, Ttl, owned};
use crate::error::only_value;
use crate::update::{PAUSE_FIRST, PAUSE_MAX, is_outrun};
use crate::v1::{GetReply, Intent, ReadMode, Sibling};
use crate::{BoxError, Bytes, Error, KvError};

impl Bucket {
    /// Replaces the value of a key with what `change` makes of it, and returns that. `None` stands for no value,
    /// so returning it deletes the key.
    ///
    /// Without a leader, what another client writes meanwhile stays as a sibling, unless the last write wins in the bucket.
    /// With a leader it is a conflict,
    /// and `change` is called again with the newer value. The key keeps its expiry, unless the handle has a time
    /// to live.
    ///
    /// Errors: [`Error::Siblings`] if the key has several values, which [`Bucket::update_merging`] resolves.
    /// After an error with `maybe_applied`, call this again only if it does no harm to make the change twice.
    pub async fn update(
        &self,
        key: impl AsRef<[u8]>,
        change: impl FnMut(Option<Bytes>) -> Result<Option<Bytes>, BoxError>,
    ) -> Result<Option<Bytes>, Error> {
        let key = owned(key);
        self.rounds(&key, change, |values| Err(Error::Siblings { key: key.clone(), values })).await
    }

    /// The same as [`Bucket::update`], but siblings go through `merge` first.
    ///
    /// A union of siblings returns what one of them has removed. For sets and counters, use [`Bucket::map`].
    pub async fn update_merging(
        &self,
        key: impl AsRef<[u8]>,
        change: impl FnMut(Option<Bytes>) -> Result<Option<Bytes>, BoxError>,
        mut merge: impl FnMut(Vec<Bytes>) -> Result<Bytes, BoxError>,
    ) -> Result<Option<Bytes>, Error> {
        self.rounds(&owned(key), change, |values| merge(values).map_err(Error::Aborted)).await
    }

    async fn rounds(
        &self,
        key: &Bytes,
        mut change: impl FnMut(Option<Bytes>) -> Result<Option<Bytes>, BoxError>,
        mut merge: impl FnMut(Vec<Bytes>) -> Result<Bytes, Error>,
    ) -> Result<Option<Bytes>, Error> {
        self.check_ttl()?;
        let (began, mut pause, mut conflict) = (Instant::now(), PAUSE_FIRST, None);
        loop {
            let read = self.read_newest(key, began).await.map_err(|error| clearer(error, conflict.take()))?;
            let old = match only_value(key, read.siblings.iter().map(|sibling| sibling.value.clone())) {
                Err(Error::Siblings { values, .. }) => Some(merge(values)?),
                one => one?,
            };
            let new = change(old).map_err(Error::Aborted)?;
            let writer =
                Self { ttl: self.ttl.or_else(|| rest(&read.siblings, SystemTime::now())), ..self.since(began) };
            let Some(write) = replacing(key, new.clone(), read) else { return Ok(None) };
            match writer.write(write).await {
                Ok(()) => return Ok(new),
                // The pause must leave time for another read and write.
                Err(error) if is_outrun(&error) && pause * 2 < self.since(began).timeout => conflict = Some(error),
                Err(error) => return Err(clearer(error, conflict).into()),
            }
            sleep(pause.mul_f64(rand::random())).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Reads linearizably if the cluster has a leader. A client learns that from its first reply.
    async fn read_newest(&self, key: &Bytes, began: Instant) -> Result<GetReply, KvError> {
        if !self.nodes.has_leader() {
            let read = self.since(began).read(key).await?;
            if read.by.is_none() || self.mode != ReadMode::Eventual {
                return Ok(read);
            }
        }
        self.since(began).with_read_mode(ReadMode::Linearizable).read(key).await
    }
}

/// The write that replaces what `read` has shown, and nothing else. `None` if there is nothing to do.
fn replacing(key: &Bytes, value: Option<Bytes>, read: GetReply) -> Option<Write> {
    match (read.siblings.is_empty(), value) {
        (true, None) => None,
        // A leader lets a put without a context replace whatever was written since.
        (true, value) if read.by.is_some() => Some(Write::new(key.clone(), value, Intent::CreateOnly)),
        (_, value) => Some(Write::covering(key.clone(), value, read.context)),
    }
}

/// The time until the last of `siblings` expires. `None` if there are none.
fn rest(siblings: &[Sibling], now: SystemTime) -> Option<Ttl> {
    if siblings.iter().any(|sibling| sibling.expires_at_ms == 0) {
        return Some(Ttl::Forever);
    }
    let end = Duration::from_millis(siblings.iter().map(|sibling| sibling.expires_at_ms).max()?);
    let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Some(Ttl::For(end.saturating_sub(now).max(Duration::from_millis(1))))
}

/// A last round that runs out of time says less than the conflict before it.
fn clearer(error: KvError, conflict: Option<KvError>) -> KvError {
    conflict.filter(|_| error.is_silence() && !error.maybe_applied).unwrap_or(error)
}

#[cfg(test)]
mod tests {
    use super::{Duration, Sibling, SystemTime, Ttl, rest};

    #[test]
    fn the_latest_expiry_is_kept_and_a_past_one_does_not_become_for_ever() {
        let of = |ends: &[u64]| {
            let siblings = ends.iter().map(|end| Sibling { expires_at_ms: *end, ..Sibling::default() });
            rest(&Vec::from_iter(siblings), SystemTime::UNIX_EPOCH + Duration::from_millis(100))
        };
        assert_eq!(of(&[]), None);
        assert_eq!(of(&[150, 0]), Some(Ttl::Forever));
        assert_eq!(of(&[170, 150]), Some(Ttl::For(Duration::from_millis(70))));
        assert_eq!(of(&[100, 40]), Some(Ttl::For(Duration::from_millis(1))));
    }
}
