//! What all protocols share.
//!
//! - `message`: each protocol, with arrows
//! - `effect`: every input and every effect
//! - `outbox`: what every protocol sends and reports through
//! - `peers`: who is reachable
//! - `rows`, `forwarded`: by which row of the layout a request goes, and the bytes of a forwarded one

pub mod effect;
pub(crate) mod forwarded;
pub mod message;
pub(crate) mod outbox;
pub(crate) mod peers;
pub(crate) mod rows;
