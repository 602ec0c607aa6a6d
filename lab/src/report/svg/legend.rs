//! The legend: what each colour, dash, marker and pattern stands for. It stands in rows above the
//! plot, where it hides nothing.
//! Invariant: series differ by marker, dash or pattern as well as by colour. Up to sixty lines, or
//! twenty series of bars, have different combinations.
//! Not here: colours (`html/style.css`).

use super::canvas::{Anchor, Canvas, Place, WIDTH, n, width_of};
use crate::report::model::{Series, Style};

/// How an entry looks.
#[derive(Clone, Copy, Debug)]
pub(super) enum Sample {
    /// A line, or markers alone, of the series with this `index` in the plot.
    Line { index: usize, style: Style, is_solid: bool },
    /// A bar of the series with this `index`.
    Fill { index: usize },
    /// A rectangle with a class of the style sheet.
    Class { class: &'static str },
    /// A rectangle with the hatching of this drawing.
    Hatch,
}

/// What a hatched part of a node's lane means.
pub(super) const UNKNOWN: &str = "not known: the node did not say in time";

/// The dashes of predictions: strokes, dots, and both in turn.
const MODEL_DASHES: [usize; 3] = [5, 2, 3];
const SAMPLE: f64 = 30.0;
const ROW: f64 = 20.0;
const NAME_MAX: f64 = 300.0;

/// Draws `entries` below `top`. Returns where they end.
pub(super) fn draw(canvas: &mut Canvas, entries: &[(&str, Sample)], top: f64) -> f64 {
    let (mut x, mut y) = (0.0, top);
    for (name, sample) in entries {
        let width = SAMPLE + 6.0 + width_of(name).min(NAME_MAX);
        if x > 0.0 && x + width > WIDTH {
            (x, y) = (0.0, y + ROW);
        }
        draw_sample(canvas, *sample, x, y + ROW / 2.0);
        canvas.text("lg", Anchor::Start, (x + SAMPLE + 6.0, y + ROW / 2.0 + 4.0), name, NAME_MAX);
        x += width + 18.0;
    }
    if entries.is_empty() { top } else { y + ROW + 4.0 }
}

fn draw_sample(canvas: &mut Canvas, sample: Sample, x: f64, y: f64) {
    let place = Place { x: x + 4.0, y: y - 7.0, width: SAMPLE - 8.0, height: 14.0 };
    match sample {
        Sample::Line { index, style, is_solid } => {
            if style != Style::Dots {
                let class = line_class(index, style, is_solid);
                canvas.path(&class, &format!("M{} {}h{}", n(x), n(y), n(SAMPLE)), "");
            }
            if matches!(style, Style::Line | Style::Dots) {
                canvas.path(&format!("mk s{}", index % 4), &marker(index, x + SAMPLE / 2.0, y), "");
            }
        }
        Sample::Fill { index } => fill(canvas, index, place, ""),
        Sample::Class { class } => canvas.rect(class, place, ""),
        Sample::Hatch => hatch(canvas, place, ""),
    }
}

/// The classes that give the line of series `index` its colour and dash.
pub(super) fn line_class(index: usize, style: Style, is_solid: bool) -> String {
    let dash = match style {
        // Predictions in one plot must not differ by colour alone.
        Style::Model => MODEL_DASHES.get(index % 3).copied().unwrap_or(5),
        _ if is_solid => 0,
        _ => index % 5,
    };
    let kind = if style == Style::Model { " md" } else { "" };
    format!("ln s{} d{dash}{kind}", index % 4)
}

/// Whether measured lines are solid. They are if there are predictions, which have dashes.
pub(super) fn are_solid(series: &[Series]) -> bool {
    series.iter().any(|series| series.style == Style::Model)
}

/// The outline of the marker of series `index`, at `x` and `y`.
pub(super) fn marker(index: usize, x: f64, y: f64) -> String {
    let at = |dx: f64, dy: f64| format!("M{} {}", n(x + dx), n(y + dy));
    match index % 6 {
        0 => at(-3.5, 0.0) + "a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0-7 0z",
        1 => at(-3.2, -3.2) + "h6.4v6.4h-6.4z",
        2 => at(0.0, -4.2) + "l4.2 7.4h-8.4z",
        3 => at(0.0, -4.6) + "l4.6 4.6-4.6 4.6-4.6-4.6z",
        4 => at(0.0, 4.2) + "l4.2-7.4h-8.4z",
        _ => at(-1.4, -4.2) + "h2.8v2.8h2.8v2.8h-2.8v2.8h-2.8v-2.8h-2.8v-2.8h2.8z",
    }
}

/// Draws a rectangle in the colour and pattern of series `index`.
pub(super) fn fill(canvas: &mut Canvas, index: usize, place: Place, says: &str) {
    canvas.rect(&format!("fl s{}", index % 4), place, says);
    if !index.is_multiple_of(5) {
        let over = format!(" style=\"fill:url(#{}-p{})\"", canvas.id, index % 5);
        canvas.rect_with("over", place, &over, "");
    }
}

/// Draws a hatched rectangle, which stands for something missing.
pub(super) fn hatch(canvas: &mut Canvas, place: Place, says: &str) {
    let over = format!(" style=\"fill:url(#{}-none)\"", canvas.id);
    canvas.rect_with("none", place, &over, says);
}

/// Defines the patterns that [`fill`] and [`hatch`] use.
pub(super) fn define_patterns(canvas: &mut Canvas) {
    let shapes = [
        ("p1", 6, "M-1 7L7-1M-1 1L1-1M5 7L7 5"),
        ("p2", 6, "M0 3h6"),
        ("p3", 6, "M-1-1L7 7M-1 7L7-1"),
        ("p4", 6, "M3 0v6"),
        ("none", 8, "M-1 9L9-1M-1 1L1-1M7 9L9 7"),
    ];
    let id = canvas.id.clone();
    canvas.raw("<defs>");
    for (name, size, path) in shapes {
        let class = if name == "none" { "hatch" } else { "weave" };
        canvas.raw(&format!(
            "<pattern id=\"{id}-{name}\" width=\"{size}\" height=\"{size}\" patternUnits=\"userSpaceOnUse\">\
             <path class=\"{class}\" d=\"{path}\"/></pattern>"
        ));
    }
    canvas.raw("</defs>");
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Style, line_class};

    #[test]
    fn predictions_beside_each_other_differ_by_their_dashes() {
        let dash = |index| line_class(index, Style::Model, true).split(' ').nth(2).map(str::to_owned);
        assert_eq!((2..5).map(dash).collect::<BTreeSet<_>>().len(), 3);
    }
}
