//! Draws who led in each cell of a slice, and when, in the first run of the cell.

use super::Pooled;
use crate::experiment::grid::Slice;
use crate::experiment::read::Experiment;
use crate::report::model::Lane;
use crate::report::{Axis, Figure, Kind, Scale};

/// A figure for each slice that has clusters with a leader, and no table beside which it stands already.
pub(super) fn figures(experiment: &Experiment, pooled: &[Pooled<'_>]) -> Vec<Figure> {
    let slices = experiment.grid.slices.iter().filter(|slice| slice.spec.table.is_empty());
    slices.filter_map(|slice| figure(slice, pooled)).collect()
}

/// The figure of one slice. `None` if no cluster has a leader.
pub(super) fn figure(slice: &Slice, pooled: &[Pooled<'_>]) -> Option<Figure> {
    let [labels] = slice.labels.as_slice() else { return None };
    let first = |cell: &usize| pooled.get(*cell)?.runs.iter().min_by_key(|record| record.seed).copied();
    let runs = || labels.iter().zip(&slice.places).filter_map(|(label, (_, cell))| Some((label, first(cell)?)));
    let lanes = runs().flat_map(|(label, run)| match run.led.as_slice() {
        [] => vec![Lane { name: format!("{label}: nobody leads"), ..Lane::default() }],
        led => led.iter().map(|lane| Lane { name: format!("{label}: {}", lane.name), ..lane.clone() }).collect(),
    });
    let with_leader = runs().find(|(_, run)| !run.led.is_empty())?.1;
    let axis = |label: &str| Axis { label: label.to_owned(), scale: Scale::Linear };
    Some(Figure {
        id: format!("{}-leaders", slice.spec.name),
        title: "Who led, and when".to_owned(),
        says: "What the nodes said about themselves in the first run of each cluster. Where two lanes of one cluster are filled at the same time, it had two leaders. Where a lane is blank, the node said that it does not lead. Nodes that always said so have no lane.".to_owned(),
        x: axis("time since the run began (s)"),
        y: axis("cluster and node"),
        bands: with_leader.bands.clone(),
        kind: Kind::Strip { lanes: lanes.collect(), means: "leads".to_owned() },
    })
}
