//! Keeping replicas equal, in the background.
//!
//! - `hints`: states that wait for a replica that is away
//! - `antientropy`: how replicas find and exchange what differs
//! - `healing`: how a damaged record is replaced
//! - `reap`: how deleted keys and expired values leave all disks
//! - `regions`: how shared buckets reach other regions

pub(crate) mod antientropy;
pub(crate) mod healing;
pub(crate) mod hints;
pub(crate) mod reap;
pub(crate) mod regions;
