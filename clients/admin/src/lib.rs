//! Asks, views and forms a cluster through the admin ports of its nodes. The command and the
//! operator share it. Its API may change in any release.
//!
//! Reading order:
//! - [`AdminEndpoint`]: one node, and the connector that reaches it
//! - [`ask()`] and [`ask_all`]: questions with a deadline
//! - [`view`]: one look at the layout and its members, and changes of the layout
//! - [`health`]: what the answers of nodes mean
//! - [`clocks`] and [`reaping`]: whose clock differs, and for which regions deleted keys wait
//! - [`applications`]: refused commands, and keys that are near a limit
//! - [`settle`]: turns processes into a cluster
//! - [`membership`]: who must join or leave
//! - [`RecordKind`] and [`ring`]: where a key lives
//! - [`inspect`]: what each node holds of a key
//! - [`buckets`] and [`damage`]: what the members store, and what they have damaged
//! - [`regions`]: the other regions, their backlogs, and what to order
//!
//! Invariants: nothing here prints, and no token lives in a global.
//! Not here: finding the nodes, and advice for people (`cli`).

pub mod applications;
mod ask;
pub mod buckets;
pub mod caches;
pub mod clocks;
pub mod damage;
mod endpoint;
mod error;
pub mod health;
pub mod inspect;
mod kind;
pub mod membership;
pub mod reaping;
mod refusal;
pub mod regions;
pub mod ring;
pub mod settle;
pub mod view;

pub use ask::{
    AdminClient, Answer, GRACE, all_nodes, ask, ask_all, ask_through, ask_within, awake, faults, layout, may_guide,
    statuses, statuses_soon,
};
pub use driftkv_client::NodeState;
pub use endpoint::AdminEndpoint;
pub use error::Error;
pub use kind::RecordKind;
pub use refusal::Refusal;
