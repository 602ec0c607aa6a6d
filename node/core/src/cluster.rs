//! Changing the cluster.
//!
//! - `bootstrap`: how a node gets its layout
//! - `change`: how the members vote on the next one
//! - `rebalancing`: how partitions pass to other nodes, and members come and go
//! - `fence`: which disk may speak for a member
//! - `survey`: how members pass on what they have learned, and compare their clocks
//! - `backup`: how a cluster is saved and restored by copies of its disks

pub(crate) mod backup;
pub(crate) mod bootstrap;
pub(crate) mod change;
pub(crate) mod fence;
pub(crate) mod rebalancing;
pub(crate) mod survey;
