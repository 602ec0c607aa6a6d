//! Judges a stored run by its history alone, without a cluster. It compares what the clients saw
//! with what the run's quorums promised.
//!
//! Invariants: the same files give the same verdict, unless a budget is used up. Operations of the
//! history prove each `Violated`. Whatever cannot be judged is counted and reported.
//! Not here: reading the store itself (`check` of the laboratory), and the judges (`judges`).
//!
//! Reading order:
//! - `conditions`: how the run asked.
//! - `promises`: what each answer promises.
//! - `properties`: what can be promised or expected.
//! - `terms`: whether promises or expectations count.
//! - `register`: which keys are plain registers.
//! - `judge`: everything about one run.
//! - `concurrent_runs`: other runs that deleted at the same time.
//! - `measures`: the judges' findings as counts, rates and examples.
//! - `leaders`: stores that have them.
//! - `maps`: runs whose keys are maps.
//! - `witnesses`: the operations that show a finding.
//! - `coordinators`: which node was asked.
//! - `findings`: what the laboratory draws.
//! - `text`: the verdict as text.

mod concurrent_runs;
mod conditions;
mod coordinators;
mod findings;
mod judge;
mod leaders;
mod maps;
mod measures;
mod promises;
mod properties;
mod register;
mod terms;
#[cfg(test)]
mod tests;
mod text;
mod witnesses;

pub use concurrent_runs::beside_deletes;
pub use conditions::Conditions;
pub use findings::{Findings, Nearby};
pub use judge::{Left, RunVerdict, judge, judge_beside, judge_with};
pub use leaders::Leaders;
pub use maps::{End, MapRun, MapVerdict, Twice};
pub use measures::wilson;
pub use measures::{Distance, Example, Spread, StaleReads, Values};
pub use promises::{Promises, Quorums};
pub use properties::{Judged, Property};
