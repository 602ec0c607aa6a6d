//! Counts the Redis commands that were refused because their database does not allow them, for `/metrics` and `Status`.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use driftkv_core::redis::Allowance;
use driftkv_proto::v1;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

/// The counts of each database and allowance.
#[derive(Debug, Default)]
pub struct RedisRefusals {
    pub(super) family: Family<[(&'static str, String); 2], Counter>,
    /// A family cannot be read by the program, so this has its members once more.
    counters: Mutex<BTreeMap<(u32, Allowance), Counter>>,
}

impl RedisRefusals {
    /// Lets a count begin at 0, so that an alert sees the first refusal.
    pub fn expect_refusals(&self, database: u32, allowance: Allowance) {
        self.counter(database, allowance);
    }

    /// Counts one.
    pub fn refused(&self, database: u32, allowance: Allowance) {
        self.counter(database, allowance).inc();
    }

    /// The counts above 0.
    pub fn status(&self) -> Vec<v1::RedisRefusals> {
        let counters = self.counters.lock().unwrap_or_else(PoisonError::into_inner);
        let status = |(&(database, allowance), counter): (&(u32, Allowance), &Counter)| v1::RedisRefusals {
            database,
            allowance: allowance.to_string(),
            count: counter.get(),
        };
        counters.iter().map(status).filter(|refusals| refusals.count > 0).collect()
    }

    fn counter(&self, database: u32, allowance: Allowance) -> Counter {
        let labels = || [("database", database.to_string()), ("allowance", allowance.to_string())];
        let mut counters = self.counters.lock().unwrap_or_else(PoisonError::into_inner);
        counters.entry((database, allowance)).or_insert_with(|| self.family.get_or_create_owned(&labels())).clone()
    }
}
