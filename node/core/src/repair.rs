//! Keeping replicas equal, in the background.
//!
//! - `hints`: states that wait for a replica that is away
//! - `antientropy`: how replicas find and exchange what differs
//! - `healing`: how a damaged record is replaced
//! - `reap`: how deleted keys and expired values leave all disks
//! - `eviction`, `reclaim`: how room is made without all members, each by a `walk` through the records
//! - `regions`: how shared buckets reach other regions

pub(crate) mod antientropy;
pub(crate) mod eviction;
pub(crate) mod healing;
pub(crate) mod hints;
pub(crate) mod reap;
pub(crate) mod reclaim;
pub(crate) mod regions;
mod walk;
