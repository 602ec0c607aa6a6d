//! Shows how an experiment is doing, on stderr: as a bar on a terminal, else as a line for each run
//! and one every ten seconds. Both show rate, p99, share of stale reads and errors of the current
//! run, open faults, and the time left.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use driftkv_commands::style::{count, lines, note, one_line};
use driftkv_judge::Verdict;
use driftkv_lab::experiment::record::RunRecord;
use driftkv_lab::experiment::{self, Cell, Experiment, schedule};
use driftkv_load::client::OnProgress;
use indicatif::ProgressBar;

use crate::progress::{message, new_bar};

/// The time between two lines of a run where there is no terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// The display of an experiment.
pub struct Progress {
    bar: Option<ProgressBar>,
    runs: u64,
    state: Mutex<State>,
}

struct State {
    over: u64,
    /// Length of the load in the runs that are left, and in those done here, and how long the
    /// latter took as a whole.
    left: Duration,
    done: Duration,
    spent: Duration,
    begun: Instant,
    label: String,
}

impl Progress {
    /// Prints the first line.
    pub fn new(experiment: &Experiment) -> Self {
        let runs = experiment::runs(experiment);
        let left = experiment.grid.cells.iter().map(|cell| schedule::length(&cell.spec) * cell.spec.repetitions).sum();
        let about = experiment::estimate(experiment).as_secs_f64() / 60.0;
        note(&one_line(&format!("{}: {}, about {about:.1} min", experiment.spec.name, count(runs, "run"))));
        let (done, spent) = (Duration::ZERO, Duration::ZERO);
        let state = State { over: 0, left, done, spent, begun: Instant::now(), label: String::new() };
        Self { bar: new_bar(runs * 1_000), runs, state: Mutex::new(state) }
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a run that was already finished.
    pub fn skip(&self, cell: &Cell) {
        let mut state = self.state();
        state.over += 1;
        state.left = state.left.saturating_sub(schedule::length(&cell.spec));
    }

    /// Shows that a run begins.
    pub fn begin(&self, cell: &Cell, repetition: u32) {
        let mut state = self.state();
        state.begun = Instant::now();
        state.label = one_line(&format!("{} run {} of {}", cell.name, repetition + 1, cell.spec.repetitions));
        if let Some(bar) = &self.bar {
            bar.set_position(state.over * 1_000);
            bar.set_message(state.label.clone());
        }
    }

    /// Shows the result of a run. `None` if the run was given up.
    pub fn end(&self, cell: &Cell, record: &Option<RunRecord>) {
        let mut state = self.state();
        let length = schedule::length(&cell.spec);
        state.over += 1;
        state.left = state.left.saturating_sub(length);
        state.done += length;
        let took = state.begun.elapsed();
        state.spent += took;
        let Some(record) = record else { return };
        let word = super::word(record.outcome);
        let metric = |name: &str| record.metrics.get(name).map(|metric| metric.text(name));
        let facts = [("p99", "latency.all.p99_ms"), ("stale", "staleness.rate")];
        let facts: Vec<String> =
            facts.iter().filter_map(|(word, name)| Some(format!("{word} {}", metric(name)?))).collect();
        let left = state.time_left().map_or_else(String::new, |left| format!(", {}", time_left(left)));
        let line = format!("{:>4}/{} {}: {word}, {}{left}", state.over, self.runs, state.label, facts.join(", "));
        match &self.bar {
            // A terminal shows only the results that deserve a look.
            Some(bar) if record.outcome != Verdict::Holds => bar.println(line),
            Some(_) => {}
            None => note(&line),
        }
    }

    /// The callback that the load calls every second.
    pub fn watch(&self) -> OnProgress {
        let (label, over, left) = {
            let state = self.state();
            (state.label.clone(), state.over, state.time_left().unwrap_or(state.left))
        };
        let (bar, mut last_printed) = (self.bar.clone(), Duration::ZERO);
        Box::new(move |progress| {
            let left = left.saturating_sub(progress.elapsed);
            let message = format!("{label}: {}, {}", message(progress), time_left(left));
            match &bar {
                Some(bar) => {
                    bar.set_position(over * 1_000);
                    bar.set_message(message);
                }
                None if progress.elapsed >= last_printed + LINE_INTERVAL => {
                    last_printed = progress.elapsed;
                    note(&format!("{:6.1} s of {message}", progress.elapsed.as_secs_f64()));
                }
                None => {}
            }
        })
    }

    /// Prints a sentence above the bar.
    pub fn say(&self, sentence: &str) {
        match &self.bar {
            Some(bar) => bar.println(lines(sentence)),
            None => note(&format!("     {}", lines(sentence))),
        }
    }

    /// Removes the bar.
    pub fn clear(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

fn time_left(left: Duration) -> String {
    format!("{:.1} min left", left.as_secs_f64() / 60.0)
}

impl State {
    /// An estimate that includes the time that earlier runs took besides their load.
    fn time_left(&self) -> Option<Duration> {
        let done = self.done.as_secs_f64();
        (done > 0.0).then(|| self.left.mul_f64(self.spent.as_secs_f64() / done))
    }
}
