//! Measures how far each of two regions is behind the other, from what their nodes report (`lag.json` of a run).
//! Lag is the age of the oldest change that a region has yet to send, and its backlog is the keys with such changes.
//! Invariant: a region counts as current only if all its nodes have said so in one look.
//! Not here: asking the nodes (`experiment/perform/regions.rs`).

use std::path::Path;

use driftkv_load::faults::Period;
use driftkv_load::run_dir::{self, FileError};
use serde::Serialize;

use crate::experiment::regions::NAMES;
use crate::measure::Phase;
use crate::metrics::{Metric, Metrics};
use crate::report::model::{Axis, Kind, Point, Scale, Series, Style};
use crate::report::{Band, Figure};

const FILE: &str = "lag.json";

/// The looks of one run, in order of time.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Lag {
    /// They go on after the load, until both regions are current.
    pub looks: Vec<Look>,
}

/// What the nodes of both regions reported at one time.
#[derive(Clone, Debug, Serialize)]
pub struct Look {
    /// When they were asked, in nanoseconds after the start of the run.
    pub at_ns: u64,
    /// What each region has yet to send to the other, in the order of [`NAMES`]. `None`: none of its nodes answered.
    pub backlogs: [Option<Backlog>; 2],
}

/// What one region has yet to send.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Backlog {
    /// The greatest lag of its nodes.
    pub lag_ms: u64,
    /// The age of the oldest change of which some owner does not know that it has arrived.
    pub oldest_ms: u64,
    /// Its pending keys, each counted once.
    pub pending_keys: u64,
    /// Whether these numbers cover everything: all nodes answered, and none has hints or a full sync.
    pub is_complete: bool,
}

impl Look {
    /// Whether each region has everything that the other acknowledged until `at_ns`.
    pub fn has_all_until(&self, at_ns: u64) -> bool {
        let Some(since_ms) = self.at_ns.checked_sub(at_ns).map(|ns| ns / 1_000_000) else { return false };
        let has_sent = |it: Backlog| it.is_complete && (it.pending_keys == 0 || it.oldest_ms < since_ms);
        self.backlogs.iter().all(|backlog| backlog.is_some_and(has_sent))
    }
}

impl Lag {
    /// Stores this in the directory of a run.
    pub fn write(&self, directory: &Path) -> Result<(), FileError> {
        run_dir::write_json(&directory.join(FILE), self)
    }

    /// The measurements of a run with these phases and faults.
    pub fn metrics(&self, phases: &[Phase], periods: &[Period]) -> Metrics {
        let mut metrics = Metrics::new();
        let end_s = phases.last().map_or(0.0, |phase| phase.to_s);
        let of_phases = phases.iter().map(|phase| (format!("phase.{}.", phase.name), phase.from_s..phase.to_s));
        for (prefix, span) in of_phases.chain([(String::new(), 0.0..end_s)]) {
            let looks = self.looks.iter().filter(|look| span.contains(&seconds(look.at_ns)));
            let mut lags: Vec<u64> = looks.flat_map(|look| look.backlogs).flatten().map(|it| it.lag_ms).collect();
            lags.sort_unstable();
            for (word, lag_ms) in [("p50", lags.get(lags.len() / 2)), ("max", lags.last())] {
                metrics.extend(lag_ms.map(|ms| (format!("{prefix}regions.lag.{word}_ms"), Metric::count(*ms))));
            }
        }
        let most = self.looks.iter().flat_map(|look| look.backlogs).flatten().map(|it| it.pending_keys).max();
        metrics.extend(most.map(|keys| ("regions.backlog.max".to_owned(), Metric::count(keys))));
        let cuts = periods.iter().filter(|period| period.kinds.iter().any(|kind| kind == "region-cut"));
        let caught_up = cuts.filter_map(|period| period.to_ns).max().and_then(|heal_ns| self.catch_up(heal_ns));
        metrics.extend(caught_up.map(|metric| ("regions.catch_up_s".to_owned(), metric)));
        metrics
    }

    /// The lag and the backlog over time, with the faults as `bands`.
    pub fn figures(&self, bands: &[Band]) -> [Figure; 2] {
        let figure = |id: &str, title: &str, says: &str, y: Axis, value: fn(Backlog) -> Option<u64>| Figure {
            id: id.to_owned(),
            title: title.to_owned(),
            says: says.to_owned(),
            x: Axis { label: "time since the run began (s)".to_owned(), scale: Scale::Linear },
            y,
            bands: bands.to_vec(),
            kind: Kind::Lines { series: self.lines(value) },
        };
        let lag = "The age of the oldest change that a region had yet to send to the other, as its nodes reported it. \
                   A line has a gap where nothing was waiting.";
        let backlog =
            "The keys with changes that a region had yet to send. A key counts once, however often it changed.";
        let axis = |label: &str, scale| Axis { label: label.to_owned(), scale };
        [
            figure("region-lag", "Lag between the regions", lag, axis("lag (ms)", Scale::Log), |it| {
                Some(it.lag_ms).filter(|lag_ms| *lag_ms > 0)
            }),
            figure("region-backlog", "Backlog of each region", backlog, axis("pending keys", Scale::Linear), |it| {
                Some(it.pending_keys)
            }),
        ]
    }

    /// The time after `heal_ns` until both regions had all from before. It is a lower bound if that was not seen.
    fn catch_up(&self, heal_ns: u64) -> Option<Metric> {
        let found = self.looks.iter().find(|look| look.has_all_until(heal_ns));
        let after_ns = found.or(self.looks.last())?.at_ns.checked_sub(heal_ns)?;
        Some(Metric { is_at_least: found.is_none(), ..Metric::new(seconds(after_ns)) })
    }

    fn lines(&self, value: fn(Backlog) -> Option<u64>) -> Vec<Series> {
        let line = |(index, (from, to)): (usize, (&str, &str))| {
            let point = |look: &Look| {
                let y = look.backlogs.get(index).copied().flatten().and_then(value);
                Point { x: seconds(look.at_ns), y: y.map(|y| y as f64), ..Point::default() }
            };
            Series {
                name: format!("{from} to {to}"),
                points: self.looks.iter().map(point).collect(),
                style: Style::Line,
            }
        };
        NAMES.into_iter().zip(NAMES.into_iter().rev()).enumerate().map(line).collect()
    }
}

fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing)]
    use super::{Backlog, Lag, Look, Period, Phase};

    const S: u64 = 1_000_000_000;

    /// A look at `at` seconds, in which the second region has a key of this age.
    fn look(at: u64, age_ms: u64, is_complete: bool) -> Look {
        let behind = Backlog { lag_ms: age_ms, oldest_ms: age_ms, pending_keys: at, is_complete };
        Look { at_ns: at * S, backlogs: [Some(Backlog { is_complete: true, ..Backlog::default() }), Some(behind)] }
    }

    #[test]
    fn regions_have_caught_up_when_all_nodes_have_only_changes_from_after_the_cut() {
        let kinds = vec!["region-cut".to_owned()];
        let cut =
            [Period { id: String::new(), kinds, from_ns: S, to_ns: Some(5 * S), is_verified: true, sides: vec![] }];
        let phases = [Phase { name: "cut".to_owned(), from_s: 1.0, to_s: 5.0 }];
        let looks = vec![look(0, 0, true), look(4, 3_000, true), look(6, 5_000, true), look(7, 90, false)];
        let mut lag = Lag { looks };
        let unseen = lag.metrics(&phases, &cut)["regions.catch_up_s"];
        assert_eq!((unseen.value, unseen.is_at_least), (2.0, true));
        lag.looks.push(look(8, 90, true));
        let metrics = lag.metrics(&phases, &cut);
        let names = ["regions.catch_up_s", "phase.cut.regions.lag.max_ms", "regions.backlog.max"];
        assert_eq!(names.map(|name| metrics[name].value), [3.0, 3_000.0, 8.0]);
        assert!(metrics.keys().all(|name| crate::metrics::unknown(name, &["cut"]).is_none()));
        assert!(!lag.metrics(&phases, &[]).contains_key("regions.catch_up_s"));
    }
}
