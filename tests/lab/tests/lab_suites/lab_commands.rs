//! Proves that the commands below `driftkv lab` work as people use them, on real nodes.

mod check;
mod experiments;
mod history;
mod job;
mod load;
mod load_faults;
mod load_redis;
mod maps;
mod offline;
mod regions;
