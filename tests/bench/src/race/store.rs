//! What a store under load can do. Its three nodes hold every key, and a put is acknowledged once
//! two of them have synced it.

use std::future::Future;

use bytes::Bytes;

/// Three nodes of one store, with a connection to each.
pub trait Store: Send + Sync + 'static {
    /// How the store is set up, for people who compare.
    fn settings(&self) -> String;

    /// The processes of its nodes.
    fn pids(&self) -> Vec<u32>;

    /// Replaces the value of a key. Nobody else writes this key meanwhile.
    fn put(&self, key: u64, value: Bytes) -> impl Future<Output = Result<(), String>> + Send;

    /// Reads a key that has a value. The answer has every put that was acknowledged before.
    fn get(&self, key: u64) -> impl Future<Output = Result<(), String>> + Send;
}

/// The text of a key, which has the same length for every key.
pub fn name(key: u64) -> String {
    format!("key-{key:010}")
}

/// An error for a read that found nothing.
pub fn missing(key: u64) -> String {
    format!("{} has no value", name(key))
}
