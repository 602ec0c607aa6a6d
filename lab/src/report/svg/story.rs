//! Draws the story of a lost write: a lane for each node, writes above its line and reads below it.
//! Faults are shaded and named at the top, and the final read has a column of its own on the right.
//! Invariants: the stem of a mark ends at its true time, even if the mark had to make room. Labels
//! that would overlap stand in rows of their own. A mark without a label is left out if there is no
//! space for it.

use super::canvas::{Anchor, Canvas, LINE, Place, WIDTH, n, width_of};
use super::legend::{self, Sample};
use super::ruler::{Base, Ruler};
use super::{bands, frame};
use crate::report::model::{Act, Event, Figure, Lane, Span, Story, Subject, Wall};

/// The width and the height of a mark.
const MARK: f64 = 20.0;
/// The height of the bar of a node that leads.
const BAR: f64 = 14.0;
/// The distance from the bar to a mark.
const STEM: f64 = 6.0;
/// The width of the column for the final read.
const END: f64 = 104.0;

/// An event with its places on the x axis.
struct Mark<'a> {
    event: &'a Event,
    /// The position of its time.
    at: f64,
    /// The middle of the mark.
    x: f64,
    /// The label with its number. Empty if it has none.
    label: String,
    /// The middle of the label, and its row counted from the mark outwards.
    label_at: (f64, usize),
}

/// Draws the whole plot and returns its height.
pub(super) fn draw(canvas: &mut Canvas, figure: &Figure, story: &Story) -> f64 {
    legend::define_patterns(canvas);
    let left = story.lanes.iter().map(|lane| width_of(&lane.name) * 1.15 + 14.0).fold(50.0, f64::max).min(190.0);
    let last = story.numbered().find(|(_, event)| event.at.is_none());
    let right = WIDTH - frame::RIGHT - if last.is_some() { END } else { 0.0 };
    let times = story.events.iter().filter_map(|event| event.at).chain(bands::values(&figure.bands));
    let ruler = Ruler::new(figure.x.scale, Base::Near, times.clone(), (left, right));
    let known = story.lanes.iter().flat_map(|lane| lane.spans.iter().chain(&lane.unknown)).map(|span| span.to);
    let ruler = known.reduce(f64::max).map_or(ruler, |end| ruler.ending_at(times.fold(end, f64::max)));
    let row = |act: Act, lane: Option<usize>| {
        let events = story.numbered().filter(|(_, event)| event.act == act && event.lane == lane);
        marks(events, &ruler, (left - MARK, right + MARK))
    };
    let faults = row(Act::Fault, None);
    let top = draw_legend(canvas, story) + label_rows(&faults) + 8.0;
    let rows: Vec<_> =
        (0..story.lanes.len()).map(|lane| (row(Act::Write, Some(lane)), row(Act::Read, Some(lane)))).collect();
    let walls = |lane: usize| story.walls.iter().filter(move |wall| wall.below == lane);
    let wall_height = |lane: usize| walls(lane).next().map_or(0.0, |_| LINE + 8.0);
    let lane_height = |(lane, (writes, reads)): (usize, &(Vec<Mark>, Vec<Mark>))| {
        height(writes) + BAR + height(reads) + wall_height(lane)
    };
    let plot = Place { x: left, y: top, width: right - left, height: rows.iter().enumerate().map(lane_height).sum() };
    draw_faults(canvas, figure, &faults, &ruler, plot);
    let mut y = top;
    for (index, (lane, (writes, reads))) in story.lanes.iter().zip(&rows).enumerate() {
        let middle = y + height(writes) + BAR / 2.0;
        draw_lane(canvas, lane, &ruler, (left, right), middle);
        writes.iter().for_each(|mark| mark.draw(canvas, middle, -1.0));
        reads.iter().for_each(|mark| mark.draw(canvas, middle, 1.0));
        y = middle + BAR / 2.0 + height(reads);
        walls(index).for_each(|wall| draw_wall(canvas, wall, &ruler, y + wall_height(index) / 2.0));
        y += wall_height(index);
    }
    if let Some((number, event)) = last {
        draw_end(canvas, event, &label(number, event), Place { x: WIDTH - END, width: END, ..plot });
    }
    frame::draw_x(canvas, &ruler, &figure.x.label, plot)
}

fn draw_legend(canvas: &mut Canvas, story: &Story) -> f64 {
    let mut x = 0.0;
    let has_winner = story.events.iter().any(|event| event.subject == Some(Subject::Winner));
    let entries = [
        (Act::Write, Subject::Lost, "the write that is lost"),
        (Act::Read, Subject::Lost, "a read that shows it"),
        (Act::Write, Subject::Winner, "the write that is there instead"),
        (Act::Read, Subject::Winner, "a read that shows it"),
    ];
    for (act, subject, words) in entries.into_iter().take(if has_winner { 4 } else { 2 }) {
        draw_mark(canvas, act, Some(subject), (x + 15.0, 12.0));
        canvas.text("lg", Anchor::Start, (x + 36.0, 16.0), words, WIDTH);
        x += 36.0 + width_of(words) + 12.0;
    }
    let leads = story.lanes.iter().any(|lane| !lane.spans.is_empty());
    let is_unknown = story.lanes.iter().any(|lane| !lane.unknown.is_empty());
    let leads = leads.then_some(("the node says that it leads", Sample::Class { class: "fl s0" }));
    let entries: Vec<_> = leads.into_iter().chain(is_unknown.then_some((legend::UNKNOWN, Sample::Hatch))).collect();
    legend::draw(canvas, &entries, 26.0) + 6.0
}

/// Places the events of one row between `left` and `right`.
fn marks<'a>(
    events: impl Iterator<Item = (Option<usize>, &'a Event)>,
    ruler: &Ruler,
    (left, right): (f64, f64),
) -> Vec<Mark<'a>> {
    let mark = |(number, event): (Option<usize>, &'a Event)| {
        let at = ruler.place(event.at?)?;
        Some(Mark { event, at, x: at, label: label(number, event), label_at: (at, 0) })
    };
    let (mut marks, others): (Vec<Mark>, Vec<Mark>) = events.filter_map(mark).partition(|mark| !mark.label.is_empty());
    let (mut free_from, mut row_ends) = (f64::NEG_INFINITY, Vec::<f64>::new());
    for mark in &mut marks {
        mark.x = mark.at.max(free_from);
        free_from = mark.x + MARK + 2.0;
        // Labels are bold, which is wider than the estimate.
        let half = (width_of(&mark.label) * 0.56).min((right - left) / 2.0);
        let middle = mark.x.min(right - half).max(left + half);
        let row = row_ends.iter().position(|end| *end <= middle - half).unwrap_or(row_ends.len());
        match row_ends.get_mut(row) {
            Some(end) => *end = middle + half + 8.0,
            None => row_ends.push(middle + half + 8.0),
        }
        mark.label_at = (middle, row);
    }
    for other in others {
        if marks.iter().all(|mark| (mark.x - other.x).abs() > MARK) {
            marks.push(other);
        }
    }
    marks
}

fn label(number: Option<usize>, event: &Event) -> String {
    number.map_or_else(String::new, |number| format!("{number}. {}", event.label))
}

fn label_rows(marks: &[Mark<'_>]) -> f64 {
    let rows = marks.iter().filter(|mark| !mark.label.is_empty()).map(|mark| mark.label_at.1 + 1).max();
    rows.unwrap_or_default() as f64 * LINE
}

/// The space that a row of marks needs beside the bar of its lane.
fn height(marks: &[Mark<'_>]) -> f64 {
    if marks.is_empty() { 7.0 } else { STEM + MARK + label_rows(marks) + 8.0 }
}

fn draw_faults(canvas: &mut Canvas, figure: &Figure, marks: &[Mark<'_>], ruler: &Ruler, plot: Place) {
    for band in &figure.bands {
        let Some((from, to)) = ruler.place_within(band.from).zip(ruler.place_within(band.to)) else { continue };
        canvas.rect("shade", Place { x: from, width: to - from, ..plot }, &band.label);
    }
    for Mark { at, label, label_at: (x, row), .. } in marks {
        canvas.line("edge", (*at, plot.y - 4.0), (*at, plot.y + plot.height));
        canvas.text("lb", Anchor::Middle, (*x, plot.y - 8.0 - *row as f64 * LINE), label, plot.width * 0.85);
    }
}

fn draw_lane(canvas: &mut Canvas, lane: &Lane, ruler: &Ruler, (left, right): (f64, f64), middle: f64) {
    canvas.text("lb", Anchor::End, (left - 10.0, middle + 4.0), &lane.name, left - 10.0);
    canvas.line("axis", (left, middle), (right, middle));
    let place = |span: &Span| {
        let (from, to) = ruler.place_within(span.from).zip(ruler.place_within(span.to))?;
        (to > from).then_some(Place { x: from, y: middle - BAR / 2.0, width: to - from, height: BAR })
    };
    for place in lane.unknown.iter().filter_map(place) {
        legend::hatch(canvas, place, &format!("{}: {}", lane.name, legend::UNKNOWN));
    }
    for place in lane.spans.iter().filter_map(place) {
        canvas.rect("fl s0", place, &format!("{} leads", lane.name));
        if place.width > 50.0 {
            canvas.text("sm on", Anchor::Start, (place.x + 5.0, middle + 4.0), "leads", place.width);
        }
    }
}

fn draw_wall(canvas: &mut Canvas, wall: &Wall, ruler: &Ruler, y: f64) {
    const WORDS: &str = "no message crosses the cut";
    let Some((from, to)) = ruler.place_within(wall.from).zip(ruler.place_within(wall.to)) else { return };
    let (middle, half) = (f64::midpoint(from, to), width_of(WORDS) / 2.0);
    if to - from < 2.0 * half + 30.0 {
        return canvas.line("wall", (from, y), (to, y));
    }
    canvas.line("wall", (from, y), (middle - half, y));
    canvas.line("wall", (to, y), (middle + half, y));
    canvas.text("bt", Anchor::Middle, (middle, y + 4.0), WORDS, WIDTH);
}

fn draw_end(canvas: &mut Canvas, event: &Event, label: &str, column: Place) {
    let (x, y) = (column.x + column.width / 2.0, column.y + column.height / 2.0);
    canvas.rect_with("after", column, " rx=\"6\"", "");
    draw_mark(canvas, event.act, event.subject, (x, y - 8.0));
    canvas.text("lb lost", Anchor::Middle, (x, y + 18.0), label, column.width * 0.88);
    canvas.text("tk", Anchor::Middle, (x, column.y + column.height + 18.0), "after the run", column.width);
}

impl Mark<'_> {
    /// Draws it beside the lane at `middle`: above if `direction` is -1, and below if it is 1.
    fn draw(&self, canvas: &mut Canvas, middle: f64, direction: f64) {
        let out = |distance: f64| middle + direction * (BAR / 2.0 + distance);
        canvas.line("whisker", (self.at, middle), (self.x, out(STEM)));
        draw_mark(canvas, self.event.act, self.event.subject, (self.x, out(STEM + MARK / 2.0)));
        let (x, row) = self.label_at;
        let class = if self.event.subject == Some(Subject::Lost) { "lb halo lost" } else { "lb halo" };
        let y = out(STEM + MARK + 2.0 + (row as f64 + 0.5) * LINE) + 4.0;
        canvas.text(class, Anchor::Middle, (x, y), &self.label, WIDTH / 2.0);
    }
}

/// A write is a filled square and a read an open circle. Each has the letter of its write. A read that
/// shows neither has that of the lost one, struck through.
fn draw_mark(canvas: &mut Canvas, act: Act, subject: Option<Subject>, (x, y): (f64, f64)) {
    let colour = if subject == Some(Subject::Lost) { "lost" } else { "kept" };
    let (shape, radius, ink) = if act == Act::Write { ("wrote", 3.0, "on") } else { ("saw", MARK / 2.0, colour) };
    let place = Place { x: x - MARK / 2.0, y: y - MARK / 2.0, width: MARK, height: MARK };
    canvas.rect_with(&format!("{shape} {colour}"), place, &format!(" rx=\"{}\"", n(radius)), "");
    canvas.text(&format!("lb {ink}"), Anchor::Middle, (x, y + 4.3), subject.unwrap_or(Subject::Lost).letter(), MARK);
    if subject.is_none() {
        canvas.line("whisker", (x - 7.0, y + 7.0), (x + 7.0, y - 7.0));
    }
}
