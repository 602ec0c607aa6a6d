//! Divides a node among its users, so that none of them can starve the others. See `docs/limits.md`.
//!
//! - `clients`: connections, and the memory that they make the node hold
//! - `shares`: requests in flight, their bytes, and streams
//! - `turns`: work that waits, such as listings
//!
//! Invariant: each user is sure of a share, and may have more while no other needs it.
//! Not here: what users may store, which core limits, and half-sent requests (`api/request_budget`).

mod clients;
mod shares;
#[cfg(test)]
mod tests;
mod turns;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use clients::{Client, Clients, ReplyReservation, Unread, WINDOW_BYTES};
pub use shares::{Lease, Shares};
pub use turns::FairSemaphore;

/// The name of a user. The administrator and all callers without a token share the empty one.
pub type UserName = Arc<str>;

/// A caller of a secured node.
#[derive(Clone, Debug, Default)]
pub struct Tenant {
    /// Whose share it uses.
    pub user: UserName,
    /// How many users the node has.
    pub user_count: usize,
}

/// How messages call a user.
pub fn named(user: &str) -> String {
    if user.is_empty() { "this caller".to_owned() } else { format!("the user {user}") }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
