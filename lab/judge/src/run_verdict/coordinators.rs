//! Remembers which node each operation of a history was sent to, or which one coordinated it if the
//! history says so. Examples show this; judges do not use it.
//! It takes two bytes for each line.

use foldhash::HashMap;

use super::{Example, RunVerdict};
use crate::history::Record;
use crate::judges::linearizable::Shown;

/// Nodes by the lines of a history, the first of which is 1.
#[derive(Debug, Default)]
pub(super) struct Coordinators {
    names: Vec<String>,
    numbers: HashMap<String, u16>,
    lines: Vec<u16>,
}

/// The number of a line that names no node, or of a node beyond the most that can be numbered.
const NOBODY: u16 = u16::MAX;

impl Coordinators {
    /// Records the node of `line`. Lines come in order.
    pub(super) fn note(&mut self, line: u64, record: &Record) {
        let name = record.coordinator.as_ref().unwrap_or(&record.target);
        let number = self.number(name);
        self.lines.resize(usize::try_from(line).unwrap_or(usize::MAX).saturating_sub(1), NOBODY);
        self.lines.push(number);
    }

    fn number(&mut self, name: &String) -> u16 {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        match u16::try_from(self.names.len()) {
            Ok(number) if number < NOBODY => {
                self.names.push(name.clone());
                self.numbers.insert(name.clone(), number);
                number
            }
            _ => NOBODY,
        }
    }

    /// Adds to an operation which node was asked.
    pub(super) fn annotate(&self, shown: &mut Shown) {
        let at = usize::try_from(shown.source).ok().and_then(|line| line.checked_sub(1));
        let number = at.and_then(|at| self.lines.get(at));
        shown.asked = number.and_then(|number| self.names.get(usize::from(*number))).cloned();
    }

    /// Adds the nodes to all operations that `verdict` shows.
    pub(super) fn annotate_all(&self, verdict: &mut RunVerdict) {
        let reports = [&mut verdict.registers, &mut verdict.siblings, &mut verdict.siblings_leniently];
        for found in reports.into_iter().flat_map(|report| &mut report.findings) {
            found.witness.iter_mut().for_each(|shown| self.annotate(shown));
        }
        let lists: [&mut Vec<Example>; 4] = [
            &mut verdict.value_examples,
            &mut verdict.session_examples,
            &mut verdict.stale_in_real_time.examples,
            &mut verdict.stale_by_causes.examples,
        ];
        let of_leaders = verdict.leaders.as_mut().map(|leaders| &mut leaders.examples);
        let of_maps = verdict.maps.as_mut().map(|maps| &mut maps.examples);
        for example in lists.into_iter().chain(of_leaders).chain(of_maps).flatten().chain(&mut verdict.distance.worst) {
            example.operations.iter_mut().for_each(|shown| self.annotate(shown));
        }
    }
}
