//! Experiments. One YAML file says what question is asked, of which cluster, under which load and
//! faults, how often, and what is expected.
//! Invariant: whatever can be refused is refused before anything starts.
//!
//! Reading order:
//! - `spec`: the fields of the file.
//! - `read`: turns the text into these fields and reports errors with line and column.
//! - `refused`: why a setting is refused, and where it was set.
//! - `grid`: the cells, each a combination of settings.
//! - `expression`: the language of expectations.
//! - `schedule`: the operations and faults of one run.
//! - `regions`: what differs if the cluster is two regions.
//! - `explain`: the experiment in words.
//! - `perform`: runs one cell once.
//! - `record`: the judged results of one run.
//! - `reporting`: the report of all runs.
//!
//! Not here: starting clusters (the command does that) and measuring (`measure`).

pub mod expression;
pub mod grid;
pub mod perform;
pub mod read;
pub mod record;
pub mod refused;
pub mod regions;
pub mod reporting;
pub mod schedule;
pub mod spec;

mod explain;
mod location;

pub use explain::{estimate, explain, runs};
pub use grid::{Cell, Grid};
pub use location::path_at;
pub use read::{Experiment, Host, SpecError};
pub use refused::Refused;
pub use spec::Spec;
