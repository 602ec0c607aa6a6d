//! Reads the lines of one node from its pod's log, and repeats that if the log is followed.
//! A followed log ends with its container or with the connection. It is then requested again from
//! the last line on, until Ctrl-C.
//! Invariants: every line is shown once, however often the connection breaks. If lines are not
//! taken, reading waits.

use std::time::Duration;

use driftkv_commands::error::{Exit, Failure};
use futures_util::AsyncBufRead;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::LogParams;
use tokio::sync::mpsc::Sender;
use tokio::time::{Instant, sleep, timeout};

use super::lines::{self, Line};
use super::merge::Arrival;
use crate::site::{self, CALL_MAX, Site, call};

/// The name of a node's container.
pub const CONTAINER: &str = "node";
/// The wait before a followed log is requested again.
const AGAIN: Duration = Duration::from_secs(1);

/// What to read from one pod.
#[derive(Clone, Debug)]
pub struct Source {
    /// The pod's name.
    pub pod: String,
    /// The container to read.
    pub container: &'static str,
    /// How many of the last lines to begin with. `None` for all.
    pub tail: Option<i64>,
    /// The greatest age of a line.
    pub since: Option<Duration>,
    /// Whether to read the log from before the last restart.
    pub previous: bool,
    /// Whether to go on with new lines.
    pub follow: bool,
}

/// Opens a log as the kubelet returns it. With `follow`, its first line may take long.
pub async fn open(site: &Site, pod: &str, params: &LogParams) -> Result<impl AsyncBufRead + Unpin + use<>, Failure> {
    let api: Api<Pod> = Api::namespaced(site.client.clone(), &site.namespace);
    let what = format!("read the log of {pod}");
    if params.follow {
        // The API server may send nothing before the first line, so there is no deadline.
        return api.log_stream(pod, params).await.map(Box::pin).map_err(|error| site::failure(&what, &error));
    }
    call(&what, api.log_stream(pod, params)).await.map(Box::pin)
}

/// How far a log was read. The next reading continues there.
#[derive(Debug, Default)]
struct Place {
    /// The time of the last line, and how many lines with that time were taken.
    last: Option<(Timestamp, usize)>,
    /// What came last if it had no end. It may be the beginning of a line.
    cut: Option<Line>,
    /// When the log was requested for the first time.
    asked: Option<Instant>,
    /// Whether the log was opened at least once.
    was_open: bool,
}

impl Place {
    fn take(&mut self, line: &Line) {
        self.last = match (line.time, self.last) {
            (Some(time), Some((last, taken))) if time == last => Some((last, taken + 1)),
            (Some(time), _) => Some((time, 1)),
            (None, last) => last,
        };
    }
}

impl Source {
    /// Reads until the end of the log. If it is followed, reads until nobody takes lines any more.
    pub async fn read(self, site: Site, lines: Sender<Arrival>, troubles: Sender<Failure>) {
        let mut place = Place::default();
        let mut reported = String::new();
        loop {
            let outcome = self.once(&site, &lines, &mut place).await;
            if let Err(failure) = outcome {
                let is_new = reported != failure.message;
                reported.clone_from(&failure.message);
                if is_new {
                    let _ = troubles.send(failure).await;
                }
            } else if self.follow && !lines.is_closed() && reported != self.pod {
                reported.clone_from(&self.pod);
                let ended = Failure::unavailable(format!("{}: its log ended; waiting for more", self.pod));
                let _ = troubles.send(ended).await;
            }
            if !self.follow || lines.is_closed() {
                return;
            }
            sleep(AGAIN).await;
        }
    }

    /// Reads the log once, from `place` on.
    async fn once(&self, site: &Site, lines: &Sender<Arrival>, place: &mut Place) -> Result<(), Failure> {
        let params = self.params(place);
        place.asked.get_or_insert_with(Instant::now);
        let mut log = open(site, &self.pod, &params).await?;
        place.was_open = true;
        let gap = |why: String| Failure::new(Exit::Unavailable, format!("read the log of {}: {why}", self.pod));
        let mut known = place.last;
        loop {
            let next = lines::next(&mut log);
            let line = match self.follow {
                true => next.await,
                false => timeout(CALL_MAX, next).await.map_err(|_| gap("no more data arrives".to_owned()))?,
            };
            let Some((line, is_whole)) = line.map_err(|error| gap(error.to_string()))? else { return Ok(()) };
            if is_old(&line, &mut known) {
                continue;
            }
            // The connection may have broken within the line. If it comes again like this, it is all
            // that the container wrote.
            if self.follow && !is_whole && (line.time.is_none() || place.cut.as_ref() != Some(&line)) {
                place.cut = Some(line);
                return Ok(());
            }
            place.take(&line);
            if lines.send((Instant::now(), line)).await.is_err() {
                return Ok(());
            }
        }
    }

    fn params(&self, place: &Place) -> LogParams {
        let (tail, since) = match place.asked.map(|asked| asked.elapsed()) {
            _ if place.last.is_some() => (None, None),
            None => (self.tail, self.since),
            // Only new lines are wanted, which are those since the first request.
            Some(passed) if self.tail == Some(0) => (None, Some(passed)),
            Some(passed) => {
                // A log that was open and had no line was empty. So all of its lines are new.
                let was_empty = place.was_open && place.cut.is_none();
                (self.tail.filter(|_| !was_empty), self.since.map(|since| since + passed))
            }
        };
        LogParams {
            container: Some(self.container.to_owned()),
            follow: self.follow,
            previous: self.previous,
            tail_lines: tail,
            since_seconds: since.map(|since| i64::try_from(since.as_millis().div_ceil(1_000)).unwrap_or(i64::MAX)),
            // The request has room for whole seconds, and the client would round up.
            since_time: place.last.and_then(|(time, _)| Timestamp::from_second(time.as_second()).ok()),
            timestamps: true,
            ..LogParams::default()
        }
    }
}

/// Whether the line was taken by an earlier reading. `known` is the place where that reading ended,
/// and counts down the lines of that time.
fn is_old(line: &Line, known: &mut Option<(Timestamp, usize)>) -> bool {
    let (Some(time), Some((last, taken))) = (line.time, known) else { return false };
    let is_taken = time == *last && *taken > 0;
    *taken -= usize::from(is_taken);
    is_taken || time < *last
}

#[cfg(test)]
mod tests;
