//! The files of a report in its directory: `report.json` (everything), `report.html`, `summary.md`
//! and `junit.xml`. They can be drawn again at any time.
//! Invariants: `read` returns what `write` was given, without numbers that are not finite, because
//! JSON cannot hold them. A reader never sees half a file.

use std::fs;
use std::path::Path;

use driftkv_load::run_dir::FileError;

use super::model::{Kind, Lane, Point, Report};
use super::{html, junit, summary_md};

/// Writes all files of `report` into `directory`, and creates the directory if necessary. An error
/// leaves no file half written.
pub fn write(directory: &Path, report: &Report) -> Result<(), FileError> {
    fs::create_dir_all(directory).map_err(FileError::at(directory))?;
    let path = directory.join("report.json");
    let json = serde_json::to_string_pretty(&finite(report)).map_err(|error| FileError::at(&path)(error.into()))?;
    put(&path, &(json + "\n"))?;
    put(&directory.join("report.html"), &html(report))?;
    put(&directory.join("summary.md"), &summary_md(report))?;
    put(&directory.join("junit.xml"), &junit(report))
}

/// Reads the report in `directory`, to draw it again or to compare it.
///
/// Errors: there is no report, or the file is not one.
pub fn read(directory: &Path) -> Result<Report, FileError> {
    let path = directory.join("report.json");
    let text = fs::read(&path).map_err(FileError::at(&path))?;
    serde_json::from_slice(&text).map_err(|error| FileError::at(&path)(error.into()))
}

/// Writes `text` to `path`. Readers see the old file or the new one, never a part.
pub(super) fn put(path: &Path, text: &str) -> Result<(), FileError> {
    driftkv_user_io::file::replace(path, text).map_err(FileError::at(path))
}

/// `report` without the numbers that JSON cannot hold.
fn finite(report: &Report) -> Report {
    let mut report = report.clone();
    for figure in report.figures.iter_mut().chain(&mut report.lost_write) {
        figure.bands.retain(|band| !band.from.is_nan() && !band.to.is_nan());
        for band in &mut figure.bands {
            for end in [&mut band.from, &mut band.to] {
                *end = end.clamp(f64::MIN, f64::MAX);
            }
        }
        match &mut figure.kind {
            Kind::Lines { series } | Kind::Bars { series, .. } => {
                for of in series {
                    of.points.retain(|point| point.x.is_finite());
                    of.points.iter_mut().for_each(clear);
                }
            }
            Kind::Heat { cells, .. } => cells.retain(|cell| cell.value.is_finite()),
            Kind::Strip { lanes, .. } => lanes.iter_mut().for_each(clear_lane),
            Kind::Story(story) => {
                story.lanes.iter_mut().for_each(clear_lane);
                story.walls.retain(|wall| wall.from.is_finite() && wall.to.is_finite());
                story.events.retain(|event| event.at.is_none_or(f64::is_finite));
            }
            Kind::Timeline { lanes } => {
                for lane in lanes {
                    lane.ops.retain(|op| op.from.is_finite());
                    lane.ops.iter_mut().for_each(|op| op.to = op.to.filter(|to| to.is_finite()));
                }
            }
        }
    }
    report
}

fn clear_lane(lane: &mut Lane) {
    for spans in [&mut lane.spans, &mut lane.unknown] {
        spans.retain(|span| [span.from, span.to, span.share].iter().all(|of| of.is_finite()));
    }
}

fn clear(point: &mut Point) {
    for of in [&mut point.y, &mut point.lo, &mut point.hi] {
        *of = of.filter(|of| of.is_finite());
    }
}
