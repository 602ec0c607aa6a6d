//! One attempt to connect to a name. Its IP addresses race (`crate::dial`).
//!
//! While none answers, further rounds join the race. They may find that the name has new addresses, or that a
//! balancer chooses another node. The earlier rounds go on, because they may only be slow.
//!
//! Invariant: the first connection that answers wins, and all others are closed.

use std::time::Duration;

use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::Code;

use super::Connection;
use crate::client::Connector;
use crate::dial::{first_success, race};
use crate::error::KvError;

const ROUND_PAUSE_FIRST: Duration = Duration::from_secs(1);
const ROUND_PAUSE: Duration = Duration::from_secs(2);

pub(super) async fn connect(connector: Connector, address: String) -> Result<Connection, KvError> {
    let limit = connector.link_connect_timeout();
    let outcome = timeout(limit, rounds(|| round(connector.clone(), address.clone()))).await;
    outcome.unwrap_or_else(|_| Err(failure(&address, &format!("no connection opened in {} ms", limit.as_millis()))))
}

/// The error of a request that has never left.
pub(super) fn failure(address: &str, why: &str) -> KvError {
    KvError::no_answer(Code::Unavailable, format!("{address}: {why}"), false)
}

/// Begins rounds until one succeeds, or all that have begun have failed.
async fn rounds<T, Round>(begin: impl Fn() -> Round) -> Result<T, KvError>
where
    T: Send + 'static,
    Round: Future<Output = Result<T, KvError>> + Send + 'static,
{
    let (mut tasks, mut pause) = (JoinSet::new(), ROUND_PAUSE_FIRST);
    loop {
        tasks.spawn(begin());
        let mut last = None;
        if let Ok(opened) = timeout(pause, first_success(&mut tasks, |error| last = Some(error))).await {
            return opened.map(Ok).or(last.map(Err)).unwrap_or_else(no_address);
        }
        pause = ROUND_PAUSE;
    }
}

async fn round(connector: Connector, address: String) -> Result<Connection, KvError> {
    let authority = connector.authority(&address)?;
    let targets = lookup_host(authority).await.map_err(|error| failure(&address, &error.to_string()))?;
    let openings = Vec::from_iter(targets.map(|target| Connection::open(connector.clone(), address.clone(), target)));
    race(openings, |_| false).await.unwrap_or_else(no_address)
}

fn no_address<T>() -> Result<T, KvError> {
    Err(KvError::no_answer(Code::Unavailable, "no IP address could be tried", false))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use tokio::time::sleep;

    use super::{KvError, failure, race, rounds};

    const SILENT_MS: u64 = 3_600_000;

    async fn opens(after_ms: u64, name: &'static str) -> Result<&'static str, KvError> {
        sleep(Duration::from_millis(after_ms)).await;
        if name == "refused" { Err(failure("kv:7400", name)) } else { Ok(name) }
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_that_is_silent_or_refuses_holds_up_no_other_and_a_slow_one_goes_on() {
        let race = |openings| race(openings, |_| false);
        assert_eq!(race(vec![opens(100, "first"), opens(0, "second")]).await, Some(Ok("first")));
        assert_eq!(
            race(vec![opens(SILENT_MS, "first"), opens(0, "refused"), opens(0, "third")]).await,
            Some(Ok("third"))
        );
        assert_eq!(race(vec![opens(3_000, "first"), opens(0, "refused")]).await, Some(Ok("first")));
        assert_eq!(
            race(vec![opens(0, "refused"), opens(0, "refused")]).await,
            Some(Err(failure("kv:7400", "refused")))
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_round_is_overtaken_and_a_slow_one_goes_on() {
        for (first_ms, later_ms, winner) in [(SILENT_MS, 10, "later"), (8_000, 8_000, "first")] {
            let is_first = Cell::new(true);
            let begin = || if is_first.replace(false) { opens(first_ms, "first") } else { opens(later_ms, "later") };
            assert_eq!(rounds(begin).await, Ok(winner));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_ends_the_attempt_to_connect() {
        assert_eq!(rounds(|| opens(0, "refused")).await, Err(failure("kv:7400", "refused")));
    }
}
