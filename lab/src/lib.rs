//! The laboratory: one file describes an experiment, and a report answers it.
//!
//! Reading order:
//! - `experiment`: reads the file, makes its runs, and reports their results.
//! - `check`: whether a store still has every write that it acknowledged.
//! - `visibility`, `convergence` and `lag`: what a history does not show.
//! - `measure`: all numbers and figures of one run.
//! - `story`: what became of one lost write.
//! - `metrics`: numbers by their names.
//! - `report`: the results as a page and as files.
//! - `compare`: whether another run did worse.
//!
//! Not here: load and its run folder (`driftkv_load`), and judging what clients saw (`driftkv_judge`).

pub mod check;
pub mod compare;
pub mod convergence;
pub mod experiment;
pub mod lag;
pub mod measure;
pub mod metrics;
pub mod report;
pub mod story;
pub mod visibility;
