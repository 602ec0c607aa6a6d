//! The audit log, which is the log lines with the target `driftkv::audit`, and the count of refusals.
//!
//! Invariants: no line has a key, a value or a token. What a caller has chosen is cut short and quoted. At most
//! [`LINES_MAX`] refusals a second are logged, and all are counted.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::lock;
use super::rules::Holder;

const LINES_MAX: u32 = 10;
const QUOTED_BYTES_MAX: usize = 128;

/// Why a caller was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// TLS was not agreed on, or a peer's certificate is bad.
    Handshake,
    /// It came without TLS.
    ClearText,
    /// It sent no token.
    NoToken,
    /// Its token is unknown or revoked.
    UnknownToken,
    /// Its user may not do this.
    NoRight,
}

const REASONS: [&str; 5] = ["handshake", "clear_text", "no_token", "unknown_token", "no_right"];

#[derive(Default)]
pub(super) struct Audit {
    refusals: [AtomicU64; REASONS.len()],
    /// When the current second began, and how many refusals were logged in it.
    logged: Mutex<Option<(Instant, u32)>>,
}

/// Who did what.
pub(super) struct Line<'a> {
    pub(super) address: SocketAddr,
    pub(super) call: &'a str,
    pub(super) holder: Option<&'a Holder>,
    pub(super) bucket: Option<&'a [u8]>,
}

impl<'a> Line<'a> {
    pub(super) fn of(address: SocketAddr, call: &'a str) -> Line<'a> {
        Line { address, call, holder: None, bucket: None }
    }

    pub(super) fn allowed(&self) {
        self.write("allowed", None);
    }

    /// The token is valid. Whether its user may make this request is decided later.
    pub(super) fn authenticated(&self) {
        self.write("authenticated", None);
    }

    fn write(&self, outcome: &str, why: Option<&str>) {
        let (user, token) = match self.holder {
            None => (None, None),
            // No user can have this name.
            Some(Holder::Admin) => (Some("(admin)"), None),
            Some(Holder::User { user, number, .. }) => (Some(user.name.as_str()), Some(*number)),
        };
        let (address, call, bucket) = (self.address, short(self.call.as_bytes()), self.bucket.map(short));
        tracing::info!(target: "driftkv::audit", %address, user, token, call, bucket, outcome, why, "audit");
    }
}

impl Audit {
    pub(super) fn refused(&self, reason: Reason, line: &Line<'_>, why: &str) {
        let Some((count, outcome)) = self.refusals.iter().zip(REASONS).nth(reason as usize) else { return };
        count.fetch_add(1, Ordering::Relaxed);
        if self.may_log(Instant::now()) {
            line.write(outcome, Some(why));
        }
    }

    fn may_log(&self, now: Instant) -> bool {
        let mut logged = lock(&self.logged);
        logged.take_if(|(began, _)| now.duration_since(*began) >= Duration::from_secs(1));
        let (_, count) = logged.get_or_insert((now, 0));
        *count = count.saturating_add(1);
        *count <= LINES_MAX
    }

    pub(super) fn refusals(&self) -> Vec<(&'static str, u64)> {
        REASONS.into_iter().zip(self.refusals.iter().map(|count| count.load(Ordering::Relaxed))).collect()
    }
}

/// The beginning of what a caller has sent, as text.
pub(super) fn short(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.get(..QUOTED_BYTES_MAX).unwrap_or(bytes)).into_owned()
}

#[cfg(test)]
mod tests {
    use super::{Audit, Duration, Instant};

    #[test]
    fn ten_refusals_a_second_are_logged() {
        let (audit, began) = (Audit::default(), Instant::now());
        let logged = (0..300).filter(|nth| audit.may_log(began + Duration::from_millis(nth * 10)));
        assert_eq!(logged.count(), 30);
    }
}
