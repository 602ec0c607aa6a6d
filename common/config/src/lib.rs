//! The settings of a cluster and of its buckets, and the rules that the node and the operator both apply to them.
//! They are a crate of their own, so that a change of the protocols does not recompile the operator.

pub mod buckets;
pub mod cluster;
pub mod quota;
pub mod redis;
pub mod regions;
