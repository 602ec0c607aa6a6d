//! The operator turns each `KVCluster` into a running cluster, and keeps it so.
//!
//! One pass over one KVCluster (`reconcile`) has these steps:
//! 1. Read the KVCluster again. A spec older than one read before is not acted upon (`newest`).
//! 2. Make sure that the Secret with the admin token exists, and rotate the token if asked to
//!    (`token`).
//! 3. Carry an experiment on (`chaos`). It comes before the rest, because a paused node answers
//!    nothing else and must not delay its own healing.
//! 4. Observe: read all objects, pods and nodes once (`observe`). Then take the credentials of a secured cluster a
//!    step further (`security`), even if an earlier step has failed.
//! 5. Build every object that the spec and the present members need (`resources`).
//! 6. Plan what to do, as a pure function of what was observed (`plan`). Dry runs tell which of its
//!    objects the API server would refuse, and the plan then does without them (`review`).
//! 7. Apply the plan (`apply`), and carry a backup on (`backup`).
//! 8. Write status, events and metrics, whatever the outcome.
//!
//! Invariants:
//! - What is unknown never counts as done. A node that does not answer is neither healthy nor
//!   empty.
//! - A pass starts from what it reads and from the status, so an operator may stop at any point.
//! - Objects are written by server-side apply under one field manager, and deleted by UID.
//! - The operator never writes the spec or the metadata of a KVCluster. They belong to its user.
//! - A cluster that had data is never bootstrapped again. A member's claim is deleted only if a person
//!   asks for new volumes, and its volume stays until the successor has all data (`retained`).
//! - A settled cluster is read, but not written.
//!
//! Reading order:
//! - `run` starts the watches, and `election` lets one operator act at a time.
//! - `fence` stops the writes of an operator that may have lost its lease.
//! - `reconcile` is one pass, with the steps above.
//! - `nodes` speaks with the admin ports of nodes, and `terms` says in which term.
//! - `health_watch` asks the nodes for their health between passes.
//! - `reason` lists every reason that a condition or an event can give.

pub mod apply;
pub mod args;
pub mod backup;
pub mod chaos;
pub mod clock;
pub mod context;
pub mod drains;
pub mod election;
pub mod error;
pub mod events;
pub mod fence;
mod health_watch;
mod invalid;
pub mod kind;
pub mod logs;
pub mod metrics;
pub mod names;
pub mod newest;
pub mod nodes;
pub mod observe;
pub mod placements;
pub mod plan;
pub mod reason;
pub mod reconcile;
mod releases;
pub mod resources;
pub mod retained;
pub mod review;
pub mod run;
pub mod security;
pub mod selftest;
pub mod snapshots;
mod status;
pub mod terms;
pub mod token;
pub mod traces;
pub mod web;
