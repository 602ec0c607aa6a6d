//! Many keys in one call, over a Session to each node that they go to.
//!
//! Invariants: each key is routed and retried by itself. All of them share the timeout of the call.

use std::collections::HashMap;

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
        let (began, keys) = (Instant::now(), Vec::from_iter(keys.into_iter().map(owned)));
        side_by_side(keys, |key| async move { self.since(began).value(key, Via::Session).await }).await
    }

    /// Puts each pair, and returns their results in order. This is no transaction, so some may fail while others
    /// succeed. A key that occurs several times gets its last value.
    pub async fn put_many(
        &self,
        pairs: impl IntoIterator<Item = (impl AsRef<[u8]>, impl Into<Bytes>)>,
    ) -> Vec<Result<(), Error>> {
        let pairs: Vec<(Bytes, Bytes)> = pairs.into_iter().map(|(key, value)| (owned(key), value.into())).collect();
        // Two puts of one key would race, and leave siblings.
        let (began, last) = (Instant::now(), HashMap::<Bytes, Bytes>::from_iter(pairs.iter().cloned()));
        let put = |(key, value): (Bytes, Bytes)| async move {
            let write = Write::new(key.clone(), Some(value), Intent::OverwriteAll);
            (key, self.since(began).write(write, Via::Session).await)
        };
        let results: HashMap<_, _> = side_by_side(Vec::from_iter(last), put).await.into_iter().collect();
        pairs.iter().filter_map(|(key, _)| results.get(key)).map(|result| Ok(result.clone()?)).collect()
    }
}

/// The results of `call` for all `inputs`, in their order. A slow call holds up no other.
async fn side_by_side<I, Call: Future>(inputs: Vec<I>, call: impl Fn(I) -> Call) -> Vec<Call::Output> {
    let calls = inputs.into_iter().enumerate().map(|(place, input)| {
        let call = call(input);
        async move { (place, call.await) }
    });
    let mut results: Vec<_> = stream::iter(calls).buffer_unordered(IN_FLIGHT).collect().await;
    results.sort_unstable_by_key(|(place, _)| *place);
    results.into_iter().map(|(_, result)| result).collect()
}
