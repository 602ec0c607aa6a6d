//! The half-sent requests of one port. If they need too much memory, those that lag most are dropped.
//!
//! A request keeps up if it grows by a tenth of its size in each second. Otherwise it lags more and
//! more. So a request that stalls, or that trickles to look alive, goes before one that is being sent.
//! Invariant: the parts cost no more than the room has, unless there is only one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use bytes::BytesMut;
use tokio::time::Instant;

/// What a waiting call costs besides its bytes: its headers, its task and the buffer of gRPC.
const CALL_BYTES: usize = 16 << 10;
/// The time in which a request must send as much as it has, to keep up.
const PACE: Duration = Duration::from_secs(10);

/// The place of one part. Tickets are ordered from the one that lags most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    kept_up_until: Instant,
    number: u64,
}

/// Where parts of requests wait. Clones share it.
#[derive(Clone)]
pub struct Room(Arc<Mutex<Parts>>);

struct Parts {
    /// Each part, with the task that reads its call.
    waiting: BTreeMap<Ticket, (BytesMut, Waker)>,
    bytes: usize,
    bytes_max: usize,
    tickets: u64,
}

impl Room {
    /// A room for `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Room {
        Room(Arc::new(Mutex::new(Parts { waiting: BTreeMap::new(), bytes: 0, bytes_max, tickets: 0 })))
    }

    /// Keeps `part`, which has `grown` by so many bytes since it `waited` here. If it is dropped, `reader` is woken.
    pub fn enter(&self, part: BytesMut, waited: Option<Ticket>, grown: usize, reader: &Waker) -> Ticket {
        let (now, earned) = (Instant::now(), PACE.mul_f64(grown as f64 / cost(&part) as f64));
        let kept_up_until = waited.map_or(now, |waited| now.min(waited.kept_up_until + earned));
        let mut parts = self.lock();
        parts.tickets += 1;
        let ticket = Ticket { kept_up_until, number: parts.tickets };
        parts.bytes += cost(&part);
        parts.waiting.insert(ticket, (part, reader.clone()));
        while parts.bytes > parts.bytes_max
            && parts.waiting.len() > 1
            && let Some((_, (part, reader))) = parts.waiting.pop_first()
        {
            parts.bytes -= cost(&part);
            reader.wake();
        }
        ticket
    }

    /// Returns the part, or `None` if it was dropped.
    pub fn leave(&self, ticket: Ticket) -> Option<BytesMut> {
        let mut parts = self.lock();
        let (part, _) = parts.waiting.remove(&ticket)?;
        parts.bytes -= cost(&part);
        Some(part)
    }

    fn lock(&self) -> MutexGuard<'_, Parts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn cost(part: &BytesMut) -> usize {
    CALL_BYTES + part.len()
}
