//! Many keys in one call, over a Session to each node that they go to.
//!
//! Invariants: each key is routed and retried by itself. The timeout begins anew with each success, so a call
//! may have any number of keys, and still ends soon if the cluster is down.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use futures_util::{StreamExt, stream};
use tokio::time::Instant;

use super::request::{Via, Write};
use super::{Bucket, owned};
use crate::v1::Intent;
use crate::{Bytes, Error};

/// How many keys of one call are under way at a time.
const IN_FLIGHT: usize = 64;

impl Bucket {
    /// Returns what [`Bucket::get`] would for each key, in their order.
    pub async fn get_many(
        &self,
        keys: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Vec<Result<Option<Bytes>, Error>> {
        let keys = Vec::from_iter(keys.into_iter().map(owned));
        side_by_side(keys, |key, progress| async move { self.since(progress).value(key, Via::Session).await }).await
    }

    /// Puts each pair, and returns their results in order. This is no transaction, so some may fail while others
    /// succeed. A key that occurs several times gets its last value.
    pub async fn put_many(
        &self,
        pairs: impl IntoIterator<Item = (impl AsRef<[u8]>, impl Into<Bytes>)>,
    ) -> Vec<Result<(), Error>> {
        let pairs: Vec<(Bytes, Bytes)> = pairs.into_iter().map(|(key, value)| (owned(key), value.into())).collect();
        // Two puts of one key would race, and leave siblings.
        let last = Vec::from_iter(HashMap::<Bytes, Bytes>::from_iter(pairs.iter().cloned()));
        let put = |(key, value): (Bytes, Bytes), progress| async move {
            self.since(progress).write(Write::new(key, Some(value), Intent::OverwriteAll), Via::Session).await
        };
        let results = side_by_side(last.clone(), put).await;
        let results: HashMap<_, _> = last.into_iter().map(|(key, _)| key).zip(results).collect();
        pairs.iter().filter_map(|(key, _)| results.get(key)).map(|result| Ok(result.clone()?)).collect()
    }
}

/// The results of `call` for all `inputs`, in their order. A slow call holds up no other.
///
/// Each call is told when the last one has succeeded, or else when the first one began.
async fn side_by_side<I, T, E, Call>(inputs: Vec<I>, call: impl Fn(I, Instant) -> Call) -> Vec<Result<T, E>>
where
    Call: Future<Output = Result<T, E>>,
{
    let progress = Mutex::new(Instant::now());
    let progress = &|| progress.lock().unwrap_or_else(PoisonError::into_inner);
    let calls = inputs.into_iter().enumerate().map(|(place, input)| {
        let call = call(input, *progress());
        async move { (place, call.await.inspect(|_| *progress() = Instant::now())) }
    });
    let mut results: Vec<_> = stream::iter(calls).buffer_unordered(IN_FLIGHT).collect().await;
    results.sort_unstable_by_key(|(place, _)| *place);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{IN_FLIGHT, Instant, side_by_side};

    #[tokio::test(start_paused = true)]
    async fn only_a_success_gives_the_later_keys_new_time() {
        let seconds_used = async |outcome: Result<(), ()>| {
            let longest = &std::cell::Cell::new(0);
            let call = |(), progress: Instant| async move {
                longest.set(longest.get().max(progress.elapsed().as_secs()));
                tokio::time::sleep(Duration::from_secs(1)).await;
                outcome
            };
            side_by_side(vec![(); 10 * IN_FLIGHT], call).await;
            longest.get()
        };
        assert_eq!(seconds_used(Ok(())).await, 0);
        assert_eq!(seconds_used(Err(())).await, 9);
    }
}
