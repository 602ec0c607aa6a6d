//! The half-sent requests of one port. If they need too much memory, the user who has most loses those that lag most.
//!
//! A request keeps up if it grows by a tenth of its size in each second. Otherwise it lags more and
//! more. So a request that stalls, or that trickles to look alive, goes before one that is being sent.
//! Invariant: the parts cost no more than the budget has, unless there is only one.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use bytes::BytesMut;
use tokio::time::Instant;

use crate::fairness::UserName;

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
pub struct BufferBudget(Arc<Mutex<Parts>>);

#[derive(Default)]
struct OfUser {
    /// Each part, with the task that reads its call.
    waiting: BTreeMap<Ticket, (BytesMut, Waker)>,
    bytes: usize,
}

struct Parts {
    users: BTreeMap<UserName, OfUser>,
    bytes: usize,
    bytes_max: usize,
    tickets: u64,
}

impl BufferBudget {
    /// A budget of `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> BufferBudget {
        BufferBudget(Arc::new(Mutex::new(Parts { users: BTreeMap::new(), bytes: 0, bytes_max, tickets: 0 })))
    }

    /// Keeps `part`, which has `grown` by so many bytes since it `waited` here. If it is dropped, `reader` is woken.
    pub fn enter(
        &self,
        user: &UserName,
        part: BytesMut,
        waited: Option<Ticket>,
        grown: usize,
        reader: &Waker,
    ) -> Ticket {
        let (now, earned) = (Instant::now(), PACE.mul_f64(grown as f64 / cost(&part) as f64));
        let kept_up_until = waited.map_or(now, |waited| now.min(waited.kept_up_until + earned));
        let mut parts = self.lock();
        parts.tickets += 1;
        let ticket = Ticket { kept_up_until, number: parts.tickets };
        parts.bytes += cost(&part);
        let own = parts.users.entry(Arc::clone(user)).or_default();
        own.bytes += cost(&part);
        own.waiting.insert(ticket, (part, reader.clone()));
        while parts.bytes > parts.bytes_max
            && let Some((user, slowest)) = parts.next_to_drop()
        {
            parts.remove(&user, slowest).into_iter().for_each(|(_, reader)| reader.wake());
        }
        ticket
    }

    /// Returns the part, or `None` if it was dropped.
    pub fn leave(&self, user: &str, ticket: Ticket) -> Option<BytesMut> {
        self.lock().remove(user, ticket).map(|(part, _)| part)
    }

    fn lock(&self) -> MutexGuard<'_, Parts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Parts {
    fn next_to_drop(&self) -> Option<(UserName, Ticket)> {
        let (user, parts) = self.users.iter().max_by_key(|(_, parts)| parts.bytes)?;
        let slowest = parts.waiting.keys().next().filter(|_| self.users.len() > 1 || parts.waiting.len() > 1)?;
        Some((Arc::clone(user), *slowest))
    }

    fn remove(&mut self, user: &str, ticket: Ticket) -> Option<(BytesMut, Waker)> {
        let own = self.users.get_mut(user)?;
        let (part, reader) = own.waiting.remove(&ticket)?;
        own.bytes -= cost(&part);
        self.bytes -= cost(&part);
        if own.waiting.is_empty() {
            self.users.remove(user);
        }
        Some((part, reader))
    }
}

fn cost(part: &BytesMut) -> usize {
    CALL_BYTES + part.len()
}
