//! Counts by name the commands that the Redis API has refused and the limits that they have met, and logs them.
//! Invariants: the names are constants of the program. Each is logged at most once a minute, and a probe only once.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use driftkv_proto::v1::{self, RedisErrorReason as Reason};
use driftkv_user_io::shell::one_line;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;

use super::Labels;

const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The counts of each reason and name.
#[derive(Debug, Default)]
pub struct RedisErrors {
    pub(super) family: Family<Labels<2>, Counter>,
    seen: Mutex<BTreeMap<(Reason, &'static str), Seen>>,
}

#[derive(Debug)]
struct Seen {
    count: Counter,
    last: Instant,
    logged: Instant,
}

impl RedisErrors {
    /// Counts an `error` that a client of this database has got.
    pub fn record(&self, reason: Reason, name: &'static str, database: u32, error: &str) {
        let Some(count) = self.count(reason, name, Instant::now()) else { return };
        match reason {
            Reason::Probe => tracing::info!(name, "a Redis client has probed for a command that driftkv lacks"),
            // The word may be anything, also a password.
            Reason::Unknown => tracing::warn!(count, database, "a Redis client has sent a word that is no command"),
            _ => tracing::warn!(name, count, database, "a Redis command was refused: {}", one_line(error)),
        }
    }

    /// Returns the new count if it is time to log it.
    fn count(&self, reason: Reason, name: &'static str, now: Instant) -> Option<u64> {
        let mut all = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let seen = all.entry((reason, name)).or_insert_with(|| {
            let count = self.family.get_or_create_owned(&[("reason", reason.label()), ("name", name)]);
            Seen { count, last: now, logged: now }
        });
        let count = seen.count.inc() + 1;
        let is_due = count == 1 || (reason != Reason::Probe && now >= seen.logged + LOG_INTERVAL);
        (seen.last, seen.logged) = (now, if is_due { now } else { seen.logged });
        is_due.then_some(count)
    }

    /// All counts, for `Status`.
    pub fn status(&self) -> Vec<v1::RedisErrors> {
        let status = |(&(reason, name), seen): (&(Reason, &str), &Seen)| v1::RedisErrors {
            reason: reason.into(),
            name: name.to_owned(),
            count: seen.count.get(),
            age_ms: seen.last.elapsed().as_millis() as u64,
        };
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).iter().map(status).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_logged_once_a_minute_and_a_probe_once() {
        let (errors, began) = (RedisErrors::default(), Instant::now());
        let logged = |reason| [0, 59, 60, 61].map(|at| errors.count(reason, "a", began + Duration::from_secs(at)));
        assert_eq!(logged(Reason::Limit), [Some(1), None, Some(3), None]);
        assert_eq!(logged(Reason::Probe), [Some(1), None, None, None]);
    }
}
