//! Waits for the nodes of `up` to answer after their start, which takes long if they convert their data.
//! Invariant: the wait goes on while any node makes progress, and ends a while after the last one did.

use std::collections::BTreeMap;
use std::time::Duration;

use driftkv_admin::settle::{self, Candidate, LIVE_MAX};
use driftkv_admin::{self as admin, Error};
use driftkv_proto::Opening;
use driftkv_proto::v1::StatusReply;
use tokio::time::Instant;

use super::plan::NodePlan;
use crate::style::one_line;

/// How long a node may report the same progress.
const STANDSTILL_MAX: Duration = Duration::from_secs(600);
/// How often the progress of a node is printed at most.
const SAY_INTERVAL: Duration = Duration::from_secs(5);

/// The statuses of `nodes` in their order. Prints the progress of those that take long.
pub async fn wait(nodes: &[NodePlan]) -> Result<Vec<StatusReply>, Error> {
    let endpoints: Vec<_> = nodes.iter().map(NodePlan::admin_endpoint).collect();
    let (mut ticks, mut watches) = (settle::poll_ticks(), BTreeMap::new());
    loop {
        ticks.tick().await;
        let mut statuses = Vec::new();
        for (node, (_, answer)) in nodes.iter().zip(admin::statuses(&endpoints).await) {
            let now = Instant::now();
            let watch = watches.entry(&node.name).or_insert_with(|| Watch::new(now));
            match answer {
                Ok(status) => {
                    watch.heard_at = now;
                    statuses.push(status);
                }
                Err(error) => {
                    if let Some(progress) = watch.note(error.opening(), now) {
                        super::say(&(one_line(&format!("{} is still starting: {progress}", node.name)) + "\n"));
                    }
                    if let Some((limit, what)) = watch.overdue(now) {
                        return Err(settle::overdue(node, limit, what));
                    }
                }
            }
        }
        if statuses.len() == nodes.len() {
            return Ok(statuses);
        }
    }
}

/// What was heard of one node.
struct Watch {
    heard_at: Instant,
    /// Its progress, and since when it reports that.
    progress: Option<(String, Instant)>,
    said_at: Option<Instant>,
}

impl Watch {
    fn new(now: Instant) -> Watch {
        Watch { heard_at: now, progress: None, said_at: None }
    }

    /// Notes what the node said in place of its status. Returns the progress if it should be printed.
    fn note(&mut self, said: Option<Opening>, now: Instant) -> Option<String> {
        let Some(Opening::UnderWay(progress)) = said else { return None };
        self.heard_at = now;
        if self.progress.as_ref().is_some_and(|(last, _)| *last == progress) {
            return None;
        }
        self.progress = Some((progress.clone(), now));
        let is_due = self.said_at.is_none_or(|at| now - at >= SAY_INTERVAL);
        is_due.then(|| {
            self.said_at = Some(now);
            progress
        })
    }

    /// The time that is over, and what the node should have done in it.
    fn overdue(&self, now: Instant) -> Option<(Duration, &'static str)> {
        if now - self.heard_at >= LIVE_MAX {
            return Some((LIVE_MAX, "answers"));
        }
        let stands_still = self.progress.as_ref().is_some_and(|(_, since)| now - *since >= STANDSTILL_MAX);
        stands_still.then_some((STANDSTILL_MAX, "gets on with opening its data"))
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, LIVE_MAX, Opening, STANDSTILL_MAX, Watch};

    #[test]
    fn a_node_has_time_while_it_makes_progress() {
        let start = Instant::now();
        let (mut watch, at) = (Watch::new(start), |seconds| start + Duration::from_secs(seconds));
        assert_eq!(watch.overdue(at(30)), Some((LIVE_MAX, "answers")));
        let mut hear = |progress: &str, seconds| {
            let said = watch.note(Some(Opening::UnderWay(progress.to_owned())), at(seconds));
            (said.is_some(), watch.overdue(at(seconds)).map(|(limit, _)| limit))
        };
        assert_eq!([hear("1%", 2), hear("2%", 3), hear("2%", 500)], [(true, None), (false, None), (false, None)]);
        assert_eq!([hear("3%", 600), hear("3%", 1_199)], [(true, None), (false, None)]);
        assert_eq!(hear("3%", 1_200), (false, Some(STANDSTILL_MAX)));
    }
}
