//! The node's disk.
//! - `dir`: the data directory with its lock and its incarnation; `anew`: empties it for a new member
//! - `restore`: the new incarnation of a copy
//! - `journal`: checks the database's journals before the database opens
//! - `unfinished`: removes a database that was never completed
//! - `disk`: the store that core reads and writes
//! - `volume`: how much space is left; `shares`: how the database divides it; `spare`: what is kept for
//!   the worst case
//! - `merges`: how much space the next merge of tables needs; `patience`: lets a merge wait for it;
//!   `tidy`: merges while the disk is full
//! - `reclaim`: frees the space of what was deleted
//! - `trickle`: sends new tables to the disk while they are written
pub mod anew;
pub mod dir;
pub mod disk;
pub mod journal;
mod merges;
mod patience;
mod reclaim;
pub mod restore;
mod shares;
mod spare;
mod tidy;
mod trickle;
mod unfinished;
pub mod volume;

/// What an operator can do about a node whose data is gone. Nobody may start it on an older copy, because that
/// would break what the node has promised.
const LOST: &str = "This node is lost to its cluster; keep the others running. Start it with --start-anew, and run \
    `driftkv layout replace` for it. On Kubernetes, delete its claim and its pod";

/// What an operator can do if the system keeps a node from its data.
const NOT_LOST: &str = "This says nothing about the data, so --start-anew leaves it alone. Remove the cause, and start \
    the node again. To give the data up, create the file `start-anew` in the data directory";

#[cfg(test)]
mod tests;
