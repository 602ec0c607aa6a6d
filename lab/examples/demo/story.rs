//! A made-up story of a lost write. Its events crowd together, so that their labels must make room.

use driftkv_lab::report::model::{Act, Band, Event, Figure, Kind, Lane, Scale, Span, Story, Subject, Wall};

use super::{axis, figure};

pub(super) fn lost_write() -> Figure {
    let event = |at, lane, act, subject, label: &str| Event {
        at,
        lane,
        act,
        subject,
        label: label.to_owned(),
        says: if label.is_empty() { String::new() } else { format!("This sentence says that {label}.") },
    };
    let (lost, winner) = (Some(Subject::Lost), Some(Subject::Winner));
    let events = vec![
        event(Some(20.0), None, Act::Fault, None, "the network is cut"),
        event(Some(20.1), None, Act::Fault, None, "slow disk begins"),
        event(Some(24.0), Some(0), Act::Read, winner, ""),
        event(Some(29.8), Some(2), Act::Write, lost, "A is acknowledged"),
        event(Some(29.81), Some(2), Act::Read, lost, ""),
        event(Some(29.9), Some(2), Act::Write, winner, "B is acknowledged"),
        event(Some(29.99), Some(2), Act::Read, lost, "2 reads have shown A"),
        event(Some(30.0), None, Act::Fault, None, "the cut heals"),
        event(Some(30.01), Some(2), Act::Read, None, "A is gone"),
        event(None, None, Act::Read, winner, "A is lost"),
    ];
    let spans = |times: &[(f64, f64)]| times.iter().map(|&(from, to)| Span { from, to, share: 1.0, of: 1 }).collect();
    let lane = |name: &str, led, unknown| Lane { name: name.to_owned(), spans: spans(led), unknown: spans(unknown) };
    let lanes = vec![
        lane("n1", &[(0.0, 23.0), (25.0, 60.0)], &[(23.0, 25.0)]),
        lane("n2", &[], &[]),
        lane("n3", &[(22.0, 30.0)], &[]),
    ];
    let story = Kind::Story(Story { lanes, walls: vec![Wall { below: 1, from: 20.0, to: 30.0 }], events });
    let (x, y) = (axis("time (s)", Scale::Linear), axis("", Scale::Linear));
    let bands = vec![Band { label: "cut n3 from n1, n2".to_owned(), from: 20.0, to: 30.0, is_verified: true }];
    Figure {
        bands,
        ..figure("lost-write", "The story of one lost write", "Two nodes led during the cut.", x, y, story)
    }
}
