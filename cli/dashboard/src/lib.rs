//! Watches a cluster, and serves the page that shows it. `driftkv` and `kubectl driftkv` share it. Its API may
//! change in any release.
//!
//! Reading order:
//! - [`Cluster`]: what the program provides
//! - `api`: the JSON of all calls, from which `page/api.d.ts` is made
//! - `watch`: asks the nodes, and keeps a `picture` of what they said
//! - `sentence`, `events`, `history`, `differences` and `regions`: pure functions of pictures
//! - `calls`: what the page can ask for
//! - `server`: HTTP, and who is admitted
//!
//! Invariants: all that is shown was observed. No token reaches the page. Nodes are asked only while a page asks.
//!
//! # Life of a picture
//! 1. A program starts the server with its [`Cluster`] (`dashboard.rs` in `cli/commands` and in `cli/kubectl`).
//! 2. One task for each node polls its status (`watch/node.rs`). The answers make a picture, which is judged by the
//!    same rules as in `driftkv status` (`driftkv_admin::health`).
//! 3. The page fetches a snapshot once a second (`page/base/watch.js`), and `page/ring/` and `page/panels/` draw it.
//! 4. For a key, `driftkv_admin::inspect` asks each replica. `driftkv inspect` prints the same answer.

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
mod regions;
mod sentence;
mod server;
mod snapshot;
mod watch;

pub use cluster::{Cluster, Endpoint, Line, Settings, Trouble, Work};
pub use server::Dashboard;
