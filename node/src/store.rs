//! The node's disk.
//! - `dir`: the data directory with its lock and its incarnation; `anew`: empties it for a new member
//! - `identity`: stores that twice; `restore`: the new incarnation of a restored directory
//! - `files`: the names of the files in that directory
//! - `disk`: the store that core reads and writes, which is a log; `syncer`: its half that writes
//! - `pages`: the pages of large records in that log
//! - `uncached`: reads that another thread does for the engine; `ids`: core's ids as those of the log
//! - `convert`: turns the data of earlier releases into a log; `old`: reads that data
//! - `progress`: how far the opening is
//! - `volume`: how much space is left; `monitor`: the figures of the log; `buckets`: the sizes of buckets
//! - `salvage`: reads what is intact in a directory that does not open
//!
//! # Life of a record on disk
//! 1. `disk` hands a write to [`driftkv_log`], whose documentation follows it from there. If the log gets no more
//!    space, core's disk admission refuses what does not fit.
//! 2. At a start, `server/opening` opens the store on a thread of its own, and converts old data first. Meanwhile
//!    `api/startup_gate` answers calls with the progress, which the operator and `driftkv up` read.
//! 3. For a damaged record, `disk` answers `Found::Damaged`, and core heals it from the other replicas
//!    (`node/core/src/repair/healing.rs`). `driftkv-node salvage` exports a directory that does not open.
pub mod anew;
pub mod buckets;
pub mod convert;
pub mod dir;
pub mod disk;
mod files;
mod identity;
mod ids;
pub mod monitor;
mod old;
mod pages;
pub mod progress;
pub mod redis_keys;
pub mod restore;
pub mod salvage;
mod syncer;
pub mod uncached;
pub mod volume;

/// What an operator can do about a node whose data is gone. Nobody may start it on an older copy, because that
/// would break what the node has promised.
const LOST: &str = "This node is lost to its cluster; keep the others running. Start it with --start-anew, and run \
    `driftkv layout replace` for it. On Kubernetes, delete its claim and its pod";

/// What takes the place of [`LOST`] during a restore, when no cluster exists yet that could replace the node.
const COPY_LOST: &str = "This copy cannot be restored. Make it again from its snapshot, or use another backup. \
    If only records are damaged, --restore-damaged lets them heal from the other copies. \
    Otherwise start this node on an empty directory and run `driftkv restore --accept-loss`, which loses the writes \
    that the other copies lack. On Kubernetes, the status of the KVCluster says what to do";

/// What an operator can do if the system keeps a node from its data.
const NOT_LOST: &str = "This says nothing about the data, so --start-anew leaves it alone. Remove the cause, and start \
    the node again. To give the data up, create the file `start-anew` in the data directory";

#[cfg(test)]
pub(crate) mod tests;
