//! `region wait`, and the loop in which it and `region remove` look at the cluster.
//! Invariant: waiting changes nothing, so a signal may end it at any time.
//! Not here: when a write has arrived (`driftkv_admin::regions::Arrival`).

use std::time::Duration;

use driftkv_admin::regions::{self, Arrival, Obstacle, State};
use driftkv_admin::view::View;
use tokio::time::{Instant, sleep};

use super::{entry, members, summary};
use crate::args::region::WaitArgs;
use crate::endpoints::Endpoints;
use crate::error::{Exit, Failure};
use crate::layout::progress::{POLL, Ticker};
use crate::program;
use crate::style::{self, duration, one_line};

/// A wait that is shorter than this prints no progress.
const QUIET: Duration = Duration::from_secs(2);
/// A refusal that lasts so long is not left over from an earlier address or declaration.
const REFUSAL_MAX: Duration = Duration::from_secs(10);
/// How long a region that has confirmed everything gets to say whether it has lost a node since.
const UNHEARD_MAX: Duration = Duration::from_secs(10);
/// How long a command waits while no node answers.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// One look at the cluster. The times count from the beginning of the wait.
pub(super) struct Look<'a> {
    pub view: &'a View,
    pub asked_at: Duration,
    pub answered_at: Duration,
}

/// What follows from a look.
pub(super) enum Step<T> {
    Done(T),
    /// This line says for what.
    Wait(String),
}

/// Runs the command.
pub async fn run(args: &WaitArgs, endpoints: &Endpoints) -> Result<(), Failure> {
    let name = &args.region;
    let (mut arrival, mut refused_at, mut first_id) = (Arrival::new(name), None, None);
    let step = |Look { view, asked_at, answered_at }: Look<'_>| {
        if first_id.as_deref().is_some_and(|id| regions::is_gone(&view.layout, id)) {
            return Err(Failure::conflict(format!("{name} was given up meanwhile")));
        }
        first_id = Some(entry(&view.layout, name)?.cluster_id.clone()).filter(|id| !id.is_empty());
        let (state, problem) = summary(view, name).map_or((State::Linking, None), |it| (it.state, it.problem));
        let problem = problem.map(|problem| format!("; {problem}")).unwrap_or_default();
        refused_at = (state == State::Refused).then(|| refused_at.unwrap_or(asked_at));
        let is_last = args.timeout.is_some_and(|limit| answered_at + POLL >= limit);
        let is_unheard = is_last || (state == State::Unreachable && asked_at >= UNHEARD_MAX);
        match arrival.look(&view.layout, &members(view)) {
            _ if refused_at.is_some_and(|since| asked_at.saturating_sub(since) >= REFUSAL_MAX) => {
                Err(Failure::failed(one_line(&format!("{name} is refused{problem}"))))
            }
            // A cluster that refuses may no longer be the one that has confirmed the writes.
            _ if state == State::Refused => Ok(Step::Wait(format!("{name} is refused{problem}"))),
            Ok(()) => Ok(Step::Done(old_release(view, name))),
            Err(Obstacle::LossesUnknown) if is_unheard => Ok(Step::Done(Some(format!(
                "{name} has confirmed all writes, but has not answered now; if it has lost a node since, repeat this when it answers"
            )))),
            Err(Obstacle::NothingShared) => Err(Failure::usage(format!("no bucket is shared with {name}"))),
            Err(obstacle) => Ok(Step::Wait(format!("{name} is {state}: {obstacle}{problem}"))),
        }
    };
    if let Some(warning) = follow(endpoints, args.timeout, step).await? {
        style::note(&format!("warning: {warning}"));
    }
    style::print_text(&format!("{name} has all writes that were acknowledged before this command\n"))
}

/// What a wait cannot know beside release 0.4.0.
fn old_release(view: &View, name: &str) -> Option<String> {
    let (members, sync) = (members(view), program::command(&format!("region sync {name}")));
    let unseen = format!("release 0.4.0 notices no losses, so if {name} has lost a node, run `{sync}` and wait again");
    regions::missed_refill(&members, name).or(regions::has_old_nodes(&members, name).then_some(unseen))
}

/// Looks at the cluster until `step` is done or fails, or `limit` is over. Reports the progress on stderr.
pub(super) async fn follow<T>(
    endpoints: &Endpoints,
    limit: Option<Duration>,
    mut step: impl FnMut(Look<'_>) -> Result<Step<T>, Failure>,
) -> Result<T, Failure> {
    let (began, mut heard, mut ticker) = (Instant::now(), None, Ticker::default());
    loop {
        let asked_at = began.elapsed();
        let open = match endpoints.view().await {
            Ok(view) => {
                heard = Some(Instant::now());
                match step(Look { view: &view, asked_at, answered_at: began.elapsed() })? {
                    Step::Done(outcome) => return Ok(outcome),
                    Step::Wait(open) => one_line(&open),
                }
            }
            Err(failure) if failure.exit == Exit::Unavailable && heard.is_some_and(|at| at.elapsed() < SILENCE_MAX) => {
                "no node answers".to_owned()
            }
            Err(failure) => return Err(failure),
        };
        if let Some(limit) = limit.filter(|limit| began.elapsed() >= *limit) {
            return Err(Failure::unavailable(format!("waited {} in vain: {open}", duration(limit.as_millis() as u64))));
        }
        if began.elapsed() >= QUIET && ticker.admits(&open) {
            style::note(&open);
        }
        sleep(POLL).await;
    }
}
