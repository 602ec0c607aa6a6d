//! What the nodes of a secured cluster share with their clients, and with whoever makes their credentials.
//! `docs/security.md` says what it protects.
//!
//! Not here: making credentials (`operator/src/credentials.rs`) and checking callers (`node/src/security.rs`).

mod access;
pub mod admins;
pub mod folder;
pub mod tls;

pub use access::{Access, Mode, Right, TokenHash, User, region_user, token_hash};
