//! Draws the curve of convergence: the share of partitions that agree at each poll.

use super::Convergence;
use super::spans::{Observation, observations};
use crate::report::Figure;
use crate::report::model::{Axis, Kind, Point, Scale, Series, Style};

/// Returns `None` if there were no polls or no partitions.
pub(super) fn curve(convergence: &Convergence) -> Option<Figure> {
    let point = |poll| {
        let observations = observations(poll, convergence.replicas);
        let all = observations.len().max(convergence.partitions as usize);
        let agreed = observations.values().filter(|observation| **observation == Observation::Agrees).count();
        let y = (all > 0).then(|| agreed as f64 / all as f64)?;
        Some(Point { x: convergence.since_heal(poll.at_ns), y: Some(y), ..Point::default() })
    };
    let points: Vec<Point> = convergence.after_heal().filter_map(point).collect();
    if points.is_empty() {
        return None;
    }
    let says =
        "Share of partitions whose owners all held the same data, by the digest of each owner. Nobody wrote meanwhile.";
    let axis = |label: &str, scale| Axis { label: label.to_owned(), scale };
    Some(Figure {
        id: "convergence".to_owned(),
        title: "Convergence after the heal".to_owned(),
        says: says.to_owned(),
        x: axis("time since the heal (s)", Scale::Linear),
        y: axis("partitions that agree", Scale::Share),
        bands: Vec::new(),
        kind: Kind::Lines { series: vec![Series { name: "agree".to_owned(), points, style: Style::Steps }] },
    })
}
