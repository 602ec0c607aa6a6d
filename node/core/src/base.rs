//! What is below all layers: identities, time, settings, the store, and a few small tools.
//! Nothing here knows of a protocol.

pub mod codec;
pub(crate) mod data_kind;
pub mod feature;
pub(crate) mod flow;
pub(crate) mod frame;
pub mod id;
pub mod planted;
pub(crate) mod ranked;
pub(crate) mod recent;
pub(crate) mod script;
pub(crate) mod settings;
pub mod store;
pub mod time;
pub(crate) mod timers;

pub use driftkv_config::{buckets, cluster as config, quota, regions};
