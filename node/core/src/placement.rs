//! Where a key lives. These are values and rules, which neither send nor wait for a disk.
//!
//! - `layout`, `ring`: who owns which partition
//! - `chain`: the rules by which the members choose the next layout
//! - `membership`: which nodes seem to be alive

pub mod chain;
pub mod layout;
pub mod membership;
pub mod ring;
