//! The experiments of a node. They disturb nothing here, and end by its clock or with its process.

use driftkv_proto::faults::Experiment;
use driftkv_proto::v1::{ActiveExperiment, FaultStatus};

use super::Process;

impl Process {
    pub(super) fn inject(&mut self, text: &str, until_ms: u64) {
        self.experiments.entry(Experiment::parse(text).unwrap().id).or_insert(until_ms);
    }

    pub(super) fn clear(&mut self, id: &str) {
        self.experiments.entry(id.to_owned()).and_modify(|until_ms| *until_ms = 0);
    }

    pub(super) fn faults(&self, now_ms: u64) -> FaultStatus {
        let experiments = self.experiments.iter().map(|(id, until_ms)| {
            let state = if now_ms < *until_ms { "active" } else { "expired" }.to_owned();
            ActiveExperiment { id: id.clone(), state, ..ActiveExperiment::default() }
        });
        FaultStatus { is_allowed: true, experiments: experiments.collect() }
    }
}
