//! Records nodes of ours that ended during a run although no fault asked for it, because something
//! killed them or because of a bug. They are started again, but the faults injected into them are
//! gone. So such a run is inconclusive.
//! Not here: nodes that ran before the experiment. Nobody here knows their processes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use driftkv_commands::up::process::End;
use driftkv_lab::experiment::{Spec, schedule};
use driftkv_proto::faults::Fault;

/// Which nodes ended, and how. Clones share the same list.
#[derive(Clone, Debug, Default)]
pub struct Exits(Arc<Mutex<Vec<(String, End)>>>);

impl Exits {
    pub fn add(&self, node: String, end: End) {
        self.lock().push((node, end));
    }

    /// Forgets the exits recorded so far.
    pub fn forget(&self) {
        self.lock().clear();
    }

    /// In words, the exits that no fault of `spec` explains.
    pub fn unasked(&self, spec: &Spec) -> Vec<String> {
        let windows = schedule::windows(spec, spec.seed, "0").unwrap_or_default();
        let faults: Vec<&Fault> = windows.iter().flat_map(|window| &window.experiment.faults).collect();
        let is_asked = |name: &str| {
            faults.iter().any(|fault| match fault {
                Fault::Crash { node, .. } | Fault::DiskError { node, .. } => node == "*" || node == name,
                _ => false,
            })
        };
        let exits = self.lock();
        let unasked = exits.iter().filter(|(node, end)| end.is_killed || !is_asked(node));
        unasked
            .map(|(node, end)| format!("{node} ended, and no fault of this experiment explains it: {}", end.how))
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<(String, End)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use driftkv_lab::experiment::refused::settings;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_crash_that_was_injected_is_no_surprise_and_any_other_end_is() {
        let crash = json!({"kind": "crash", "node": "lab-1"});
        let spec = settings(&json!({"name": "x", "question": "?", "cluster": {"replicas": 3},
                                    "phases": [{"name": "a", "for": "5s", "faults": [crash]}]}));
        let exits = Exits::default();
        let end = |how: &str, is_killed| End { how: how.to_owned(), is_final: false, is_killed };
        exits.add("lab-0".to_owned(), end("exit code 9", false));
        exits.forget();
        exits.add("lab-1".to_owned(), end("it aborted, signal 6", false));
        exits.add("lab-1".to_owned(), end("killed by signal 9", true));
        exits.add("lab-2".to_owned(), end("it aborted, signal 6", false));
        let message = exits.unasked(&spec.unwrap()).join("; ");
        assert_eq!(
            message,
            "lab-1 ended, and no fault of this experiment explains it: killed by signal 9; \
             lab-2 ended, and no fault of this experiment explains it: it aborted, signal 6"
        );
    }
}
