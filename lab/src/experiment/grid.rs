//! The cells of an experiment. A cell is one combination of settings that a slice asks for.
//! Invariants: equal settings are one cell, even if several slices share them. The name of a cell
//! shows its settings and is a valid directory name.

use std::collections::HashMap;

use serde_json::{Map, Value};

use super::refused::{Origins, Refused, settings};
use super::schedule;
use super::spec::{AxisSpec, PointSpec, SliceSpec, Spec};

/// A grid with more cells than this is taken for a mistake.
const CELLS_MAX: usize = 10_000;

/// All cells, and their positions in the slices.
#[derive(Clone, Debug)]
pub struct Grid {
    /// Every cell once, in the order in which they run.
    pub cells: Vec<Cell>,
    /// The slices, in the order of the file.
    pub slices: Vec<Slice>,
}

/// One combination of settings to run.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The name, which is also the name of its directory.
    pub name: String,
    /// Axis names and labels from all slices that contain the cell. If several slices have an axis
    /// of the same name, the first one counts.
    pub axes: Vec<(String, String)>,
    /// The settings of this cell.
    pub spec: Spec,
    /// The same settings as plain values, without `grid` and `quick`.
    pub resolved: Value,
    /// Indices of the slices that contain the cell.
    pub slices: Vec<usize>,
    /// Where the file says what slices, axes and `quick` set in this cell.
    pub origins: Origins,
}

/// The cells that one slice shows in its charts.
#[derive(Clone, Debug)]
pub struct Slice {
    /// The slice as the file has it.
    pub spec: SliceSpec,
    /// The labels of each axis.
    pub labels: Vec<Vec<String>>,
    /// For each position (an index on each axis), the index of its cell.
    pub places: Vec<(Vec<usize>, usize)>,
}

impl Grid {
    /// Builds all cells from `value`. `origins` says where the fields were set that `value` already
    /// contains.
    pub(super) fn new(spec: &Spec, value: &Value, origins: &Origins) -> Result<Self, Refused> {
        let mut plain = value.clone();
        if let Some(fields) = plain.as_object_mut() {
            fields.remove("grid");
            fields.remove("quick");
        }
        let mut grid = Self { cells: Vec::new(), slices: Vec::new() };
        let mut known = HashMap::new();
        if spec.grid.is_empty() {
            grid.add(&mut known, spec.name.clone(), plain, origins)?;
            return Ok(grid);
        }
        for (index, slice) in spec.grid.iter().enumerate() {
            let at = format!("grid.{index}");
            check_name("slice", &slice.name).map_err(|why| Refused::at(&format!("{at}.name"), why))?;
            let named = |refused: Refused| refused.prefixed(&format!("{at} ({})", slice.name));
            grid.add_slice(&mut known, index, slice, (&plain, origins)).map_err(named)?;
        }
        Ok(grid)
    }

    fn add_slice(
        &mut self,
        known: &mut HashMap<String, usize>,
        index: usize,
        slice: &SliceSpec,
        (plain, origins): (&Value, &Origins),
    ) -> Result<(), Refused> {
        let here = ["grid".to_owned(), index.to_string()];
        let place = |inner: &[&str]| {
            [&here, inner.iter().map(|part| (*part).to_owned()).collect::<Vec<_>>().as_slice()].concat()
        };
        if slice.axes.is_empty() || slice.axes.len() > 2 {
            let why = format!("it has {} axes; a slice needs one or two", slice.axes.len());
            return Err(Refused { at: place(&["axes"]), why });
        }
        let (mut base, mut origins) = (plain.clone(), origins.clone());
        for (path, field) in &slice.set {
            change(&mut base, &mut origins, (path, field), place(&["set", path]))?;
        }
        let axis = |(number, axis): (usize, &AxisSpec)| axis_points(axis, &place(&["axes", &number.to_string()]));
        let axes = slice.axes.iter().enumerate().map(axis).collect::<Result<Vec<_>, _>>()?;
        let mut places = Vec::new();
        for place in combinations(&axes.iter().map(Vec::len).collect::<Vec<_>>()) {
            let (mut cell, mut origins) = (base.clone(), origins.clone());
            let mut labels = Vec::new();
            for ((axis, points), at_axis) in slice.axes.iter().zip(&axes).zip(&place) {
                let Some(point) = points.get(*at_axis) else { continue };
                for (path, field, origin) in &point.sets {
                    change(&mut cell, &mut origins, (path, field), origin.clone())?;
                }
                labels.push((axis.name.clone(), point.label.clone()));
            }
            let name = cell_name(&slice.name, &labels);
            let cell = self.add(known, name, cell, &origins).map_err(|refused| refused.or_at(&here))?;
            if let Some(cell) = self.cells.get_mut(cell) {
                cell.belongs_to(index, labels);
            }
            places.push((place, cell));
        }
        let labels = axes.iter().map(|points| points.iter().map(|point| point.label.clone()).collect()).collect();
        self.slices.push(Slice { spec: slice.clone(), labels, places });
        Ok(())
    }

    /// Adds a cell unless its settings exist already, and returns its index. An error without a
    /// place belongs to the slice.
    fn add(
        &mut self,
        known: &mut HashMap<String, usize>,
        name: String,
        resolved: Value,
        origins: &Origins,
    ) -> Result<usize, Refused> {
        let text = resolved.to_string();
        if let Some(cell) = known.get(&text) {
            return Ok(*cell);
        }
        if self.cells.iter().any(|cell| cell.name == name) {
            let why = format!(
                "two cells with different settings would both be called {name}; rename a slice, an axis or a label"
            );
            return Err(Refused::at("", why));
        }
        if self.cells.len() == CELLS_MAX {
            return Err(Refused::at("", format!("there are more than {CELLS_MAX} cells")));
        }
        let spec = settings(&resolved).map_err(|refused| refused.given(origins).prefixed(&name))?;
        known.insert(text, self.cells.len());
        let origins = origins.clone();
        self.cells.push(Cell { name, axes: Vec::new(), spec, resolved, slices: Vec::new(), origins });
        Ok(self.cells.len() - 1)
    }
}

impl Cell {
    fn belongs_to(&mut self, slice: usize, labels: Vec<(String, String)>) {
        if !self.slices.contains(&slice) {
            self.slices.push(slice);
        }
        for (axis, label) in labels {
            if !self.axes.iter().any(|(known, _)| *known == axis) {
                self.axes.push((axis, label));
            }
        }
    }
}

/// A point of an axis: the fields that it sets, each with its place in the file.
struct Point {
    label: String,
    sets: Vec<(String, Value, Vec<String>)>,
}

/// Fields that belong to the whole experiment, so a grid cannot set them.
const OF_ALL: [&str; 5] = ["name", "question", "expect", "grid", "quick"];

/// Sets a field and remembers where the file says so.
fn change(
    value: &mut Value,
    origins: &mut Origins,
    (path, field): (&str, &Value),
    origin: Vec<String>,
) -> Result<(), Refused> {
    if let Some(first) = OF_ALL.into_iter().find(|first| path.split('.').next() == Some(first)) {
        return Err(Refused {
            at: origin,
            why: format!("{path}: a grid cannot set `{first}`, which belongs to all cells"),
        });
    }
    set(value, path, field.clone()).map_err(|why| Refused { at: origin.clone(), why })?;
    origins.add(path, origin);
    Ok(())
}

/// The points of `axis`, which stands at `place` in the file.
fn axis_points(axis: &AxisSpec, place: &[String]) -> Result<Vec<Point>, Refused> {
    let within = |inner: &[&str]| [place, &inner.iter().map(|part| (*part).to_owned()).collect::<Vec<_>>()].concat();
    let wrong = |why: String| Err(Refused { at: place.to_vec(), why: format!("axis `{}`: {why}", axis.name) });
    if schedule::SETTINGS.iter().any(|(setting, _)| *setting == axis.name) {
        return wrong("expectations use this name for a setting; give the axis another one".to_owned());
    }

    let is_by_path = axis.path.is_some() || !axis.values.is_empty();
    match (&axis.path, axis.values.is_empty(), axis.points.is_empty()) {
        (Some(path), false, true) => {
            let label = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            let point = |(index, value): (usize, &Value)| {
                let origin = within(&["values", &index.to_string()]);
                Point { label: label(value), sets: vec![(path.clone(), value.clone(), origin)] }
            };
            Ok(axis.values.iter().enumerate().map(point).collect())
        }
        (None, true, false) => {
            let point = |(index, point): (usize, &PointSpec)| {
                let origin = |path: &String| within(&["points", &index.to_string(), "set", path]);
                let set = |(path, value): (&String, &Value)| (path.clone(), value.clone(), origin(path));
                Point { label: point.label.clone(), sets: point.set.iter().map(set).collect() }
            };
            Ok(axis.points.iter().enumerate().map(point).collect())
        }
        _ if is_by_path => wrong("it needs both `path` and `values`, and no `points`".to_owned()),
        _ => wrong("it needs `path` and `values`, or `points`".to_owned()),
    }
}

/// Every combination of indices below `lengths`. The last index changes fastest.
fn combinations(lengths: &[usize]) -> Vec<Vec<usize>> {
    lengths.iter().fold(vec![Vec::new()], |places, length| {
        let longer = |place: &Vec<usize>| {
            let place = place.clone();
            (0..*length).map(move |index| [place.clone(), vec![index]].concat()).collect::<Vec<_>>()
        };
        places.iter().flat_map(longer).collect()
    })
}

/// A name such as `all-3_r=1_w=2`, in characters that every file system accepts.
fn cell_name(slice: &str, labels: &[(String, String)]) -> String {
    let plain = |text: &str| -> String {
        let keep =
            |c: char| if c.is_ascii_alphanumeric() || matches!(c, '.' | '-') { c.to_ascii_lowercase() } else { '-' };
        text.chars().map(keep).collect()
    };
    labels.iter().fold(slice.to_owned(), |name, (axis, label)| format!("{name}_{}={}", plain(axis), plain(label)))
}

/// Sets `path` (such as `phases.1.faults.0.mean`) to `field`. Missing objects are created, but an
/// item of a list must exist.
pub(super) fn set(value: &mut Value, path: &str, field: Value) -> Result<(), String> {
    let mut place = value;
    for part in path.split('.') {
        if place.is_null() {
            *place = Value::Object(Map::new());
        }
        place = match place {
            Value::Object(fields) => fields.entry(part).or_insert(Value::Null),
            Value::Array(items) => {
                let count = items.len();
                let item = part.parse::<usize>().ok().and_then(|index| items.get_mut(index));
                item.ok_or_else(|| format!("{path}: `{part}` is no place in a list of {count}"))?
            }
            _ => return Err(format!("{path}: `{part}` is within a single value")),
        };
    }
    *place = field;
    Ok(())
}

/// Checks that a name can be part of file names and metrics.
pub(super) fn check_name(what: &str, name: &str) -> Result<(), String> {
    let is_good = !name.is_empty()
        && name.len() <= 60
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
    match is_good {
        true => Ok(()),
        false => Err(format!("{what} `{name}`: a name has 1 to 60 lower case letters, digits and -")),
    }
}
