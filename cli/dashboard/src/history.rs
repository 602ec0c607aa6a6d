//! The last five minutes in numbers, and the times of the faults.
//!
//! Nodes report counters that grow until the process ends. Rates come from two reports of one process that follow
//! each other closely. Invariant: what was not observed is missing, and never 0.

use std::collections::{BTreeMap, VecDeque};

use driftkv_proto::v1::{RequestStatus, StatusReply};

use crate::api::{Band, Point};
use crate::differences::Differences;
use crate::picture::{ClusterView, Dated};
use crate::{plans, regions};

const SPAN_MS: u64 = 300_000;
/// Two reports that are further apart say too little about the last second.
const GAP_MS_MAX: u64 = 5_000;

#[derive(Debug, Default)]
pub struct History {
    pub points: VecDeque<Point>,
    pub bands: Vec<Band>,
    /// The last report of each node that was counted.
    counted: BTreeMap<String, Dated<StatusReply>>,
}

/// The requests of all nodes since their last reports.
#[derive(Debug, Default)]
struct Traffic {
    per_second: f64,
    errors_per_second: f64,
    /// The requests by the bounds of their time, in microseconds.
    times: BTreeMap<(u64, u64), u64>,
}

impl History {
    /// Adds the point of this picture.
    pub fn note(&mut self, picture: &ClusterView, differences: &Differences) {
        let traffic = self.count(picture);
        let traffic = traffic.as_ref();
        let tenths = |rate: f64| (rate * 10.0).round() / 10.0;
        let mut regions = regions::summaries(picture);
        regions.retain(|region| region.is_linked);
        self.points.push_back(Point {
            at_ms: picture.now_ms,
            requests: traffic.map(|it| tenths(it.per_second)),
            errors: traffic.map(|it| tenths(it.errors_per_second)),
            p50_ms: traffic.and_then(|it| it.percentile_ms(50)),
            p99_ms: traffic.and_then(|it| it.percentile_ms(99)),
            hints: picture.answers().next().map(|_| picture.hints().values().sum()),
            differing: differences.is_known.then_some(differences.differing.len()),
            lag_out_ms: regions.iter().map(|region| region.sending.lag_ms).max(),
            lag_in_ms: regions.iter().filter_map(|region| Some(region.receiving?.lag_ms)).max(),
        });
        self.note_plans(picture);
        self.forget(picture.now_ms);
    }

    /// Ends the bands at the last point, because nobody watches any more.
    pub fn rest(&mut self) {
        let last_ms = self.points.back().map(|point| point.at_ms);
        self.bands.iter_mut().for_each(|band| band.to_ms = band.to_ms.or(last_ms));
        self.counted.clear();
    }

    /// Drops what is too old, and what lies ahead because the clock was set back.
    pub fn forget(&mut self, now_ms: u64) {
        let kept = now_ms.saturating_sub(SPAN_MS) + 1..=now_ms;
        self.points.retain(|point| kept.contains(&point.at_ms));
        self.bands.retain(|band| band.to_ms.is_none_or(|to_ms| kept.contains(&to_ms)));
    }

    fn count(&mut self, picture: &ClusterView) -> Option<Traffic> {
        let mut traffic: Option<Traffic> = None;
        self.counted.retain(|name, _| picture.node(name).is_some());
        for node in picture.nodes.iter().filter(|node| node.answer().is_some()) {
            let Some(new) = &node.status else { continue };
            let Some(old) = self.counted.insert(node.name.clone(), new.clone()) else { continue };
            let gap_ms = new.at_ms.saturating_sub(old.at_ms);
            let is_same_process = (old.it.incarnation, old.it.boot) == (new.it.incarnation, new.it.boot);
            if let (Some(old), Some(new)) = (&old.it.requests, &new.it.requests)
                && is_same_process
                && (1..=GAP_MS_MAX).contains(&gap_ms)
            {
                traffic.get_or_insert_default().add(old, new, gap_ms);
            }
        }
        traffic
    }

    fn note_plans(&mut self, picture: &ClusterView) {
        for band in self.bands.iter_mut().filter(|band| picture.plans.iter().all(|plan| plan.id != band.id)) {
            band.to_ms.get_or_insert(picture.now_ms);
        }
        for plan in &picture.plans {
            if !self.bands.iter().any(|band| band.id == plan.id && band.to_ms.is_none()) {
                let kind = plan.experiment.faults.first().map_or("", |fault| fault.kind());
                let text = plans::describe(&plan.experiment, &picture.member_names());
                self.bands.push(Band { id: plan.id.clone(), kind, text, from_ms: picture.now_ms, to_ms: None });
            }
        }
    }
}

impl Traffic {
    fn add(&mut self, old: &RequestStatus, new: &RequestStatus, gap_ms: u64) {
        let failed = new.failed.saturating_sub(old.failed);
        let all = new.succeeded.saturating_sub(old.succeeded) + failed;
        self.per_second += all as f64 * 1e3 / gap_ms as f64;
        self.errors_per_second += failed as f64 * 1e3 / gap_ms as f64;
        let before: BTreeMap<u64, u64> = old.times.iter().map(|bucket| (bucket.from_us, bucket.requests)).collect();
        for bucket in &new.times {
            let more = bucket.requests.saturating_sub(before.get(&bucket.from_us).copied().unwrap_or(0));
            *self.times.entry((bucket.from_us, bucket.below_us)).or_default() += more;
        }
    }

    /// The middle of the bucket that holds this percentile.
    fn percentile_ms(&self, percent: u64) -> Option<f64> {
        let rank = (self.times.values().sum::<u64>() * percent).div_ceil(100).max(1);
        let mut passed = 0;
        let ((from_us, below_us), _) = self.times.iter().find(|(_, requests)| {
            passed += **requests;
            passed >= rank
        })?;
        Some(from_us.midpoint(*below_us) as f64 / 1e3)
    }
}

#[cfg(test)]
mod tests {
    use driftkv_proto::v1::{RequestStatus, TimeBucket};

    use super::{Differences, History, Point};
    use crate::picture::scene::Scene;

    /// Lets a node report so many requests of 1 ms, and so many that failed after 100 ms.
    fn report(scene: &mut Scene, node: usize, succeeded: u64, failed: u64) {
        let bucket = |us: u64, requests| TimeBucket { from_us: us - 10, below_us: us + 10, requests };
        let times = vec![bucket(1_000, succeeded), bucket(100_000, failed)];
        scene.statuses[node].requests = Some(RequestStatus { succeeded, failed, times });
    }

    fn point(history: &mut History, scene: &mut Scene) -> Point {
        history.note(&scene.next(), &Differences::default());
        history.points.back().unwrap().clone()
    }

    #[test]
    fn a_point_has_the_requests_of_all_nodes_in_the_last_second() {
        let (mut history, mut scene) = (History::default(), Scene::new(3, 8));
        report(&mut scene, 0, 5_000, 900);
        report(&mut scene, 1, 0, 0);
        assert_eq!(point(&mut history, &mut scene).requests, None, "one report gives no rate");
        report(&mut scene, 0, 5_060, 900);
        report(&mut scene, 1, 38, 2);
        let Point { requests, errors, p50_ms, p99_ms, .. } = point(&mut history, &mut scene);
        assert_eq!([requests, errors, p50_ms, p99_ms], [100.0, 2.0, 1.0, 100.0].map(Some));
        let idle = point(&mut history, &mut scene);
        assert_eq!((idle.requests, idle.p50_ms, idle.hints), (Some(0.0), None, Some(0)));
    }

    #[test]
    fn restarts_silence_and_old_releases_leave_gaps() {
        let (mut history, mut scene) = (History::default(), Scene::new(3, 8));
        point(&mut history, &mut scene);
        assert_eq!(point(&mut history, &mut scene).requests, None, "these nodes report no requests");
        report(&mut scene, 0, 10, 0);
        point(&mut history, &mut scene);
        scene.statuses[0].boot = 2;
        report(&mut scene, 0, 700, 0);
        assert_eq!(point(&mut history, &mut scene).requests, None, "the counters are those of another process");
        scene.silent = vec![0, 1, 2];
        for _ in 0..6 {
            let silent = point(&mut history, &mut scene);
            assert_eq!((silent.requests, silent.hints, silent.differing), (None, None, None));
        }
        scene.silent.clear();
        report(&mut scene, 0, 9_000, 0);
        assert_eq!(point(&mut history, &mut scene).requests, None, "these belong to the seconds of silence");
        report(&mut scene, 0, 9_004, 0);
        assert_eq!(point(&mut history, &mut scene).requests, Some(4.0));
    }

    #[test]
    fn points_and_bands_are_kept_for_five_minutes() {
        let (mut history, mut scene) = (History::default(), Scene::new(3, 8));
        scene.plans = vec!["{for: 9s, faults: [{kind: pause, node: n1, down: 9s}]}"];
        let from_ms = point(&mut history, &mut scene).at_ms;
        point(&mut history, &mut scene);
        assert_eq!((history.bands.len(), history.bands[0].to_ms), (1, None));
        scene.plans.clear();
        let to_ms = point(&mut history, &mut scene).at_ms;
        let band = &history.bands[0];
        assert_eq!((band.text.as_str(), band.from_ms, band.to_ms), ("a pause of n1", from_ms, Some(to_ms)));
        for _ in 0..300 {
            point(&mut history, &mut scene);
        }
        assert_eq!((history.points.len(), history.bands.len()), (300, 0));
    }
}
