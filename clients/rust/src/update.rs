//! Read, merge, write: the way to change a value that loses no write of another client.
//! Follows Dynamo (SOSP 2007) 4.4: the application merges the siblings, and its write carries the
//! context of its read.
//!
//! Invariant: a write is made anew only after a definite refusal. So one call changes a
//! key at most once.
//! Not here: repeating one write at other nodes (`Client`).

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::v1::{ErrorCode, GetReply, Intent, PutReply, ReadMode};
use crate::{Bytes, Client, GetOptions, KvError, PutOptions, TIMEOUT_DEFAULT};

pub(crate) const PAUSE_FIRST: Duration = Duration::from_millis(10);
pub(crate) const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Options of an [`update`].
#[derive(Clone, Copy, Debug)]
pub struct UpdateOptions {
    r: u32,
    w: u32,
    timeout: Duration,
}

impl Default for UpdateOptions {
    fn default() -> Self {
        Self { r: 0, w: 0, timeout: TIMEOUT_DEFAULT }
    }
}

impl UpdateOptions {
    /// Reads `r` replicas instead of the default.
    pub fn with_r(self, r: u32) -> Self {
        Self { r, ..self }
    }

    /// Waits for `w` replicas instead of the default.
    pub fn with_w(self, w: u32) -> Self {
        Self { w, ..self }
    }

    /// Lets all reads and writes together take this long instead of [`TIMEOUT_DEFAULT`].
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }
}

/// Replaces the values of a key with what `merge` makes of them.
///
/// `merge` gets all live siblings, or none if the key has no value. Without a leader it is called
/// once, and what another client writes meanwhile stays as a sibling for the next update. With a
/// leader such a write is a conflict, and `merge` is called again with the newer value.
///
/// A union of siblings returns what one of them has removed. For sets and counters, use
/// [`Client::update_map`] instead.
///
/// The new value lives as long as any that `client` puts. See [`Client::with_ttl`].
///
/// Errors: those of `merge`, after which nothing was written, and those of a get or put. If others
/// came first until the time was over, the code is `Conflict` or `AlreadyExists`. After an error
/// with `maybe_applied`, call this again only if it does no harm to make the change twice.
pub async fn update<V: Into<Bytes>, E: From<KvError>>(
    client: &Client,
    bucket: &str,
    key: impl Into<Bytes>,
    options: UpdateOptions,
    mut merge: impl FnMut(&[Bytes]) -> Result<V, E>,
) -> Result<PutReply, E> {
    let (key, began) = (key.into(), Instant::now());
    let left = || options.timeout.saturating_sub(began.elapsed());
    let (mut mode, mut pause) = (ReadMode::Eventual, PAUSE_FIRST);
    loop {
        let read = client.get(bucket, key.clone(), GetOptions { mode, r: options.r, timeout: Some(left()) }).await?;
        let siblings: Vec<Bytes> = read.siblings.iter().map(|sibling| sibling.value.clone()).collect();
        let value: Bytes = merge(&siblings)?.into();
        let put = PutOptions { w: options.w, timeout: Some(left()), ..replacing(read) };
        match client.put(bucket, key.clone(), value, put).await {
            // The pause must leave time for another read and write.
            Err(error) if is_outrun(&error) && pause * 2 < left() => {}
            outcome => return Ok(outcome?),
        }
        sleep(pause.mul_f64(rand::random())).await;
        // Only a cluster with a leader refuses such a write, and the node that was read may lag.
        (mode, pause) = (ReadMode::Linearizable, (pause * 2).min(PAUSE_MAX));
    }
}

/// The options of a put that replaces what `read` has shown, and nothing else.
fn replacing(read: GetReply) -> PutOptions {
    let has_leader = read.by.is_some();
    // A leader lets a put without a context replace whatever was written since.
    if has_leader && read.siblings.is_empty() {
        return PutOptions { intent: Intent::CreateOnly, ..PutOptions::default() };
    }
    PutOptions { context: read.context, ..PutOptions::default() }
}

/// Whether another write came first, and ours was certainly not applied.
pub(crate) fn is_outrun(error: &KvError) -> bool {
    matches!(error.code, ErrorCode::Conflict | ErrorCode::AlreadyExists) && !error.maybe_applied
}

#[cfg(test)]
mod tests {
    use super::{ErrorCode, KvError, is_outrun};
    use crate::v1;

    #[test]
    fn a_write_that_may_have_been_applied_is_never_made_anew() {
        let error = |code: ErrorCode, maybe_applied| {
            KvError::from(v1::Error { code: code.into(), maybe_applied, ..v1::Error::default() })
        };
        for code in [ErrorCode::Conflict, ErrorCode::AlreadyExists] {
            assert!(is_outrun(&error(code, false)));
            assert!(!is_outrun(&error(code, true)));
        }
        assert!(!is_outrun(&error(ErrorCode::TooLarge, false)));
    }
}
