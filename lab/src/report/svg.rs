//! Draws figures as SVG elements for a page. They have no script and no font of their own, and the
//! style of the page (`html/style.css`) gives their colours.
//! Reading order:
//! - `canvas`: writes elements
//! - `ruler`: maps numbers to positions
//! - `frame`: axes
//! - `bands`: faults
//! - `legend`: what colours, dashes, markers and patterns mean
//! - `lines` (with `thin`), `bars`, `heat`, `strip`, `timeline`, `story`: one kind of plot each
//!
//! Invariants: the same figure gives the same bytes. Only finite numbers are written, whatever the
//! data. No meaning depends on colour alone. A note below the plot counts what is not drawn.
//! Not here: the tables behind the plots (`html/data.rs`).

use super::escape::escape;
use super::model::{Figure, Kind};
use canvas::{Canvas, WIDTH};

mod bands;
mod bars;
mod canvas;
mod frame;
mod heat;
mod legend;
mod lines;
mod ruler;
mod story;
mod strip;
#[cfg(test)]
pub(super) mod tests;
mod thin;
mod timeline;

pub(crate) use ruler::number;

/// How much detail a drawing has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Detail {
    /// The width in pixels of a column of points. Only the lowest and the highest point of a column
    /// are drawn.
    pub(super) column: f64,
    /// The most dots, cells, spans or operations that are drawn.
    pub(super) parts_max: usize,
    /// The height in pixels of a plot with bars.
    pub(super) bars_height: f64,
}

impl Detail {
    /// As much detail as a reader can see.
    pub(super) const FULL: Self = Self { column: 1.0, parts_max: 4_000, bars_height: 280.0 };

    /// Half the detail.
    pub(super) fn coarser(self) -> Self {
        Self { column: self.column * 2.0, parts_max: self.parts_max / 2, ..self }
    }
}

/// `figure` as one `<svg>` element. The cost is linear in its points, and the element has at most
/// some hundred kilobytes.
pub fn svg(figure: &Figure) -> String {
    drawn(figure, Detail::FULL)
}

pub(super) fn drawn(figure: &Figure, detail: Detail) -> String {
    let id = plain_id(&figure.id);
    let mut canvas = Canvas::new(&id);
    let height = match &figure.kind {
        Kind::Lines { series } => lines::draw(&mut canvas, figure, series, detail),
        Kind::Bars { categories, series } => bars::draw(&mut canvas, figure, categories, series, detail),
        Kind::Heat { columns, rows, cells } => heat::draw(&mut canvas, figure, columns, rows, cells, detail),
        Kind::Strip { lanes, means } => strip::draw(&mut canvas, figure, lanes, means, detail),
        Kind::Timeline { lanes } => timeline::draw(&mut canvas, figure, lanes, detail),
        Kind::Story(story) => story::draw(&mut canvas, figure, story),
    };
    let (body, height) = canvas.finish(height);
    format!(
        "<svg class=\"plot\" xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" role=\"img\" \
         aria-labelledby=\"{id}-title {id}-desc\"><title id=\"{id}-title\">{}</title><desc id=\"{id}-desc\">{}</desc>{body}</svg>",
        escape(&figure.title),
        escape(&described(figure)),
    )
}

/// Describes the figure for readers who do not see it.
fn described(figure: &Figure) -> String {
    let names = |names: &mut dyn Iterator<Item = &String>| names.cloned().collect::<Vec<_>>().join(", ");
    let shows = match &figure.kind {
        Kind::Lines { series } => format!("Lines: {}", names(&mut series.iter().map(|series| &series.name))),
        Kind::Bars { series, .. } => format!("Bars: {}", names(&mut series.iter().map(|series| &series.name))),
        Kind::Heat { columns, rows, .. } => format!("{} columns, {} rows", columns.len(), rows.len()),
        Kind::Strip { lanes, .. } => format!("Lanes: {}", names(&mut lanes.iter().map(|lane| &lane.name))),
        Kind::Timeline { lanes } => format!("Operations of: {}", names(&mut lanes.iter().map(|lane| &lane.name))),
        Kind::Story(story) => format!("Lanes: {}", names(&mut story.lanes.iter().map(|lane| &lane.name))),
    };
    format!(
        "{} {shows}. x: {}. y: {}. The numbers are in the table below.",
        figure.says, figure.x.label, figure.y.label
    )
}

/// `id` with only those characters that an id and a `url(#…)` may hold.
pub(super) fn plain_id(id: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter.to_ascii_lowercase() } else { '-' };
    format!("f-{}", id.chars().take(64).map(plain).collect::<String>())
}
