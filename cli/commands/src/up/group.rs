//! Keeps the processes of a cluster running: one task per node starts it, waits for its end, and
//! starts it again.
//! Invariants: after `stop` returns, none of the processes runs. A node that keeps dying is started
//! less and less often.

use std::path::Path;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::plan::{NodePlan, Plan, START_ANEW};
use super::process::{End, NodeProcess, log_tail};
use crate::error::Failure;
use crate::signals::Signals;

/// How long a node may take to stop.
pub const STOP_MAX: Duration = Duration::from_secs(10);
const WAIT_MIN: Duration = Duration::from_millis(250);
const WAIT_MAX: Duration = Duration::from_secs(15);
/// After a node has lived this long, the waits before its restarts are short again.
const LIVED_WELL: Duration = Duration::from_secs(15);
const ORDER_POLL: Duration = Duration::from_secs(1);
const EVENTS_MAX: usize = 64;

/// What happened to a node.
#[derive(Debug)]
pub enum Event {
    /// The node runs.
    Started {
        /// The node's name.
        name: String,
        /// The process id.
        pid: u32,
    },
    /// The node ended.
    Ended {
        /// The node's name.
        name: String,
        /// How it ended.
        end: End,
        /// How long until it is started again. `None` if that would not help.
        wait: Option<Duration>,
    },
    /// The node could not be started. The next attempt follows all the same.
    NotStarted {
        /// The node's name.
        name: String,
        /// Why it could not be started.
        failure: Failure,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DesiredState {
    Run,
    Stop,
    Kill,
}

/// The processes of one cluster.
#[derive(Debug)]
pub struct Group {
    tasks: JoinSet<Option<String>>,
    desired_states: Vec<watch::Sender<DesiredState>>,
    events: mpsc::Receiver<Event>,
    names: Vec<String>,
    pids: Vec<Option<u32>>,
}

impl Group {
    /// Starts all nodes.
    pub fn start(plan: &Plan, program: &Path) -> Self {
        let desired_states: Vec<_> = plan.nodes.iter().map(|_| watch::Sender::new(DesiredState::Run)).collect();
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        let mut tasks = JoinSet::new();
        for (node, desired) in plan.nodes.iter().zip(&desired_states) {
            tasks.spawn(keep(program.to_owned(), node.clone(), desired.subscribe(), sender.clone()));
        }
        let names: Vec<String> = plan.nodes.iter().map(|node| node.name.clone()).collect();
        Self { tasks, desired_states, events, pids: vec![None; names.len()], names }
    }

    /// Waits for the next event.
    pub async fn next(&mut self) -> Event {
        let Some(event) = self.events.recv().await else {
            return std::future::pending().await;
        };
        let (name, pid) = match &event {
            Event::Started { name, pid } => (name, Some(*pid)),
            Event::Ended { name, .. } | Event::NotStarted { name, .. } => (name, None),
        };
        let slots = self.names.iter().zip(&mut self.pids);
        slots.filter(|(known, _)| *known == name).for_each(|(_, slot)| *slot = pid);
        event
    }

    /// Process ids in the order of the nodes.
    pub fn pids(&self) -> &[Option<u32>] {
        &self.pids
    }

    /// Waits until a node dies whose name `matters`, and returns which one and why.
    pub async fn next_death(&mut self, plan: &Plan, matters: impl Fn(&str) -> bool) -> (String, Failure) {
        loop {
            match self.next().await {
                Event::NotStarted { name, failure } if matters(&name) => return (name, failure),
                Event::Ended { name, end, .. } if matters(&name) => {
                    let hint = plan.log(&name).map(log_tail).unwrap_or_default();
                    let failure = Failure::failed(format!("{name} ended while starting ({})", end.how)).hint(hint);
                    return (name, failure);
                }
                _ => {}
            }
        }
    }

    /// Has all nodes stop but the first `count`.
    pub fn truncate(&self, count: usize) {
        self.set_desired_from(count, DesiredState::Stop);
    }

    fn set_desired_from(&self, first: usize, desired: DesiredState) {
        for sender in self.desired_states.iter().skip(first) {
            sender.send_replace(desired);
        }
    }

    /// Stops all nodes. Kills those that take too long, and all of them after one more signal.
    /// Returns the names of those it killed.
    pub async fn stop(mut self, signals: &mut Signals) -> Vec<String> {
        // Order: close the channel first. Nobody reads events any more, and a task that waits to
        // send one would wait forever.
        self.events.close();
        self.truncate(0);
        let mut killed = Vec::new();
        loop {
            tokio::select! {
                task = self.tasks.join_next() => match task {
                    Some(outcome) => killed.extend(outcome.ok().flatten()),
                    None => return killed,
                },
                () = signals.next() => self.set_desired_from(0, DesiredState::Kill),
            }
        }
    }
}

/// Keeps one node running until told otherwise. Returns its name if it had to be killed.
async fn keep(
    program: std::path::PathBuf,
    node: NodePlan,
    mut desired: watch::Receiver<DesiredState>,
    events: mpsc::Sender<Event>,
) -> Option<String> {
    let mut wait = WAIT_MIN;
    while *desired.borrow() == DesiredState::Run {
        let (started, mut is_final) = (Instant::now(), false);
        match NodeProcess::start(&program, &node) {
            Ok(mut process) => {
                let _ = events.send(Event::Started { name: node.name.clone(), pid: process.pid() }).await;
                let end = tokio::select! {
                    end = process.ended() => end,
                    () = changed(&mut desired) => return stop(process, &mut desired).await.then_some(node.name),
                };
                wait = next_wait(wait, started.elapsed());
                is_final = end.is_final;
                let again = (!is_final).then_some(wait);
                let _ = events.send(Event::Ended { name: node.name.clone(), end, wait: again }).await;
            }
            Err(failure) => {
                wait = next_wait(wait, Duration::ZERO);
                let _ = events.send(Event::NotStarted { name: node.name.clone(), failure }).await;
            }
        }
        tokio::select! {
            () = sleep(wait), if !is_final => {}
            () = ordered_anew(&node) => {}
            () = changed(&mut desired) => {}
        }
    }
    None
}

/// Waits until somebody orders the node to start with an empty directory, as `layout replace` does.
async fn ordered_anew(node: &NodePlan) {
    loop {
        sleep(ORDER_POLL).await;
        if node.data.join(START_ANEW).exists() {
            return;
        }
    }
}

/// Waits until the node should no longer run.
async fn changed(desired: &mut watch::Receiver<DesiredState>) {
    let _ = desired.wait_for(|desired| *desired != DesiredState::Run).await;
}

/// Stops a process, gracefully if possible. Returns true if it had to be killed.
async fn stop(mut process: NodeProcess, desired: &mut watch::Receiver<DesiredState>) -> bool {
    process.terminate();
    let kill_requested = async {
        let _ = desired.wait_for(|desired| *desired == DesiredState::Kill).await;
    };
    tokio::select! {
        _ = process.ended() => return false,
        () = sleep(STOP_MAX) => {}
        () = kill_requested => {}
    }
    process.kill();
    process.ended().await;
    true
}

fn next_wait(last: Duration, lived: Duration) -> Duration {
    if lived >= LIVED_WELL { WAIT_MIN } else { (last * 2).min(WAIT_MAX) }
}

#[cfg(test)]
mod tests {
    use super::{LIVED_WELL, WAIT_MAX, WAIT_MIN, next_wait};
    use std::time::Duration;

    #[test]
    fn a_node_that_keeps_dying_is_started_ever_more_rarely() {
        let mut wait = WAIT_MIN;
        for _ in 0..10 {
            let next = next_wait(wait, Duration::from_secs(1));
            assert!(next > wait || next == WAIT_MAX);
            wait = next;
        }
        assert_eq!(wait, WAIT_MAX);
        assert_eq!(next_wait(wait, LIVED_WELL), WAIT_MIN);
    }
}
