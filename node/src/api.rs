//! The services of a node: `Kv` for clients, `Peer` for other nodes, `Admin` for operators, health
//! and reflection beside `Kv` and `Admin`, the HTTP API to `Kv`, the Redis API, and metrics.
//! A request is converted (`driftkv_wire`) and handed to the engine (`driver`). The answer goes back as
//! a reply, or as an error with all its numbers. The protocols for clients share one way to do that (`entry`).
//! Not here: what a request does, which core decides, and which port has which service (`server`).

pub mod admin;
pub mod entry;
pub mod guard;
pub mod health;
pub mod http_api;
pub mod kv;
#[cfg(test)]
pub(crate) mod loopback;
mod metadata;
pub mod peer;
pub mod port;
pub mod redis;
pub mod reflection;
pub mod refusal;
pub mod regions;
pub mod replies;
pub mod request_budget;
pub mod startup_gate;
mod status;
mod unread;
pub mod web;
