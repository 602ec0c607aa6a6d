//! Judges what the clients of a store saw.
//! It depends on nothing else of driftkv, so a judge shares no code with the judged.
//!
//! Reading order:
//! - `verdict`: the three things that a judge can say.
//! - `history`: the format in which a run is recorded, request by request.
//! - `leadership`: who led a store with leaders meanwhile.
//! - `import`: histories that other tools recorded, and our own, as operations to judge.
//! - `judges`: one property a file.
//! - `run_verdict`: everything that a stored run was promised, judged at once.

pub mod history;
pub mod import;
pub mod judges;
pub mod leadership;
pub mod run_verdict;
mod verdict;

pub use verdict::Verdict;
