//! Drives load against a cluster and keeps a record of the run in a run folder.
//!
//! Reading order:
//! - `plan`: the operations of a run. A seed decides all of them before the run begins.
//! - `client`: sends the operations and measures the answers.
//! - `resp`: a connection to the Redis API.
//! - `run_dir`: the files of a run, including its history.
//! - `faults`: the faults injected during the run, and the evidence that the nodes have of them.
//! - `results`: the results of a run, as numbers and as a table.
//! - `target`: what an experiment needs from the cluster it runs against.
//!
//! Not here: judging the history (`driftkv_judge`) and experiments (`driftkv_lab`).

pub mod client;
pub mod faults;
pub mod plan;
pub mod resp;
pub mod results;
pub mod run_dir;
pub mod target;
