//! Begins and ends an experiment for a program, through the annotation. Each call waits until every
//! node has the experiment, or no node has it any more.
//! Invariants: an experiment that is refused, or that nobody takes, is taken back. Another running
//! experiment is never ended.

use std::time::{Duration, Instant};

use driftkv_commands::error::{Exit, Failure};
use driftkv_proto::faults::Experiment;
use k8s_openapi::jiff::Timestamp;
use tokio::time::sleep;

use super::follow::{self, Follower, Outcome, SILENT_MAX};
use super::{is_under_way, picture, take_back, write};
use crate::cluster::Cluster;
use crate::site::Site;

/// The time between two looks. Records of runs are only as exact as this.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Asks the operator for the experiment in `text`, and waits until all nodes have it.
///
/// Errors: the experiment is refused, or nobody takes it.
pub async fn begin(site: &Site, name: &str, text: &str, experiment: &Experiment) -> Result<(), Failure> {
    let before = Cluster::find(site, Some(name)).await?;
    is_under_way(&before, experiment)?;
    write(site, &before, Some(text)).await?;
    match begun(site, &before, text, experiment).await {
        Ok(()) => Ok(()),
        Err(failure) => {
            // The run is told that the experiment did not begin. So it must not begin later.
            let taken = take_back(site, &before, text).await;
            Err(match taken {
                Ok(_) => failure,
                Err(error) => failure.hint(format!("The annotation may still be there: {error}")),
            })
        }
    }
}

async fn begun(site: &Site, before: &Cluster, text: &str, experiment: &Experiment) -> Result<(), Failure> {
    let (mut follower, asked) = (Follower::new(before, text, &experiment.id), Instant::now());
    loop {
        let now = look(site, &before.name, asked).await?;
        if let Some(now) = now {
            let is_ours = now.text("/status/chaos/id") == experiment.id;
            if let Some(why) = follow::failed(&now).filter(|_| is_ours) {
                return Err(Failure::failed(format!("not taken by {why}")));
            }
            let (_, outcome) = follower.look(&now, asked.elapsed(), Timestamp::now());
            match outcome {
                None if is_ours && follow::is_everywhere(&now) => return Ok(()),
                None => {}
                // The experiment was shorter than the time between two looks.
                Some(Outcome::Ended) => return Ok(()),
                Some(Outcome::Refused(why)) => return Err(Failure::failed(format!("refused: {why}"))),
                Some(Outcome::Cleared(why)) => return Err(Failure::failed(format!("ended at once: {why}"))),
                Some(Outcome::Silent) => return Err(silent("begun")),
            }
        }
        if asked.elapsed() > SILENT_MAX {
            return Err(silent("begun everywhere"));
        }
        sleep(LOOK_EVERY).await;
    }
}

/// Removes the annotation if it asks for an experiment whose id `is_ours`, and waits until no node
/// has it.
///
/// Errors: a node may still have it.
pub async fn end(site: &Site, name: &str, is_ours: impl Fn(&str) -> bool) -> Result<(), Failure> {
    let asked = Instant::now();
    let before = Cluster::find(site, Some(name)).await?;
    let text = before.text(picture::ANNOTATION_POINTER);
    if Experiment::parse(text).is_ok_and(|asked| is_ours(&asked.id)) {
        take_back(site, &before, text).await?;
    }
    loop {
        let now = look(site, name, asked).await?;
        if now.is_some_and(|now| follow::is_settled(&now) || !is_ours(now.text("/status/chaos/id"))) {
            return Ok(());
        }
        if asked.elapsed() > SILENT_MAX {
            return Err(silent("ended"));
        }
        sleep(LOOK_EVERY).await;
    }
}

/// Returns `None` if the API server is unavailable for a while.
async fn look(site: &Site, name: &str, since: Instant) -> Result<Option<Cluster>, Failure> {
    match Cluster::find(site, Some(name)).await {
        Ok(now) => Ok(Some(now)),
        Err(failure) if failure.exit == Exit::Unavailable && since.elapsed() < SILENT_MAX => Ok(None),
        Err(failure) => Err(failure),
    }
}

fn silent(what: &str) -> Failure {
    Failure::unavailable(format!("the operator has not {what} it in {} s", SILENT_MAX.as_secs()))
}
