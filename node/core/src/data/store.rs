//! The store as other crates see it: the interface of `base/store.rs`, a store in memory, and the suite that every
//! store must pass. The last two lie in this layer because they describe records.

pub mod contract;
mod mem;

pub use self::mem::{Flaw, MemStore, Write};
pub use crate::base::store::{
    Description, Entry, Found, Head, PageChanges, PageName, PagedRecord, Pair, RecordId, Space, Store, StoreError,
};
