//! What is below all layers: identities, time, settings, the store, and a few small tools.
//! Nothing here knows of a protocol.

pub mod buckets;
pub mod codec;
pub mod config;
pub(crate) mod flow;
pub mod id;
pub mod planted;
pub mod quota;
pub(crate) mod recent;
pub(crate) mod settings;
pub mod store;
pub mod time;
pub(crate) mod timers;
