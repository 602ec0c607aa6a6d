//! The content of a report before it is drawn. It is stored as `report.json` beside the page, so
//! the page can be drawn again without the cluster.
//! Invariant: a drawing shows nothing that is not in the data of its figure.

use serde::{Deserialize, Serialize};

use driftkv_judge::Verdict;

mod story;

pub use story::{Act, Event, Story, Subject, Wall};

/// The content of one report.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// The experiment's name.
    pub title: String,
    /// The question that the experiment asks.
    pub question: String,
    /// The answers, one sentence each, the most important first.
    pub answers: Vec<String>,
    /// What answers the question for several clusters side by side. It follows the answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub side_by_side: Vec<SideBySide>,
    /// The worst outcome of all expectations. It is at least `Unknown` if a run is missing or had
    /// trouble, such as a fault without evidence that it took effect.
    pub outcome: Verdict,
    /// What the runs did to the data, expected or not, in a few words each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harm: Vec<String>,
    /// The story of one lost write, if a run lost any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_write: Option<Figure>,
    /// What was expected and promised, and what was measured, with the names that files and programs use.
    pub expectations: Vec<Expectation>,
    /// The expectations of the file in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub worded: Vec<Expectation>,
    /// The promises in words, place by place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promises: Option<Promises>,
    /// What makes the numbers doubtful.
    pub warnings: Vec<String>,
    /// The command that runs the experiment again.
    pub reproduce: String,
    /// What the seed does not determine.
    pub caveats: Vec<String>,
    /// Facts about the experiment and where it ran, as name and value.
    pub facts: Vec<(String, String)>,
    /// The figures, in the order in which they are shown.
    pub figures: Vec<Figure>,
    /// The tables, which follow the figures in this order.
    pub tables: Vec<Table>,
    /// Words of the page, each with the name that files and expectations use for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<(String, String)>,
}

/// What the clusters promised, and what came of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Promises {
    /// The headings of the columns. Each stands for a cell or for a group of cells.
    pub places: Vec<String>,
    /// A row for each promise.
    pub rows: Vec<PromiseRow>,
}

/// One promise in all places.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PromiseRow {
    /// The promise as a sentence.
    pub what: String,
    /// What came of it in each place. `None` if it was not judged there.
    pub kept: Vec<Option<Kept>>,
}

/// What came of one promise in one place.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Kept {
    /// The verdict. `None` if the promise was not made there.
    pub outcome: Option<Verdict>,
    /// The verdict in a word or three.
    pub word: String,
    /// The counts behind it. May be empty.
    pub says: String,
}

/// Several clusters side by side.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SideBySide {
    /// Has a column for each cluster.
    pub table: Table,
    /// Its most important rows as bars, if the experiment asks for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bars: Option<Figure>,
    /// Who led, if any cluster has a leader.
    pub leaders: Option<Figure>,
}

/// One expectation with its outcome.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Expectation {
    /// The expectation as written, such as `staleness.rate < 0.001`.
    pub expression: String,
    /// Where it applies: a cell of the grid, or a group of cells. May be empty.
    pub cell: String,
    /// The measured value with its unit. Empty if nothing was measured.
    pub measured: String,
    /// The 95 % interval of the measured value. Empty if it is not known.
    pub interval: String,
    /// Whether the expectation holds.
    pub outcome: Verdict,
    /// Why the outcome is unknown, or how to look at the violation. May be empty.
    pub why: String,
}

/// A plot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Figure {
    /// Lower-case letters, digits and `-`. Unique in a report.
    pub id: String,
    /// The heading.
    pub title: String,
    /// Explains in a sentence or two what the reader sees, and defines unfamiliar terms.
    pub says: String,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// Injected faults, placed on the x axis by the evidence of when they took effect.
    pub bands: Vec<Band>,
    /// The type of plot, with its data.
    pub kind: Kind,
}

/// An axis.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Axis {
    /// The quantity with its unit, such as `response time (ms)`.
    pub label: String,
    /// How values map to positions.
    pub scale: Scale,
}

/// How values map to positions on an axis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scale {
    /// Linear. It starts at 0, or at the smallest value if that is negative. An x axis starts near
    /// its values if they are far from 0.
    #[default]
    Linear,
    /// Logarithmic, by decades. Values that are not above 0 are left out, and a note counts them.
    Log,
    /// For a share p from 0 to 1. Positions follow the logarithm of 1/(1-p), so that 0.9, 0.99 and
    /// 0.999 are equally far apart.
    Nines,
    /// For a share from 0 to 1, labelled in percent. It starts at 0 and ends at 1, or earlier if no
    /// value is above 0.5.
    Share,
}

/// A fault, shown as a band over a time axis.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Band {
    /// The fault in a few words.
    pub label: String,
    /// When the fault was applied, in the units of the x axis.
    pub from: f64,
    /// When the fault was healed, in the units of the x axis.
    pub to: f64,
    /// Whether there is evidence that the fault took effect.
    pub is_verified: bool,
}

/// The type of a plot, with its data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "kind")]
pub enum Kind {
    /// Lines and points.
    Lines {
        /// Each series has its own combination of colour, dash and marker.
        series: Vec<Series>,
    },
    /// Groups of bars, one group for each category.
    Bars {
        /// The names of the categories, on the x axis.
        categories: Vec<String>,
        /// Each series has one bar in every category. The `x` of a point is the index of its
        /// category.
        series: Vec<Series>,
    },
    /// A heat map with numbers in its cells.
    Heat {
        /// The names of the columns, on the x axis.
        columns: Vec<String>,
        /// The names of the rows, on the y axis, from the bottom up.
        rows: Vec<String>,
        /// The cells that were measured. All others are drawn as not measured.
        cells: Vec<HeatCell>,
    },
    /// Lanes over time, in which the filled height is a share.
    Strip {
        /// The lanes, from top to bottom.
        lanes: Vec<Lane>,
        /// What a filled lane means. Without these words, the shares are those of answered requests.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        means: String,
    },
    /// Operations over time, with one lane for each worker or session.
    Timeline {
        /// The lanes, from top to bottom.
        lanes: Vec<OpLane>,
    },
    /// What became of one lost write.
    Story(Story),
}

/// Points that belong together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Series {
    /// The name in the legend.
    pub name: String,
    /// The points, in the order of `x`.
    pub points: Vec<Point>,
    /// How the points are joined.
    pub style: Style,
}

/// How points are joined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Style {
    /// A line with markers.
    #[default]
    Line,
    /// A dashed line without markers, for values that were computed and not measured.
    Model,
    /// Steps, for distributions.
    Steps,
    /// Markers without a line.
    Dots,
}

/// A value with its 95 % interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Point {
    /// The position on the x axis.
    pub x: f64,
    /// The value. `None` leaves a gap in the line.
    pub y: Option<f64>,
    /// The lower end of the interval.
    pub lo: Option<f64>,
    /// The upper end of the interval.
    pub hi: Option<f64>,
    /// Whether `y` is only a lower bound.
    #[serde(default)]
    pub is_at_least: bool,
}

/// A cell of a heat map.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HeatCell {
    /// The index of its column.
    pub column: usize,
    /// The index of its row.
    pub row: usize,
    /// The value that chooses the colour.
    pub value: f64,
    /// The lines of text in the cell, such as `3.1 %` and `312 of 10000`.
    pub text: Vec<String>,
}

/// A lane of a strip.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Lane {
    /// The name, shown on the left.
    pub name: String,
    /// The spans, in the order of time.
    pub spans: Vec<Span>,
    /// The times about which nothing is known, because the node gave no answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<Span>,
}

/// A part of a lane.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Span {
    /// The start, in the units of the x axis.
    pub from: f64,
    /// The end, in the units of the x axis.
    pub to: f64,
    /// The share, from 0 to 1.
    pub share: f64,
    /// How many operations the share is of.
    pub of: u64,
}

/// The operations of one worker or session.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OpLane {
    /// The name, shown on the left.
    pub name: String,
    /// The operations, in the order of their starts.
    pub ops: Vec<OpBar>,
}

/// An operation on a timeline.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OpBar {
    /// The start, in the units of the x axis.
    pub from: f64,
    /// The end, in the units of the x axis. `None` if it is not known.
    pub to: Option<f64>,
    /// The operation in a few words, such as `put 3/17` or `get -> 3/16`.
    pub label: String,
    /// Whether it is a write. Otherwise it is a read.
    pub is_write: bool,
    /// Whether it is part of the violation.
    pub is_witness: bool,
    /// The node that was asked, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<String>,
}

/// A table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Table {
    /// The heading.
    pub title: String,
    /// Explains what the reader sees.
    pub says: String,
    /// The column headings.
    pub head: Vec<String>,
    /// The rows. Columns of numbers are aligned to the right.
    pub rows: Vec<Vec<String>>,
}
