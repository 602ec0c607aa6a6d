//! Watches a cluster, and serves the page that shows it. `driftkv` and `kubectl driftkv` share it. Its API may
//! change in any release.
//!
//! Reading order:
//! - [`Cluster`]: what the program provides
//! - `api`: the JSON of all calls, from which `page/api.d.ts` is made
//! - `watch`: asks the nodes, and keeps a `picture` of what they said
//! - `sentence`, `events`, `history` and `differences`: pure functions of pictures
//! - `calls`: what the page can ask for
//! - `server`: HTTP, and who is admitted
//!
//! Invariants: all that is shown was observed. No token reaches the page. Nodes are asked only while a page asks.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic))]

mod api;
mod calls;
mod cluster;
mod differences;
mod events;
mod history;
mod phrases;
mod picture;
mod plans;
mod sentence;
mod server;
mod snapshot;
mod watch;

pub use cluster::{Cluster, Endpoint, Line, Settings, Trouble, Work};
pub use server::Dashboard;
