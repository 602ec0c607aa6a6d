//! Shows how far a command has come, on stderr: as a bar on a terminal, else as a line every few seconds.
//! At Ctrl-C it says so too, and ends the process. A task of its own does that, because the command may be
//! waiting for a pipe.
//! Invariant: once a `Progress` is dropped, no signal ends the process. So the last step of a command is whole.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use crate::error::Failure;
use crate::signals::{Signals, end_with};
use crate::style::{self, can_draw};

/// The time between two lines where there is no terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(5);
const TEMPLATE: &str = "{bar:24} {percent:>3} % {msg}";
/// The length of the bar, in its own units.
const STEPS: f64 = 1_000.0;

/// The display of a command that is under way.
pub struct Progress {
    /// `None` once the command is over.
    state: Arc<Mutex<Option<State>>>,
    bar: Option<ProgressBar>,
}

#[derive(Default)]
struct State {
    share: f64,
    done: String,
    /// What an interruption leaves.
    left: String,
    /// The file that an interruption removes.
    draft: Option<PathBuf>,
}

impl Progress {
    /// Begins to show. `may_draw`: the command does not use the terminal itself.
    pub fn start(may_draw: bool, draft: Option<&Path>) -> Result<Progress, Failure> {
        let bar = (may_draw && can_draw(&std::io::stderr())).then(|| {
            let style = ProgressStyle::with_template(TEMPLATE).unwrap_or_else(|_| ProgressStyle::default_bar());
            ProgressBar::new(STEPS as u64).with_style(style.progress_chars("█▌ "))
        });
        let state = Arc::new(Mutex::new(Some(State { draft: draft.map(Path::to_owned), ..State::default() })));
        tokio::spawn(watch(Arc::clone(&state), bar.clone(), may_draw && bar.is_none(), Signals::new()?));
        Ok(Progress { state, bar })
    }

    /// Sets the sentence that says what an interruption leaves from now on.
    pub fn leaves(&self, left: &str) {
        lock(&self.state).iter_mut().for_each(|state| left.clone_into(&mut state.left));
    }

    /// Notes what is `done`, which is this `share` of all, from 0 to 1.
    pub fn set(&self, share: f64, done: String) {
        let mut state = lock(&self.state);
        if let Some(bar) = &self.bar {
            bar.set_position((share * STEPS) as u64);
            bar.set_message(done.clone());
        }
        if let Some(state) = state.as_mut() {
            (state.share, state.done) = (share, done);
        }
    }

    /// Prints a line above the bar.
    pub fn note(&self, line: &str) {
        match &self.bar {
            Some(bar) => bar.suspend(|| style::note(line)),
            None => style::note(line),
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        lock(&self.state).take();
        self.bar.iter().for_each(ProgressBar::finish_and_clear);
    }
}

async fn watch(state: Arc<Mutex<Option<State>>>, bar: Option<ProgressBar>, has_lines: bool, mut signals: Signals) {
    loop {
        let is_interrupted = tokio::time::timeout(LINE_INTERVAL, signals.next()).await.is_ok();
        let locked = lock(&state);
        let Some(State { share, done, left, draft }) = &*locked else { return };
        if is_interrupted {
            bar.iter().for_each(ProgressBar::finish_and_clear);
            draft.iter().for_each(|draft| drop(std::fs::remove_file(draft)));
            end_with(&Failure::failed(format!("interrupted with {done}")).hint(left));
        }
        if has_lines {
            style::note(&format!("{:3.0} % {done}", (share * 100.0).floor()));
        }
    }
}

fn lock(state: &Mutex<Option<State>>) -> MutexGuard<'_, Option<State>> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
