//! Many keys in one call, over a Session to each node that they go to.
//!
//! Invariants: each key is routed and retried by itself. The timeout begins anew with each result, so a call
//! may have any number of keys and a slow link, and still ends soon if the cluster is down.
//! Not here: when a key gets its turn (`nodes/batch`), and how long it waits behind the others (`nodes/attempt`).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};

use super::request::Write;
use super::{Bucket, owned, value_of};
use crate::nodes::{Batch, Turn};
use crate::v1::{Intent, ListRequest, ListedKey};
use crate::{Bytes, Error, KvError, MapUpdate};

/// How many keys of one call are under way at a time.
const IN_FLIGHT: usize = 64;

impl Bucket {
    /// Returns what [`Bucket::get`] would for each key, in their order.
    pub async fn get_many(
        &self,
        keys: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Vec<Result<Option<Bytes>, Error>> {
        let keys = Vec::from_iter(keys.into_iter().map(owned));
        let read = |key: Bytes, turn: Arc<Turn>| async move { self.in_batch(turn).read(&key).await };
        let inputs = Vec::from_iter(keys.iter().map(|key| (key.clone(), key.len())));
        let replies = side_by_side(inputs, self.timeout, read).await;
        keys.iter().zip(replies).map(|(key, reply)| value_of(key, reply?)).collect()
    }

    /// Puts each pair, and returns their results in order. This is no transaction, so some may fail while others
    /// succeed. A key that occurs several times gets its last value.
    pub async fn put_many(
        &self,
        pairs: impl IntoIterator<Item = (impl AsRef<[u8]>, impl Into<Bytes>)>,
    ) -> Vec<Result<(), Error>> {
        let pairs = Vec::from_iter(pairs.into_iter().map(|(key, value)| (owned(key), Some(value.into()))));
        self.write_many(pairs).await
    }

    /// Deletes the values of each key, and returns their results in order. This is no transaction either.
    pub async fn delete_many(&self, keys: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<Result<(), Error>> {
        let pairs = Vec::from_iter(keys.into_iter().map(|key| (owned(key), None)));
        self.write_many(pairs).await
    }

    async fn write_many(&self, pairs: Vec<(Bytes, Option<Bytes>)>) -> Vec<Result<(), Error>> {
        // Two puts of one key would race, and leave siblings.
        let last = HashMap::<Bytes, Option<Bytes>>::from_iter(pairs.iter().cloned());
        let (mut keys, mut inputs) = (Vec::new(), Vec::new());
        for (key, value) in last {
            let bytes = key.len() + value.as_ref().map_or(0, Bytes::len);
            keys.push(key.clone());
            inputs.push((Write::new(key, value, Intent::OverwriteAll), bytes));
        }
        let write = |write: Write, turn: Arc<Turn>| async move { self.in_batch(turn).write(write).await };
        let results = side_by_side(inputs, self.timeout, write).await;
        let results: HashMap<_, _> = keys.into_iter().zip(results).collect();
        pairs.iter().filter_map(|(key, _)| results.get(key)).map(|result| Ok(result.clone()?)).collect()
    }

    /// Deletes the values and maps whose keys begin with `prefix`, and returns their number. The empty prefix empties
    /// the bucket, except for its Redis keys. This is not atomic, and what is written meanwhile may stay.
    ///
    /// Errors: with `maybe_applied`, some of them may be gone. It is safe to call this again.
    pub async fn clear(&self, prefix: impl AsRef<[u8]>) -> Result<u64, Error> {
        let (mut request, mut count) = (ListRequest { with_maps: true, ..self.first_page(prefix) }, 0);
        loop {
            let page = self.page(&request).await.map_err(|error| after_changes(error, count > 0))?;
            let inputs = Vec::from_iter(page.keys.into_iter().map(|listed| (listed, 0)));
            let remove = |listed: ListedKey, turn: Arc<Turn>| async move { self.in_batch(turn).remove(listed).await };
            let results = side_by_side(inputs, self.timeout, remove).await;
            count += results.iter().filter(|result| result.is_ok()).count() as u64;
            let is_in_doubt = results.iter().any(|result| result.as_ref().is_err_and(|error| error.maybe_applied));
            if let Some(error) = results.into_iter().find_map(Result::err) {
                return Err(after_changes(error, count > 0 || is_in_doubt));
            }
            if page.next_page_token.is_empty() {
                return Ok(count);
            }
            request.page_token = page.next_page_token;
        }
    }

    async fn remove(&self, listed: ListedKey) -> Result<(), KvError> {
        if listed.is_map {
            return self.write_map(&listed.key, &MapUpdate::clear()).await.map(drop);
        }
        self.write(Write::new(listed.key, None, Intent::OverwriteAll)).await
    }
}

/// The error of a call whose other requests may have changed the store.
fn after_changes(error: KvError, has_changed: bool) -> Error {
    Error::Request(KvError { maybe_applied: error.maybe_applied || has_changed, ..error })
}

/// The results of `call` for all `inputs`, in their order. Each input comes with the bytes of its request.
async fn side_by_side<I, T, Call>(
    inputs: Vec<(I, usize)>,
    timeout: Duration,
    call: impl Fn(I, Arc<Turn>) -> Call,
) -> Vec<Result<T, KvError>>
where
    Call: Future<Output = Result<T, KvError>>,
{
    let batch = Batch::begin(timeout);
    let (batch, call) = (&batch, &call);
    let calls = inputs.into_iter().enumerate().map(move |(place, (input, bytes))| async move {
        // Order: the call begins after the wait for room, or that wait would use up its time.
        let turn = batch.turn(bytes).await;
        let result = call(input, Arc::clone(&turn)).await;
        turn.end(result.as_ref().err());
        (place, result)
    });
    let mut results: Vec<_> = stream::iter(calls).buffer_unordered(IN_FLIGHT).collect().await;
    results.sort_unstable_by_key(|(place, _)| *place);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::sleep;

    use super::{Arc, Duration, IN_FLIGHT, KvError, Turn, side_by_side};

    const SECOND: Duration = Duration::from_secs(1);
    const TIMEOUT: Duration = Duration::from_secs(5);

    /// The most that any key has lost of its timeout before its turn, if each takes a second and ends like this.
    async fn seconds_lost(outcome: Result<(), KvError>) -> u64 {
        let (longest, outcome) = (&Cell::new(0), &outcome);
        let call = |(), turn: Arc<Turn>| async move {
            longest.set(longest.get().max(turn.progress().elapsed().as_secs()));
            sleep(SECOND).await;
            outcome.clone()
        };
        side_by_side(vec![((), 0); 10 * IN_FLIGHT], TIMEOUT, call).await;
        longest.get()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_success_or_a_final_refusal_gives_the_later_keys_new_time() {
        assert_eq!(seconds_lost(Ok(())).await, 0);
        assert_eq!(seconds_lost(Err(KvError::invalid_argument("the key is empty"))).await, 0);
        assert_eq!(seconds_lost(Err(KvError::silence("n0", SECOND, false))).await, 9);
    }

    #[tokio::test(start_paused = true)]
    async fn large_requests_travel_alone_on_a_slow_link_and_together_on_a_fast_one() {
        let (slow, fast) = (SECOND, SECOND / 100);
        let cases = [
            (100, slow, IN_FLIGHT),
            (100_000, slow, 2),
            (1_000_000, slow, 1),
            (1_000_000, fast, 4),
            (8_000_000, fast, 1),
        ];
        for (bytes, time, expected) in cases {
            let (under_way, most) = (&Cell::new(0), &Cell::new(0));
            let call = |(), _: Arc<Turn>| async move {
                under_way.set(under_way.get() + 1);
                most.set(usize::max(most.get(), under_way.get()));
                sleep(time).await;
                under_way.set(under_way.get() - 1);
                Ok::<(), KvError>(())
            };
            side_by_side(vec![((), bytes); 2 * IN_FLIGHT], TIMEOUT, call).await;
            assert_eq!(most.get(), expected);
        }
    }
}
