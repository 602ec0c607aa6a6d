//! Stale reads over time, by age and by versions, the Gamma of each key, and reads that count an
//! increment twice.

use std::collections::BTreeMap;

use driftkv_judge::run_verdict::wilson;

use super::over_time::middle;
use super::{axis, figure, point, series, time_figure, with};
use crate::measure::Run;
use crate::report::Figure;
use crate::report::model::{Kind, Point, Scale, Style};

/// The most points in the figure of Gamma.
const KEYS_MAX: usize = 500;
/// Reads that are this many versions behind, or more, share one bar.
const VERSIONS_MAX: u64 = 10;

/// The share of stale reads, second by second.
pub(super) fn over_time(run: &Run<'_>) -> Option<Figure> {
    let stale = &run.findings.real_time;
    let mut buckets: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    let second = |start: &i64| u64::try_from(*start).unwrap_or_default() / 1_000_000_000;
    stale.judged_at.iter().for_each(|start| buckets.entry(second(start)).or_default().1 += 1);
    stale.stale_at.iter().for_each(|start| buckets.entry(second(start)).or_default().0 += 1);
    let points = buckets.into_iter().map(|(second, (stale, reads))| {
        let (lo, hi) = wilson(stale, reads).unzip();
        Point { lo, hi, ..point(middle(second), stale as f64 / reads.max(1) as f64) }
    });
    let says = "A read is stale if it missed a write that was acknowledged before the read began. The share is that of all reads with an acknowledged write before them, by the second in which they began. \
                Bars are 95 % intervals (Wilson).";
    let lines = vec![series("stale reads", Style::Line, points.collect())];
    time_figure(run, "stale-over-time", "Stale reads over time", says, axis("stale reads", Scale::Share), lines)
}

/// The reads that counted an increment twice, second by second. `None` if no read did.
pub(super) fn twice(run: &Run<'_>) -> Option<Figure> {
    let starts = &run.verdict.maps.as_ref()?.twice.as_ref().filter(|twice| twice.reads > 0)?.reads_at;
    let second = |ns: u64| ns / 1_000_000_000;
    let mut buckets: BTreeMap<u64, u64> = (0..second(run.samples.end_ns)).map(|second| (second, 0)).collect();
    starts.iter().for_each(|start| *buckets.entry(second(start.unsigned_abs())).or_default() += 1);
    let points = buckets.into_iter().map(|(second, reads)| point(middle(second), reads as f64));
    let says = "A retry that cannot find its first attempt counts beside it, until the nodes have compared them. These reads showed both, by the second in which they began.";
    let lines = vec![series("reads that counted twice", Style::Line, points.collect())];
    time_figure(run, "twice-over-time", "Reads that counted twice", says, axis("reads", Scale::Linear), lines)
}

/// Stale reads by their age.
pub(super) fn ages(run: &Run<'_>) -> Option<Figure> {
    let ages: Vec<f64> = run.findings.real_time.ages.iter().map(|age| *age as f64 / 1e6).collect();
    let greatest = ages.iter().copied().reduce(f64::max)?;
    // The bars end at 0.1, 0.2, 0.5, 1, 2, 5, 10 ms and so on.
    let steps = (0..).flat_map(|decade: i32| [1.0, 2.0, 5.0].map(|step| step * 10_f64.powi(decade - 1)));
    let mut ends: Vec<f64> = steps.take_while(|end| *end < greatest).collect();
    ends.push(f64::INFINITY);
    let mut from = 0.0;
    let mut bars = Vec::new();
    for end in ends {
        let count = ages.iter().filter(|age| (from..end).contains(*age)).count();
        let name = if end.is_finite() { format!("{from}-{end}") } else { format!("{from} and more") };
        bars.push((name, count as f64));
        from = end;
    }
    let says = "The age of a stale read is the time from the end of the first write that it missed to its start.";
    bar_figure("stale-age", "Age of stale reads", says, "age (ms)", bars)
}

/// Stale reads by the number of versions that they were behind.
pub(super) fn versions(run: &Run<'_>) -> Option<Figure> {
    let behind = &run.findings.real_time.behind;
    let greatest = behind.iter().map(|(least, _)| *least).max()?.min(VERSIONS_MAX);
    let count =
        |versions: u64| behind.iter().filter(|(least, _)| (*least).min(VERSIONS_MAX) == versions).count() as f64;
    let name =
        |versions: u64| if versions == VERSIONS_MAX { format!("{versions} and more") } else { versions.to_string() };
    let bars = (1..=greatest).map(|versions| (name(versions), count(versions))).collect();
    let says = "How many acknowledged writes were newer than the value that a stale read returned. The true number may be higher.";
    bar_figure("versions-behind", "Versions behind", says, "versions behind, at least", bars)
}

fn bar_figure(id: &str, title: &str, says: &str, x: &str, bars: Vec<(String, f64)>) -> Option<Figure> {
    let (categories, heights): (Vec<String>, Vec<f64>) = bars.into_iter().unzip();
    let points: Vec<Point> =
        heights.into_iter().enumerate().map(|(place, height)| point(place as f64, height)).collect();
    let kind = Kind::Bars { categories, series: vec![series("stale reads", Style::Dots, points)] };
    let empty = figure(id, title, says, axis("stale reads", Scale::Linear), kind);
    Some(Figure { x: axis(x, Scale::Linear), ..empty })
}

/// The Gamma of each key, the greatest first. `None` if all are 0.
pub(super) fn gamma(run: &Run<'_>) -> Option<Figure> {
    let gammas = &run.verdict.distance.gammas;
    let positive = gammas.iter().take_while(|gamma| **gamma > 0).count();
    if positive == 0 {
        return None;
    }
    let step = positive.div_ceil(KEYS_MAX);
    let some = gammas.iter().take(positive).enumerate().step_by(step);
    let points = some.map(|(place, gamma)| point((place + 1) as f64, *gamma as f64 / 1e6)).collect();
    let says = format!(
        "Gamma is how much longer all operations on a key would have to last to make the key linearizable. The keys are sorted by it. {positive} of {} keys have a Gamma above 0.",
        gammas.len()
    );
    let empty =
        figure("gamma", "Gamma by key", &says, axis("Gamma (ms)", Scale::Log), Kind::Lines { series: Vec::new() });
    with(
        Figure { x: axis("keys, the furthest from linearizable first", Scale::Linear), ..empty },
        vec![series("Gamma", Style::Dots, points)],
    )
}
